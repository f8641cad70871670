//! The store on disk. Only this file and the ones in `rocks/` use RocksDB.

mod compaction;
mod options;
mod reclaim;
mod row_cache;

use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BottommostLevelCompaction, Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB,
    DBRawIterator, ErrorKind, ReadOptions, ReadTier, WriteBatch, WriteOptions, properties,
};

use self::compaction::Size;
pub use self::options::RocksOptions;
use self::reclaim::Shrinkage;
use self::row_cache::RowCache;
use super::{
    Batch, Cached, Change, Column, DiskSpace, Flush, OpenError, OwnedRow, Read, Row, RowIterator,
    Store, StoreError, wal,
};

/// The folder of RocksDB's files in the data directory.
const FOLDER: &str = "store";

/// A RocksDB database with a column family for each [`Column`].
pub struct RocksStore {
    db: DB,
    path: PathBuf,
    block_cache: Cache,
    row_cache: RowCache,
    health: Health,
    options: RocksOptions,
    compactions: Mutex<Size>,
    shrinkage: Shrinkage,
}

impl RocksStore {
    /// Opens the store in a data directory, which the caller has locked; creates it if there is none.
    pub fn open(data_dir: &Path, options: &RocksOptions) -> Result<Self, OpenError> {
        let store = Self::open_with(data_dir, options, |path, columns| {
            let families = columns.into_iter().chain([options.default_family()]);
            DB::open_cf_descriptors(&options.database(), path, families)
        })?;
        sync_directories(data_dir).map_err(|error| OpenError::Failed {
            path: store.path.clone(),
            reason: format!("its folder cannot be synced: {error}"),
        })?;
        Ok(store)
    }

    /// Opens the store in a data directory for reading. Nothing is changed, so it need not be locked. Writes fail.
    pub fn open_read_only(data_dir: &Path, options: &RocksOptions) -> Result<Self, OpenError> {
        Self::open_with(data_dir, options, |path, columns| {
            let mut database = options.database();
            database.create_if_missing(false);
            database.create_missing_column_families(false);
            DB::open_cf_descriptors_read_only(&database, path, columns, false)
        })
    }

    fn open_with(
        data_dir: &Path,
        options: &RocksOptions,
        open: impl FnOnce(&Path, Vec<ColumnFamilyDescriptor>) -> Result<DB, rocksdb::Error>,
    ) -> Result<Self, OpenError> {
        let path = Self::directory(data_dir);
        check_log(&path)?;
        compaction::start_thread();
        let row_cache = RowCache::new(options.block_cache / 4);
        // With 0, RocksDB estimates the size of an entry itself.
        let block_cache = Cache::new_hyper_clock_cache(options.block_cache / 4 * 3, 0);
        let columns = Column::ALL.into_iter().map(|column| {
            ColumnFamilyDescriptor::new(column.name(), options.column(column, &block_cache))
        });
        let db = open(&path, columns.collect()).map_err(|error| open_error(&path, error))?;
        let health = Health::default();
        let compactions = Mutex::new(Size::Small);
        Ok(Self {
            db,
            path,
            block_cache,
            row_cache,
            health,
            options: *options,
            compactions,
            shrinkage: Shrinkage::default(),
        })
    }

    /// Whether a data directory has a store.
    pub fn is_in(data_dir: &Path) -> bool {
        Self::directory(data_dir).is_dir()
    }

    /// The folder of the store's files in a data directory.
    pub fn directory(data_dir: &Path) -> PathBuf {
        data_dir.join(FOLDER)
    }

    /// Copies the store as it is now into another data directory, which must exist, while writes continue. On the same
    /// disk, finished files are linked instead of copied.
    ///
    /// # Errors
    ///
    /// What was copied by then can be deleted.
    pub fn checkpoint(&self, data_dir: &Path) -> Result<(), StoreError> {
        let checkpoint = Checkpoint::new(&self.db).map_err(read_error)?;
        let copied = checkpoint.create_checkpoint(Self::directory(data_dir));
        copied.map_err(|error| self.write_error(error))
    }

    /// Rewrites a column, so that no deleted row is left on disk.
    pub fn compact(&self, column: Column) -> Result<(), StoreError> {
        let family = self.family(column)?;
        self.db.flush_cf(family).map_err(|error| self.write_error(error))?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        self.db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        Ok(())
    }

    fn family(&self, column: Column) -> Result<&ColumnFamily, StoreError> {
        let family = self.db.cf_handle(column.name());
        family.ok_or_else(|| StoreError::Failed(format!("column {} is missing", column.name())))
    }

