//! `kvs edge`.

use super::growth::start;
use crate::support::{Machine, one_line, stderr, stdout, wait};

pub(super) fn leave(machine: &Machine, name: &str) {
    machine.run(["edge", "leave", "--local", name, "--yes"]);
}

#[test]
fn a_store_joins_without_losing_keys_of_its_own_and_leaves_with_all() {
    let machine = Machine::new();
    start(&machine, "hub", "");
    machine.run(["put", "catalog/a", "1"]);
    let invitation =
        machine.run(["edge", "invite", "shop", "--pull", "catalog/", "--push", "state"]);
    machine.file("shop.edge", &format!("\u{feff}{}", invitation.replace('\n', "\r\n")));
    assert!(machine.run(["edge", "list"]).contains("invited"));
    let shop = start(&machine, "shop", "auth_enabled: false\n");
    machine.put(&shop, "catalog/own", "2");
    let joined = machine.kvs(["edge", "join", "shop.edge", "shop"]).assert().code(1);
    one_line(&joined, ["move or delete them", "nothing was changed"]);
    one_line(&machine.kvs(["edge", "status", "--local", "shop"]).assert().code(1), ["no edge"]);

    machine.run(["mv", "catalog/own", "state/own", "--local", "shop"]);
    machine.run(["edge", "join", "shop.edge", "shop"]);
    assert_eq!(machine.run(["get", "catalog/a", "--local", "shop"]), "1\n");
    assert_eq!(machine.run(["get", "state/own", "--local", "hub"]), "2\n");
    wait::block_until("the edge is listed", || {
        machine.run(["edge", "list", "--local", "hub"]).contains(" ok ")
    });

    leave(&machine, "shop");
    one_line(&machine.kvs(["edge", "status", "--local", "shop"]).assert().code(1), ["no edge"]);
    assert_eq!(machine.get(&shop, "catalog/a"), "1");
    machine.put(&shop, "catalog/a", "3");

    for prefix in ["catalog", "state"] {
        machine.run(["rm", "-r", prefix, "--yes", "--local", "shop"]);
    }
    machine.run(["edge", "join", "shop.edge", "shop"]);
    assert_eq!(machine.run(["get", "state/own", "--local", "shop"]), "2\n");

    machine.run(["stop", "hub"]);
    one_line(
        &machine.kvs(["edge", "join", "shop.edge", "shop"]).assert().code(1),
        ["cannot connect", "nothing was changed"],
    );

    // The hub may have lost its data, although nothing is pending.
    wait::block_until("the edge misses its hub", || {
        !machine.kvs(["edge", "status", "--local", "shop"]).output().unwrap().status.success()
    });
    let left = machine.kvs(["edge", "leave", "--local", "shop", "--yes"]).assert().success();
    assert!(stderr(&left).contains("the hub may lack"), "{}", stderr(&left));
}

#[test]
fn an_invitation_takes_no_prefix_or_user_away() {
    let machine = Machine::new();
    start(&machine, "hub", "");
    machine.file("one.edge", &machine.run(["edge", "invite", "one", "--push", "shops/1"]));
    one_line(
        &machine.kvs(["edge", "join", "one.edge", "hub"]).assert().code(1),
        ["its own edge", "nothing was changed"],
    );
    machine.run(["user", "disable", "one"]);
    for (name, prefix, cause) in [
        ("two", "shops", "the edge one pushes shops/1"),
        ("root", "a", "already"),
        ("one", "a", "disabled"),
    ] {
        one_line(
            &machine.kvs(["edge", "invite", name, "--push", prefix]).assert().code(1),
            [cause],
        );
    }
}

#[test]
fn an_edge_joins_and_leaves_from_any_folder() {
    let (hub, shop) = (Machine::new(), Machine::new());
    start(&hub, "hub", "");
    start(&shop, "shop", "");
    shop.file("home/shop.edge", &hub.run(["edge", "invite", "shop", "--push", "state"]));
    let (elsewhere, unrelated) = (shop.path("home"), shop.path("home/config.yaml"));
    for (name, options) in [(None, &[][..]), (Some("shop"), &["--local", "shop"])] {
        let mut join = shop.kvs(["edge", "join", "shop.edge"]);
        join.args(name).current_dir(&elsewhere).assert().success();
        shop.run(["edge", "status"]);

        shop.file("home/config.yaml", "edge_file: other.json\n");
        let mut leave = shop.kvs(["edge", "leave", "--yes"]);
        leave.args(options).current_dir(&elsewhere).assert().success();
        one_line(&shop.kvs(["edge", "status"]).assert().code(1), ["no edge"]);
        assert_eq!(std::fs::read_to_string(&unrelated).unwrap(), "edge_file: other.json\n");
    }
}

