//! Clients with sessions that open a new connection for each request, so that a Service connects them to another node
//! each time: each reads back what it wrote. Watchers change nodes, too, and resume at their cursor.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::{Client, JSON_CONTENT_TYPE, Value, Watch, WatchEvent};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};
use uuid::Uuid;

use super::REQUEST_TIMEOUT;
use crate::failure::Failure;
use crate::load::{SessionOrder, SessionReport};

/// Number of clients with one request at a time each.
const CLIENTS: u64 = 8;
/// Time between two writes of a client.
const PACE: Duration = Duration::from_millis(80);
/// After so many writes, a client continues with the next key. So each key has a last change that no later one
/// replaces, and that every watcher must get.
const WRITES_PER_KEY: u64 = 4;
const WATCHERS: usize = 4;
/// How long a watcher keeps a connection.
const STAY: Duration = Duration::from_millis(700);
/// Time between two attempts to open a stream.
const RETRY: Duration = Duration::from_millis(50);
/// Maximum number of described errors.
const EXAMPLES: usize = 20;

/// The last version of each key.
type Last = HashMap<String, Uuid>;

/// Running clients and watchers.
pub(super) struct Sessions {
    record: Arc<Mutex<Record>>,
    clients: JoinSet<()>,
    watchers: JoinSet<Watched>,
    /// What the watchers must have got when they end, and until when. Set at the end.
    expected: watch::Sender<Option<(Arc<Last>, Instant)>>,
}

/// What the clients did.
#[derive(Default)]
struct Record {
    last: Last,
    report: SessionReport,
}

impl Record {
    fn fail(&mut self, text: String) {
        self.report.failed += 1;
        add_example(&mut self.report.failures, text);
    }
}

/// What a watcher got.
#[derive(Default)]
struct Watched {
    versions: HashSet<(String, Uuid)>,
    /// The nodes that accepted the writes.
    origins: BTreeSet<Uuid>,
    events: u64,
    resumed: u64,
    resets: u64,
    missed: Vec<String>,
}

fn add_example(examples: &mut Vec<String>, text: String) {
    if examples.len() < EXAMPLES {
        examples.push(text);
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A client with a session of its own, and without connections that stay open.
fn client(order: &SessionOrder) -> Result<Client, Failure> {
    let http = reqwest::Client::builder()
        .retry(reqwest::retry::never())
        .pool_max_idle_per_host(0)
        .http1_only()
        .no_proxy()
        .connect_timeout(REQUEST_TIMEOUT)
        .read_timeout(REQUEST_TIMEOUT);
    Ok(Client::with_http(&order.url, order.token.as_deref(), http.build()?)?)
}

impl Sessions {
    /// Starts the watchers, and then the clients.
    pub(super) async fn begin(order: &SessionOrder) -> Result<Self, Failure> {
        let (record, expected) =
            (Arc::new(Mutex::new(Record::default())), watch::Sender::new(None));
        let (mut clients, mut watchers) = (JoinSet::new(), JoinSet::new());
        for _ in 0..WATCHERS {
            let watch = client(order)?.watch("sessions", None).await?;
            watchers.spawn(Watched::default().follow(watch, expected.subscribe()));
        }
        for number in 0..CLIENTS {
            let name = format!("{}-{number}", order.agent);
            clients.spawn(write_and_read(client(order)?, name, record.clone()));
        }
        Ok(Self { record, clients, watchers, expected })
    }

    /// Stops the clients, and the watchers once they have got everything.
    pub(super) async fn end(mut self) -> SessionReport {
        self.clients.shutdown().await;
        let Record { last, mut report } = std::mem::take(&mut *lock(&self.record));
        self.expected.send_replace(Some((Arc::new(last), Instant::now() + 3 * REQUEST_TIMEOUT)));
        let mut origins = BTreeSet::new();
        while let Some(ended) = self.watchers.join_next().await {
            let Ok(watched) = ended else {
                add_example(&mut report.missed, "a watcher panicked".into());
                continue;
            };
            report.events += watched.events;
            report.repeated += watched.events - watched.versions.len() as u64;
            report.resumed += watched.resumed;
            report.resets += watched.resets;
            report.missed.extend(watched.missed);
            origins.extend(watched.origins);
        }
        report.nodes = origins.len();
        report
    }
}

/// Writes growing numbers, and reads each of them back.
async fn write_and_read(client: Client, name: String, record: Arc<Mutex<Record>>) {
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut key_number = 0;
    for number in 1_u64.. {
        pace.tick().await;
        key_number += u64::from(number.is_multiple_of(WRITES_PER_KEY));
        let key = format!("sessions/{name}/{key_number}");
        // Nobody knows which version is the last one while a write is on its way, or after it failed.
        lock(&record).last.remove(&key);
        let value = Value::bytes(JSON_CONTENT_TYPE, number.to_string());
        match client.put(&key, value).await {
            Ok(written) => {
                let mut record = lock(&record);
                record.last.insert(key.clone(), written.uuid);
                record.report.written += 1;
            }
            Err(error) => {
                lock(&record).fail(format!("PUT {key}: {error}"));
                key_number += 1;
                continue;
            }
        }
        let found = client.get(&key).await;
        let mut record = lock(&record);
        match found {
            Ok(found) if found.value.as_bytes() == number.to_string().as_bytes() => {
                record.report.read += 1;
            }
            Err(error) if error.status() != Some(404) => record.fail(format!("GET {key}: {error}")),
            outdated => {
                let found = outdated.map(|found| found.value);
                add_example(&mut record.report.outdated, format!("{key}: {found:?}, not {number}"));
            }
        }
    }
}

impl Watched {
    /// Follows changes by one connection after the other, until everything expected has come.
    async fn follow(
        mut self,
        mut watch: Watch,
        mut expected: watch::Receiver<Option<(Arc<Last>, Instant)>>,
    ) -> Self {
        loop {
            let leave_at = Instant::now() + STAY;
            // Ends when it is time for another connection, or the node has closed this one.
            while let Ok(Some(Ok(event))) = timeout_at(leave_at, watch.next()).await {
                self.add(event);
            }
            if let Some((last, until)) = &*expected.borrow_and_update() {
                self.missed = self.missing(last);
                if self.missed.is_empty() || Instant::now() > *until {
                    return self;
                }
            }
            match watch.reconnect().await {
                Ok(()) => self.resumed += 1,
                Err(_) => sleep(RETRY).await,
            }
        }
    }

    fn add(&mut self, event: WatchEvent) {
        match event {
            WatchEvent::Change(change) => {
                self.events += 1;
                self.origins.insert(change.origin);
                self.versions.insert((change.key, change.uuid));
            }
            WatchEvent::Reset(_) => self.resets += 1,
        }
    }

    /// Describes expected changes that did not come.
    fn missing(&self, last: &Last) -> Vec<String> {
        let has = |(key, version): &(&String, &Uuid)| {
            self.versions.contains(&((*key).clone(), **version))
        };
        let missing = last.iter().filter(|change| !has(change));
        missing.map(|(key, version)| format!("{key} of version {version}")).take(EXAMPLES).collect()
    }
}
