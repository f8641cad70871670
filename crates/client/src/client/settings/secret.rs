//! The Secret of a `KvsUser`, as a mounted folder or as variables.

use std::path::{Path, PathBuf};

use super::variable;

/// One of the three entries of the Secret.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    file: &'static str,
    pub(super) variable: &'static str,
}

pub(super) const URL: Entry = Entry { file: "url", variable: "KVS_SECRET_URL" };
pub(super) const TOKEN: Entry = Entry { file: "token", variable: "KVS_SECRET_TOKEN" };
pub(super) const CA: Entry = Entry { file: "ca.crt", variable: "KVS_SECRET_CA" };
const ENTRIES: [Entry; 3] = [URL, TOKEN, CA];

/// Provides the settings that a program omits: the files `url`, `token` and `ca.crt` in `KVS_SECRET_DIR`, which is
/// `/var/run/kvs` by default, or else their texts in `KVS_SECRET_URL`, `KVS_SECRET_TOKEN` and `KVS_SECRET_CA`. Its token
/// is sent only to the addresses in `url`, or without that entry to those in `KVS_SERVER`, if that is set.
#[derive(Debug)]
pub struct Secret {
    folder: PathBuf,
    ca_file: PathBuf,
    /// Variables keep what the Secret had when the container started. So none is used beside a mounted file: it could bring
    /// back an authority that was removed.
    uses_variables: bool,
}

impl Secret {
    /// What is added to the error if a node rejects the token of `KVS_SECRET_TOKEN`.
    pub const TOKEN_ADVICE: &str =
        "the token in KVS_SECRET_TOKEN is never renewed, so mount the Secret at /var/run/kvs";

    /// Finds the Secret of this process, which may be empty.
    pub fn from_env() -> Self {
        let folder: PathBuf = variable("KVS_SECRET_DIR").unwrap_or_else(|| "/var/run/kvs".into());
        let uses_variables = !ENTRIES.iter().any(|entry| folder.join(entry.file).exists());
        Self { ca_file: folder.join(CA.file), folder, uses_variables }
    }

    /// Whether there is a variable or the folder, whose files may appear later.
    pub fn exists(&self) -> bool {
        self.folder.is_dir() || ENTRIES.into_iter().any(|entry| self.text(entry).is_some())
    }

    /// The path of `ca.crt`, if that exists.
    pub fn ca_file(&self) -> Option<&Path> {
        self.ca_file.exists().then_some(self.ca_file.as_path())
    }

    /// The text of `KVS_SECRET_CA`, if that takes the place of the file.
    pub fn ca_text(&self) -> Option<String> {
        self.text(CA)
    }

    pub(super) fn file(&self, entry: Entry) -> PathBuf {
        self.folder.join(entry.file)
    }

    pub(super) fn text(&self, entry: Entry) -> Option<String> {
        variable(entry.variable).filter(|_| self.uses_variables)
    }
}
