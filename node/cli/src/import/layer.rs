//! What a manifest says about the files of one layer.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use kvs_formats::import::{Part, References};

use super::sops::{Decryptions, Secrets};

#[derive(Clone, Debug, Default)]
pub struct Layer {
    /// The folder that is read, below that of the manifest, to which the patterns are relative.
    pub folder: PathBuf,
    pub ignored: Patterns,
    pub verbatim: Patterns,
    pub naming: Naming,
    /// Whether its documents are merged with those of other layers.
    pub is_merged: bool,
    pub secrets: Secrets,
    /// What follows the errors of files that are no secrets.
    pub advice: &'static str,
    /// Whether the layer is a file that is read as if its folder had no others, so that its name is a part of its keys.
    pub(crate) is_member: bool,
    /// The only part of that file that is read.
    pub(crate) part: Option<Part>,
    pub(crate) references: References,
    /// Whether all files come from a Secret of Kubernetes, so that nobody sees what becomes of their values.
    pub(crate) is_secret: bool,
    pub(crate) decryptions: Decryptions,
}

/// The names by which files give keys.
#[derive(Clone, Debug, Default)]
pub enum Naming {
    #[default]
    Own,
    /// The only file has this name.
    Instead(String),
    /// The files are in a folder with this name.
    Below(String),
}

/// Patterns of paths, as in `.gitignore`.
#[derive(Clone, Debug, Default)]
pub struct Patterns(Option<Arc<Gitignore>>);

impl Patterns {
    pub fn new<'a>(lines: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let mut builder = GitignoreBuilder::new(".");
        for line in lines {
            builder.add_line(None, line).map_err(|error| error.to_string())?;
        }
        Ok(Self(Some(Arc::new(builder.build().map_err(|error| error.to_string())?))))
    }

    /// Whether a relative path matches, whatever the folders above it do.
    pub fn matches(&self, path: &Path, is_folder: bool) -> bool {
        self.0.as_ref().is_some_and(|patterns| patterns.matched(path, is_folder).is_ignore())
    }

    /// Whether a path below a folder matches, or a folder between the two. Both are relative to the manifest.
    pub fn covers(&self, folder: &Path, path: &Path, is_folder: bool) -> bool {
        let mut paths = path.ancestors().take_while(|above| *above != folder);
        paths.any(|above| self.matches(above, is_folder || above != path))
    }
}
