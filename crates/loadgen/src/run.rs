//! Runs of the load generator.

use std::error::Error;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{io, mem};

use bytes::Bytes;
use kvs_types::causes::with_causes;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};
use tokio::sync::{Barrier, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::latency::{Latency, Recording};
use crate::number::{float, float_len, whole};
use crate::schedule::{Alarm, Pace, Schedule, Window};
use crate::target::{Connection, ErrorOf, Target};
use crate::workload::{Request, Requests, ValuePool, Workload, key_name};

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Load<T> {
    /// The server.
    pub target: T,
    /// More servers; connections are spread evenly over all.
    pub others: Vec<T>,
    /// The requests.
    pub workload: Workload,
    /// The number of connections, each with at most one request in flight.
    pub connections: usize,
    /// When requests are sent.
    pub pace: Pace,
    /// The measured part.
    pub window: Window,
    /// The number of threads that share the connections.
    pub threads: usize,
}

/// An error that ends a run.
#[derive(Debug, thiserror::Error)]
pub enum LoadError<E: Error + 'static> {
    /// The server cannot be reached.
    #[error("no connection to {name}")]
    Connect {
        /// The server.
        name: &'static str,
        /// Why not.
        source: E,
    },
    /// The system refuses a thread or a timer.
    #[error("the load generator could not start")]
    Start(#[from] io::Error),
    /// The keys to measure with cannot be written.
    #[error("{name} did not accept the keys to measure with")]
    Fill {
        /// The server.
        name: &'static str,
        /// Why not.
        source: E,
    },
    /// A thread of the load generator panicked.
    #[error("a thread of the load generator ended early")]
    Lost,
}

/// The results of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// Requests answered with success, per second.
    pub requests_per_second: f64,
    /// Keys read or written, per second; more than requests for batches.
    pub keys_per_second: f64,
    /// Latency of reads, if there were any.
    pub reads: Option<Latency>,
    /// Latency of writes, if there were any.
    pub writes: Option<Latency>,
    /// Requests that failed.
    pub errors: u64,
    /// The first error.
    pub first_error: Option<String>,
    /// Requests of an open loop that were never sent, because the server was too slow.
    pub given_up: u64,
}

/// Runs a load to its end.
pub async fn run<T: Target>(load: &Load<T>) -> Result<Figures, LoadError<ErrorOf<T>>> {
    let plan = Arc::new(Plan::new(load));
    let threads = (0..load.threads).map(|thread| start_thread(&plan, thread));
    let threads: Vec<_> = threads.collect::<io::Result<_>>()?;
    let mut tally = Tally::default();
    for thread in threads {
        tally.merge(&thread.await.map_err(|_closed| LoadError::Lost)??);
    }
    Ok(tally.figures(load))
}

/// What the threads of one run share.
struct Plan<T> {
    load: Load<T>,
    values: Arc<ValuePool>,
    schedule: Schedule,
    /// Makes the connections wait until all are open.
    ready: Barrier,
}

impl<T: Target> Plan<T> {
    fn new(load: &Load<T>) -> Self {
        Self {
            load: load.clone(),
            values: Arc::new(ValuePool::new(load.workload.value_size, load.workload.seed)),
            schedule: Schedule::new(load.pace, load.window),
            ready: Barrier::new(load.connections),
        }
    }

    async fn connect(&self, number: usize) -> Result<T::Connection, LoadError<ErrorOf<T>>> {
        let Load { target, others, .. } = &self.load;
        let place = number % (others.len() + 1);
        let target = place.checked_sub(1).map_or(target, |place| &others[place]);
        let connection = target.connect(number).await;
        connection.map_err(|source| LoadError::Connect { name: target.name(), source })
    }
}

type Outcome<T> = Result<Tally, LoadError<ErrorOf<T>>>;

/// Each thread has its own runtime, so that connections never move between threads.
fn start_thread<T: Target>(
    plan: &Arc<Plan<T>>,
    thread: usize,
) -> io::Result<oneshot::Receiver<Outcome<T>>> {
    let (done, outcome) = oneshot::channel();
    let plan = Arc::clone(plan);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name(format!("load-{thread}")).spawn(move || {
        done.send(runtime.block_on(drive(&plan, thread))).ok();
    })?;
    Ok(outcome)
}

/// Runs all connections of a thread.
async fn drive<T: Target>(plan: &Arc<Plan<T>>, thread: usize) -> Outcome<T> {
    let tally = Arc::new(Mutex::new(Tally::default()));
    let mut workers = JoinSet::new();
    for number in (thread..plan.load.connections).step_by(plan.load.threads) {
        workers.spawn(work(Arc::clone(plan), number, Arc::clone(&tally)));
    }
    while let Some(ended) = workers.join_next().await {
        let ended = ended.map_err(|_panicked| LoadError::Lost)?;
        ended.inspect_err(|_error| plan.schedule.stop())?;
    }
    Ok(mem::take(&mut tally.lock().unwrap_or_else(PoisonError::into_inner)))
}

