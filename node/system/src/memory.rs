//! How the process takes memory from the system.

use kvs_config::{Settings, Size};

/// Whoever sets a cache this small wants a small process.
const SMALL_CACHE: Size = Size::mib(16);

/// The allocator asks for huge pages, which cost even an empty node 20 MiB. A small node does without them.
pub fn fit_to(settings: &Settings) {
    if settings.block_cache <= SMALL_CACHE {
        // If the system refuses, the node only needs more memory.
        #[cfg(target_os = "linux")]
        let _ = rustix::thread::disable_transparent_huge_pages(true);
    }
}
