//! The data directory: locked by one process, and closed to other users.

mod owner;

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use thiserror::Error;

use crate::config::CLUSTER_FILE;
use crate::draft::{self, SHARED, Survives};

/// The admin socket, which grants all rights.
pub const SOCKET: &str = "admin.sock";

/// The lock file. It contains the process id of the owner.
const LOCK_FILE: &str = "kvs.lock";

/// Keeps the secrets and values of a node out of a Git repository around it.
const GIT_IGNORE: &str = ".gitignore";
const GIT_IGNORE_HEADING: &str = "# The data directory of a KVS node has its secrets.";

/// Permission bits of users outside the file's group.
const OTHERS: u32 = 0o007;

/// Locks a data directory until dropped. The kernel releases the lock when the process ends, however it ends.
///
/// What root writes under the lock belongs to the owner of the directory afterwards.
#[derive(Debug)]
pub struct DataLock {
    file: File,
    data_dir: PathBuf,
}

#[derive(Debug, Error)]
pub enum LockError {
    #[error("the data directory {path} is in use by process {pid}; stop that first, or choose another data_dir", path = .path.display())]
    InUse { path: PathBuf, pid: String },
    #[error(
        "{path} cannot be used: it belongs to user {owner}, and this process runs as user {user}; if {user} is \
         the user of the node, run `sudo chown -R {user} {data_dir}`, and otherwise run this as that user",
        path = .path.display(), data_dir = .data_dir.display()
    )]
    OtherOwner { data_dir: PathBuf, path: PathBuf, owner: u32, user: u32 },
    #[error("the data directory {path} cannot be used", path = .path.display())]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl DataLock {
    /// Locks the directory, after creating it if it does not exist.
    pub fn take(data_dir: &Path) -> Result<Self, LockError> {
        let failed = |source| LockError::Io { path: data_dir.to_owned(), source };
        owner::check_access(data_dir)?;
        create_private(data_dir).map_err(failed)?;
        let is_new = has_only_given_files(data_dir).unwrap_or(false);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = options.open(data_dir.join(LOCK_FILE)).map_err(failed)?;
        let locked = flock(&file, FlockOperation::NonBlockingLockExclusive);
        if locked == Err(Errno::WOULDBLOCK) {
            let mut pid = String::new();
            file.read_to_string(&mut pid).map_err(failed)?;
            return Err(LockError::InUse { path: data_dir.to_owned(), pid: pid.trim().to_owned() });
        }
        locked.map_err(|error| failed(error.into()))?;
        write_pid(&mut file).map_err(failed)?;
        hide_from_git(data_dir, is_new);
        Ok(Self { file, data_dir: data_dir.to_owned() })
    }
}

impl Drop for DataLock {
    /// Closing is not enough: a child process that is just starting still has a copy of the file.
    fn drop(&mut self) {
        owner::hand_over(&self.data_dir);
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}

/// Whether this is the name of a file in which a node that started over left the writes that others may lack.
pub fn is_rescue_file(name: &str) -> bool {
    name.starts_with("rescue-") && name.strip_suffix(".ndjson").is_some()
}

/// Whether a running process has the directory. Does not touch the lock, which a node may be about to take.
pub fn is_in_use(data_dir: &Path) -> bool {
    let pid = fs::read_to_string(data_dir.join(LOCK_FILE)).ok();
    let pid = pid.and_then(|text| Pid::from_raw(text.trim().parse().ok()?));
    pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

/// The names in a folder. One that does not exist has none.
pub fn file_names(folder: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.file_name().to_string_lossy().into())).collect(),
    }
}

/// Creates the directory for its owner only. An existing one is closed to users outside its group, since they could
/// read every value; group access stays, as Kubernetes sets it.
fn create_private(data_dir: &Path) -> io::Result<()> {
    if let Some(parent) = data_dir.parent() {
        fs::create_dir_all(parent)?;
    }
    match DirBuilder::new().mode(0o700).create(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        created => return created,
    }
    let mode = fs::metadata(data_dir)?.permissions().mode();
    if mode & OTHERS != 0 {
        let path = data_dir.display();
        if !is_dedicated(data_dir)? {
            tracing::warn!(%path, "the data directory is accessible to all users, and has other files");
            return Ok(());
        }
        match fs::set_permissions(data_dir, Permissions::from_mode(mode & !OTHERS)) {
            Ok(()) => {
                tracing::warn!(%path, "the data directory was accessible to all users; it no longer is");
            }
            Err(error) => {
                tracing::warn!(%path, %error, "the data directory is accessible to all users");
            }
        }
    }
    Ok(())
}

/// Whether the directory is used by KVS only. Closing a shared one, such as `/tmp`, would break other programs.
fn is_dedicated(dir: &Path) -> io::Result<bool> {
    Ok(dir.join(LOCK_FILE).exists() || has_only_given_files(dir)?)
}