/// Sends the requests of one connection.
async fn work<T: Target>(
    plan: Arc<Plan<T>>,
    number: usize,
    tally: Arc<Mutex<Tally>>,
) -> Result<(), LoadError<ErrorOf<T>>> {
    let values = Arc::clone(&plan.values);
    let mut requests = Requests::new(&plan.load.workload, values, number as u64);
    let connected = plan.connect(number).await;
    plan.ready.wait().await;
    let mut connection = connected?;
    let mut alarm = Alarm::default();
    while let Some(due) = plan.schedule.turn(&mut alarm).await? {
        let request = requests.draw();
        let outcome = match &request {
            Request::Get(key) => connection.get(key).await,
            Request::Put(key, value) => connection.put(key, value).await,
            Request::PutAll(items) => connection.put_all(items).await,
        };
        let now = Instant::now();
        if plan.schedule.counts(due, now) {
            let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
            // From the time it was due, not from when it was sent: a user waits for both.
            match (&outcome, request) {
                (Ok(()), Request::Get(_)) => tally.reads.add(now - due),
                (Ok(()), _) => tally.writes.add(now - due),
                (Err(error), _) => {
                    tally.errors += 1;
                    tally.first_error.get_or_insert_with(|| with_causes(error));
                }
            }
        }
        if outcome.is_err_and(|error| !T::was_answered(&error)) {
            connection = plan.connect(number).await?;
        }
    }
    Ok(())
}

/// The sums of a run.
#[derive(Debug, Default)]
struct Tally {
    reads: Recording,
    writes: Recording,
    errors: u64,
    first_error: Option<String>,
}

impl Tally {
    fn merge(&mut self, other: &Self) {
        self.reads.merge(&other.reads);
        self.writes.merge(&other.writes);
        self.errors += other.errors;
        self.first_error = self.first_error.take().or_else(|| other.first_error.clone());
    }

    fn figures<T>(self, load: &Load<T>) -> Figures {
        let seconds = load.window.length.max(Duration::from_millis(1)).as_secs_f64();
        let (reads, writes) = (float(self.reads.count()), float(self.writes.count()));
        let given_up = match load.pace {
            Pace::Closed => 0,
            Pace::Open(rate) => whole(rate * load.window.length.as_secs_f64())
                .saturating_sub(self.reads.count() + self.writes.count() + self.errors),
        };
        Figures {
            requests_per_second: (reads + writes) / seconds,
            keys_per_second: (reads + writes * float_len(load.workload.batch)) / seconds,
            reads: self.reads.figures(),
            writes: self.writes.figures(),
            errors: self.errors,
            first_error: self.first_error,
            given_up,
        }
    }
}

/// The number of connections of [`fill`].
const FILLING: usize = 8;

/// Writes the keys of a workload with numbers in `range` once each.
pub async fn fill<T: Target>(
    target: T,
    workload: &Workload,
    range: Range<u64>,
) -> Result<(), LoadError<ErrorOf<T>>> {
    let values = Arc::new(ValuePool::new(workload.value_size, workload.seed));
    let name = target.name();
    let mut parts = JoinSet::new();
    for part in 0..FILLING {
        let (target, prefix) = (target.clone(), workload.prefix.clone());
        let values = Arc::clone(&values);
        let numbers = range.clone().skip(part).step_by(FILLING);
        parts.spawn(async move {
            let mut rng = SmallRng::seed_from_u64(part as u64);
            let keys = numbers.map(|number| key_name(&prefix, number));
            write_each(&mut target.connect(part).await?, keys, || values.draw(&mut rng)).await
        });
    }
    let outcome = parts.join_all().await.into_iter().collect::<Result<(), _>>();
    outcome.map_err(|source| LoadError::Fill { name, source })
}

/// The most keys in a request; etcd allows 128 in a transaction.
const PER_REQUEST: usize = 100;

/// The most bytes of values in a request with several keys.
const BYTES_PER_REQUEST: usize = 4 << 20;

/// Writes each key once, many in a request.
pub async fn write_each<C: Connection>(
    connection: &mut C,
    keys: impl Iterator<Item = String>,
    mut value: impl FnMut() -> Bytes,
) -> Result<(), C::Error> {
    let mut items = Vec::new();
    for key in keys {
        let value = value();
        let most = (BYTES_PER_REQUEST / value.len().max(1)).clamp(1, PER_REQUEST);
        items.push((key, value));
        if items.len() >= most {
            connection.put_all(&items).await?;
            items.clear();
        }
    }
    if items.is_empty() { Ok(()) } else { connection.put_all(&items).await }
}

#[cfg(test)]
mod tests;
