//! Checks RocksDB's write-ahead log for damage before RocksDB replays it.
//!
//! RocksDB does not name a damaged log. Worse, it takes a record whose length points beyond the end of the log for one
//! that a crash tore off, and stops there: one flipped bit of a length would silently drop every acknowledged write
//! after it. Here such a record counts as torn only if no intact record follows it.
//!
//! A log consists of blocks of 32 KiB, and each record lies within one block: checksum (4 bytes), length (2), type (1),
//! content. See <https://github.com/facebook/rocksdb/wiki/Write-Ahead-Log-File-Format>.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::OpenError;

const BLOCK: usize = 32 << 10;
const HEADER: usize = 7;
/// Offset of the type in a header. The checksum covers everything from there on.
const TYPE: usize = 6;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Damage {
    pub(super) log: PathBuf,
    /// Offset of the damaged record.
    pub(super) at: u64,
}

impl From<Damage> for OpenError {
    fn from(Damage { log, at }: Damage) -> Self {
        Self::Damaged {
            path: log,
            reason: format!("its record at byte {at} is not as it was written"),
        }
    }
}

/// The first damage in the logs of a database.
pub(super) fn find_damage(directory: &Path) -> io::Result<Option<Damage>> {
    for log in logs(directory)? {
        if let Some(at) = damage_of(&log)? {
            return Ok(Some(Damage { log, at }));
        }
    }
    Ok(None)
}

fn logs(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut logs = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            logs.push(path);
        }
    }
    logs.sort();
    Ok(logs)
}

/// The offset of the first damaged record of a log, or of a manifest, which has the same format.
pub(super) fn damage_of(log: &Path) -> io::Result<Option<u64>> {
    let mut file = File::open(log)?;
    let mut rest = file.metadata()?.len();
    let (mut block, mut start, mut zeros_from) = (vec![0; BLOCK], 0, None);
    while rest > 0 {
        let length = usize::try_from(rest).map_or(BLOCK, |rest| rest.min(BLOCK));
        let block = &mut block[..length];
        file.read_exact(block)?;
        rest -= length as u64;
        if zeros_from.is_some() && !is_zero(block) {
            return Ok(zeros_from);
        }
        match check_block(block, rest == 0) {
            Checked::Intact => {}
            Checked::ZerosFrom(at) => zeros_from = zeros_from.or(Some(start + at as u64)),
            Checked::DamagedAt(at) => return Ok(Some(start + at as u64)),
        }
        start += length as u64;
    }
    Ok(None)
}

enum Checked {
    Intact,
    /// Only zeros follow, in this block and all later ones.
    ZerosFrom(usize),
    DamagedAt(usize),
}

fn check_block(block: &[u8], is_last: bool) -> Checked {
    let mut at = 0;
    while block.len() - at >= HEADER {
        match record(&block[at..]) {
            Record::Intact(length) => at += length,
            Record::Damaged if is_zero(&block[at..]) => return Checked::ZerosFrom(at),
            Record::Damaged => return Checked::DamagedAt(at),
            Record::TooLong(length) => {
                let torn = is_last && at + length <= BLOCK && is_torn(&block[at..]);
                return if torn { Checked::Intact } else { Checked::DamagedAt(at) };
            }
        }
    }
    Checked::Intact
}

enum Record {
    /// Total length, with the header.
    Intact(usize),
    /// Total length, which is more than there is.
    TooLong(usize),
    Damaged,
}

/// Reads the record at the start of `bytes`, which has at least the length of a header.
fn record(bytes: &[u8]) -> Record {
    let length = HEADER + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
    match bytes.get(TYPE..length) {
        None => Record::TooLong(length),
        // Zeros are no record, even if their checksum matches.
        Some(content) if content[0] != 0 && matches(bytes, content) => Record::Intact(length),
        Some(_) => Record::Damaged,
    }
}

/// Whether the last log ends in a record that a crash tore off. It is damaged instead if its content matches the
/// checksum, so that only the length is wrong, or if an intact record follows.
fn is_torn(rest: &[u8]) -> bool {
    let starts = 1..rest.len().saturating_sub(HEADER);
    let mut followers = starts.map(|at| &rest[at..]).filter(|follower| follower[TYPE] != 0);
    !matches(rest, &rest[TYPE..])
        && !followers.any(|follower| matches!(record(follower), Record::Intact(_)))
}

