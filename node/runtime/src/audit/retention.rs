//! Deletes the oldest archives by `audit_retention` and `audit_max_size`, and warns if archives are filling the disk.
//!
//! Without either setting, a store keeps them within a tenth of its disk, unless an earlier release has created it. The limit
//! does not follow the free space, since anyone who fills the disk could then erase the evidence.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_config::Settings;
use kvs_core::UnixMillis;
use kvs_core::audit::TreeHead;
use kvs_core::timekeeper::Now;
use kvs_storage::audit_log::archive::{Archive, AuditArchives};
use kvs_storage::audit_log::{Deletion, LogReader, is_signed, json, layout};
use kvs_storage::store::{Batch, Column, DiskSpace, Flush, delete_range};

use super::AuditError;
use super::active::{ActiveLog, lock};

/// How often archives are checked while no new one is written.
const CHECK_EVERY: Duration = Duration::from_mins(1);
const WARN_EVERY: Duration = Duration::from_hours(1);
/// The default limit is the size of the disk divided by this.
const DISK_DIVISOR: u64 = 10;

#[derive(Debug)]
pub(super) struct Retention {
    max_age: Option<Duration>,
    max_bytes: Option<u64>,
    has_default_limit: bool,
    check: Interval,
    warning: Interval,
    /// As of the last check.
    pub(super) usage: Mutex<ArchiveUsage>,
}

/// The disk space of the archives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveUsage {
    pub bytes: u64,
    /// Whether they have taken a third of the space that they can get, and no limit will stop them in time.
    pub fills_disk: bool,
    /// The default limit, from when they have reached half of it until the first one is deleted.
    pub near_limit: Option<u64>,
}

/// An archive and its size.
type File = (PathBuf, u64);

impl Retention {
    pub(super) fn of(settings: &Settings, is_limited: bool) -> Self {
        let max_age = settings.audit_retention.map(Duration::from);
        Self {
            max_age,
            max_bytes: settings.audit_max_size.map(kvs_config::Size::as_bytes),
            has_default_limit: is_limited && max_age.is_none() && settings.audit_max_size.is_none(),
            check: Interval::new(max_age.map_or(CHECK_EVERY, |age| age.min(CHECK_EVERY))),
            warning: Interval::new(WARN_EVERY),
            usage: Mutex::default(),
        }
    }
}

impl ActiveLog {
    /// Deletes archives and measures the rest, if there is a new one or the last check is some time ago.
    pub(super) fn apply_retention(&self, has_new_archive: bool) -> Result<(), AuditError> {
        let Now { time: now, safe, .. } = self.clock.read();
        if !self.retention.check.is_due(now) && !has_new_archive {
            return Ok(());
        }
        let archives = AuditArchives::of(&self.data_dir);
        let deleted = self.delete_archives(&archives.sizes()?, safe);
        self.measure(total(&archives.sizes()?), now);
        deleted
    }

    /// It is read each time, since disks are enlarged. Some file systems report no size.
    fn default_limit(&self) -> Option<u64> {
        let capacity = self
            .retention
            .has_default_limit
            .then(|| DiskSpace::capacity(&self.data_dir).ok())??;
        (capacity > 0).then_some(capacity / DISK_DIVISOR)
    }

    fn has_deleted(&self) -> bool {
        self.deleted.load(Ordering::Relaxed) > 0
    }

    /// Deletes the archives that exceed a limit.
    fn delete_archives(&self, files: &[File], now: UnixMillis) -> Result<(), AuditError> {
        // A log that was tampered with is evidence.
        if self.tampered.load(Ordering::Relaxed) {
            return Ok(());
        }
        let excess = self.excess(files, now)?;
        let Some(end) = excess.iter().map(|(_, end)| *end).max() else { return Ok(()) };
        // First the record: after a crash, no file may be missing without it.
        self.record_deletion(end)?;
        for (path, _) in &excess {
            AuditArchives::remove(path)?;
        }
        tracing::info!(
            archives = excess.len(),
            first_kept_entry = end,
            "archives of the audit log were deleted, as audit_retention or audit_max_size requires"
        );
        Ok(())
    }

    /// The oldest archives, as far as they exceed a limit, each with the entry that follows it.
    fn excess(&self, files: &[File], now: UnixMillis) -> Result<Vec<(PathBuf, u64)>, AuditError> {
        let Retention { max_age, max_bytes, .. } = self.retention;
        let has_warned = self.has_deleted() || lock(&self.retention.usage).near_limit.is_some();
        let max_bytes = max_bytes.or(self.default_limit().filter(|_| has_warned));
        let mut bytes = total(files);
        let mut excess = Vec::new();
        for (path, size) in files {
            let is_too_much = max_bytes.is_some_and(|max| bytes > max);
            if !is_too_much && max_age.is_none() {
                break;
            }
            bytes -= size;
            let Some(head) = self.own_head(&Archive::open(path)?) else { continue };
            let is_too_old = max_age.is_some_and(|age| head.time.after(age) <= now);
            // After a crash, the last archive can have entries that are still in the store.
            let is_complete = head.size <= self.archived.load(Ordering::Relaxed);
            if !(is_complete && (is_too_much || is_too_old)) {
                break;
            }
            excess.push((path.clone(), head.size));
        }
        Ok(excess)
    }

