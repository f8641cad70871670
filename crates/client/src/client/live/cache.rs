//! The file of a live copy, which is the same in all client libraries.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Deserializer, Serialize};
use tokio::{fs, task::spawn_blocking, time::timeout};

use super::now;
use super::state::{Shared, State};
use crate::client::{pace::paced, servers::SECOND, trim_prefix};
use crate::{TreeItem, private_file};

/// How often a copy checks whether another process has replaced its file.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A copy that is older, in milliseconds, may be the one that lags.
const MAX_AGE: u64 = 3000;
const MAX_CURSOR_BYTES: usize = 4096;

/// The timestamps of values by their keys.
type Stamps = BTreeMap<String, u64>;

pub(super) struct Cache {
    file: PathBuf,
    shared: Shared,
    /// What this copy has last saved.
    written: Option<Stamps>,
    /// When the file that was last checked had been modified.
    checked: Option<SystemTime>,
    /// It doubles with each repair of the same content, so that copies that disagree do not keep taking turns.
    check_interval: Duration,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Saved<T> {
    pub(super) prefix: String,
    pub(super) current_at: u64,
    /// The position of the stream at which it had these items. Libraries before 0.4 do not save it.
    #[serde(default, deserialize_with = "cursor", skip_serializing_if = "Option::is_none")]
    pub(super) cursor: Option<String>,
    pub(super) items: Vec<T>,
}

impl Cache {
    pub(super) const fn new(file: PathBuf, shared: Shared) -> Self {
        Self { file, shared, written: None, checked: None, check_interval: CHECK_INTERVAL }
    }

    /// Returns whether there was a usable file.
    pub(super) async fn load(&self) -> bool {
        match self.read().await {
            Ok(saved) => {
                self.shared.update(|state| state.restore(saved, now()));
                return true;
            }
            // The attempt to write reports a folder that cannot exist.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) => {}
            Err(error) => {
                self.report(format!("the cache file {} is unusable: {error}", self.file.display()));
            }
        }
        false
    }

    /// Saves changes at most once a second, and a last time when the copy stops.
    pub(super) async fn keep_current(mut self) {
        loop {
            let _stopped_early =
                timeout(paced(SECOND), self.shared.wait_for(State::is_stopped)).await;
            let is_due = |state: &State| state.is_unsaved || state.is_stopped();
            while timeout(paced(self.check_interval), self.shared.wait_for(is_due)).await.is_err() {
                self.check().await;
            }
            let is_last = self.shared.read().is_stopped();
            self.save().await;
            if is_last {
                return;
            }
        }
    }

    /// Does nothing if the file is up to date.
    #[expect(clippy::disallowed_methods, reason = "this crate does not depend on kvs-system")]
    pub(super) async fn save(&mut self) {
        let take =
            |state: &mut State| std::mem::take(&mut state.is_unsaved).then(|| state.to_save());
        let Some(saved) = self.shared.update(take).flatten() else { return };
        let own = Some(stamps(saved.items.iter().map(Arc::as_ref)));
        if own != self.written {
            (self.written, self.check_interval) = (own, CHECK_INTERVAL);
        }
        let file = self.file.clone();
        let written = spawn_blocking(move || write(&file, saved)).await;
        match written.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => self.shared.update(|state| state.cache_error = None),
            Err(error) => {
                self.shared.update(|state| state.is_unsaved = true);
                self.report(format!(
                    "cannot write the cache file {}: {error}",
                    self.file.display()
                ));
            }
        }
    }

    /// Makes the content due again if a process that lags has replaced it.
    async fn check(&mut self) {
        let modified = fs::metadata(&self.file).await.and_then(|file| file.modified()).ok();
        if modified == self.checked || !self.is_current() {
            return;
        }
        self.checked = modified;
        let Ok(saved) = self.read().await else { return };
        if self.written.as_ref().is_some_and(|own| is_behind(&stamps(saved.items.iter()), own)) {
            self.check_interval *= 2;
            self.shared.update(|state| state.is_unsaved = true);
        }
    }

    fn is_current(&self) -> bool {
        let state = self.shared.read();
        let age = now().saturating_sub(state.replica.current_at().unwrap_or(0));
        state.fault.is_none() && state.invalid.is_none() && age < MAX_AGE
    }

    async fn read(&self) -> io::Result<Saved<TreeItem>> {
        let text = fs::read_to_string(&self.file).await?;
        let saved: Saved<_> = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
        if trim_prefix(&saved.prefix) != self.prefix() {
            return Err(io::Error::other(format!("it is not a copy of {:?}", self.prefix())));
        }
        Ok(saved)
    }

    fn prefix(&self) -> String {
        self.shared.read().replica.prefix().to_owned()
    }

    fn report(&self, error: String) {
        self.shared.update(|state| {
            if state.cache_error.replace(error.clone()).as_ref() != Some(&error) {
                state.warn(error);
            }
        });
    }
}

/// Ignores what a header could not carry, since the items are still of use.
fn cursor<'de, D: Deserializer<'de>>(member: D) -> Result<Option<String>, D::Error> {
    let is_valid = |text: &&str| {
        (1..=MAX_CURSOR_BYTES).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    Ok(serde_json::Value::deserialize(member)?.as_str().filter(is_valid).map(str::to_owned))
}

fn stamps<'a>(items: impl Iterator<Item = &'a TreeItem>) -> Stamps {
    items.map(|item| (item.key.clone(), item.timestamp)).collect()
}

/// A key that only one side has proves nothing, since it may be new or deleted.
fn is_behind(found: &Stamps, own: &Stamps) -> bool {
    found != own && own.iter().all(|(key, stamp)| found.get(key) <= Some(stamp))
}

fn write(
    file: &Path,
    Saved { prefix, current_at, cursor, items }: Saved<Arc<TreeItem>>,
) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        let mut builder = DirBuilder::new();
        #[cfg(unix)]
        builder.mode(0o700);
        builder.recursive(true).create(folder)?;
    }
    let items: Vec<&TreeItem> = items.iter().map(Arc::as_ref).collect();
    private_file::replace(file, &serde_json::to_vec(&Saved { prefix, current_at, cursor, items })?)
}
