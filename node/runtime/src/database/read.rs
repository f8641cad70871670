//! Reads records with the caller's permissions, and positions in the log.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use kvs_core::access::Action;
use kvs_core::audit::Subject;
use kvs_core::session::Session;
use kvs_core::{Head, Key, Kind, Meta, RecordId, Timestamp, UnixMillis, Version, engine};
use kvs_storage::caller::Caller;
use kvs_storage::local;
use kvs_storage::records::{self, AclContext, LocalPosition, View};
use kvs_storage::store::{Cached, Column, Read, StoreError};
use thiserror::Error;
use tokio::task::JoinError;

use super::Database;

/// For fewer keys, reading ahead saves less than the change of threads costs.
const READ_AHEAD_KEYS: usize = 8;

#[derive(Debug, Error)]
pub enum ReadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The reading thread panicked, or the node is stopping.
    #[error("a read was aborted")]
    Aborted(#[from] JoinError),
}

impl Database {
    /// The newest version of a value, which may be deleted or expired. `None` if the caller may not read it.
    pub async fn newest(
        self: &Arc<Self>,
        caller: &Caller,
        key: &Key,
    ) -> Result<Option<Version>, ReadError> {
        if key.is_system() {
            return Ok(None);
        }
        let version = self.row(caller.subject(), key.row(Kind::Value)).await?;
        if caller.is_unrestricted() {
            return Ok(version);
        }
        let is_allowed = self.may_read(caller, key, version.as_ref().map(Version::head)).await?;
        Ok(version.filter(|_| is_allowed))
    }

    /// Whether the present modes let a caller read this version of a value.
    pub async fn may_read(
        self: &Arc<Self>,
        caller: &Caller,
        key: &Key,
        head: Option<Head>,
    ) -> Result<bool, ReadError> {
        let acl = self.acl_context(key, head).await?;
        Ok(caller.decide(Action::Read, &acl.to_read(key), self.now()).is_allowed())
    }

    /// Reads what authorization for `key` depends on. `head` is the newest version of its value.
    pub async fn acl_context(
        self: &Arc<Self>,
        key: &Key,
        head: Option<Head>,
    ) -> Result<AclContext, ReadError> {
        let now = self.now();
        let cached = |record: &RecordId| {
            let row_key = record.encode();
            match self.store.get_cached(Column::Data, &row_key)? {
                Cached::Known(value) => Ok(version_of(&row_key, value.as_ref())?),
                Cached::OnDisk => Err(NotCached::OnDisk),
            }
        };
        match AclContext::read_present(&self.metadata, key, head.clone(), now, cached) {
            Ok(context) => return Ok(context),
            Err(NotCached::Failed(error)) => return Err(error.into()),
            Err(NotCached::OnDisk) => {}
        }
        let (database, key) = (self.clone(), key.clone());
        let reading = self.row_readers.run(move || {
            AclContext::read_present(&database.metadata, &key, head, now, |record| {
                let row_key = record.encode();
                let value = database.store.get(Column::Data, &row_key)?;
                version_of(&row_key, value.map(Bytes::from).as_ref())
            })
        });
        Ok(reading.await?)
    }

    /// The newest version of a record, which may be deleted or expired, without a check of permissions.
    pub async fn version(
        self: &Arc<Self>,
        record: &RecordId,
    ) -> Result<Option<Version>, ReadError> {
        self.row(Subject::Node, record.encode()).await
    }

    /// The same for the value of a key.
    pub async fn value(self: &Arc<Self>, key: &Key) -> Result<Option<Version>, ReadError> {
        self.row(Subject::Node, key.row(Kind::Value)).await
    }

    async fn row(
        self: &Arc<Self>,
        user: Subject,
        row_key: Vec<u8>,
    ) -> Result<Option<Version>, ReadError> {
        let value = match self.store.get_cached(Column::Data, &row_key)? {
            Cached::Known(value) => value,
            Cached::OnDisk => {
                // Boxed: it would otherwise enlarge the future of every read.
                let _turn = Box::pin(self.pools.row_reads.take(user, 1)).await;
                let (database, row_key) = (self.clone(), row_key.clone());
                let reading =
                    self.row_readers.run(move || database.store.get(Column::Data, &row_key));
                reading.await?.map(Bytes::from)
            }
        };
        let version = version_of(&row_key, value.as_ref());
        Ok(version.inspect_err(|error| self.store.note_damage(error))?)
    }

    /// Reads the values of many keys into memory at once, where the checks of their permissions and the writer find them.
    pub async fn read_ahead(&self, keys: impl ExactSizeIterator<Item = &Key>) {
        if keys.len() < READ_AHEAD_KEYS {
            return;
        }
        let rows = keys.map(|key| key.row(Kind::Value));
        let rows: Vec<_> = rows.filter(|row| !self.store.has_cached_row(row)).collect();
        if rows.is_empty() {
            return;
        }
        let store = self.store.clone();
        let reading = self.row_readers.run(move || {
            store.cache_rows(rows);
            Ok(())
        });
        // If it fails, they are read one by one.
        let _ = reading.await;
    }

    /// Runs longer reads on one snapshot, in a thread that may block.
    pub async fn view<T: Send + 'static>(
        self: &Arc<Self>,
        caller: &Caller,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ReadError> {
        Ok(self.view_and_note(caller, read).await?.0)
    }

