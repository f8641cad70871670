//! What random overwrites of a large store cost the disk, and the latency meanwhile.

use std::{path::Path, time::Duration};

use super::{Collector, TIMEOUT, figure, stop_all};
use crate::{
    cluster::{ClusterError, Node},
    console::note,
    load::{self, Load},
    number::{float, grouped},
    results::Unit,
    scenario::{ScenarioError, Section, Settings, VALUE_SIZE, workload},
    schedule::{Pace, Window},
    workload::Workload,
};

/// Number of keys, which the bars require.
const KEYS: u64 = 5_000_000;

/// Requests per second, half of them puts. Both builds keep up with it, so both do the same work.
const RATE: f64 = 8_000.0;

const CONNECTIONS: usize = 64;

/// Short enough that a stall of a tenth of a second shows in the p99.
const ROUND: Duration = Duration::from_secs(10);

pub(in crate::scenario) async fn measure_overwrites(
    settings: &Settings,
) -> Result<Section, ScenarioError> {
    let keys = settings.keys.unwrap_or(KEYS);
    let asked = format!(
        "a node with {} keys of 256 B takes {} random reads and durable puts a second, half each, in an open loop; \
         then the program of `--baseline` does. Bytes are those that the process wrote to the disk",
        grouped(float(keys)),
        grouped(RATE)
    );
    let (builds, mut section) = settings.two_builds(asked)?;
    let rounds = settings.minutes * 60 / ROUND.as_secs();
    (section.rounds, section.seconds) = (usize::try_from(rounds).unwrap_or(0), ROUND.as_secs_f64());
    let (mut collector, mut written) = (Collector::default(), Vec::new());
    for (name, program) in &builds {
        let turn = one_turn(settings, program, keys, rounds).await?;
        collector.add(
            format!("bytes written per byte of values: {name}"),
            Unit::Times,
            turn.written,
        );
        for p99 in &turn.p99 {
            collector.add(
                format!("p99 of GET or PUT in a round: {name}"),
                Unit::Microseconds,
                *p99,
            );
        }
        written.push(turn);
    }
    if let [ours, theirs] = &written[..] {
        collector.add(figure::WRITTEN_RATIO, Unit::Times, ours.written / theirs.written);
        let worst = ours.p99.iter().copied().fold(0.0, f64::max);
        collector.add(figure::WORST_P99, Unit::Microseconds, worst);
    }
    section.readings = collector.finish();
    Ok(section)
}

/// The results of one build.
struct Turn {
    /// Bytes written to the disk for each byte of the values.
    written: f64,
    /// For each round, the greater of the p99 of reads and of puts, in microseconds.
    p99: Vec<f64>,
}

async fn one_turn(
    settings: &Settings,
    program: &Path,
    keys: u64,
    rounds: u64,
) -> Result<Turn, ScenarioError> {
    let mut node = Node::start(program, &settings.disk, None)?;
    node.wait_until_ready(TIMEOUT).await?;
    note(&format!("  {} keys into {}", grouped(float(keys)), program.display()));
    load::fill(node.endpoint(), &workload(keys, 0, 1), 0..keys).await?;
    let before = node.written_bytes().ok_or(ClusterError::Lost)?;
    let (mut puts, mut p99) = (0.0, Vec::new());
    for seed in 0..rounds {
        // Each round has other keys.
        let workload = Workload { seed, ..workload(keys, 50, 1) };
        let closed = settings.load(node.endpoint(), workload, CONNECTIONS);
        let window = Window { warmup: Duration::ZERO, length: ROUND };
        let figures = load::run(&Load { pace: Pace::Open(RATE), window, ..closed }).await?;
        if let Some(first) = figures.first_error {
            return Err(ScenarioError::Failed { errors: figures.errors, first });
        }
        puts += figures.requests_per_second * ROUND.as_secs_f64() / 2.0;
        let both = figures.reads.iter().chain(&figures.writes);
        p99.push(both.map(|latency| latency.p99).fold(0.0, f64::max));
    }
    let bytes = node.written_bytes().ok_or(ClusterError::Lost)? - before;
    stop_all([node]).await;
    Ok(Turn { written: float(bytes) / (puts * float(VALUE_SIZE as u64)), p99 })
}