/// Whether the directory is empty, except for what a person or the file system gives a new node.
fn has_only_given_files(dir: &Path) -> io::Result<bool> {
    let given = ["lost+found", CLUSTER_FILE, "accounts.kvs"];
    Ok(file_names(dir)?.iter().all(|name| given.contains(&name.as_str())))
}

/// A directory that had other files may be a person's own, such as the top of a repository, so only the node's files are
/// ignored there, after the patterns of that person. A failure does not matter to the node, and the next start tries again.
fn hide_from_git(data_dir: &Path, is_new: bool) {
    let path = data_dir.join(GIT_IGNORE);
    let text =
        format!("{GIT_IGNORE_HEADING}\n{}\n", if is_new { "*".to_owned() } else { own_files() });
    let is_enough = |line: &str| [GIT_IGNORE_HEADING, "*"].contains(&line.trim_end());
    let _ = match fs::read(&path) {
        Ok(old) if String::from_utf8_lossy(&old).lines().any(is_enough) => Ok(()),
        // Git follows no link here, and root must not append to a file that the owner of the directory has chosen.
        Ok(_) if path.is_symlink() => Ok(()),
        Ok(_) => {
            let file = OpenOptions::new().append(true).open(&path);
            file.and_then(|mut file| file.write_all(format!("\n{text}").as_bytes()))
        }
        Err(_) if path.symlink_metadata().is_ok() => Ok(()),
        Err(_) => draft::replace(&path, text.as_bytes(), SHARED, Survives::OldOrNew),
    };
}

/// A pattern for each file of a node.
fn own_files() -> String {
    let others =
        ["edge.json", "invitation.kvs", "rescue-*", "store.*", "audit.*", "rollback", "backup.tmp"];
    let own = owner::NEEDED.into_iter().chain(owner::USED).chain(others);
    let own: Vec<_> =
        own.filter(|name| *name != GIT_IGNORE).map(|name| format!("/{name}")).collect();
    own.join("\n")
}

fn write_pid(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "{}", std::process::id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_users_cannot_access_a_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let data = dir.path().join("made/data");
        DataLock::take(&data).unwrap();
        assert_eq!(mode(&data), 0o700);
        for (before, after) in [(0o755, 0o750), (0o777, 0o770), (0o750, 0o750), (0o700, 0o700)] {
            fs::set_permissions(&data, Permissions::from_mode(before)).unwrap();
            DataLock::take(&data).unwrap();
            assert_eq!(mode(&data), after, "{before:o}");
        }
    }

    #[test]
    fn git_ignores_a_new_directory_and_only_the_files_of_the_node_in_a_shared_one() {
        let dir = tempfile::tempdir().unwrap();
        let patterns = |data_dir: &Path| {
            DataLock::take(data_dir).unwrap();
            let text = fs::read_to_string(data_dir.join(GIT_IGNORE)).unwrap();
            text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(patterns(&dir.path().join("data")), "*");
        let shared = patterns(dir.path());
        assert!(shared.split(' ').all(|pattern| pattern.starts_with('/')), "{shared}");
        assert!(shared.contains("/cluster.kvs ") && shared.contains("/root-token "), "{shared}");
        fs::write(dir.path().join(GIT_IGNORE), "mine").unwrap();
        for _start in 0..2 {
            assert_eq!(patterns(dir.path()), format!("mine {shared}"));
        }
        fs::write(dir.path().join(GIT_IGNORE), "*\r\n!keep").unwrap();
        assert_eq!(patterns(dir.path()), "* !keep");
    }

    #[test]
    fn a_copy_of_the_file_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let _copy = DataLock::take(dir.path()).unwrap().file.try_clone().unwrap();
        assert!(DataLock::take(dir.path()).is_ok());
    }

    #[test]
    fn a_shared_directory_keeps_its_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let open = || fs::metadata(dir.path()).unwrap().permissions().mode() & OTHERS != 0;
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        fs::write(dir.path().join("other-file"), "").unwrap();
        create_private(dir.path()).unwrap();
        assert!(open());
        fs::remove_file(dir.path().join("other-file")).unwrap();
        fs::write(dir.path().join(CLUSTER_FILE), "").unwrap();
        create_private(dir.path()).unwrap();
        assert!(!open());
    }

    #[test]
    fn a_locked_directory_names_the_process_that_uses_it() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataLock::take(dir.path()).unwrap();
        let error = DataLock::take(dir.path()).unwrap_err();
        assert!(error.to_string().contains(&format!("process {}", std::process::id())), "{error}");
        assert!(is_in_use(dir.path()));
        drop(first);
        DataLock::take(dir.path()).unwrap();
    }

    #[test]
    fn a_directory_whose_process_has_ended_is_not_in_use() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!is_in_use(dir.path()), "it has no lock file");
        let mut ended = std::process::Command::new("true").spawn().unwrap();
        fs::write(dir.path().join(LOCK_FILE), format!("{}\n", ended.id())).unwrap();
        ended.wait().unwrap();
        assert!(!is_in_use(dir.path()));
    }
}
