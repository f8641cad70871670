//! How the process takes memory from the system, and how much it has.
//!
//! The allocator asks for huge pages. They make a busy node some percent faster, but each thread then takes its memory in
//! pieces of 2 MiB, which doubles the size of an empty node. So a node gets them only once it has grown.

use std::fs;
use std::time::Duration;

use kvs_config::{Settings, Size};

/// Whoever sets a cache this small wants a small process.
const SMALL_CACHE: Size = Size::mib(16);
/// From this size on, what huge pages waste is a small part.
const GROWN_BYTES: u64 = 80 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Does without huge pages. The returned task allows them again once the process has grown.
pub fn fit_to(settings: &Settings) -> impl Future<Output = ()> + use<> {
    allow_huge_pages(false);
    let stays_small = settings.block_cache <= SMALL_CACHE;
    async move {
        if stays_small {
            return;
        }
        while resident_bytes().is_some_and(|bytes| bytes < GROWN_BYTES) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        allow_huge_pages(true);
    }
}

fn allow_huge_pages(is_allowed: bool) {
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

/// The resident memory of this process, where the system reports it.
pub fn resident_bytes() -> Option<u64> {
    parse_resident(&fs::read_to_string("/proc/self/status").ok()?)
}

/// The line `VmRSS:     1234 kB` (see `proc_pid_status(5)`); the unit is 1,024 bytes.
fn parse_resident(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes * 1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_parsed_from_the_process_status() {
        assert_eq!(
            parse_resident("Name:\tkvs\nVmRSS:\t    1234 kB\nThreads:\t3\n"),
            Some(1234 * 1024)
        );
        assert_eq!(parse_resident("Name:\tkvs\n"), None);
    }
}
