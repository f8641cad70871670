//! Cost of finding and repairing differences, in bytes and time.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use kvs_load::{number::float, workload::ValuePool, write_each};
use rand::{SeedableRng, rngs::SmallRng};
use tokio::time::{Instant, sleep};

use super::MANY_KEYS;
use crate::{
    cli::Options,
    cluster::{Traffic, three_nodes, wait_until_equal},
    load::{self, SEED, VALUE_SIZE, scattered_key},
    number::count,
    results::{Section, Unit},
    server::{Product, Server, TIMEOUT, retry},
};

/// Timeout of a sync without differences.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for which a sync ignores new writes, since streams may still deliver them.
const IN_FLIGHT: Duration = Duration::from_secs(2);

/// A value so small that keys and timestamps determine the number of bytes.
const TINY: Bytes = Bytes::from_static(b"0");

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS);
    let method = format!(
        "Three nodes have {} keys. While the first is stopped, keys are written to the second, \
         which is stopped once the third has them. When the first starts again, it can therefore \
         find the missing writes only by comparing its data with the third. Bytes are the bodies \
         of all requests that compare and repair, in both directions. Times count from the start \
         of the process.",
        count(keys)
    );
    let mut section = Section::new("Three nodes: repair", method);
    for &build in builds {
        let first = Server::start(build, options).await?;
        load::fill(first.endpoint(), 0..keys).await?;
        let mut nodes = three_nodes(first, options).await?;
        for _ in 0..options.rounds {
            one_round(&mut nodes, keys, &mut section).await?;
        }
    }
    Ok(section)
}

async fn one_round(nodes: &mut [Server; 3], keys: u64, section: &mut Section) -> Result<()> {
    let build = nodes[0].product;
    section.add(build, "Comparison of equal stores", Unit::Bytes, equal_sync(&nodes[0]).await?);
    for differing in [1, 100, keys / 10] {
        let (traffic, _) = repair(nodes, keys, differing, || TINY).await?;
        let name = format!("Differing keys: {}, with values of 1 B", count(differing));
        section.add(build, name, Unit::Bytes, float(traffic.repair_bytes()));
        section.add(build, "Handshake before a repair", Unit::Bytes, float(traffic.bytes("hello")));
    }
    let (values, mut rng) = (ValuePool::new(VALUE_SIZE, SEED), SmallRng::seed_from_u64(SEED));
    let (traffic, took) = repair(nodes, keys, keys / 10, || values.draw(&mut rng)).await?;
    let name = format!("Differing keys: {}, with values of {VALUE_SIZE} B", count(keys / 10));
    section.add(build, &name, Unit::Bytes, float(traffic.repair_bytes()));
    section.add(build, format!("{name}, time"), Unit::Seconds, took.as_secs_f64());
    Ok(())
}

/// Bytes of a sync without differences. Repeats syncs until none had to start again because the purge
/// horizon moved.
async fn equal_sync(node: &Server) -> Result<f64> {
    retry("all syncs are complete", SYNC_TIMEOUT, async || {
        let traffic = sync_traffic(node).await?;
        let [begun, agreed] = ["begin", "agree"].map(|route| traffic.requests(route));
        ensure!(begun > 0 && begun == agreed, "{traffic:?}");
        Ok(float(traffic.repair_bytes()) / float(begun))
    })
    .await
}

/// Traffic of a sync that starts now, once it no longer grows.
async fn sync_traffic(node: &Server) -> Result<Traffic> {
    let before = node.traffic().await?;
    node.request_sync().await?;
    let mut since = Traffic::default();
    loop {
        sleep(Duration::from_millis(200)).await;
        let now = node.traffic().await?.since(&before);
        if now.repair_bytes() == since.repair_bytes() {
            return Ok(now);
        }
        since = now;
    }
}

/// Makes keys differ between the first and the third node, and measures the repair.
async fn repair(
    nodes: &mut [Server; 3],
    keys: u64,
    differing: u64,
    value: impl FnMut() -> Bytes,
) -> Result<(Traffic, Duration)> {
    let [stale, writer, source] = &mut *nodes;
    stale.stop().await?;
    let names = (0..differing).map(|number| scattered_key(number, keys));
    write_each(&mut writer.endpoint().connect().await?, names, value).await?;
    wait_until_same_root(writer, source).await?;
    writer.stop().await?;
    sleep(IN_FLIGHT).await;
    let start = Instant::now();
    stale.restart().await?;
    wait_until_same_root(stale, source).await?;
    let (took, traffic) = (start.elapsed(), stale.traffic().await?);
    writer.restart().await?;
    wait_until_equal(&*nodes).await?;
    Ok((traffic, took))
}

async fn wait_until_same_root(one: &Server, other: &Server) -> Result<()> {
    retry("two nodes are in sync", TIMEOUT, async || {
        let (one, other) = (one.status().await?, other.status().await?);
        ensure!(one.root.is_some() && one.root == other.root, "{one:?} {other:?}");
        Ok(())
    })
    .await
}
