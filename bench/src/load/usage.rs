//! The processor time and the memory that servers use under a load.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use kvs_load::Target;
use serde::Serialize;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use super::{Figures, Load, run};
use crate::{
    machine::{busy_time_of_all, resident_bytes},
    target::{AnyConnection, Endpoint, TargetError},
};

/// What the processes of a server or a cluster have used together.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Usage {
    /// Processor time during the measured interval, divided by the requests in it.
    pub microseconds_per_request: f64,
    /// Resident memory after the load.
    pub resident_bytes: f64,
}

/// Runs a load like [`run`], and observes these processes meanwhile.
pub async fn run_with_usage(load: &Load, processes: &[u32]) -> Result<(Figures, Usage)> {
    let opened = Arc::new(Semaphore::new(0));
    let counted = with_counted_connections(load, &opened);
    let busy_cores = async {
        // The load generator begins its warm-up once all connections are open.
        opened.acquire_many(load.connections.try_into()?).await?.forget();
        sleep(load.window.warmup).await;
        busy_cores(processes, load.window.length).await
    };
    let (figures, busy_cores) = tokio::try_join!(run(&counted), busy_cores)?;
    let usage = Usage {
        microseconds_per_request: 1e6 * busy_cores / figures.requests_per_second,
        resident_bytes: processes.iter().copied().map(resident_bytes).sum::<Result<f64>>()?,
    };
    Ok((figures, usage))
}

/// The average number of cores that the processes use during the next `interval`.
async fn busy_cores(processes: &[u32], interval: Duration) -> Result<f64> {
    let (start, before) = (Instant::now(), busy_time_of_all(processes)?);
    sleep(interval).await;
    Ok(busy_time_of_all(processes)?.saturating_sub(before).div_duration_f64(start.elapsed()))
}

fn with_counted_connections(load: &Load, opened: &Arc<Semaphore>) -> kvs_load::Load<Counted> {
    let Load { target, others, workload, connections, pace, window, threads } = load.clone();
    let counted = |endpoint| Counted { endpoint, opened: Arc::clone(opened) };
    let (target, others) = (counted(target), others.into_iter().map(counted).collect());
    kvs_load::Load { target, others, workload, connections, pace, window, threads }
}

/// An endpoint that adds a permit to `opened` for each connection.
#[derive(Clone)]
struct Counted {
    endpoint: Endpoint,
    opened: Arc<Semaphore>,
}

impl Target for Counted {
    type Connection = AnyConnection;

    fn name(&self) -> &'static str {
        self.endpoint.name()
    }

    async fn connect(&self, _number: usize) -> Result<AnyConnection, TargetError> {
        self.endpoint.connect().await.inspect(|_| self.opened.add_permits(1))
    }

    fn was_answered(error: &TargetError) -> bool {
        error.was_answered()
    }
}
