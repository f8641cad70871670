//! Latency and memory with many keys.

use std::{slice, time::Duration};

use anyhow::{Context, Result};
use kvs_load::schedule::Pace;
use tokio::time::sleep;

use super::{CONNECTIONS, MANY_KEYS};
use crate::{
    cli::Options,
    load::{self, Load, workload},
    machine::resident_bytes,
    number::count,
    results::{Section, Unit},
    server::{Product, Server},
};

/// Pause after filling the store, so that its background work is not measured.
const SETTLING: Duration = Duration::from_secs(10);

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let most = options.keys.unwrap_or(5 * MANY_KEYS);
    let method = format!(
        "Clients send reads and puts in equal parts over {CONNECTIONS} connections. Their rate is \
         fixed at half of what KVS can serve with the smaller store. Latencies count from the time \
         at which a request was due."
    );
    let (mut section, mut rate) = (Section::new("Growth", method), None);
    for &build in builds {
        let node = Server::start(build, options).await?;
        for keys in [0..most / 5, most / 5..most] {
            let size = format!("{} keys", count(keys.end));
            let load = options.load(slice::from_ref(&node), workload(keys.end, 50), CONNECTIONS);
            load::fill(node.endpoint(), keys).await?;
            sleep(SETTLING).await;
            let rate = match rate {
                Some(rate) => rate,
                None => *rate.insert(load::run(&load).await?.requests_per_second / 2.0),
            };
            let load = Load { pace: Pace::Open(rate), ..load };
            for _ in 0..options.rounds {
                let figures = load::run(&load).await?;
                let served = figures.requests_per_second;
                section.add(build, format!("{size}: requests"), Unit::PerSecond, served);
                for (method, latency) in [("GET", figures.reads), ("PUT", figures.writes)] {
                    let latency = latency.with_context(|| format!("no {method} was answered"))?;
                    section.add_latency(build, &format!("{size}: {method}"), latency);
                }
                let memory = resident_bytes(node.process())?;
                section.add(build, format!("{size}: resident memory"), Unit::Bytes, memory);
            }
        }
    }
    Ok(section)
}
