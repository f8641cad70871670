//! `kvs edge list`. Its texts may come from a stolen edge, so all are escaped.

use clap::Args;
use kvs_cli::output::{self, Table};
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, format};
use kvs_edge::fleet::matches;
use kvs_edge::overlap;
use kvs_edge::status::Edge;
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use super::status::time;

/// List this hub's edges, as they last reported themselves.
///
/// An edge reports every five minutes, and whenever its error or its prefixes change. It counts as silent after eleven
/// minutes without a report. PULLS and PUSHES show what it actually mirrors, and --json also shows what it is assigned.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs edge list
  kvs edge list 'shop-*' --state failing,silent
  kvs edge list --outdated")]
pub(super) struct List {
    /// Name of an edge or of its machine, where * matches any text
    #[arg(default_value = "*")]
    pattern: String,

    /// Show only edges in these states
    #[arg(long, value_delimiter = ',', value_parser = Edge::STATES)]
    state: Vec<String>,

    /// Show only edges that run this version, such as 0.5 or 0.5.1
    #[arg(long, value_name = "VERSION")]
    release: Option<String>,

    /// Show only edges that mirror, or are assigned, keys of this prefix
    #[arg(long)]
    prefix: Option<String>,

    /// Show only edges that have not yet confirmed their prefixes, hub addresses or CA certificates
    #[arg(long)]
    outdated: bool,

    #[command(flatten)]
    remote: Remote,
}

impl List {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let mut edges: Vec<Edge> =
            self.remote.client(environment).await?.list_route("api/edges").await?;
        edges.retain(|edge| self.selects(edge));
        if self.remote.json {
            return edges.iter().try_for_each(output::json);
        }
        let mut table = Table::new([
            "EDGE",
            "STATE",
            "LAST REPORT",
            "PENDING",
            "VERSION",
            "CURRENT AS OF",
            "PULLS",
            "PUSHES",
            "ERROR OR LAST EVENT",
        ]);
        for edge in edges {
            table.row(cells(edge).map(|cell| escaped(&cell).to_string()));
        }
        table.print()
    }

    fn selects(&self, edge: &Edge) -> bool {
        let has_release = |wanted: &String| {
            let rest = edge.version.as_ref().and_then(|version| version.strip_prefix(wanted));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let has_prefix = |wanted: &String| {
            let mirrored = edge.mirrored.iter().flat_map(kvs_edge::invitation::Grant::prefixes);
            mirrored
                .chain(&edge.pull)
                .chain(&edge.push)
                .any(|at| overlap(at, wanted.trim_matches('/')))
        };
        edge.machine.iter().chain([&edge.name]).any(|name| matches(&self.pattern, name))
            && (self.state.is_empty() || self.state.contains(&edge.state))
            && self.release.as_ref().is_none_or(has_release)
            && self.prefix.as_ref().is_none_or(has_prefix)
            && (edge.is_outdated || !self.outdated)
    }
}

fn cells(edge: Edge) -> [String; 9] {
    let unknown = || "?".to_owned();
    let listed =
        |prefixes: &[String]| if prefixes.is_empty() { "-".to_owned() } else { prefixes.join(",") };
    let machine = edge.machine.map_or_default(|machine| format!(" on {machine}"));
    let event =
        edge.events.last().map(|event| format!("{}: {}", format::time(event.time), event.text));
    [
        edge.name + &machine,
        edge.state,
        time(edge.last_contact),
        edge.pending_writes.to_string(),
        edge.version.unwrap_or_else(unknown),
        time(edge.current_at),
        edge.mirrored.as_ref().map_or_else(unknown, |grant| listed(&grant.pull)),
        edge.mirrored.as_ref().map_or_else(unknown, |grant| listed(&grant.push)),
        edge.error.or(event).unwrap_or_default(),
    ]
}
