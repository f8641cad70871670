//! A file system that is small enough to be filled.
//!
//! It is a tmpfs in a mount namespace of its own. The test runs itself again in there, so that the mount ends with that
//! process, however it ends.

use std::env;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A folder with the mount point. It is only set in the process within the namespace.
const INSIDE: &str = "KVS_SMALL_DISK";
/// The file that this process creates in the folder once the test has passed.
const PASSED: &str = "passed";

/// Runs `body` with a folder on a new disk of `mib` MiB. It must be all that the calling test does.
pub(crate) fn with(mib: u32, body: impl AsyncFnOnce(&Path)) {
    if let Some(folder) = env::var_os(INSIDE).map(PathBuf::from) {
        let disk = folder.join("disk");
        fs::create_dir(&disk).unwrap();
        mount(&disk, mib);
        tokio::runtime::Runtime::new().unwrap().block_on(body(&disk));
        fs::write(folder.join(PASSED), "").unwrap();
        return;
    }
    // Each test runs in a thread of its name.
    let test = std::thread::current().name().unwrap().to_owned();
    let folder = tempfile::tempdir().unwrap();
    let status = Command::new("unshare")
        .args(["--map-root-user", "--mount", "--kill-child", "--fork"])
        .arg(env::current_exe().unwrap())
        .args([&test, "--exact", "--include-ignored", "--nocapture"])
        .env(INSIDE, folder.path())
        .status()
        .expect("a small disk needs the program `unshare`");
    assert!(
        status.success(),
        "{test} failed, or cannot have a mount namespace; see the output above"
    );
    assert!(folder.path().join(PASSED).exists(), "{test} did not run on the small disk");
}

fn mount(folder: &Path, mib: u32) {
    let size = format!("size={mib}m");
    let status =
        Command::new("mount").args(["-t", "tmpfs", "-o", &size, "none"]).arg(folder).status();
    assert!(status.unwrap().success(), "a tmpfs cannot be mounted on {}", folder.display());
}

/// A file that takes up disk space. Deleted when dropped.
#[derive(Debug)]
pub(crate) struct Ballast {
    path: PathBuf,
    file: File,
}

impl Ballast {
    pub(crate) fn new(folder: &Path) -> Self {
        let path = folder.join("ballast");
        let file = OpenOptions::new().create(true).append(true).open(&path).unwrap();
        Self { path, file }
    }

    /// Grows until only about `leave` bytes are free.
    pub(crate) fn fill(&mut self, leave: u64) {
        loop {
            let stat = rustix::fs::fstatvfs(&self.file).unwrap();
            let free = (stat.f_bavail * stat.f_frsize).saturating_sub(leave);
            let step = usize::try_from(free.min(1 << 20)).unwrap();
            match self.file.write(&vec![0; step]) {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return,
                Err(error) => panic!("{}: {error}", self.path.display()),
            }
        }
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        // The disk is removed after the test anyway.
        let _ = fs::remove_file(&self.path);
    }
}
