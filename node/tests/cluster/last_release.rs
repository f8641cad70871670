//! Nodes of the last release and of this one in one cluster: a rolling upgrade, back, and again, under the load of
//! clients with sessions and cursors.

mod fleet;
mod partition;

use std::path::Path;

use kvs_core::Format;
use kvs_testing::sessions::Sessions;

use crate::cluster::balancer::{Balancer, NODES, running};
use crate::support::deployment::{Deployment, Role};
use crate::support::{
    DEADLINE, Home, KVS, PORT, Process, Seed, Site, all_connected, all_converged, all_ready,
    last_release, seed,
};

/// Acknowledged writes between two restarts.
const WRITES: u64 = 200;

/// A cluster under load.
struct Load {
    nodes: [Option<Process>; NODES],
    sessions: Sessions,
}

impl Load {
    async fn wait_for_writes(&mut self) {
        let count = self.sessions.written() + WRITES;
        self.sessions.wait_for_writes(count).await;
    }

    /// Restarts one node after the other with the programs of these homes.
    async fn roll(&mut self, homes: &[Home; NODES]) {
        for (at, home) in homes.iter().enumerate() {
            self.wait_for_writes().await;
            self.nodes[at].take().unwrap().stop().await;
            self.nodes[at] = Some(home.start());
            all_connected(&running(&self.nodes)).await;
        }
        self.wait_for_writes().await;
    }
}

/// Starts a cluster of the last release that writes this format, and reads all formats.
async fn found(homes: &[Home; NODES], format: Format) -> [Process; NODES] {
    let limit = format!("--newest-format={}", format.number());
    let founders = homes.clone().map(|home| home.with_argument(limit.clone()).start());
    for node in &founders {
        node.wait_for_status("all members", |status| status.other_members().count() == NODES - 1)
            .await;
    }
    all_converged(&founders.each_ref()).await;
    for node in founders {
        node.stop().await;
    }
    let nodes = homes.each_ref().map(Home::start);
    all_ready(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    until_format(&nodes.each_ref(), format).await;
    nodes
}

async fn until_format(nodes: &[&Process], format: Format) {
    for node in nodes {
        let what = format!("format {}", format.number());
        node.wait_for_status(&what, |status| status.format == format.number()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn an_upgrade_and_the_way_back_get_in_the_way_of_no_client() {
    upgrade_and_return(Format::Four).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn a_cluster_that_still_has_the_format_of_release_0_1_is_upgraded_too() {
    upgrade_and_return(Format::Three).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn deployments_are_undone_at_the_earlier_node_and_restored_after_its_upgrade() {
    let site = Site::new();
    let home = site.home(1, "clustering_enabled: false\n");
    let files = tempfile::tempdir().unwrap();
    let apply = |cart: &str, check: &str| {
        let schema = format!(r#"{{"minimum": {cart}}}"#);
        for (name, text) in [
            ("cart", cart),
            ("cart.json", &schema),
            ("kvs-apply.yaml", "schemas: {cart: cart.json}"),
        ] {
            std::fs::write(files.path().join(name), text).unwrap();
        }
        home.attempt([
            "apply",
            files.path().to_str().unwrap(),
            "--under",
            "shop",
            "--yes",
            "--check",
            check,
        ])
        .status
        .code()
    };
    let node = home.with_program(&last_release()).start_ready().await;
    assert_eq!([apply("2", "true"), apply("3", "false")], [Some(0), Some(6)]);
    let undo = node.client().delivery("shop", None, false).await.unwrap().current.unwrap();
    node.stop().await;

    let node = home.start_ready().await;
    assert_eq!(apply("1", "true"), Some(0));
    home.run(["rollback", "shop", "--to", &undo, "--yes"]);
    home.run(["deployment", "status", "shop"]);
    assert_eq!(node.text("shop/cart").await.unwrap(), "2");
}

/// The nodes are upgraded one by one, and then return in the same order. So each release is once on each side of a
/// link or a mirror while the other release is on the other side.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn both_releases_replicate_with_each_other_in_every_role() {
    let released = last_release();
    let roll = async |role| {
        let mut deployment =
            Deployment::start(role, &mut |home| home.with_program(&released)).await?;
        for program in [Path::new(KVS), &released] {
            for at in deployment.all() {
                let node = &mut deployment.nodes[at];
                node.home = node.home.with_program(program);
                node.restart().await;
                deployment.until_ready().await?;
                let version = deployment.nodes[at].get("health").await?["version"].take();
                assert_eq!(version == env!("CARGO_PKG_VERSION"), program != released, "{version}");
                deployment.exchange(&deployment.all()).await?;
            }
        }
        deployment.until_complete().await.map(|()| deployment.pass())
    };
    let results = futures_util::future::join_all(Role::ALL.map(|(_, role)| roll(role))).await;
    for ((name, _), result) in Role::ALL.into_iter().zip(results) {
        assert_eq!(result, Ok(()), "{name}");
    }
}

/// The commands of this release work with a node of the last one, or say that it must be upgraded.
fn check_commands(home: &Home, format: Format) {
    for command in ["put a 1", "history a", "cluster status", "member list", "backup list"] {
        home.run(command.split(' '));
    }
    if format == Format::NEWEST {
        let output = home.attempt(["cluster", "upgrade"]);
        let names_release = String::from_utf8_lossy(&output.stderr).contains(" release");
        assert!(!output.status.success() && names_release, "{output:?}");
    }
}

/// Begins with a cluster of the last release that writes this format.
async fn upgrade_and_return(format: Format) {
    let site = Site::new();
    let homes = site.members::<NODES>("");
    let earlier = homes.each_ref().map(|home| home.with_program(&last_release()));
    let mut create = earlier[0].program();
    create.args(["cluster", "new", "--out"]).arg(site.path("cluster.kvs"));
    assert!(create.output().unwrap().status.success());
    let nodes = found(&earlier, format).await.map(Some);
    all_connected(&running(&nodes)).await;
    check_commands(&homes[0], format);
    let addresses = homes.each_ref().map(Home::address);
    let balancer =
        Balancer::start((site.ip(200), PORT).into(), addresses, Seed::choose().part(0)).await;
    let mut load = Load { nodes, sessions: balancer.start_sessions().await };
    let rounds = seed::rounds(1);
    for _ in 0..rounds {
        load.roll(&homes).await;
        until_format(&running(&load.nodes), Format::Four).await;
        load.roll(&earlier).await;
    }
    balancer.add_watcher(&mut load.sessions).await;
    load.roll(&homes).await;
    load.sessions.stop_clients().await;
    all_converged(&running(&load.nodes)).await;
    let report = load.sessions.finish(DEADLINE).await;
    let result = serde_json::json!({
        "restarts": (2 * rounds + 1) * NODES as u64,
        "writes": report.written,
        "reads": report.read,
        "failed_requests": report.failed,
    });
    println!("releases: {result}");
    assert_eq!(report.held_up, Vec::<String>::new());
    assert_eq!(report.check(), Ok(()));
}
