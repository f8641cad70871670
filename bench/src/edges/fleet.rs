//! Runs many simulated edges, and checks what they receive.

use std::{convert::Infallible, mem, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use kvs_edge::status::REPORT_INTERVAL;
use kvs_load::number::float_len;
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Account, Values, catalog::Page, simulated::SimulatedEdge};
use crate::server::TIMEOUT;

/// Its edges disconnect on drop.
#[derive(Debug)]
pub struct Fleet {
    edges: JoinSet<Result<Infallible>>,
    /// Each edge sends once when it has caught up, and then for each change.
    arrivals: UnboundedReceiver<(u32, Values)>,
}

enum Start {
    UpToDate { spread: Duration },
    Returning(Vec<Page>),
}

impl Fleet {
    /// Connects edges that need no comparison, evenly spread over a time.
    pub async fn connect(accounts: &[Account], spread: Duration) -> Result<Self> {
        let mut fleet = Self::start(accounts, Start::UpToDate { spread });
        fleet.receive(&Values::new()).await?;
        Ok(fleet)
    }

    /// Starts all edges at once. They share one outdated copy of the catalog.
    pub fn returning(accounts: &[Account], catalog: Vec<Page>) -> Self {
        Self::start(accounts, Start::Returning(catalog))
    }

    /// Waits until each edge has received exactly these values.
    pub async fn receive(&mut self, expected: &Values) -> Result<()> {
        let mut has_received = vec![false; self.edges.len()];
        for missing in (1..=has_received.len()).rev() {
            let (number, values) = tokio::select! {
                biased;
                Some(arrival) = self.arrivals.recv() => arrival,
                Some(end) = self.edges.join_next() => match end?.context("a simulated edge failed")? {},
                () = sleep(TIMEOUT) => bail!("{missing} simulated edges have received nothing"),
            };
            let is_repeated = mem::replace(&mut has_received[number as usize], true);
            ensure!(!is_repeated, "simulated edge {number} has received a change twice");
            ensure!(values == *expected, "simulated edge {number} differs from the hub");
        }
        Ok(())
    }

    fn start(accounts: &[Account], start: Start) -> Self {
        let (sender, arrivals) = unbounded_channel();
        let (start, mut edges) = (Arc::new(start), JoinSet::new());
        for account in accounts {
            let phase = f64::from(account.number) / float_len(accounts.len());
            edges.spawn(run(account.clone(), start.clone(), phase, sender.clone()));
        }
        Self { edges, arrivals }
    }
}

/// `phase` is the place of the edge in its fleet, from 0 to 1.
async fn run(
    account: Account,
    start: Arc<Start>,
    phase: f64,
    arrivals: UnboundedSender<(u32, Values)>,
) -> Result<Infallible> {
    if let Start::UpToDate { spread } = *start {
        sleep(spread.mul_f64(phase)).await;
    }
    let (number, mut edge) = (account.number, SimulatedEdge::connect(account).await?);
    if let Start::Returning(catalog) = &*start {
        edge.catch_up(catalog).await?;
    }
    // A report follows a poll, so neighbours must not be due together.
    let mut report_due = Instant::now() + REPORT_INTERVAL * (number % 16 + 1) / 16;
    loop {
        arrivals.send((number, mem::take(&mut edge.received)))?;
        edge.follow(true).await?;
        while edge.received.is_empty() {
            if report_due <= Instant::now() {
                edge.report().await?;
                report_due += REPORT_INTERVAL;
            }
            edge.follow(true).await?;
        }
    }
}
