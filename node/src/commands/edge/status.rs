//! `kvs edge status` and `kvs edge list`. Their texts may come from a stolen edge, so all are escaped.

use clap::Args;
use kvs_cli::output::{self, Table};
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, format};
use kvs_client::{Client, ClientError};
use kvs_edge::status::{CopyState, Direction, Edge, EdgeStatus, Event};
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use reqwest::Method;

/// Show the last contact of this edge with its hub, its pending writes and its errors.
///
/// The exit code is 1 while there is an error.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge status")]
pub(super) struct Status {
    #[command(flatten)]
    remote: Remote,
}

impl Status {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let status = of(&self.remote.node_client(environment)?).await?;
        if self.remote.json { output::json(&status).and(check(&status)) } else { print(&status) }
    }
}

pub(super) async fn of(client: &Client) -> Result<EdgeStatus, ClientError> {
    client.call_route(Method::GET, "api/edge", &()).await
}

/// Fails with the error of the status.
pub(super) fn print(status: &EdgeStatus) -> CommandResult {
    output::line(format_args!(
        "edge            {}\nhub             {}\nlast contact    {}\npending writes  {}\n",
        escaped(&status.name),
        escaped(&status.hub.join(", ")),
        time(status.last_contact),
        status.pending_writes
    ))?;
    let mut table = Table::new(["PREFIX", "DIRECTION", "LAST COMPARED", "STATE"]);
    for mirrored in &status.prefixes {
        let direction = if mirrored.direction == Direction::Pull { "pull" } else { "push" };
        let state = if mirrored.state == CopyState::Copied { "copied" } else { "copying" };
        let state = escaped(mirrored.error.as_deref().unwrap_or(state)).to_string();
        table.row([
            format::key(&mirrored.prefix).into_owned(),
            direction.to_owned(),
            time(mirrored.last_compared),
            state,
        ]);
    }
    table.print()?;
    for refused in &status.refused {
        output::line(format_args!(
            "not copied: {}: {}",
            format::key(&refused.key),
            escaped(&refused.reason)
        ))?;
    }
    status.events.iter().map(event).try_for_each(output::line)?;
    check(status)
}

fn check(status: &EdgeStatus) -> CommandResult {
    status.error.as_ref().map_or(Ok(()), |error| Err(Failure::new(escaped(error).to_string())))
}

/// List the edges of this hub, by their last reports.
///
/// An edge reports every five minutes, and when its error changes. After eleven minutes without a report, it is silent.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge list")]
pub(super) struct List {
    #[command(flatten)]
    remote: Remote,
}

impl List {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let edges: Vec<Edge> =
            self.remote.client(environment).await?.list_route("api/edges").await?;
        if self.remote.json {
            return edges.iter().try_for_each(output::json);
        }
        let mut table =
            Table::new(["EDGE", "STATE", "LAST REPORT", "PENDING", "ERROR OR LAST EVENT"]);
        for edge in edges {
            let machine = edge.machine.map(|machine| format!(" on {machine}")).unwrap_or_default();
            let note = edge
                .error
                .map(|error| escaped(&error).to_string())
                .or_else(|| edge.events.last().map(event));
            let name = escaped(&(edge.name + &machine)).to_string();
            table.row([
                name,
                edge.state,
                time(edge.last_contact),
                edge.pending_writes.to_string(),
                note.unwrap_or_default(),
            ]);
        }
        table.print()
    }
}

fn time(millis: Option<u64>) -> String {
    millis.map_or_else(|| "never".to_owned(), format::time)
}

fn event(event: &Event) -> String {
    format!("{}: {}", format::time(event.time), escaped(&event.text))
}
