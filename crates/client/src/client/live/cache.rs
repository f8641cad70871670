//! The file of a live copy, which is the same in all client libraries.

use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tokio::{fs, sync::watch, task::spawn_blocking};

use super::State;
use crate::{TreeItem, private_file};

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
        let error = self.write(&saved).await.err();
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

    async fn write(&self, saved: &Saved) -> io::Result<()> {
        let (file, content) = (self.file.clone(), serde_json::to_vec(saved)?);
        spawn_blocking(move || private_file::replace(&file, &content)).await?
    }

    fn describe(&self, error: &io::Error) -> String {
        format!("the cache file {} is unusable: {error}", self.file.display())
    }
}
