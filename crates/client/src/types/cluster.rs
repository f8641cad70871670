//! The status of a node and of its cluster.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::node_problem::NodeProblem;
use super::site::{LinkStatus, SiteStatus};

/// The response header of `GET /livez` that names the build of a node, such as `debug`. Release builds do not send it.
pub const BUILD_PROFILE_HEADER: &str = "kvs-build-profile";
/// The header of all responses of a node that reaches no other member: the seconds since its last contact with one.
pub const CUT_OFF_HEADER: &str = "kvs-cut-off";

/// The response of `GET /health`, `GET /livez` and `GET /readyz`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// `ok`, or why the node is not ready: `stopping`, `draining`, `leaving`, `left`.
    pub status: String,
    /// `normal`, `read_only`, or `syncing` until the node has the data of its cluster.
    pub mode: String,
    /// The version of the program.
    pub version: String,
    /// The data format that the node writes. Only in `GET /health`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<u8>,
    /// The id of the node. For callers that can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<Uuid>,
    /// The number of members, with this node. For callers that can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<u64>,
    /// Whether all members have the same data. For callers that can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub convergence: Option<Convergence>,
    /// During the initial sync: the share of the data that has been copied, from 0 to 1. For callers that can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filled: Option<f64>,
    /// The causes of the node's own problems that keep it from serving, accepting writes or replicating. For callers that
    /// can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// All current problems, worst first. Only in `GET /health`, since 0.3, for callers that can read the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<NodeProblem>>,
}

/// Whether all members have the same data, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Convergence {
    /// A recent comparison with every other member found no difference.
    Converged,
    /// A member is unreachable, has a replication lag, or was not compared recently.
    Converging,
}

/// The response of `GET /members/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Members {
    /// All members, with this node.
    pub members: Vec<Member>,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Member {
    /// The id.
    pub id: Uuid,
    /// The display name.
    pub name: String,
    /// `alive`, `suspect`, `down` or `left`.
    pub state: String,
    /// The address for clients, such as `10.0.0.7:8080`.
    pub address: String,
    /// When the node first started, in Unix milliseconds. That can be long before it joined this cluster.
    pub joined: u64,
    /// When this node last heard from it, in Unix milliseconds.
    pub last_seen: u64,
    /// The failure domain, if one is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The version of the program.
    pub version: String,
    /// The writes of the member that have not been replicated to this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions_behind: Option<u64>,
}

/// The response of `GET /cluster`: the cluster, as seen by this node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    /// The id of the cluster.
    pub cluster: Uuid,
    /// The id of this node.
    pub node: Uuid,
    /// The display name of this node.
    pub name: String,
    /// `leaving` while the node leaves the cluster, `left` afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<String>,
    /// The phase of this node: `unborn` (uninitialized), `filling` (initial sync), `catching-up` (syncing) or `serving`.
    pub life: String,
    /// During the initial sync: the share of the data that has been copied, from 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filled: Option<f64>,
    /// The data format that the cluster writes.
    #[serde(default)]
    pub format: u8,
    /// The newest data format that this node supports.
    #[serde(default)]
    pub newest_format: u8,
    /// The root of the digest tree. Nodes with the same root have the same data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    /// The number of records in the digest tree, with tombstones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    /// The clock of this node, in Unix milliseconds.
    pub now: u64,
    /// This node has all writes up to this time, in Unix milliseconds. It is 0 until its initial sync is complete.
    pub held: u64,
    /// How long ago that was, in milliseconds.
    pub held_age: u64,
    /// All members have all writes up to this time, in Unix milliseconds. Older tombstones can be purged.
    pub horizon: u64,
    /// The id of the node that blocks the purge of newer tombstones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon_held_by: Option<Uuid>,
    /// The number of tombstones that have not been purged. The count stops at 10,000.
    pub dead_waiting: u64,
    /// How far the clock of this node is ahead of its peers', in milliseconds.
    pub clock_ahead: i64,
    /// Another process with the id of this node, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin: Option<String>,
    /// What an empty node waits for before it joins or founds a cluster, or why its initial sync has stalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// Whether this node has other members, but reaches none of them. Its data may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
    /// Whether the archives of this node's audit log are filling its disk, and no limit will stop them in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub audit_fills_disk: bool,
    /// The stores that this node set aside when it started over. They stay until a person deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_stores: Vec<KeptStore>,
    /// The site of this node, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// All sites that have members, with the own one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<SiteStatus>,
    /// The links of this node's site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkStatus>,
    /// If this node has a site: the fingerprints of the secrets in its cluster file, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// All current problems, worst first. Only in `GET /cluster`, since 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<NodeProblem>>,
    /// All other nodes: members, former members, and reachable nodes that are not members.
    pub peers: Vec<PeerStatus>,
}

