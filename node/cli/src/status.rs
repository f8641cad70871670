//! `kvs status`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use kvs_client::{Client, ClusterStatus, NodeProblem, StreamState, transport::Tls};
use kvs_system::config::Environment;
use kvs_system::daemon::{InstanceName, InstanceRecord, Registry, State};
use kvs_system::data_dir::SOCKET;
use serde::Serialize;

use crate::background::{Target, registry, uptime};
use crate::cluster::status::{is_lag_known, lag};
use crate::failure::NOT_RUNNING;
use crate::local_nodes::{self, LocalNode, LocalNodes};
use crate::output::{self, Table};
use crate::remote;
use crate::site::report;
use crate::{CommandResult, Failure, format, problems};

/// How long to wait for the response of each node.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Show the background nodes on this machine.
///
/// Lists all running and crashed nodes with their current problems, from any folder. If you give a name or a
/// configuration file, it shows only that node, and exits with 3 if the node is not running.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs status
  kvs status node1 --json")]
pub struct Status {
    /// Name or configuration file of a node [default: all nodes]
    config: Option<PathBuf>,

    /// Print a JSON array, or one object if you name a node
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Serialize)]
struct Instance {
    name: String,
    running: bool,
    #[serde(flatten)]
    process: Option<Process>,
    #[serde(flatten)]
    location: Option<Location>,
    log: PathBuf,
}

#[derive(Debug, Default, Serialize)]
struct Process {
    pid: i32,
    uptime_seconds: Option<u64>,
    mode: String,
    /// Why the node does not serve yet, or reaches no other member.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<NodeProblem>>,
    #[serde(skip)]
    problem_texts: Vec<String>,
    #[serde(flatten)]
    cluster: ClusterSummary,
}

/// Empty if the node has no cluster or did not respond.
#[derive(Debug, Default, Serialize)]
struct ClusterSummary {
    /// Includes the node itself.
    members: Option<usize>,
    /// Writes of other members that the node lacks, as far as it knows.
    versions_behind: Option<u64>,
    #[serde(skip)]
    lag: Option<String>,
}

#[derive(Debug, Serialize)]
struct Location {
    address: String,
    config: PathBuf,
    data_dir: PathBuf,
}

impl Status {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let registry = registry(environment)?;
        if let Some(config) = &self.config {
            let target = Target::new(Some(config))?;
            let instance =
                Instance::query(&registry, &target.name, target.state(&registry)?).await?;
            let running = instance.running;
            if self.json { output::json(&instance) } else { print(&[instance]) }?;
            return if running { Ok(()) } else { Err(Failure::Printed { code: NOT_RUNNING }) };
        }
        let mut instances = Vec::new();
        for name in registry.names()? {
            instances.push(Instance::query(&registry, &name, registry.state(&name)?).await?);
        }
        match (self.json, instances.is_empty()) {
            (true, _) => output::json(&instances),
            (false, true) => print_nodes_elsewhere(environment).await,
            (false, false) => {
                print(&instances)?;
                in_foreground(environment).map_or(Ok(()), output::line)
            }
        }
    }
}

impl Instance {
    async fn query(
        registry: &Registry,
        name: &InstanceName,
        state: State,
    ) -> Result<Self, Failure> {
        let (pid, record) = match state {
            State::Absent => (None, None),
            State::Crashed { record } => (None, record),
            State::Running { pid, record } => (Some(pid.as_raw_pid()), record),
        };
        let process = match pid {
            None => None,
            Some(pid) => Some(Process::query(pid, record.as_ref()).await?),
        };
        let location = record.map(|record| Location {
            address: record.url,
            config: record.config,
            data_dir: record.data_dir,
        });
        let (running, log) = (pid.is_some(), registry.log_file(name));
        Ok(Self { name: name.to_string(), running, process, location, log })
    }

