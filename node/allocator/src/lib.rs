//! Sets options of mimalloc while the program runs. This is the only crate with unsafe code.
//!
//! An option that a person has set by its variable, such as `MIMALLOC_PURGE_DELAY`, stays as it is.

use std::ffi::c_long;

use libmimalloc_sys as _;

/// The positions in `mi_option_e` of `mimalloc.h`.
#[derive(Clone, Copy)]
#[repr(C)]
enum Setting {
    /// The milliseconds for which freed memory is kept, to use it again. An idle process keeps it for longer.
    PurgeDelay = 15,
    /// A thread looks for its empty pages after so many slow allocations.
    GenericCollect = 34,
    /// Whether any thread that frees a part of an abandoned page can use that page.
    PageReclaimOnFree = 35,
    /// How many full pages a thread keeps for itself. Each thread reads this when it starts.
    PageFullRetain = 36,
}

// SAFETY: These are the signatures of `mimalloc.h`, and they take no pointers. An option is one aligned word that only tunes
// the allocator, so another thread may see either its old or its new value.
#[expect(unsafe_code, reason = "mimalloc has no safe interface for its options")]
unsafe extern "C" {
    safe fn mi_option_get(option: Setting) -> c_long;
    safe fn mi_option_set_default(option: Setting, value: c_long);
    safe fn mi_collect(force: bool);
}

/// Returns freed memory to the system without a delay, beginning with what is free now.
pub fn return_memory_at_once() {
    mi_collect(true);
    mi_option_set_default(Setting::PurgeDelay, 0);
}

#[must_use]
pub fn returns_memory_at_once() -> bool {
    mi_option_get(Setting::PurgeDelay) == 0
}

/// Keeps threads from holding on to pages that others could use.
pub fn share_pages() {
    mi_option_set_default(Setting::GenericCollect, 100);
    mi_option_set_default(Setting::PageReclaimOnFree, 1);
    mi_option_set_default(Setting::PageFullRetain, 0);
}

/// With the GNU C library, RocksDB does not use mimalloc. That library raises the size from which it returns blocks whenever
/// a large one is freed, as when a store is closed. This sets it back to its first value.
///
/// In the program of a release, mimalloc replaces that allocator. Naming `mallopt` there would link both, which fails.
pub fn return_large_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu", not(static_program)))]
    {
        use std::ffi::c_int;

        const M_TRIM_THRESHOLD: c_int = -1;
        const M_MMAP_THRESHOLD: c_int = -3;
        // SAFETY: This is the signature of `malloc.h`. The function takes no pointers, and locks the heap.
        #[expect(unsafe_code, reason = "the C library has no safe interface for its options")]
        unsafe extern "C" {
            safe fn mallopt(option: c_int, value: c_int) -> c_int;
        }
        for option in [M_TRIM_THRESHOLD, M_MMAP_THRESHOLD] {
            mallopt(option, 128 << 10);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Setting::{GenericCollect, PageFullRetain, PageReclaimOnFree, PurgeDelay};
    use super::*;

    #[test]
    fn the_options_have_their_documented_defaults_until_they_are_set() {
        let values = || {
            [PurgeDelay, GenericCollect, PageReclaimOnFree, PageFullRetain]
                .map(|option| mi_option_get(option))
        };
        assert_eq!(values(), [1_000, 10_000, 0, 2]);
        return_memory_at_once();
        share_pages();
        return_large_blocks();
        assert_eq!(values(), [0, 100, 1, 0]);
    }
}
