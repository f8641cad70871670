//! Describes the machine on which results are measured.

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;

use crate::number::bytes;

/// Properties of a machine that affect results.
#[derive(Debug, Serialize)]
pub struct Machine {
    /// Model of the processor.
    pub cpu: String,
    /// Number of cores that this process may use.
    pub cores: usize,
    /// Amount of memory, with its unit.
    pub memory: String,
    /// Release of the kernel.
    pub kernel: String,
    /// Name of the distribution.
    pub system: String,
    /// Type and device of the file system with the servers' data.
    pub filesystem: String,
    /// Load average of the last minute.
    pub load_average: String,
}

impl Machine {
    /// Describes this machine, and the file system that contains `folder`.
    pub fn here(folder: &Path) -> Self {
        let read = |file| fs::read_to_string(file).unwrap_or_default();
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let folder = folder.canonicalize().unwrap_or_else(|_gone| folder.to_owned());
        Self {
            cpu: value_of(&read("/proc/cpuinfo"), "model name", ':'),
            cores,
            memory: memory(&read("/proc/meminfo")),
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            system: value_of(&read("/etc/os-release"), "PRETTY_NAME", '='),
            filesystem: filesystem_of(&read("/proc/self/mounts"), &folder),
            load_average: read("/proc/loadavg").split(' ').next().unwrap_or_default().to_owned(),
        }
    }
}

/// The value of `name` in lines of `name: value`.
fn value_of(text: &str, name: &str, mark: char) -> String {
    let found = text.lines().find_map(|line| {
        let (before, after) = line.split_once(mark)?;
        (before.trim() == name).then(|| after.trim().trim_matches('"').to_owned())
    });
    found.unwrap_or_else(|| "unknown".to_owned())
}

fn memory(meminfo: &str) -> String {
    bytes_in(meminfo, "MemTotal").map_or_else(|_missing| "unknown".to_owned(), bytes)
}

/// The innermost mount point applies; of two on the same folder, the later one.
fn filesystem_of(mounts: &str, folder: &Path) -> String {
    let holding = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        let (device, point, kind) = (fields.next()?, fields.next()?, fields.next()?);
        folder.starts_with(point).then(|| (point.len(), format!("{kind} on {device}")))
    });
    holding.max_by_key(|(length, _)| *length).map_or_else(|| "unknown".into(), |(_, kind)| kind)
}

/// Resident memory of a process in bytes.
pub fn resident_bytes(process: u32) -> Result<f64> {
    bytes_in(&status(process)?, "VmRSS")
}

/// The part of [`resident_bytes`] that is not mapped from files, such as the program.
pub fn anonymous_bytes(process: u32) -> Result<f64> {
    bytes_in(&status(process)?, "RssAnon")
}

/// The highest resident memory that a process has had, in bytes.
pub fn peak_resident_bytes(process: u32) -> Result<f64> {
    bytes_in(&status(process)?, "VmHWM")
}

fn status(process: u32) -> Result<String> {
    Ok(fs::read_to_string(format!("/proc/{process}/status"))?)
}

/// The size in a line of `/proc` such as `VmRSS: 12 kB`, whose unit stands for 1,024 bytes.
fn bytes_in(text: &str, name: &str) -> Result<f64> {
    let kibibytes = value_of(text, name, ':').trim_end_matches(" kB").parse::<f64>();
    Ok(kibibytes.with_context(|| format!("the system reports no {name}"))? * 1024.0)
}

/// Bytes that a process has written to disks.
pub fn written_bytes(process: u32) -> Result<f64> {
    let counters = fs::read_to_string(format!("/proc/{process}/io"))?;
    Ok(value_of(&counters, "write_bytes", ':').parse()?)
}

/// Processor time that a process has used, in all of its threads.
pub fn busy_time(process: u32) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    busy_time_in(&stat).with_context(|| format!("no processor time in {stat}"))
}

/// The sum of [`busy_time`] over several processes.
pub fn busy_time_of_all(processes: &[u32]) -> Result<Duration> {
    processes.iter().copied().map(busy_time).sum()
}

