//! Fits the caches and buffers of a node to the memory that it may use.

use crate::{load::Effective, quantity::Size, settings::Settings, source::Origin};

const MIB: u64 = 1 << 20;
/// The size of a leaf of the digest tree, with its share of the branches.
const LEAF_BYTES: u64 = 22;
/// What an empty node needs beside its digest tree.
const PROGRAM_BYTES: u64 = 24 * MIB;
/// What the program and a few large requests need, together with a command such as `kvs export` in the same container.
const RESERVED_BYTES: u64 = 128 * MIB;
/// The leaves of the smaller digest tree.
const FEW_LEAVES: u32 = 65_536;

/// Below this limit, in bytes, memory matters more than speed.
pub const SCARCE_MEMORY: u64 = 1_024 * MIB;

impl Settings {
    /// The memory of a node whose caches and buffers are full, without requests and without the indexes of its keys.
    pub fn memory(&self) -> u64 {
        let sizes = [self.block_cache, self.write_buffer, self.queue_size];
        PROGRAM_BYTES + self.digest_bytes() + sizes.map(Size::as_bytes).iter().sum::<u64>()
    }

    fn digest_bytes(&self) -> u64 {
        u64::from(self.digest_leaves) * LEAF_BYTES
    }
}

impl Effective {
    /// Lowers the defaults of `block_cache`, `write_buffer` and `queue_size` in equal proportion, so that all three and the
    /// digest tree take three fifths of what `limit` leaves beyond a reserve of 128 MiB. The rest is for what grows with them
    /// and with the store: indexes, compactions and the allocator's gaps. With a larger cache, large uploads get a node of
    /// 256 MiB killed. Where memory is scarce, the default digest tree is the small one.
    ///
    /// No default grows with the limit, which in Kubernetes is often far above the memory that is reserved for a pod.
    pub fn fit_to_memory(&mut self, limit: u64) {
        let [has_default_tree, is_default @ ..] =
            ["digest_leaves", "block_cache", "write_buffer", "queue_size"]
                .map(|name| *self.origin(name) == Origin::Default);
        let settings = &mut self.settings;
        if has_default_tree && limit < SCARCE_MEMORY {
            settings.digest_leaves = FEW_LEAVES;
        }
        let spare = limit.saturating_sub(RESERVED_BYTES);
        let mut room = (spare / 5 * 3).saturating_sub(settings.digest_bytes());
        let usual = Settings::default();
        // Each with its default, and the least that it gets.
        let sizes = [
            (&mut settings.block_cache, usual.block_cache, Size::mib(8)),
            (&mut settings.write_buffer, usual.write_buffer, Size::mib(4)),
            (&mut settings.queue_size, usual.queue_size, settings.limits.batch_size),
        ];
        let mut defaults = Vec::new();
        for ((size, usual, least), is_default) in sizes.into_iter().zip(is_default) {
            if is_default {
                defaults.push((size, least));
            } else {
                // Whoever gives most of a large limit to the cache does not want the smallest buffers for it.
                room = room.saturating_sub(size.as_bytes().min(usual.as_bytes()));
            }
        }
        let wanted: u64 = defaults.iter().map(|(size, _)| size.as_bytes()).sum();
        if room >= wanted {
            return;
        }
        for (size, least) in defaults {
            *size = mebibytes(size.as_bytes() / MIB * room / wanted * MIB).max(least);
        }
    }
}

/// Rounds down to whole mebibytes.
fn mebibytes(bytes: u64) -> Size {
    Size::mib(u16::try_from(bytes / MIB).unwrap_or(u16::MAX))
}
