//! The list of a node's problems, and all that shows it.

use std::collections::BTreeSet;

use kvs_runtime::node::problems::Code;

use crate::support::{Home, Site, all_connected};

#[test]
fn the_manual_lists_every_code_with_its_severity() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/errors.md");
    let page = std::fs::read_to_string(page).unwrap();
    let section = page.split("\n## ").find(|text| text.starts_with("Problem codes")).unwrap();
    let rows = section.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    let listed: BTreeSet<_> =
        rows.map(|(code, rest)| (code, rest.split(' ').next().unwrap())).collect();
    let codes = Code::ALL.iter().map(|code| (code.name(), code.severity().name())).collect();
    let differing: Vec<_> = listed.symmetric_difference(&codes).collect();
    assert!(differing.is_empty(), "{differing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_member_is_named_everywhere_until_it_returns() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let (staying, lost) = (homes[0].start(), homes[1].start());
    all_connected(&[&staying, &lost]).await;
    staying.wait_for_no_problems().await;
    let other = lost.status().await.unwrap();
    lost.stop().await;

    let problem = staying.wait_for_problem("peer-unreachable").await;
    assert_eq!(problem.node, Some(other.node));
    let cause = format!("{} is unreachable", other.name);
    staying.logs(["WARN", "a problem began", &cause, &problem.next_step]).await;
    let metric = r#"kvs_problems{code="peer-unreachable",severity="warning"} 1"#;
    assert!(staying.metrics().await.contains(metric));
    let shown = homes[0].run(["cluster", "status"]);
    assert!(shown.contains(&cause) && shown.contains(&problem.next_step), "{shown}");

    let _returned = homes[1].start();
    staying.wait_for_no_problems().await;
    staying.logs(["a problem ended", &cause]).await;
    assert!(!staying.metrics().await.contains(metric));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configuration_that_is_not_in_effect_is_a_problem_that_quotes_nothing() {
    let home = Home::new("clustering_enabled: false\n");
    let node = home.start_ready().await;
    home.with_settings("log_level: a-secret\n").write_config();
    let problem = node.wait_for_problem("load-failed").await;
    assert!(!problem.to_string().contains("a-secret"), "{problem}");
    let shown = home.run(["cluster", "status"]);
    assert!(shown.contains(&format!("\n! {problem}\n")), "{shown}");

    home.with_settings("tls: {cert_file: a.pem, key_file: a.key}\n").write_config();
    assert!(node.wait_for_problem("restart-needed").await.cause.contains("tls.cert_file"));
    home.write_config();
    node.wait_for_no_problems().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_cluster_file_is_a_problem_until_it_is_repaired() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let home = site.home(1, "cluster_file: ../cluster.kvs\n");
    let node = home.start_ready().await;
    let file = home.folder().join("../cluster.kvs");
    let content = std::fs::read(&file).unwrap();
    std::fs::write(&file, "").unwrap();
    assert!(node.wait_for_problem("load-failed").await.cause.contains("cluster file"));
    std::fs::write(&file, content).unwrap();
    node.wait_for_no_problems().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_is_returned_while_a_read_hangs() {
    let issuer = "{issuer: 'https://127.0.0.1', audience: kvs, prefix: 'x:', ca_file: ca.pem}";
    let home = Home::new(&format!("auth_enabled: true\noidc: [{issuer}]\n"));
    let (file, moved) = (home.folder().join("ca.pem"), home.folder().join("moved"));
    // Opening a named pipe blocks until it has a writer.
    rustix::fs::mkfifoat(rustix::fs::CWD, &file, rustix::fs::Mode::RWXU).unwrap();
    let node = home.start_ready().await;
    node.logs(["a problem began", "unresponsive"]).await;
    assert!(home.run(["cluster", "status"]).contains("[unresponsive]"));
    assert!(node.metrics().await.contains("unresponsive"));
    std::fs::rename(file, &moved).unwrap();
    std::fs::write(moved, "").unwrap();
    node.logs(["a problem ended", "unresponsive"]).await;
}
