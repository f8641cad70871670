//! The size of compactions, and their priority.
//!
//! A compaction takes space before it frees any. On a nearly full disk it must fit into `disk_reserve`. But small
//! compactions rewrite each row more often, so they are larger while there is room.

use std::sync::{Once, PoisonError};
use std::thread;

use super::{RocksOptions, RocksStore};
use crate::store::{Column, DiskSpace, StoreError};

/// Bounds for the size of a file.
const SMALLEST_FILE: u64 = 4 << 20;
const LARGEST_FILE: u64 = 64 << 20;

/// The columns with large compactions, and the number of flushed files that starts one. Each such file makes reads a
/// little slower, and revisions are rarely read. Indexes are small, and scanned often.
const LARGE: [(Column, u64); 2] = [(Column::Data, 8), (Column::Revisions, 16)];

/// Free space beside the reserve, in multiples of `write_buffer`, at which compactions become large and small again. A
/// large one takes up to 8 of them, and those that are due must end before the disk is full.
const LARGE_FROM: u64 = 40;
const SMALL_BELOW: u64 = 32;

/// By how much the nice value of compactions is raised: they get a tenth of a core that requests want too. With RocksDB's
/// own setting it is a seventieth, and a flood of reads could stall writes.
const NICE: i32 = 10;

/// Starts the thread that compacts all stores of this process, unless it runs. On Linux, each thread has its own priority,
/// and inherits it. If anything fails, RocksDB starts the thread with the usual priority.
pub(super) fn start_thread() {
    static STARTED: Once = Once::new();
    let start = || {
        if cfg!(target_os = "linux")
            && rustix::process::nice(NICE).is_ok()
            && let Ok(mut pools) = rocksdb::Env::new()
        {
            pools.set_low_priority_background_threads(1);
        }
    };
    STARTED.call_once(|| drop(thread::Builder::new().spawn(start).map(thread::JoinHandle::join)));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Size {
    Small,
    Large,
}

impl Size {
    fn next(self, space: DiskSpace, write_buffer: u64) -> Self {
        let needed = if self == Self::Large { SMALL_BELOW } else { LARGE_FROM };
        let room = space.free.saturating_sub(space.reserve);
        if room >= needed * write_buffer { Self::Large } else { Self::Small }
    }
}

/// The limits of a column's compactions, in bytes unless they count files.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Of a file that a compaction writes.
    pub(super) file: u64,
    /// Of all files that it reads.
    pub(super) input: u64,
    /// Of the level that flushed files are merged into.
    pub(super) first_level: u64,
    /// Flushed files that start a compaction.
    flushed_files: u64,
}

impl Limits {
    /// The output fits into `disk_reserve`, half of which deletes may use. A store is opened with these.
    pub(super) fn small(options: &RocksOptions) -> Self {
        let part = |most| (options.disk_reserve / 4).clamp(SMALLEST_FILE, most);
        Self {
            file: part(LARGEST_FILE),
            input: part(25 * LARGEST_FILE),
            first_level: part(4 * LARGEST_FILE),
            flushed_files: 4,
        }
    }

    fn large(options: &RocksOptions, flushed_files: u64) -> Self {
        let small = Self::small(options);
        let write_buffer = options.write_buffer as u64;
        Self {
            input: small.input.max(8 * write_buffer),
            first_level: small.first_level.max(2 * write_buffer),
            flushed_files,
            ..small
        }
    }

    /// RocksDB's options. As with its defaults, writes slow down at 16 more flushed files, and stop at 32 more.
    fn options(self) -> [(&'static str, String); 5] {
        let options = [
            ("max_compaction_bytes", self.input),
            ("max_bytes_for_level_base", self.first_level),
            ("level0_file_num_compaction_trigger", self.flushed_files),
            ("level0_slowdown_writes_trigger", self.flushed_files + 16),
            ("level0_stop_writes_trigger", self.flushed_files + 32),
        ];
        options.map(|(name, value)| (name, value.to_string()))
    }
}

impl RocksStore {
    pub(super) fn tune_for(&self, space: DiskSpace) -> Result<(), StoreError> {
        let mut size = self.compactions.lock().unwrap_or_else(PoisonError::into_inner);
        let next = size.next(space, self.options.write_buffer as u64);
        if next == *size {
            return Ok(());
        }
        for (column, flushed_files) in LARGE {
            let options = match next {
                Size::Small => Limits::small(&self.options).options(),
                Size::Large => Limits::large(&self.options, flushed_files).options(),
            };
            let options = options.each_ref().map(|(name, value)| (*name, value.as_str()));
            let changed = self.db.set_options_cf(self.family(column)?, &options);
            changed.map_err(|error| self.write_error(error))?;
        }
        *size = next;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::WaitForCompactOptions;

    use super::*;
    use crate::store::{Batch, Flush, Store as _};

    const fn free(write_buffers: u64) -> DiskSpace {
        let reserve = 1 << 30;
        DiskSpace {
            free: reserve + write_buffers * RocksOptions::SMALL.write_buffer as u64,
            reserve,
        }
    }

    #[test]
    fn flushed_files_pile_up_only_while_there_is_room() {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap();
        let family = store.family(Column::Revisions).unwrap();
        let flushed_files = |space| {
            store.tune_for(space).unwrap();
            store.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
            store.db.property_int_value_cf(family, "rocksdb.num-files-at-level0").unwrap().unwrap()
        };
        assert_eq!(flushed_files(free(LARGE_FROM)), 0);
        for _ in 0..6 {
            let mut batch = Batch::default();
            batch.put(Column::Revisions, b"key", b"value");
            store.write(&batch, Flush::Later).unwrap();
            store.db.flush_cf(family).unwrap();
        }
        assert_eq!(flushed_files(free(SMALL_BELOW)), 6);
        assert_eq!(flushed_files(free(SMALL_BELOW - 1)), 0);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn compactions_have_a_lower_priority_and_flushes_do_not() {
        use rustix::process::{Pid, getpriority_process};

        let dir = tempfile::tempdir().unwrap();
        let _store = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap();
        let nice_of = |name: &str| {
            let threads = std::fs::read_dir("/proc/self/task").unwrap().map(Result::unwrap);
            let named = threads.filter(|thread| {
                std::fs::read_to_string(thread.path().join("comm"))
                    .is_ok_and(|its| its.trim() == name)
            });
            let ids = named.map(|thread| thread.file_name().to_str().unwrap().parse().unwrap());
            ids.map(|id| getpriority_process(Pid::from_raw(id)).unwrap()).collect::<Vec<_>>()
        };
        let own = getpriority_process(None).unwrap();
        assert_eq!(nice_of("rocksdb:low"), [(own + NICE).min(19)]);
        assert_eq!(nice_of("rocksdb:high"), [own]);
    }

    #[test]
    fn compactions_become_large_only_well_above_the_space_at_which_they_became_small() {
        let next = |space| Size::Small.next(space, RocksOptions::SMALL.write_buffer as u64);
        assert_eq!(next(free(LARGE_FROM - 1)), Size::Small);
        assert_eq!(next(free(LARGE_FROM)), Size::Large);
        assert_eq!(next(DiskSpace { free: 0, reserve: 1 }), Size::Small);
    }
}