    /// The head at the end of an archive, if this node signed it. Any other file is not the node's to delete.
    fn own_head(&self, archive: &Archive) -> Option<TreeHead> {
        let (signed, _claimed_key) = archive.signed_head()?;
        is_signed(self.key.public(), &signed).then_some(signed.head)
    }

    /// Records that the entries before `end` are deleted, and deletes their subtrees and notes from the store.
    fn record_deletion(&self, end: u64) -> Result<(), AuditError> {
        let log = LogReader::open(&*self.store, &self.data_dir)?;
        // A member that was away asks for a proof from its old head, and the next start checks the node's own.
        let mut sizes: Vec<u64> = lock(&self.sent_sizes).values().flatten().copied().collect();
        sizes.extend(lock(&self.head).as_ref().map(|signed| signed.head.size));
        let deletion = Deletion::new(&log, &self.key, end.max(log.deleted()), &sizes)?;
        let mut batch = Batch::default();
        batch.put(Column::Local, layout::DELETED, &json(&deletion));
        self.writer.write_batch(batch, Flush::Synced)?;
        self.deleted.store(deletion.count(), Ordering::Relaxed);
        let subtrees = deletion.unused_rows().into_iter();
        let subtrees = subtrees.map(|(start, end)| (start.to_vec(), end.to_vec()));
        for (start, end) in subtrees.chain([(layout::note(0), layout::note(deletion.count()))]) {
            delete_range(&*self.store, Column::Audit, (&start, &end), |batch| {
                self.writer.write_batch(batch, Flush::Later).map_err(AuditError::from)
            })?;
        }
        Ok(())
    }

    fn measure(&self, bytes: u64, now: UnixMillis) {
        let space = self.store.disk_space().unwrap_or(DiskSpace::UNLIMITED);
        let room = space.free.saturating_sub(space.reserve);
        let default_limit = self.default_limit();
        let fills_disk = fills_disk(bytes, room, self.retention.max_bytes.or(default_limit));
        let near_limit = default_limit.filter(|limit| bytes > limit / 2 && !self.has_deleted());
        let before = std::mem::replace(
            &mut *lock(&self.retention.usage),
            ArchiveUsage { bytes, fills_disk, near_limit },
        );
        if near_limit.is_some() && before.near_limit.is_none() {
            tracing::warn!(
                archive_bytes = bytes,
                limit_bytes = near_limit,
                "the oldest archives of the audit log will be deleted once all take a tenth of the disk; to keep \
                 them, copy them elsewhere, or set audit_max_size or audit_retention"
            );
        }
        if fills_disk && self.retention.warning.is_due(now) {
            tracing::warn!(
                archive_bytes = bytes,
                bytes_left = room,
                "archives of the audit log are filling the disk, and a full disk stops writes; set \
                 audit_max_size to a size that fits, which deletes the oldest archives, or move them elsewhere"
            );
        }
    }
}

fn total(files: &[File]) -> u64 {
    files.iter().map(|(_, size)| size).sum()
}

/// See [`ArchiveUsage::fills_disk`]. `room` is what can be written before the disk counts as full.
fn fills_disk(bytes: u64, room: u64, max_bytes: Option<u64>) -> bool {
    let growth = max_bytes.and_then(|max| max.checked_sub(bytes));
    bytes > room / 2 && growth.is_none_or(|growth| growth > room)
}

/// Lets something happen once in a period, and again at once if the clock is set back.
#[derive(Debug)]
struct Interval {
    period: Duration,
    pause: Mutex<Range<u64>>,
}

impl Interval {
    fn new(period: Duration) -> Self {
        Self { period, pause: Mutex::default() }
    }

    fn is_due(&self, now: UnixMillis) -> bool {
        let mut pause = lock(&self.pause);
        let is_due = !pause.contains(&now.0);
        if is_due {
            *pause = now.0..now.after(self.period).0;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archives_fill_the_disk_from_a_third_on_unless_their_limit_fits() {
        for (bytes, room, max_bytes, expected) in [
            (0, 0, None, false),
            (50, 100, None, false),
            (51, 100, None, true),
            (51, 100, Some(151), false),
            (51, 100, Some(152), true),
            // The limit is exceeded, so deleting fails.
            (51, 100, Some(50), true),
        ] {
            assert_eq!(
                fills_disk(bytes, room, max_bytes),
                expected,
                "{bytes} {room} {max_bytes:?}"
            );
        }
    }
}
