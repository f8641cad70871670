//! The routes of the peer port: who may call them, and how large their messages may be.
//!
//! Where the messages of each are defined:
//!
//! | route | request and response |
//! | --- | --- |
//! | `Hello`, `Join`, `Begin`, `Seen`, `Proofs`, `Compare`, `Push`, `Fetch`, `FetchAll`, `Scan`, `ConfirmSync` | [`PeerRequest`](super::PeerRequest), [`PeerResponse`](super::PeerResponse) |
//! | `Stream` | [`StreamRequest`](super::StreamRequest), [`Frame`](super::Frame), [`Forwarded`](super::Forwarded) |
//! | `ConfirmWrites` | `node/runtime/src/cluster/replication/acks/request.rs` |
//! | `Leave` | no request; the response is JSON, `true` once the node has left |
//! | `Rejoin` | JSON of [`StartOver`](crate::engine::StartOver), or nothing to ask whether the node has this route |
//! | `Members` | JSON of [`NodeInfo`](crate::failure_detector::NodeInfo) |
//! | `Audit` | JSON: `node/storage/src/audit_log/heads.rs` |
//! | `AuditEntries` | JSON: `node/runtime/src/cluster/audit_entries.rs` |
//! | `Status` | JSON of `ClusterStatus` in the client crate |
//! | `OperatorCommand`, `Relay` | JSON: `crates/client/src/types/operator.rs` |
//! | `ClusterFile` | `node/runtime/src/cluster/cluster_file/file_of_seed.rs` |
//!
//! Nodes also send datagrams, to find out which of them can be reached: `failure_detector/codec.rs`.

/// The number is the version of the transport. That of the messages is negotiated by `hello`.
const PREFIX: &str = "/peer/v1/";

/// For a few fields.
const SMALL: usize = 64 << 10;
/// For lists of members or digests.
const MEDIUM: usize = 4 << 20;
/// For versions.
const LARGE: usize = super::MAX_BATCH_BYTES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// Nodes of the cluster.
    Nodes,
    /// Nodes of the cluster, and its operator.
    NodesAndOperator,
    /// The cluster's operator.
    Operator,
    /// Any process on the same machine.
    ThisMachine,
}

/// A route of the peer port. Those with a [`PeerRequest`](super::PeerRequest) belong to replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PeerRoute {
    /// Handshake: introduces the sender.
    Hello,
    /// Exchanges addresses of members.
    Members,
    /// Streams what this node accepts from its clients, from a position on.
    Stream,
    /// Starts a sync: both clocks move to the greater one.
    Begin,
    /// One step of comparing the digest trees.
    Compare,
    /// Returns the versions of some records.
    Fetch,
    /// Receives versions.
    Push,
    /// Returns everything from a position of the digest tree on.
    FetchAll,
    /// Admits the sender to the cluster.
    Join,
    /// Completes a sync: the sender has everything on disk. Called `agree` on the wire.
    ConfirmSync,
    /// Tells a new node on the same machine where the cluster file is. Called `birth` on the wire.
    ClusterFile,
    /// Returns the node's view of the cluster.
    Status,
    /// Returns the head of the audit log.
    Audit,
    /// Handles a command of the operator, such as to leave the cluster. Called `duty` on the wire, and so are its
    /// types.
    OperatorCommand,
    /// Handles a request of the operator to the HTTP API about accounts, quotas or backups.
    Relay,
    /// Returns what the node has seen of each node's writes.
    Seen,
    /// Waits until the node has what the sender accepted up to a timestamp on disk, for `?acks=`. Called `confirm` on
    /// the wire; no step of a sync.
    ConfirmWrites,
    /// Returns everything from a key on, for the initial sync of the sender.
    Scan,
    /// Returns what `Seen` does, and what is proven of the members at all sites.
    Proofs,
    /// Makes the node leave the cluster together with its site.
    Leave,
    /// Makes the node start over together with its site.
    Rejoin,
    /// Returns entries of a member's audit log. Gateways pass the request on.
    AuditEntries,
}

struct Row {
    route: PeerRoute,
    name: &'static str,
    callers: Callers,
    /// The most bytes of a request.
    request: usize,
    /// The most bytes of a response, or of each message of a streamed response.
    response: usize,
}

const fn row(
    route: PeerRoute,
    name: &'static str,
    callers: Callers,
    (request, response): (usize, usize),
) -> Row {
    Row { route, name, callers, request, response }
}

