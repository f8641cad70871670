//! The files of a node as they were before a command changed them, so that a command that fails can put them back.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kvs_cli::render::output::replace;
use kvs_cli::{CommandResult, Failure};
use kvs_client::Client;

/// `None` for a file that did not exist.
pub(crate) struct Originals(Vec<(PathBuf, Option<String>)>);

impl Originals {
    pub(crate) fn of(paths: &[&Path]) -> Result<Self, Failure> {
        let read = |path: &&Path| match kvs_system::text::read(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Failure::new(format!("cannot read {}: {error}", path.display())))
            }
            text => Ok((path.to_path_buf(), text.ok())),
        };
        paths.iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// For a failure before the node has used the new files. Adds to it what has become of them.
    pub(crate) fn restore(&self, failure: &Failure) -> Failure {
        match self.write() {
            Ok(()) => Failure::new(format!("{failure}; nothing was changed")),
            Err(error) => not_restored(failure, &error),
        }
    }

    /// The same for a node that may run with the new files.
    pub(crate) async fn restore_and_restart(&self, failure: &Failure, client: &Client) -> Failure {
        if let Err(error) = self.write() {
            return not_restored(failure, &error);
        }
        Failure::new(match client.restart().await {
            Ok(_) => format!("{failure}; the node restarts with its former settings"),
            Err(_) => format!("{failure}; the former settings are back, so restart the node"),
        })
    }

    /// For a failure after which the new files have to stay. Returns the path of a copy of the original.
    pub(crate) fn save_beside(&self, path: &Path) -> Option<PathBuf> {
        let text = self.0.iter().find(|(known, _)| known == path)?.1.as_ref()?;
        let copy = path.with_added_extension("before");
        replace(&copy, text, Some(0o600)).ok().map(|_| copy)
    }

    fn write(&self) -> CommandResult {
        for (path, text) in &self.0 {
            match text {
                Some(text) => _ = replace(path, text, None)?,
                None if path.exists() => std::fs::remove_file(path)?,
                None => {}
            }
        }
        Ok(())
    }
}

fn not_restored(failure: &Failure, error: &Failure) -> Failure {
    Failure::new(format!("{failure}; the former settings cannot be restored: {error}"))
}
