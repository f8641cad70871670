//! `kvs instances`.

pub(crate) mod roll_call;

use clap::Args;
use kvs_client::{Instance, InstanceState, RollCall, RollCallRequest, UserInstances};
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use self::roll_call::{PATIENCE, Unheld};
use crate::output::{self, Table};
use crate::remote::Remote;
use crate::{CommandResult, format};

/// Show which running applications accept or refuse the values of a prefix.
///
/// Asks the subscribers, such as bindings and `kvs env`, that follow keys at, above or below the prefix. An edge
/// answers once for each of its users. Other clients that wait for changes are listed as unknown.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs instances shop/main
  kvs instances shop --json")]
pub struct Instances {
    /// Prefix whose subscribers to ask
    #[arg(value_parser = parse_prefix)]
    prefix: String,

    #[command(flatten)]
    remote: Remote,
}

impl Instances {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.fixed_client(environment).await?;
        let request = RollCallRequest::default();
        let found = roll_call::hold(&client, &self.prefix, &request, PATIENCE, |_| false).await;
        let found = found.map_err(Unheld::into_failure)?;
        if let Some(lacking) = roll_call::lacking_nodes(&found) {
            output::notice(format_args!("{lacking}, so the list may lack instances"));
        }
        if self.remote.json { output::report_json(&found) } else { print(&found) }
    }
}

fn parse_prefix(text: &str) -> Result<String, String> {
    match text.trim_matches('/') {
        "" => Err("name a prefix such as shop".to_owned()),
        prefix => crate::deploy::parse_prefix(prefix),
    }
}

fn print(found: &RollCall) -> CommandResult {
    let mut table = Table::new(["USER", "NAME", "READS", "STATE"]);
    for (user, all) in &found.users {
        let mut row = |cells: [&str; 3]| {
            let [name, reads, state] = cells.map(|cell| if cell.is_empty() { "-" } else { cell });
            table.row([user, name, reads, state].map(|cell| escaped(cell).to_string()));
        };
        for instance in &all.instances {
            let reads: Vec<_> =
                instance.prefixes.iter().map(|prefix| format::prefix(prefix)).collect();
            row([&instance.name, &reads.join(", "), &state(instance, found.deployment.as_deref())]);
        }
        if let Some(unlisted) = unlisted(all) {
            row(["", "", &unlisted]);
        }
    }
    if found.users.is_empty() {
        output::report(format_args!("No instance follows {}.", escaped(&found.prefix)))?;
    } else {
        table.print()?;
    }
    output::report("Plain reads are not listed.")
}

fn state(instance: &Instance, deployment: Option<&str>) -> String {
    let id = deployment.map_or_default(|id| format!(" {id}"));
    match instance.state {
        InstanceState::Running => format!("running{id}"),
        InstanceState::Busy => "busy".to_owned(),
        InstanceState::Unknown => "unknown".to_owned(),
        InstanceState::Refusing => format!("refusing{id}: {}", roll_call::reason(instance)),
        InstanceState::Failed => {
            let since = format::duration(instance.age.unwrap_or(0) / 1_000);
            format!("failed to start {since} ago: {}", roll_call::reason(instance))
        }
    }
}

/// The instances that were counted, but have no row.
fn unlisted(all: &UserInstances) -> Option<String> {
    let counts = [
        (InstanceState::Refusing, all.refusing, "refusing"),
        (InstanceState::Failed, all.failed, "failed to start"),
        (InstanceState::Busy, all.busy, "busy"),
        (InstanceState::Running, all.running, "running"),
        (InstanceState::Unknown, all.unknown, "unknown"),
    ];
    let more = counts.into_iter().filter_map(|(state, count, name)| {
        let listed = all.instances.iter().filter(|it| it.state == state).count() as u64;
        (count > listed).then(|| format!("{} more {name}", count - listed))
    });
    let silent = (all.silent > 0).then(|| format!("{} did not answer", all.silent));
    Some(more.chain(silent).collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
}