/// In the order of the enum.
#[rustfmt::skip]
static TABLE: [Row; PeerRoute::COUNT] = {
    use Callers::{Nodes, NodesAndOperator, Operator, ThisMachine};
    use PeerRoute as Is;
    [
        row(Is::Hello,           "hello",   NodesAndOperator, (SMALL,  SMALL)),
        row(Is::Members,         "members", NodesAndOperator, (MEDIUM, MEDIUM)),
        row(Is::Stream,          "stream",  Nodes,            (SMALL,  LARGE)),
        row(Is::Begin,           "begin",   Nodes,            (SMALL,  SMALL)),
        row(Is::Compare,         "compare", Nodes,            (MEDIUM, MEDIUM)),
        row(Is::Fetch,           "fetch",   Nodes,            (MEDIUM, LARGE)),
        row(Is::Push,            "push",    Nodes,            (LARGE,  SMALL)),
        row(Is::FetchAll,        "range",   Nodes,            (SMALL,  LARGE)),
        row(Is::Join,            "join",    Nodes,            (SMALL,  MEDIUM)),
        row(Is::ConfirmSync,     "agree",   Nodes,            (SMALL,  SMALL)),
        row(Is::ClusterFile,     "birth",   ThisMachine,      (SMALL,  SMALL)),
        row(Is::Status,          "status",  NodesAndOperator, (SMALL,  MEDIUM)),
        row(Is::Audit,           "audit",   NodesAndOperator, (SMALL,  SMALL)),
        row(Is::OperatorCommand, "duty",    Operator,         (SMALL,  SMALL)),
        row(Is::Relay,           "relay",   Operator,         (SMALL,  MEDIUM)),
        row(Is::Seen,            "seen",    Nodes,            (SMALL,  MEDIUM)),
        row(Is::ConfirmWrites,   "confirm", Nodes,            (SMALL,  SMALL)),
        row(Is::Scan,            "scan",    Nodes,            (SMALL,  LARGE)),
        row(Is::Proofs,          "proofs",  Nodes,            (SMALL,  MEDIUM)),
        row(Is::Leave,           "leave",   Nodes,            (SMALL,  SMALL)),
        row(Is::Rejoin,          "rejoin",  Nodes,            (SMALL,  SMALL)),
        row(Is::AuditEntries,    "entries", Nodes,            (SMALL,  LARGE)),
    ]
};

impl PeerRoute {
    pub const COUNT: usize = 22;

    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.iter().map(|row| row.route)
    }

    /// The route at this path.
    pub fn at(path: &str) -> Option<Self> {
        let name = path.strip_prefix(PREFIX)?;
        TABLE.iter().find(|row| row.name == name).map(|row| row.route)
    }

    pub fn path(self) -> String {
        format!("{PREFIX}{}", self.name())
    }

    /// As in the path and in metrics.
    pub const fn name(self) -> &'static str {
        self.row().name
    }

    pub const fn callers(self) -> Callers {
        self.row().callers
    }

    /// The most bytes of a request.
    pub const fn request_limit(self) -> usize {
        self.row().request
    }

    /// The most bytes of a response, or of each message of a streamed response.
    pub const fn response_limit(self) -> usize {
        self.row().response
    }

    /// Whether the response is a stream of messages.
    pub const fn streams(self) -> bool {
        matches!(self, Self::Stream)
    }

    /// Whether the gateway of another site may call it. Links serve only replication and the lists of audit logs.
    pub const fn crosses_links(self) -> bool {
        matches!(
            self,
            Self::Hello
                | Self::Join
                | Self::Stream
                | Self::Begin
                | Self::Seen
                | Self::Proofs
                | Self::Compare
                | Self::Push
                | Self::Fetch
                | Self::FetchAll
                | Self::Scan
                | Self::ConfirmSync
                | Self::ConfirmWrites
                | Self::AuditEntries
        )
    }

    /// The position in [`Self::all`].
    pub const fn index(self) -> usize {
        self as usize
    }

    const fn row(self) -> &'static Row {
        &TABLE[self.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_is_at_its_own_row_and_path() {
        for (at, route) in PeerRoute::all().enumerate() {
            assert_eq!(route.index(), at, "{}", route.name());
            assert_eq!(PeerRoute::at(&route.path()), Some(route));
        }
        for path in ["", "/peer/v1/", "/peer/v1/Hello", "/peer/v2/hello", "/peer/v1/hello/"] {
            assert_eq!(PeerRoute::at(path), None, "{path}");
        }
    }

    #[test]
    fn only_the_place_of_the_cluster_file_is_returned_without_a_certificate() {
        let open = PeerRoute::all().filter(|route| route.callers() == Callers::ThisMachine);
        assert_eq!(open.collect::<Vec<_>>(), [PeerRoute::ClusterFile]);
    }
}
