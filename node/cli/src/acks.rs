//! The options `--acks` and `--sites` of commands that write.

use clap::{Args, value_parser};
use kvs_client::Client;

use crate::format::shell_options;

#[derive(Debug, Args)]
pub(crate) struct AckOptions {
    /// Succeed only once so many nodes have the change on disk: a number, majority or all
    #[arg(long, value_name = "NODES")]
    acks: Option<String>,

    /// Succeed only once so many sites have the change on disk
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

    /// The options for a suggested command, which must be as durable.
    pub(crate) fn to_options(&self) -> String {
        let sites = self.sites.map(|sites| sites.to_string());
        shell_options([("acks", self.acks.clone()), ("sites", sites)])
    }
}
