//! The options `--acks` and `--sites` of commands that write.

use std::time::Duration;

use clap::{Args, value_parser};
use kvs_client::{Client, ErrorCode};
use kvs_types::RequiredAcks;

use crate::format::shell_options;
use crate::output;

/// How long a command that has succeeded waits to learn of other sites.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct AckOptions {
    /// Wait until this many nodes have the change on disk: a number, or `majority` or `all` of this site. Without
    /// it, the node waits up to a second for one other node, and succeeds either way
    #[arg(long, value_name = "NODES")]
    acks: Option<String>,

    /// Wait until this many sites have the change on disk
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u8).range(1..))]
    sites: Option<u8>,
}

impl AckOptions {
    pub(crate) fn apply(&self, mut client: Client) -> Client {
        if let Some(acks) = &self.acks {
            client = client.with_acks(acks);
        }
        if let Some(sites) = self.sites {
            client = client.with_sites(sites);
        }
        client
    }

    /// Warns that `majority` and `all` do not include other sites, unless the node is known to have none.
    pub(crate) async fn note_other_sites(&self, client: &Client) {
        let acks = self.acks.as_deref().and_then(|acks| acks.parse().ok());
        let Some(acks @ (RequiredAcks::Majority | RequiredAcks::All)) = acks else { return };
        let (others, count) = match tokio::time::timeout(STATUS_TIMEOUT, client.cluster()).await {
            Ok(Ok(status)) if status.sites.len() <= 1 => return,
            Ok(Err(error)) if error.code() == Some(ErrorCode::SwitchedOff) => return,
            Ok(Ok(status)) => {
                let others = status.sites.iter().filter(|site| !site.is_local());
                let names: Vec<&str> = others.map(|site| site.name.as_str()).collect();
                (names.join(", "), status.sites.len().to_string())
            }
            // The user may lack the scope to read the status.
            _ => ("other sites, if there are any,".to_owned(), "NUMBER".to_owned()),
        };
        output::notice(format_args!(
            "--acks {acks} covers only this site: nodes at {others} may not enforce the change yet. \
             `kvs cluster sync --wait` waits until all of them have it, and with --sites {count} a \
             change waits for one node at each site."
        ));
    }

    /// The options for a suggested command, which must be as durable.
    pub(crate) fn to_options(&self) -> String {
        let sites = self.sites.map(|sites| sites.to_string());
        shell_options([("acks", self.acks.clone()), ("sites", sites)])
    }
}
