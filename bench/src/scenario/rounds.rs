//! Measures servers in interleaved rounds.

use anyhow::Result;
use kvs_load::number::float;

use crate::{
    cli::Options,
    cluster::{processes, wait_until_equal},
    console::note,
    load::{Load, run_with_usage},
    number::grouped,
    results::{Comparison, Measurement, Round, Section, Unit},
    server::Server,
    target::Protocol,
};

/// A load that is measured in every round.
pub(super) struct Case<'a> {
    pub(super) name: String,
    /// One server, or the nodes of a cluster.
    pub(super) servers: &'a [Server],
    pub(super) load: Load,
    /// Number of streams that are open on the first server during the load.
    pub(super) idle_streams: u32,
}

impl<'a> Case<'a> {
    pub(super) fn new(name: impl Into<String>, servers: &'a [Server], load: Load) -> Self {
        Self { name: name.into(), servers, load, idle_streams: 0 }
    }

    /// Sets [`Endpoint::suffix`](crate::target::Endpoint::suffix) for all servers.
    pub(super) fn with_suffix(mut self, suffix: &'static str) -> Self {
        for endpoint in self.load.others.iter_mut().chain([&mut self.load.target]) {
            endpoint.suffix = suffix;
        }
        self
    }

    /// Sends the requests of Consul to a single server.
    pub(super) fn through_consul_api(mut self) -> Self {
        self.load.target.protocol = Protocol::Consul;
        self
    }

    /// Returns `None` if the limits of the server refuse the streams.
    async fn run(&self) -> Result<Option<Round>> {
        if self.idle_streams == 0 {
            return self.run_load().await.map(Some);
        }
        let node = &self.servers[0];
        let Some(streams) = node.open_streams(self.idle_streams).await? else { return Ok(None) };
        let round = self.run_load().await?;
        node.close_streams(streams).await?;
        Ok(Some(round))
    }

    async fn run_load(&self) -> Result<Round> {
        let (mut figures, usage) = run_with_usage(&self.load, &processes(self.servers)).await?;
        // The load generator takes each list for one key.
        figures.keys_per_second *= float(self.load.target.layout.keys_per_read());
        Ok(Round { figures, usage })
    }
}

/// Measures every case once per round, and adds the comparison to `section`.
pub(super) async fn compare(
    options: &Options,
    section: &mut Section,
    title: String,
    cases: &[Case<'_>],
) -> Result<()> {
    let empty = |case: &Case<'_>| Measurement {
        name: case.name.clone(),
        product: case.servers[0].product,
        rounds: Vec::new(),
    };
    let mut measurements: Vec<Measurement> = cases.iter().map(empty).collect();
    for place in turns(options.rounds, cases.len()) {
        let case @ Case { name, servers, .. } = &cases[place];
        let Some(round) = case.run().await? else { continue };
        note(&format!("  {title}: {name}: {}/s", grouped(round.figures.keys_per_second)));
        measurements[place].rounds.push(round);
        // A backlog would flatter a cluster.
        if servers.len() > 1 && !servers[0].product.is_other_store() {
            let seconds = wait_until_equal(*servers).await?.as_secs_f64();
            let name = "Time after a round until all nodes have the same data";
            section.add(servers[0].product, name, Unit::Seconds, seconds);
        }
        // Background work, such as a compaction, would slow down the next case.
        for server in *servers {
            server.wait_until_idle().await?;
        }
    }
    section.comparisons.push(Comparison { title, measurements });
    Ok(())
}

/// The order in which `count` servers are measured. Each round starts with another one, so that
/// changes of the machine over time affect all of them.
pub(super) fn turns(rounds: usize, count: usize) -> impl Iterator<Item = usize> {
    (0..rounds).flat_map(move |round| (0..count).map(move |place| (place + round) % count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_round_begins_with_another_server() {
        assert_eq!(turns(3, 3).collect::<Vec<_>>(), [0, 1, 2, 1, 2, 0, 2, 0, 1]);
    }
}
