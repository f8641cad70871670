//! Compatibility with earlier releases. `node/tests/released` has a folder for each.

mod interface;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use kvs_cli::Failure;
use kvs_client::ClientError;
use kvs_system::time::{Clock as _, SystemClock};
use serde_json::Value;

use self::interface::lost;
use crate::support::{Home, Machine, http, one_line, stdout, text};

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The folders of all releases.
fn releases() -> Vec<PathBuf> {
    releases_since(1)
}

/// The folders of release `0.MINOR` and of all later ones.
fn releases_since(minor: u32) -> Vec<PathBuf> {
    let version = |path: &Path| -> Vec<u32> {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.split('.').take(2).map(|number| number.parse().unwrap()).collect()
    };
    let folder = Path::new(PROJECT).join("node/tests/released");
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let is_wanted = |path: &PathBuf| path.is_dir() && version(path) >= vec![0, minor];
    let releases: Vec<_> = entries.filter(is_wanted).collect();
    assert!(!releases.is_empty());
    releases
}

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
        self.machine.start_with(self.name, "clustering_enabled: false\n");
    }

    fn ask(&self, command: &str) -> String {
        let server = format!("unix:data-{}/admin.sock", self.name);
        let arguments = command.split(' ').chain(["--server", &server]);
        stdout(&self.machine.kvs([]).args(arguments).assert().success())
    }

    /// Compares the export with a stored one.
    fn has_all_of(&self, kept: &Path) {
        let (exported, text) = (self.ask("export"), read(kept));
        let (now, before) = (living(&exported), living(&text));
        let different = now.iter().zip(&before).find(|(now, before)| now != before);
        assert_eq!(different, None, "{}", kept.display());
        assert_eq!(now.len(), before.len(), "{}", kept.display());
    }

    /// Compares responses with stored ones, which may lack new fields.
    fn answers_as_in(&self, kept: &Path) {
        let kept: BTreeMap<String, Vec<Value>> = serde_json::from_str(&read(kept)).unwrap();
        for (command, before) in kept {
            let answer = self.ask(&format!("{command} --json"));
            let now = answer.lines().map(|line| serde_json::from_str(line).unwrap());
            let now: Vec<Value> = now.collect();
            assert_eq!(now.len(), before.len(), "{command}: {answer}");
            for (before, now) in before.iter().zip(&now) {
                assert_eq!(lost(&command, before, now), BTreeSet::new());
            }
        }
    }
}

#[test]
fn data_of_every_release_is_complete_after_a_clean_stop_and_after_a_kill() {
    for release in releases() {
        for (name, export) in [("clean", "export.ndjson"), ("killed", "export-killed.ndjson")] {
            let owner = Owner::of(&release, name);
            let (machine, data) = (&owner.machine, format!("data-{name}"));
            owner.has_all_of(&release.join(export));
            owner.answers_as_in(&release.join("answers.json"));
            owner.ask("put new/key 1");
            assert_eq!(owner.ask("get new/key"), "1\n");
            machine.run(["stop", name]);
            machine.run(["audit", "verify", &data]);
        }
    }
}

#[test]
fn a_standalone_store_of_release_0_1_says_what_needs_an_upgrade_and_has_it_afterwards() {
    for commit in ["4371725", "da9c300"] {
        let release = Path::new(PROJECT).join(format!("node/tests/released/0.1.0-{commit}"));
        let owner = Owner::of(&release, "clean");
        let machine = &owner.machine;
        super::growth::start(machine, "hub", "");
        machine.file(
            "edge",
            &machine.run(["edge", "invite", "shop", "--pull", "x", "--local", "hub"]),
        );
        let joined = machine.kvs(["edge", "join", "edge", "clean"]).assert().code(1);
        one_line(&joined, ["`kvs cluster upgrade`", "nothing was changed"]);

        let backup = owner.ask("backup create");
        let backup = backup.split(':').next().unwrap();
        let roll_back = || {
            owner.ask("put new/key 1");
            owner.ask(&format!("rollback new --from-backup {backup} --yes"))
        };
        assert!(!roll_back().contains("To undo"));
        assert!(owner.ask("cluster upgrade").contains("now writes format"));
        machine.run(["restart", "clean"]);
        owner.has_all_of(&release.join("export.ndjson"));
        // With two nodes on this machine, the command has to name its own.
        let printed = roll_back().replace('\'', "");
        let undo = printed.lines().find_map(|line| line.strip_prefix("To undo: kvs ")).unwrap();
        machine.kvs([]).args(undo.split(' ')).arg("--yes").assert().success();
        assert_eq!(owner.ask("get new/key"), "1\n");
    }
}

