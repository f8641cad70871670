//! Write throughput of three nodes on one machine, compared to that of a single node and of the baseline.

use super::{Collector, TIMEOUT, figure, stop_all};
use crate::{
    cluster::{Node, wait_until_equal},
    load::{self, Load},
    results::Unit,
    scenario::{ScenarioError, Section, Settings, workload},
    server::Product,
};

/// Number of connections of all clients together, equally distributed over the nodes.
const CONNECTIONS: usize = 66;

/// Number of keys.
const KEYS: u64 = 100_000;

pub(in crate::scenario) async fn measure_throughput(
    settings: &Settings,
) -> Result<Section, ScenarioError> {
    let asked = format!(
        "durable puts of 256 B over {CONNECTIONS} connections in a closed loop, {KEYS} keys: \
         with all connections to a single node, with a third of them to each of three nodes that \
         replicate, and to three of `--baseline` if there is one. All share the machine, and those \
         that are not measured are idle. After each turn of three nodes, the time until they have \
         the same data is measured"
    );
    let mut section = settings.cluster_section(asked);
    let mut single = settings.node(None)?;
    single.wait_until_ready(TIMEOUT).await?;
    let mut clusters = vec![("a single node", vec![single])];
    clusters.push(("three nodes", settings.three_nodes().await?.into()));
    if settings.programs.check(Product::KvsBaseline).is_ok() {
        let nodes = settings.three_nodes_of(&settings.programs.path(Product::KvsBaseline)).await?;
        clusters.push(("three of the baseline", nodes.into()));
        section.servers.push(settings.about(Product::KvsBaseline));
    }
    let mut collector = Collector::default();
    for round in 0..settings.rounds {
        let mut rates = vec![0.0; clusters.len()];
        for place in (0..clusters.len()).map(|turn| (round + turn) % clusters.len()) {
            let (name, nodes) = &clusters[place];
            rates[place] = one_turn(settings, &mut collector, name, nodes).await?;
        }
        collector.add(figure::RATIO, Unit::Times, rates[1] / rates[0].max(1.0));
        if let Some(baseline) = rates.get(2) {
            collector.add(figure::BASELINE_RATIO, Unit::Times, rates[1] / baseline.max(1.0));
        }
    }
    section.readings = collector.finish();
    stop_all(clusters.into_iter().flat_map(|(_, nodes)| nodes)).await;
    Ok(section)
}

async fn one_turn(
    settings: &Settings,
    collector: &mut Collector,
    cluster: &str,
    nodes: &[Node],
) -> Result<f64, ScenarioError> {
    let to_first = settings.load(nodes[0].endpoint(), workload(KEYS, 0, 1), CONNECTIONS);
    let others = nodes[1..].iter().map(Node::endpoint).collect();
    let figures = load::run(&Load { others, ..to_first }).await?;
    if let Some(first) = figures.first_error {
        return Err(ScenarioError::Failed { errors: figures.errors, first });
    }
    let rate = figures.keys_per_second;
    collector.add(format!("{cluster}: acknowledged"), Unit::PerSecond, rate);
    if let Some(writes) = figures.writes {
        collector.add(format!("{cluster}: p50"), Unit::Microseconds, writes.p50);
        collector.add(format!("{cluster}: p99"), Unit::Microseconds, writes.p99);
    }
    if nodes.len() > 1 {
        let settled = wait_until_equal(&nodes.iter().collect::<Vec<_>>(), TIMEOUT).await?;
        let name = format!("{cluster}: until in sync afterwards");
        collector.add(name, Unit::Seconds, settled.as_secs_f64());
    }
    Ok(rate)
}
