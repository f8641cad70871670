//! Edges that are made from an image on which a node has run.

mod hardware;

use std::fs;
use std::process::Command;

use kvs_storage::{
    digest, local,
    store::{RocksOptions, RocksStore},
};

use crate::support::{Machine, one_line, stderr, wait};

const RENEWED: &str = "is now a store of its own";

/// A hub, and the stopped node `image` with a key and a user.
struct Fleet {
    machine: Machine,
    settings: &'static str,
}

impl Fleet {
    fn new(settings: &'static str) -> Self {
        let fleet = Self { machine: Machine::new(), settings };
        super::growth::start(&fleet.machine, "hub", "");
        fleet.machine.run(["put", "catalog/a", "1"]);
        let invite = ["edge", "invite", "shops", "--shared", "--pull", "catalog"];
        fleet.machine.file("shops.edge", &fleet.machine.run(invite));
        fleet.configure("image", "");
        fleet.machine.run(["start", "image"]);
        fleet.machine.run(["put", "own", "2", "--local", "image"]);
        if fleet.has_accounts() {
            fleet.machine.run(["user", "create", "till", "--local", "image"]);
        }
        fleet.machine.run(["stop", "image"]);
        fleet
    }

    fn has_accounts(&self) -> bool {
        !self.settings.contains("auth_enabled")
    }

    fn configure(&self, name: &str, more: &str) {
        self.machine.configure(name, &format!("data_dir: {name}\n{}{more}", self.settings));
    }

    fn copy(&self, name: &str, settings: &str) {
        let folders = ["image", name].map(|name| self.machine.path(name));
        assert!(Command::new("cp").arg("-a").args(folders).status().unwrap().success());
        self.configure(name, settings);
    }

    /// Returns the notices of the command.
    fn join(&self, name: &str) -> String {
        let config = format!("{name}.yaml");
        stderr(&self.machine.kvs(["edge", "join", "shops.edge", &config]).assert().success())
    }

    fn root_token(&self, name: &str) -> String {
        fs::read_to_string(self.machine.path(name).join("root-token")).unwrap().trim().to_owned()
    }

    fn accepts(&self, name: &str, token: &str) -> bool {
        let address = self.machine.address(name).to_string();
        let mut get = self.machine.kvs(["get", "own", "--server", &address, "--token", token]);
        // After the restart of a join, a node needs a moment before it can check tokens.
        wait::block_until("the node decides about the token", || {
            let answer = get.assert();
            let is_accepted = answer.get_output().status.success();
            let error = stderr(&answer);
            if is_accepted || error.contains("401 ") { Ok(is_accepted) } else { Err(error) }
        })
    }

    /// The node id and the digest key of a stopped node, whose index must fit that key.
    fn identity(&self, name: &str) -> (String, [u8; 32]) {
        let store = RocksStore::open(&self.machine.path(name), &RocksOptions::SMALL).unwrap();
        let identity = local::identity(&store).unwrap().unwrap();
        digest::derive(&store, &identity.digest_key).unwrap();
        (identity.node.to_string(), *identity.digest_key.bytes())
    }

    /// Checks a running copy, and stops it.
    fn assert_renewed(&self, name: &str) {
        let machine = &self.machine;
        assert_eq!(machine.run(["get", "own", "--local", name]), "2\n");
        if self.has_accounts() {
            assert!(!self.accepts(name, &self.root_token("image")), "the image's token works");
            assert!(self.accepts(name, &self.root_token(name)));
            assert!(machine.run(["user", "list", "--local", name]).contains("till"));
        }
        machine.run(["stop", name]);
        machine.run(["audit", "verify", name]);
        assert_eq!(machine.log(name).matches(RENEWED).count(), 1);
        let (own, image) = (self.identity(name), self.identity("image"));
        assert!(own.0 != image.0 && own.1 != image.1);
    }

    fn make_like_earlier_release(&self) {
        fs::remove_file(self.machine.path("image/birthplace.state")).unwrap();
    }
}

#[test]
fn copies_become_stores_of_their_own_when_they_join() {
    for settings in [
        "",
        "clustering_enabled: false\n",
        "auth_enabled: false\n",
        "clustering_enabled: false\nauth_enabled: false\n",
    ] {
        let fleet = Fleet::new(settings);
        fleet.copy("running", "");
        fleet.machine.run(["start", "running"]);
        let notices = fleet.join("running");
        fleet.assert_renewed("running");
        assert!(notices.contains(RENEWED), "{notices}");

        fleet.copy("stopped", "");
        assert!(fleet.join("stopped").contains("at its next start"));
        fleet.machine.run(["start", "stopped"]);
        fleet.assert_renewed("stopped");
        assert_ne!(fleet.identity("running").1, fleet.identity("stopped").1);
    }
}

