//! Tells the person who rolls back what will become of the restored values.

use kvs_client::{Client, ClientError, Delivery, Deployment};

use super::state::managed_prefixes;
use super::{holds, lookup};
use crate::format::{self, shell_word};
use crate::output;

/// The deployed prefixes that a rollback to a time names.
const NAMED: usize = 10;

/// For a rollback or an undo without a hold of its own, which differs from the `last` apply.
pub(super) fn note_overwriter(last: &Deployment, now: &Delivery) {
    let remedy = match now.holds().next() {
        Some(hold) => format!("{} has a hold, but only for its own values", holds::describe(hold)),
        None => "--hold prevents that".to_owned(),
    };
    output::notice(format_args!("{}; {remedy}", overwriter(last)));
}

/// For a rollback to a time or a backup. A failure is no reason to keep a person from that.
pub(crate) async fn note_overwriters(client: &Client, prefix: &str, options: &str) {
    let noting = async {
        let prefixes = managed_prefixes(client, prefix).await?;
        for deployed in prefixes.iter().take(NAMED) {
            if let Some(last) = lookup::last_apply(client, deployed).await? {
                output::notice(format_args!(
                    "{}; a rollback to a deployment with --hold prevents that, see: kvs deployment list {}{options}",
                    overwriter(&last),
                    shell_word(deployed)
                ));
            }
        }
        if prefixes.len() > NAMED {
            output::notice(format_args!(
                "{} more prefixes have deployments",
                prefixes.len() - NAMED
            ));
        }
        Ok::<_, ClientError>(())
    };
    let _only_advice = noting.await;
}

fn overwriter(last: &Deployment) -> String {
    let prefix = format::key(&last.prefix);
    if let Some(name) = last.config_map() {
        let name = format::key(name);
        return format!(
            "KvsConfigMap {name} deploys {prefix}, and will overwrite this within a minute"
        );
    }
    let by = last.author.map(|_| format::author(last.author_name.as_deref(), last.author));
    let by = by.map_or_default(|name| format!(" (the last one was by {name})"));
    format!("the next apply to {prefix}{by} will overwrite this, unless its files are corrected")
}
