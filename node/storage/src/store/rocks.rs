//! The store on disk. Only this file and the ones in `rocks/` use RocksDB.

mod cached_reads;
mod compaction;
mod damage;
mod files;
mod options;
mod reclaim;
mod row_cache;
mod state;

use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BottommostLevelCompaction, Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB,
    DBRawIterator, ErrorKind, Options, ReadOptions, WriteBatch, WriteOptions, properties,
};

use self::compaction::Size;
use self::damage::KnownDamage;
pub use self::damage::VerifyPosition;
pub use self::options::RocksOptions;
use self::reclaim::{Erased, Shrinkage};
use self::row_cache::RowCache;
use self::state::{State, StateFile};
use super::{
    Batch, Cached, Change, Column, DiskSpace, Flush, OpenError, OwnedRow, Read, Row, RowIterator,
    RowList, Store, StoreError, wal,
};
use crate::note;

/// The folder of RocksDB's files in the data directory.
const FOLDER: &str = "store";

/// A RocksDB database with a column family for each [`Column`].
pub struct RocksStore {
    db: DB,
    path: PathBuf,
    block_cache: Cache,
    row_cache: RowCache,
    health: Health,
    damage: KnownDamage,
    /// `None` for a copy, and for a store that is only read.
    state: Option<StateFile>,
    options: RocksOptions,
    compactions: Mutex<Size>,
    shrinkage: Shrinkage,
    erased: Erased,
}

impl RocksStore {
    /// Opens the store in a data directory, which the caller has locked. Creates it if the directory never had one.
    pub fn open(data_dir: &Path, options: &RocksOptions) -> Result<Self, OpenError> {
        Self::open_if(data_dir, options, |_| Ok(()))
    }

    /// Like [`Self::open`], if `check` accepts the existing store. Until then, no file is changed.
    pub fn open_if<E: From<OpenError>>(
        data_dir: &Path,
        options: &RocksOptions,
        check: impl FnOnce(&dyn Store) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut state: State = note::read(&Self::state_file(data_dir)).unwrap_or_default();
        if let Some(mut store) = files::inspect(data_dir, &state)? {
            store.damage = KnownDamage::remembered(state.damage);
            store.verify_briefly();
            check(&store)?;
            state.damage = store.damage();
        }
        let mut database = options.database();
        database.create_if_missing(true);
        let mut store = Self::open_writable(data_dir, options, &database, state.damage)?;
        let sync = || {
            sync_directories(data_dir).map_err(|error| OpenError::Failed {
                path: Self::directory(data_dir),
                reason: format!("its folder cannot be synced: {error}"),
            })
        };
        // A power cut must not leave the state file without the store.
        sync()?;
        store.state = Some(StateFile::create(data_dir, store.sequence(), store.damage()));
        sync()?;
        Ok(store)
    }

    /// Opens a checkpoint or an unpacked backup, which is deleted after its use.
    pub fn open_copy(data_dir: &Path) -> Result<Self, OpenError> {
        check_log(&Self::directory(data_dir))?;
        Self::open_writable(data_dir, &RocksOptions::SMALL, &RocksOptions::SMALL.database(), None)
    }

    /// Opens the store in a data directory for reading. Nothing is changed, so it need not be locked. Writes fail.
    pub fn open_read_only(data_dir: &Path, options: &RocksOptions) -> Result<Self, OpenError> {
        Self::read_columns(data_dir, options, &Column::ALL)
    }

    fn read_columns(
        data_dir: &Path,
        options: &RocksOptions,
        columns: &[Column],
    ) -> Result<Self, OpenError> {
        check_log(&Self::directory(data_dir))?;
        Self::open_with(data_dir, options, columns, None, |path, columns| {
            let mut database = options.database();
            database.create_missing_column_families(false);
            DB::open_cf_descriptors_read_only(&database, path, columns, false)
        })
    }

    fn open_writable(
        data_dir: &Path,
        options: &RocksOptions,
        database: &Options,
        damage: Option<String>,
    ) -> Result<Self, OpenError> {
        Self::open_with(data_dir, options, &Column::ALL, damage, |path, columns| {
            let families = columns.into_iter().chain([options.default_family()]);
            DB::open_cf_descriptors(database, path, families)
        })
    }

