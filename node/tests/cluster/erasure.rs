//! `kvs erase` removes a secret from all nodes, whenever they learn of it.

use std::fs;

use kvs_client::PageOptions;

use crate::support::{Home, Process, Site, all_connected, all_converged, problem, wait};

/// Has no repetitions, so that compression leaves it as it is.
const SECRET: &str = "\"q7Zp1Xw9Lk3Vb8Nf5Hs2Jd6Gt4Yc0Rm\"";
const SERVES_ALONE: &str = "serve_while_syncing: true\n";

fn files_have_secret(home: &Home) -> bool {
    let has_secret = |bytes: Vec<u8>| bytes.windows(SECRET.len()).any(|at| at == SECRET.as_bytes());
    let files = fs::read_dir(home.data().join("store")).unwrap();
    files.flatten().any(|file| fs::read(file.path()).is_ok_and(has_secret))
}

async fn assert_erased(node: &Process, secret: &kvs_client::Written) {
    let client = node.client();
    let absent = Some((404, "revision-absent".into()));
    assert_eq!(problem(client.get_revision("db", secret.uuid).await), absent);
    assert_eq!(problem(client.restore("db", secret.uuid).await), absent);
    let past = client.at(secret.timestamp).get("db").await;
    assert_eq!(problem(past), Some((409, "past-unknown".into())));
    for list in ["db/_history", "_recent", "_conflicts", "_changes?since=0", "_changes?after=start"]
    {
        let text = String::from_utf8(node.fetch(&format!("/kv/{list}")).await.unwrap()).unwrap();
        assert!(!text.contains(&secret.uuid.to_string()), "{list}: {text}");
    }
}

async fn put_secret(node: &Process) -> kvs_client::Written {
    node.client().put("db", crate::support::json(SECRET)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_leaves_the_files_of_all_nodes_also_of_one_that_was_away() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.client().set_retention("db", "7d").await.unwrap();
    let secret = put_secret(&first).await;
    third.wait_for_value("db", SECRET).await;
    assert!(files_have_secret(&homes[2]));
    third.stop().await;

    let refused = homes[0].attempt(["erase", "db", "--yes"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("first replace it"), "{refused:?}");
    first.put("db", "1").await;
    assert_eq!(homes[0].attempt(["erase", "db", "--keep-current"]).status.code(), Some(2));
    homes[0].run(["erase", "db", "--keep-current", "--dry-run"]);
    first.client().get_revision("db", secret.uuid).await.unwrap();
    let report = homes[0].run(["erase", "db", "--keep-current", "--yes"]);
    assert!(report.contains("erased 1 earlier value") && report.contains("backups"), "{report}");

    let third = homes[2].start_ready().await;
    all_converged(&[&first, &second, &third]).await;
    for (node, home) in [&first, &second, &third].into_iter().zip(&homes) {
        assert_erased(node, &secret).await;
        assert_eq!(node.text("db").await.as_deref(), Some("1"));
        let own_log = home.run(["audit", "list", "--key", "db", "--from", "0"]);
        assert!(own_log.contains("admin:resources:update"), "{own_log}");
        let is_clean = async || (!files_have_secret(home)).then_some(());
        wait::until("no file has the secret", is_clean).await;
    }
    third.stop().await;
    homes[2].wipe();
    assert_erased(&homes[2].start_ready().await, &secret).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_that_loses_a_conflict_before_or_after_the_erasure_is_erased() {
    for is_listed_first in [true, false] {
        let site = Site::new();
        let homes = site.cluster::<2>(SERVES_ALONE);
        let [first, second] = homes.each_ref().map(Home::start);
        all_connected(&[&first, &second]).await;
        all_converged(&[&first, &second]).await;
        first.kill();
        let secret = put_secret(&second).await;
        second.kill();
        let first = homes[0].start();
        first.wait_until_writable("up").await;
        first.put("db", "1").await;
        let erase = || homes[0].run(["erase", "db", "--keep-current", "--yes"]);
        if !is_listed_first {
            erase();
        }
        let second = homes[1].start_ready().await;
        if is_listed_first {
            let page = PageOptions::default();
            let listed = async || first.client().conflicts("db", &page).await.ok()?.items.pop();
            wait::until("the conflict is listed", listed).await;
            assert!(erase().contains("1 conflict "));
        }
        second.wait_for_value("db", "1").await;
        all_converged(&[&first, &second]).await;
        for (node, home) in [&first, &second].into_iter().zip(&homes) {
            assert_erased(node, &secret).await;
            let is_clean = async || (!files_have_secret(home)).then_some(());
            wait::until("no file has the secret", is_clean).await;
        }
    }
}
