//! Hubs and their edges. `node/edge/tests` simulates the mirror under faults, and `cli/edges.rs` has the commands.

mod authorities;
mod clocks;
mod deployments;
mod disks;
mod enrolment;
mod fleet;
mod instances;
mod joins;
mod losses;
mod members;
mod merges;
mod partial;
mod prefixes;
mod privacy;
mod releases;
mod restored_hub;
mod rollouts;
mod rules;
mod shared;
mod sites;
mod standby;
mod tokens;
mod too_old;
mod updates;
mod withdrawn;

use std::fs;

use kvs_client::{Client, ErrorCode, UserPatch};
use kvs_edge::status::{Edge, EdgeStatus};
use kvs_load::proxy::{Line, Proxy};
use reqwest::Method;

use super::accounts::{AUTH, root_token};
use super::clocks::DAY;
use crate::support::{
    Home, Machine, Process, Site, TestClock, all_connected, all_converged, json, one_line, problem,
    wait,
};

const SHOP: &str = "shop --pull catalog --push state";

/// A hub of one node, which its edges reach through a proxy.
pub(super) struct Hub {
    process: Process,
    root: Client,
    proxy: Proxy,
    home: Home,
    clock: TestClock,
    site: Site,
}

impl Hub {
    pub(super) async fn start(settings: &str) -> Self {
        Self::start_in(Site::new(), 0, settings).await
    }

    async fn start_in(site: Site, clock_offset: i64, settings: &str) -> Self {
        let clock = TestClock::new(site.home(1, AUTH).with_settings(settings));
        clock.set(clock_offset);
        let home = clock.home.clone();
        let process = home.start_ready().await;
        process.wait_until_ready().await;
        let proxy = Proxy::start(vec![home.address()], Line::default()).unwrap();
        Self { process, root: administrator(&home), proxy, home, clock, site }
    }

    /// Returns the setting for the edge.
    fn invite(&self, arguments: &str) -> String {
        invite(&self.home, &format!("{arguments} --hub {}", self.proxy.address()))
    }

    fn run(&self, line: &str) -> String {
        self.home.run(line.split(' '))
    }