impl ClusterStatus {
    /// The display name of a node, with the id if other nodes have the same name; only the id if the name is unknown.
    pub fn called(&self, id: Uuid) -> String {
        let peers = self.peers.iter().map(|peer| (peer.id, peer.name.as_ref()));
        display_name(id, peers.chain([(self.node, Some(&self.name))]))
    }
}

pub(super) fn display_name<'a>(
    id: Uuid,
    nodes: impl Iterator<Item = (Uuid, Option<&'a String>)>,
) -> String {
    let named: Vec<(Uuid, &String)> = nodes.filter_map(|(id, name)| Some((id, name?))).collect();
    let Some(&(_, name)) = named.iter().find(|(known, _)| *known == id) else {
        return id.to_string();
    };
    match named.iter().filter(|(_, other)| *other == name).count() {
        1 => name.clone(),
        _ => format!("{name} ({id})"),
    }
}

/// A store that a node set aside when it started over. It may have writes that are nowhere else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeptStore {
    /// The file on the machine of the node: a backup, or a rescue file of an earlier release.
    pub path: String,
    /// The size of the file in bytes.
    pub bytes: u64,
}

/// Another node, as seen by this one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PeerStatus {
    /// The id.
    pub id: Uuid,
    /// The display name, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The membership: `joined`, `left` or `forgotten`. Missing if the node was never a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<String>,
    /// The site of the node, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// Whether the node is at another site. It then counts as reachable while its heartbeats arrive over a link.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote: bool,
    /// If the node has a site: the fingerprints of the secrets in its cluster file, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// Whether the node is reachable.
    pub reachable: bool,
    /// The phase of the node, as in `ClusterStatus`, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub life: Option<String>,
    /// The newest data format that the node supports, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_format: Option<u8>,
    /// The replication stream from the node: `open` while its messages arrive, `held` if they are blocked, or else `off`.
    /// Unless it is `open`, the lag is unknown.
    pub stream: String,
    /// Why the two nodes do not connect, or why this node does not accept its writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// What is wrong with the network between the two nodes, and what to check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Whether the node has another store, which was founded apart from this one. The two do not replicate, and both keep
    /// their data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub founded_apart: bool,
    /// The positions in the log of the node that have not been replicated here: at least the number of missing versions.
    pub versions_behind: u64,
    /// The minimum size of the missing versions in bytes.
    #[serde(default)]
    pub bytes_behind: u64,
    /// How long ago this node last had all known writes of the other, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_age: Option<u64>,
    /// The start of the last completed comparison that this node began, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compared: Option<u64>,
    /// The last comparison that found differences, since this node started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<Repair>,
    /// Both nodes have all writes of either up to this time, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed: Option<u64>,
    /// How long ago that was, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed_age: Option<u64>,
    /// How far the clock of the node is ahead of this node's, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_offset: Option<i64>,
}

/// The result of a comparison that found differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Repair {
    /// When it ended, in Unix milliseconds.
    pub at: u64,
    /// The number of different records.
    pub differing: u64,
    /// The number of versions that this node sent.
    pub pushed: u64,
    /// The number of versions that this node received.
    pub fetched: u64,
}

/// Whether a node accepts writes of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeMode {
    /// The node accepts writes.
    Normal,
    /// The node refuses writes. Writes of other nodes are still replicated.
    ReadOnly,
}

/// The body of `POST /cluster/mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ModeRequest {
    /// The new mode, which stays after a restart.
    pub mode: NodeMode,
}

/// The body of `POST /cluster/forget`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ForgetRequest {
    /// The id of the member, or its name if that is unique.
    pub node: String,
}

/// The response of `POST /cluster/merge`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Merged {
    /// The number of records that both stores have alike.
    pub unchanged: u64,
    /// All other records.
    pub records: Vec<MergedRecord>,
}

/// A record that differs between two stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MergedRecord {
    /// `key`, `metadata`, `user`, `group`, `membership`, `token`, `signing key` or `revocation`.
    pub kind: String,
    /// The key, name or id.
    pub name: String,
    /// What the merge did, or would do.
    pub action: MergeAction,
    /// Why the record was kept or withheld, or why adding it may be wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// What a merge does with a record of the store that it writes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum MergeAction {
    /// Only the other store has the record.
    Add,
    /// The other store has a later version.
    Replace,
    /// The other store has deleted it later.
    Delete,
    /// The record stays as it is.
    Keep,
    /// The record is left out, for example since keys would be open to more users than in the store that has them.
    Withhold,
}

/// The response of `POST /cluster/drain`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Drained {
    /// Whether another member has all writes that this node had accepted before the request. `false` for the only member.
    pub flushed: bool,
    /// The id of that member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Uuid>,
}
