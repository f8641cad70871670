//! How the process takes memory from the system, and how much it has.
//!
//! The allocator asks for huge pages. They make a busy node a few percent faster, but it then takes and keeps memory in pieces
//! of 2 MiB, and the kernel goes on merging small pages while the node is idle. That doubles the size of a node with few keys,
//! so a node does without them.

mod limit;

use std::fs;

pub use self::limit::limit;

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
    use super::*;

    #[test]
    fn resident_memory_is_parsed_from_the_process_status() {
        assert_eq!(
            parse_size("Name:\tkvs\nVmRSS:\t    1234 kB\nThreads:\t3\n", "VmRSS:"),
            Some(1234 * 1024)
        );
        assert_eq!(parse_size("Name:\tkvs\n", "VmRSS:"), None);
    }
}