/// Fields 14 and 15, in hundredths of a second. Field 2 is a name in parentheses (`proc_pid_stat(5)`).
fn busy_time_in(stat: &str) -> Option<Duration> {
    let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    let ticks: Option<u64> = fields.map(|field| field.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(10 * ticks?))
}

/// Each watcher needs a socket, here and in its server, which inherits the limit.
pub fn raise_limit_of_open_files() -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}

/// Time of all cores since the machine started, in ticks.
#[derive(Debug, Clone, Copy)]
pub struct ProcessorTime {
    all: u64,
    /// What the host of a virtual machine gave to others while a core had work.
    stolen: u64,
}

impl ProcessorTime {
    pub fn now() -> Option<Self> {
        Self::parse(&fs::read_to_string("/proc/stat").ok()?)
    }

    /// Steal is the eighth field. Those after it are part of earlier ones (`proc_stat(5)`).
    fn parse(stat: &str) -> Option<Self> {
        let fields = stat.strip_prefix("cpu ")?.split_whitespace().take(8);
        let ticks: Vec<u64> = fields.map(|field| field.parse().ok()).collect::<Option<_>>()?;
        Some(Self { all: ticks.iter().sum(), stolen: *ticks.get(7)? })
    }

    /// The percentage of the time since `before` that was stolen.
    pub fn steal_since(self, before: Self) -> Option<u64> {
        let stolen = self.stolen.checked_sub(before.stolen)?;
        (100 * stolen).checked_div(self.all.checked_sub(before.all)?)
    }
}

/// First line of a command's output; nothing if the command fails.
pub fn first_line(program: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.lines().next().unwrap_or_default().trim().to_owned())
}

/// The commit that is checked out in the current folder, marked if files have changed since.
pub fn commit() -> String {
    let commit = first_line("git", &["describe", "--always", "--dirty", "--exclude=*"]);
    commit.unwrap_or_else(|| "unknown".to_owned())
}

/// Current date in UTC.
pub fn date() -> String {
    first_line("date", &["-u", "+%Y-%m-%d"]).unwrap_or_else(|| "unknown".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_is_described() {
        let machine = Machine::here(Path::new("."));
        assert!(machine.cores > 0);
        assert!(machine.memory.ends_with("iB"), "{}", machine.memory);
    }

    #[test]
    fn the_innermost_mount_applies() {
        let mounts = "/dev/vda / ext4 rw 0 0\ntmpfs /dev/shm tmpfs rw 0 0\n";
        assert_eq!(filesystem_of(mounts, Path::new("/dev/shm/x")), "tmpfs on tmpfs");
        assert_eq!(filesystem_of(mounts, Path::new("/root/x")), "ext4 on /dev/vda");
    }

    #[test]
    fn steal_is_a_share_of_the_time_between_two_readings() {
        let before = ProcessorTime::parse("cpu  10 0 10 70 0 0 0 10 5 0\ncpu0 1 2").unwrap();
        let after = ProcessorTime::parse("cpu  90 0 30 120 0 0 0 60 45 0\ncpu0 1 2").unwrap();
        assert_eq!(after.steal_since(before), Some(25));
        assert_eq!(after.steal_since(after), None);
    }

    #[test]
    fn busy_time_is_that_in_the_program_and_in_the_kernel() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 120 30 5 5 20 0 1";
        assert_eq!(busy_time_in(stat), Some(Duration::from_millis(1_500)));
    }

    #[test]
    fn sizes_are_found_by_name_and_converted_to_bytes() {
        let status = "Name:\tkvs\nVmHWM:\t    2048 kB\nVmRSS:\t       3 kB\n";
        let sizes = ["VmHWM", "VmRSS", "VmSwap"].map(|name| bytes_in(status, name).ok());
        assert_eq!(sizes, [Some(2_097_152.0), Some(3_072.0), None]);
    }

    #[test]
    fn this_process_has_memory() {
        assert!(resident_bytes(std::process::id()).is_ok_and(|bytes| bytes > 65_536.0));
    }

    #[test]
    fn a_missing_command_has_no_output() {
        assert_eq!(first_line("/nowhere/program", &[]), None);
    }
}
