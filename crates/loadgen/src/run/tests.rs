use std::collections::HashSet;
use std::io::ErrorKind;
use std::sync::Mutex;

use bytes::Bytes;
use tokio::time::sleep;

use super::*;
use crate::workload::KeyChoice;

const WINDOW: Window =
    Window { warmup: Duration::from_millis(20), length: Duration::from_millis(100) };

/// How long the server takes for a request.
const LATENCY: Duration = Duration::from_millis(1);

/// The keys of a server in memory.
type Keys = Arc<Mutex<HashSet<String>>>;

/// A server that may not be there.
impl Target for Option<Keys> {
    type Connection = Keys;

    fn name(&self) -> &'static str {
        "memory"
    }

    async fn connect(&self, _number: usize) -> io::Result<Keys> {
        self.clone().ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn was_answered(_error: &io::Error) -> bool {
        true
    }
}

impl Connection for Keys {
    type Error = io::Error;

    async fn put(&mut self, key: &str, value: &Bytes) -> io::Result<()> {
        self.put_all(&[(key.to_owned(), value.clone())]).await
    }

    async fn get(&mut self, key: &str) -> io::Result<()> {
        sleep(LATENCY).await;
        self.lock().unwrap().contains(key).then_some(()).ok_or_else(|| ErrorKind::NotFound.into())
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> io::Result<()> {
        sleep(LATENCY).await;
        self.lock().unwrap().extend(items.iter().map(|(key, _)| key.clone()));
        Ok(())
    }
}

fn load(reads: u8, batch: usize, pace: Pace) -> Load<Option<Keys>> {
    let (prefix, choice) = ("bench".to_owned(), KeyChoice::Uniform);
    let workload = Workload { prefix, keys: 950, value_size: 64, reads, choice, batch, seed: 1 };
    let target = Some(Keys::default());
    Load { target, others: Vec::new(), workload, connections: 5, pace, window: WINDOW, threads: 2 }
}

/// Like [`run`], but does the work of both threads in the runtime of the test, whose time is virtual. In real time, the
/// whole window can pass on a busy machine before a closed loop has made a request.
async fn run_in_virtual_time(load: &Load<Option<Keys>>) -> Figures {
    let (plan, mut tally) = (Arc::new(Plan::new(load)), Tally::default());
    let (first, second) = tokio::try_join!(drive(&plan, 0), drive(&plan, 1)).unwrap();
    tally.merge(&first);
    tally.merge(&second);
    tally.figures(load)
}

#[tokio::test(start_paused = true)]
async fn filled_keys_are_all_there_to_be_read() {
    let load = load(100, 1, Pace::Closed);
    fill(load.target.clone(), &load.workload, 0..950).await.unwrap();
    assert_eq!(load.target.as_ref().unwrap().lock().unwrap().len(), 950);
    let figures = run_in_virtual_time(&load).await;
    assert_eq!((figures.errors, figures.first_error), (0, None));
    assert!(figures.reads.is_some_and(|reads| reads.count > 0));
    assert_eq!(figures.writes, None);
}

#[tokio::test(start_paused = true)]
async fn failed_requests_are_counted_and_the_first_error_is_kept() {
    let figures = run_in_virtual_time(&load(100, 1, Pace::Closed)).await;
    assert!(figures.errors > 0);
    assert_eq!(figures.first_error.as_deref(), Some("entity not found"));
}

#[tokio::test]
async fn an_open_loop_makes_as_many_requests_as_were_due() {
    let figures = run(&load(0, 1, Pace::Open(1_000.0))).await.unwrap();
    let made = figures.writes.map_or(0, |writes| writes.count) + figures.given_up;
    assert!(made.abs_diff(100) <= 1, "{made} of 100");
}

#[tokio::test(start_paused = true)]
async fn a_batch_counts_its_keys() {
    let figures = run_in_virtual_time(&load(0, 10, Pace::Closed)).await;
    assert!(figures.requests_per_second > 0.0);
    assert!((figures.keys_per_second - 10.0 * figures.requests_per_second).abs() < 0.01);
}

#[tokio::test]
async fn a_server_that_is_not_there_is_named() {
    let load = Load { target: None, ..load(0, 1, Pace::Closed) };
    assert_eq!(run(&load).await.unwrap_err().to_string(), "no connection to memory");
}
