//! What administrators see of sites, and how they remove one.

use assert_cmd::assert::Assert;
use kvs_client::{ClusterStatus, Convergence};

use super::until_apart;
use crate::support::{Machine, Process, TwoSites, all_settled, gateway, one_line, stdout, wait};

fn kvs(node: &Process, command: &str) -> Assert {
    Machine::new().kvs([]).args(command.split(' ')).args(["--server", &node.url()]).assert()
}

/// The output of a command, without the padding of its tables.
fn shown(node: &Process, command: &str) -> String {
    stdout(&kvs(node, command).success()).split_whitespace().collect::<Vec<_>>().join(" ")
}

async fn is_converged(node: &Process) -> bool {
    node.client().health().await.unwrap().convergence == Some(Convergence::Converged)
}

#[track_caller]
fn assert_has<const N: usize>(text: &str, parts: [&str; N]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} in {text}");
    }
}

fn has_one_site(status: &ClusterStatus) -> bool {
    status.sites.len() == 1
}

#[tokio::test(flavor = "multi_thread")]
async fn status_health_and_metrics_show_a_working_link_and_then_its_failure() {
    let sites = TwoSites::<2, 2>::new("");
    let (_fra, iad) = sites.start().await;
    let gateway = gateway(&iad).await;
    let node = &iad[1 - gateway];
    let address = sites.proxy.address();
    let link_up = format!(r#"kvs_link_up{{peer_site="fra",address="{address}"}}"#);
    assert_has(&shown(node, "cluster sync"), ["fra1: equal", "fra2: equal"]);
    wait::until("the node has converged", async || is_converged(node).await).await;
    let status = shown(node, "cluster status");
    assert_has(&status, ["fra direct 2 of 2", &format!("fra up {address}"), "fra1 up, at fra"]);
    assert!(!status.contains('!'), "{status}");
    assert_has(&shown(node, "member list"), ["fra1 alive", "iad1 alive"]);
    assert_has(
        &node.metrics().await,
        [&format!("{link_up} 1"), r#"kvs_site_lag_seconds{peer_site="fra"}"#],
    );
    assert_has(
        &iad[gateway].metrics().await,
        [r#"kvs_link_bytes_total{peer_site="fra",direction="in"}"#],
    );

    sites.proxy.cut();
    until_apart(&iad).await;
    assert!(!is_converged(node).await);
    assert_has(&shown(node, "cluster status"), ["! the site fra is not connected"]);
    assert_has(&shown(node, "site list"), ["fra none 0 of 2", &format!("fra down {address}")]);
    kvs(node, "cluster sync").failure();
    let metrics = node.metrics().await;
    assert_has(&metrics, [&format!("{link_up} 0"), r#"kvs_site_connected{peer_site="fra"} 0"#]);
    assert!(!metrics.contains(r#"name="fra1""#), "alerts about single peers would fire");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_leaves_with_one_command_on_any_node_and_hands_all_writes_over() {
    for distance_from_gateway in [0, 1] {
        let sites = TwoSites::<3, 1>::new("");
        let (fra, [iad]) = sites.start().await;
        let asked = &fra[(gateway(&fra).await + distance_from_gateway) % fra.len()];
        for (at, node) in fra.iter().enumerate() {
            node.put(&format!("last/{at}"), "1").await;
        }
        assert_has(&shown(asked, "cluster remove --site fra --yes"), ["The site fra has left"]);
        assert!(has_one_site(&iad.status().await.unwrap()));
        for (at, node) in fra.iter().enumerate() {
            assert_eq!(iad.text(&format!("last/{at}")).await.as_deref(), Some("1"));
            node.wait_for_status("its departure", |status| {
                status.departure.as_deref() == Some("left")
            })
            .await;
        }
        one_line(&kvs(&iad, "cluster remove --site iad --yes").failure(), ["it is the only site"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_leaves_only_once_its_link_works_and_all_members_are_up() {
    let sites = TwoSites::<1, 2>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.cut();
    until_apart(&iad).await;
    one_line(
        &kvs(&iad[0], "cluster remove --site iad --yes").failure(),
        ["none of its links works", "the link to fra is down"],
    );
    let [first, second] = iad;
    second.stop().await;
    first
        .wait_for_status("no peer", |status| status.peers.iter().all(|peer| !peer.reachable))
        .await;
    sites.proxy.repair();
    one_line(&kvs(&first, "cluster remove --site iad --yes").failure(), ["iad2 is unreachable"]);
    let iad = [first, sites.iad[1].start()];
    all_settled(&fra, &iad).await;
    kvs(&iad[0], "put a 1 --sites 2").success();
    kvs(&iad[0], "cluster remove --site iad --yes").success();
    assert!(has_one_site(&fra[0].status().await.unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_unreachable_site_is_forgotten_and_then_tombstones_are_purged() {
    let sites = TwoSites::<2, 2>::new("tombstone_retention: 1s\n");
    let (fra, _iad) = sites.start().await;
    let own = fra[0].client().forget_site("fra").await.unwrap_err();
    assert_has(&own.to_string(), ["cannot forget itself"]);
    for (command, reason) in [
        ("cluster remove --site sin --yes", "no site with this name"),
        ("cluster remove --site iad --yes", "can be reached"),
        ("cluster remove iad1 --yes", "iad1 is reachable"),
    ] {
        one_line(&kvs(&fra[0], command).failure(), [reason]);
    }
    sites.proxy.cut();
    until_apart(&fra).await;
    one_line(&kvs(&fra[0], "put a 1 --sites 2").failure(), ["2 sites"]);
    fra[0].put("a", "1").await;
    fra[0].delete("a").await;
    one_line(&kvs(&fra[0], "cluster remove --site iad").failure(), ["--yes"]);
    kvs(&fra[0], "cluster remove --site iad --yes").success();
    for node in &fra {
        node.wait_for_status("a purge", |status| has_one_site(status) && status.dead_waiting == 0)
            .await;
    }
}
