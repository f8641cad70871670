//! Lists the files of a folder, and says why others are not read.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};

use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::export::{VERBATIM_LIST, is_leftover};
use kvs_system::text::escaped;

use super::boundary::Boundary;
use super::files::Step;
use super::reading::Reading;

/// The link that Kubernetes replaces to change all files of a mounted ConfigMap at once.
pub(super) const MOUNTED_DATA: &str = "..data";
pub(super) const EMPTY_FOLDER: &str = "empty folder";
/// The most links to folders. Folders that each have two links to the next one would otherwise take forever.
const MAX_FOLDER_LINKS: usize = 10_000;
/// How many entries a strict reading lists for each key that it may have. Folders and hidden files give no keys.
const ENTRIES_PER_KEY: usize = 4;

#[derive(Debug)]
pub(super) struct Listed {
    /// The path below the folder, with slashes.
    pub(super) name: String,
    /// What to report about it. `None` for a file that is read.
    pub(super) step: Option<Step>,
}

/// Lists a folder, or `only` one of its entries, in the order of its names. The paths in `excluded` have no symbolic links.
pub(super) fn list(
    root: &Path,
    only: Option<&OsStr>,
    reading: &Reading,
    excluded: &[PathBuf],
    verbatim: &HashSet<String>,
) -> io::Result<Vec<Listed>> {
    let root = root.canonicalize()?;
    let with_folders = verbatim.iter().flat_map(|path| {
        path.match_indices('/').map(|(end, _)| &path[..end]).chain([path.as_str()])
    });
    let mut walk = Walk {
        reading,
        excluded,
        named: with_folders.chain(only.and_then(OsStr::to_str)).collect(),
        boundary: Boundary::around(&root)?,
        open: Vec::new(),
        listed: Vec::new(),
        entries: 0,
        folder_links: 0,
    };
    let mut entries = walk.entries_of(&root)?;
    entries.retain(|entry| only.is_none_or(|name| entry.file_name() == name));
    if only.is_some() && entries.is_empty() {
        return Err(io::Error::other("its name is spelled differently in its folder"));
    }
    walk.folder(root, entries, "")?;
    Ok(walk.listed)
}

struct Walk<'a> {
    reading: &'a Reading,
    excluded: &'a [PathBuf],
    /// The files and folders that a person or an export has listed. They are read even if they are hidden, or look like
    /// leftovers.
    named: HashSet<&'a str>,
    boundary: Boundary,
    /// The folders that are being listed, without symbolic links.
    open: Vec<PathBuf>,
    listed: Vec<Listed>,
    entries: usize,
    folder_links: usize,
}

