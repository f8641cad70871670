//! A command that runs in the background, with its messages in a file, and the events of the programs that it starts.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use crate::support::{KVS, Machine, wait};

/// Runs a command as process 1 of a container.
pub(super) const AS_INIT: [&str; 6] =
    ["unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];

pub(super) struct Running {
    child: Child,
    log: NamedTempFile,
    /// The bytes of the log that [`Self::wait_for`] has passed.
    seen: usize,
}

impl Running {
    pub(super) fn new(machine: &Machine, url: &str, arguments: &[&str]) -> Self {
        Self::through(&[], Stdio::null(), machine, url, arguments)
    }

    /// `launcher` is a command that runs `kvs`.
    pub(super) fn through(
        launcher: &[&str],
        input: Stdio,
        machine: &Machine,
        url: &str,
        arguments: &[&str],
    ) -> Self {
        let words = [launcher, &[KVS], arguments].concat();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).current_dir(machine.path("")).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap()).env("KVS_SERVER", url);
        let log = NamedTempFile::new().unwrap();
        let output = || File::options().append(true).open(log.path()).unwrap();
        let child = command.stdin(input).stdout(output()).stderr(output()).spawn().unwrap();
        Self { child, log, seen: 0 }
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap()
    }

    /// Waits for a text after the one that was awaited last.
    pub(super) fn wait_for(&mut self, text: &str) {
        self.seen += wait::block_until(text, || self.log()[self.seen..].find(text)) + text.len();
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
    }

    /// The children of a process, including zombies.
    pub(super) fn children_of(parent: Pid) -> Vec<Pid> {
        let parent = format!("\nPPid:\t{}\n", parent.as_raw_pid());
        let child = |entry: fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let status = fs::read_to_string(entry.path().join("status")).ok()?;
            status.contains(&parent).then_some(pid)
        };
        fs::read_dir("/proc").unwrap().flatten().filter_map(child).collect()
    }

    pub(super) fn exit_code(&mut self) -> Option<i32> {
        wait::block_until("the command ends", || self.child.try_wait().unwrap()).code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // This fails if it has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("=== output of the command:\n{}", self.log());
        }
    }
}

/// The words of a file, which is empty if it is missing.
pub(super) fn words(machine: &Machine, file: &str) -> String {
    let text = fs::read_to_string(machine.path(file)).unwrap_or_default();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Waits until the file `events` ends with these words, and returns all of its words.
pub(super) fn events_until(machine: &Machine, end: &str) -> String {
    wait::block_until(&format!("the events end with {end}"), || {
        let events = words(machine, "events");
        if events.ends_with(end) { Ok(events) } else { Err(events) }
    })
}

/// A server with a slow shutdown. It also ends when the folder of its test is removed.
pub(super) const SERVER: &str = r#"
say() { echo "$1$VALUE" >> events; }
trap 'say term; sleep 0.3; say saved; exit 4' TERM
trap 'say int; sleep 0.3; say saved; exit 4' INT
trap 'say hup' HUP
say up
while [ -e server.sh ]; do sleep 0.05; done
"#;
