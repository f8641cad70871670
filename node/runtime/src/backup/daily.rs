//! The default schedule: a backup on each day on which the store has changed, within a part of its disk.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use kvs_config::{BackupTarget, Settings};
use kvs_core::account::AccountPath;
use kvs_core::record_kind::RecordKind;
use kvs_core::token::LASTING;
use kvs_core::{Head, NodeId, RecordId, UnixMillis};
use kvs_storage::local;
use kvs_storage::store::{Batch, Column, DiskSpace, Flush, Read, Store, StoreError, rows};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::storage::{self, BackupStorage};
use super::{BackupName, Found};
use crate::database::Database;

pub(super) const DAY: Duration = Duration::from_hours(24);

/// A time of less than an hour that differs between nodes. It keeps them from making their backups at once, and from
/// preceding a backup that something else requests every day.
pub(super) fn stagger(node: NodeId) -> Duration {
    Duration::from_secs(300 + node.uuid().as_u64_pair().0 % 3_000)
}

/// What a node remembers of its backups while it has the default schedule. A manifest cannot have it, since the previous
/// release refuses unknown fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ledger {
    /// The backups that nobody has asked for, oldest first. A daily backup deletes only these.
    daily: Vec<String>,
    /// The name of the last backup.
    last: String,
    /// The [`content`] of the store just before it.
    content: String,
}

impl Ledger {
    pub(super) fn read(store: &dyn Read) -> Result<Self, StoreError> {
        let row = store.get(Column::Local, rows::local::DAILY_BACKUPS)?;
        Ok(row.and_then(|row| serde_json::from_slice(&row).ok()).unwrap_or_default())
    }

    pub(super) fn daily(&self) -> Vec<BackupName> {
        self.daily.iter().filter_map(|name| BackupName::parse(name)).collect()
    }

    /// Notes a new backup, in memory also after an error.
    pub(super) fn save(
        &mut self,
        store: &dyn Store,
        (name, is_daily): (&BackupName, bool),
        content: String,
    ) -> Result<(), StoreError> {
        self.daily.extend(is_daily.then(|| name.to_string()));
        (self.last, self.content) = (name.to_string(), content);
        let row =
            serde_json::to_vec(self).map_err(|error| StoreError::Failed(error.to_string()))?;
        store.write(&Batch::local(rows::local::DAILY_BACKUPS, &row), Flush::Synced)
    }

    /// The daily backups that the storage still has, with their sizes. Forgets the others, and those without a manifest,
    /// which a person has put back. Blocks.
    pub(super) fn present(&mut self, storage: &dyn BackupStorage) -> Vec<(BackupName, u64)> {
        // A bucket may allow nothing but uploads, or be away for a moment.
        let Ok(files) = storage.list() else { return Vec::new() };
        let with_size = |name: BackupName| {
            let archive =
                files.iter().find(|it| BackupName::of_archive(&it.file).as_ref() == Some(&name));
            let size = archive.map_or(0, |archive| archive.size);
            files.iter().any(|it| it.file == name.manifest()).then_some((name, size))
        };
        let present: Vec<_> = self.daily().into_iter().filter_map(with_size).collect();
        self.daily = present.iter().map(|(name, _)| name.to_string()).collect();
        present
    }
}

pub(super) fn total_size(backups: &[(BackupName, u64)]) -> u64 {
    backups.iter().map(|(_, size)| size).sum()
}

/// The oldest of the `earlier` daily backups that do not fit into two [shares](share) beside a new one of this size. The
/// newest of them always stays, since the new one may be of a mistake.
pub(super) fn surplus(earlier: &[(BackupName, u64)], size: u64, share: u64) -> Vec<BackupName> {
    let room = share.saturating_mul(2).saturating_sub(size);
    let too_many =
        (0..earlier.len().saturating_sub(1)).filter(|at| total_size(&earlier[*at..]) > room);
    too_many.map(|at| earlier[at].0.clone()).collect()
}

