//! Clients that write as fast as they can for as long as something else takes, which a
//! [`Load`](crate::load::Load) with its fixed length cannot.

use std::sync::Arc;

use anyhow::{Context, Result};
use kvs_load::{
    Connection,
    latency::{Latency, Recording},
    number::float,
    workload::{Request, Requests, ValuePool},
};
use tokio::{
    runtime::Builder,
    sync::watch,
    task::{JoinSet, spawn_blocking},
    time::Instant,
};

use crate::{
    load::{SEED, VALUE_SIZE, workload},
    scenario::{CONNECTIONS, FEW_KEYS},
    target::Endpoint,
};

pub(super) struct Writes {
    pub(super) seconds: f64,
    pub(super) latency: Latency,
    pub(super) failed: u64,
}

impl Writes {
    /// The clients have their own thread, so that they do not queue behind simulated edges.
    #[expect(clippy::disallowed_methods, reason = "this crate does not depend on kvs-system")]
    pub(super) async fn during(
        hub: Endpoint,
        work: impl Future<Output = Result<()>>,
    ) -> Result<Self> {
        let (running, until_closed) = watch::channel(());
        let clients = spawn_blocking(move || {
            Builder::new_current_thread()
                .enable_all()
                .build()?
                .block_on(write_all(hub, until_closed))
        });
        let began = Instant::now();
        work.await?;
        let seconds = began.elapsed().as_secs_f64();
        drop(running);
        let (latency, failed) = clients.await??;
        Ok(Self { seconds, latency, failed })
    }

    pub(super) fn per_second(&self) -> f64 {
        float(self.latency.count) / self.seconds
    }
}

async fn write_all(hub: Endpoint, until_closed: watch::Receiver<()>) -> Result<(Latency, u64)> {
    let (values, mut clients) = (Arc::new(ValuePool::new(VALUE_SIZE, SEED)), JoinSet::new());
    for number in 0..CONNECTIONS as u64 {
        let requests = Requests::new(&workload(FEW_KEYS, 0), values.clone(), number);
        clients.spawn(write(hub, requests, until_closed.clone()));
    }
    let (mut all, mut all_failed) = (Recording::new(), 0);
    for client in clients.join_all().await {
        let (latencies, failed) = client?;
        all.merge(&latencies);
        all_failed += failed;
    }
    Ok((all.figures().context("the hub accepted no write")?, all_failed))
}

async fn write(
    hub: Endpoint,
    mut requests: Requests,
    until_closed: watch::Receiver<()>,
) -> Result<(Recording, u64)> {
    let (mut connection, mut latencies, mut failed) = (hub.connect().await?, Recording::new(), 0);
    while until_closed.has_changed().is_ok()
        && let Request::Put(key, value) = requests.draw()
    {
        let began = Instant::now();
        match connection.put(&key, &value).await {
            Ok(()) => latencies.add(began.elapsed()),
            Err(error) if error.was_answered() => failed += 1,
            Err(_) => (connection, failed) = (hub.connect().await?, failed + 1),
        }
    }
    Ok((latencies, failed))
}
