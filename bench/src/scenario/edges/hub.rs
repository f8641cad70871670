//! What many edges cost their hub: while they wait, for a change, and when all return at once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kvs_load::number::float;
use tokio::time::{Instant, sleep, timeout};

use super::{CHANGED_KEYS, DEPLOYED_KEYS, clients::Writes};
use crate::{
    cli::Options,
    cluster::Events,
    console::note,
    edges::{Account, CATALOG, Catalog, Fleet, RealEdge},
    machine::{busy_time, resident_bytes},
    number::grouped,
    results::{Section, Unit},
    server::{Product::Kvs, Server, TIMEOUT, retry},
};

const SIMULATED_PER_REAL: u32 = 200;

pub(super) struct Hub {
    pub(super) name: String,
    pub(super) node: Server,
    catalog: Catalog,
    real: Vec<RealEdge>,
    simulated: u32,
    accounts: Vec<Account>,
    /// Resident bytes without the simulated edges.
    memory_before: f64,
}

impl Hub {
    /// Starts a hub with its real edges.
    pub(super) async fn start(options: &Options, keys: u64, simulated: u32) -> Result<Self> {
        let node = Server::start(Kvs, options).await?;
        let (catalog, mut real) = (Catalog::create(&node, keys).await?, Vec::new());
        for _ in 0..simulated.div_ceil(SIMULATED_PER_REAL) {
            real.push(RealEdge::join(options, &node, node.endpoint().address, CATALOG).await?);
        }
        let name = format!("{} + {} edges", grouped(simulated.into()), real.len());
        Ok(Self { name, node, catalog, real, simulated, accounts: Vec::new(), memory_before: 0.0 })
    }

    /// Adds the simulated edges. Spread over the length of a poll, they renew theirs at a steady rate.
    pub(super) async fn connect(&mut self, spread: Duration) -> Result<Fleet> {
        self.memory_before = resident_bytes(self.node.process())?;
        let began = Instant::now();
        self.accounts = Account::invite_many(&self.node, self.simulated).await?;
        note(&format!("  {}: invited in {:.1?}", self.name, began.elapsed()));
        Fleet::connect(&self.accounts, spread).await
    }

    pub(super) fn memory(&self, section: &mut Section) -> Result<()> {
        let growth = resident_bytes(self.node.process())? - self.memory_before;
        let each = growth / f64::from(self.simulated);
        self.add(section, "memory of the hub for each edge", Unit::Bytes, each);
        Ok(())
    }

    pub(super) async fn changes(
        &mut self,
        options: &Options,
        section: &mut Section,
        mut fleet: Fleet,
    ) -> Result<()> {
        let mut streams = Vec::new();
        for edge in &self.real {
            streams.push(Events::below(CATALOG, edge.node.endpoint()).await?);
        }
        self.node.wait_until_idle().await?;
        for _ in 0..options.rounds {
            let (busy_before, began) = (busy_time(self.node.process())?, Instant::now());
            fleet.receive(&self.catalog.change(&self.node, 1).await?).await?;
            for stream in &mut streams {
                timeout(TIMEOUT, stream.next()).await.context("an edge lacks a change")??;
            }
            let delay = began.elapsed();
            // By then, all edges wait again.
            self.node.wait_until_idle().await?;
            let busy = busy_time(self.node.process())?.saturating_sub(busy_before);
            for (what, time) in [
                ("time until a change has reached all", delay),
                ("processor time of the hub for a change", busy),
            ] {
                self.add(section, what, Unit::Microseconds, time.as_secs_f64() * 1e6);
            }
        }
        for _ in 0..options.rounds {
            let time = self.deploy(&mut fleet).await?.as_secs_f64() * 1e6;
            self.add(
                section,
                "time until all have confirmed a deployment",
                Unit::Microseconds,
                time,
            );
        }
        Ok(())
    }

    /// Returns the time from sending a deployment until the hub lists all edges as delivered.
    async fn deploy(&mut self, fleet: &mut Fleet) -> Result<Duration> {
        self.node.wait_until_idle().await?;
        let (began, all) = (Instant::now(), self.accounts.len() + self.real.len());
        fleet.receive(&self.catalog.deploy(&self.node, DEPLOYED_KEYS).await?).await?;
        retry("all edges confirm a deployment", TIMEOUT, async || {
            // Frequent requests would take processor time from the hub.
            sleep(Duration::from_millis(50)).await;
            let confirmed = Catalog::confirmations(&self.node).await?;
            ensure!(confirmed == all, "{confirmed} of {all} have confirmed it");
            Ok(began.elapsed())
        })
        .await
    }

    pub(super) async fn mass_return(
        &mut self,
        options: &Options,
        section: &mut Section,
    ) -> Result<()> {
        for edge in &mut self.real {
            edge.node.stop().await?;
        }
        let outdated = self.catalog.pages();
        let changed = self.catalog.change(&self.node, CHANGED_KEYS).await?;
        let pause = async {
            sleep(options.window().length).await;
            Ok(())
        };
        let usual = Writes::during(self.node.endpoint(), pause).await?;

        let mut fleet = Fleet::returning(&self.accounts, outdated);
        let returning = async {
            tokio::try_join!(fleet.receive(&changed), restart_all(&mut self.real)).map(drop)
        };
        let writes = Writes::during(self.node.endpoint(), returning).await?;
        for (what, unit, figure) in [
            ("time until all are equal", Unit::Seconds, writes.seconds),
            ("writes of clients", Unit::PerSecond, writes.per_second()),
            (
                "writes, relative to just before",
                Unit::Times,
                writes.per_second() / usual.per_second(),
            ),
            ("p99 of writes", Unit::Microseconds, writes.latency.p99),
            ("slowest write", Unit::Microseconds, writes.latency.max),
            ("failed writes", Unit::Count, float(writes.failed)),
        ] {
            self.add(section, &format!("all return, {what}"), unit, figure);
        }
        for edge in &self.real {
            edge.verify(&self.catalog.values).await?;
        }
        Ok(())
    }

    fn add(&self, section: &mut Section, what: &str, unit: Unit, figure: f64) {
        section.add(Kvs, format!("{}: {what}", self.name), unit, figure);
    }
}

async fn restart_all(edges: &mut [RealEdge]) -> Result<()> {
    for edge in &mut *edges {
        edge.node.restart().await?;
    }
    for edge in edges {
        edge.wait_until_caught_up().await?;
    }
    Ok(())
}
