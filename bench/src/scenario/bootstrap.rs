//! Initial sync of an empty node from a node under writes.

use anyhow::Result;
use tokio::time::{Duration, Instant, sleep};

use super::MANY_KEYS;
use crate::{
    cli::Options,
    cluster::{Writers, wait_until_equal},
    load::{self, scattered_key},
    machine::resident_bytes,
    number::count,
    results::{Section, Unit},
    server::{Product, Server},
};

/// Writes per second during the sync.
const RATE: f64 = 500.0;

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS);
    let method = format!(
        "A node with {} keys receives {RATE} puts per second, while an empty node starts and \
         copies all data from it.",
        count(keys)
    );
    let mut section = Section::new("Initial sync of an empty node", method);
    for &build in builds {
        let full = Server::start(build, options).await?;
        load::fill(full.endpoint(), 0..keys).await?;
        for _ in 0..options.rounds {
            one_round(options, &full, keys, &mut section).await?;
        }
    }
    Ok(section)
}

async fn one_round(
    options: &Options,
    full: &Server,
    keys: u64,
    section: &mut Section,
) -> Result<()> {
    let build = full.product;
    let key = move |number| scattered_key(number, keys);
    let writers = Writers::start(&[full.endpoint()], RATE, key, |_| {}).await?;
    sleep(Duration::from_secs(1)).await;
    let start = Instant::now();
    let mut new = full.add_node(options).await?;
    let ready = start.elapsed().as_secs_f64();
    let writes = writers.stop().await?;
    let equal = wait_until_equal([full, &new]).await?.as_secs_f64();
    section.add(build, "Time until the new node is ready", Unit::Seconds, ready);
    section.add(build, "Time from the last put until both are in sync", Unit::Seconds, equal);
    section.add_latency(build, "Puts during the sync", writes);
    for (name, node) in [("full", full), ("new", &new)] {
        let memory = resident_bytes(node.process())?;
        section.add(build, format!("Resident memory of the {name} node"), Unit::Bytes, memory);
    }
    new.stop().await
}
