//! Handles the requests of peers: those of replication go to the engine or are served from the store.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvs_client::ErrorCode;
use kvs_core::NodeId;
use kvs_core::engine::{self, needs_engine};
use kvs_core::failure_detector::NodeInfo;
use kvs_core::wire::{PeerRequest, PeerResponse, Refusal};
use kvs_network::failure_detector::FailureDetector;
use kvs_network::peer::{ErrorReply, PeerCaller, PeerHandler, PeerReply, PeerRole, PeerRoute};
use kvs_storage::audit_log::{self, ProofError};
use serde::de::DeserializeOwned;

use super::cluster_file::file_of_seed::{self, Offer};
use super::{ClusterSlot, site_leave, site_rejoin, wrong_seeds};
use crate::cluster::replication::{EngineHandle, NodeHost, log_stream};
use crate::database::Database;

#[derive(Clone, Debug)]
pub(super) struct PeerApi {
    pub(super) database: Arc<Database>,
    pub(super) slot: Arc<ClusterSlot>,
    pub(super) engine: EngineHandle,
    pub(super) failure_detector: FailureDetector,
    /// Set if other nodes on this machine may have the cluster file.
    pub(super) cluster_file: Option<Offer>,
    /// Whether the requests come from other sites.
    pub(super) is_link: bool,
}

impl PeerHandler for PeerApi {
    fn handle(
        &self,
        caller: PeerCaller,
        route: PeerRoute,
        body: Bytes,
    ) -> BoxFuture<'_, PeerReply> {
        Box::pin(async move {
            let reply = match (route, caller.role.clone()) {
                (PeerRoute::ClusterFile, _) => self.cluster_file(&body),
                (PeerRoute::Members, PeerRole::Node(node)) => self.members(node, &body).await,
                (PeerRoute::Status, _) => self.status().await,
                (PeerRoute::Audit, PeerRole::Node(node)) => {
                    self.audit_head(Some(node), &body).await
                }
                (PeerRoute::Audit, _) => self.audit_head(None, &body).await,
                (PeerRoute::AuditEntries, PeerRole::Node(_)) => {
                    super::audit_entries::answer(&self.database, self.slot.get(), &body).await
                }
                (PeerRoute::OperatorCommand | PeerRoute::Relay, PeerRole::Operator(_)) => {
                    match self.slot.operator_api.get() {
                        Some(api) => Ok(api.handle(caller, route, body).await),
                        None => Err(ErrorReply::new(503, "starting", "the node is starting")),
                    }
                }
                (PeerRoute::Stream, PeerRole::Node(node)) => self.stream_log(node, &body),
                (PeerRoute::ConfirmWrites, PeerRole::Node(node)) => {
                    self.confirm_writes(node, body).await
                }
                (PeerRoute::Leave, PeerRole::Node(_)) => {
                    match site_leave::leave_with_site(&self.database, &self.engine).await {
                        Ok(has_left) => Ok(json(&has_left)),
                        Err(error) => {
                            Err(ErrorReply::new(409, site_leave::ONLY_MEMBER, error.to_string()))
                        }
                    }
                }
                (PeerRoute::Rejoin, PeerRole::Node(_)) => {
                    site_rejoin::rejoin_with_site(&self.database, &body)
                        .map(|()| json(&()))
                        .map_err(malformed)
                }
                (route, PeerRole::Node(node)) => self.replicate(node, route, &body).await,
                _ => Err(ErrorReply::new(403, "not-a-node", "this route is for nodes")),
            };
            reply.unwrap_or_else(PeerReply::Error)
        })
    }
}

type Reply = Result<PeerReply, ErrorReply>;

impl PeerApi {
    async fn replicate(&self, peer: NodeId, route: PeerRoute, body: &[u8]) -> Reply {
        let request = PeerRequest::decode(route, body).map_err(malformed)?;
        let response = tokio::select! {
            biased;
            () = self.database.until_withdrawn() => Some(PeerResponse::Refused(Refusal::StoreFailed)),
            response = self.respond(peer, request) => response,
        };
        let failure = || match self.database.disk().fault {
            Some(fault) => ErrorReply::new(503, "disk", fault.reason()),
            None => stopping(),
        };
        Ok(PeerReply::Message(response.ok_or_else(failure)?.encode().into()))
    }

