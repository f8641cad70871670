//! How RocksDB is configured.

use kvs_system::open_files::OpenFiles;
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, DBRecoveryMode,
    DEFAULT_COLUMN_FAMILY_NAME, DataBlockIndexType, LogLevel, Options, WriteBufferManager,
};

use super::compaction::Limits;
use crate::store::Column;

/// Bits per key in Bloom filters: one lookup of an absent key in a hundred reads a block in vain.
const FILTER_BITS: f64 = 10.0;

/// The share of a memtable that its Bloom filter takes.
const MEMTABLE_FILTER_SHARE: f64 = 0.02;

/// The fastest regular level. At the default, 3, zstd is the largest single cost of a write.
const ZSTD_LEVEL: i32 = 1;

/// Twice RocksDB's default of 4 KiB, which halves the index.
const BLOCK_SIZE: usize = 8 << 10;

/// What the row cache gets of the default `block_cache`. It holds about 130,000 small values.
const USUAL_ROW_CACHE: usize = (256 << 20) / 3;

/// Enough for the blocks that scans and compactions are reading, and for some values that are too large for the row cache.
const LEAST_BLOCKS: usize = 6 << 20;

/// Limits for memory and disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct RocksOptions {
    /// Read cache for blocks and for current rows. A sixth of it is for the gaps that evictions leave in the allocator's
    /// pages.
    pub block_cache: usize,
    /// Memtables of all columns together.
    pub write_buffer: usize,
    /// Disk space that writes leave free for flushes and compactions.
    pub disk_reserve: u64,
}

impl RocksOptions {
    /// For tools, which read a store once.
    pub const SMALL: Self = Self { block_cache: 8 << 20, write_buffer: 16 << 20, disk_reserve: 0 };

    const fn caches(&self) -> usize {
        self.block_cache / 6 * 5
    }

    /// The part of `block_cache` for RocksDB's blocks: half of it, which a large store needs. A cache below the default size
    /// gives up its blocks first, since a cached row is read without searching an index and a block.
    pub(super) fn blocks(&self) -> usize {
        self.caches().saturating_sub(USUAL_ROW_CACHE).max(LEAST_BLOCKS).min(self.block_cache / 2)
    }

    /// The part of `block_cache` for the row cache.
    pub(super) fn row_cache(&self) -> usize {
        self.caches().saturating_sub(self.blocks())
    }

    pub(super) fn database(&self) -> Options {
        // Otherwise RocksDB keeps the previous log open once a memtable has filled. Each synced write then records that log
        // in the manifest again, and so flushes the disk twice (`MarkLogsSynced` in `db/db_impl/db_impl.cc`). The option
        // is deprecated, and has no setter. If a later RocksDB lacks it, `tests/faults/flushes.rs` shows whether it is
        // still needed.
        let database =
            Options::default().get_options_from_string("background_close_inactive_wals=true");
        let mut database = database.unwrap_or_default();
        database.create_missing_column_families(true);
        // A crash leaves an incomplete record at the end of the log. Damage before the end is an error.
        database.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
        database.set_track_and_verify_wals_in_manifest(true);
        // One limit for all column families, so that memory does not grow with their number.
        let buffers = WriteBufferManager::new_write_buffer_manager(self.write_buffer, false);
        database.set_write_buffer_manager(&buffers);
        // RocksDB keeps a log until every column has flushed its rows, and some columns hardly ever fill a memtable:
        // this limits what a small store takes on disk. Index columns fill theirs after about as much.
        database.set_max_total_wal_size(2 * self.write_buffer as u64);
        database.set_max_background_jobs(2);
        database.set_max_open_files(OpenFiles::current().tables());
        // Syncs files while they are written, so that no flush waits for a whole one.
        database.set_bytes_per_sync(1 << 20);
        // Otherwise a read or write that is the last to use a file deletes it, and waits for the disk.
        database.set_avoid_unnecessary_blocking_io(true);
        database.set_keep_log_file_num(4);
        database.set_log_level(LogLevel::Warn);
        database
    }

    /// The column family `default`, which every database has and KVS does not use. After a full disk, RocksDB accepts
    /// writes only once the largest memtable of all families would fit, which by default is this one's, with 64 MiB.
    pub(super) fn default_family(&self) -> ColumnFamilyDescriptor {
        let mut family = Options::default();
        family.set_write_buffer_size(self.write_buffer / 8);
        ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, family)
    }

    pub(super) fn column(&self, column: Column, cache: &Cache) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(cache);
        table.set_block_size(BLOCK_SIZE);
        table.set_format_version(6);
        // Filters and indexes stay outside the cache, in half a percent of the data's size. Inside, every read would
        // search the cache twice more.
        table.set_data_block_index_type(DataBlockIndexType::BinaryAndHash);
        let mut family = Options::default();
        if column.has_lookups() {
            table.set_bloom_filter(FILTER_BITS, false);
            // Each write looks up the version that it replaces, which most memtables do not have.
            family.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_SHARE);
            family.set_memtable_whole_key_filtering(true);
        }
        family.set_block_based_table_factory(&table);
        // Small memtables fit the processor's cache: with half of the limit for each column, an overwrite took half as
        // long again. Several go into one file. Index rows are short, so their memtables are the smallest.
        let (parts, merged) = if column.is_index() { (64, 8) } else { (32, 4) };
        family.set_write_buffer_size(self.write_buffer / parts);
        family.set_min_write_buffer_number_to_merge(merged);
        family.set_max_write_buffer_number(2 * merged);
        let Limits { file, input, first_level, .. } = Limits::small(self);
        family.set_target_file_size_base(file);
        family.set_max_compaction_bytes(input);
        family.set_max_bytes_for_level_base(first_level);
        // Values are not kept in blob files. Batches would be faster, but a nearly full disk could not be freed safely.
        family.set_compression_type(DBCompressionType::Lz4);
        // LZ4 in the last level would take more disk space, without being measurably faster.
        family.set_bottommost_compression_type(DBCompressionType::Zstd);
        // The other numbers are RocksDB's defaults: zlib's window and strategy, and no dictionary.
        family.set_bottommost_compression_options(-14, ZSTD_LEVEL, 0, 0, true);
        family.set_level_compaction_dynamic_level_bytes(true);
        family
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_cache_is_mostly_for_rows() {
        let divided = [8, 89, 130, 256, 1_024].map(|mebibytes| {
            let options = RocksOptions { block_cache: mebibytes << 20, ..RocksOptions::SMALL };
            [options.row_cache(), options.blocks()].map(|bytes| (bytes + (1 << 19)) >> 20)
        });
        assert_eq!(divided, [[3, 4], [68, 6], [85, 23], [85, 128], [341, 512]]);
    }
}