    fn find_in_memory(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::BlockCache);
        match self.db.get_cf_opt(self.family(column)?, key, &options) {
            Ok(value) => Ok(Cached::Known(value.map(Bytes::from))),
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(Cached::OnDisk),
            Err(error) => Err(read_error(error)),
        }
    }

    fn write_error(&self, error: rocksdb::Error) -> StoreError {
        let text = error.to_string();
        if text.contains("No space left") {
            return StoreError::Full { free: 0, reserve: self.options.disk_reserve };
        }
        read_error(error)
    }

    /// The error of a write or sync, after which RocksDB may refuse all further writes.
    fn failure(&self, error: rocksdb::Error) -> StoreError {
        let error = self.write_error(error);
        self.health.record(&error);
        error
    }

    fn to_rocks(&self, batch: &Batch) -> Result<WriteBatch, StoreError> {
        let mut rocks = WriteBatch::with_capacity_bytes(batch.bytes() * 2);
        for column in Column::ALL {
            let mut changes: Vec<_> = batch.changes(column).collect();
            if changes.is_empty() {
                continue;
            }
            let family = self.family(column)?;
            // RocksDB inserts sorted keys faster. The sort is stable, so changes of one row keep their order.
            changes.sort_by_key(Change::key);
            for change in changes {
                match change {
                    Change::Put(key, value) => rocks.put_cf(family, key, value),
                    Change::Delete(key) if column.is_written_once() => {
                        rocks.single_delete_cf(family, key);
                    }
                    Change::Delete(key) => rocks.delete_cf(family, key),
                }
            }
        }
        Ok(rocks)
    }
}

fn open_error(path: &Path, error: rocksdb::Error) -> OpenError {
    let path = path.to_owned();
    match error.kind() {
        ErrorKind::Corruption => OpenError::Damaged { path, reason: error.into() },
        _ => OpenError::Failed { path, reason: error.into() },
    }
}

fn check_log(path: &Path) -> Result<(), OpenError> {
    match wal::find_damage(path) {
        Ok(None) => Ok(()),
        Ok(Some(wal::Damage { log, at })) => {
            let reason = format!("its record at byte {at} is not as it was written");
            Err(OpenError::Damaged { path: log, reason })
        }
        Err(error) => {
            let reason = format!("its log cannot be read: {error}");
            Err(OpenError::Failed { path: path.to_owned(), reason })
        }
    }
}

/// Syncs the folders above a new store. Without their entries on disk, its files would be lost in a power cut.
fn sync_directories(data_dir: &Path) -> io::Result<()> {
    let data_dir = data_dir.canonicalize()?;
    for directory in data_dir.ancestors().take(2) {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

fn read_error(error: rocksdb::Error) -> StoreError {
    match error.kind() {
        ErrorKind::Corruption => StoreError::Damaged(error.into()),
        _ => StoreError::Failed(error.into()),
    }
}

/// Whether RocksDB still accepts writes.
///
/// After an I/O error in a flush, a compaction or its log, RocksDB refuses every write until the database is reopened.
/// It recovers by itself only from a full disk (`db/error_handler.cc`). The `rocksdb` crate has no event listeners, so
/// errors of background work are found by their counter.
#[derive(Debug, Default)]
struct Health {
    failed: AtomicBool,
    out_of_space: AtomicBool,
    /// Background errors after which a write still succeeded.
    survived_errors: AtomicU64,
}

impl Health {
    fn record(&self, error: &StoreError) {
        if matches!(error, StoreError::Full { .. }) {
            self.out_of_space.store(true, Ordering::Release);
        } else {
            self.failed.store(true, Ordering::Release);
        }
    }
}

impl Store for RocksStore {
    /// Callers refuse writes before RocksDB runs into a full disk, since it takes up to five seconds to notice that
    /// there is space again.
    fn disk_space(&self) -> Result<DiskSpace, StoreError> {
        DiskSpace::of(&self.path, self.options.disk_reserve).map_err(|error| {
            StoreError::Failed(format!("cannot determine the free space: {error}"))
        })
    }

    fn write(&self, batch: &Batch, flush: Flush) -> Result<(), StoreError> {
        let mut options = WriteOptions::default();
        options.set_sync(flush == Flush::Synced);
        let changes = self.to_rocks(batch)?;
        self.db.write_opt(changes, &options).map_err(|error| {
            // It is unknown which rows are on disk.
            self.row_cache.clear();
            self.failure(error)
        })?;
        self.row_cache.update(batch);
        self.shrinkage.add(batch);
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.db.flush_wal(true).map_err(|error| self.failure(error))
    }

    fn has_shrunk(&self) -> bool {
        self.has_much_to_free()
    }

    fn reclaim(&self, stopped: &dyn Fn() -> bool) -> Result<(), StoreError> {
        self.free_deleted(stopped)
    }

    fn has_failed(&self) -> bool {
        self.health.failed.load(Ordering::Acquire)
    }

    /// After new errors, writes an empty batch. It changes nothing, and RocksDB refuses it like any other.
    fn check_health(&self) {
        let errors = self.db.property_int_value(properties::BACKGROUND_ERRORS).ok().flatten();
        let errors = errors.unwrap_or_default();
        if errors == self.health.survived_errors.load(Ordering::Acquire) && !self.is_out_of_space()
        {
            return;
        }
        match self.db.write(WriteBatch::default()) {
            Ok(()) => {
                self.health.survived_errors.store(errors, Ordering::Release);
                self.health.out_of_space.store(false, Ordering::Release);
            }
            Err(error) => self.health.record(&self.write_error(error)),
        }
    }

    fn is_out_of_space(&self) -> bool {
        self.health.out_of_space.load(Ordering::Acquire)
    }

    fn probe_disk(&self) -> io::Result<()> {
        let path = self.path.join("probe");
        let written = std::fs::write(&path, [0]).and_then(|()| File::open(&path)?.sync_all());
        written.and(std::fs::remove_file(path))
    }

    fn snapshot(&self) -> Box<dyn Read + '_> {
        Box::new(RocksSnapshot { store: self, snapshot: self.db.snapshot() })
    }

    fn get_cached(&self, column: Column, key: &[u8]) -> Result<Cached, StoreError> {
        if column == Column::Data {
            self.row_cache.get(key, || self.find_in_memory(column, key))
        } else {
            self.find_in_memory(column, key)
        }
    }

    fn tune_compactions(&self) -> Result<(), StoreError> {
        self.tune_for(self.disk_space()?)
    }

    fn sequence(&self) -> u64 {
        self.db.latest_sequence_number()
    }

    fn sizes(&self) -> Vec<(&'static str, u64)> {
        let sum = |property| {
            let of = |column| {
                let family = self.db.cf_handle(Column::name(column))?;
                self.db.property_int_value_cf(family, property).ok().flatten()
            };
            Column::ALL.into_iter().filter_map(of).sum()
        };
        // With the write-ahead log, which has all data of a young store.
        let files = std::fs::read_dir(self.db.path()).into_iter().flatten();
        vec![
            ("files", sum(properties::LIVE_SST_FILES_SIZE)),
            ("directory", files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()),
            ("write_buffers", sum(properties::SIZE_ALL_MEM_TABLES)),
            ("table_readers", sum(properties::ESTIMATE_TABLE_READERS_MEM)),
            ("block_cache", self.block_cache.get_usage() as u64),
            ("row_cache", self.row_cache.bytes()),
        ]
    }
}

impl Read for RocksStore {
    /// Adds nothing to the row cache: the writer is about to replace what it reads, and a sync reads each row once.
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if column == Column::Data
            && let Cached::Known(value) = self.row_cache.find(key)
        {
            return Ok(value.map(Vec::from));
        }
        self.db.get_cf(self.family(column)?, key).map_err(read_error)
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        match self.family(column) {
            Ok(family) => {
                let options = range(start, end);
                Box::new(RocksIterator::new(self.db.raw_iterator_cf_opt(family, options), start))
            }
            Err(error) => Box::new(FailedScan(error)),
        }
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        last(self.db.raw_iterator_cf(self.family(column)?))
    }
}

