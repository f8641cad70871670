//! What clients can do with keys, independent of the protocol. Each operation takes a [`Context`] and a typed request, and
//! returns a typed result or an [`Error`]. A test in `layers.rs` checks that nothing here uses a type of HTTP.
//!
//! | modules | what they do |
//! | --- | --- |
//! | `write` | the one path by which values change: permissions, schemas, the session's context, retries |
//! | `scopes`, `key_access`, `denial`, `explain` | decide and explain what a caller may do, and record refusals in the audit log |
//! | `acks`, `session`, `rate_limit` | wait for other nodes, and keep what a client knows and how much it has asked for |
//! | `room` | keeps requests and responses within the memory that they share |
//! | `values`, `metadata`, `history`, `erasure`, `rules`, `schemas` | read and change single records |
//! | `transfer`, `delete`, `rollback`, `import`, `merge` | work on many keys: copies and moves, deletes, rollbacks, files, other stores |
//! | `deployment` | writes, lists and reverts deployments, and reports their delivery |
//! | `roll_call` | asks running subscribers whether they have accepted the present values |
//! | `cluster` | administers this node and its cluster |
//! | `audit` | reads the audit log of any member |
//! | `hub` | answers the edges of this store |

pub(crate) mod absence;
pub(crate) mod acks;
pub(crate) mod audit;
mod client_address;
pub(crate) mod cluster;
pub(crate) mod cursor_cipher;
pub(crate) mod delete;
pub(crate) mod denial;
pub(crate) mod deployment;
pub(crate) mod erasure;
mod error;
pub(crate) mod explain;
pub(crate) mod history;
pub(crate) mod hub;
pub(crate) mod import;
pub(crate) mod key_access;
pub(crate) mod lasting;
pub(crate) mod merge;
pub(crate) mod metadata;
pub(crate) mod rate_limit;
pub(crate) mod roll_call;
pub(crate) mod rollback;
pub(crate) mod room;
pub(crate) mod rules;
pub(crate) mod schemas;
pub(crate) mod scopes;
pub(crate) mod session;
pub(crate) mod transfer;
pub(crate) mod values;
pub(crate) mod write;

use std::sync::Arc;

use kvs_core::{Key, Right};
use kvs_runtime::database::{Database, ReadError};
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::records::View;
use kvs_storage::store::StoreError;

pub use self::client_address::ClientAddress;
pub use self::cluster::NotForgotten;
pub use self::denial::Denial;
use self::denial::DeniedRequest;
pub use self::error::Error;
pub use self::rate_limit::TooManyRequests;
use self::room::Room;
use self::session::SessionState;

/// On whose behalf an operation runs, and on which node.
#[derive(Debug)]
pub struct Context {
    pub node: Arc<Node>,
    pub caller: Caller,
    pub client: ClientAddress,
    pub(crate) session: SessionState,
    /// The memory for a large body of the request, and for what is made of it.
    pub(crate) body_room: Option<Room>,
}

impl Context {
    pub fn database(&self) -> &Arc<Database> {
        self.node.database()
    }

    /// The memory for a response of up to `limits.answer_size`.
    pub(crate) fn room(&self) -> Room {
        debug_assert!(self.body_room.is_none(), "the request could wait for its own memory");
        Room::new(
            self.database(),
            self.caller.subject(),
            self.database().settings().limits.answer_size.as_len(),
        )
    }

    /// Runs longer reads on one snapshot, in a thread that may block. What they show becomes part of the
    /// client's session.
    pub async fn view<T: Send + 'static>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ReadError> {
        self.view_as(&self.caller, read).await
    }

    /// As [`Self::view`], for the body of a response that may be large. `read` may be called [several times](Room::fill).
    pub(crate) async fn view_within<T: Send + 'static>(
        &self,
        room: &Room,
        read: impl Fn(&View<'_>, &Room) -> Result<T, StoreError> + Send + Sync + 'static,
    ) -> Result<T, Error> {
        let read = Arc::new(read);
        let attempt = |room| {
            let read = read.clone();
            async move { Ok(self.view(move |view| read(view, &room)).await?) }
        };
        room.fill(attempt).await
    }

    /// As [`Self::view`], for the values in a range of rows. A short one is read from memory. `read` may be called twice.
    pub async fn list<T: Send + 'static>(
        &self,
        range: (Vec<u8>, Vec<u8>),
        read: impl Fn(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let (found, shown) = self.database().list_and_note(&self.caller, range, read).await?;
        self.session.merge(&shown);
        Ok(found)
    }

    /// As [`Self::view`], with the permissions of another caller.
    async fn view_as<T: Send + 'static>(
        &self,
        caller: &Caller,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let (found, shown) = self.database().view_and_note(caller, read).await?;
        self.session.merge(&shown);
        Ok(found)
    }

    /// Records an error in the audit log if it is a denial. It is for the errors of single items, which do not make their
    /// request fail.
    pub fn record_denial(&self, error: Error, key: Option<&Key>) -> Error {
        let (subject, client) = (self.caller.subject(), self.client);
        denial::record(
            &self.node,
            DeniedRequest { subject, client, key, right: Right::Write },
            &error,
        );
        error
    }
}

#[cfg(test)]
mod tests;