/// The bytes that one daily backup may take, if the earlier ones take `used`: an eighth of the store's disk, and a quarter
/// of what the store could still use of it. Other targets have no limit.
pub(super) fn share(settings: &Settings, used: u64) -> u64 {
    let device = |path: &Path| {
        let path = std::path::absolute(path).ok()?;
        path.ancestors().find_map(|folder| Some(folder.metadata().ok()?.dev()))
    };
    let on_own_disk = || {
        let Ok(BackupTarget::Folder(folder)) = storage::target_of(settings) else { return None };
        let data_dir = &settings.data_dir;
        let space = DiskSpace::of(data_dir, settings.disk_reserve.as_len() as u64).ok()?;
        let capacity = DiskSpace::capacity(data_dir).ok()?;
        (device(&folder) == device(data_dir)).then(|| share_of(capacity, space, used))
    };
    on_own_disk().unwrap_or(u64::MAX)
}

fn share_of(capacity: u64, DiskSpace { free, reserve }: DiskSpace, used: u64) -> u64 {
    let spare = free.saturating_add(used).saturating_sub(reserve);
    (capacity / 8).min(spare / 4)
}

/// The time up to which the store needs no backup, given those that were `found`. Nothing if it needs one now. Blocks.
pub(super) fn covered(
    database: &Database,
    found: &[Found],
) -> Result<Option<UnixMillis>, StoreError> {
    let (store, now, node) = (database.store(), database.now(), database.identity().node);
    if local::cluster::is_unused(store)? {
        return Ok(Some(now));
    }
    let (ledger, cluster) =
        (Ledger::read(store)?, local::identity(store)?.and_then(|it| it.cluster));
    let mut intact = found.iter().filter_map(|found| found.manifest.as_ref().ok());
    let of_others = intact.clone().filter(|manifest| {
        let is_of_store =
            manifest.node == node.uuid() || cluster.is_some() && manifest.cluster == cluster;
        is_of_store && manifest.created <= now.0 && !ledger.daily.contains(&manifest.name)
    });
    let latest = of_others.map(|it| UnixMillis(it.created).after(stagger(node))).max();
    if let Some(latest) = latest.filter(|latest| now < latest.after(DAY)) {
        return Ok(Some(latest));
    }
    let is_unchanged = intact.any(|manifest| manifest.name == ledger.last)
        && content(store, now, database.lifecycle().ending_tasks())? == ledger.content;
    Ok(is_unchanged.then_some(now))
}

/// A hash of the versions that people would miss. What nodes write or purge by themselves must not count as a change, or
/// copies of one state would replace the backups from before a mistake. Blocks.
pub(super) fn content(
    store: &dyn Read,
    now: UnixMillis,
    stop: &CancellationToken,
) -> Result<String, StoreError> {
    let (mut hasher, mut data) =
        (blake3::Hasher::new(), store.scan_once(Column::Data, &[], &[0xff]));
    while let Some((row_key, row)) = data.next()? {
        if stop.is_cancelled() {
            return Err(StoreError::Failed("the node is stopping".into()));
        }
        let (record, (_, head)) = (rows::record_of(row_key)?, rows::read_head(row_key, row)?);
        if head.absence(now).is_some() || RecordKind::of(&record) == RecordKind::Bookkeeping {
            continue;
        }
        if !is_token(&record) {
            hasher.update(row_key).update(head.uuid.as_bytes());
        } else if is_lasting(&head, now) {
            // Its version changes with each day of use.
            hasher.update(row_key);
        }
    }
    Ok(hasher.finalize().to_hex().to_string())
}

fn is_token(record: &RecordId) -> bool {
    record.key.is_system() && matches!(AccountPath::parse(&record.key), Some(AccountPath::Token(_)))
}

fn is_lasting(token: &Head, now: UnixMillis) -> bool {
    token.expires_at.is_none_or(|end| end > now.after(LASTING / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daily_backups_get_less_of_the_disk_as_the_store_grows() {
        let share = |free, used| share_of(800, DiskSpace { free, reserve: 100 }, used);
        assert_eq!([share(800, 0), share(300, 0), share(250, 50), share(99, 0)], [100, 50, 50, 0]);
    }

    #[test]
    fn the_oldest_daily_backups_make_room_but_never_the_last_before_a_new_one() {
        let node = NodeId::new(uuid::Uuid::nil());
        let earlier = [1, 2, 3].map(|at| (BackupName::new(node, UnixMillis(at)), 10));
        for (share, count) in [(u64::MAX, 0), (20, 0), (19, 1), (0, 2)] {
            let oldest: Vec<_> = earlier[..count].iter().map(|(name, _)| name.clone()).collect();
            assert_eq!(surplus(&earlier, 10, share), oldest, "{share}");
        }
    }
}
