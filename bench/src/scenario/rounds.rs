//! Measures servers in interleaved rounds.

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;

use crate::{
    cli::Options,
    cluster::wait_until_equal,
    console::note,
    load::{self, Load},
    number::grouped,
    results::{Comparison, Measurement, Section, Unit},
    server::Server,
};

/// Pause before each load, in which servers finish background work.
const PAUSE: Duration = Duration::from_millis(300);

/// A load that is measured in every round.
pub(super) struct Case<'a> {
    pub(super) name: String,
    /// One server, or the nodes of a cluster.
    pub(super) servers: &'a [Server],
    pub(super) load: Load,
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
        let Case { name, servers, load } = &cases[place];
        sleep(PAUSE).await;
        let figures = load::run(load).await?;
        note(&format!("  {title}: {name}: {}/s", grouped(figures.keys_per_second)));
        measurements[place].rounds.push(figures);
        if servers.len() > 1 {
            // A backlog would flatter this cluster, and slow down the next case.
            let seconds = wait_until_equal(*servers).await?.as_secs_f64();
            let name = "Time after a round until all nodes have the same data";
            section.add(servers[0].product, name, Unit::Seconds, seconds);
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
