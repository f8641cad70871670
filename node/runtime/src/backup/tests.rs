//! Tests on backups of real nodes.

mod access;
mod bucket;
mod damage;
mod encrypted;
mod ended;
mod round_trip;
mod schedule;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_config::Settings;
use kvs_core::{Body, Command, ContentType, Key, RecordId, UnixMillis, Value, VersionId};
use kvs_storage::writer::Write;
use kvs_system::time::ManualClock;
use tempfile::TempDir;
use tokio::runtime::Handle;
use uuid::Uuid;

use super::storage::{BackupSource as _, Folder};
use super::*;
use crate::node::Node;
use crate::node::running::Running;

const NOW: u64 = 1_700_000_000_000;
const DEADLINE: Duration = Duration::from_mins(1);

/// A folder with a node's data in `data` and its backups in `backups`.
struct Home {
    dir: TempDir,
    clock: Arc<ManualClock>,
}

impl Home {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), clock: Arc::new(ManualClock::at(NOW)) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn settings(&self, data: &str) -> Settings {
        Settings {
            data_dir: self.path(data),
            backup_target: Some(self.path("backups").to_str().unwrap().to_owned()),
            backup_schedule: Some("never".to_owned()),
            port: 0,
            digest_leaves: 65_536,
            clustering_enabled: false,
            auth_enabled: false,
            ..Settings::default()
        }
    }

    fn start(&self) -> Running {
        self.start_with(|_| {})
    }

    fn start_with(&self, adjust: impl FnOnce(&mut Settings)) -> Running {
        let mut settings = self.settings("data");
        adjust(&mut settings);
        Running::start(settings, self.clock.clone()).unwrap()
    }

    fn storage(&self) -> Folder {
        Folder::new(&self.path("backups"), 0)
    }

    /// Names of the files in the folder of backups, without the records of ended access.
    fn files(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.path("backups")).into_iter().flatten();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.retain(|name| !name.contains("ended-"));
        names.sort();
        names
    }

    fn restore(&self, name: &str, to: &str) -> Result<Restored, RestoreError> {
        self.restore_as(name, to, None)
    }

    fn restore_as(
        &self,
        name: &str,
        to: &str,
        cluster: Option<ClusterFile>,
    ) -> Result<Restored, RestoreError> {
        let options = RestoreOptions {
            revoke_tokens: false,
            storage: &self.storage(),
            name: &BackupName::parse(name).unwrap(),
            data_dir: &self.path(to),
            cluster,
            node_name: "restored",
            now: UnixMillis(NOW + 1),
        };
        restore(&options, &Progress::default())
    }
}

async fn put(node: &Node, key: &str, value: &str) {
    let value = Value::plain(ContentType::JSON, value.to_owned().into());
    let command = Command::put(Body::Value(value), VersionId::new(Uuid::new_v4()));
    let record = RecordId::value(Key::client(key).unwrap());
    node.database().write(vec![Write { record, command }]).await.unwrap()[0].unwrap();
}

/// Waits until no backup is running.
async fn idle(node: &Node) -> BackupStatus {
    eventually("the backup ends", || {
        Some(node.backups().status()).filter(|status| status.running.is_none())
    })
    .await
}

async fn eventually<T>(what: &str, mut ready: impl FnMut() -> Option<T>) -> T {
    let waiting = async {
        loop {
            if let Some(ready) = ready() {
                return ready;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let waited = tokio::time::timeout(DEADLINE, waiting).await;
    waited.unwrap_or_else(|_late| panic!("waited in vain: {what}"))
}

async fn back_up(node: &Arc<Node>) -> Backup {
    let name = node.begin_backup().unwrap();
    let status = idle(node).await;
    let made = status.last_success.unwrap_or_else(|| panic!("{:?}", status.last_failure));
    assert_eq!(made.name, name.as_str());
    made
}

/// Starts a node, writes `keys` keys and makes a backup.
async fn backed_up(home: &Home, keys: usize) -> (Running, Backup) {
    let running = home.start();
    for at in 0..keys {
        put(&running.node, &format!("k/{at}"), &at.to_string()).await;
    }
    let made = back_up(&running.node).await;
    (running, made)
}

fn flip(path: &Path, at: usize) {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[at] ^= 0x10;
    std::fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn the_settings_determine_the_storage() {
    let home = Home::new();
    let at = |settings: &Settings| storage::of_settings(settings, Handle::current());
    assert_eq!(
        at(&home.settings("d")).unwrap().to_string(),
        home.path("backups").to_str().unwrap()
    );
    let default = Settings { backup_target: None, ..home.settings("d") };
    assert!(at(&default).unwrap().to_string().ends_with("d/backups"));
}
