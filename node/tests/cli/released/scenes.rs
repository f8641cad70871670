//! Saved logins, plan files, deployments and clusters of earlier releases. `cluster/edges/releases.rs` has their edges.

use std::collections::BTreeSet;
use std::fs;

use kvs_cli::remote::connect_socket;
use kvs_core::Format;
use serde_json::Value;

use super::{expect_answers, expect_export, read};
use crate::support::{DEADLINE, Home, Scene, kvs, text, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_login_reads_what_a_saved_plan_gives_to_its_group() {
    for scene in Scene::of_each_release("login") {
        let home = scene.home(1, "auth_enabled: true\n");
        let node = home.start_ready().await;
        let run = |line: &str| {
            let output = kvs().args(line.split(' ')).env("HOME", home.folder()).output().unwrap();
            assert!(output.status.success(), "{line}: {output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        let listed: Value = serde_json::from_str(&run("login --list --json")).unwrap();
        assert_eq!(listed["name"], "prod");
        let url_file = home.folder().join(".kvs/stores/prod/url");
        let moved = read(&url_file).replace(listed["url"].as_str().unwrap(), &node.url());
        fs::write(url_file, moved).unwrap();
        assert!(run("token whoami --store prod").contains("ada"));

        home.run(["apply", text(&home.folder().join("saved.plan")), "--yes"]);
        let shown = home.run(["stat", "shop/secrets/pin"]);
        assert!(shown.contains("cdwr---r----") && shown.contains("tills"), "{shown}");
        assert_eq!(run("get shop/secrets/pin --store prod").trim(), "1234");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_plan_is_applied_and_the_values_of_an_earlier_undo_are_restored() {
    for scene in Scene::of_each_release("deployments") {
        let home = scene.home(1, "clustering_enabled: false\n");
        let node = home.start_ready().await;
        let undo = node.client().delivery("shop", None, false).await.unwrap().current.unwrap();
        home.run(["apply", text(&home.folder().join("saved.plan")), "--yes"]);
        assert_eq!(node.text("shop/cart").await.unwrap(), "1");
        home.run(["rollback", "shop", "--to", &undo, "--yes"]);
        home.run(["deployment", "status", "shop"]);
        assert_eq!(node.text("shop/cart").await.unwrap(), "2");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_three_has_all_its_data_on_every_member_and_the_newest_format_unasked() {
    let mut formats = Vec::new();
    for scene in Scene::of_each_release("cluster") {
        formats.push(read(&scene.site.path("format")));
        let homes = scene.members::<3>("auth_enabled: true\n");
        let _nodes = homes.each_ref().map(Home::start);
        let have_converged = async || {
            let mut roots = BTreeSet::new();
            for home in &homes {
                let client = connect_socket(&home.data().join("admin.sock"), DEADLINE).ok()?;
                client.readyz().await.ok()?.then_some(())?;
                let status = client.cluster().await.ok()?;
                let is_done = status.life == "serving" && status.format == Format::NEWEST.number();
                roots.insert(status.root.filter(|_| is_done)?);
            }
            (roots.len() == 1).then_some(())
        };
        wait::until("all members have the same data and the newest format", have_converged).await;
        // The members have equal digests now, and the last one had to fetch the writes that it missed.
        let ask = |line: &str| homes[2].run(line.split(' '));
        expect_export(ask, &scene.site.path("export.ndjson"));
        expect_answers(ask, &scene.site.path("answers.json"));
    }
    assert!(formats.iter().any(|format| format == "3"), "{formats:?}");
}
