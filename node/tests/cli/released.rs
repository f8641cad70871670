//! Compatibility with earlier releases. `node/tests/released` has a folder for each.

mod interface;
mod scenes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;

use kvs_cli::Failure;
use kvs_client::ClientError;
use kvs_core::Format;
use kvs_system::time::{Clock as _, SystemClock};
use kvs_testing::releases;
use serde_json::Value;

use self::interface::lost;
use crate::support::{Home, Machine, http, stdout, text};

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn json(path: &Path) -> Value {
    serde_json::from_str(&read(path)).unwrap()
}

fn yaml(path: &Path) -> Value {
    serde_saphyr::from_str(&read(path)).unwrap()
}

/// Returns the lines of an export that have not expired.
fn living(exported: &str) -> Vec<&str> {
    let now = SystemClock.now().0;
    let lives = |line: &&str| {
        let line: Value = serde_json::from_str(line).unwrap();
        line["expires"].as_u64().is_none_or(|expires| expires > now)
    };
    exported.lines().filter(lives).collect()
}

/// Compares the export of a node with a stored one.
fn expect_export(ask: impl Fn(&str) -> String, kept: &Path) {
    let (exported, text) = (ask("export"), read(kept));
    let (now, before) = (living(&exported), living(&text));
    let different = now.iter().zip(&before).find(|(now, before)| now != before);
    assert_eq!(different, None, "{}", kept.display());
    assert_eq!(now.len(), before.len(), "{}", kept.display());
}

/// Compares the responses of a node with stored ones, which may lack new fields.
fn expect_answers(ask: impl Fn(&str) -> String, kept: &Path) {
    let kept: BTreeMap<String, Vec<Value>> = serde_json::from_str(&read(kept)).unwrap();
    for (command, before) in kept {
        let answer = ask(&format!("{command} --json"));
        let now = answer.lines().map(|line| serde_json::from_str(line).unwrap());
        let now: Vec<Value> = now.collect();
        assert_eq!(now.len(), before.len(), "{command}: {answer}");
        for (before, now) in before.iter().zip(&now) {
            assert_eq!(lost("", before, now), BTreeSet::new(), "{command}");
        }
    }
}

/// A node on `data-NAME`. Commands use its admin socket.
struct Owner {
    machine: Machine,
    name: &'static str,
}

impl Owner {
    fn of(release: &Path, name: &'static str) -> Self {
        let (machine, data) = (Machine::new(), format!("data-{name}"));
        let archive = File::open(release.join(format!("{data}.tar"))).unwrap();
        tar::Archive::new(archive).unpack(machine.path("")).unwrap();
        std::fs::rename(machine.path("data"), machine.path(&data)).unwrap();
        let owner = Self { machine, name };
        owner.start();
        owner
    }

    fn start(&self) {
        self.machine.configure(self.name, "clustering_enabled: false\n");
        self.machine.run(["start", self.name]);
    }

    fn ask(&self, command: &str) -> String {
        let server = format!("unix:data-{}/admin.sock", self.name);
        let arguments = command.split(' ').chain(["--server", &server]);
        stdout(&self.machine.kvs([]).args(arguments).assert().success())
    }

    fn has_all_of(&self, export: &Path) {
        expect_export(|line| self.ask(line), export);
    }

    fn has_newest_format(&self) {
        let status: Value = serde_json::from_str(&self.ask("cluster status --json")).unwrap();
        assert_eq!(status["format"], Format::NEWEST.number(), "{status}");
    }

    /// Uses what format 4 has brought: a rollback says how to undo it.
    fn undoes_a_rollback(&self) {
        let backup = self.ask("backup create");
        let backup = backup.split(':').next().unwrap();
        self.ask("put later/key 1");
        let printed =
            self.ask(&format!("rollback later --from-backup {backup} --yes")).replace('\'', "");
        let undo = printed.lines().find_map(|line| line.strip_prefix("To undo: kvs ")).unwrap();
        self.machine.kvs([]).args(undo.split(' ')).arg("--yes").assert().success();
        assert_eq!(self.ask("get later/key"), "1\n");
    }
}

