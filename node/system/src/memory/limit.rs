//! How much memory the process may use.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

use super::parse_size;

/// The least of the machine's memory and the limits of the process's control groups, which containers and systemd's
/// `MemoryMax` set. `None` on other systems than Linux. It is read once, since caches keep their size while a node runs.
pub fn limit() -> Option<u64> {
    static LIMIT: OnceLock<Option<u64>> = OnceLock::new();
    *LIMIT.get_or_init(|| limit_in(|path| fs::read_to_string(path).ok()))
}

fn limit_in(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| parse_size(&text, "MemTotal:"));
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    // Lines have the form `ID:CONTROLLERS:PATH`, without controllers in version 2 (see `cgroups(7)`).
    let limits = groups.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        // The limits of all ancestors apply. A container may have its own group at the root, although the path is that of
        // the host. A group without a limit has the text `max`, or a huge number.
        let files = Path::new(group).ancestors().map(|at| Path::new(mount).join(at).join(file));
        files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()).min()
    });
    limits.chain(machine).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_with(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let system = [("/proc/self/cgroup", groups), ("/proc/meminfo", "MemTotal:  1000 kB\n")];
        limit_in(|path| {
            let found = system.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn the_limit_of_a_container_is_found_with_both_versions_of_control_groups() {
        assert_eq!(limit_with("0::/\n", &[("/sys/fs/cgroup/memory.max", "300\n")]), Some(300));
        let at_root = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "200\n")];
        assert_eq!(limit_with("5:cpu:/a\n4:memory:/kubepods/a:b\n0::/\n", &at_root), Some(200));
    }

    #[test]
    fn the_least_limit_of_a_service_its_slice_and_the_machine_applies() {
        let limit = |service, slice| {
            let files = [
                ("/sys/fs/cgroup/system.slice/kvs.service/memory.max", service),
                ("/sys/fs/cgroup/system.slice/memory.max", slice),
            ];
            limit_with("0::/system.slice/kvs.service\n", &files)
        };
        assert_eq!(limit("500", "max"), Some(500));
        assert_eq!(limit("500", "400"), Some(400));
        assert_eq!(limit("max", "9223372036854771712"), Some(1_024_000));
        assert_eq!(limit_in(|_| None), None);
    }
}
