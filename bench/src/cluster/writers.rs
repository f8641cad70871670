use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use anyhow::{Context, Result};
use kvs_load::{
    Connection,
    latency::{Latency, Recording},
    schedule::{Alarm, Pace, Schedule, Window},
    workload::ValuePool,
};
use rand::{SeedableRng, rngs::SmallRng};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    load::{SEED, VALUE_SIZE},
    target::{AnyConnection, Endpoint},
};

/// Number of connections, over which writes are distributed.
const CONNECTIONS: usize = 24;

/// Writes at a fixed rate, in an open loop, until stopped.
#[derive(Debug)]
pub struct Writers {
    schedule: Arc<Schedule>,
    tasks: JoinSet<Result<Recording>>,
}

/// An acknowledged write.
#[derive(Debug, Clone, Copy)]
pub struct Acknowledged {
    /// Number of the write, starting at 0.
    pub number: u64,
    /// Index of the node in the list that was passed to [`Writers::start`].
    pub node: usize,
    /// Time of the response.
    pub at: Instant,
}

struct Plan<K, T> {
    schedule: Arc<Schedule>,
    numbers: AtomicU64,
    values: ValuePool,
    key: K,
    on_acknowledged: T,
}

impl Writers {
    /// Starts to write `rate` values per second, distributed over the nodes. Calls `on_acknowledged`
    /// for each acknowledged write.
    pub async fn start(
        nodes: &[Endpoint],
        rate: f64,
        key: impl Fn(u64) -> String + Send + Sync + 'static,
        on_acknowledged: impl Fn(Acknowledged) + Send + Sync + 'static,
    ) -> Result<Self> {
        let schedule = Arc::new(Schedule::new(Pace::Open(rate), Window::ENDLESS));
        let (numbers, values) = (AtomicU64::new(0), ValuePool::new(VALUE_SIZE, SEED));
        let plan =
            Arc::new(Plan { schedule: schedule.clone(), numbers, values, key, on_acknowledged });
        let mut connections = Vec::new();
        for (node, endpoint) in nodes.iter().enumerate().cycle().take(CONNECTIONS) {
            connections.push((node, endpoint.connect().await?));
        }
        let mut tasks = JoinSet::new();
        for (node, connection) in connections {
            tasks.spawn(write(Arc::clone(&plan), connection, node));
        }
        Ok(Self { schedule, tasks })
    }

    /// Stops the writes; returns their latencies, each measured from when the write was due.
    pub async fn stop(self) -> Result<Latency> {
        self.schedule.stop();
        let mut all = Recording::new();
        for recording in self.tasks.join_all().await {
            all.merge(&recording?);
        }
        all.figures().context("nothing was written")
    }
}

async fn write(
    plan: Arc<Plan<impl Fn(u64) -> String, impl Fn(Acknowledged)>>,
    mut connection: AnyConnection,
    node: usize,
) -> Result<Recording> {
    let mut recording = Recording::new();
    let mut alarm = Alarm::default();
    while let Some(due) = plan.schedule.turn(&mut alarm).await? {
        let number = plan.numbers.fetch_add(1, Ordering::Relaxed);
        // Connections must not draw the same values, which would be compressed together.
        let mut rng = SmallRng::seed_from_u64(number);
        connection.put(&(plan.key)(number), &plan.values.draw(&mut rng)).await?;
        let at = Instant::now();
        recording.add(at - due);
        (plan.on_acknowledged)(Acknowledged { number, node, at });
    }
    Ok(recording)
}
