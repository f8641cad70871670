//! Nodes in the background, and their files below `~/.kvs`.
//!
//! A running instance holds a lock on its pid file. The kernel releases it when the process ends, so a pid that is left
//! from a killed process is never taken for a running one.

mod launch;
mod lock;

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use rustix::process::{Flock, FlockType, Pid, Signal, fcntl_getlk, kill_process};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use launch::{LaunchError, launch};
pub use lock::{InstanceLock, LockError};

#[cfg(test)]
mod tests;

/// The name of the configuration file without `.yaml`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceName(String);

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{} is not a name of a node: give a configuration file such as node1.yaml, or node1", .0.display())]
pub struct NameError(PathBuf);

impl InstanceName {
    /// The name of the instance with this configuration: `node1` for `/etc/node1.yaml`.
    ///
    /// # Errors
    ///
    /// The path has no file name, or one that cannot be printed.
    pub fn of(config: &Path) -> Result<Self, NameError> {
        let file = config.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let stem = [".yaml", ".yml"].iter().find_map(|end| file.strip_suffix(end)).unwrap_or(file);
        let is_valid = !stem.is_empty() && !stem.contains(char::is_control);
        is_valid.then(|| Self(stem.to_owned())).ok_or_else(|| NameError(config.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for InstanceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// What an instance publishes about itself once it is ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceRecord {
    /// An absolute path.
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub url: String,
    /// Unix milliseconds.
    pub started: u64,
    /// The longest time that requests have to finish when the node stops, in milliseconds.
    #[serde(rename = "drain_timeout")]
    pub longest_drain: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Never started, or stopped.
    Absent,
    /// The process ended without being stopped.
    Crashed { record: Option<InstanceRecord> },
    Running {
        pid: Pid,
        /// `None` until the node is ready.
        record: Option<InstanceRecord>,
    },
}

/// A file below `~/.kvs` could not be read or written.
#[derive(Debug, Error)]
#[error("cannot {action} {path}", path = .path.display())]
pub struct RegistryError {
    /// A verb, such as `read`.
    pub action: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

impl RegistryError {
    fn new(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self { action, path: path.to_owned(), source }
    }
}

/// The files of all instances of a user.
#[derive(Clone, Debug)]
pub struct Registry {
    home: PathBuf,
    pids: PathBuf,
    logs: PathBuf,
}

impl Registry {
    /// Nodes in the background.
    pub fn below(home: &Path) -> Self {
        let root = home.join(".kvs");
        Self { home: home.to_owned(), pids: root.join("pids"), logs: root.join("logs") }
    }

    /// Nodes in the foreground, named by their pids. Client commands find them here; they are not started or stopped by
    /// name.
    pub fn foreground(home: &Path) -> Self {
        let root = home.join(".kvs").join("foreground");
        Self { home: home.to_owned(), pids: root.clone(), logs: root }
    }

    /// The file with the pid, which the instance locks.
    pub fn pid_file(&self, name: &InstanceName) -> PathBuf {
        self.pids.join(format!("{name}.pid"))
    }

    /// The file with the [`InstanceRecord`].
    pub fn record_file(&self, name: &InstanceName) -> PathBuf {
        self.pids.join(format!("{name}.json"))
    }

    pub fn log_file(&self, name: &InstanceName) -> PathBuf {
        self.logs.join(format!("kvs_{name}.yaml.log"))
    }

    /// All instances that run or crashed, by name.
    pub fn names(&self) -> Result<Vec<InstanceName>, RegistryError> {
        let failed = || RegistryError::new("read", &self.pids);
        let entries = match fs::read_dir(&self.pids) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed())?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let file = entry.map_err(failed())?.file_name();
            let stem = file.to_str().and_then(|file| file.strip_suffix(".pid"));
            names.extend(stem.and_then(|stem| InstanceName::of(Path::new(stem)).ok()));
        }
        names.sort();
        Ok(names)
    }

    pub fn state(&self, name: &InstanceName) -> Result<State, RegistryError> {
        let path = self.pid_file(name);
        let failed = || RegistryError::new("read", &path);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(State::Absent),
            file => file.map_err(failed())?,
        };
        let record = self.record(name);
        let lock = fcntl_getlk(&file, &Flock::from(FlockType::WriteLock));
        let lock = lock.map_err(io::Error::from).map_err(failed())?;
        Ok(match lock.map(|lock| lock.pid.or_else(|| read_pid(&file))) {
            Some(Some(pid)) => State::Running { pid, record },
            Some(None) | None => State::Crashed { record },
        })
    }

    fn record(&self, name: &InstanceName) -> Option<InstanceRecord> {
        serde_json::from_slice(&fs::read(self.record_file(name)).ok()?).ok()
    }

    /// Sends a signal to the process of an instance, unless that has ended.
    pub fn signal(
        &self,
        name: &InstanceName,
        pid: Pid,
        signal: Signal,
    ) -> Result<(), RegistryError> {
        match kill_process(pid, signal) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => {
                let path = self.pid_file(name);
                Err(RegistryError::new("signal the process of", &path)(error.into()))
            }
        }
    }

    /// Removes the files of an instance that does not run, except its log.
    pub fn remove(&self, name: &InstanceName) -> Result<(), RegistryError> {
        for path in [self.record_file(name), self.pid_file(name)] {
            match fs::remove_file(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(RegistryError::new("remove", &path))?,
            }
        }
        Ok(())
    }
}

/// Reads the pid from the file: the kernel does not report that of a process in another pid namespace.
fn read_pid(mut file: &File) -> Option<Pid> {
    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    Pid::from_raw(text.trim().parse().ok()?)
}
