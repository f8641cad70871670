//! With `KVS_PAUSES=1`, stops each node now and then for a moment, as a busy machine does.
//!
//! That reveals a test which waits for one node, and then assumes that another has got equally far.

use std::collections::BTreeSet;
use std::process::{self, Command};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;
use std::{env, fs, thread};

use rand::RngExt as _;
use rustix::process::{Pid, Signal, kill_process};

use super::Seed;

/// The longest pause. It is shorter than every timeout that a test relies on.
const LONGEST: Duration = Duration::from_millis(200);
/// The share of the nodes that pause at a time.
const SHARE: f64 = 0.25;
/// The variable that marks the processes of this test program. Nodes in the background inherit it, but are no children.
const MARK: &str = "PAUSED_BY";

/// The nodes that a test has stopped itself. They must not continue at the end of a pause, which holds this lock.
static FROZEN: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// Lets the nodes pause that this command starts, if pauses are turned on.
pub(super) fn include(command: &mut Command) {
    static ARE_ON: LazyLock<bool> =
        LazyLock::new(|| env::var_os("KVS_PAUSES").map(|_| thread::spawn(pause_nodes)).is_some());
    if *ARE_ON {
        command.env(MARK, process::id().to_string());
    }
}

/// Records a signal that a test is about to send.
pub(super) fn note(pid: i32, signal: Signal) {
    match signal {
        Signal::STOP => FROZEN.lock().unwrap().insert(pid),
        Signal::CONT => FROZEN.lock().unwrap().remove(&pid),
        _ => return,
    };
}

fn pause_nodes() {
    let mut random = Seed::choose().part(0);
    loop {
        let frozen = FROZEN.lock().unwrap();
        let chosen = nodes().filter(|pid| !frozen.contains(pid) && random.random_bool(SHARE));
        let chosen: Vec<Pid> = chosen.filter_map(Pid::from_raw).collect();
        // A node may have ended meanwhile.
        let send = |signal| chosen.iter().for_each(|pid| _ = kill_process(*pid, signal));
        send(Signal::STOP);
        thread::sleep(LONGEST.mul_f64(random.random()));
        send(Signal::CONT);
        drop(frozen);
        thread::sleep(LONGEST / 10);
    }
}

/// The marked processes that run `kvs run`.
fn nodes() -> impl Iterator<Item = i32> {
    let mark = format!("{MARK}={}", process::id());
    let is_node = move |pid: &i32| {
        let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        read("cmdline").split('\0').nth(1) == Some("run")
            && read("environ").split('\0').any(|variable| variable == mark)
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_node)
}