#[test]
fn a_copy_keeps_its_tokens_if_only_the_command_reaches_the_hub() {
    let fleet = Fleet::new("");
    let machine = &fleet.machine;
    // The command and the node run in different folders, so only the command finds the address.
    machine.file("home/hub.url", &format!("http://{}", machine.address("hub")));
    let invite = "edge invite shop --pull catalog --edge-url-file hub.url --local hub";
    let invitation = machine.kvs([]).args(invite.split(' ')).output().unwrap().stdout;
    fleet.copy("shop", "");
    machine.run(["start", "shop"]);
    let mut join = machine.kvs(["edge", "join", "-", "shop"]);
    let refused = join.current_dir(machine.path("home")).write_stdin(invitation).assert().code(1);
    assert!(fleet.accepts("shop", &fleet.root_token("image")));
    one_line(&refused, ["hub.url", "nothing was changed"]);
}

#[test]
fn a_running_copy_asks_on_a_terminal_before_its_tokens_end() {
    let fleet = Fleet::new("");
    fleet.copy("shop", "");
    fleet.machine.run(["start", "shop"]);
    let join = |typed| fleet.machine.typing(["edge", "join", "shops.edge", "shop"], typed, "");
    let (shown, code) = join("n\n");
    assert!(code == 1 && shown.contains("truncate -s 0"), "{shown}");
    assert!(fleet.accepts("shop", &fleet.root_token("image")));
    assert_eq!(join("y\n").1, 0);
    fleet.assert_renewed("shop");
}

#[test]
fn a_copy_of_an_edge_that_never_reached_its_hub_is_renewed_once() {
    let fleet = Fleet::new("");
    let machine = &fleet.machine;
    let status = |name| machine.kvs(["edge", "status", "--local", name]).output().unwrap();
    machine.run(["stop", "hub"]);
    fleet.join("image");
    machine.run(["start", "image"]);
    wait::block_until("the mirror has run", || {
        format!("{:?}", status("image")).contains("cannot connect")
    });
    machine.run(["stop", "image"]);
    fleet.copy("shop", "edge_file: shop/edge.json\n");
    for command in [["start", "shop"], ["stop", "shop"], ["start", "hub"], ["start", "shop"]] {
        machine.run(command);
    }
    wait::block_until("the copy mirrors", || status("shop").status.success());
    assert!(!machine.run(["edge", "status", "--local", "shop"]).contains("restored"));
    fleet.assert_renewed("shop");
}

#[test]
fn a_renamed_original_and_a_copy_that_has_reached_its_hub_keep_their_tokens() {
    let fleet = Fleet::new("");
    let token = fleet.root_token("image");
    fleet.configure("image", "node_id: renamed\n");
    fleet.machine.run(["start", "image"]);
    assert!(!fleet.join("image").contains("a copy"));
    fleet.machine.run(["stop", "image"]);
    fleet.copy("moved", "edge_file: moved/edge.json\n");
    fleet.machine.run(["start", "moved"]);
    assert!(!fleet.join("moved").contains("a copy"));
    assert!(fleet.accepts("moved", &token));
}

#[test]
fn clusters_provided_files_and_stores_that_were_only_moved_keep_their_secrets() {
    let fleet = Fleet::new("");
    fleet.copy("pod", "cluster_file: image/cluster.kvs\n");
    fleet.copy("member", "");
    fleet.copy("moved", "");
    fleet.machine.file("moved/birthplace.state", "");
    for name in ["pod", "member", "moved"] {
        fleet.machine.run(["start", name]);
        if name == "member" {
            super::growth::invite(&fleet.machine, name);
        }
        assert_eq!(fleet.join(name).contains("keeps its secrets"), name != "moved");
        assert!(fleet.accepts(name, &fleet.root_token("image")), "{name}");
        fleet.machine.run(["stop", name]);
    }
}

#[test]
fn a_store_without_a_note_is_a_copy_if_its_files_were_copied() {
    let fleet = Fleet::new("");
    fleet.make_like_earlier_release();
    fleet.copy("shop", "");
    for name in ["image", "shop"] {
        fleet.machine.run(["start", name]);
        assert_eq!(fleet.join(name).contains(RENEWED), name == "shop");
    }
}

