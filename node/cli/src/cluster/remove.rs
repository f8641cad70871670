//! `kvs cluster remove`, for a node or a site that still works or is lost.

use clap::Args;
use kvs_client::ClusterStatus;
use kvs_system::config::Environment;
use kvs_types::SiteName;

use crate::remote::Remote;
use crate::{CommandResult, member, site};

/// Remove a node or a site from its cluster permanently.
///
/// If the node still works, run this command on it, or on any node of the site. The node then refuses writes, hands
/// over all its data and leaves, even if you interrupt the command. Stop it afterwards. Its disk keeps the data, but it
/// serves nothing until you run `kvs cluster rejoin`. You do not need to remove a node for a restart or an update.
///
/// If the node is lost, run this command on a remaining node. Writes that only the lost node had are missing until it
/// returns and you merge them. A reachable node or site cannot be removed in this way. If several members of this site
/// have the same name, for example because a machine lost its data and joined again, all the unreachable ones are
/// removed.
///
/// In both cases, tombstone purging no longer waits for the node. Before it asks for confirmation, the command lists
/// the edges that know no other member.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster remove node3 --local node3     node3 hands its data over and leaves
  kvs cluster remove node3 --local node1     node3 is lost
  kvs cluster remove --site iad")]
pub struct Remove {
    /// Name or ID of the node; for a lost node, the start of its ID is enough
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
        let status = match remote.node_client(environment)?.cluster().await {
            // A caller who may not read the cluster can still remove what is lost.
            Err(error) if error.status() == Some(403) => None,
            status => Some(status?),
        };
        let own_site = status.as_ref().and_then(|status| status.site.as_deref());
        match (site, node.unwrap_or_default()) {
            (Some(site), _) if own_site == Some(site.as_str()) => {
                site::leave(yes, &remote, environment).await
            }
            (Some(site), _) => site::forget(site.as_str(), yes, &remote, environment).await,
            (None, node) if status.as_ref().is_some_and(|status| is_itself(&node, status)) => {
                super::leave(yes, &remote, environment).await
            }
            (None, node) => member::forget(node, yes, &remote, environment).await,
        }
    }
}

/// A node that has replaced a lost one has its name, and must not leave in its place.
fn is_itself(node: &str, status: &ClusterStatus) -> bool {
    let has_namesake = status.other_members().any(|peer| peer.name.as_deref() == Some(node));
    node == status.node.to_string() || node == status.name && !has_namesake
}
