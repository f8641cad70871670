//! `kvs render` with writes, checks and reloads that fail.

use std::fs;
use std::process::Stdio;

use rustix::process::{Signal, kill_process};

use super::running::{AS_INIT, Running, SERVER, events_until, words};
use crate::support::{OneNode, one_line, stderr, wait};

/// A reload that records the file, and fails while the file `broken` exists.
const RELOAD: &str = "[ ! -e broken ] && cat etc/a.conf >> events";
pub(super) const TARGET: &str = "a.j2:etc/a.conf";

/// The key `a` is 1, and its file has 0.
pub(super) fn node() -> OneNode {
    let node = OneNode::new();
    node.run(["put", "a", "1"]);
    node.machine.file("a.j2", "{{ get('a') }}\n");
    node.machine.file("etc/a.conf", "0\n");
    node.machine.file("server.sh", SERVER);
    node
}

pub(super) fn render(node: &OneNode, options: &[&str]) -> Running {
    Running::new(&node.machine, &node.url, &[&["render", TARGET], options].concat())
}

/// Renders in a mount namespace, after a script has prepared that.
fn render_after(mounts: &str, node: &OneNode, options: &[&str]) -> Running {
    let script = format!("{mounts} && exec \"$@\"");
    let launcher = ["unshare", "--map-root-user", "--mount", "sh", "-c", &script, "sh"];
    let arguments = [&["render", TARGET], options].concat();
    Running::through(&launcher, Stdio::null(), &node.machine, &node.url, &arguments)
}

fn remove(node: &OneNode, file: &str) {
    fs::remove_file(node.machine.path(file)).unwrap();
}

#[test]
fn a_failed_reload_and_a_failed_write_are_repeated_without_another_change() {
    let node = node();
    node.machine.file("broken", "");
    let mut run = render(&node, &["--exec", RELOAD]);
    run.wait_for("failed with exit code 1");
    remove(&node, "broken");
    run.wait_for("no change is pending any more");
    fs::remove_dir_all(node.machine.path("etc")).unwrap();
    node.run(["put", "a", "2"]);
    run.wait_for("cannot write etc/a.conf");
    fs::create_dir(node.machine.path("etc")).unwrap();
    assert_eq!(events_until(&node.machine, "2"), "1 2");
}

#[test]
fn a_reload_that_hangs_is_ended_with_its_processes_and_an_earlier_daemon_stays() {
    let node = node();
    let script = "case $(cat etc/a.conf) in 1) VALUE=daemon sh server.sh & ;; \
                  *) [ -e hung ] || { touch hung; setsid sh server.sh; }; echo done >> events ;; esac";
    let mut run = render(&node, &["--exec", script, "--exec-timeout", "3s"]);
    events_until(&node.machine, "updaemon");
    node.run(["put", "a", "2"]);
    run.wait_for("was ended after the --exec-timeout of 3s");
    assert_eq!(events_until(&node.machine, "done"), "updaemon up term saved done");
}

#[test]
fn by_default_a_slow_reload_is_reported_and_is_ended_for_a_newer_change() {
    let node = node();
    let mut run = render(&node, &["--exec", "grep 2 etc/a.conf >> events || sh server.sh"]);
    run.wait_for("still runs after 30 s");
    node.run(["put", "a", "2"]);
    run.wait_for("was ended for a newer change");
    assert_eq!(events_until(&node.machine, "2"), "up term saved 2");
}

#[test]
fn the_next_start_runs_a_reload_that_has_not_succeeded_and_no_other() {
    let node = node();
    let once = || node.kvs(["render", TARGET, "--once", "--exec", RELOAD]).assert();
    let mut run = render(&node, &["--exec", "kill -9 $PPID"]);
    assert_eq!(run.exit_code(), None);
    node.machine.file("broken", "");
    once().code(1);
    remove(&node, "broken");
    once().success();
    once().success();
    assert_eq!(words(&node.machine, "events"), "1");
    assert_eq!(node.machine.files("etc", ""), ["a.conf"]);
}

#[test]
fn a_reload_that_stops_the_command_is_not_repeated_at_the_next_start() {
    let node = node();
    assert_eq!(render(&node, &["--exec", "kill $PPID; sleep 0.1"]).exit_code(), Some(0));
    node.run(["render", TARGET, "--once", "--exec", "false"]);
}

#[test]
fn a_single_run_fails_if_it_is_stopped_or_its_reload_is_ended() {
    let node = node();
    let mut run = render(&node, &["--once", "--exec", "sh server.sh; true"]);
    events_until(&node.machine, "up");
    run.signal(Signal::TERM);
    assert_eq!(run.exit_code(), Some(128 + 15));
    assert_eq!(words(&node.machine, "events"), "up term saved");
    let hanging = ["--once", "--exec", "trap 'exit 0' TERM; sh server.sh", "--exec-timeout", "1s"];
    assert_eq!(render(&node, &hanging).exit_code(), Some(1));
}