struct RocksSnapshot<'a> {
    store: &'a RocksStore,
    snapshot: rocksdb::Snapshot<'a>,
}

impl Read for RocksSnapshot<'_> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.snapshot.get_cf(self.store.family(column)?, key).map_err(read_error)
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        match self.store.family(column) {
            Ok(family) => {
                let options = range(start, end);
                Box::new(RocksIterator::new(
                    self.snapshot.raw_iterator_cf_opt(family, options),
                    start,
                ))
            }
            Err(error) => Box::new(FailedScan(error)),
        }
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        last(self.snapshot.raw_iterator_cf(self.store.family(column)?))
    }
}

fn range(start: &[u8], end: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    // An end before the start is an empty range here, and an error for RocksDB.
    options.set_iterate_lower_bound(start);
    options.set_iterate_upper_bound(end.max(start));
    options
}

fn last(mut rows: DBRawIterator<'_>) -> Result<Option<OwnedRow>, StoreError> {
    rows.seek_to_last();
    rows.status().map_err(read_error)?;
    Ok(rows.item().map(|(key, value)| (key.to_vec(), value.to_vec())))
}

struct RocksIterator<'a> {
    rows: DBRawIterator<'a>,
    /// Where the next row is read. `None` means after the current one.
    seek_to: Option<Vec<u8>>,
}

impl<'a> RocksIterator<'a> {
    fn new(rows: DBRawIterator<'a>, start: &[u8]) -> Self {
        Self { rows, seek_to: Some(start.to_vec()) }
    }
}

impl RowIterator for RocksIterator<'_> {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        match self.seek_to.take() {
            Some(key) => self.rows.seek(key),
            None => self.rows.next(),
        }
        self.rows.status().map_err(read_error)?;
        Ok(self.rows.item())
    }

    fn seek(&mut self, key: &[u8]) {
        self.seek_to = Some(key.to_vec());
    }
}

/// A scan that could not begin. Reading it returns the error.
struct FailedScan(StoreError);

impl RowIterator for FailedScan {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        Err(self.0.clone())
    }

    fn seek(&mut self, _key: &[u8]) {}
}

impl fmt::Debug for RocksStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RocksStore({})", self.path.display())
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::Options;

    use super::*;

    #[test]
    fn a_store_with_a_column_of_a_later_release_is_not_opened() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap();
        store.db.create_cf("later", &Options::default()).unwrap();
        drop(store);
        let error = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap_err();
        assert!(error.to_string().contains("later"), "{error}");
    }
}
