//! How the process takes memory from the system, and how much it has.
//!
//! The allocator asks for huge pages. They make a busy node some percent faster, but it then takes and keeps memory in pieces
//! of 2 MiB. That doubles the size of an empty node, and adds half to one whose caches are full. So a node gets them only
//! while it has memory to spare.

mod limit;

use std::fs;
use std::ops::Range;
use std::time::Duration;

use kvs_config::Settings;

pub use self::limit::limit;

/// From this size on, what huge pages waste is a small part.
const GROWN_BYTES: u64 = 80 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Does without huge pages. The returned task allows them while the size of the process suits them.
pub fn fit_to(settings: &Settings) -> impl Future<Output = ()> + use<> {
    allow_huge_pages(false);
    let sizes = sizes_for_huge_pages(settings);
    async move {
        if sizes.is_empty() {
            return;
        }
        loop {
            allow_huge_pages(resident_bytes().is_some_and(|bytes| sizes.contains(&bytes)));
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// They end at half of what the caches may take, so that the growth of these fills the pages that are already taken.
fn sizes_for_huge_pages(settings: &Settings) -> Range<u64> {
    let caches = settings.block_cache.as_bytes() + settings.write_buffer.as_bytes();
    GROWN_BYTES..caches / 2
}

/// Child processes inherit this.
pub fn allow_huge_pages(is_allowed: bool) {
    cfg_select! {
        target_os = "linux" => {
            use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
            /// Whoever has started the process may have ruled them out.
            static WERE_DISABLED: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
            let were_disabled = WERE_DISABLED.get_or_init(|| transparent_huge_pages_are_disabled() == Ok(true));
            // If the system refuses, the node only needs more memory or time.
            let _ = disable_transparent_huge_pages(*were_disabled || !is_allowed);
        }
        _ => {
            let _ = is_allowed;
        }
    }
}

/// The limit of `ulimit -v`, if there is one.
pub fn address_space() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::As).current
}

/// The resident memory of this process, where the system reports it.
pub fn resident_bytes() -> Option<u64> {
    parse_size(&fs::read_to_string("/proc/self/status").ok()?, "VmRSS:")
}

/// A line such as `VmRSS:     1234 kB` (see `proc_pid_status(5)`); the unit is 1,024 bytes.
fn parse_size(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes * 1_024)
}

#[cfg(test)]
mod tests {
    use kvs_config::Size;

    use super::*;

    #[test]
    fn huge_pages_are_for_nodes_that_have_grown_and_have_memory_to_spare() {
        let sizes = sizes_for_huge_pages(&Settings::default());
        let are_allowed = [50, 150, 300].map(|mebibytes| sizes.contains(&(mebibytes << 20)));
        assert_eq!(are_allowed, [false, true, false]);
        let small = Settings { block_cache: Size::mib(16), ..Settings::default() };
        assert!(sizes_for_huge_pages(&small).is_empty());
    }

    #[test]
    fn resident_memory_is_parsed_from_the_process_status() {
        assert_eq!(
            parse_size("Name:\tkvs\nVmRSS:\t    1234 kB\nThreads:\t3\n", "VmRSS:"),
            Some(1234 * 1024)
        );
        assert_eq!(parse_size("Name:\tkvs\n", "VmRSS:"), None);
    }
}
