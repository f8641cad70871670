//! Acknowledged writes. Each key has one writer, and its values are increasing numbers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of keys per writer. It is so high that seconds pass between two writes of a key: writes within the precision
/// of the nodes' clocks are concurrent.
const KEYS: usize = 128;

/// The writes of one key.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) name: String,
    /// The last number sent.
    pub(super) tried: AtomicU64,
    /// The last number acknowledged.
    pub(super) acknowledged: AtomicU64,
}

/// All keys.
#[derive(Clone, Debug, Default)]
pub(super) struct Ledger(pub(super) Vec<Arc<Entry>>);

impl Ledger {
    /// Keys of a writer. Missing ones are added.
    pub(super) fn of_writer(&mut self, prefix: &str, writer: u32) -> Vec<Arc<Entry>> {
        (0..KEYS).map(|key| self.entry(format!("{prefix}/w{writer}/k{key}"))).collect()
    }

    fn entry(&mut self, name: String) -> Arc<Entry> {
        if let Some(known) = self.0.iter().find(|entry| entry.name == name) {
            return known.clone();
        }
        let entry = Arc::new(Entry { name, ..Entry::default() });
        self.0.push(entry.clone());
        entry
    }
}

impl Entry {
    /// The next number to write.
    pub(super) fn next(&self) -> u64 {
        self.tried.fetch_add(1, Ordering::AcqRel) + 1
    }

    pub(super) fn acknowledge(&self, number: u64) {
        self.acknowledged.store(number, Ordering::Release);
    }

    /// Numbers that a node may have: from the last acknowledged to the last sent one.
    pub(super) fn allowed(&self) -> std::ops::RangeInclusive<u64> {
        self.acknowledged.load(Ordering::Acquire)..=self.tried.load(Ordering::Acquire)
    }
}
