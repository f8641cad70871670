//! Load: writers and readers that each send one request at a time, at a constant rate.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_load::schedule::{Alarm, Pace, Schedule, Window};
use kvs_testing::ledger::Ledger;
use rand::seq::IndexedRandom as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::failure::Failure;
use crate::load::{Order, Report};

/// Number of writers, and of readers.
const WORKERS: u32 = 16;
/// Number of keys per writer. It is so high that seconds pass between two writes of a key: writes within the precision
/// of the nodes' clocks are concurrent.
const KEYS: usize = 128;
/// Maximum number of described failures.
const EXAMPLES: usize = 20;

/// A running or finished load.
#[derive(Debug)]
pub(super) struct Traffic {
    /// Requested writes and reads per second.
    ordered: [u32; 2],
    counts: Arc<Counts>,
    began: Instant,
    took: Option<Duration>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

#[derive(Debug)]
struct Counts {
    began: Instant,
    written: AtomicU64,
    read: AtomicU64,
    failed: AtomicU64,
    longest: AtomicU64,
    failures: Mutex<Vec<String>>,
}

/// State of a worker.
#[derive(Clone)]
struct Worker {
    http: reqwest::Client,
    url: String,
    token: Option<String>,
    /// No other worker writes these.
    keys: Vec<String>,
    ledger: Arc<Ledger>,
    counts: Arc<Counts>,
}

impl Traffic {
    pub(super) fn begin(http: &reqwest::Client, order: &Order, ledger: &Arc<Ledger>) -> Self {
        let counts = Arc::new(Counts::new());
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        for number in 0..WORKERS {
            let keys = (0..KEYS).map(|key| format!("{}/w{number}/k{key}", order.prefix)).collect();
            let (http, url, token) = (http.clone(), order.url.clone(), order.token.clone());
            let worker =
                Worker { http, url, token, keys, ledger: ledger.clone(), counts: counts.clone() };
            if let Some(pace) = pace(order.writes) {
                tasks.spawn(stop.clone().run_until_cancelled_owned(worker.clone().write(pace)));
            }
            if let Some(pace) = pace(order.reads) {
                tasks.spawn(stop.clone().run_until_cancelled_owned(worker.read(pace)));
            }
        }
        tasks.close();
        let ordered = [order.writes, order.reads];
        Self { ordered, counts, began: Instant::now(), took: None, stop, tasks }
    }

    pub(super) const fn flows(&self) -> bool {
        self.took.is_none()
    }

    pub(super) async fn end(&mut self) -> Report {
        self.stop.cancel();
        self.tasks.wait().await;
        self.took = self.took.or(Some(self.began.elapsed()));
        self.report()
    }

    pub(super) fn report(&self) -> Report {
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let counts = &self.counts;
        Report {
            ordered: self.ordered,
            seconds: self.took.unwrap_or_else(|| self.began.elapsed()).as_secs_f64(),
            written: load(&counts.written),
            read: load(&counts.read),
            failed: load(&counts.failed),
            failures: counts.failures.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            longest: load(&counts.longest),
        }
    }
}

/// Schedule of one worker for this total rate. A worker that was delayed by a slow response catches up, so that the
/// average rate is the requested one.
fn pace(each_second: u32) -> Option<Schedule> {
    let pace = Pace::Open(f64::from(each_second) / f64::from(WORKERS));
    (each_second > 0).then(|| Schedule::new(pace, Window::ENDLESS))
}

impl Worker {
    async fn write(self, pace: Schedule) -> Result<(), Failure> {
        let (mut alarm, mut keys) = (Alarm::default(), self.keys.iter().cycle());
        while let (Some(_due), Some(key)) = (pace.turn(&mut alarm).await?, keys.next()) {
            let number = self.ledger.next_number();
            let ticket = self.ledger.begin(key, Some(number));
            let request = self.http.put(self.at(key)).header("content-type", "application/json");
            let body = format!("{{\"n\":{number},\"pad\":\"{}\"}}", "x".repeat(200));
            match self.send(request.body(body), &[200, 201, 204]).await {
                Ok(()) => {
                    self.ledger.acknowledge_in_order(&ticket);
                    self.counts.written.fetch_add(1, Ordering::Relaxed);
                }
                Err(failure) => self.counts.fail(&format!("PUT {key}: {failure}")),
            }
        }
        Ok(())
    }

    async fn read(self, pace: Schedule) -> Result<(), Failure> {
        let mut alarm = Alarm::default();
        while pace.turn(&mut alarm).await?.is_some() {
            let Some(key) = self.keys.choose(&mut rand::rng()) else { break };
            // Recent writes may not be replicated yet.
            match self.send(self.http.get(self.at(key)), &[200, 404]).await {
                Ok(()) => {
                    self.counts.read.fetch_add(1, Ordering::Relaxed);
                }
                Err(failure) => self.counts.fail(&format!("GET {key}: {failure}")),
            }
        }
        Ok(())
    }

    fn at(&self, key: &str) -> String {
        format!("{}/kv/{key}", self.url)
    }

    async fn send(&self, request: reqwest::RequestBuilder, fine: &[u16]) -> Result<(), Failure> {
        let request = match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        };
        let began = Instant::now();
        let answer = request.send().await?;
        let status = answer.status().as_u16();
        let body = answer.bytes().await?;
        let took = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.counts.longest.fetch_max(took, Ordering::Relaxed);
        if fine.contains(&status) {
            return Ok(());
        }
        Err(Failure::new(format!("{status} {}", String::from_utf8_lossy(&body))))
    }
}

impl Counts {
    fn new() -> Self {
        Self {
            began: Instant::now(),
            written: AtomicU64::new(0),
            read: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            longest: AtomicU64::new(0),
            failures: Mutex::default(),
        }
    }

    fn fail(&self, text: &str) {
        self.failed.fetch_add(1, Ordering::Relaxed);
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        if failures.len() < EXAMPLES {
            failures.push(format!("{:.1} s: {text}", self.began.elapsed().as_secs_f64()));
        }
    }
}
