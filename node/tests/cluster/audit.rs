//! The audit logs of all members make one list, and what a reader does is neither in them nor in a backup.

use kvs_client::RollCallRequest;
use serde_json::Value;
use uuid::Uuid;

use crate::support::{Home, Site, TwoSites, all_connected, all_ready, wait};

fn lines(output: &[u8]) -> Vec<Value> {
    let text = std::str::from_utf8(output).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_lists_the_changes_at_all_sites_and_names_a_member_that_does_not_answer() {
    let sites = TwoSites::<2, 2>::new("");
    let ([fra1, fra2], [iad1, iad2]) = sites.start().await;
    for node in [&iad2, &fra1, &iad1, &fra2] {
        node.put("shop/limit", "1").await;
    }
    let list = |home: &Home, options: &[&str]| {
        let command = ["audit", "list", "--key", "shop/limit", "--json"];
        let output = home.attempt(command.into_iter().chain(options.iter().copied()));
        let entries = lines(&output.stdout);
        assert!(entries.is_sorted_by_key(|entry| entry["time"].as_u64()), "{entries:?}");
        let name = |entry: &Value| entry["node_name"].as_str().unwrap_or("?").to_owned();
        let mut nodes: Vec<String> = entries.iter().map(name).collect();
        nodes.sort_unstable();
        (output.status.code(), nodes.join(" "), String::from_utf8(output.stderr).unwrap())
    };
    // One node of a site is its gateway, and the other is not.
    for home in &sites.fra {
        assert_eq!(list(home, &[]), (Some(0), "fra1 fra2 iad1 iad2".to_owned(), String::new()));
    }
    assert_eq!(list(&sites.fra[0], &["--node", "iad2"]).1, "iad2");
    assert_eq!(list(&sites.fra[0], &["--node", "nobody"]).0, Some(1));

    iad2.kill();
    // The link may have to move to another node first.
    wait::until("the list lacks only the lost member", async || {
        let (code, nodes, errors) = list(&sites.fra[1], &[]);
        assert!(code == Some(1) && errors.contains("the log of iad2 cannot be read"), "{errors}");
        nodes == "fra1 fra2 iad1"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_a_former_member_fails_only_the_list_of_a_key_that_it_has_changed_last() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_ready(&[&first, &second]).await;
    all_connected(&[&first, &second]).await;
    first.put("limit", "1").await;
    second.put("limit", "2").await;
    homes[1].run(["cluster", "remove", "node2", "--yes"]);
    let has_left = async || {
        let listed = homes[0].attempt(["audit", "list"]);
        listed.status.success()
            && String::from_utf8_lossy(&listed.stderr).contains("former members")
    };
    wait::until("the other node is a former member", has_left).await;
    let list = |key| {
        let listed = homes[0].attempt(["audit", "list", "--json", "--key", key]);
        (listed.status.code(), lines(&listed.stdout).len())
    };
    assert_eq!([list("limit"), list("unused")], [(Some(1), 1), (Some(0), 0)]);
    first.put("limit", "3").await;
    assert_eq!(list("limit"), (Some(0), 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn roll_calls_are_in_no_backup_and_in_no_audit_log() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_ready(&[&first, &second]).await;
    all_connected(&[&first, &second]).await;
    let entries = || lines(homes[0].run(["audit", "list", "--json"]).as_bytes()).len();
    let before = entries();
    // These names cannot be compressed to less than 200 kB.
    let name = || [(); 4].map(|()| Uuid::new_v4().simple().to_string()).concat();
    for _ in 0..32 {
        let request = RollCallRequest { min_uptime: (0..100).map(|_| (name(), 1)).collect() };
        let id = first.client().start_roll_call("team", &request).await.unwrap().id;
        let has_arrived = async || second.client().roll_call("team", &id).await.is_ok();
        wait::until("the other node has the call", has_arrived).await;
    }
    let made = lines(homes[1].run(["backup", "create", "--json"]).as_bytes());
    let archive = format!("backups/{}.tar.zst", made[0]["name"].as_str().unwrap());
    let size = std::fs::metadata(homes[1].data().join(archive)).unwrap().len();
    assert!(size < 100_000, "the backup has {size} bytes");
    // The backup is one of them.
    assert!(entries() < before + 10);
}
