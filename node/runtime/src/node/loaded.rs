//! The state of the files that a running node reloads. The code that watches them reports it here.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::expiry::Expiry;

/// Files that are reloaded together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileSet {
    Configuration,
    Tls,
    /// The cluster file, and the files of `peer_tls`.
    PeerCredentials,
}

#[derive(Clone, Debug, Default)]
pub struct Loaded {
    /// Of the certificates in use, which are not those in the files after a failure.
    pub expiries: Vec<Expiry>,
    /// The settings whose changes are not in effect.
    pub need_restart: Vec<&'static str>,
    failure: Option<String>,
}

impl Loaded {
    pub fn with(expiries: Vec<Expiry>) -> Self {
        Self { expiries, ..Self::default() }
    }

    /// Records a failed reload, and returns whether its reason is new.
    pub fn fail(&mut self, reason: &str) -> bool {
        self.failure.replace(reason.to_owned()).is_none_or(|before| before != reason)
    }

    /// A failed reload must be repeated, since its cause can end without a change of the files' content.
    pub const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }
}

#[derive(Debug, Default)]
pub struct LoadedFiles(Mutex<BTreeMap<FileSet, Loaded>>);

impl LoadedFiles {
    pub fn report(&self, files: FileSet, state: Loaded) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(files, state);
    }

    pub fn all(&self) -> BTreeMap<FileSet, Loaded> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