#[test]
fn a_store_of_any_release_after_0_1_needs_no_upgrade() {
    for release in releases_since(2) {
        let owner = Owner::of(&release, "clean");
        assert!(owner.ask("cluster upgrade").contains("already has the newest format"));
    }
}

#[test]
fn a_store_of_release_0_3_or_later_keeps_its_edge_and_its_enrolment() {
    for release in releases_since(3) {
        let owner = Owner::of(&release, "clean");
        assert!(owner.ask("edge list").contains("till"));
        assert!(owner.ask("edge enrolment list").contains("shop"));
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
fn a_backup_of_every_release_is_verified_and_restored() {
    for release in releases() {
        let owner = Owner { machine: Machine::new(), name: "restored" };
        let files = std::fs::read_dir(release.join("backups")).unwrap();
        let mut files = files.map(|file| file.unwrap().path());
        let file = files.find(|file| text(file).ends_with(".tar.zst")).unwrap();
        owner.machine.run(["backup", "verify", text(&file)]);
        let restore = ["backup", "restore", text(&file), "--data-dir", "data-restored"];
        owner.machine.run(restore);
        owner.start();
        owner.has_all_of(&release.join("export.ndjson"));
    }
}

#[test]
fn the_configuration_file_of_every_release_is_valid() {
    for release in releases() {
        let machine = Machine::new();
        let file = machine.file("config.yaml", &read(&release.join("config-default.yaml")));
        let checked = machine.kvs(["config", "check", text(&file)]).assert().success();
        let warnings = crate::support::stderr(&checked).matches("default of release 0.1").count();
        assert_eq!(warnings, if read(&file).contains("streams_per_caller: 16") { 2 } else { 0 });
    }
}

#[test]
fn routes_settings_and_kinds_of_every_release_exist_except_for_listed_changes() {
    let listed: BTreeMap<String, String> =
        serde_saphyr::from_str(&read(&Path::new(PROJECT).join("node/tests/released/changes.yaml")))
            .unwrap();
    let mut found = BTreeSet::new();
    for release in releases() {
        let openapi = json(&Path::new(PROJECT).join("docs/openapi.json"));
        let before = json(&release.join("openapi.json"));
        for part in ["paths", "components"] {
            let whole =
                |of: &Value| serde_json::json!({ part: of[part], "components": of["components"] });
            found.extend(lost("openapi", &whole(&before), &whole(&openapi)));
        }
        let schema = json(&release.join("config-schema.json"));
        found.extend(lost("config", &schema, &kvs_config::schema()));
        for kind in std::fs::read_dir(release.join("crds")).unwrap() {
            let kind = kind.unwrap();
            let now = Path::new(PROJECT).join("crds").join(kind.file_name());
            let name = kind.file_name().to_string_lossy().into_owned();
            found.extend(lost(&name, &yaml(&kind.path()), &yaml(&now)));
        }
    }
    let unlisted: Vec<_> = found.iter().filter(|lost| !listed.contains_key(*lost)).collect();
    assert!(
        unlisted.is_empty(),
        "callers of an earlier release miss this; restore it, or list it in \
         node/tests/released/changes.yaml with the reason: {unlisted:#?}"
    );
    let stale: Vec<_> = listed.keys().filter(|change| !found.contains(*change)).collect();
    assert!(
        stale.is_empty(),
        "listed in node/tests/released/changes.yaml, and no change: {stale:#?}"
    );
}
