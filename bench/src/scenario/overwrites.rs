//! What random overwrites of a large store cost the disk, and the latency meanwhile.

use std::{slice, time::Duration};

use anyhow::{Context, Result};
use kvs_load::{
    number::{float, float_len},
    schedule::{Pace, Window},
    workload::Workload,
};

use super::{CONNECTIONS, MANY_KEYS};
use crate::{
    cli::Options,
    load::{self, Load, VALUE_SIZE, workload},
    machine::written_bytes,
    number::{count, grouped},
    results::{Section, Unit},
    server::{Product, Server},
};

/// Requests per second, half of them puts. A fixed rate gives two builds the same work.
const RATE: f64 = 8_000.0;

/// Short enough that a stall of a tenth of a second shows in the p99.
const ROUND: Duration = Duration::from_secs(10);

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(5 * MANY_KEYS);
    let method = format!(
        "A node with {} keys receives {} requests per second for {} min, reads and puts in equal \
         parts. A round takes {ROUND:?}.",
        count(keys),
        grouped(RATE),
        options.minutes,
    );
    let mut section = Section::new("Overwrites of a large store", method);
    for &build in builds {
        let node = Server::start(build, options).await?;
        load::fill(node.endpoint(), 0..keys).await?;
        let (before, mut puts) = (written_bytes(node.process())?, 0);
        // Each round has its own seed, and thus other keys.
        for seed in 0..options.minutes * 60 / ROUND.as_secs() {
            let workload = Workload { seed, ..workload(keys, 50) };
            let load = options.load(slice::from_ref(&node), workload, CONNECTIONS);
            let window = Window { warmup: Duration::ZERO, length: ROUND };
            let figures = load::run(&Load { pace: Pace::Open(RATE), window, ..load }).await?;
            let writes = figures.writes.context("nothing was written")?;
            puts += writes.count;
            section.add(build, "Requests", Unit::PerSecond, figures.requests_per_second);
            section.add_latency(build, "GET", figures.reads.context("nothing was read")?);
            section.add_latency(build, "PUT", writes);
        }
        let written = written_bytes(node.process())? - before;
        let ratio = written / (float(puts) * float_len(VALUE_SIZE));
        section.add(build, "Bytes written to disk per byte of values", Unit::Times, ratio);
    }
    Ok(section)
}