#[test]
fn a_repeated_invitation_uploads_local_keys_only_by_force() {
    let (hub, shop) = (Machine::new(), Machine::new());
    start(&hub, "hub", "");
    start(&shop, "shop", "");
    shop.file("shop.edge", &hub.run(["edge", "invite", "shop", "--pull", "catalog"]));
    shop.run(["edge", "join", "shop.edge"]);
    for key in ["one/a", "two/a"] {
        shop.run(["put", key, "1"]);
    }
    hub.run(["edge", "update", "shop", "--add-push", "one", "--add-push", "two"]);
    shop.file("shop.edge", &hub.run(["edge", "invite", "shop"]));
    let refusal = stderr(&shop.kvs(["edge", "join", "shop.edge"]).assert().code(1));
    for words in ["one is not pushed", "two is not pushed", "--force"] {
        assert!(refusal.contains(words), "{refusal}");
    }
    hub.kvs(["get", "one/a"]).assert().failure();
    shop.run(["edge", "join", "shop.edge", "--force"]);
    assert_eq!(hub.run(["get", "two/a"]), "1\n");
}

/// The enrolment file of each hub is `NAME.edge`.
fn with_hubs(hubs: &[&str]) -> Machine {
    let machine = Machine::new();
    for hub in hubs {
        let url = start(&machine, hub, "");
        let options =
            format!("--names shop-* --uses 9 --push shops/{{name}} --hub {url} --local {hub}");
        let mut create = machine.kvs(["edge", "enrolment", "create", "shops"]);
        machine.file(
            &format!("{hub}.edge"),
            &stdout(&create.args(options.split(' ')).assert().success()),
        );
    }
    machine
}

/// A device that has enrolled as `shop-1` at the first of these hubs.
fn enrolled_at(hubs: &[&str]) -> Machine {
    let machine = with_hubs(hubs);
    start(&machine, "shop", "");
    machine.run(["edge", "join", &format!("{}.edge", hubs[0]), "shop", "--name", "shop-1"]);
    machine
}

#[test]
fn a_device_moves_to_another_hub_and_can_leave_and_return_under_its_name() {
    let machine = enrolled_at(&["old", "new"]);
    let join = ["edge", "join", "new.edge", "shop", "--name", "shop-1"];
    one_line(&machine.kvs(join).assert().code(1), ["kvs edge leave", "nothing was changed"]);
    for _ in 0..2 {
        leave(&machine, "shop");
        machine.run(join);
    }
}

#[test]
fn a_new_name_strands_no_writes_silently() {
    let machine = enrolled_at(&["hub"]);
    machine.run(["user", "disable", "shop-1", "--local", "hub"]);
    machine.run(["put", "shops/shop-1/unsent", "1", "--local", "shop"]);
    let mut join = machine.kvs(["edge", "join", "hub.edge", "shop", "--name", "shop-2"]);
    one_line(&join.assert().code(1), ["lacks 1 write", "--force"]);
    let status = stdout(&join.arg("--force").assert().success());
    assert!(status.contains("unsent writes in shops/shop-1"), "{status}");
}

fn until_enrolled(machine: &Machine, device: &str) {
    wait::block_until("the device has enrolled", || {
        let status = machine.kvs(["edge", "status", "--local", device]).assert();
        stdout(&status).contains("copied")
    });
}

#[test]
fn a_device_with_a_file_in_its_settings_refuses_that_of_another_hub() {
    let machine = with_hubs(&["old", "new"]);
    start(&machine, "shop-1", "edge_file: old.edge\n");
    until_enrolled(&machine, "shop-1");
    one_line(
        &machine.kvs(["edge", "join", "new.edge", "shop-1"]).assert().code(1),
        ["another hub"],
    );
}

#[test]
fn a_device_from_an_image_can_leave_and_return() {
    let (machine, join) = (with_hubs(&["hub"]), ["edge", "join", "hub.edge", "shop-1"]);
    machine.config_with_seeds("shop-1", &[]);
    machine.run(join);
    machine.start_configured("shop-1");
    until_enrolled(&machine, "shop-1");
    leave(&machine, "shop-1");
    machine.run(join);
}