#[test]
fn data_of_every_release_is_complete_and_in_the_newest_format_after_a_clean_stop_and_after_a_kill()
{
    for release in releases::all() {
        let version = release.file_name().unwrap().to_str().unwrap();
        for (name, export) in [("clean", "export.ndjson"), ("killed", "export-killed.ndjson")] {
            let owner = Owner::of(&release, name);
            owner.has_newest_format();
            owner.has_all_of(&release.join(export));
            expect_answers(|line| owner.ask(line), &release.join("answers.json"));
            owner.ask("put new/key 1");
            assert_eq!(owner.ask("get new/key"), "1\n");
            if version.starts_with("0.1.") && name == "clean" {
                owner.undoes_a_rollback();
                assert!(owner.ask("cluster upgrade").contains("already has the newest format"));
            }
            // The answers of later releases include these lists.
            if version.starts_with("0.3.") {
                assert!(owner.ask("edge list").contains("till"));
                assert!(owner.ask("edge enrolment list").contains("shop"));
            }
            owner.machine.run(["stop", name]);
            owner.machine.run(["audit", "verify", &format!("data-{name}")]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_suspects_an_earlier_release_if_the_node_lacks_a_route() {
    let home = Home::new("");
    let node = home.start_ready().await;
    node.wait_until_ready().await;
    for path in ["api/later", "kv/a/_later", "kv/a?later=1"] {
        let response = http().get(format!("{}/{path}", node.url())).send().await.unwrap();
        let failure = Failure::from(ClientError::Problem(response.json().await.unwrap()));
        assert!(format!("{failure:?}").contains("an earlier release"), "{failure:?}");
    }
}

#[test]
fn a_backup_of_every_release_is_verified_without_a_change_and_restored_in_the_newest_format() {
    for release in releases::all() {
        let owner = Owner { machine: Machine::new(), name: "restored" };
        let contents = || -> BTreeMap<_, _> {
            let files = std::fs::read_dir(release.join("backups")).unwrap();
            let files = files.map(|file| file.unwrap().path());
            files.map(|file| (text(&file).to_owned(), std::fs::read(file).unwrap())).collect()
        };
        let before = contents();
        let named = |end: &str| before.keys().find(|file| file.ends_with(end)).unwrap().as_str();
        let (file, manifest) = (named(".tar.zst"), json(Path::new(named(".manifest.json"))));
        let verified = owner.machine.run(["backup", "verify", file, "--json"]);
        let verified: Value = serde_json::from_str(&verified).unwrap();
        for field in ["store_format", "root", "records"] {
            assert_eq!(verified[field], manifest["manifest"][field], "{field} of {file}");
        }
        owner.machine.run(["backup", "restore", file, "--data-dir", "data-restored"]);
        assert!(contents() == before, "{file} has changed");
        owner.start();
        owner.has_newest_format();
        owner.has_all_of(&release.join("export.ndjson"));
    }
}

#[test]
fn the_configuration_file_of_every_release_is_valid() {
    for release in releases::all() {
        let machine = Machine::new();
        let file = machine.file("config.yaml", &read(&release.join("config-default.yaml")));
        let checked = machine.kvs(["config", "check", text(&file)]).assert().success();
        let warnings = crate::support::stderr(&checked).matches("default of release 0.1").count();
        assert_eq!(warnings, if read(&file).contains("streams_per_caller: 16") { 2 } else { 0 });
    }
}

#[test]
fn the_changelog_names_every_route_setting_and_field_of_a_resource_that_is_gone_or_different() {
    let (release, project) = (releases::last(), Path::new(PROJECT));
    let api = |file: &Path| {
        let document = json(file);
        serde_json::json!({ "paths": document["paths"], "components": document["components"] })
    };
    let mut found =
        lost("", &api(&release.join("openapi.json")), &api(&project.join("docs/openapi.json")));
    found.extend(lost("", &json(&release.join("config-schema.json")), &kvs_config::schema()));
    for file in std::fs::read_dir(release.join("crds")).unwrap().map(Result::unwrap) {
        let (before, now) = (yaml(&file.path()), project.join("crds").join(file.file_name()));
        let now = if now.exists() { yaml(&now) } else { serde_json::json!({}) };
        found.extend(lost(before["spec"]["names"]["kind"].as_str().unwrap(), &before, &now));
    }
    releases::assert_announced(found);
}
