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
mod report;
mod scenario;
mod testbed;
mod wait;

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use rustls::crypto::aws_lc_rs;

use crate::failure::Failure;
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
    /// Names of scenarios (default: all)
    names: Vec<String>,
    /// Runs only the scenarios that CI runs for every commit
    #[arg(long)]
    gate: bool,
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
    /// Image archive for a cluster that a scenario starts (repeatable)
    #[arg(long = "archive")]
    archives: Vec<PathBuf>,
    /// Path of the report
    #[arg(long)]
    report: Option<PathBuf>,
    /// Description of the cluster in the report
    #[arg(long, default_value = "KUBECONFIG")]
    on: String,
    /// Directory for objects and logs of failed scenarios
    #[arg(long, default_value = "target/e2e")]
    out: PathBuf,
}

#[tokio::main]
async fn main() -> ExitCode {
    // Fails only if the same provider is installed already.
    let _ = aws_lc_rs::default_provider().install_default();
    let done = match Command::parse() {
        Command::Run(run) => drive(&run).await,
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

async fn drive(run: &Run) -> Result<(), Failure> {
    let chosen = scenario::choose(&run.names, run.gate)?;
    let testbed = Testbed::new(run).await?;
    testbed.install().await?;
    let mut rows = Vec::new();
    for scenario in chosen {
        rows.push(scenario::run(&testbed, scenario).await);
        // An interrupted run keeps its results.
        if let Some(path) = &run.report {
            report::write(path, &run.on, &testbed, &rows).await?;
        }
    }
    say(&report::summary(&rows));
    let failed: Vec<_> = rows.iter().filter(|row| row.outcome.is_err()).collect();
    match failed.len() {
        0 => Ok(()),
        count => Err(Failure::new(format!("{count} of {} scenarios failed", rows.len()))),
    }
}

/// Prints progress.
fn say(text: &str) {
    // Stderr may be closed.
    let _ = writeln!(io::stderr().lock(), "{text}");
}
