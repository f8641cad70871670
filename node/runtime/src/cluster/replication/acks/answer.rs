//! Answers the requests of other members to confirm their writes.

use std::time::Duration;

use bytes::Bytes;
use kvs_core::NodeId;
use kvs_core::id::NodeTag;
use kvs_network::peer::{ErrorReply, PeerRoute};
use tokio::time::timeout;

use super::{Acks, ConfirmRequest};
use crate::database::Database;

/// How long a member waits for a write that it is to confirm.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

impl Acks {
    /// Confirms writes, or passes the request on to the gateway of another site.
    pub async fn answer(
        &self,
        database: &Database,
        peer: NodeId,
        body: Bytes,
    ) -> Result<Bytes, ErrorReply> {
        let me = database.identity().node;
        let request = ConfirmRequest::decode(&body, peer, me)
            .ok_or_else(|| ErrorReply::new(400, "malformed", "the request is not a timestamp"))?;
        if request.target == me {
            return self.confirm(database, request).await;
        }
        let reply = self.connections.request(request.target, PeerRoute::ConfirmWrites, body).await;
        reply.map_err(|error| ErrorReply::new(503, "not-relayed", error.to_string()))
    }

    /// Waits for the writes, and flushes them.
    async fn confirm(
        &self,
        database: &Database,
        request: ConfirmRequest,
    ) -> Result<Bytes, ErrorReply> {
        let (tag, wanted) = (NodeTag::of(request.origin), request.up_to);
        let mut snapshot = self.engine.snapshot();
        let arrived = snapshot.wait_for(|snapshot| snapshot.coverage.seen.covers(tag, wanted));
        let up_to = match timeout(CONFIRM_TIMEOUT, arrived).await {
            Ok(Ok(snapshot)) => snapshot.coverage.seen.interval_with(tag, wanted),
            Ok(Err(_)) | Err(_) => {
                return Err(ErrorReply::new(503, "behind", "it has not arrived"));
            }
        };
        let store = database.shared_store();
        let synced = kvs_system::task::spawn_blocking(move || store.sync()).await;
        if !matches!(synced, Ok(Ok(()))) {
            return Err(ErrorReply::new(500, "failed", "its store cannot be flushed"));
        }
        let up_to = up_to.map_or(wanted, |interval| interval.up_to);
        Ok(Bytes::copy_from_slice(&up_to.bits().to_be_bytes()))
    }
}
