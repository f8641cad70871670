//! The link between two sites: its delay, its bytes, failover, and large transfers.

use std::{collections::HashMap, sync::mpsc, time::Duration};

use anyhow::{Context, Result};
use kvs_load::{
    Connection,
    latency::{Latency, Recording},
    number::float,
    proxy::Line,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::rounds::turns;
use crate::{
    cli::Options,
    cluster::{Acknowledged, Events, Sites, Writers, endpoints},
    load::{PREFIX, VALUE_SIZE},
    results::{Section, Unit},
    server::{Product, Server, TIMEOUT, retry},
    target::{Endpoint, TargetError},
};

mod transfers;

const BYTES_PER_SECOND: u32 = 12_500_000;
const LINE: Line =
    Line { round_trip: Duration::from_millis(100), bytes_per_second: Some(BYTES_PER_SECOND) };
const LINE_METHOD: &str = "A proxy between two sites adds a round trip of 100 ms, and passes 100 Mbit/s in each \
     direction without loss. Bytes on the link are those of both directions with TLS, but without \
     the headers of TCP and IP.";

/// Writes per second at each site.
const RATE: f64 = 100.0;
/// Bytes are counted over two sync intervals, so that they include comparisons.
const COUNTING_TIME: Duration = Duration::from_secs(20);
/// After this time without an event, a watcher has received all writes.
const QUIET_TIME: Duration = Duration::from_secs(3);

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let method = format!(
        "{LINE_METHOD} Clients write {RATE} values of {VALUE_SIZE} bytes per second at each site. A \
         write is visible once all nodes of the other site have reported it, counted from its \
         acknowledgement. {} An initial sync lasts from the first byte on the link until the first \
         node is ready. Each site has three nodes during these transfers.",
        transfers::method(options)
    );
    let mut section = Section::new("Two sites", method);
    for &build in builds {
        for _ in 0..options.rounds {
            let mut round = Round { options, build, section: &mut section };
            for nodes in [3, 5] {
                round.small_writes(nodes).await?;
            }
            for size in [VALUE_SIZE, 64 << 10] {
                let mut sites = Sites::start(build, options, 3, LINE).await?;
                round.initial_sync(&mut sites, size).await?;
                round.bulk_writes(&mut sites, size).await?;
            }
        }
    }
    Ok(section)
}

/// With only two nodes, the cores of one machine limit the transfer less than in [`measure`].
pub(super) async fn bulk_writes(options: &Options, builds: &[Product]) -> Result<Section> {
    let method = format!("{LINE_METHOD} {}", transfers::method(options));
    let mut section = Section::new("Two sites of one node: bulk writes", method);
    for build in turns(options.rounds, builds.len()).map(|place| builds[place]) {
        let mut sites = Sites::start(build, options, 1, LINE).await?;
        Round { options, build, section: &mut section }.bulk_writes(&mut sites, VALUE_SIZE).await?;
    }
    Ok(section)
}

struct Round<'a> {
    options: &'a Options,
    build: Product,
    section: &'a mut Section,
}

impl Round<'_> {
    async fn small_writes(&mut self, nodes: usize) -> Result<()> {
        let (build, section) = (self.build, &mut *self.section);
        let name = |what: &str| format!("{nodes} + {nodes} nodes: {what}");
        let mut sites = Sites::start(build, self.options, nodes, LINE).await?;
        sites.complete().await?;

        let before = sites.proxy.bytes();
        let (there, back) = tokio::try_join!(
            delay(&sites.first, &sites.second, "there"),
            delay(&sites.second, &sites.first, "back")
        )?;
        let per_write = float(sites.proxy.bytes() - before) / float(there.count + back.count);
        section.add_latency(build, &name("visible at the site that dials"), there);
        section.add_latency(build, &name("visible at the site that accepts"), back);
        section.add(build, name("bytes for each write"), Unit::Bytes, per_write);

        let before = sites.proxy.bytes();
        sleep(COUNTING_TIME).await;
        let idle = float(sites.proxy.bytes() - before) / COUNTING_TIME.as_secs_f64();
        section.add(build, name("bytes of an idle link"), Unit::PerSecond, idle);

        let waiting = |node: &Server| Endpoint { suffix: "?sites=2", ..node.endpoint() };
        let waiting: Vec<_> = sites.first.iter().map(waiting).collect();
        let key = |number| format!("{PREFIX}/waiting/{number}");
        let writers = Writers::start(&waiting, RATE, key, |_| {}).await?;
        sleep(self.options.window().length).await;
        section.add_latency(build, &name("write with `sites=2`"), writers.stop().await?);

        for role in ["dials", "accepts"] {
            Sites::kill_gateway(if role == "dials" { &mut sites.second } else { &mut sites.first })
                .await?;
            let what = name(&format!("pause after killing the gateway that {role}"));
            section.add(build, what, Unit::Seconds, next_write(&sites, role).await?.as_secs_f64());
        }
        Ok(())
    }
}

/// Writes to all nodes of one site, and measures when the writes are on all nodes of the other.
async fn delay(from: &[Server], to: &[Server], folder: &str) -> Result<Latency> {
    let folder = format!("{PREFIX}/{folder}");
    let mut watchers = JoinSet::new();
    for node in to {
        watchers.spawn(arrivals(Events::below(&folder, node.endpoint()).await?));
    }
    let (sender, acknowledged) = mpsc::channel();
    let key = move |number| format!("{folder}/{number:08}");
    let note = move |write| sender.send(write).expect("the receiver outlives the writers");
    let writers = Writers::start(&endpoints(from), RATE, key, note).await?;
    sleep(COUNTING_TIME).await;
    writers.stop().await?;
    let nodes = watchers.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let mut delays = Recording::new();
    for Acknowledged { number, at, .. } in acknowledged.try_iter() {
        let last = nodes.iter().try_fold(at, |last, node| Some(last.max(*node.get(&number)?)));
        delays.add(last.context("a write has not reached the other site")? - at);
    }
    delays.figures().context("nothing was written")
}

async fn arrivals(mut events: Events) -> Result<HashMap<u64, Instant>, TargetError> {
    let mut arrivals = HashMap::new();
    while let Ok(numbers) = timeout(QUIET_TIME, events.next()).await {
        arrivals.extend(numbers?.into_iter().map(|number| (number, Instant::now())));
    }
    Ok(arrivals)
}

/// The time until a new write of the first site is on all nodes of the second.
async fn next_write(sites: &Sites, name: &str) -> Result<Duration> {
    let (began, key) = (Instant::now(), format!("{PREFIX}/{name}"));
    sites.first[0].endpoint().connect().await?.put(&key, &"1".into()).await?;
    for node in &sites.second {
        let mut connection = node.endpoint().connect().await?;
        retry("replication resumes", TIMEOUT, async || Ok(connection.get(&key).await?)).await?;
    }
    Ok(began.elapsed())
}
