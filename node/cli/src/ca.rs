//! `kvs ca`.

use std::path::PathBuf;

use clap::Args;
use kvs_client::ClusterFile;
use kvs_client::peer::ca_fingerprint;
use kvs_system::config::Environment;

use crate::login::is_exposed;
use crate::remote::{Remote, node_name};
use crate::{CommandResult, Failure, output};

/// Print the certificate of the store's own CA, with which clients verify its nodes.
///
/// All nodes of a store have the same CA, and it is not secret. Give it to applications with `KVS_CA`, and to curl with
/// --cacert.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo kvs ca > ca.crt
  sudo kvs ca --fingerprint        for comparison with what `kvs login` shows")]
pub struct Ca {
    /// Print only the SHA-256 hash of the certificate's file
    #[arg(long)]
    fingerprint: bool,

    /// Cluster file to derive the CA from, without asking a node
    #[arg(long, value_name = "FILE", conflicts_with_all = ["server", "store", "local"])]
    cluster_file: Option<PathBuf>,

    #[command(flatten)]
    remote: Remote,
}

impl Ca {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let pem = match &self.cluster_file {
            Some(path) => of_file(&ClusterFile::load(path)?)?,
            None => self.of_node(environment).await?,
        };
        let fingerprint = ca_fingerprint(&pem);
        if self.remote.json {
            output::json(&serde_json::json!({ "certificate": pem, "fingerprint": fingerprint }))
        } else if self.fingerprint {
            output::line(fingerprint)
        } else {
            output::bytes(pem.as_bytes())
        }
    }

    async fn of_node(&self, environment: &Environment) -> Result<String, Failure> {
        let client = self.remote.node_client(environment)?;
        let pem = client.ca().await?.ok_or_else(|| {
            Failure::new(format!(
                "{} does not use a CA of the store: it has `tls.cert_file`, has no cluster file, or runs a release before 0.6",
                node_name(&client)
            ))
        })?;
        if is_exposed(client.base_url().as_str()) {
            output::notice(format_args!(
                "this CA came without TLS; trust it only if `kvs ca --fingerprint` on a node prints {}",
                ca_fingerprint(&pem)
            ));
        }
        Ok(pem)
    }
}

/// The certificates that the clients of this file's store must trust.
pub(crate) fn of_file(file: &ClusterFile) -> Result<String, Failure> {
    file.ca_pem().map_err(|error| Failure::new(format!("cannot derive the CA: {error}")))
}
