//! Runs the program.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use super::{Process, pauses};

/// The path of the program under test.
pub(crate) const KVS: &str = env!("CARGO_BIN_EXE_kvs");

/// The program of the last release. A test that needs it has `last_release` in its path, and no other test does.
///
/// The path is absolute, since each node runs in a folder of its own.
pub(crate) fn last_release() -> PathBuf {
    let path = std::env::var_os("KVS_RELEASED").and_then(|path| std::fs::canonicalize(path).ok());
    path.expect("KVS_RELEASED must name the program of `scripts/released-program`")
}

pub(crate) fn kvs() -> Command {
    command(KVS)
}

/// A command without the `KVS…` variables of whoever runs the tests, since these are settings. It does not notice if
/// the tests run in a pod, and uses no colour.
pub(super) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    let names = std::env::vars_os().map(|(name, _)| name);
    for name in names.filter(|name| name.to_string_lossy().starts_with("KVS")) {
        command.env_remove(name);
    }
    command.env_remove("KUBERNETES_SERVICE_HOST").env("NO_COLOR", "1");
    pauses::include(&mut command);
    command
}

/// Runs `kvs import` with an export of a node.
pub(crate) fn import(file: &Path, node: &Process) {
    let output = kvs().arg("import").arg(file).args(["--server", &node.url()]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Sends a signal to a process that the test started.
pub(crate) fn signal(pid: i32, signal: Signal) {
    pauses::note(pid, signal);
    kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
}
