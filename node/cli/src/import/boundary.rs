//! How far links and references may lead. Those in a pull request must not copy other files of the machine into the store.

use std::io;
use std::path::{Path, PathBuf};

use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_system::text::escaped;

/// The Git repository of a folder without `.git`, or else the folder itself.
#[derive(Debug)]
pub(crate) struct Boundary(PathBuf);

impl Boundary {
    pub(crate) fn around(folder: &Path) -> io::Result<Self> {
        let folder = folder.canonicalize()?;
        let repository = folder.ancestors().find(|above| above.join(".git").exists());
        Ok(Self(repository.unwrap_or(&folder).to_owned()))
    }

    /// `target` has no symbolic links.
    pub(super) fn contains(&self, target: &Path) -> bool {
        target.strip_prefix(&self.0).is_ok_and(|below| below.iter().all(|part| part != ".git"))
    }

    /// Refuses a path that leads outside. One that leads nowhere fails when it is read.
    pub(crate) fn check(&self, path: &Path) -> Result<(), Diagnostic> {
        let Some(target) = path.canonicalize().ok().filter(|target| !self.contains(target)) else {
            return Ok(());
        };
        let cause =
            format!("it leads to {}, outside the folder", escaped(&target.to_string_lossy()));
        Err(Diagnostic::new(cause).with_remedy(Self::remedy()))
    }

    pub(super) fn remedy() -> Remedy {
        Remedy::of_command("pass --follow-links to read it")
    }
}
