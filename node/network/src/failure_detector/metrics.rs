//! Metrics of datagrams between nodes.

use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::seal::OpenError;

/// Bytes are those of datagrams, without IP and UDP headers.
#[derive(Debug, Default)]
pub struct GossipMetrics {
    pub datagrams_in: AtomicU64,
    pub bytes_in: AtomicU64,
    pub datagrams_out: AtomicU64,
    pub bytes_out: AtomicU64,
    /// Datagrams that the system did not send.
    pub unsent: AtomicU64,
    /// By [`DropReason`].
    dropped: [AtomicU64; DropReason::ALL.len()],
}

kvs_core::named! {
    /// Why a received datagram was dropped. Metrics have these names.
    DropReason {
        /// See [`OpenError::TooShort`].
        TooShort = "too-short",
        /// See [`OpenError::UnknownVersion`].
        UnknownVersion = "unknown-version",
        /// See [`OpenError::UnknownKey`].
        UnknownKey = "unknown-key",
        /// See [`OpenError::Forged`].
        Forged = "forged",
        /// See [`OpenError::Replayed`].
        Replayed = "replayed",
        /// Its seal is valid, but its content is not.
        Malformed = "malformed",
    }
}

impl From<OpenError> for DropReason {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::TooShort(_) => Self::TooShort,
            OpenError::UnknownVersion(_) => Self::UnknownVersion,
            OpenError::UnknownKey(_) => Self::UnknownKey,
            OpenError::Forged => Self::Forged,
            OpenError::Replayed { .. } => Self::Replayed,
        }
    }
}

impl GossipMetrics {
    pub fn datagrams_dropped(&self, reason: DropReason) -> u64 {
        self.dropped[reason as usize].load(Ordering::Relaxed)
    }

    pub(super) fn received(&self, bytes: usize) {
        self.datagrams_in.fetch_add(1, Ordering::Relaxed);
        self.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn sent(&self, bytes: usize) {
        self.datagrams_out.fetch_add(1, Ordering::Relaxed);
        self.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn dropped(&self, reason: DropReason) {
        self.dropped[reason as usize].fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_has_a_counter_of_its_own() {
        for (at, reason) in DropReason::ALL.into_iter().enumerate() {
            assert_eq!(reason as usize, at);
        }
    }
}
