//! Runs the commands of the quickstart, as the page shows them.

use std::net::TcpListener;
use std::path::Path;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::machine;
use crate::testbed::Testbed;

const PAGE: &str = include_str!("../../../../docs/quickstart-kubernetes.md");
/// From here to [`END`], the page creates a cluster and uses it.
const BEGIN: &str = "\n## Create a cluster\n";
const END: &str = "\n## Remove it\n";
/// Port on this machine that the page forwards.
const PORT: &str = "8090";

pub(super) async fn run(_: &Testbed, namespace: &str) -> Outcome {
    let commands = commands()?;
    let count = commands.lines().count();
    let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
    let commands = commands
        .replace(&format!("svc/db {PORT}"), &format!("svc/db {port}"))
        .replace(&format!("127.0.0.1:{PORT}"), &format!("127.0.0.1:{port}"));
    // People type slower than a port is forwarded.
    let script = format!(
        "set -meuo pipefail; trap 'kill %1' EXIT
         kubectl() {{ command kubectl --namespace {namespace} \"$@\"; }}
         curl() {{ command curl -sS --fail-with-body --noproxy '*' --retry 20 --retry-connrefused \"$@\"; }}
         {commands}"
    );
    let printed = machine::run(Path::new("bash"), &["-c", &script]).await?;
    expect(printed.contains("\"data\":{\"on\": true}"), || format!("it printed {printed}"))?;
    Ok(format!("{count} lines of commands, from a manifest to a value that is read"))
}

/// The lines of all shell blocks in that part of the page.
fn commands() -> Result<String, Failure> {
    let part = PAGE.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END));
    let (part, _) = part.ok_or_else(|| Failure::new("the quickstart has other headings"))?;
    let blocks = part.split("```sh\n").skip(1).filter_map(|block| block.split_once("```"));
    Ok(blocks.map(|(commands, _)| commands).collect())
}
