//! Makes the allocator return freed memory at once, where memory matters more than speed.

use kvs_config::{SCARCE_MEMORY, Settings, Size};
use kvs_system::memory::allow_huge_pages;

use super::with_run;

/// The `block_cache` that `kvs edge join` sets.
const SMALL_CACHE: Size = Size::mib(8);

/// A node would take 12 MiB in huge pages before it has read its settings. Other commands leave them alone, since the programs
/// that they start would inherit the ban.
pub fn start_without_huge_pages() {
    if with_run(std::env::args_os().collect()).get(1).is_some_and(|command| command == "run") {
        allow_huge_pages(false);
    }
}

/// While large values are imported, the freed memory that the allocator keeps is about 70 MiB in the node and 40 MiB in the
/// command, which ends a container of 256 MiB. Returning it at once makes such an import a fifth slower.
pub fn fit_to_limit() {
    if kvs_system::memory::limit().is_some_and(|limit| limit < SCARCE_MEMORY) {
        kvs_allocator::return_memory_at_once();
    }
}

/// An edge with small caches would keep as much freed memory from its first copy as it uses.
pub(super) fn fit_to_node(settings: &Settings) {
    if settings.edge_file.is_some() && settings.block_cache <= SMALL_CACHE {
        kvs_allocator::share_pages();
        kvs_allocator::return_large_blocks();
        kvs_allocator::return_memory_at_once();
    }
    if kvs_allocator::returns_memory_at_once() {
        tracing::info!("freed memory is returned to the system at once");
    }
}
