//! Requests of the Kubernetes operator on the peer port: [`DutyRequest`] to the route `duty`, [`RelayRequest`] to
//! `relay`.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::node_problem::NodeProblem;

/// A request for the state of a node, with an optional order. The response is [`Duties`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DutyRequest {
    /// The id of the node. Another node at this address ignores the order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Uuid>,
    /// The order. Without one, the node only returns its state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<DutyOrder>,
    /// The peer addresses of other nodes, since DNS may return them too late.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<SocketAddr>,
}

/// An order to a node. All orders can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DutyOrder {
    /// Ask clients to use other nodes.
    Drain,
    /// End the drain.
    Serve,
    /// Compare the data with all other nodes now.
    Compare,
    /// Found the cluster, although configured seeds do not respond.
    Found,
    /// Leave the cluster permanently.
    Leave,
    /// Remove another member.
    Forget(Uuid),
    /// After leaving: join again as a new, empty node, as soon as a member that serves is reached.
    Join,
    /// Fail with the code `tokens-uncheckable` unless the node can verify the tokens of ServiceAccounts.
    CheckServiceAccounts,
}

/// The state of a node that orders can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duties {
    /// The id of the node.
    pub node: Uuid,
    /// The version of the program.
    pub version: String,
    /// Whether the node drains.
    pub draining: bool,
    /// Whether the node knows [`DutyOrder::Join`] and [`DutyOrder::CheckServiceAccounts`]. Nodes of earlier releases start
    /// over when they restart after leaving.
    #[serde(default)]
    pub supports_join: bool,
    /// `leaving` while the node leaves the cluster, `left` afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<String>,
    /// The fingerprints of the cluster secrets that the node accepts, the one in use first. Empty while keys for tokens still
    /// have to be encrypted with a new secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// Whether the data directory has a kept store or a rescue file, with writes that may exist only on this node.
    #[serde(default)]
    pub rescue: bool,
    /// Why the node is not ready, as `GET /readyz` or `GET /health` reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_ready: Option<String>,
    /// Why the node refuses writes although no administrator has asked for that, such as a full disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unwritable: Option<String>,
    /// All current problems, worst first. Nodes before 0.3 have no such list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<NodeProblem>>,
    /// Milliseconds since the node started, by its monotonic clock. Nodes before 0.3 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uptime: Option<u64>,
}

/// An API request that the operator makes with all rights.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelayRequest {
    /// The id of the node. Another node at this address ignores the request.
    pub node: Uuid,
    /// The HTTP method, such as `POST`.
    pub method: String,
    /// The path with the query, such as `/api/users/ann`.
    pub path: String,
    /// The body, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Value>,
}

/// The response to a [`RelayRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayAnswer {
    /// The HTTP status code.
    pub status: u16,
    /// The body, or `null`.
    pub body: Value,
}
