//! The file of a live copy, which is the same in all client libraries.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::{fs, io::AsyncWriteExt as _, sync::watch};
use uuid::Uuid;

use super::State;
use crate::TreeItem;

pub(super) struct Cache {
    pub(super) file: PathBuf,
    pub(super) prefix: String,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    prefix: String,
    current_at: u64,
    items: Vec<TreeItem>,
}

impl Cache {
    /// Returns whether there was a usable file.
    pub(super) async fn load(&self, state: &mut State) -> bool {
        match self.read().await {
            Ok(saved) => {
                state.current_at = saved.current_at;
                for item in saved.items {
                    state.set(&self.prefix, &item.key.clone(), Some(item));
                }
                return true;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => state.cache_error = Some(self.describe(&error)),
        }
        false
    }

    pub(super) async fn save(&self, state: &watch::Sender<State>) {
        let items = state.borrow().items.values().cloned().collect();
        let saved =
            Saved { prefix: self.prefix.clone(), current_at: state.borrow().current_at, items };
        let temporary = self.file.with_added_extension(Uuid::new_v4().to_string());
        let error = self.write(&saved, &temporary).await.err();
        if error.is_some() {
            drop(fs::remove_file(temporary).await);
        }
        state.send_modify(|state| state.cache_error = error.map(|error| self.describe(&error)));
    }

    async fn read(&self) -> io::Result<Saved> {
        let text = fs::read_to_string(&self.file).await?;
        let saved: Saved = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
        if saved.prefix != self.prefix {
            return Err(io::Error::other(format!("it is not a copy of {:?}", self.prefix)));
        }
        Ok(saved)
    }

    /// Writes a file that only its owner can read, and that is complete even after a crash.
    async fn write(&self, saved: &Saved, temporary: &Path) -> io::Result<()> {
        let mut options = fs::OpenOptions::new();
        #[cfg(unix)]
        options.mode(0o600);
        let mut file = options.write(true).create_new(true).open(temporary).await?;
        file.write_all(&serde_json::to_vec(saved)?).await?;
        file.flush().await?;
        file.sync_all().await?;
        fs::rename(temporary, &self.file).await
    }

    fn describe(&self, error: &io::Error) -> String {
        format!("the cache file {} is unusable: {error}", self.file.display())
    }
}