#[test]
fn a_file_that_fails_its_check_replaces_nothing() {
    let node = node();
    let check = r#"echo "$KVS_CANDIDATE for $KVS_FILE"; grep -q 2 "$KVS_CANDIDATE""#;
    let once =
        || node.kvs(["render", TARGET, "--once", "--check", check, "--exec", RELOAD]).assert();
    let messages = stderr(&once().code(1).stdout(""));
    assert!(messages.contains("/etc/.kvs-") && messages.contains(".conf for /"), "{messages}");
    assert!(messages.contains("etc/a.conf stays as it is"), "{messages}");
    assert_eq!([words(&node.machine, "etc/a.conf"), words(&node.machine, "events")], ["0", ""]);
    assert_eq!(node.machine.files("etc", ""), ["a.conf"]);
    node.run(["put", "a", "2"]);
    once().success();
    assert_eq!(words(&node.machine, "events"), "2");
    one_line(&node.kvs(["render", "a.j2", "--check", "true"]).assert().code(2), ["TEMPLATE:FILE"]);
}

#[test]
fn checked_files_change_together_and_a_check_that_hangs_is_repeated() {
    let node = node();
    node.machine.file("b.j2", "{{ get('b') }}\n");
    node.run(["put", "b", "1"]);
    node.machine.file("broken", "");
    let check = r#"[ ! -e broken ] || sh server.sh; cmp "$KVS_CANDIDATE_1" "$KVS_CANDIDATE_2""#;
    let reload = "cat etc/a.conf b >> events";
    let mut run =
        render(&node, &["b.j2:b", "--check", check, "--check-timeout", "2s", "--exec", reload]);
    run.wait_for("was ended after the --check-timeout of 2s");
    remove(&node, "broken");
    events_until(&node.machine, "saved 1 1");
    node.run(["put", "a", "2"]);
    run.wait_for("failed with exit code 1");
    node.run(["rm", "b"]);
    run.wait_for("all old files stay");
    assert_eq!(words(&node.machine, "etc/a.conf"), "1");
    node.run(["put", "b", "2"]);
    events_until(&node.machine, "saved 1 1 2 2");
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_mounted_file_is_written_in_place_and_reloaded_at_each_start() {
    let node = node();
    let read_only = "mount --bind etc etc && mount -o remount,bind,ro etc && ";
    for folder in ["", read_only] {
        node.machine.file("outside", "a longer text\n");
        node.machine.file("events", "");
        let mounts = format!("{folder}mount --bind outside etc/a.conf");
        let options = ["--once", "--check", "grep -q 1 $KVS_CANDIDATE", "--exec", RELOAD];
        node.machine.file("broken", "");
        assert_eq!(render_after(&mounts, &node, &options).exit_code(), Some(1));
        assert_eq!(words(&node.machine, "outside"), "1");
        remove(&node, "broken");
        assert_eq!(render_after(&mounts, &node, &options).exit_code(), Some(0));
        assert_eq!(words(&node.machine, "events"), "1");
    }
    let mut run = render_after(&format!("{read_only}true"), &node, &[]);
    assert_eq!(run.exit_code(), Some(1));
    run.wait_for("Read-only file system");
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_mounted_file_keeps_its_text_on_a_full_disk() {
    let node = node();
    let mounts = "mkdir disk && mount -t tmpfs -o size=64k none disk && touch disk/a && \
                  mount --bind disk/a etc/a.conf";
    let mut run = render_after(mounts, &node, &["--exec", RELOAD]);
    events_until(&node.machine, "1");
    node.kvs(["put", "a", "-", "--text"]).write_stdin("x".repeat(200_000)).assert().success();
    run.wait_for("No space left on device");
    run.signal(Signal::STOP);
    let inside = format!("/proc/{}/cwd/etc/a.conf", run.pid().as_raw_pid());
    assert_eq!(fs::read_to_string(inside).unwrap(), "1\n");
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn simple_commands_run_in_an_image_without_a_shell() {
    let node = node();
    let mounts = "mkdir -p bin && cp /bin/cp bin && mount --bind bin /bin";
    let options = ["--once", "--check", "/bin/cp \"$KVS_CANDIDATE\" 'a copy'", "--exec"];
    let mut run = render_after(mounts, &node, &[&options[..], &["true && true"]].concat());
    assert_eq!(run.exit_code(), Some(1));
    run.wait_for("there is no /bin/sh");
    remove(&node, "bin/cp");
    let mut run =
        render_after(mounts, &node, &[&options[..], &["/bin/cp 'a copy' events"]].concat());
    assert_eq!(run.exit_code(), Some(0));
    assert_eq!(words(&node.machine, "events"), "1");
}

#[test]
#[ignore = "needs a PID namespace: root, or unprivileged user namespaces"]
fn the_first_process_of_a_container_leaves_no_zombie_and_lets_a_daemon_shut_down() {
    let node = node();
    let script = "sh server.sh & (until [ -e go ]; do sleep 0.05; done) &";
    let arguments = ["render", TARGET, "--exec", script];
    let mut run = Running::through(&AS_INIT, Stdio::null(), &node.machine, &node.url, &arguments);
    events_until(&node.machine, "up");
    let init = Running::children_of(run.pid()).pop().unwrap();
    wait::block_until("it adopts both", || Running::children_of(init).len() == 2);
    node.machine.file("go", "");
    wait::block_until("only the daemon remains", || Running::children_of(init).len() == 1);
    kill_process(init, Signal::TERM).unwrap();
    assert_eq!(run.exit_code(), Some(0));
    assert_eq!(words(&node.machine, "events"), "up term saved");
}
