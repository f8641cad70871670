//! The stores that `kvs login` has saved. Each is a private folder `~/.kvs/stores/NAME` with the files of the Secret of a
//! `KvsUser`: `url`, and possibly `token` and `ca.crt`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Once;

use kvs_system::config::Environment;
use kvs_system::draft::{self, PRIVATE, Survives};
use serde::Serialize;

use crate::{CommandResult, Failure, output};

const URL: &str = "url";
const TOKEN: &str = "token";
const CA: &str = "ca.crt";

/// A name with its address, which never changes while the name is saved, except that it may get TLS.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SavedStore {
    pub(crate) name: String,
    /// One URL, or several that are separated by commas.
    pub(crate) url: String,
    #[serde(skip)]
    folder: PathBuf,
    #[serde(skip)]
    ca_file: PathBuf,
}

impl SavedStore {
    /// Nothing is saved yet.
    pub(crate) fn new(name: &str, url: String, environment: &Environment) -> Result<Self, Failure> {
        if !is_name(name) {
            return Err(Failure::usage(format!(
                "{name:?} cannot be the name of a saved store, which begins with a letter or digit, and may also have \
                 '.', '-' and '_'"
            )));
        }
        let home = environment.home.as_deref();
        let folder = stores(home.ok_or_else(|| Failure::new("HOME is not set"))?).join(name);
        Ok(Self { name: name.to_owned(), url, ca_file: folder.join(CA), folder })
    }

    pub(crate) fn open(name: &str, environment: &Environment) -> Result<Self, Failure> {
        Self::find(name, environment)?.ok_or_else(|| {
            let others = options(environment).map(|options| format!(", or use {options}"));
            Failure::usage(format!(
                "no store is saved as {name}; run `kvs login ADDRESS --name {name}`{}",
                others.unwrap_or_default()
            ))
        })
    }

    fn find(name: &str, environment: &Environment) -> Result<Option<Self>, Failure> {
        let store = Self::new(name, String::new(), environment)?;
        Ok(store.read(URL)?.map(|url| Self { url, ..store }))
    }

    /// Returns the saved stores that can be read, sorted by name.
    pub(crate) fn all(environment: &Environment) -> Vec<Self> {
        let entries = environment.home.as_deref().and_then(|home| stores(home).read_dir().ok());
        let entries = entries.into_iter().flatten().flatten();
        let find =
            |entry: fs::DirEntry| Self::find(entry.file_name().to_str()?, environment).ok()?;
        let mut all: Vec<_> = entries.filter_map(find).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    pub(crate) fn urls(&self) -> impl Iterator<Item = &str> {
        self.url.split(',')
    }

    pub(crate) fn ca_file(&self) -> Option<&Path> {
        self.ca_file.exists().then_some(self.ca_file.as_path())
    }

    /// The present token; `None` if the store needs none. While a command runs, its name can be saved anew for another store,
    /// whose token must not go to this address.
    pub(crate) fn token(&self) -> Result<Option<String>, Failure> {
        let token = self.read(TOKEN)?;
        if self.read(URL)?.as_ref() == Some(&self.url) {
            return Ok(token);
        }
        Err(Failure::new(format!("{} is no longer saved as {}", self.url, self.name)))
    }

    /// Whether these are the same addresses, as they are or with TLS.
    pub(crate) fn may_move_to(&self, urls: &str) -> bool {
        urls == self.url || urls == self.url.replace("http://", "https://")
    }

    /// Fails if the name belongs to another address.
    pub(crate) fn check_address(&self) -> CommandResult {
        let saved = self.read(URL)?.map(|url| Self { url, ..self.clone() });
        let Some(Self { name, url: other, .. }) = saved.filter(|it| !it.may_move_to(&self.url))
        else {
            return Ok(());
        };
        Err(Failure::new(format!(
            "{name} is the name of {other}; choose another with --name, or run `kvs logout {name}` first"
        )))
    }

    pub(crate) fn save(&self, token: Option<&str>, ca: Option<&str>) -> CommandResult {
        let failed = |error: io::Error| self.failed("write", &error);
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder).map_err(failed)?;
        let lock = File::open(&self.folder).map_err(failed)?;
        // Some network file systems have no locks. Only sign-ins that end at the same moment need them.
        let _ = lock.lock();
        self.check_address()?;
        // The address comes last, since it makes the store exist.
        for (name, text) in [(CA, ca), (TOKEN, token), (URL, Some(self.url.as_str()))] {
            let path = self.folder.join(name);
            let written = match text {
                Some(text) => draft::replace(&path, text.as_bytes(), PRIVATE, Survives::New),
                None if path.exists() => fs::remove_file(path),
                None => Ok(()),
            };
            written.map_err(failed)?;
        }
        Ok(())
    }

    pub(crate) fn delete(&self) -> CommandResult {
        fs::remove_dir_all(&self.folder).map_err(|error| self.failed("delete", &error))
    }

    fn read(&self, name: &str) -> Result<Option<String>, Failure> {
        match fs::read_to_string(self.folder.join(name)) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failed("read", &error)),
        }
    }

    fn failed(&self, action: &str, error: &io::Error) -> Failure {
        Failure::new(format!("cannot {action} {}: {error}", self.folder.display()))
    }
}

/// A name is a folder, and appears in suggested commands without quotation marks.
pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// The options that select the saved stores, if there are any.
pub(crate) fn options(environment: &Environment) -> Option<String> {
    let option = |store: &SavedStore| format!("--store {} ({})", store.name, store.url);
    let options: Vec<_> = SavedStore::all(environment).iter().map(option).collect();
    (!options.is_empty()).then(|| options.join(" or "))
}

/// `KVS_STORE`, once this user has signed in to any store. Until then, a script may use that variable for something else.
pub(super) fn variable(environment: &Environment) -> Option<&str> {
    let name = environment.store.as_deref()?;
    if environment.home.as_deref().is_some_and(|home| stores(home).exists()) {
        return Some(name);
    }
    note_ignored("`kvs login` has saved no store");
    None
}

pub(super) fn note_ignored(reason: &str) {
    static NOTICE: Once = Once::new();
    NOTICE.call_once(|| output::notice(format_args!("KVS_STORE is ignored, since {reason}")));
}

fn stores(home: &Path) -> PathBuf {
    home.join(".kvs/stores")
}
