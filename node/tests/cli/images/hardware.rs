//! Copies of a disk's blocks, which have the same folder on another machine.

use kvs_runtime::backup::image::Place;

use crate::support::Machine;

const ADDRESS: (&str, &str) = ("sys/class/net/eth0/address", "b8:27:eb:00:00:02\n");
const SERIAL: &str = "sys/firmware/devicetree/base/serial-number";

/// Whether a board counts as another one once these files have changed.
fn is_other_after(changes: &[(&str, &str)]) -> bool {
    let machine = Machine::new();
    let place_with = |files: &[(&str, &str)]| {
        for (name, text) in files {
            machine.file(name, text);
        }
        Place::of(&machine.path("home"), &machine.path(""))
    };
    let before = place_with(&[
        (SERIAL, "1\0"),
        ("etc/machine-id", "1\n"),
        ("sys/class/net/eth0/device", ""),
        ("sys/class/net/eth0/addr_assign_type", "0\n"),
        (ADDRESS.0, "b8:27:eb:00:00:01\n"),
    ]);
    place_with(changes).differs_from(&before)
}

#[test]
fn other_hardware_shows_a_copy_with_the_same_machine_id() {
    assert!(is_other_after(&[(SERIAL, "2\0")]));
    assert!(is_other_after(&[ADDRESS]));
}

#[test]
fn what_changes_with_a_boot_an_installation_or_a_container_shows_no_copy() {
    assert!(!is_other_after(&[]));
    assert!(!is_other_after(&[(SERIAL, "")]));
    assert!(!is_other_after(&[("etc/machine-id", "2\n")]));
    assert!(!is_other_after(&[(ADDRESS.0, "02:27:eb:00:00:02\n")]));
    assert!(!is_other_after(&[ADDRESS, ("sys/class/net/eth0/addr_assign_type", "1\n")]));
    assert!(!is_other_after(&[ADDRESS, (".dockerenv", "")]));
}
