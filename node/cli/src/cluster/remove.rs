//! `kvs cluster remove`. The hidden commands `leave` and `forget` each do one of its four jobs.

use clap::Args;
use kvs_client::full::ClusterStatus;
use kvs_system::config::Environment;
use kvs_types::SiteName;

use super::Leave;
use crate::remote::Remote;
use crate::{CommandResult, member, site};

/// Remove a node or a site from its cluster permanently.
///
/// If it still works, run this on that node, or on a node of that site. It then refuses writes, hands all of its data over,
/// and leaves. Stop it afterwards. Its disks keep the data, but it serves none until `kvs cluster rejoin`. It goes on leaving
/// if this command is interrupted. For a restart or an update, just stop a node.
///
/// If it is lost, run this on a node that stays. Writes that only it had are then lost to the cluster, until it comes back and
/// they are merged. This is refused for a node or site that is reachable. If several members of this site have the name,
/// as after a machine has lost its data and joined again, all unreachable ones are removed.
///
/// Either way, the purging of tombstones no longer waits for it. Before it asks, the command names the edges that know no
/// other member.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster remove node3 --local node3     node3 hands its data over and leaves
  kvs cluster remove node3 --local node1     node3 is lost
  kvs cluster remove --site iad")]
pub struct Remove {
    /// Name of the node, or its id, or the first characters of the id of a lost one
    #[arg(required_unless_present = "site")]
    node: Option<String>,

    /// Remove all nodes of this site
    #[arg(long, value_name = "NAME", conflicts_with = "node")]
    site: Option<SiteName>,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Remove {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let Self { node, site, yes, remote } = self;
        let status = remote.node_client(environment)?.full().cluster().await?;
        match (site, node.unwrap_or_default()) {
            (Some(site), _) if status.site.as_deref() == Some(site.as_str()) => {
                site::Leave { yes, remote }.run(environment).await
            }
            (Some(site), _) => site::Forget { site, yes, remote }.run(environment).await,
            (None, node) if is_itself(&node, &status) => {
                Leave { yes, remote }.run(environment).await
            }
            (None, node) => member::Forget { node, yes, remote }.run(environment).await,
        }
    }
}

/// A node that has replaced a lost one has its name, and must not leave in its place.
fn is_itself(node: &str, status: &ClusterStatus) -> bool {
    let has_namesake = status.other_members().any(|peer| peer.name.as_deref() == Some(node));
    node == status.node.to_string() || node == status.name && !has_namesake
}
