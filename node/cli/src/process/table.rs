//! The processes of this machine, as `/proc` lists them on Linux.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, getpid};

/// Programs that postpone the trap for a signal until their foreground command has ended.
const SHELLS: [&str; 8] = ["sh", "ash", "bash", "busybox", "dash", "ksh", "mksh", "zsh"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: Pid,
    /// `None` if it is in another PID namespace. The same goes for the group.
    pub(super) parent: Option<Pid>,
    pub(super) group: Option<Pid>,
    /// Clock ticks since the boot. They distinguish processes that had the same id.
    pub(super) started: u64,
    /// A bit for each signal that it ignores.
    ignored: u64,
    /// A bit for each signal that it catches or blocks.
    handled: u64,
}

impl Process {
    /// Parses `/proc/PID/stat`. The fields have their numbers of `proc_pid_stat(5)`.
    fn parse(stat: &str) -> Option<Self> {
        // The second field is the name of the program, which may contain spaces and parentheses.
        let (pid, rest) = stat.split_once(" (")?;
        let fields: Vec<&str> = rest.rsplit_once(") ")?.1.split(' ').collect();
        let id = |text: &str| Pid::from_raw(text.parse().ok().filter(|id| *id > 0)?);
        let field = |number: usize| fields.get(number - 3).copied();
        let count = |number: usize| field(number)?.parse::<u64>().ok();
        Some(Self {
            pid: id(pid)?,
            parent: id(field(4)?),
            group: id(field(5)?),
            started: count(22)?,
            ignored: count(33)?,
            handled: count(32)? | count(34)?,
        })
    }

    fn read(folder: &Path) -> Option<Self> {
        Self::parse(&String::from_utf8_lossy(&fs::read(folder.join("stat")).ok()?))
    }

    pub(super) fn own() -> Option<Self> {
        Self::read(Path::new("/proc/self"))
    }

    /// Its present state, unless it is gone.
    pub(super) fn current(&self) -> Option<Self> {
        Self::read(&self.folder()).filter(|current| current.started == self.started)
    }

    fn folder(&self) -> PathBuf {
        format!("/proc/{}", self.pid.as_raw_pid()).into()
    }

    pub(super) const fn ignores(&self, signal: Signal) -> bool {
        self.ignored & bit(signal) != 0
    }

    pub(super) fn handles(&self, signal: Signal) -> bool {
        // During `sigwait`, the awaited signals count neither as blocked nor as caught.
        let place = || fs::read_to_string(self.folder().join("wchan"));
        self.handled & bit(signal) != 0 || place().is_ok_and(|place| place.contains("sigtimedwait"))
    }

    /// Whether `parent` is a shell that waits for this process. A shell gives its background jobs another standard input and
    /// makes them ignore SIGINT, or else puts them into process groups of their own.
    fn is_foreground_of(&self, parent: &Self) -> bool {
        let link = |process: &Self, name| fs::read_link(process.folder().join(name)).ok();
        let is_shell = |program: PathBuf| SHELLS.iter().any(|shell| program.ends_with(shell));
        self.group == parent.group
            && !self.ignores(Signal::INT)
            && link(parent, "exe").is_some_and(is_shell)
            && link(self, "fd/0") == link(parent, "fd/0")
    }
}

const fn bit(signal: Signal) -> u64 {
    1 << (signal.as_raw() - 1)
}

/// Whether processes can be listed. A `/proc` of another PID namespace has ids that mean other processes here.
pub(super) fn exists() -> bool {
    let own = getpid().as_raw_pid().to_string();
    cfg!(target_os = "linux")
        && fs::read_link("/proc/self").is_ok_and(|link| link == Path::new(&own))
}

/// All processes, including zombies. The list is empty unless [`exists`].
pub(super) fn all() -> Vec<Process> {
    let folder = exists().then(|| fs::read_dir("/proc").ok()).flatten();
    let read = |entry: fs::DirEntry| {
        entry.file_name().to_str()?.parse::<u32>().ok()?;
        Process::read(&entry.path())
    };
    folder.into_iter().flatten().flatten().filter_map(read).collect()
}

/// The descendants of `root`. A process that is not `is_included` is omitted with its own descendants.
pub(super) fn below(
    all: &[Process],
    root: Pid,
    mut is_included: impl FnMut(&Process) -> bool,
) -> Vec<Process> {
    let mut children: HashMap<Option<Pid>, Vec<Process>> = HashMap::new();
    for process in all {
        children.entry(process.parent).or_default().push(*process);
    }
    let (mut found, mut parents) = (Vec::new(), vec![root]);
    while let Some(parent) = parents.pop() {
        let included = children.remove(&Some(parent)).unwrap_or_default();
        for child in included.into_iter().filter(&mut is_included) {
            parents.push(child.pid);
            found.push(child);
        }
    }
    found
}

/// The processes that handle a signal, unless one of their ancestors in the list does. A server decides itself what its
/// workers get.
pub(super) fn first_handlers(processes: &[Process], signal: Signal) -> Vec<Pid> {
    let listed: HashSet<Pid> = processes.iter().map(|process| process.pid).collect();
    let parents = processes.iter().filter_map(|process| process.parent);
    let roots: HashSet<Pid> = parents.filter(|parent| !listed.contains(parent)).collect();
    let mut handlers = Vec::new();
    for root in roots {
        below(processes, root, |process| {
            let handles = process.handles(signal);
            handlers.extend(handles.then_some(process.pid));
            !handles
        });
    }
    handlers
}

/// The processes that SIGTERM must reach to end the children of this process that are `is_root`. One that handles the signal
/// is in charge of its own children, except for a shell with its foreground command.
pub(super) fn to_terminate(
    processes: &[Process],
    is_root: impl Fn(&Process) -> bool,
) -> Vec<Process> {
    let by_id: HashMap<_, _> =
        processes.iter().map(|process| (Some(process.pid), process)).collect();
    below(processes, getpid(), |process| match by_id.get(&process.parent) {
        Some(parent) => !parent.handles(Signal::TERM) || process.is_foreground_of(parent),
        None => is_root(process),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_name_of_a_program_cannot_change_the_other_fields(name in "[ ()a-z0-9\n]{0,15}") {
            let fields: Vec<String> = (4..=52).map(|number| number.to_string()).collect();
            let parsed = Process::parse(&format!("1 ({name}) S {}\n", fields.join(" ")));
            let (parent, group) = (Pid::from_raw(4), Pid::from_raw(5));
            let expected =
                Process { pid: Pid::INIT, parent, group, started: 22, ignored: 33, handled: 34 };
            prop_assert_eq!(parsed, Some(expected));
        }

        #[test]
        fn a_line_with_too_few_fields_is_no_process(line in "-?[0-9]{0,12} \\(.{0,9}\\)( -?[0-9]{1,22}){0,31}") {
            prop_assert_eq!(Process::parse(&line), None);
        }
    }
}