/// Whether the checksum in `header` is that of `content`.
fn matches(header: &[u8], content: &[u8]) -> bool {
    let stored = u32::from_le_bytes([header[0], header[1], header[2], header[3]]);
    // RocksDB masks checksums, since it also computes checksums over data that contains some.
    stored == crc32c::crc32c(content).rotate_right(15).wrapping_add(0xa282_ead8)
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::store::{Batch, Column, Flush, Read as _, RocksOptions, RocksStore, Store as _};

    /// Writes rows of these sizes to a new store, one batch each, and returns its log.
    fn written(sizes: &[usize]) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap();
        let mut noise = StdRng::seed_from_u64(0);
        for (number, size) in sizes.iter().enumerate() {
            let value: Vec<u8> = (0..*size).map(|_| noise.random()).collect();
            let mut batch = Batch::default();
            batch.put(Column::Data, &number.to_be_bytes(), &value);
            store.write(&batch, Flush::Synced).unwrap();
        }
        drop(store);
        let mut logs = logs(&dir.path().join("store")).unwrap();
        logs.retain(|log| fs::metadata(log).unwrap().len() > 0);
        assert_eq!(logs.len(), 1);
        (dir, logs.remove(0))
    }

    fn count_rows(dir: &Path) -> usize {
        let store = RocksStore::open(dir, &RocksOptions::SMALL).unwrap();
        let mut rows = store.scan(Column::Data, &[], &[0xff]);
        let mut count = 0;
        while rows.next().unwrap().is_some() {
            count += 1;
        }
        count
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let (_dir, log) = written(&[0, 1, 30]);
        let bytes = fs::read(&log).unwrap();
        assert_eq!(damage_of(&log).unwrap(), None);
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                fs::write(&log, flipped).unwrap();
                assert!(damage_of(&log).unwrap().is_some(), "bit {bit} of byte {at}");
            }
        }
    }

    #[test]
    fn flipped_bits_in_a_log_of_several_blocks_are_detected() {
        let (_dir, log) = written(&[20_000, 40_000, 10, 90_000, 100, 7_000]);
        let bytes = fs::read(&log).unwrap();
        assert_eq!(damage_of(&log).unwrap(), None);
        for at in (0..bytes.len()).step_by(397) {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << (at % 8);
            fs::write(&log, flipped).unwrap();
            assert!(damage_of(&log).unwrap().is_some(), "byte {at}");
        }
    }

    #[test]
    fn a_truncated_log_is_not_damaged() {
        let (dir, log) = written(&[300, 40_000, 1, 200]);
        let bytes = fs::read(&log).unwrap();
        for length in (0..bytes.len()).rev().step_by(71) {
            fs::write(&log, &bytes[..length]).unwrap();
            assert_eq!(damage_of(&log).unwrap(), None, "cut to {length} bytes");
        }
        fs::write(&log, &bytes[..bytes.len() - 1]).unwrap();
        let error = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap_err();
        assert!(matches!(error, OpenError::LostWrites { .. }), "the last row was synced: {error}");
        fs::remove_file(RocksStore::state_file(dir.path())).unwrap();
        assert_eq!(count_rows(dir.path()), 3);
    }

    #[test]
    fn zeros_are_damage_except_at_the_end() {
        let (_dir, log) = written(&[300, 50_000, 1]);
        let bytes = fs::read(&log).unwrap();
        let mut longer = bytes.clone();
        longer.resize(bytes.len() + 50_000, 0);
        fs::write(&log, &longer).unwrap();
        assert_eq!(damage_of(&log).unwrap(), None);
        let mut hole = bytes;
        hole[4_096..BLOCK].fill(0);
        fs::write(&log, &hole).unwrap();
        assert!(damage_of(&log).unwrap().is_some());
    }

    #[test]
    fn a_store_with_a_damaged_log_is_not_opened_and_the_error_names_the_log() {
        let (dir, log) = written(&[300, 300, 300]);
        let mut bytes = fs::read(&log).unwrap();
        // The length of the first record: without the check, RocksDB opens a store without rows.
        bytes[5] ^= 0x40;
        fs::write(&log, bytes).unwrap();
        let error = RocksStore::open(dir.path(), &RocksOptions::SMALL).unwrap_err();
        let OpenError::Damaged { path, reason } = &error else { panic!("{error}") };
        assert_eq!(
            (path, reason.as_str()),
            (&log, "its record at byte 0 is not as it was written")
        );
    }
}