#[test]
fn a_renamed_store_without_a_note_is_a_copy_unless_it_has_issued_tokens() {
    for has_issued in [false, true] {
        let fleet = Fleet::new("");
        if has_issued {
            fleet.machine.run(["start", "image"]);
            fleet.machine.run(["token", "create", "--root", "--local", "image"]);
            fleet.machine.run(["stop", "image"]);
        }
        fleet.make_like_earlier_release();
        fleet.configure("image", "node_id: renamed\n");
        fleet.machine.run(["start", "image"]);
        assert_eq!(fleet.join("image").contains(RENEWED), !has_issued);
    }
}

#[test]
fn a_copy_of_an_image_whose_store_was_deleted_gets_a_cluster_file_of_its_own() {
    let fleet = Fleet::new("");
    fleet.copy("shop", "edge_file: shops.edge\n");
    fs::remove_dir_all(fleet.machine.path("shop/store")).unwrap();
    for file in ["shop/store.state", "shop/digest.tree"] {
        fs::remove_file(fleet.machine.path(file)).unwrap();
    }
    fleet.machine.run(["start", "shop"]);
    fleet.machine.run(["put", "own", "2", "--local", "shop"]);
    assert!(fleet.accepts("shop", &fleet.root_token("shop")));
    assert!(!fleet.accepts("shop", &fleet.root_token("image")));
}

#[test]
fn an_interrupted_renewal_is_finished_by_the_next_start() {
    let fleet = Fleet::new("");
    // A file in the place of a folder stops it before or after the store has changed.
    for name in ["audit", "kept"] {
        fleet.copy(name, "edge_file: shops.edge\n");
        let obstacle = fleet.machine.file(&format!("{name}/{name}"), "");
        one_line(&fleet.machine.kvs(["start", name]).assert().failure(), ["start the node again"]);
        fs::remove_file(obstacle).unwrap();
        fleet.configure(name, "");
        fleet.machine.run(["start", name]);
        fleet.assert_renewed(name);
    }
}

#[test]
fn a_copy_with_edges_of_its_own_joins_only_once_these_are_removed() {
    let fleet = Fleet::new("");
    let machine = &fleet.machine;
    let join_lower = || {
        let invite = ["edge", "invite", "lower", "--pull", "own", "--local", "region"];
        machine.file("lower.edge", &machine.run(invite));
        machine.run(["edge", "join", "lower.edge", "lower"]);
    };
    fleet.copy("region", "");
    machine.run(["start", "region"]);
    let lower = machine.start("lower");
    join_lower();
    wait::block_until("the edge has reported", || {
        machine.run(["edge", "list", "--local", "region"]).contains(" ok ")
    });
    for next in ["stop", "start"] {
        let refused = machine.kvs(["edge", "join", "shops.edge", "region.yaml"]).assert().code(1);
        one_line(&refused, ["kvs user delete"]);
        machine.run([next, "region"]);
    }
    machine.run(["user", "delete", "lower", "--yes", "--local", "region"]);
    assert!(fleet.join("region").contains(RENEWED));
    super::edges::leave(machine, "lower");
    machine.run(["rm", "own", "--local", "lower"]);
    join_lower();
    machine.run(["put", "own", "3", "--local", "region"]);
    machine.wait_for(&lower, "own", "3");
}

#[test]
fn a_copy_of_an_edge_becomes_its_own_when_it_enrols_under_another_name() {
    let fleet = Fleet::new("");
    let (machine, hub) = (&fleet.machine, fleet.machine.status("hub"));
    let create = "edge enrolment create tills --names till-* --uses 2 --push tills/{name} --hub";
    let created = machine.kvs([]).args(create.split(' ').chain(hub["address"].as_str())).output();
    fs::write(machine.path("tills.edge"), created.unwrap().stdout).unwrap();
    let join =
        |node, name| machine.kvs(["edge", "join", "tills.edge", node, "--name", name]).assert();
    machine.run(["start", "image"]);
    one_line(&join("image", "root").code(1), ["names like till-*", "nothing was changed"]);
    for _ in 0..2 {
        join("image", "till-1").success();
    }
    machine.run(["stop", "image"]);
    fleet.copy("copy", "");
    machine.run(["start", "copy"]);
    join("copy", "till-2").success();
    fleet.assert_renewed("copy");

    // With new secrets, a former edge could not prove that its name is its own.
    fleet.copy("former", "edge_file: former/edge.json\n");
    machine.run(["start", "former"]);
    super::edges::leave(machine, "former");
    one_line(&join("former", "till-1").code(1), ["nothing was changed"]);
    assert!(fleet.accepts("former", &fleet.root_token("image")));
}
