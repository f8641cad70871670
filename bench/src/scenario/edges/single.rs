//! The traffic and the memory of one real edge, and the delay through a chain of two.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kvs_load::{
    latency::{Latency, Recording},
    number::float,
    proxy::{Line, Proxy},
};
use tokio::time::{Instant, sleep, timeout};

use super::CHANGED_KEYS;
use crate::{
    cli::Options,
    cluster::Events,
    edges::{CATALOG, Catalog, RealEdge},
    machine::resident_bytes,
    results::{Section, Unit},
    server::{Product::Kvs, Server, TIMEOUT, retry},
};

/// After this time without a byte, an edge that has caught up only waits for changes.
const QUIET_TIME: Duration = Duration::from_millis(500);
const CHANGES_PER_ROUND: usize = 20;
/// Lets the edges of a chain wait again before the next change.
const PAUSE: Duration = Duration::from_millis(50);

/// An edge behind a proxy that counts its bytes.
pub(super) struct MeteredEdge {
    edge: RealEdge,
    proxy: Proxy,
}

impl MeteredEdge {
    pub(super) async fn join(options: &Options, hub: &Server, prefix: &str) -> Result<Self> {
        let proxy = Proxy::start(vec![hub.endpoint().address], Line::default())?;
        Ok(Self { edge: RealEdge::join(options, hub, proxy.address(), prefix).await?, proxy })
    }

    pub(super) async fn bytes_per_day(&self, counted: Duration) -> Result<f64> {
        let before = self.settled_bytes().await?;
        sleep(counted).await;
        let bytes = self.settled_bytes().await? - before;
        Ok(float(bytes) * Duration::from_hours(24).div_duration_f64(counted))
    }

    /// All bytes so far, once the edge has nothing more to do.
    async fn settled_bytes(&self) -> Result<u64> {
        self.edge.wait_until_caught_up().await?;
        let quiet = retry("an edge falls silent", TIMEOUT, async || {
            let bytes = self.proxy.bytes();
            sleep(QUIET_TIME).await;
            ensure!(self.proxy.bytes() == bytes, "it keeps sending requests");
            Ok(bytes)
        });
        quiet.await
    }
}

pub(super) async fn measure(options: &Options, section: &mut Section, keys: u64) -> Result<()> {
    let hub = Server::start(Kvs, options).await?;
    let mut catalog = Catalog::create(&hub, keys).await?;
    let mut metered = MeteredEdge::join(options, &hub, CATALOG).await?;
    let mut add =
        |what: &str, bytes| section.add(Kvs, format!("One edge: {what}"), Unit::Bytes, bytes);
    add("bytes of the first copy", float(metered.settled_bytes().await?));
    add("resident memory after the first copy", resident_bytes(metered.edge.node.process())?);
    for changed in [0, CHANGED_KEYS] {
        metered.edge.node.stop().await?;
        catalog.change(&hub, changed).await?;
        let before = metered.proxy.bytes();
        metered.edge.node.restart().await?;
        let bytes = metered.settled_bytes().await? - before;
        add(&format!("bytes of a return with {changed} changed keys"), float(bytes));
    }
    metered.edge.verify(&catalog.values).await?;
    let first = &metered.edge.node;
    add("resident memory after a restart and a read of each key", resident_bytes(first.process())?);

    let one_hop = delay(options, &hub, &mut catalog, first).await?;
    section.add_latency(Kvs, "Delay of a change, hub → edge", one_hop);
    let second = RealEdge::join(options, first, first.endpoint().address, CATALOG).await?;
    let two_hops = delay(options, &hub, &mut catalog, &second.node).await?;
    section.add_latency(Kvs, "Delay of a change, hub → edge → edge", two_hops);
    second.verify(&catalog.values).await
}

/// From sending a write to the hub until a watcher at the edge knows of it.
async fn delay(
    options: &Options,
    hub: &Server,
    catalog: &mut Catalog,
    edge: &Server,
) -> Result<Latency> {
    let (mut events, mut delays) =
        (Events::below(CATALOG, edge.endpoint()).await?, Recording::new());
    for _ in 0..options.rounds * CHANGES_PER_ROUND {
        sleep(PAUSE).await;
        let began = Instant::now();
        catalog.change(hub, 1).await?;
        timeout(TIMEOUT, events.next()).await.context("an edge lacks a change")??;
        delays.add(began.elapsed());
    }
    delays.figures().context("nothing was written")
}