    /// As [`Self::view`], and returns what the caller was shown.
    pub async fn view_and_note<T: Send + 'static>(
        self: &Arc<Self>,
        caller: &Caller,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(T, Session), ReadError> {
        let (database, reader) = (self.clone(), caller.clone());
        let read = move || database.read_snapshot(&reader, read);
        // The node reads as this caller too, and must not wait for its clients.
        Ok(if caller.is_local_admin() {
            kvs_system::task::spawn_blocking(read).await??
        } else {
            self.run_long(caller.subject(), read).await??
        })
    }

    /// Runs work that would block the thread of its request, once it is the turn of this user.
    pub async fn run_long<T: Send + 'static>(
        &self,
        user: Subject,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let turn = Box::pin(self.pools.long_work.take(user, 1)).await;
        let working = self.list_readers.run(move || {
            let _until_done = turn;
            Ok(work())
        });
        Ok(working.await?)
    }

    /// Lets `read` see a snapshot with the caller's permissions. It may wait for the disk.
    pub(super) fn read_snapshot<T>(
        &self,
        caller: &Caller,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
    ) -> Result<(T, Session), StoreError> {
        self.read_view(&*self.store.snapshot(), caller, read).inspect_err(|error| {
            if matches!(error, StoreError::Row { .. }) {
                self.store.note_damage(error);
            }
        })
    }

    /// Lets `read` see `rows` with the caller's permissions. Also returns what the caller was shown.
    pub(super) fn read_view<T>(
        &self,
        rows: &dyn Read,
        caller: &Caller,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
    ) -> Result<(T, Session), StoreError> {
        let (metadata, scan_keys) = (&*self.metadata, self.settings.limits.scan_keys);
        let (now, shown) = (self.now(), RefCell::default());
        let evicting = self.edges.evicting();
        let (evicting, lists) = (evicting.as_deref(), &self.key_lists);
        let view =
            View { read: rows, caller, metadata, lists, now, scan_keys, shown: &shown, evicting };
        let found = read(&view)?;
        Ok((found, shown.into_inner()))
    }

    /// The lifetime of values under `key` whose write sets none.
    pub async fn default_ttl(self: &Arc<Self>, key: &Key) -> Result<Option<Duration>, ReadError> {
        let fallback = self.settings.default_ttl.map(Into::into);
        Ok(self.defaults_for(key).await?.and_then(|meta| meta.ttl).or(fallback))
    }

    /// The metadata that governs `key`, if it may set defaults for writes.
    pub async fn defaults_for(self: &Arc<Self>, key: &Key) -> Result<Option<Meta>, ReadError> {
        if !self.metadata.may_have_defaults(key) {
            return Ok(None);
        }
        let acl = self.acl_context(key, None).await?;
        Ok(acl.own.or(acl.above).map(|found| found.meta.clone()))
    }

    /// Revisions that were replaced before this are hidden.
    pub fn oldest_revision(&self) -> UnixMillis {
        let age = self.settings.revision_max_age;
        age.map_or(UnixMillis(0), |age| {
            let now = self.times();
            now.time.min(now.timestamp).before(age.into())
        })
    }

    /// The position of a reader that has seen all changes.
    pub fn present_position(&self) -> LocalPosition {
        LocalPosition {
            log_epoch: self.log_epochs.current,
            sequence: *self.writer.committed().borrow(),
            expired: Timestamp::at(UnixMillis(self.now().0 + 1)),
        }
    }

    /// The same position in the present log. `None` if it is of another node, or commits up to it were lost.
    ///
    /// A position after the last commit belongs to another copy of this store, which went on after the copy was made.
    pub fn own_position(
        &self,
        position: LocalPosition,
    ) -> Result<Option<LocalPosition>, StoreError> {
        let sequence = position.sequence;
        if !self.log_epochs.contains(position.log_epoch, sequence) {
            return Ok(None);
        }
        // Readers see a commit shortly before the writer announces it.
        let is_known = sequence <= *self.writer.committed().borrow()
            || sequence <= local::last_sequence(&*self.store)?;
        let log_epoch = self.log_epochs.current;
        Ok(is_known.then_some(LocalPosition { log_epoch, ..position }))
    }

    /// Tombstones up to this timestamp may have been purged.
    pub fn purge_horizon(&self) -> Timestamp {
        Timestamp::from_bits(self.purge_horizon.load(Ordering::Acquire))
    }

    /// The name for positions in this node's log.
    pub const fn log_epoch(&self) -> u64 {
        self.log_epochs.current
    }

    /// Where a peer continues to read this node's log. Like in [`Self::own_position`], a position after the last commit
    /// belongs to another copy of this store.
    pub fn log_position(&self, position: engine::LogPosition) -> u64 {
        if position == engine::LogPosition::END {
            return *self.writer.committed().borrow();
        }
        let resumed = self.log_epochs.resume(position.log_epoch, position.position).unwrap_or(0);
        resumed.min(*self.writer.committed().borrow())
    }
}

/// Why a row is not read from memory.
enum NotCached {
    OnDisk,
    Failed(StoreError),
}

impl From<StoreError> for NotCached {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

/// The version in a row of [`Column::Data`].
fn version_of(row_key: &[u8], value: Option<&Bytes>) -> Result<Option<Version>, StoreError> {
    value.map(|value| records::version_of(row_key, value)).transpose()
}
