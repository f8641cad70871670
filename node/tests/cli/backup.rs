//! `kvs backup`.

use std::fmt::Write as _;
use std::path::Path;

use assert_cmd::assert::{Assert, OutputAssertExt as _};
use serde_json::Value;

use crate::support::{
    Home, Machine, OneNode, Site, TestClock, http, one_line, stderr, stdout, wait,
};

fn import(machine: &Machine, url: &str, keys: usize, size: usize) {
    let mut lines = String::new();
    for at in 0..keys {
        let noise = noise(at, size);
        writeln!(lines, r#"{{"key":"k/{at}","data":"{noise}"}}"#).unwrap();
    }
    machine.kvs(["import", "--server", url]).write_stdin(lines).assert().success();
}

/// Pseudo-random text, so that compression does not make the backup tiny.
fn noise(seed: usize, size: usize) -> String {
    let mut state = seed as u64 + 1;
    let mut text = String::with_capacity(size + 16);
    while text.len() < size {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        write!(text, "{:016x}", state ^ state >> 29).unwrap();
    }
    text
}

fn export(machine: &Machine, url: &str) -> String {
    stdout(&machine.kvs(["export", "--server", url]).assert().success())
}

/// Returns the path of the new backup.
fn create(machine: &Machine, url: &str, data: &str) -> String {
    let output = machine.kvs(["backup", "create", "--json", "--server", url]).assert().success();
    let backup: Value = serde_json::from_str(&stdout(&output)).unwrap();
    format!("{data}/backups/{}.tar.zst", backup["name"].as_str().unwrap())
}

#[test]
fn a_backup_is_created_listed_verified_and_restored() {
    let machine = Machine::new();
    let url = machine.start("node1");
    import(&machine, &url, 100, 50);
    let file = create(&machine, &url, "data-node1");
    let listed = stdout(&machine.kvs(["backup", "list", "--server", &url]).assert().success());
    assert!(listed.contains("ok") && listed.lines().count() == 2, "{listed}");
    let status = stdout(&machine.kvs(["backup", "status", "--server", &url]).assert().success());
    assert!(status.contains("daily, if the store has changed"), "{status}");
    let several = format!("{url},{url}");
    for (action, output) in [("list", listed), ("status", status)] {
        let of_one = machine.kvs(["backup", action, "--server", &several]).assert().success();
        assert!(stderr(&of_one).contains(&format!("only the node at {url};")), "{of_one}");
        assert_eq!(stdout(&of_one), output);
    }
    let before = export(&machine, &url);
    machine.kvs(["stop", "node1"]).assert().success();

    let output = stdout(&machine.kvs(["backup", "verify", &file]).assert().success());
    // One of them is the node's own membership record.
    assert!(output.contains("is valid: 101 records"), "{output}");
    let restore = ["backup", "restore", &file, "--data-dir", "data-node2"];
    let output = stdout(&machine.kvs(restore).assert().success());
    assert!(output.contains("the first member of new cluster"), "{output}");
    let again = stdout(&machine.kvs(restore).assert().success());
    assert!(
        again.contains("restored 101 records"),
        "a restore can be repeated until a node has started there: {again}"
    );

    let url = machine.start("node2");
    assert_eq!(export(&machine, &url), before);
    machine.kvs(["put", "more", "1", "--server", &url]).assert().success();
    machine.kvs(["stop", "node2"]).assert().success();
    let refused = machine.kvs(restore).assert().code(1);
    one_line(&refused, ["data-node2 has a store", "keep all other files"]);
}

#[test]
fn a_node_does_not_start_on_an_interrupted_restore() {
    let machine = Machine::new();
    let url = machine.start("node1");
    import(&machine, &url, 2_000, 4_000);
    let file = create(&machine, &url, "data-node1");
    machine.kvs(["stop", "node1"]).assert().success();

    machine.config("node2");
    let restore = ["backup", "restore", &file, "--data-dir", "data-node2"];
    // A restore moves the cluster file into place last.
    let (partial, complete) =
        (machine.path("data-node2/restoring/store"), machine.path("data-node2/cluster.kvs"));
    let mut child = machine.spawn(restore);
    wait::block_until("the restore has begun", || partial.exists() || complete.exists());
    child.kill().unwrap();
    child.wait().unwrap();
    if !complete.exists() {
        let refused = machine.kvs(["start", "node2"]).assert().failure();
        let error = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
        assert!(error.contains("was interrupted"), "{error}");
        machine.kvs(restore).assert().success();
    }
    let url = machine.start("node2");
    assert_eq!(export(&machine, &url).lines().count(), 2_000);
}

#[test]
fn incomplete_and_missing_backups_are_refused_in_one_line() {
    let machine = Machine::new();
    let url = machine.start("node1");
    import(&machine, &url, 3, 10);
    let file = create(&machine, &url, "data-node1");
    let path = machine.path(&file);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes.truncate(bytes.len() - 9);
    std::fs::write(&path, bytes).unwrap();
    for action in [&["verify", &file][..], &["restore", &file, "--data-dir", "d"]] {
        let refused = machine.kvs(["backup"]).args(action).assert().code(1);
        one_line(&refused, ["is damaged"]);
    }
    let none = machine.kvs(["backup", "verify", "notes.txt"]).assert().code(1);
    one_line(&none, ["notes.txt is not a backup", "NAME.tar.zst"]);
    let absent = "x/kvs-0123456789ab-20231114T221320000Z.tar.zst";
    let refused = machine.kvs(["backup", "verify", absent]).assert().code(1);
    one_line(&refused, ["there is no kvs-0123456789ab-20231114T221320000Z.tar.zst"]);
    let s3 = "s3://bucket/kvs-0123456789ab-20231114T221320000Z.tar.zst";
    let mut verify = machine.kvs(["backup", "verify", s3]);
    let refused = verify.env_remove("AWS_ACCESS_KEY_ID").assert().code(1);
    one_line(&refused, ["there is no key for s3://bucket", "AWS_ACCESS_KEY_ID"]);
    let delete = machine.kvs(["backup", "delete", "x", "--server", &url]).assert().code(1);
    one_line(&delete, ["there is no backup"]);
}

#[test]
fn a_downloaded_backup_is_restored_under_any_name_unless_it_is_damaged() {
    let machine = Machine::new();
    let url = machine.start("node1");
    import(&machine, &url, 100, 9_000);
    let original = create(&machine, &url, "data-node1");
    let download = [
        "backup",
        "download",
        original.rsplit('/').next().unwrap(),
        "my backup (1)",
        "--server",
        &url,
    ];
    machine.run(download);
    one_line(&machine.kvs(download).assert().code(1), ["exists already"]);
    let verified = machine.run(["backup", "verify", "my backup (1)"]);
    assert!(verified.starts_with("my backup (1) is valid"), "{verified}");
    machine.run(["backup", "restore", "my backup (1)", "--data-dir", "data-node2"]);
    assert_eq!(export(&machine, &machine.start("node2")), export(&machine, &url));

    let whole = std::fs::read(machine.path("my backup (1)")).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for bytes in [&flipped, &whole[..whole.len() - 1], b"<html>", b""] {
        std::fs::write(machine.path("damaged"), bytes).unwrap();
        one_line(
            &machine.kvs(["backup", "verify", "damaged"]).assert().code(1),
            ["is not a backup"],
        );
    }
    std::fs::remove_file(machine.path("my backup (1)")).unwrap();
    let stored = format!("{}.tar.zst", original.trim_end_matches(".tar.zst"));
    std::fs::write(machine.path(&stored), flipped).unwrap();
    one_line(&machine.kvs(download).assert().code(1), ["was not written"]);
    std::fs::write(machine.path(&stored), "").unwrap();
    one_line(&machine.kvs(download).assert().failure(), ["does not match its manifest"]);
    assert!(!machine.path("my backup (1)").exists());
    assert!(machine.run(["audit", "list", "--server", &url]).contains("admin:backups:download"));
}

#[test]
fn a_download_that_is_copied_back_is_listed_rolled_back_to_and_deleted() {
    let node = OneNode::new();
    node.run(["put", "shop/limit", "10"]);
    let name = node.json(["backup", "create", "--json"])["name"].as_str().unwrap().to_owned();
    node.run(["backup", "download", &name]);
    node.run(["backup", "delete", &name]);
    node.run(["put", "shop/limit", "0"]);
    assert!(node.run(["backup", "verify", &name]).contains("is valid"));

    let file = format!("{name}.tar.zst");
    let (whole, copy) = (
        std::fs::read(node.machine.path(&file)).unwrap(),
        node.machine.path(&format!("data-node1/backups/{file}")),
    );
    let rollback = ["rollback", "shop", "--from-backup", &file, "--yes"];
    std::fs::write(&copy, &whole[..whole.len() - 1]).unwrap();
    one_line(&node.kvs(rollback).assert().code(1), ["is damaged"]);
    std::fs::write(&copy, whole).unwrap();
    let listed = node.run(["backup", "list"]);
    assert!(listed.contains(&name) && listed.contains("no manifest"), "{listed}");
    node.run(rollback);
    assert_eq!(node.run(["get", "shop/limit"]), "10\n");
    node.run(["backup", "delete", &file]);
    assert!(!copy.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_node_has_a_status_reloads_its_backups_and_is_restored_with_its_tokens() {
    let site = Site::new();
    let home = site.home(1, "auth_enabled: true\nclustering_enabled: false\n");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    assert!(home.run(["cluster", "status"]).contains("is standalone"));
    let token = home.run(["token", "create", "--root"]);
    let target = home.folder().join("elsewhere");
    home.with_settings(&format!("backup_target: {}\n", target.display())).write_config();
    node.logs(["reloaded the configuration", "backup_target"]).await;
    let created = home.run(["backup", "create"]);
    node.stop().await;

    std::fs::remove_dir_all(home.data().join("store")).unwrap();
    let backup = target.join(created.split(':').next().unwrap());
    let mut restore = home.program();
    restore.args(["backup", "restore"]).arg(backup).arg("--data-dir").arg(home.data());
    let report = stdout(&restore.assert().success());
    assert!(report.contains("tokens stay valid") && report.contains("not in a backup"), "{report}");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    let list = http().get(format!("{}/kv/_ls", node.url())).bearer_auth(token.trim());
    assert_eq!(list.send().await.unwrap().status(), 200);
}

#[tokio::test]
async fn an_unusable_target_is_reported_before_any_backup_is_due() {
    let machine = Machine::new();
    let obstacle = machine.file("disk", "");
    let home = Home::new(&format!("backup_target: {}/backups\n", obstacle.display()));
    let node = home.start_ready().await;
    node.wait_for_problem("backup-failed").await;
    assert!(home.run(["backup", "status"]).contains("Not a directory"));
    std::fs::remove_file(obstacle).unwrap();
    home.run(["backup", "create"]);
    node.wait_for_no_problems().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_can_revoke_all_tokens_before_the_node_serves_and_does_so_once() {
    let site = Site::new();
    let home = site.home(1, "auth_enabled: true\nserve_while_syncing: true\n");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    let token = || std::fs::read_to_string(home.data().join("root-token")).unwrap();
    let (stolen, created) = (token(), home.run(["backup", "create"]));
    node.stop().await;
    let (data, old) = (home.data(), home.folder().join("old"));
    std::fs::rename(&data, &old).unwrap();
    let (backup, cluster) =
        (old.join("backups").join(created.split(':').next().unwrap()), old.join("cluster.kvs"));
    let mut restore = home.program();
    restore
        .args(["backup", "restore", "--revoke-tokens"])
        .arg(backup)
        .arg("--data-dir")
        .arg(data)
        .arg("--cluster")
        .arg(cluster);
    assert!(restore.output().unwrap().status.success());

    let first_status = async |token: &str| {
        wait::until("the node decides about the token", async || {
            let request =
                http().get(format!("http://{}/kv/_ls", home.address())).bearer_auth(token.trim());
            request
                .send()
                .await
                .ok()
                .map(|response| response.status())
                .filter(|status| *status != 503)
        })
        .await
    };
    let node = home.start();
    assert_eq!(first_status(&stolen).await, 401);
    let new = token();
    node.stop().await;
    let _node = home.start();
    assert_eq!(first_status(&new).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_makes_backups_unasked_and_one_after_a_mistake_deletes_no_old_one() {
    const DAY: i64 = 86_400_000;
    let clock = TestClock::new(Home::new(""));
    let node = clock.home.start_ready().await;
    node.put("shop/limit", "100").await;
    let status = async || node.client().backup_status().await.unwrap();
    wait::until("a backup is planned", async || status().await.next).await;
    clock.pass(DAY);
    let good = wait::until("it is made", async || status().await.last_success).await.name;
    clock.pass(9 * DAY);
    node.delete("shop/limit").await;
    clock.home.run(["backup", "create"]);
    clock.home.run(["rollback", "shop", "--from-backup", &good, "--yes"]);
    assert_eq!(node.text("shop/limit").await.as_deref(), Some("100"));
}

/// Moves the data of a stopped node to the folder `lost`, and returns a command that restores its backup of this name.
fn restore_after_loss(home: &Home, backup: &str) -> impl Fn(&Path) -> Assert {
    let lost = home.folder().join("lost");
    std::fs::rename(home.data(), &lost).unwrap();
    let backup = lost.join("backups").join(backup);
    move |cluster_file| {
        let mut restore = home.program();
        restore.args(["backup", "restore"]).arg(&backup).arg("--data-dir").arg(home.data());
        restore.arg("--cluster").arg(cluster_file).assert()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_brings_back_no_revoked_token_deleted_edge_or_erased_password() {
    let site = Site::new();
    let home = site.home(1, "auth_enabled: true\n");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    let run = |line: &str| home.run(line.split(' '));
    let token = |user: &str| run(&format!("token create --user {user} --ttl never"));
    run("user create app --scope read");
    run("user create leaked --scope read");
    run("edge invite stolen --pull catalog");
    run("edge invite shop --pull catalog --pull prices");
    let erased = ["catalog/note", "catalog/recreated", "catalog/removed"];
    for key in erased {
        run(&format!("put {key} 770077"));
    }
    let (leaked, app, created) = (token("leaked"), token("app"), run("backup create"));
    let backup = created.split(':').next().unwrap();
    run("token revoke --user leaked");
    run("user delete stolen --yes");
    run("edge update shop --remove prices");
    run("put catalog/note 1");
    run("erase catalog/note --keep-current --yes");
    for key in &erased[1..] {
        run(&format!("rm {key}"));
        run(&format!("erase {key} --yes"));
    }
    run("put catalog/recreated 2");
    let successor = token("leaked");
    home.attempt(["rollback", "catalog", "--from-backup", backup, "--yes"]);
    assert_eq!(run("get catalog/note"), "1\n");
    node.stop().await;

    let restored = restore_after_loss(&home, backup)(&home.folder().join("lost/cluster.kvs"));
    let report = stdout(&restored.success());
    for words in ["stays ended", "erased: catalog/removed.", "catalog/note", "catalog/recreated"] {
        assert!(report.contains(words), "{report}");
    }
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    for (token, status) in [(leaked, 401), (app, 200), (successor, 200)] {
        let list = http().get(format!("{}/kv/_ls", node.url())).bearer_auth(token.trim());
        assert_eq!(list.send().await.unwrap().status(), status);
    }
    let edges = run("edge list --json");
    assert!(
        edges.contains("shop") && !edges.contains("stolen") && !edges.contains("prices"),
        "{edges}"
    );
    assert_eq!([run("get catalog/note"), run("get catalog/recreated")], ["1\n", "2\n"]);
    for (key, read) in
        erased.iter().flat_map(|key| ["get", "history", "restore"].map(|it| (*key, it)))
    {
        let output = home.attempt([read, key]);
        let has_value = String::from_utf8_lossy(&output.stdout).contains("770077");
        let may_succeed = read == "history" || read == "get" && key != "catalog/removed";
        assert!(!has_value && (may_succeed || !output.status.success()), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_refuses_a_cluster_file_from_before_a_rotation() {
    let site = Site::new();
    let home = site.home(1, "auth_enabled: true\n");
    home.start_ready().await.stop().await;
    let (file, before) = (home.data().join("cluster.kvs"), home.folder().join("before.kvs"));
    std::fs::copy(&file, &before).unwrap();
    for step in ["add", "promote 2", "drop 2"] {
        home.program()
            .args(["cluster", "rotate"])
            .arg(&file)
            .args(step.split(' '))
            .assert()
            .success();
    }
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    home.run(["token", "rotate-key", "--revoke-old"]);
    let created = home.run(["backup", "create"]);
    node.stop().await;

    let restore = restore_after_loss(&home, created.split(':').next().unwrap());
    one_line(&restore(&before).code(1), ["a rotation"]);
    restore(&home.folder().join("lost/cluster.kvs")).success();
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    home.run(["token", "create", "--root"]);
}
