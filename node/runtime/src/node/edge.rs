//! The node as a part of an edge or of a hub. `kvs-edge` has the mirror's decisions, and `operations/hub.rs` the hub's side.

pub(super) mod clients;
mod conflicts;
mod connection;
mod departure;
mod guards;
mod hidden;
mod host;
mod hub_check;
mod invitation;
pub(super) mod members;
mod readers;
mod recovery;
mod roll_call;
mod route;
pub(super) mod runner;
pub mod stale;
mod standby;
mod status;

use kvs_core::NodeId;

pub use self::connection::HubConnection;
pub(super) use self::connection::renewed_token;
pub use self::guards::{NotCopied, OwnedElsewhere};
pub use self::hub_check::HubCheck;
pub use self::invitation::{device_name, load_invitation, read_invitation, with_named_files};
pub use self::members::MemberAddresses;
pub use self::route::check_route;
pub use self::status::ListedEdge;
use crate::node::Node;

impl Node {
    /// The same on all nodes of a store, and after its restore. It comes from the first cluster file.
    fn store_id(&self) -> String {
        let id =
            self.with_digest_key(|key| blake3::derive_key("kvs 2026-12-28 store id", key.bytes()));
        blake3::Hash::from(id).to_hex()[..16].to_owned()
    }

    /// Whether a node is or was a member. After a restore, none of the earlier ones is.
    pub fn knows_member(&self, node: NodeId) -> bool {
        node == self.database.identity().node
            || self
                .cluster()
                .is_some_and(|cluster| cluster.engine.latest().coverage.known.contains(&node))
    }
}
