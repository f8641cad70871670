//! Metrics of a cluster.

use std::collections::BTreeMap;

use super::served::{Served, serve_with, use_own_address};
use crate::wait;

/// The samples of a scrape, by name and labels.
type Samples = BTreeMap<String, f64>;

/// Starts a member of the cluster of `seed`, or of a new one.
async fn member(name: &str, seed: Option<&Served>) -> Served {
    let seed = seed.map(|seed| {
        let peer = seed.node.cluster().unwrap().failure_detector.view().me.peer;
        format!("peer://{peer}")
    });
    let served = serve_with(|settings| {
        use_own_address(settings);
        settings.node_id = Some(name.to_owned());
        settings.seed_nodes = seed.into_iter().collect();
    })
    .await;
    served.node.wait_until_synced().await;
    served
}

async fn scrape(served: &Served) -> Samples {
    samples(&served.get("/metrics").await.text())
}

fn samples(text: &str) -> Samples {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let mut samples = Samples::new();
    for line in lines {
        let (name, value) = line.rsplit_once(' ').unwrap();
        let twice = samples.insert(name.to_owned(), value.parse().unwrap());
        assert_eq!(twice, None, "{name} appears twice");
    }
    samples
}

/// Returns the name of a metric about the peer `other`.
fn of(other: &Served, figure: &str) -> String {
    let (id, name) = (other.node.database().identity().node.uuid(), other.node.database().name());
    format!("{figure}{{peer=\"{id}\",name=\"{name}\"}}")
}

fn has(samples: &Samples, name: &str, wanted: impl Fn(f64) -> bool) -> Result<(), String> {
    let value = samples.get(name).ok_or_else(|| format!("no {name} in {samples:#?}"))?;
    wanted(*value).then_some(()).ok_or_else(|| format!("{name} is {value}"))
}

/// Checks the samples of a member that has compared its data with its only peer. Gossip, streams and comparisons run
/// independently, so none of these figures implies another.
fn is_in_step(samples: &Samples, peer: &Served) -> Result<(), String> {
    for (name, wanted) in [
        (of(peer, "kvs_peer_reachable"), 1.0),
        (of(peer, "kvs_peer_versions_behind"), 0.0),
        (of(peer, "kvs_peer_refused"), 0.0),
        (of(peer, "kvs_peer_stream").replace('}', ",state=\"open\"}"), 1.0),
        (of(peer, "kvs_peer_stream").replace('}', ",state=\"held\"}"), 0.0),
        (r#"kvs_life{life="serving"}"#.to_owned(), 1.0),
        (r#"kvs_mode{mode="syncing"}"#.to_owned(), 0.0),
        ("kvs_members".to_owned(), 2.0),
        ("kvs_bootstrap_ratio".to_owned(), 1.0),
        ("kvs_twin".to_owned(), 0.0),
        (r#"kvs_peer_refusals_total{reason="outsider"}"#.to_owned(), 0.0),
        (r#"kvs_gossip_refusals_total{reason="forged"}"#.to_owned(), 0.0),
    ] {
        has(samples, &name, |value| (value - wanted).abs() < f64::EPSILON)?;
    }
    for name in [
        r#"kvs_peer_bytes_total{route="hello",direction="in"}"#,
        r#"kvs_peer_bytes_total{route="hello",direction="out"}"#,
        r#"kvs_peer_requests_total{route="hello",direction="out"}"#,
        r#"kvs_peer_requests_total{route="stream",direction="in"}"#,
        r#"kvs_peer_connections{direction="out"}"#,
        r#"kvs_gossip_datagrams_total{direction="in"}"#,
        r#"kvs_gossip_bytes_total{direction="out"}"#,
        "kvs_comparisons_total",
        "kvs_digest_records",
        "kvs_held_age_seconds",
    ] {
        has(samples, name, |value| value > 0.0)?;
    }
    has(samples, &of(peer, "kvs_peer_agreed_age_seconds"), |age| age >= 0.0)?;
    has(samples, "kvs_clock_ahead_seconds", |ahead| ahead < 15.0)?;
    has(samples, &of(peer, "kvs_peer_clock_offset_seconds"), |offset| offset.abs() < 15.0)
}

#[tokio::test]
async fn members_report_metrics_of_their_peers() {
    let first = member("first", None).await;
    let second = member("second", Some(&first)).await;
    first.put("secret-name/x", "1").await;
    wait::until("a write on one node is read on the other", async || {
        second.get("/kv/secret-name/x").await.status == 200
    })
    .await;
    wait::until("the new member is in step", async || is_in_step(&scrape(&second).await, &first))
        .await;
    second.stop().await;
    wait::until("the one that stopped cannot be reached", async || {
        scrape(&first).await[&of_gone("second", &first).await] == 0.0
    })
    .await;
    first.stop().await;
}

/// Returns the name of the reachability metric of a stopped node.
async fn of_gone(name: &str, at: &Served) -> String {
    let samples = scrape(at).await;
    let label = format!("name=\"{name}\"");
    let found = samples.into_keys();
    let mut found =
        found.filter(|known| known.starts_with("kvs_peer_reachable{") && known.contains(&label));
    found.next().unwrap()
}

#[tokio::test]
async fn every_metric_has_a_help_text_and_a_unit() {
    let served = member("alone", None).await;
    let text = served.get("/metrics").await.text();
    let lines_of = |keyword: &str| {
        let lines = text.lines().filter_map(|line| line.strip_prefix(keyword));
        lines.map(|line| line.split_once(' ').unwrap()).collect::<Vec<_>>()
    };
    let (types, helps, units) = (lines_of("# TYPE "), lines_of("# HELP "), lines_of("# UNIT "));
    assert_eq!(types.len(), types.iter().collect::<std::collections::BTreeSet<_>>().len());
    assert_eq!(types.len(), helps.len());
    for ((name, _), (helped, help)) in types.iter().zip(&helps) {
        assert!(name == helped && help.len() > 10, "{name}: {help}");
        let unit = ["_seconds", "_bytes"].into_iter().find(|unit| name.ends_with(unit));
        assert_eq!(units.iter().any(|(known, _)| known == name), unit.is_some(), "{name}");
    }
    samples(&text);
    served.stop().await;
}

#[tokio::test]
async fn without_clustering_there_are_no_cluster_metrics() {
    let served = serve_with(|settings| settings.clustering_enabled = false).await;
    let samples = scrape(&served).await;
    let lines_of = samples.keys().filter(|name| {
        ["kvs_life", "kvs_peer", "kvs_gossip", "kvs_members"].iter().any(|of| name.starts_with(of))
    });
    assert_eq!(lines_of.count(), 0, "{samples:?}");
    served.stop().await;
}
