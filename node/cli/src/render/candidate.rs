//! The new content of a file before it takes effect, and the marker that remains until the program has reloaded it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

use super::output::{Change, cannot_write, resolve};
use super::temporary::{self, Temporary};
use crate::{CommandResult, Failure};

/// Content that is ready to replace its file. Dropping it leaves nothing behind.
pub(super) struct Candidate<'a> {
    /// The file as the user has named it.
    pub(super) file: &'a Path,
    change: Change<'a>,
    is_in_place: bool,
    draft: Option<Temporary>,
}

impl<'a> Candidate<'a> {
    /// `None` if the file is current.
    pub(super) fn new(
        file: &'a Path,
        text: &'a str,
        mode: Option<u32>,
        is_checked: bool,
    ) -> Result<Option<Self>, Failure> {
        let Some(change) = Change::of(file, text, mode)? else { return Ok(None) };
        let is_in_place = is_written_in_place(&change.target);
        // Programs choose a format by the extension. Without a check, a pattern such as `*.conf` should not match.
        let extension = file.extension().filter(|_| is_checked).unwrap_or_default();
        let copy = || {
            change.copy_beside(&place_for_copy(&change.target), extension).map_err(|error| {
                let advice = "--check needs a writable folder, such as one in TMPDIR";
                io::Error::new(error.kind(), format!("{error}; {advice}"))
            })
        };
        let draft = if is_in_place { is_checked.then(copy) } else { Some(change.draft(extension)) };
        let draft = draft.transpose().map_err(|error| cannot_write(file, &error))?;
        Ok(Some(Self { file, change, is_in_place, draft }))
    }

    /// Where a check finds the content.
    pub(super) fn path(&self) -> Option<PathBuf> {
        self.draft.as_ref().map(|draft| draft.path.clone())
    }

    /// Puts the content into effect. With `needs_reload`, the marker is written first.
    pub(super) fn publish(self, needs_reload: bool) -> CommandResult {
        let Self { file, change, is_in_place, draft } = self;
        let write = || {
            let Some(draft) = draft.filter(|_| !is_in_place) else { return change.overwrite() };
            if needs_reload {
                create_marker(&change.target)?;
            }
            match draft.publish(&change.target) {
                // Linux before 5.8 reveals a bind mount only in this way.
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => change.overwrite(),
                result => result,
            }
        };
        write().map_err(|error| cannot_write(file, &error))
    }
}

/// The folder of a link's target is not created, since the user has not named it.
pub(super) fn create_folder(file: &Path) -> CommandResult {
    let Some(folder) = file.parent() else { return Ok(()) };
    fs::create_dir_all(folder).map_err(|error| {
        Failure::new(format!(
            "cannot write {}: cannot create the folder {}: {error}",
            file.display(),
            folder.display()
        ))
    })
}

/// Removes the candidates for a file that a killed run has left.
pub(super) fn remove_stale(file: &Path) {
    let target = resolve(file);
    temporary::remove_stale(&target);
    if is_written_in_place(&target) {
        temporary::remove_stale(&place_for_copy(&target));
    }
}

/// Whether an earlier run may have written the file without a successful reload. That is assumed for a file that is written in
/// place: its folder is read-only, or is lost with its container.
pub(super) fn may_need_reload(file: &Path) -> bool {
    let target = resolve(file);
    marker(&target).exists() || is_written_in_place(&target) && is_writable(&target)
}

/// Notes that the program has reloaded the file.
pub(super) fn remove_marker(file: &Path) -> Result<(), String> {
    let marker = marker(&resolve(file));
    match fs::remove_file(&marker) {
        Err(error) if marker.exists() => {
            Err(format!("cannot remove {}: {error}", marker.display()))
        }
        _ => Ok(()),
    }
}

/// It is beside its file, which outlasts a container. Its name has a fixed length and matches no pattern such as `*.conf`.
fn marker(target: &Path) -> PathBuf {
    target.with_file_name(format!(".kvs-pending-{}", temporary::name_hash(target)))
}

fn create_marker(target: &Path) -> io::Result<()> {
    match File::create_new(marker(target)) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// The copy of a file that is written in place is beside this path. Programs resolve includes by the folder, so it is that of
/// the file if possible.
fn place_for_copy(target: &Path) -> PathBuf {
    if has_writable_folder(target) {
        return target.to_owned();
    }
    resolve(&std::env::temp_dir()).join(target.file_name().unwrap_or_default())
}

/// Whether a file cannot be replaced by another one.
fn is_written_in_place(target: &Path) -> bool {
    is_mount_point(target) || is_writable(target) && !has_writable_folder(target)
}

fn has_writable_folder(target: &Path) -> bool {
    target.parent().is_some_and(is_writable)
}

fn is_writable(path: &Path) -> bool {
    access(path, Access::WRITE_OK).is_ok()
}

#[cfg(target_os = "linux")]
fn is_mount_point(path: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
    let status = statx(CWD, path, AtFlags::empty(), StatxFlags::empty());
    status.is_ok_and(|status| status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

#[cfg(not(target_os = "linux"))]
const fn is_mount_point(_path: &Path) -> bool {
    false
}
