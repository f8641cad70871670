//! Readers beside more deleted keys than one request examines.

use crate::support::{Home, Machine, Process, http, kvs};

/// A node on which `jobs` has only tombstones.
async fn after_deletes(settings: &str) -> (Home, Process) {
    let home = Home::new("limits: {scan_keys: 100}\n");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    node.fill("jobs", 1_100, |_| "1".to_owned()).await;
    home.run(["rm", "-r", "jobs", "--yes"]);
    node.stop().await;
    let node = home.with_settings(settings).start_ready().await;
    node.wait_until_ready().await;
    (home, node)
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_and_commands_find_the_key_behind_the_tombstones() {
    let (home, node) = after_deletes("").await;
    node.put("jobs/waiting", "1").await;
    for path in ["v1/kv/jobs/?keys", "v1/kv/jobs/?recurse", "kv/jobs/_export"] {
        let response = http().get(format!("{}/{path}", node.url())).send().await.unwrap();
        let text = response.text().await.unwrap();
        assert!(text.contains("waiting"), "{path}: {text}");
    }
    for command in ["ls jobs", "tree jobs", "export jobs"] {
        assert!(home.run(command.split(' ')).contains("waiting"), "{command}");
    }
    home.run(["mv", "-r", "jobs", "done"]);
    assert_eq!(home.run(["get", "done/waiting"]), "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn tombstones_neither_occupy_a_prefix_nor_hide_hints() {
    let (home, node) = after_deletes("").await;
    home.run("bench -c 1 -s 1 --keys 1 --prefix jobs".split(' '));
    node.put("jobs/waiting", "1").await;
    for (key, hint) in [("jobs", "keys below it"), ("jobs/waitin", "did you mean jobs/waiting")] {
        let (output, _) = Machine::new().typing(["get", key], "", &node.url());
        assert!(output.contains(hint), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tombstones_do_not_count_as_keys_of_other_users() {
    let (home, node) = after_deletes("auth_enabled: true\n").await;
    home.run("user create ann --scope read --scope write".split(' '));
    let token = home.run(["token", "create", "--user", "ann"]);
    for command in ["put jobs 1", "chmod 0xF00 jobs"] {
        let mut kvs = kvs();
        kvs.args(command.split(' ')).args(["--server", &node.url(), "--token", token.trim()]);
        let output = kvs.env("HOME", home.folder()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}
