//! Devices exchange one file for credentials of their own.

use std::fs;

use assert_cmd::assert::OutputAssertExt as _;
use kvs_edge::invitation::Invitation;

use super::losses::{back_up, restore};
use super::{DAY, Hub, start_edge, until_error, until_mirrored, until_value};
use crate::support::{Home, kvs, one_line, wait};

/// Returns the setting for the devices.
pub(super) fn create(hub: &Hub, options: &str) -> String {
    let path = hub.site.path("shops.edge");
    let command = "edge enrolment create shops --names shop-* --pull catalog --push shops/{name}";
    fs::write(&path, hub.run(&format!("{command} {options}"))).unwrap();
    format!("edge_file: {}\n", path.display())
}

fn create_for(hub: &Hub, uses: u32) -> String {
    create(hub, &format!("--uses {uses} --hub {}", hub.proxy.address()))
}

fn device(hub: &Hub, number: u8, name: &str, file: &str) -> Home {
    hub.site
        .home(number, file)
        .without_setting("node_id")
        .with_settings(&format!("node_id: {name}\n"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_that_is_restored_without_its_cluster_file_admits_only_edges_that_are_invited_again()
{
    let mut hub = Hub::start("").await;
    let (_, invited) = hub.shop("").await;
    let file = create_for(&hub, 5);
    let enrolled = start_edge(&device(&hub, 3, "shop-1", &file)).await;
    let backup = back_up(&hub.home);
    hub.process.kill();
    hub.home.wipe();
    crate::cluster::backups::restore(&backup, &hub.home, None);
    (hub.process, hub.root) = (hub.home.start_ready().await, super::administrator(&hub.home));
    hub.put("catalog/a", "2").await;

    let new = device(&hub, 4, "shop-2", &file).start_ready().await;
    until_error(&invited, "invite the edge again").await;
    for device in [&enrolled, &new] {
        until_error(device, "deleted or replaced").await;
    }
    assert_eq!(invited.text("catalog/a").await.unwrap(), "1");
    assert!(hub.run("edge enrolment list").contains("expired"));
    hub.invite("shop");
    invited.wait_for_value("catalog/a", "2").await;
    invited.put("state/a", "2").await;
    until_value(&hub.root, "state/a", Some("2")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_enrols_only_free_names_of_its_pattern_and_only_within_its_limits() {
    let hub = Hub::start("").await;
    let file = create_for(&hub, 2);
    hub.run("edge update shop-* --add-push logs/{name}");
    let first = start_edge(&device(&hub, 2, "shop-1.example.org", &file)).await;
    first.put("logs/shop-1/a", "1").await;
    until_value(&hub.root, "logs/shop-1/a", Some("1")).await;
    let is_refused = async |number, name, cause| {
        until_error(&device(&hub, number, name, &file).start_ready().await, cause).await;
    };
    is_refused(3, "shop-1", "the name shop-1 is taken").await;
    is_refused(4, "root", "for names like shop-*").await;
    is_refused(5, "shop-1/a", "cannot be the name of a device").await;
    let second = start_edge(&device(&hub, 6, "shop-2", &file)).await;
    is_refused(7, "shop-3", "used up").await;
    assert!(hub.run("edge enrolment list").contains("2 of 2"));

    create_for(&hub, 5);
    hub.run("user delete shop-2");
    until_error(&second, "was deleted, and cannot enrol again").await;
    hub.clock.pass(31 * DAY);
    is_refused(8, "shop-3", "expired").await;
    hub.run("user delete shops");
    is_refused(9, "shop-3", "deleted or replaced").await;

    hub.run("token rotate-key --revoke-old");
    hub.put("catalog/a", "1").await;
    first.wait_for_value("catalog/a", "1").await;
    // The newer file lacks this prefix.
    first.put("logs/shop-1/a", "2").await;
    until_value(&hub.root, "logs/shop-1/a", Some("2")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_device_keeps_of_its_file_enrols_it_again_at_a_restored_hub_but_no_other_device() {
    let mut hub = Hub::start("").await;
    create_for(&hub, 2);
    let (home, file) =
        (device(&hub, 2, "shop-1", ""), fs::read_to_string(hub.site.path("shops.edge")).unwrap());
    let kept = home.data().join("edge.json");
    fs::write(&kept, &file).unwrap();
    let home = home.with_settings(&format!("edge_file: {}\n", kept.display()));
    let backup = back_up(&hub.home);
    let edge = start_edge(&home).await;
    let secret = Invitation::parse(&file).unwrap().enrolment.unwrap();
    let is_gone = async || !fs::read_to_string(&kept).unwrap().contains(&secret);
    wait::until("the device has dropped the secret of the fleet", is_gone).await;
    let stolen = hub.site.path("stolen.edge");
    fs::write(&stolen, fs::read_to_string(&kept).unwrap().replace("shop-1", "shop-2")).unwrap();
    let other = device(&hub, 3, "shop-2", &format!("edge_file: {}\n", stolen.display()));
    until_error(&other.start_ready().await, "of another enrolled device").await;

    edge.put("shops/shop-1/a", "1").await;
    until_mirrored(&edge.client()).await;
    edge.stop().await;
    hub.process.kill();
    restore(&backup, &hub.home);
    hub.process = hub.home.start_ready().await;
    let _edge =
        start_edge(&home.without_setting("node_id").with_settings("node_id: renamed\n")).await;
    until_value(&hub.root, "shops/shop-1/a", Some("1")).await;
    hub.run("user delete shop-1");
    assert!(hub.run("edge enrolment list").contains("open"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_devices_share_ends_when_one_of_them_is_locked_out() {
    let hub = Hub::start("").await;
    for (number, lockout) in [(2, "token revoke --user"), (3, "user delete")] {
        let (name, file) = (format!("shop-{number}"), create_for(&hub, 5));
        start_edge(&device(&hub, number, &name, &file)).await.stop().await;
        assert!(hub.run("edge enrolment list").contains("open"));
        hub.run(&format!("{lockout} {name}"));
        assert!(hub.run("edge enrolment list").contains("exposed"), "{lockout}");
        let other = device(&hub, number + 2, "shop-9", &file).start_ready().await;
        until_error(&other, "exposed").await;
        other.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_copy_of_a_device_has_what_the_groups_of_its_enrolment_may_read() {
    let hub = Hub::start("").await;
    let file = create_for(&hub, 1);
    for line in [
        "group create tills --scope read:bank",
        "group add tills shops",
        "chown root:tills catalog/secrets",
        "chmod cdwr---r---- catalog/secrets",
        "put catalog/secrets/pin 7",
    ] {
        hub.run(line);
    }
    let edge = start_edge(&device(&hub, 2, "shop-1", &file)).await;
    assert_eq!(edge.text("catalog/secrets/pin").await.as_deref(), Some("7"));

    // A new file would give its maker the scopes of the group.
    let scopes = "read:catalog admin:users:create admin:users:update admin:tokens:create admin:resources:update";
    hub.run(&format!("user create lead --scope {}", scopes.replace(' ', " --scope ")));
    let token = hub.run("token create --user lead");
    let address = hub.home.address();
    let create = |name| {
        let line = format!(
            "edge enrolment create {name} --names x-* --uses 1 --pull catalog --hub {address} --server {address}"
        );
        kvs()
            .args(line.split(' '))
            .env("KVS_TOKEN", token.trim())
            .env("HOME", hub.home.folder())
            .assert()
    };
    create("others").success();
    one_line(&create("shops").code(1), ["read:bank"]);
}