impl Walk<'_> {
    fn max_entries(&self) -> usize {
        self.reading.limits.map_or(usize::MAX, |limits| limits.keys.saturating_mul(ENTRIES_PER_KEY))
    }

    fn entries_of(&self, folder: &Path) -> io::Result<Vec<DirEntry>> {
        let entries = fs::read_dir(folder)?.take(self.max_entries().saturating_add(1));
        let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_cached_key(DirEntry::file_name);
        Ok(entries)
    }

    /// An error concerns the whole listing.
    fn folder(&mut self, path: PathBuf, entries: Vec<DirEntry>, above: &str) -> io::Result<()> {
        self.entries += entries.len();
        if self.entries > self.max_entries() {
            let most = self.max_entries();
            return Err(io::Error::other(format!("it has more than {most} files and folders")));
        }
        if self.folder_links > MAX_FOLDER_LINKS {
            let reason = format!("it has more than {MAX_FOLDER_LINKS} links to folders");
            return Err(io::Error::other(reason));
        }
        self.open.push(path);
        for entry in entries {
            let name = format!("{above}{}", entry.file_name().to_string_lossy());
            match self.visit(&entry, &name) {
                Ok(Some((path, entries))) => self.folder(path, entries, &format!("{name}/"))?,
                Ok(None) => {}
                Err(error) => self.report(&name, Step::Invalid(error.into())),
            }
        }
        self.open.pop();
        Ok(())
    }

    /// Lists an entry, or returns the entries of the folder that it is.
    fn visit(
        &mut self,
        entry: &DirEntry,
        name: &str,
    ) -> io::Result<Option<(PathBuf, Vec<DirEntry>)>> {
        let layer = &self.reading.layer;
        if layer.ignored.matches(&layer.folder.join(name), entry.path().is_dir()) {
            return Ok(None);
        }
        let own = name.rsplit('/').next().unwrap_or(name);
        if own.starts_with('.') && (is_machinery(own) || !self.named.contains(name)) {
            if name != VERBATIM_LIST {
                self.leave_out(name, "hidden file");
            }
            return Ok(None);
        }
        if entry.file_name().to_str().is_none() {
            return Err(io::Error::other("its name is not UTF-8; rename it"));
        }
        let is_link = entry.file_type()?.is_symlink();
        let path = if is_link { resolve(&entry.path())? } else { entry.path() };
        if self.excluded.contains(&path) {
            return Ok(None);
        }
        let kind = fs::metadata(&path)?.file_type();
        if is_link && !self.admits_link(name, &path, kind.is_dir()) {
            return Ok(None);
        }
        if kind.is_dir() {
            self.folder_links += usize::from(is_link);
            return self.enter(name, path).map(Some);
        }
        match (kind.is_file(), self.reading.is_strict()) {
            (true, _) => self.file(name),
            (false, true) => return Err(io::Error::other("it is a pipe, socket or device")),
            (false, false) => self.leave_out(name, "special file"),
        }
        Ok(None)
    }

    fn enter(&mut self, name: &str, path: PathBuf) -> io::Result<(PathBuf, Vec<DirEntry>)> {
        if self.open.iter().any(|open| open.starts_with(&path)) {
            return Err(io::Error::other("it is a link to a folder that contains it"));
        }
        let entries = self.entries_of(&path)?;
        // Git has no empty folders, except for submodules that were not checked out.
        if entries.is_empty() && self.reading.is_strict() {
            self.leave_out(name, EMPTY_FOLDER);
        }
        Ok((path, entries))
    }

    /// An import reads links to outside files but not to outside folders, as earlier releases did.
    fn admits_link(&mut self, name: &str, target: &Path, is_folder: bool) -> bool {
        if self.reading.follows_links || self.boundary.contains(target) {
            return true;
        }
        let is_admitted = !is_folder && !self.reading.is_strict();
        let remedy = (!is_admitted).then(Boundary::remedy);
        let target = target.to_string_lossy();
        let message = format!("it is a link to {}, outside the folder", escaped(&target));
        self.report(name, self.reading.doubt(Diagnostic::new(message).with_remedy(remedy)));
        is_admitted
    }

    /// An import reads all leftovers, since the export of an earlier release may have written keys with such names.
    fn file(&mut self, name: &str) {
        if is_leftover(name) && !self.named.contains(name) {
            if self.reading.is_strict() {
                return self.leave_out(name, "backup or system file");
            }
            let note = "it is imported, although it looks like a backup or system file";
            self.report(name, Step::Note(note.into()));
        }
        self.listed.push(Listed { name: name.to_owned(), step: None });
    }

    fn leave_out(&mut self, name: &str, kind: &'static str) {
        self.report(name, Step::LeftOut { name: name.to_owned(), kind });
    }

    fn report(&mut self, name: &str, step: Step) {
        self.listed.push(Listed { name: name.to_owned(), step: Some(step) });
    }
}

fn resolve(link: &Path) -> io::Result<PathBuf> {
    link.canonicalize().map_err(|error| {
        let target = fs::read_link(link).unwrap_or_default();
        let target = target.to_string_lossy();
        io::Error::other(format!("its link to {} cannot be followed: {error}", escaped(&target)))
    })
}

/// Whether a name belongs to Git or to a mounted ConfigMap, whose items are read through the links beside it.
pub(super) fn is_machinery(name: &str) -> bool {
    name == ".git" || name == MOUNTED_DATA || name.starts_with("..20")
}