    fn cells(&self) -> [String; 8] {
        let (process, location) = (self.process.as_ref(), self.location.as_ref());
        [
            Some(self.name.clone()),
            process.map(|process| process.pid.to_string()),
            process.and_then(|process| process.uptime_seconds).map(format::duration),
            process.and(location).map(|at| at.address.clone()),
            Some(process.map_or("not running", |process| &process.mode).to_owned()),
            process.and_then(|process| process.cluster.members).map(|count| count.to_string()),
            process.and_then(|process| process.cluster.lag.clone()),
            location.map(|at| at.config.display().to_string()),
        ]
        .map(format::or_dash)
    }
}

impl Process {
    /// A node without a record is not ready yet.
    async fn query(pid: i32, record: Option<&InstanceRecord>) -> Result<Self, Failure> {
        let Some(record) = record else {
            return Ok(Self { pid, mode: "starting".to_owned(), ..Self::default() });
        };
        let client = client(record)?;
        let health = client.health().await.ok();
        let status = client.cluster().await.ok();
        let problem_texts = problems::texts(health.as_ref(), status.as_ref());
        let (mode, reason, problems) = match health {
            Some(health) => (health.mode, health.reason, health.problems),
            None => ("no answer".to_owned(), None, None),
        };
        let cluster = status.as_ref().map_or_default(ClusterSummary::new);
        let uptime_seconds = Some(uptime(record));
        Ok(Self { pid, uptime_seconds, mode, reason, problems, problem_texts, cluster })
    }
}

/// Uses the admin socket if there is one, which needs no token.
fn client(record: &InstanceRecord) -> Result<Client, Failure> {
    let socket = record.data_dir.join(SOCKET);
    if socket.exists() {
        return remote::connect_socket(&socket, TIMEOUT);
    }
    remote::connect(&record.url, None, &Tls::default(), TIMEOUT)
}

impl ClusterSummary {
    fn new(status: &ClusterStatus) -> Self {
        let furthest_behind = status.other_members().max_by_key(|peer| {
            (peer.versions_behind, peer.stream() != StreamState::Open, peer.complete_age)
        });
        let late_site = status.sites.iter().find_map(report::unusual_lag);
        Self {
            members: Some(status.other_members().count() + 1),
            versions_behind: status
                .other_members()
                .map(|peer| is_lag_known(peer).then_some(peer.versions_behind))
                .sum(),
            lag: Some(late_site.or(furthest_behind.map(lag)).unwrap_or_else(|| "none".to_owned())),
        }
    }
}

async fn print_nodes_elsewhere(environment: &Environment) -> CommandResult {
    output::line(nodes_elsewhere(environment))?;
    for node in LocalNodes::find(environment).choices() {
        let Some(socket) = node.open_socket() else { continue };
        let health = remote::connect_socket(&socket, TIMEOUT)?.health().await;
        problems::print(Some(&node.name), &problems::texts(health.ok().as_ref(), None))?;
    }
    Ok(())
}

fn in_foreground(environment: &Environment) -> Option<String> {
    let nodes =
        LocalNodes::find(environment).started.into_iter().filter(LocalNode::is_in_foreground);
    let nodes: Vec<_> = nodes.map(|node| format!("{} ({})", node.url, node.name)).collect();
    (!nodes.is_empty()).then(|| format!("In the foreground: {}", nodes.join(", ")))
}

/// What to print if no node runs in the background: where else one does, or how to start one.
fn nodes_elsewhere(environment: &Environment) -> String {
    let hint = if let Some(nodes) = in_foreground(environment) {
        nodes
    } else if local_nodes::is_in_pod() {
        "For the node of this pod: kvs cluster status".to_owned()
    } else if local_nodes::has_service() {
        "For the service kvs: systemctl status kvs, sudo kvs cluster status".to_owned()
    } else {
        "Start one: kvs start".to_owned()
    };
    format!("No node runs in the background. {hint}")
}

fn print(instances: &[Instance]) -> CommandResult {
    let heading = ["NAME", "PID", "UPTIME", "ADDRESS", "MODE", "MEMBERS", "LAG", "CONFIGURATION"];
    let mut table = Table::new(heading);
    for instance in instances {
        table.row(instance.cells());
    }
    table.print()?;
    for Instance { name, process, .. } in instances {
        if let Some(process) = process {
            problems::print(Some(name), &process.problem_texts)?;
        }
    }
    Ok(())
}
