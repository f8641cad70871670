//! `kvs edge update`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use kvs_cli::output::{self, Table};
use kvs_cli::remote::{Authorities, Remote};
use kvs_cli::{CommandResult, Failure, format};
use kvs_edge::fleet::{EdgeUpdate, UpdatedEdge, UpdatedEdges};
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use reqwest::Method;

use super::options::{prefixes, read_ca, route};

/// Change the prefixes, hub addresses or CA certificates of all edges that match a pattern.
///
/// Edges adopt the change within seconds, or when they reconnect. Each edge keeps its old address and CA certificates
/// until the new ones work, and sends its last writes before it gives up a pushed prefix. Enrolments for matching names
/// are changed too.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
#[command(after_help = "\
Examples:
  kvs edge update 'shop-*' --add-pull promo --add-push 'logs/{name}' --dry-run
  kvs edge update '*' --hub https://new.example.org --hub-ca both.pem")]
pub(super) struct Update {
    /// Name of an edge, where * matches any text
    pattern: String,

    /// Prefix to pull, replacing narrower ones, with `{name}` for each edge's name; can be repeated
    #[arg(long, value_name = "PREFIX", group = "change")]
    add_pull: Vec<String>,

    /// Prefix to push, replacing narrower ones; can be repeated
    #[arg(long, value_name = "PREFIX", group = "change")]
    add_push: Vec<String>,

    /// Prefix to stop mirroring, whose keys are kept except on shared edges; can be repeated
    #[arg(long, value_name = "PREFIX", group = "change")]
    remove: Vec<String>,

    /// Address of the hub, replacing the current ones; can be repeated
    #[arg(long, value_name = "URL", value_delimiter = ',', group = "change")]
    hub: Vec<String>,

    /// PEM file with the CA certificates that verify the hub, replacing the current ones; edges that follow the members'
    /// addresses then use TLS [default: the store's own CA if --hub has a node's port, or the current ones]
    #[arg(long, value_name = "FILE", group = "change")]
    hub_ca: Option<PathBuf>,

    /// Verify the hub with each edge's system certificates
    #[arg(long, conflicts_with = "hub_ca", group = "change")]
    system_ca: bool,

    /// Show what would change, without changing anything
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Update {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let ca = self.hub_ca.as_deref().map(Authorities::File).map(read_ca).transpose()?;
        let client = self.remote.client(environment).await?;
        let update = EdgeUpdate {
            pattern: self.pattern,
            add_pull: prefixes(&self.add_pull),
            add_push: prefixes(&self.add_push),
            remove: prefixes(&self.remove),
            route: route(&self.hub, ca.or(self.system_ca.then(String::new)), &client).await?,
            dry_run: self.dry_run,
        };
        let UpdatedEdges { items } = client.call_route(Method::POST, "api/edges", &update).await?;
        if items.is_empty() {
            let pattern = escaped(&update.pattern);
            return Err(Failure::new(format!(
                "no edge matches {pattern}; `kvs edge list` shows their names"
            )));
        }
        if self.remote.json { items.iter().try_for_each(output::json) } else { print(&items) }?;
        summarize(&update, &items);
        Ok(())
    }
}

fn print(items: &[UpdatedEdge]) -> CommandResult {
    let mut table = Table::new(["EDGE", "CHANGES"]);
    for item in items {
        let kind = if item.is_enrolment { " (enrolment)" } else { "" };
        let changes =
            if item.changes.is_empty() { "none".to_owned() } else { item.changes.join(", ") };
        table.row([format!("{}{kind}", escaped(&item.name)), escaped(&changes).to_string()]);
    }
    table.print()
}

fn summarize(update: &EdgeUpdate, items: &[UpdatedEdge]) {
    let changed = items.iter().filter(|item| !item.changes.is_empty() && !item.is_enrolment);
    let edges = format::counted(changed.clone().count() as u64, "edge");
    output::notice(if update.dry_run {
        format!("this would change {edges}; nothing was changed")
    } else {
        format!("changed {edges}; `kvs edge list --outdated` shows those that have yet to follow")
    });
    let old = changed.filter(|item| item.needs_upgrade).count() as u64;
    if old > 0 {
        let old = format::counted(old, "edge");
        output::notice(format_args!("{old} can follow only after an upgrade; see `kvs edge list`"));
    }
    if let Some(plain) = update.route.hub.iter().find(|url| url.starts_with("http:")) {
        output::notice(format_args!("{plain} has no TLS, so tokens travel in the clear"));
    }
}
