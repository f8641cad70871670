//! How long `kvs du` takes, and whether it holds up writes.

use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, sleep};

use super::{BUSY, QUIET, Team};
use crate::{
    cli::Options,
    cluster::Writers,
    number::count,
    results::{Section, Unit},
    scenario::MANY_KEYS,
    server::{Product, Server},
};

/// Writes per second.
const RATE: f64 = 500.0;

/// The least time for which writes are measured.
const INTERVAL: Duration = Duration::from_secs(1);

pub async fn measure(options: &Options) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS);
    let method = format!(
        "One team has {} keys, and another writes {RATE} values per second. In each round, it first \
         writes alone, and then while an administrator repeats `kvs du` for at least {INTERVAL:?}. The \
         slowest command of the round counts, and should take at most 2 s.",
        count(keys)
    );
    let mut section = Section::new("Usage by prefix", method);
    let node = Server::start(Product::Kvs, options).await?;
    Team::create(&node, BUSY).await?.fill(keys).await?;
    let quiet = [Team::create(&node, QUIET).await?.endpoint];
    let write = || Writers::start(&quiet, RATE, |number| format!("{QUIET}/{number}"), drop);
    for _ in 0..options.rounds {
        let writers = write().await?;
        sleep(INTERVAL).await;
        let alone = writers.stop().await?;

        let writers = write().await?;
        let (end, mut longest) = (Instant::now() + INTERVAL, Duration::ZERO);
        while Instant::now() < end {
            let start = Instant::now();
            node.command(&["du"]).await?;
            longest = longest.max(start.elapsed());
        }
        let meanwhile = writers.stop().await?;

        section.add(Product::Kvs, "`kvs du`", Unit::Seconds, longest.as_secs_f64());
        for (name, latency) in [("Writes alone", alone), ("Writes during `kvs du`", meanwhile)] {
            section.add_latency(Product::Kvs, name, latency);
            section.add(Product::Kvs, format!("{name}, slowest"), Unit::Microseconds, latency.max);
        }
    }
    Ok(section)
}
