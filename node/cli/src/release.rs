//! Keeps commands from nodes that are too old for them. Such a node could ignore a part of a request, and report success.

use std::time::Duration;

use kvs_client::Client;
use kvs_types::release::{OLDEST, is_too_old};
use reqwest::Method;
use serde::Deserialize;
use tokio::time::timeout;

use crate::remote::node_name;
use crate::{CommandResult, Failure, format, output};

/// How long a command waits for the version of its node.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
struct Alive {
    version: String,
}

/// Fails if the node reports a release that is too old. Any other failure is left to the requests of the command, which
/// can explain it better, and which a proxy may let through although it refuses this one.
pub(crate) async fn check(client: &Client) -> CommandResult {
    let answer = timeout(PATIENCE, client.call_route(Method::GET, "livez", &())).await;
    let Ok(Ok(Alive { version })) = answer else { return Ok(()) };
    objection(&node_name(client), &version).map_or(Ok(()), |reason| Err(Failure::new(reason)))
}

/// Why this program does not work with a node of this version.
pub(crate) fn objection(node: &str, version: &str) -> Option<String> {
    is_too_old(version).then(|| {
        format!(
            "{node} runs release {version}, and this program needs {OLDEST} or later; upgrade the node, or use the \
             `kvs` of its release"
        )
    })
}

/// Warns of the members of the node's site that are too old to enforce `what`.
pub(crate) async fn note_old_members(client: &Client, what: &str) {
    let members = client.members().await.map_or_default(|all| all.members).into_iter();
    let old: Vec<_> = members.filter(|it| is_too_old(&it.version)).map(|it| it.name).collect();
    if !old.is_empty() {
        output::notice(format_args!(
            "These members run a release before {OLDEST}, and may not enforce {what} until you upgrade them: {}",
            format::names(&old)
        ));
    }
}