    fn open_with(
        data_dir: &Path,
        options: &RocksOptions,
        columns: &[Column],
        damage: Option<String>,
        open: impl FnOnce(&Path, Vec<ColumnFamilyDescriptor>) -> Result<DB, rocksdb::Error>,
    ) -> Result<Self, OpenError> {
        let path = Self::directory(data_dir);
        compaction::start_thread();
        // With 0, RocksDB estimates the size of an entry itself.
        let block_cache = Cache::new_hyper_clock_cache(options.blocks(), 0);
        let columns = columns.iter().map(|column| {
            let mut family = options.column(*column, &block_cache);
            // After a compaction has met damage, RocksDB refuses all writes.
            family.set_disable_auto_compactions(damage.is_some());
            ColumnFamilyDescriptor::new(column.name(), family)
        });
        Ok(Self {
            db: open(&path, columns.collect()).map_err(|error| open_error(&path, error))?,
            path,
            block_cache,
            row_cache: RowCache::new(options.row_cache()),
            health: Health::default(),
            damage: KnownDamage::remembered(damage),
            state: None,
            options: *options,
            compactions: Mutex::new(Size::Small),
            shrinkage: Shrinkage::default(),
            erased: Erased::default(),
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

    /// The file that says how much the store of a data directory had on disk.
    pub fn state_file(data_dir: &Path) -> PathBuf {
        data_dir.join("store.state")
    }

    /// Copies the store as it is now into another data directory, which must exist, while writes continue. On the same
    /// disk, finished files are linked instead of copied.
    ///
    /// # Errors
    ///
    /// What was copied by then can be deleted.
    pub fn checkpoint(&self, data_dir: &Path) -> Result<(), StoreError> {
        let checkpoint = Checkpoint::new(&self.db).map_err(|error| self.read_error(error))?;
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

    fn last_of(&self, mut rows: DBRawIterator<'_>) -> Result<Option<OwnedRow>, StoreError> {
        rows.seek_to_last();
        rows.status().map_err(|error| self.read_error(error))?;
        Ok(rows.item().map(|(key, value)| (key.to_vec(), value.to_vec())))
    }

    fn note_synced(&self, sequence: u64) {
        if let Some(state) = &self.state {
            state.synced(sequence);
        }
    }

    fn read_error(&self, error: rocksdb::Error) -> StoreError {
        // RocksDB passes on only the text of EIO. Other errors, such as too many open files, are not those of the disk.
        if error.as_ref().contains("Input/output error") {
            self.damage.note_unreadable(error.as_ref());
        }
        self.error(error)
    }

    fn error(&self, error: rocksdb::Error) -> StoreError {
        let error = match error.kind() {
            ErrorKind::Corruption => StoreError::Damaged(error.into()),
            _ => StoreError::Failed(error.into()),
        };
        self.damage.note(&error);
        error
    }

    fn write_error(&self, error: rocksdb::Error) -> StoreError {
        let text = error.to_string();
        if text.contains("No space left") {
            return StoreError::Full { free: 0, reserve: self.options.disk_reserve };
        }
        self.error(error)
    }

    /// The error of a write or sync, after which RocksDB may refuse all further writes.
    fn failure(&self, error: rocksdb::Error) -> StoreError {
        let error = self.write_error(error);
        self.health.record(&error);
        if error.is_damage() {
            // The process may end now, and the next one must not repeat the compaction that has failed.
            self.save_state();
        }
        error
    }

    fn to_rocks(&self, batch: &Batch) -> Result<WriteBatch, StoreError> {
        let mut rocks = WriteBatch::with_capacity_bytes(batch.bytes() * 2);
        let most = Column::ALL.map(|column| batch.changes(column).len()).into_iter().max();
        let mut changes = Vec::with_capacity(most.unwrap_or_default());
        for column in Column::ALL {
            changes.extend(batch.changes(column));
            if changes.is_empty() {
                continue;
            }
            let family = self.family(column)?;
            // RocksDB inserts sorted keys faster. The sort is stable, so changes of one row keep their order.
            changes.sort_by_key(Change::key);
            for change in changes.drain(..) {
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

impl Drop for RocksStore {
    fn drop(&mut self) {
        self.save_state();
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
        Ok(Some(damage)) => Err(damage.into()),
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
        // Each change takes a sequence number. Other threads can only make those of this batch higher.
        let sequence = self.sequence() + changes.len() as u64;
        let write = || self.db.write_opt(changes, &options);
        self.row_cache
            .write_through(&self.db, batch, write)
            .map_err(|error| self.failure(error))?;
        self.shrinkage.add(batch);
        if flush == Flush::Synced {
            self.note_synced(sequence);
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        let sequence = self.sequence();
        // The disk would be told to flush even without any new data.
        if self.state.as_ref().is_some_and(|state| state.is_synced(sequence)) {
            return Ok(());
        }
        self.db.flush_wal(true).map_err(|error| self.failure(error))?;
        self.note_synced(sequence);
        Ok(())
    }

    fn save_state(&self) {
        if let Some(state) = &self.state {
            state.update(self.damage());
        }
    }

    fn damage(&self) -> Option<String> {
        self.damage.get()
    }

    fn note_damage(&self, error: &StoreError) {
        self.damage.note(error);
    }

    fn has_shrunk(&self) -> bool {
        self.has_much_to_free()
    }

    fn reclaim(&self, stopped: &dyn Fn() -> bool) -> Result<(), StoreError> {
        // A compaction that meets the damage would make the store fail.
        if self.damage().is_some() { Ok(()) } else { self.free_deleted(stopped) }
    }

    fn note_erased(&self, column: Column, range: (Vec<u8>, Vec<u8>)) {
        self.erased.ranges().insert((column, range));
    }

    fn compact_erased(&self, stopped: &dyn Fn() -> bool) -> Result<(), StoreError> {
        if self.damage().is_some() { Ok(()) } else { self.rewrite_erased(stopped) }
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
        self.get_from_memory(column, key)
    }

    fn list_cached(&self, start: &[u8], end: &[u8]) -> Option<RowList> {
        self.row_cache.list(&self.db, start, end)
    }

    fn cache_range(&self, start: &[u8], end: &[u8]) {
        let scan = || self.scan(Column::Data, start, end);
        // The list itself meets the error, if it reads that far.
        let _noted = self.row_cache.fill_range(&self.db, (start, end), scan);
    }

    fn has_cached_row(&self, key: &[u8]) -> bool {
        self.row_cache.find(&self.db, key) != Cached::OnDisk
    }

    fn cache_rows(&self, keys: Vec<Vec<u8>>) {
        self.read_into_cache(keys);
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
            && let Cached::Known(value) = self.row_cache.find(&self.db, key)
        {
            return Ok(value.map(Vec::from));
        }
        self.db.get_cf(self.family(column)?, key).map_err(|error| self.read_error(error))
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        match self.family(column) {
            Ok(family) => {
                let options = range(start, end);
                Box::new(RocksIterator::new(
                    self,
                    self.db.raw_iterator_cf_opt(family, options),
                    start,
                ))
            }
            Err(error) => Box::new(FailedScan(error)),
        }
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.last_of(self.db.raw_iterator_cf(self.family(column)?))
    }
}

struct RocksSnapshot<'a> {
    store: &'a RocksStore,
    snapshot: rocksdb::Snapshot<'a>,
}

impl RocksSnapshot<'_> {
    fn scan_with<'a>(
        &'a self,
        column: Column,
        start: &[u8],
        options: ReadOptions,
    ) -> Box<dyn RowIterator + 'a> {
        match self.store.family(column) {
            Ok(family) => Box::new(RocksIterator::new(
                self.store,
                self.snapshot.raw_iterator_cf_opt(family, options),
                start,
            )),
            Err(error) => Box::new(FailedScan(error)),
        }
    }
}

impl Read for RocksSnapshot<'_> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.snapshot
            .get_cf(self.store.family(column)?, key)
            .map_err(|error| self.store.read_error(error))
    }

    fn get_once(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let row = self.snapshot.get_cf_opt(self.store.family(column)?, key, options);
        row.map_err(|error| self.store.read_error(error))
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        self.scan_with(column, start, range(start, end))
    }

    fn scan_once<'a>(
        &'a self,
        column: Column,
        start: &[u8],
        end: &[u8],
    ) -> Box<dyn RowIterator + 'a> {
        let mut options = range(start, end);
        options.fill_cache(false);
        self.scan_with(column, start, options)
    }

    fn last(&self, column: Column) -> Result<Option<OwnedRow>, StoreError> {
        self.store.last_of(self.snapshot.raw_iterator_cf(self.store.family(column)?))
    }
}

fn range(start: &[u8], end: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    // An end before the start is an empty range here, and an error for RocksDB.
    options.set_iterate_lower_bound(start);
    options.set_iterate_upper_bound(end.max(start));
    options
}

struct RocksIterator<'a> {
    store: &'a RocksStore,
    rows: DBRawIterator<'a>,
    /// Where the next row is read. `None` means after the current one.
    seek_to: Option<Vec<u8>>,
}

impl<'a> RocksIterator<'a> {
    fn new(store: &'a RocksStore, rows: DBRawIterator<'a>, start: &[u8]) -> Self {
        Self { store, rows, seek_to: Some(start.to_vec()) }
    }
}

impl RowIterator for RocksIterator<'_> {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        match self.seek_to.take() {
            Some(key) => self.rows.seek(key),
            None => self.rows.next(),
        }
        self.rows.status().map_err(|error| self.store.read_error(error))?;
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
