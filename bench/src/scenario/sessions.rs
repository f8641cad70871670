//! The latency for clients that read their own writes on another node.

use std::sync::Arc;

use anyhow::{Context, Result};
use kvs_load::{
    Connection,
    latency::{Latency, Recording},
    schedule::{Alarm, Pace, Schedule},
    workload::ValuePool,
};
use rand::{SeedableRng, rngs::SmallRng};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    cli::Options,
    cluster::three_nodes,
    load::{PREFIX, SEED, VALUE_SIZE},
    number::grouped,
    results::Section,
    server::{Product, Server},
    target::KvsConnection,
};

/// Writes per second, each of which is read.
const RATE: f64 = 1_000.0;

/// Number of clients that write and read.
const CLIENTS: usize = 24;

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let method = format!(
        "Clients write {} new keys per second. They read each key at once on another node, with \
         the `Kvs-Session` header of the write, so that node waits until it has the key.",
        grouped(RATE)
    );
    let mut section = Section::new("Three nodes: reading your own write", method);
    for &build in builds {
        let nodes = three_nodes(Server::start(build, options).await?, options).await?;
        for round in 0..options.rounds {
            let reads = reads_after_writes(options, &nodes, round).await?;
            section.add_latency(build, "Read on another node", reads);
        }
    }
    Ok(section)
}

async fn reads_after_writes(options: &Options, nodes: &[Server], round: usize) -> Result<Latency> {
    let schedule = Arc::new(Schedule::new(Pace::Open(RATE), options.window()));
    let connect = |number: usize| KvsConnection::connect(nodes[number % nodes.len()].endpoint());
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        let (writes, reads) = (connect(number).await?, connect(number + 1).await?);
        let prefix = format!("{PREFIX}/{round}/{number}");
        clients.spawn(client(writes, reads, schedule.clone(), prefix));
    }
    let mut all = Recording::new();
    for recording in clients.join_all().await {
        all.merge(&recording?);
    }
    all.figures().context("nothing was read")
}

/// Writes to one node and reads on another; returns the latencies of the reads.
async fn client(
    mut writes: KvsConnection,
    mut reads: KvsConnection,
    schedule: Arc<Schedule>,
    prefix: String,
) -> Result<Recording> {
    let (values, mut rng) = (ValuePool::new(VALUE_SIZE, SEED), SmallRng::seed_from_u64(SEED));
    let (mut recording, mut alarm) = (Recording::new(), Alarm::default());
    let mut number = 0_u64;
    while let Some(due) = schedule.turn(&mut alarm).await? {
        let key = format!("{prefix}/{number}");
        reads.set_session(writes.put_in_session(&key, values.draw(&mut rng)).await?);
        let sent = Instant::now();
        reads.get(&key).await?;
        if schedule.counts(due, sent) {
            recording.add(sent.elapsed());
        }
        number += 1;
    }
    Ok(recording)
}
