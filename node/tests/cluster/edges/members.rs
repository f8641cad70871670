//! Hubs whose members are replaced, or get new addresses.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use kvs_client::{Client, ListOptions};
use kvs_edge::invitation::Invitation;
use kvs_edge::message::{Follow, Known, Report, Request, Response};
use kvs_edge::status::Edge;
use kvs_load::proxy::{Line, Proxy};
use reqwest::Method;

use super::{AUTH, administrator, invite, start_edge, until_status};
use crate::support::{Home, LINK_PORT, PORT, Process, Site, json, wait};

async fn until_addresses(edge: &Home, members: &[&Home]) {
    let has = |hub: &[String], home: &Home| hub.contains(&format!("http://{}", home.address()));
    until_status(&administrator(edge), |status| {
        status.hub.len() == members.len() && members.iter().all(|home| has(&status.hub, home))
    })
    .await;
}

async fn start_member(home: &Home) -> Process {
    let node = home.start();
    node.wait_until_ready().await;
    node
}

/// If the edge `other` is offline, the removal waits for it in vain.
async fn edge_follows_replaced_member(is_offline: bool) {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let (old, new) = (site.member(1, 0, AUTH), site.member(2, 1, AUTH));
    let leaving = start_member(&old).await;
    let balancer = Proxy::start(vec![old.address(), new.address()], Line::default()).unwrap();
    let mut edges = Vec::new();
    for (number, name, options) in [
        (3, "follows", String::new()),
        (4, "other", String::new()),
        (5, "chosen", format!(" --hub {}", old.address())),
        (6, "balanced", format!(" --hub {}", balancer.address())),
    ] {
        let home = site.home(number, &format!("edge_file: ../{name}.edge\n"));
        let invitation = old.run(format!("edge invite {name} --pull catalog{options}").split(' '));
        std::fs::write(site.path(&format!("{name}.edge")), invitation).unwrap();
        edges.push(home);
    }
    let [follows, other, _chosen, balanced]: [Process; 4] =
        join_all(edges.iter().map(start_edge)).await.try_into().unwrap();
    if is_offline {
        other.stop().await;
    }

    let _joined = start_member(&new).await;
    until_addresses(&edges[0], &[&old, &new]).await;
    follows.stop().await;
    let removal = old.attempt(["cluster", "remove", "node1", "--yes"]);
    let warning = String::from_utf8_lossy(&removal.stderr);
    let names = if is_offline { ": chosen, other;" } else { ": chosen;" };
    assert!(removal.status.success() && warning.contains(names), "{removal:?}");
    leaving.stop().await;

    let follows = edges[0].start_ready().await;
    new.run(["put", "catalog/a", "1"]);
    for edge in [&follows, &balanced] {
        edge.wait_for_value("catalog/a", "1").await;
    }
    until_addresses(&edges[0], &[&new]).await;
    let url = format!("http://{}", balancer.address());
    until_status(&balanced.client(), |status| status.hub == [url.as_str()]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_follows_the_members_and_a_removal_names_those_that_do_not() {
    edge_follows_replaced_member(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for an edge that is offline"]
async fn slow_test_a_removal_names_an_edge_that_has_missed_the_new_member() {
    edge_follows_replaced_member(true).await;
}

async fn listed(hub: &Home) -> Edge {
    administrator(hub).list_route("api/edges").await.unwrap().remove(0)
}

/// The test is an edge that has changed to a node without its last report: it omits its profile, and then waits for changes.
#[tokio::test(flavor = "multi_thread")]
async fn an_edge_whose_profile_the_hub_lacks_is_outdated_and_is_told_of_a_new_member() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let (old, new) = (site.member(1, 0, AUTH), site.member(2, 1, AUTH));
    let hub = start_member(&old).await;
    let invitation = Invitation::parse(&old.run("edge invite shop --pull catalog".split(' ')));
    let edge = Client::new(&hub.url(), invitation.unwrap().token.as_deref()).unwrap();
    let send = async |request: Request| {
        edge.call_route::<Response>(Method::POST, "api/mirror", &request).await.unwrap()
    };
    let report = Report { known: Some(Known(1, 1, 0)), ..Report::default() };
    let Response::Report(welcome) = send(Request::Report(report.into())).await else { panic!() };
    assert!(welcome.lacks_profile);
    assert!(listed(&old).await.is_outdated);

    let follow = Follow { stamp: Some(welcome.assignment.unwrap().stamp), ..Follow::default() };
    let is_reassigned = async || {
        let answer = send(Request::Changes(follow.clone())).await;
        matches!(answer, Response::Changes(changes) if changes.is_reassigned)
    };
    assert!(!is_reassigned().await);
    let _joined = start_member(&new).await;
    wait::until("the hub asks for a report", is_reassigned).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_is_outdated_while_the_only_node_of_its_hub_has_another_address() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let home = site.member(1, 0, AUTH);
    let hub = start_member(&home).await;
    let _edge = start_edge(&site.home(2, &invite(&home, "shop --pull catalog"))).await;
    hub.stop().await;
    let moved = home.at_address((site.ip(11), PORT).into());
    let hub = start_member(&moved).await;
    assert!(listed(&moved).await.is_outdated);
    hub.stop().await;
    let _hub = start_member(&home).await;
    assert!(!listed(&home).await.is_outdated);
}

/// Writes new keys below a prefix until it is stopped. Returns those that were acknowledged.
async fn write_until(is_done: &AtomicBool, client: Client, prefix: &str) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let mut pace = kvs_system::time::ticks(Duration::from_millis(25));
    for key in (0..).map(|number| format!("{prefix}/{number}")) {
        pace.tick().await;
        if is_done.load(Ordering::Relaxed) {
            break;
        } else if client.put(&key, json("1")).await.is_ok() {
            acknowledged.push(key);
        }
    }
    assert!(!acknowledged.is_empty(), "{prefix}");
    acknowledged
}

async fn until_all_keys(home: &Home, prefix: &str, keys: &[String]) {
    let has_all = async || {
        let listed = administrator(home).ls_recursive(prefix, ListOptions::default());
        let listed: Result<HashSet<String>, _> = listed.map_ok(|item| item.key).try_collect().await;
        let listed = listed.map_err(|error| error.to_string())?;
        keys.iter().find(|key| !listed.contains(*key)).map_or(Ok(()), |key| Err(key.clone()))
    };
    wait::until(&format!("{} has all keys of {prefix}", home.address()), has_all).await;
}

/// As `kvs cluster join` leaves them, the first node of each site has no seeds, and is the only one of the second. Only the
/// link has a fixed address, that of a load balancer. The administrator waits for the edges after each move.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes about a minute"]
async fn slow_test_all_nodes_of_two_sites_get_new_addresses_under_load_and_with_edges() {
    let (sites, shops) = ([Site::new(), Site::new()], Site::new());
    std::fs::copy(sites[0].cluster_file("cluster.kvs"), sites[1].path("cluster.kvs")).unwrap();
    let ports = [1, 2, 11, 12].map(|number| SocketAddr::new(sites[0].ip(number), LINK_PORT));
    let balancer = Proxy::start(ports.into(), Line::default()).unwrap();
    let links = format!("links: ['{}']\njoin_only: true\n", balancer.address());
    let (mut homes, mut nodes) = (Vec::new(), Vec::new());
    for (site, name, links) in [(&sites[0], "fra", ""), (&sites[1], "iad", links.as_str())] {
        for number in [1, 2] {
            let settings = format!("{AUTH}site: {name}\nnode_id: {name}{number}\n{links}");
            let home = site.member(number, number - 1, &settings);
            nodes.push(start_member(&home).await);
            homes.push(home);
        }
    }
    let mut edges = Vec::new();
    for (number, hub) in [(1, &homes[0]), (2, &homes[2])] {
        let terms = format!("shop{number} --pull catalog --push shops/{number}");
        edges.push(shops.home(number, &invite(hub, &terms)));
    }
    let _running = join_all(edges.iter().map(start_edge)).await;

    let is_done = AtomicBool::new(false);
    let prefixes = ["catalog/0", "catalog/1", "catalog/2", "catalog/3", "shops/1", "shops/2"];
    let writers = homes.iter().chain(&edges).map(administrator).zip(prefixes);
    let writers: Vec<_> = writers.map(|(client, at)| write_until(&is_done, client, at)).collect();
    let moving = async {
        for (at, number) in [(0, 11), (2, 11), (1, 12), (3, 12)] {
            let (site, node) = (at / 2, nodes.remove(at));
            if at % 2 == 0 {
                node.stop().await;
            } else {
                node.kill();
            }
            homes[at] = homes[at].at_address((sites[site].ip(number), PORT).into());
            nodes.insert(at, start_member(&homes[at]).await);
            until_addresses(&edges[site], &[&homes[2 * site], &homes[2 * site + 1]]).await;
        }
        is_done.store(true, Ordering::Relaxed);
    };
    let (written, ()) = tokio::join!(join_all(writers), moving);

    for (prefix, keys) in prefixes.iter().zip(&written) {
        let pulling = edges.iter().filter(|_| prefix.starts_with("catalog"));
        for home in homes.iter().chain(pulling) {
            until_all_keys(home, prefix, keys).await;
        }
    }
    println!("{} acknowledged writes", written.iter().map(Vec::len).sum::<usize>());
}