    /// Returns the message of a command that must fail.
    fn refusal(&self, line: &str) -> String {
        let output = self.home.attempt(line.split(' '));
        assert!(!output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// An edge that mirrors `catalog/a` and `state/a`, both with the value 1.
    pub(super) async fn shop(&self, settings: &str) -> (Home, Process) {
        self.put("catalog/a", "1").await;
        let home = self.site.home(2, &self.invite(SHOP)).with_settings(settings);
        let edge = start_edge(&home).await;
        edge.put("state/a", "1").await;
        until_value(&self.root, "state/a", Some("1")).await;
        // The write is pending at the edge until that has the hub's answer.
        until_mirrored(&administrator(&home)).await;
        (home, edge)
    }

    async fn put(&self, key: &str, text: &str) {
        wait::until("the hub accepts a write", async || self.root.put(key, json(text)).await).await;
    }

    async fn until_listed(&self, condition: impl Fn(&Edge) -> bool) {
        let listed = async || {
            let edges: Vec<Edge> = self.root.list_route("api/edges").await.unwrap();
            if edges.iter().any(&condition) { Ok(()) } else { Err(format!("{edges:?}")) }
        };
        wait::until("the hub has the report", listed).await;
    }
}

pub(super) fn administrator(home: &Home) -> Client {
    kvs_cli::remote::connect_socket(&home.data().join("admin.sock"), wait::DEADLINE).unwrap()
}

fn invite(hub: &Home, arguments: &str) -> String {
    let path = hub.folder().join("invitation");
    fs::write(&path, hub.run(format!("edge invite {arguments}").split(' '))).unwrap();
    format!("edge_file: {}\n", path.display())
}

async fn start_edge(home: &Home) -> Process {
    let edge = home.start_ready().await;
    until_mirrored(&administrator(home)).await;
    edge
}

async fn until_status(edge: &Client, condition: impl Fn(&EdgeStatus) -> bool) -> EdgeStatus {
    let shown = async || match edge.call_route(Method::GET, "api/edge", &()).await {
        Ok(status) if condition(&status) => Ok(status),
        other => Err(format!("{other:?}")),
    };
    wait::until("the edge has the expected status", shown).await
}

pub(super) async fn until_mirrored(edge: &Client) -> EdgeStatus {
    until_status(edge, |status| status.error.is_none() && status.pending_writes == 0).await
}

async fn until_error(edge: &Process, words: &str) -> EdgeStatus {
    until_status(&edge.client(), |status| {
        status.error.as_ref().is_some_and(|error| error.contains(words))
    })
    .await
}

pub(super) async fn until_value(client: &Client, key: &str, text: Option<&str>) {
    let has_it = async || match client.get(key).await {
        Ok(stored) => Some(stored.value.as_bytes()) == text.map(str::as_bytes),
        Err(error) => text.is_none() && error.status() == Some(404),
    };
    wait::until(&format!("{key} is {text:?}"), has_it).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deletes_of_both_sides_arrive_although_their_retention_ended_offline() {
    for settings in ["sync_interval: 1s\n", "clustering_enabled: false\n"] {
        let short = format!("tombstone_retention: 1s\n{settings}");
        let hub = Hub::start(&short).await;
        let (home, edge) = hub.shop(&short).await;
        hub.proxy.cut();
        edge.delete("state/a").await;
        edge.put("state/b", "2").await;
        hub.root.delete("catalog/a").await.unwrap();
        let is_purged =
            async || hub.root.get("catalog/a").await.unwrap_err().to_string().contains("never");
        wait::until("the hub purges without its edge", is_purged).await;
        edge.kill();
        let edge = home.start_ready().await;
        assert!(until_error(&edge, "/api/mirror").await.pending_writes >= 2);
        assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
        hub.proxy.repair();
        until_value(&hub.root, "state/a", None).await;
        until_value(&hub.root, "state/b", Some("2")).await;
        edge.wait_for_absence("catalog/a").await;
        hub.until_listed(|edge| edge.state == "ok" && edge.pending_writes == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_thirty_days_only_differences_travel_and_the_token_is_renewed() {
    let hub = Hub::start("clustering_enabled: false\n").await;
    let fill = async |keys: Vec<usize>, letter: &str| {
        let value = json(&format!("\"{}\"", letter.repeat(254)));
        for part in keys.chunks(1_000) {
            let items = part
                .iter()
                .map(|at| kvs_client::BatchItem::put(format!("catalog/{at:06}"), value.clone()));
            hub.root.batch(items.collect()).await.unwrap();
        }
    };
    fill((0..10_000).collect(), "a").await;
    let (home, mut edge) = hub.shop("clustering_enabled: false\n").await;
    let clock = TestClock::new(home);
    // The token of the invitation has expired by the second return.
    for (days, changed, most) in [(31, 0, 20_000), (380, 100, 238_400)] {
        // A report that is still on its way would end the silence.
        hub.until_listed(|edge| edge.state == "ok").await;
        edge.stop().await;
        fill((0..changed).map(|at| at * 100).collect(), "b").await;
        hub.clock.pass(days * DAY);
        clock.set(days * DAY);
        hub.until_listed(|edge| edge.state == "silent").await;
        let health: serde_json::Value =
            hub.root.call_route(Method::GET, "health", &()).await.unwrap();
        assert!(health["problems"].to_string().contains("edges-silent"), "{health}");
        let before = hub.proxy.bytes();
        edge = start_edge(&clock.home).await;
        assert!(hub.proxy.bytes() - before <= most, "{} bytes", hub.proxy.bytes() - before);
    }
    assert!(edge.text("catalog/009900").await.unwrap().contains('b'));
    assert!(edge.text("catalog/009999").await.unwrap().contains('a'));
}

#[tokio::test(flavor = "multi_thread")]
async fn values_pass_through_an_edge_that_is_a_hub_with_their_type_flags_and_expiry() {
    let hub = Hub::start("").await;
    let region =
        hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH).with_settings("default_ttl: 1h\n");
    let _region = start_edge(&region).await;
    let till =
        start_edge(&hub.site.home(3, &invite(&region, "till --pull catalog/a --push state/till")))
            .await;
    hub.home.run(["put", "catalog/a", "1", "--ttl", "2h"]);
    till.wait_for_value("catalog/a", "1").await;
    assert_eq!(
        till.client().metadata("catalog/a").await.unwrap().expires,
        hub.root.metadata("catalog/a").await.unwrap().expires
    );

    let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
    http.put(format!("{}/v1/kv/state/till?flags=7", till.url()))
        .body("no json")
        .send()
        .await
        .unwrap();
    until_value(&hub.root, "state/till", Some("no json")).await;
    let (own, copy) =
        (till.get("state/till").await.unwrap(), hub.root.get("state/till").await.unwrap());
    assert_eq!(copy.value, own.value);
    assert_eq!(hub.root.metadata("state/till").await.unwrap().expires, None);
    assert_eq!(kvs_core::flags::flags(kvs_core::VersionId::new(copy.uuid)), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn mirroring_goes_on_while_nodes_of_both_stores_fail_in_turn() {
    let (center, shop) = (Site::new(), Site::new());
    let hub_homes = center.cluster::<2>(AUTH);
    let mut hubs = Vec::from(hub_homes.each_ref().map(Home::start));
    for node in &hubs {
        node.wait_until_ready().await;
        node.wait_for_members(2).await;
    }
    let token = root_token(&hub_homes).await;
    let homes = shop.cluster::<2>(&invite(&hub_homes[0], SHOP));
    let mut edges = Vec::from(homes.each_ref().map(Home::start));
    for (lost, left) in [(0, 1), (1, 0)] {
        all_connected(&[&edges[0], &edges[1]]).await;
        until_mirrored(&edges[left].client()).await;
        all_converged(&[&edges[0], &edges[1]]).await;
        edges.remove(lost).kill();
        hubs.remove(lost).stop().await;
        let (root, text) = (Client::new(&hubs[0].url(), Some(&token)).unwrap(), lost.to_string());
        wait::until("the hub accepts a write", async || root.put("catalog/a", json(&text)).await)
            .await;
        edges[0].put("state/a", &text).await;
        edges[0].wait_for_value("catalog/a", &text).await;
        until_value(&root, "state/a", Some(&text)).await;
        hubs.insert(lost, hub_homes[lost].start());
        edges.insert(lost, homes[lost].start());
        hubs[lost].wait_until_ready().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_names_the_members_whose_addresses_it_lacks() {
    let site = Site::new();
    let homes = site.cluster::<2>(AUTH);
    let [kept, lost] = homes.each_ref().map(Home::start);
    crate::support::all_ready(&[&kept, &lost]).await;
    kept.wait_for_members(2).await;
    let name = administrator(&homes[1]).cluster().await.unwrap().name;
    let names_it = |options: &str| {
        let output = homes[0].attempt(format!("edge invite {SHOP}{options}").split(' '));
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap().contains(&format!("member {name}"))
    };
    assert!(!names_it(""));
    lost.kill();
    kept.stop().await;
    let kept = homes[0].start();
    kept.wait_until_ready().await;
    assert!(names_it(""));
    assert!(!names_it(&format!(" --hub {}", kept.url())));
    assert!(!names_it(""), "the edge keeps the address that it was given");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_edge_announces_the_expiry_of_its_token() {
    let hub = Hub::start("").await;
    let clock = TestClock::new(hub.site.home(2, &hub.invite(SHOP)));
    clock.set(0);
    let edge = start_edge(&clock.home).await;
    edge.wait_for_no_problems().await;
    hub.proxy.cut();
    for (days, code) in [(336, "edge-token-expiring"), (366, "edge-token-expired")] {
        clock.set(days * DAY);
        edge.wait_for_problem(code).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_caller_gets_its_own_advice_for_an_expired_token() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP));
    let token = hub.home.run("token create --user root --ttl 1h".split(' '));
    hub.clock.pass(400 * DAY);

    let client = Client::new(&hub.process.url(), Some(token.trim())).unwrap();
    let refusal = async || client.whoami().await.err().ok_or("the token is accepted");
    let error = wait::until("the token has expired", refusal).await;
    assert_eq!(error.code(), Some(ErrorCode::TokenExpired));
    assert!(!error.to_string().contains("kvs token"), "{error}");

    let machine = Machine::new();
    let mut list = machine.kvs(["ls", "--server", &hub.process.url(), "--token", token.trim()]);
    one_line(&list.assert().code(1), ["expired", "`kvs token create`", "--user NAME"]);

    let _edge = home.start_ready().await;
    let is_refused =
        |status: &EdgeStatus| status.error.iter().any(|error| error.contains("expired"));
    let error = until_status(&administrator(&home), is_refused).await.error.unwrap();
    assert!(error.contains("invite the edge again"), "{error}");
    assert!(!error.contains("kvs token"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_edge_is_locked_out_and_keeps_what_it_has() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    hub.root
        .update_user("shop", &UserPatch { disabled: Some(true), ..UserPatch::default() })
        .await
        .unwrap();
    hub.put("catalog/a", "2").await;
    until_error(&edge, "disabled").await;
    assert!(edge.client().health().await.unwrap().reason.unwrap().contains("its hub"));
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
    hub.until_listed(|edge| edge.state == "disabled").await;
    for (node, line) in
        [(&edge, "kvs_edge_failing 1"), (&hub.process, "kvs_edges{state=\"disabled\"} 1")]
    {
        assert!(node.metrics().await.contains(line), "{line}");
    }
    assert_eq!(
        problem(hub.root.put("state/a", json("2")).await),
        Some((403, "mirrored".to_owned()))
    );
    hub.root.delete_user("shop").await.unwrap();
    hub.put("state/a", "2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_may_take_longer_than_the_requests_of_clients() {
    let mut hub = Hub::start("limits: { request_timeout: 5s }\n").await;
    let slow = Line { bytes_per_second: Some(40_000), ..Line::default() };
    hub.proxy = Proxy::start(vec![hub.home.address()], slow).unwrap();
    let (_, edge) = hub.shop("").await;
    let large = "1".repeat(200_000);
    edge.put("state/large", &large).await;
    until_value(&hub.root, "state/large", Some(&large)).await;
}