    /// Nothing if the store failed or the node is stopping.
    async fn respond(&self, peer: NodeId, request: PeerRequest) -> Option<PeerResponse> {
        if needs_engine(&request) {
            // Damage does not pass, and only a refusal makes a peer that is starting stop waiting for this node.
            self.engine.respond(peer, request).await.or_else(|| {
                self.database.store().damage().map(|_| PeerResponse::Refused(Refusal::StoreFailed))
            })
        } else {
            let (database, engine) = (self.database.clone(), self.engine.clone());
            // A task of its own: the engine must learn of the request even if the peer disconnects.
            let serving = self.database.lifecycle().spawn(serve_from_store(
                database,
                engine,
                peer,
                request,
                self.is_link,
            ));
            serving.await.ok().flatten()
        }
    }

    async fn confirm_writes(&self, peer: NodeId, body: Bytes) -> Reply {
        let cluster = self.slot.get().ok_or_else(stopping)?;
        cluster.acks.answer(&self.database, peer, body).await.map(PeerReply::Message)
    }

    fn stream_log(&self, peer: NodeId, body: &[u8]) -> Reply {
        log_stream::serve(self.database.clone(), &self.engine, peer, body).map(PeerReply::Stream)
    }

    /// Tells a new node on this machine where the cluster file is.
    fn cluster_file(&self, body: &[u8]) -> Reply {
        let data_dir = &self.database.settings().data_dir;
        file_of_seed::answer(self.cluster_file.as_ref(), data_dir, body).map(PeerReply::Message)
    }

    /// Exchanges lists of known nodes.
    async fn members(&self, caller: NodeId, body: &[u8]) -> Reply {
        let node: NodeInfo = parse(body)?;
        if node.node != caller {
            let text = "a node can only introduce itself";
            return Err(ErrorReply::new(403, "not-yourself", text));
        }
        wrong_seeds::check_caller(&node, &self.engine, &self.failure_detector)?;
        self.failure_detector.introduce(node).await;
        Ok(json(&self.failure_detector.view().introductions))
    }

    async fn status(&self) -> Reply {
        let cluster = self.slot.get().ok_or_else(stopping)?;
        let status = cluster.status(&self.database).await.map_err(|error| {
            tracing::error!(%error, "the status of the cluster cannot be read");
            ErrorReply::new(500, "failed", "its store cannot be read")
        })?;
        Ok(json(&status.ok_or_else(stopping)?))
    }

    /// Returns the signed head of the audit log.
    async fn audit_head(&self, peer: Option<NodeId>, body: &[u8]) -> Reply {
        let request: audit_log::HeadRequest = parse(body)?;
        let audit = self.database.audit().clone();
        let reading = kvs_system::task::spawn_blocking(move || audit.answer(peer, request));
        match reading.await {
            Ok(Ok(Some(head))) => Ok(json(&head)),
            Ok(Ok(None)) => Err(ErrorReply::of(ErrorCode::SwitchedOff, "it keeps no audit log")),
            Ok(Err(error @ ProofError::NoArchive(_))) => {
                Err(ErrorReply::of(ErrorCode::ArchiveAbsent, error.to_string()))
            }
            Ok(Err(ProofError::Store(error))) => {
                tracing::error!(%error, "the head of the audit log cannot be proven");
                Err(ErrorReply::new(500, "failed", "its log cannot be read"))
            }
            Err(_panicked) => Err(stopping()),
        }
    }
}

/// Serves a request without the engine, then reports it to the engine. Nothing if the node is
/// stopping.
async fn serve_from_store(
    database: Arc<Database>,
    engine: EngineHandle,
    peer: NodeId,
    request: PeerRequest,
    is_link: bool,
) -> Option<PeerResponse> {
    let snapshot = engine.latest().clone();
    let serving = kvs_system::task::spawn_blocking(move || {
        let host = NodeHost::for_serving(&database, &snapshot);
        let check = if is_link { snapshot.peer_check.for_link() } else { snapshot.peer_check };
        engine::serve(request, &check, &host)
    });
    match serving.await.ok()? {
        Ok(served) => {
            for input in served.engine_inputs(peer) {
                engine.input(input).await;
            }
            Some(served.response)
        }
        Err(error) => {
            tracing::error!(%error, "a request of a peer cannot be served");
            Some(PeerResponse::Refused(Refusal::StoreFailed))
        }
    }
}

fn stopping() -> ErrorReply {
    ErrorReply::of(ErrorCode::Stopping, "the node is stopping")
}

pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorReply> {
    serde_json::from_slice(body).map_err(malformed)
}

pub fn malformed(reason: impl Display) -> ErrorReply {
    ErrorReply::new(400, "malformed", reason.to_string())
}

pub fn json(body: &impl serde::Serialize) -> PeerReply {
    // Plain structs always serialize.
    PeerReply::Message(serde_json::to_vec(body).unwrap_or_default().into())
}
