//! Files that are replaced as a whole.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use kvs_system::draft::{PRIVATE, SHARED};

use super::temporary::{self, Temporary};
use crate::Failure;

/// The bits of a mode without those for the type of a file.
const MODE_BITS: u32 = 0o7777;

/// Writes a file unless it has this text already. Returns whether it was written.
///
/// Readers see either the old file or the new one. An existing file keeps its owner, its ACL, and its mode unless there is a
/// new one. A link stays, and its target is replaced.
pub fn replace(path: &Path, text: &str, mode: Option<u32>) -> Result<bool, Failure> {
    let Some(change) = Change::of(path, text, mode)? else { return Ok(false) };
    temporary::remove_stale(&change.target);
    let written = change.draft(OsStr::new("")).and_then(|draft| draft.publish(&change.target));
    written.map(|()| true).map_err(|error| cannot_write(path, &error))
}

/// New content for a file.
pub(super) struct Change<'a> {
    /// The file, without links.
    pub(super) target: PathBuf,
    text: &'a str,
    mode: Option<u32>,
    old: Option<Metadata>,
}

impl<'a> Change<'a> {
    /// `None` if the file has this text and mode already.
    pub(super) fn of(
        path: &Path,
        text: &'a str,
        mode: Option<u32>,
    ) -> Result<Option<Self>, Failure> {
        let target = resolve(path);
        let old = match fs::metadata(&target) {
            Ok(old) if !old.is_file() => {
                return Err(Failure::new(format!("{} is not a file", path.display())));
            }
            Ok(old) => Some(old),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(cannot_write(path, &error)),
        };
        let mode = mode.or(old.as_ref().map(|old| old.mode() & MODE_BITS));
        let is_same = old.as_ref().is_some_and(|old| Some(old.mode() & MODE_BITS) == mode)
            && fs::read(&target).is_ok_and(|old| old == text.as_bytes());
        Ok((!is_same).then_some(Self { target, text, mode, old }))
    }

    /// Writes the new file beside the old one.
    pub(super) fn draft(&self, extension: &OsStr) -> io::Result<Temporary> {
        let initial_mode = if self.mode.is_some() { PRIVATE } else { SHARED };
        let (draft, mut file) = Temporary::beside(&self.target, extension, initial_mode)?;
        if let Some(old) = &self.old {
            keep_owner(&file, old)?;
            #[cfg(target_os = "linux")]
            keep_acl(&file, &self.target)?;
        }
        if let Some(mode) = self.mode {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        file.write_all(self.text.as_bytes())?;
        Ok(draft)
    }

    /// Writes only the text beside this path, for no other user.
    pub(super) fn copy_beside(&self, path: &Path, extension: &OsStr) -> io::Result<Temporary> {
        let (copy, mut file) = Temporary::beside(path, extension, PRIVATE)?;
        file.write_all(self.text.as_bytes())?;
        Ok(copy)
    }

    /// Writes into the existing file, for one that cannot be replaced. It is not truncated first, so that the old text still
    /// has its space if the disk is full.
    pub(super) fn overwrite(&self) -> io::Result<()> {
        let file = File::options().write(true).open(&self.target)?;
        let old = fs::read(&self.target)?;
        let old_mode = file.metadata()?.mode() & MODE_BITS;
        if let Some(mode) = self.mode.filter(|mode| *mode != old_mode) {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        let write = |content: &[u8]| {
            file.write_all_at(content, 0)?;
            file.set_len(content.len() as u64)?;
            file.sync_all()
        };
        // The first error is the one to report.
        write(self.text.as_bytes()).inspect_err(|_| drop(write(&old)))
    }
}

/// The absolute path of a file, without links if its folder exists.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let mut path = std::path::absolute(path).unwrap_or_else(|_invalid| path.to_owned());
    // A loop of links has another error, and so has a link that the system refuses to follow.
    while fs::metadata(&path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        && let Ok(target) = fs::read_link(&path)
    {
        path.pop();
        path.push(target);
    }
    let in_real_folder = || {
        // A path that ends with a slash must not become that of a file.
        let whole = path.as_os_str().as_encoded_bytes();
        let name = path.file_name().filter(|name| whole.ends_with(name.as_encoded_bytes()))?;
        Some(fs::canonicalize(path.parent()?).ok()?.join(name))
    };
    fs::canonicalize(&path).ok().or_else(in_real_folder).unwrap_or(path)
}

pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot write {}: {error}", path.display()))
}

fn keep_owner(file: &File, old: &Metadata) -> io::Result<()> {
    let new = file.metadata()?;
    if (new.uid(), new.gid()) == (old.uid(), old.gid()) {
        return Ok(());
    }
    fchown(file, Some(old.uid()), Some(old.gid())).map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("cannot keep its owner {}:{}: {error}", old.uid(), old.gid()),
        )
    })
}

/// With an ACL, the group bits of a mode are its mask, which would otherwise become the permissions of the group. If the old
/// file has no ACL, the new one must not keep the default ACL of its folder.
#[cfg(target_os = "linux")]
fn keep_acl(file: &File, old: &Path) -> io::Result<()> {
    use rustix::fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr, getxattr};
    use rustix::io::Errno;

    const ACL: &str = "system.posix_acl_access";
    /// The limit of Linux for the value of an extended attribute.
    const MAX_SIZE: usize = 64 << 10;

    let mut acl = vec![0; MAX_SIZE];
    let kept = match getxattr(old, ACL, &mut acl[..]) {
        Ok(size) => fsetxattr(file, ACL, &acl[..size], XattrFlags::empty()),
        Err(Errno::NODATA) if fgetxattr(file, ACL, &mut acl[..]).is_ok() => fremovexattr(file, ACL),
        Err(Errno::NODATA | Errno::NOTSUP | Errno::NOSYS) => Ok(()),
        Err(error) => Err(error),
    };
    kept.map_err(|error| io::Error::new(error.kind(), format!("cannot keep its ACL: {error}")))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_file_is_replaced_only_if_it_changes_and_keeps_its_mode() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.conf");
        let state = || {
            let metadata = fs::metadata(&path).unwrap();
            (metadata.mode() & MODE_BITS, metadata.ino(), fs::read_to_string(&path).unwrap())
        };
        assert!(replace(&path, "1", Some(0o640)).unwrap());
        let (mode, first, text) = state();
        assert_eq!((mode, text.as_str()), (0o640, "1"));
        assert!(!replace(&path, "1", None).unwrap());
        assert_eq!(state().1, first);
        assert!(replace(&path, "2", None).unwrap());
        let (mode, second, text) = state();
        assert_eq!((mode, text.as_str()), (0o640, "2"));
        assert_ne!(second, first, "it was replaced as a whole");
        assert!(replace(&path, "2", Some(0o600)).unwrap());
        assert_eq!(state().0, 0o600);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_link_stays_and_what_is_no_file_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (target, link) = (folder.path().join("target"), folder.path().join("link"));
        fs::write(&target, "1").unwrap();
        symlink("target", &link).unwrap();
        assert!(replace(&link, "2", None).unwrap());
        assert_eq!(fs::read_to_string(&target).unwrap(), "2");
        assert!(link.is_symlink());
        for path in [folder.path(), Path::new("/dev/null")] {
            let Err(Failure::Reason { text, .. }) = replace(path, "1", None) else {
                panic!("written")
            };
            assert!(text.ends_with("is not a file"), "{text}");
        }
    }
}
