//! Limits the memory of a group of writes.
//!
//! A write reads the version that it replaces, and copies it to the history. So a small request, such as a batch of
//! deletes, can move any amount of data. Such a group is committed in several parts, each as durable as the whole.

use kvs_core::Command;

use super::{Group, Write};

/// A part ends once it has read this many bytes of stored versions.
const PART_BYTES: usize = 4 << 20;

impl Group<'_> {
    pub(super) const fn is_full(&self) -> bool {
        self.loaded_bytes >= PART_BYTES
    }

    /// Whether the next write belongs to this part. System records that are written together stay together.
    pub(super) fn takes(&self, write: &Write) -> bool {
        !self.is_full() || write.record.key.is_system() || self.is_history(write)
    }

    /// Whether a peer has sent a later version of the record in this part. In another part, the write would count as a
    /// conflict with that version.
    fn is_history(&self, write: &Write) -> bool {
        let Command::Merge(version) = &write.command else { return false };
        let current = self.overlay.get(&write.record.encode()).and_then(Option::as_ref);
        current.and_then(|current| current.last_received).is_some_and(|last| version.rank() <= last)
    }
}
