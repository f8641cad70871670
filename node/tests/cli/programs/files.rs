//! What `kvs render` does to files, their links and their permissions.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Stdio;

use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use rustix::io::Errno;
use rustix::process::Signal;

use super::reloads::{TARGET, node, render};
use super::running::{Running, events_until, words};
use crate::support::{one_line, stderr};

const ACL: &str = "system.posix_acl_access";

/// An ACL in the format of Linux that lets a named user read, but not the group.
fn acl() -> Vec<u8> {
    let (user, none) = (rustix::process::getuid().as_raw(), u32::MAX);
    let entries: [(u16, u16, u32); 5] =
        [(1, 6, none), (2, 4, user), (4, 0, none), (16, 4, none), (32, 0, none)];
    let mut bytes = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        bytes.extend([tag.to_le_bytes(), permissions.to_le_bytes()].concat());
        bytes.extend(id.to_le_bytes());
    }
    bytes
}

#[test]
fn a_file_keeps_its_acl_and_gets_none_from_its_folder() {
    let node = node();
    let file = node.machine.path("etc/a.conf");
    let acl_after = |value: &str| {
        node.run(["put", "a", value]);
        node.run(["render", TARGET, "--once"]);
        assert_eq!(words(&node.machine, "etc/a.conf"), value);
        let mut bytes = [0; 100];
        getxattr(&file, ACL, &mut bytes).map(|length| bytes[..length].to_vec())
    };
    setxattr(&file, ACL, &acl(), XattrFlags::empty()).unwrap();
    assert_eq!(acl_after("2"), Ok(acl()));
    removexattr(&file, ACL).unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
    let folder = node.machine.path("etc");
    setxattr(folder, "system.posix_acl_default", &acl(), XattrFlags::empty()).unwrap();
    assert_eq!(acl_after("3"), Err(Errno::NODATA));
}

#[test]
fn the_missing_target_of_a_link_is_created_if_its_folder_exists() {
    let node = node();
    symlink("etc/next", node.machine.path("link")).unwrap();
    symlink("../run/a", node.machine.path("etc/next")).unwrap();
    symlink("loop", node.machine.path("loop")).unwrap();
    let refused = |target| node.kvs(["render", target, "--once"]).assert().code(1);
    one_line(&refused("a.j2:link"), ["cannot write link", "run does not exist"]);
    one_line(&refused("a.j2:a.j2/a"), ["cannot write a.j2/a", "cannot create the folder a.j2"]);
    one_line(&refused("a.j2:loop"), ["cannot write loop"]);
    one_line(&refused("a.j2:run/"), ["cannot write run/"]);
    fs::create_dir(node.machine.path("run")).unwrap();
    node.run(["render", "a.j2:link", "--once"]);
    assert_eq!(words(&node.machine, "run/a"), "1");
    assert!(node.machine.path("link").is_symlink() && node.machine.path("etc/next").is_symlink());
}

#[test]
fn a_start_removes_the_candidate_of_a_killed_run_but_not_that_of_a_running_one() {
    let node = node();
    let check = "echo up > events; while [ -e a.j2 ] && [ ! -e go ]; do sleep 0.05; done";
    let mut running = render(&node, &["--once", "--check", check]);
    events_until(&node.machine, "up");
    let in_use = node.machine.files("etc", "");
    assert_eq!(render(&node, &["--check", "kill -9 $PPID"]).exit_code(), None);
    assert_eq!(node.machine.files("etc", ".kvs-").len(), 2);
    node.run(["render", TARGET, "--once"]);
    assert_eq!(node.machine.files("etc", ""), in_use);
    node.machine.file("go", "");
    assert_eq!(running.exit_code(), Some(0));
    assert_eq!(node.machine.files("etc", ""), ["a.conf"]);
}

#[test]
fn a_hangup_ends_a_check_and_removes_its_candidate_unless_it_is_ignored() {
    let node = node();
    let arguments = ["render", TARGET, "--check", "sh server.sh"];
    for (launcher, code) in [("--default-signal=HUP", 128 + 1), ("--ignore-signal=HUP", 0)] {
        node.machine.file("events", "");
        let mut run = Running::through(
            &["env", launcher],
            Stdio::null(),
            &node.machine,
            &node.url,
            &arguments,
        );
        events_until(&node.machine, "up");
        run.signal(Signal::HUP);
        if code == 0 {
            run.signal(Signal::TERM);
        }
        assert_eq!(run.exit_code(), Some(code));
        assert_eq!(words(&node.machine, "events"), "up term saved");
        assert_eq!(node.machine.files("etc", ""), ["a.conf"]);
    }
}

#[test]
fn a_check_can_run_its_candidate() {
    let node = node();
    node.machine.file("a.j2", "#!/bin/sh\necho {{ get('a') }} > events\n");
    node.run(["render", TARGET, "--once", "--mode", "755", "--check", "\"$KVS_CANDIDATE\""]);
    assert_eq!(words(&node.machine, "events"), "1");
}

#[test]
fn two_templates_for_a_file_are_reported_and_a_file_may_be_its_own() {
    let node = node();
    symlink("etc", node.machine.path("link")).unwrap();
    let twice = node.kvs(["render", "a.j2:etc/new", "a.j2:link/new", "--once"]).assert();
    assert!(stderr(&twice.success()).contains("link/new has more than one template"));
    let own = node.machine.file("etc/own", "{{ 1 + 1 }}");
    node.kvs(["render", "etc/own:link/own", "--once"]).assert().success();
    assert_eq!(std::fs::read_to_string(own).unwrap(), "2");
}

#[test]
fn a_template_reads_variables_and_its_folder_is_created() {
    let node = node();
    node.machine.file("b.j2", "{{ getenv('POD') }} {{ getenv('ZONE', default='none') }}");
    let render = || node.kvs(["render", "b.j2:run/app/b", "--once"]);
    one_line(&render().assert().code(1), ["POD is not set", "b.j2:1"]);
    render().env("POD", "{{web}}").assert().success();
    assert_eq!(words(&node.machine, "run/app/b"), "{{web}} none");
}
