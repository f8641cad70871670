//! The disk of one node, which can fail and whose power can be cut. A library in the node's process simulates it
//! (`node/tests/power/`), so it needs no root and affects no other process.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Home;

/// A fault of a whole disk. Reads succeed during all but the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    /// Three quarters of the `disk_reserve` of a [`Home`] are free, so a node accepts only deletes.
    Full,
    /// No byte is free, and writes fail.
    Exhausted,
    ReadOnly,
    /// Each sync takes 300 ms longer. A node still makes progress.
    Slow,
    /// Writes and syncs block until the fault ends.
    Hung,
    /// Reads of tables fail.
    Unreadable,
}

#[derive(Debug)]
pub(crate) struct Disk {
    /// A library that is loaded into the node.
    shim: PathBuf,
    data: PathBuf,
    state: PathBuf,
}

impl Disk {
    /// Controls the data directory of `home`. The library is built on first use.
    pub(crate) fn of(home: &Home) -> Self {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/power/build");
        let built = Command::new(script).output().unwrap();
        let error = String::from_utf8_lossy(&built.stderr);
        assert!(built.status.success(), "the simulated disk cannot be built: {error}");
        let shim = PathBuf::from(String::from_utf8(built.stdout).unwrap().trim());
        let state = home.folder().join("power");
        fs::create_dir(&state).unwrap();
        Self { shim, data: home.data(), state }
    }

    /// A copy of `home` whose nodes load the library.
    pub(crate) fn connect(&self, home: &Home) -> Home {
        home.with_variables(vec![
            ("LD_PRELOAD", self.shim.clone()),
            ("KVS_POWER_DIR", self.data.clone()),
            ("KVS_POWER_STATE", self.state.clone()),
            ("KVS_POWER_SPACE", "simulated".into()),
        ])
    }

    /// Begins a fault, which lasts until [`Self::heal`], also across restarts of the node.
    pub(crate) fn inject(&self, fault: DiskFault) {
        let name = match fault {
            DiskFault::Full => "full",
            DiskFault::Exhausted => "exhausted",
            DiskFault::ReadOnly => "read-only",
            DiskFault::Slow => "slow",
            DiskFault::Hung => "hung",
            DiskFault::Unreadable => "unreadable",
        };
        symlink(name, self.state.join("fault")).unwrap();
    }

    pub(crate) fn heal(&self) {
        fs::remove_file(self.state.join("fault")).unwrap();
    }

    /// Writes to files with this extension fail with an I/O error from now on.
    pub(crate) fn fail(&self, files: &str) {
        symlink(files, self.state.join("fails")).unwrap();
    }

    /// The next write to a file with this extension fails.
    pub(crate) fn fail_once(&self, files: &str) {
        symlink(files, self.state.join("fails-once")).unwrap();
    }

    /// Whether the write of [`Self::fail_once`] has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.state.join("fails-once").symlink_metadata().is_err()
    }

    /// Ends what [`Self::fail`] began.
    pub(crate) fn repair(&self) {
        fs::remove_file(self.state.join("fails")).unwrap();
    }

    /// How often nodes have flushed a file or folder.
    pub(crate) fn flushes(&self) -> u64 {
        self.state.join("syncs").metadata().unwrap().len()
    }

    /// Deletes unsynced data: all of it, or with a seed a random part.
    pub(crate) fn cut(&self, seed: Option<u64>) {
        let mut command = Command::new(self.shim.with_file_name("power-cut"));
        command.arg(&self.data).arg(&self.state).args(seed.map(|seed| seed.to_string()));
        let output = command.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "the power cannot be cut: {error}");
    }
}
