//! Scenarios on a real Kubernetes.
//!
//! `run` drives them from outside, with a kubeconfig. `agent` runs in a pod: it puts load on a cluster
//! through its Service, like an application, and checks afterwards that no acknowledged write is lost.

mod agent;
mod audit;
mod failure;
mod kubernetes;
mod load;
mod machine;
mod manual;
mod report;
mod requirement;
mod scenario;
mod testbed;
mod wait;

use std::fs::File;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use rustls::crypto::aws_lc_rs;

use crate::failure::Failure;
use crate::scenario::Selection;
use crate::testbed::Testbed;

/// Scenarios on a real Kubernetes.
#[derive(Debug, Parser)]
#[command(version)]
enum Command {
    /// Runs scenarios on the cluster of KUBECONFIG, and writes a report
    Run(Box<Run>),
    /// Lists the scenarios
    List,
    /// Puts load on a cluster and checks the data; runs in a pod
    Agent {
        /// Address to listen on
        #[arg(long, default_value = "[::]:8082")]
        listen: SocketAddr,
    },
}

#[derive(Debug, clap::Args)]
struct Run {
    #[command(flatten)]
    selection: Selection,
    /// Prefix of image names
    #[arg(long, default_value = "localhost/")]
    registry: String,
    /// Tag of the images
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"))]
    tag: String,
    /// Path of the API server's audit log
    #[arg(long)]
    audit: Option<PathBuf>,
    /// Command that controls the machines of the cluster: `e2e/cluster/cluster`
    #[arg(long)]
    machines: Option<PathBuf>,
    /// Image of an S3 server
    #[arg(long)]
    s3: Option<String>,
    /// Command that starts API servers of other releases: `e2e/cluster/versions`
    #[arg(long)]
    versions: Option<PathBuf>,
    /// Folder with the charts of the last release, whose images have the tag `released`
    #[arg(long)]
    released_charts: Option<String>,
    /// Image archive for a cluster that a scenario starts (repeatable)
    #[arg(long = "archive")]
    archives: Vec<PathBuf>,
    /// Directory for report.txt, and for objects and logs of failed scenarios
    #[arg(long, default_value = "target/e2e")]
    out: PathBuf,
}

// Makes Cargo link this program again for an image: see `scripts/static.bash`.
const _: Option<&str> = option_env!("KVS_LINK_FLAGS");

#[tokio::main]
async fn main() -> ExitCode {
    // Fails only if the same provider is installed already.
    let _ = aws_lc_rs::default_provider().install_default();
    let done = match Command::parse() {
        Command::Run(run) => run_scenarios(&run).await,
        Command::List => scenario::list(),
        Command::Agent { listen } => agent::serve(listen).await,
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            say(&failure.to_string());
            ExitCode::FAILURE
        }
    }
}

async fn run_scenarios(run: &Run) -> Result<(), Failure> {
    let scenarios = run.selection.scenarios()?;
    std::fs::create_dir_all(&run.out)?;
    let mut report_file = File::create(run.out.join("report.txt"))?;
    let testbed = Testbed::new(run).await?;
    writeln!(report_file, "Kubernetes {}", testbed.version().await?)?;
    testbed.install().await?;
    let mut results = Vec::new();
    for scenario in scenarios {
        let result = scenario::run(&testbed, scenario, &run.selection).await;
        say(&result.line());
        writeln!(report_file, "{}", result.line())?;
        results.push(result);
    }
    say(&format!("\n{}", report::summary(&results)));
    report::check(&results)
}

/// Prints progress.
fn say(text: &str) {
    // Stderr may be closed.
    let _ = writeln!(io::stderr().lock(), "{text}");
}
