//! The note of where a data directory was first used, which shows that it is a copy.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_config::Settings;
use kvs_core::account::AccountPath;
use kvs_core::{NodeId, UnixMillis, Version};
use kvs_storage::local::{self, Identity};
use kvs_storage::note;
use kvs_storage::store::{Column, RocksStore, Store, StoreError, rows};
use serde::{Deserialize, Serialize};

use super::place::{self, Place};
use crate::auth;
use crate::cluster::replication::stored_members;

/// The first token lasts a day.
const SHORT_LIFETIME: Duration = Duration::from_hours(25);

#[derive(Serialize, Deserialize)]
struct Birthplace {
    /// `None` for a store that was copied before it had a note.
    place: Option<Place>,
}

impl Birthplace {
    /// A person empties the file to declare that the store was only moved.
    fn read(data_dir: &Path) -> Option<Self> {
        let path = path(data_dir);
        if path.metadata().ok()?.len() == 0 { None } else { note::read(&path) }
    }

    fn is_elsewhere(&self, data_dir: &Path) -> bool {
        self.place.as_ref().is_none_or(|place| place.differs_from(&here(data_dir)))
    }
}

pub(super) fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("birthplace.state")
}

/// Whether the note shows that the store is a copy. `None` without a note.
pub fn is_noted_as_copy(data_dir: &Path) -> Option<bool> {
    let is_copy = || Birthplace::read(data_dir).is_some_and(|born| born.is_elsewhere(data_dir));
    path(data_dir).exists().then(is_copy)
}

pub(super) fn is_copy(store: &dyn Store, settings: &Settings) -> Result<bool, StoreError> {
    let data_dir = &settings.data_dir;
    if let Some(is_copy) = is_noted_as_copy(data_dir) {
        return Ok(is_copy);
    }
    let Some(Identity { node, .. }) = local::identity(store)? else { return Ok(false) };
    // Release 0.2 wrote no note. A new name is weak evidence, so it counts only if a mistake locks nobody out.
    Ok(place::was_copied(&RocksStore::directory(data_dir).join("IDENTITY"))
        || is_renamed(store, settings, node)? && has_only_first_token(store)?)
}

/// Writes the note, unless there is one.
pub(super) fn remember(data_dir: &Path, is_copy: bool) -> io::Result<()> {
    if Birthplace::read(data_dir).is_some() { Ok(()) } else { write(data_dir, is_copy) }
}

pub(super) fn write(data_dir: &Path, is_copy: bool) -> io::Result<()> {
    let path = path(data_dir);
    // An emptied file may belong to root.
    let _absent = fs::remove_file(&path);
    note::write(&path, &Birthplace { place: (!is_copy).then(|| here(data_dir)) })?;
    File::open(path)?.sync_all()?;
    File::open(data_dir)?.sync_all()
}

fn here(data_dir: &Path) -> Place {
    Place::of(data_dir, Path::new("/"))
}

fn is_renamed(store: &dyn Store, settings: &Settings, node: NodeId) -> Result<bool, StoreError> {
    let name = settings.node_id.as_deref();
    let is_of_container = place::is_container(Path::new("/"))
        && name == rustix::system::uname().nodename().to_str().ok();
    // Until its first start, a restored node has the name that the command gave it.
    let has_run = store.get(Column::Local, rows::local::STARTS)?.is_some();
    let members = stored_members(store)?;
    let differs = members.get(node).zip(name).is_some_and(|(me, name)| me.name != name);
    Ok(differs && has_run && !is_of_container)
}

fn has_only_first_token(store: &dyn Store) -> Result<bool, StoreError> {
    let mut tokens = auth::stored(store, UnixMillis(0))?;
    tokens.retain(|(key, _)| matches!(AccountPath::parse(key), Some(AccountPath::Token(_))));
    let is_short = |token: &Version| {
        token.expires_at.is_some_and(|end| end.since(token.timestamp.millis()) < SHORT_LIFETIME)
    };
    Ok(tokens.len() <= 1 && tokens.iter().all(|(_, token)| is_short(token)))
}
