//! Namespaces in which a test may mount file systems without being root.
//!
//! The test runs itself again in there, so that its mounts end with that process, however it ends.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// A temporary folder. It is only set in the process within the namespace.
const INSIDE: &str = "KVS_IN_NAMESPACE";
/// The file that this process creates in the folder once the test has passed.
const PASSED: &str = "passed";

/// Runs `body` with a temporary folder in a mount namespace, and in those that further `options` of `unshare` name. It
/// must be all that the calling test does.
pub(crate) fn run(options: &[&str], body: impl FnOnce(&Path)) {
    if let Some(folder) = env::var_os(INSIDE).map(PathBuf::from) {
        body(&folder);
        fs::write(folder.join(PASSED), "").unwrap();
        return;
    }
    // Each test runs in a thread of its name.
    let test = std::thread::current().name().unwrap().to_owned();
    let folder = tempfile::tempdir().unwrap();
    let status = Command::new("unshare")
        .args(["--map-root-user", "--mount", "--kill-child", "--fork"])
        .args(options)
        .arg(env::current_exe().unwrap())
        .args([&test, "--exact", "--include-ignored", "--nocapture"])
        .env(INSIDE, folder.path())
        .status()
        .expect("a mount namespace needs the program `unshare`");
    assert!(
        status.success(),
        "{test} failed, or cannot have a mount namespace; see the output above"
    );
    assert!(folder.path().join(PASSED).exists(), "{test} did not run in the namespace");
}

/// Mounts an empty file system of `mib` MiB. Call it only within [`run`].
pub(crate) fn mount_tmpfs(folder: &Path, mib: u32) {
    let size = format!("size={mib}m");
    let status =
        Command::new("mount").args(["-t", "tmpfs", "-o", &size, "none"]).arg(folder).status();
    assert!(status.unwrap().success(), "a tmpfs cannot be mounted on {}", folder.display());
}
