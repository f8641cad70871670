//! A node names each seed that does not work, with the reason.

use crate::support::{Home, PEER_PORT, PORT, Process, Site, all_connected, kvs, wait};

/// Waits until the reason in `/health` has all these words.
async fn reason_has(node: &Process, words: &[&str]) {
    let has = async || {
        let health = node.client().health().await.map_err(|error| error.to_string())?;
        let reason = health.reason.unwrap_or_default();
        if words.iter().all(|word| reason.contains(word)) { Ok(()) } else { Err(reason) }
    };
    wait::until(&format!("the reason has {words:?}"), has).await;
}

/// The output of a command in the folder of a node.
fn output(home: &Home, arguments: &[&str]) -> String {
    let mut command = kvs();
    command.args(arguments).env("HOME", home.folder()).current_dir(home.folder());
    String::from_utf8(command.output().unwrap().stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_seed_is_named_with_its_last_error_in_health_log_and_status() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    site.cluster_file("other.kvs");
    let [stranger, hidden, absent, wrong] = [2, 3, 8, 9].map(|number| site.ip(number));
    let _stranger = site.home(2, "cluster_file: ../other.kvs\n").start();
    let settings = format!("cluster_file: ../cluster.kvs\nadvertise_address: {wrong}\n");
    let _hidden = site.home(3, &settings).start();
    let seeds = [
        // An empty label makes the name fail without a name server.
        (format!("db1..invalid:{PORT}"), "its name cannot be resolved".to_owned()),
        (format!("{absent}:{PORT}"), format!("peer port {absent}:{PEER_PORT}: connection refused")),
        (
            format!("{stranger}:{PORT}"),
            format!("peer port {stranger}:{PEER_PORT}: it and this node do not accept each other"),
        ),
        (
            format!("peer://{stranger}:{PORT}"),
            format!("peer port {stranger}:{PORT}: something other than a peer port answers there"),
        ),
        (format!("{hidden}:{PORT}"), format!("it advertises {wrong}:{PEER_PORT}")),
    ];
    let names = seeds.each_ref().map(|(seed, _)| seed);
    let home = site.member(1, 1, &format!("seed_nodes: {names:?}\n"));
    let node = home.start();
    let errors = seeds.map(|(seed, error)| format!("{seed} ({error}"));
    let errors = errors.each_ref().map(String::as_str);
    reason_has(&node, &errors).await;
    for error in errors {
        node.logs(["WARN", "no answer from the seed", error]).await;
    }
    for command in [&["status"][..], &["cluster", "status"]] {
        let shows_all = || errors.iter().all(|error| output(&home, command).contains(error));
        wait::block_until(&format!("{command:?} shows the errors"), shows_all);
    }
    assert!(!node.log().contains("corrupt"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_cluster_file_names_each_seed_once() {
    let site = Site::new();
    let seeds = [8, 9].map(|number| format!("{}:{PORT}", site.ip(number)));
    let node = site.home(1, &format!("seed_nodes: {seeds:?}\n")).start();
    let errors = seeds.map(|seed| format!("{seed} (peer port"));
    reason_has(&node, &["cluster file", &errors[0], &errors[1], "connection refused"]).await;
    let log = node.stop().await;
    assert_eq!(log.matches("no cluster file yet from").count(), 2, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_its_only_seed_says_so() {
    let site = Site::new();
    let [home] = site.cluster::<1>("");
    reason_has(&home.start(), &["only to this node itself"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_cut_off_names_the_seed_that_it_has_lost() {
    let site = Site::new();
    let [staying, lost] = site.cluster::<2>("").map(|home| home.start());
    all_connected(&[&staying, &lost]).await;
    assert_eq!(staying.client().health().await.unwrap().reason, None);
    lost.kill();
    let seed = format!("{}:{PORT} (peer port", site.ip(2));
    reason_has(&staying, &["it reaches no other member", &seed]).await;
    staying.logs(["WARN", "no answer from the seed", &seed]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_fails_on_a_node_that_has_never_reached_its_cluster() {
    let site = Site::new();
    let [home, _] = site.cluster("join_only: true\n");
    let node = home.start();
    node.wait_for_status("anything", |_| true).await;
    let output = home.attempt(["cluster", "sync"]);
    assert_eq!(output.status.code(), Some(1));
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("has not joined its cluster"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_that_waits_for_a_join_does_not_fill_the_audit_log() {
    let site = Site::new();
    let [home, _] = site.cluster("join_only: true\n");
    let node = home.start();
    node.wait_for_status("anything", |_| true).await;
    let requests = || home.run(["audit", "list"]).matches("admin:cluster:update").count();
    let same_home = home.clone();
    let sync = std::thread::spawn(move || same_home.run(["cluster", "sync", "--wait"]));
    wait::until("the command has begun", async || requests() > 0).await;
    let _founder = site.home(2, "cluster_file: ../cluster.kvs\n").start();
    wait::until("the command has ended", async || sync.is_finished()).await;
    assert!(sync.join().unwrap().contains("node2: "));
    assert!(requests() <= 3, "{} entries", requests());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_node_reports_a_seed_of_another_cluster() {
    let site = Site::new();
    let [first, second] = [1, 2].map(|number| site.home(number, ""));
    let _first = first.start_ready().await;
    let node = second.start_ready().await;
    node.put("a", "1").await;
    node.stop().await;
    let node = second.with_settings(&format!("seed_nodes: ['{}']\n", first.address())).start();
    node.wait_for_problem("seed-of-other-cluster").await;
}
