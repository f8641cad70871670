//! A cluster with many members on one machine. `KVS_MEMBERS` is their number, which `scripts/rounds members 50` sets.

use std::time::Duration;

use futures_util::future::join_all;
use kvs_client::{Client, Convergence};
use kvs_system::time::monotonic;

use crate::support::{Home, Process, Site, all_connected, all_converged, wait};

/// Enough that syncs are more frequent than `sync_interval`.
const MEMBERS: u8 = 6;
const SEEDS: u8 = 3;
/// Nodes that start at once. They share the processors of one machine, and each greets and syncs with all others.
const WAVE: usize = 8;

/// The metrics behind the alerts about a cluster, with the greatest value at which the alert does not fire.
const ALERT_LIMITS: [(&str, f64); 9] = [
    ("kvs_peer_agreed_age_seconds", 300.0),
    ("kvs_peer_refused", 0.0),
    ("kvs_clock_ahead_seconds", 5.0),
    ("kvs_twin", 0.0),
    ("kvs_peers_founded_apart", 0.0),
    ("kvs_kept_stores", 0.0),
    ("kvs_audit_tampered", 0.0),
    (r#"kvs_audit_peers{state="rewritten"}"#, 0.0),
    (r#"kvs_audit_peers{state="silent"}"#, 0.0),
];

#[tokio::test(flavor = "multi_thread")]
async fn many_members_replicate_purge_and_survive_the_loss_of_several() {
    let count = std::env::var("KVS_MEMBERS").map_or(MEMBERS, |count| count.parse().unwrap());
    assert!(count > SEEDS, "KVS_MEMBERS must be greater than {SEEDS}");
    let site = Site::new();
    let homes = homes(&site, count);
    let mut nodes = form(&homes).await;
    write_on_each(&nodes).await;
    measure_idle(&nodes).await;
    all_healthy(&nodes).await;
    assert_only_reported_down(&nodes, &[]);

    let remaining = nodes.len() - (nodes.len() / 10).max(2);
    let killed = kill(nodes.split_off(remaining)).await;
    for node in &nodes {
        for id in &killed {
            node.logs(["node down", id]).await;
        }
    }
    let records = nodes[0].status().await.unwrap().records.unwrap();
    nodes[0].delete("from/0").await;
    nodes[1].put("from/1", "2").await;
    all_converged(&references(&nodes)).await;

    let returned = monotonic();
    nodes.extend(homes[remaining..].iter().map(Home::start));
    all_connected(&references(&nodes)).await;
    println!("{} killed members were back after {:.1?}", killed.len(), returned.elapsed());
    for node in &nodes {
        node.wait_for_status("a purge", |status| status.records == Some(records - 1)).await;
        assert_eq!(node.text("from/0").await, None);
        assert_eq!(node.text("from/1").await.as_deref(), Some("2"));
    }
    println!("the tombstone that waited for them was purged after {:.1?}", returned.elapsed());
    all_healthy(&nodes).await;
    assert_only_reported_down(&nodes, &killed);
}

/// With 50 members, the intervals have their defaults. Fewer members sync sooner, so that the test is short.
fn homes(site: &Site, count: u8) -> Vec<Home> {
    site.cluster_file("cluster.kvs");
    let seconds = (count / 5).clamp(1, 10);
    let settings = format!(
        "sync_interval: {seconds}s\ncatchup_interval: {seconds}00ms\ngossip_interval: 1s\nseed_timeout: 1m\n\
         tombstone_retention: 1s\n"
    );
    (1..=count).map(|number| site.member(number, SEEDS, &settings)).collect()
}

async fn form(homes: &[Home]) -> Vec<Process> {
    let began = monotonic();
    let mut nodes = Vec::new();
    for wave in homes.chunks(WAVE) {
        nodes.extend(wave.iter().map(Home::start));
        all_connected(&references(&nodes)).await;
    }
    println!("{} members formed a cluster in {:.1?}", nodes.len(), began.elapsed());
    nodes
}

/// Writes a key on each node, and reads it on all.
async fn write_on_each(nodes: &[Process]) {
    let mut times = Vec::new();
    // To make a client takes longer than to replicate a write.
    let readers: Vec<Client> = nodes.iter().map(Process::client).collect();
    for (number, node) in nodes.iter().enumerate() {
        let key = format!("from/{number}");
        node.put(&key, "1").await;
        let acknowledged = monotonic();
        join_all(readers.iter().map(|reader| wait_until_read(reader, &key))).await;
        times.push(acknowledged.elapsed());
    }
    times.sort_unstable();
    let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
    println!("a write was read on all nodes after {median:.0?} (median), at most {longest:.0?}");
    let session = readers[0].session().unwrap();
    println!("a session that has read them has {} bytes", session.len());
    let elsewhere = nodes[1].client();
    elsewhere.join_session(&session);
    elsewhere.get("from/0").await.unwrap();
    all_converged(&references(nodes)).await;
}

async fn wait_until_read(reader: &Client, key: &str) {
    let stored = wait::until(&format!("{key} arrives"), async || reader.get(key).await).await;
    assert_eq!(stored.value.as_bytes(), b"1");
}

/// Prints what nodes use during a round of syncs. The first node is left out, since it is asked whether the round is over.
async fn measure_idle(nodes: &[Process]) {
    let (first, idle) = nodes.split_first().unwrap();
    let used = || idle.iter().map(processor_time).sum::<Option<Duration>>();
    let (before, began) = (used(), monotonic());
    let now = first.status().await.unwrap().now;
    first.wait_for_status("a round of syncs", |status| status.held > now).await;
    let (after, round) = (used(), began.elapsed());
    println!("a node had proof of all writes after {round:.1?}");
    // Only Linux reports this.
    let Some((before, after)) = before.zip(after) else { return };
    let each = after.saturating_sub(before) / u32::try_from(idle.len()).unwrap();
    let metrics = idle[0].metrics().await;
    println!(
        "an idle node uses {:.1} % of a core and {:.0} MiB",
        100.0 * each.div_duration_f64(round),
        greatest(&metrics, "kvs_resident_memory_bytes").unwrap() / 1_048_576.0
    );
}

/// Waits until every node reports that it is in sync with all others, and gives no reason for an alert.
async fn all_healthy(nodes: &[Process]) {
    let mut oldest = 0.0_f64;
    for node in nodes {
        let is_converged = async || {
            node.client().health().await.unwrap().convergence == Some(Convergence::Converged)
        };
        wait::until(&format!("{} has converged", node.address()), is_converged).await;
        let is_quiet = async || {
            let metrics = node.metrics().await;
            for (name, limit) in ALERT_LIMITS {
                let value = greatest(&metrics, name);
                if value.is_none_or(|value| value > limit) {
                    return Err(format!("{name} is {value:?}"));
                }
            }
            Ok(metrics)
        };
        let metrics = wait::until(&format!("{} has no alert", node.address()), is_quiet).await;
        oldest = oldest.max(greatest(&metrics, "kvs_peer_agreed_age_seconds").unwrap());
    }
    println!("the oldest sync of any two nodes was {oldest:.1} s ago");
}

/// Returns the ids of the nodes.
async fn kill(nodes: Vec<Process>) -> Vec<String> {
    let mut ids = Vec::new();
    for node in nodes {
        ids.push(node.status().await.unwrap().node.to_string());
        node.kill();
    }
    ids
}

fn assert_only_reported_down(nodes: &[Process], ids: &[String]) {
    for node in nodes {
        for line in node.log().lines().filter(|line| line.contains("node down")) {
            assert!(ids.iter().any(|id| line.contains(id)), "{}: {line}", node.address());
        }
    }
}

fn references(nodes: &[Process]) -> Vec<&Process> {
    nodes.iter().collect()
}

/// The greatest absolute value of the samples with this name.
fn greatest(metrics: &str, name: &str) -> Option<f64> {
    let value = |line: &str| {
        let rest = line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '{']))?;
        rest.rsplit(' ').next()?.parse().ok().map(f64::abs)
    };
    metrics.lines().filter_map(value).reduce(f64::max)
}

/// The fields `utime` and `stime` of `proc_pid_stat(5)`, which count hundredths of a second.
fn processor_time(node: &Process) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", node.pid())).ok()?;
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    times.map(|ticks| Some(Duration::from_millis(10) * ticks.parse::<u32>().ok()?)).sum()
}
