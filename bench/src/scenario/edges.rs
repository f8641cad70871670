//! A [`hub`] with thousands of edges, and what a [`single`] edge needs.

use std::{slice, time::Duration};

use anyhow::Result;
use kvs_edge::{message::WAIT_SECONDS, status::REPORT_INTERVAL};

use self::{hub::Hub, single::MeteredEdge};
use super::{
    CONNECTIONS, FEW_KEYS,
    rounds::{Case, compare},
};
use crate::{
    cli::Options,
    edges::Catalog,
    load::{VALUE_SIZE, workload},
    number::count,
    results::{Section, Unit},
    server::{Product::Kvs, Server},
};

mod clients;
mod hub;
mod single;

const SIMULATED_EDGES: u32 = 2_000;
const CATALOG_KEYS: u64 = 10_000;
/// Keys that change while edges are away.
const CHANGED_KEYS: u64 = 100;
const DEPLOYED_KEYS: u64 = 10;

/// Six polls and one report. A result requires more than 300 seconds.
const IDLE_SECONDS: u64 = 331;

pub(super) async fn measure(options: &Options) -> Result<Section> {
    let keys = options.keys.unwrap_or(CATALOG_KEYS);
    let edges = options.watchers.unwrap_or(SIMULATED_EDGES);
    let idle_time = Duration::from_secs(options.idle_seconds.unwrap_or(IDLE_SECONDS));
    let mut section = Section::new("Edges", method(keys, idle_time.as_secs()));
    let mut large = Hub::start(options, keys, edges).await?;
    let idle = MeteredEdge::join(options, &large.node, "bench/unchanging").await?;
    let others = async {
        single::measure(options, &mut section, keys).await?;
        let mut small = Hub::start(options, keys, edges / 4).await?;
        let spread = idle_time.min(Duration::from_secs(WAIT_SECONDS));
        let fleets = tokio::try_join!(small.connect(spread), large.connect(spread))?;
        small.memory(&mut section)?;
        large.memory(&mut section)?;
        compare_writes(options, &mut section, keys, [&small, &large]).await?;
        small.changes(options, &mut section, fleets.0).await?;
        large.changes(options, &mut section, fleets.1).await?;
        small.mass_return(options, &mut section).await?;
        drop(small);
        large.mass_return(options, &mut section).await
    };
    let (bytes, ()) = tokio::try_join!(idle.bytes_per_day(idle_time), Box::pin(others))?;
    if idle_time > REPORT_INTERVAL {
        section.add(Kvs, "One edge: bytes of an idle day, extrapolated", Unit::Bytes, bytes);
    }
    Ok(section)
}

fn method(keys: u64, idle_seconds: u64) -> String {
    format!(
        "Each hub is a single node. Its edges pull a catalog of {} values of {VALUE_SIZE} bytes, and \
         each pushes an empty prefix. \"500 + 3 edges\" are 500 that the load generator simulates, \
         each with its own user, connection and session, and 3 nodes that were set up with \
         `kvs edge join`. All share the cores of the hubs, and stay connected while clients write to \
         another prefix of each hub in turn. The memory for an edge is the growth of the hub's \
         resident memory from inviting and connecting the simulated ones, without the sockets in \
         the kernel. A change is timed on an otherwise idle hub, from sending the write. So is a \
         deployment of {DEPLOYED_KEYS} keys, until that hub lists all edges as delivered.\n\n\
         Before all edges return at once, {CHANGED_KEYS} keys change. Each simulated edge must receive \
         exactly those, and each real one, which restarts, must serve the whole catalog. Meanwhile, \
         {CONNECTIONS} connections write as fast as they can. The return is measured once.\n\n\
         Bytes are those of HTTP in both directions, without TLS, DNS, and the headers, handshakes \
         and acknowledgements of TCP and IP. The idle edge pulls an unchanging prefix of the largest \
         hub for {idle_seconds} s. Its day does not include the daily comparisons, of which there are \
         one or two, each about as large as a return without changes.",
        count(keys)
    )
}

async fn compare_writes(
    options: &Options,
    section: &mut Section,
    keys: u64,
    hubs: [&Hub; 2],
) -> Result<()> {
    let alone = Server::start(Kvs, options).await?;
    Catalog::create(&alone, keys).await?;
    let nodes = [("No edges", &alone)].into_iter().chain(hubs.map(|hub| (&*hub.name, &hub.node)));
    let case = |(name, node)| {
        let node = slice::from_ref(node);
        Case::new(name, node, options.load(node, workload(FEW_KEYS, 0), CONNECTIONS))
    };
    let cases: Vec<_> = nodes.map(case).collect();
    compare(options, section, format!("Durable PUT, {CONNECTIONS} connections"), &cases).await
}
