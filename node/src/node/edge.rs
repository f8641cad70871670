//! The node as a part of an edge or of a hub. `kvs-edge` has the mirror's decisions, and `operations/hub.rs` the hub's side.

mod connection;
mod guards;
mod host;
pub(super) mod runner;
mod standby;
mod status;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kvs_core::NodeId;
use kvs_edge::invitation::{Invitation, MAX_BYTES};
use kvs_system::text;

pub use self::connection::HubConnection;
pub(super) use self::connection::renewed_token;
pub use self::guards::{NotCopied, OwnedElsewhere};
use crate::node::Node;

/// Reads an invitation in any encoding that editors and shells write.
pub fn read_invitation(from: impl Read) -> io::Result<Invitation> {
    let mut bytes = Vec::new();
    from.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Invitation::parse(&text::decode(&bytes)?).map_err(io::Error::other)
}

/// The error names the file.
pub fn load_invitation(path: &Path) -> Result<Invitation, String> {
    let failed = |error| format!("cannot use the invitation {}: {error}", path.display());
    File::open(path).and_then(read_invitation).map_err(failed)
}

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
