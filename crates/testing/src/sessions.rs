//! Checks what clients are promised when they change nodes: each reads its own last write, and a watcher that resumes at
//! its cursor misses nothing.

mod client;
mod report;
mod watcher;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::{Client, ClientError};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

pub use self::report::Report;
use self::watcher::Watcher;
use crate::wait::DEADLINE;

/// How the clients write.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The prefix of all keys.
    pub prefix: &'static str,
    /// The least time between two writes of a client.
    pub pace: Duration,
    /// After so many writes, a client continues with the next key. So each key has a last change that no later one
    /// replaces, and that every watcher must get.
    pub writes_per_key: u64,
}

/// Running clients and watchers. They end when this is dropped.
#[derive(Debug)]
pub struct Sessions {
    workload: Workload,
    record: watch::Sender<Record>,
    clients: JoinSet<()>,
    watchers: JoinSet<Watcher>,
    end: watch::Sender<Option<End>>,
}

/// What the clients have done.
#[derive(Debug, Default)]
struct Record {
    /// The last write of each key. It is unknown while a write is on its way, and after one has failed.
    last: HashMap<String, LastWrite>,
    /// The number of watchers that have been added.
    watchers: usize,
    report: Report,
}

#[derive(Clone, Copy, Debug)]
struct LastWrite {
    version: Uuid,
    /// How many watchers were there when the write was sent. Later ones need not get it.
    watchers: usize,
}

/// What the watchers must get before they end, and until when.
#[derive(Clone, Debug)]
struct End {
    last: Arc<HashMap<String, LastWrite>>,
    deadline: Instant,
}

impl Sessions {
    pub fn new(workload: Workload) -> Self {
        Self {
            workload,
            record: watch::Sender::default(),
            clients: JoinSet::new(),
            watchers: JoinSet::new(),
            end: watch::Sender::new(None),
        }
    }

    /// Starts a client that writes below its `name`, and reads each value back.
    pub fn add_client(&mut self, client: Client, name: &str) {
        let folder = format!("{}/{name}", self.workload.prefix);
        self.clients.spawn(client::run(client, folder, self.workload, self.record.clone()));
    }

    /// Starts a watcher, which must get what is written from now on. It keeps each connection for at most `stay`.
    pub async fn add_watcher(
        &mut self,
        client: &Client,
        stay: Option<Duration>,
    ) -> Result<(), ClientError> {
        let watch = client.watch(self.workload.prefix, None).await?;
        let watcher = Watcher::new(watch, stay, self.watchers.len());
        self.watchers.spawn(watcher.follow(self.end.subscribe()));
        self.record.send_modify(|record| record.watchers += 1);
        Ok(())
    }

    /// The number of acknowledged writes.
    pub fn written(&self) -> u64 {
        self.record.borrow().report.written
    }

    /// Waits until this many writes were acknowledged in all. Panics after [`DEADLINE`].
    pub async fn wait_for_writes(&mut self, count: u64) {
        let mut record = self.record.subscribe();
        let progress = record.wait_for(|record| record.report.written >= count);
        tokio::select! {
            result = timeout(DEADLINE, progress) => drop(result.expect("too few writes")),
            ended = self.clients.join_next() => panic!("a client ended: {ended:?}"),
        }
    }

    pub async fn stop_clients(&mut self) {
        self.clients.shutdown().await;
    }

    /// Stops the clients, and gives the watchers this long to get the last write of each key.
    pub async fn finish(mut self, within: Duration) -> Report {
        self.stop_clients().await;
        let Record { last, mut report, .. } = self.record.send_replace(Record::default());
        let deadline = Instant::now() + within;
        self.end.send_replace(Some(End { last: Arc::new(last), deadline }));
        for watcher in self.watchers.join_all().await {
            watcher.add_to(&mut report);
        }
        report
    }
}
