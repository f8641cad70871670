//! `kvs env` and `kvs render`: configuration for programs that are no clients.

#[cfg(target_os = "linux")]
mod files;
#[cfg(target_os = "linux")]
mod reloads;
mod running;
mod scopes;
#[cfg(target_os = "linux")]
mod trees;

use std::fs::Permissions;
use std::io::{BufRead as _, BufReader, Lines};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, ChildStderr};

use rustix::process::Signal;

use crate::support::{Foreground, Machine, OneNode, one_line, signal, stderr, stdout};

/// A command that follows keys, with its messages.
pub(super) struct Following {
    run: Foreground,
    messages: Lines<BufReader<ChildStderr>>,
}

impl Following {
    fn new<const N: usize>(machine: &Machine, arguments: [&str; N]) -> Self {
        Self::of(machine.spawn(arguments))
    }

    pub(super) fn of(mut child: Child) -> Self {
        let messages = BufReader::new(child.stderr.take().unwrap()).lines();
        Self { run: Foreground::new(child), messages }
    }

    /// The next line of its output.
    pub(super) fn line(&mut self) -> String {
        self.run.line_with("")
    }

    /// Skips messages up to one with this text.
    pub(super) fn wait_for_message(&mut self, text: &str) {
        let is_it = |line: Result<String, _>| line.unwrap().contains(text);
        assert!(self.messages.by_ref().any(is_it), "it ended without: {text}");
    }

    fn signal(&self, by: Signal) {
        signal(self.run.pid().try_into().unwrap(), by);
    }
}

/// Prints a variable, and runs until a signal.
pub(super) const SHOW: &str = "echo $VALUE; exec tail -f /dev/null";

#[test]
fn a_program_gets_keys_as_variables_and_its_exit_code_is_passed_on() {
    let node = OneNode::new();
    node.run(["put", "shop/db/host", "db 1", "--text"]);
    node.run(["put", "shop/tags", r#"["a"]"#]);
    node.run(["put", "more/tags", "2"]);
    let script = "echo $DB_HOST $TAGS; exit 7";
    let run = node.kvs(["env", "shop", "--", "sh", "-c", script]).assert().code(7);
    assert_eq!((stdout(&run), stderr(&run)), ("db 1 [\"a\"]\n".into(), String::new()));
    let mut run = node.kvs(["env", "/shop/", "more", "--once", "--", "sh", "-c", script]);
    assert_eq!(stdout(&run.assert().code(7)), "db 1 2\n");
    assert_eq!(node.run(["env", "shop"]), "DB_HOST='db 1'\nTAGS='[\"a\"]'\n");
    assert_eq!(node.json(["env", "shop", "--json"])["DB_HOST"], "db 1");
    for once in [&["--once"][..], &[]] {
        let mut run = node.kvs(["env", "shop"]);
        one_line(&run.args(once).args(["--", "./nosuch"]).assert().code(127), ["./nosuch"]);
    }
    one_line(&node.kvs(["env", "nosuch", "--once", "--", "true"]).assert().code(1), ["nosuch"]);
    let run = node.kvs(["env", "nosuch", "--timeout", "1ms", "--", "true"]).assert().code(1);
    assert!(stderr(&run).contains("gave up after 1ms"), "{}", stderr(&run));
    node.run(["put", "shop/db-host", "1"]);
    let refused = node.kvs(["env", "shop", "--", "true"]).assert().code(1);
    one_line(&refused, ["shop/db-host", "shop/db/host", "DB_HOST"]);
}

#[test]
fn a_program_restarts_once_for_several_changes_and_keeps_its_variables_without_keys() {
    let node = OneNode::new();
    let put = |value: &str| {
        let line = |key| format!("{{\"key\":\"app/{key}\",\"data\":{value}}}\n");
        let lines: String = ('a'..='j').map(line).collect();
        node.kvs(["import"]).write_stdin(lines).assert().success();
    };
    put("0");
    let show = "echo $A$B$C$D$E$F$G$H$I$J; exec tail -f /dev/null";
    // The default is shorter than a pause of a busy machine between two of these changes.
    let arguments = ["env", "app", "--debounce=1s", "--server", &node.url, "--", "sh", "-c", show];
    let mut run = Following::new(&node.machine, arguments);
    assert_eq!(run.line(), "0000000000");
    put("1");
    assert_eq!(run.line(), "1111111111");
    node.run(["rm", "-r", "app", "--yes"]);
    run.wait_for_message("all variables are gone");
    put("1");
    put("2");
    assert_eq!(run.line(), "2222222222");
    assert_eq!(run.run.stop(Signal::TERM), Some(128 + 15));
}

#[test]
fn a_program_keeps_running_if_its_new_variables_are_too_large_for_the_system() {
    let node = OneNode::new();
    node.run(["put", "app/value", "1"]);
    let arguments = ["env", "app", "--server", &node.url, "--", "sh", "-c", SHOW];
    let mut run = Following::new(&node.machine, arguments);
    assert_eq!(run.line(), "1");
    let line = format!("{{\"key\":\"app/value\",\"data\":\"{}\"}}\n", "x".repeat(1_000_000));
    node.kvs(["import"]).write_stdin(line).assert().success();
    run.wait_for_message("too large for this system, and VALUE is the largest");
    node.run(["put", "app/value", "2"]);
    assert_eq!(run.line(), "2");
    assert_eq!(run.run.stop(Signal::TERM), Some(128 + 15));
}

#[test]
fn signals_reach_the_program_and_a_change_can_be_one() {
    let node = OneNode::new();
    node.run(["put", "app/value", "1"]);
    // The shell handles signals while it waits for another program, which ignores them.
    let script = "trap '' HUP USR1 TERM; tail -f /dev/null >/dev/null 2>&1 & \
                  trap 'echo hangup' HUP; trap 'echo changed' USR1; \
                  trap 'echo end; kill -9 $!; exit 5' TERM; \
                  echo ready; while :; do wait; done";
    let arguments =
        ["env", "app", "--signal", "usr1", "--server", &node.url, "--", "sh", "-c", script];
    let mut run = Following::new(&node.machine, arguments);
    assert_eq!(run.line(), "ready");
    run.signal(Signal::HUP);
    assert_eq!(run.line(), "hangup");
    node.run(["put", "app/value", "2"]);
    assert_eq!(run.line(), "changed");
    run.signal(Signal::TERM);
    assert_eq!(run.line(), "end");
    assert_eq!(run.run.stop(Signal::CONT), Some(5));
}

#[test]
fn a_program_that_ignores_the_end_is_killed_and_ends_with_a_killed_command() {
    let node = OneNode::new();
    node.run(["put", "app/value", "1"]);
    let script = "trap '' TERM; echo $VALUE; exec tail -f /dev/null";
    let server = ["--server", &node.url];
    let arguments =
        ["env", "app", "--kill-timeout", "10ms", server[0], server[1], "--", "sh", "-c", script];
    let mut run = Following::new(&node.machine, arguments);
    assert_eq!(run.line(), "1");
    node.run(["put", "app/value", "2"]);
    assert_eq!(run.line(), "2");
    drop(run);
    let mut run =
        Following::new(&node.machine, ["env", "app", server[0], server[1], "--", "sh", "-c", SHOW]);
    assert_eq!(run.line(), "2");
    // Returns at the end of the output, which the program has open too.
    assert_eq!(run.run.stop(Signal::KILL), None);
}

#[test]
fn changes_come_from_whichever_node_can_be_reached() {
    let machine = Machine::new();
    let [first, second] = machine.cluster(["node1", "node2"]);
    machine.put(&first, "app/value", "1");
    machine.wait_for(&second, "app/value", "1");
    let both = format!("{first},{second}");
    let mut run =
        Following::new(&machine, ["env", "app", "--server", &both, "--", "sh", "-c", SHOW]);
    assert_eq!(run.line(), "1");
    machine.run(["stop", "node1"]);
    machine.put(&second, "app/value", "2");
    assert_eq!(run.line(), "2");
    machine.run(["start", "node1"]);
    machine.wait_for(&first, "app/value", "2");
    machine.run(["stop", "node2"]);
    machine.put(&first, "app/value", "3");
    assert_eq!(run.line(), "3");
}

#[test]
fn a_program_waits_for_the_node_and_runs_on_without_it() {
    let machine = Machine::new();
    let address = machine.config_with_seeds("node1", &[]);
    // The exit code names the node only if an attempt to connect has failed within this time.
    let late = ["env", "app", "--server", &address, "--timeout", "2s", "--", "true"];
    let refused = machine.kvs(late).assert().code(3);
    assert!(stderr(&refused).contains("gave up after 2s"), "{}", stderr(&refused));
    let mut run =
        Following::new(&machine, ["env", "app", "--server", &address, "--", "sh", "-c", SHOW]);
    run.wait_for_message("waiting for the node");
    let url = machine.start_configured("node1");
    run.wait_for_message("there is no variable below app");
    machine.put(&url, "app/value", "1");
    assert_eq!(run.line(), "1");
    machine.run(["stop", "node1"]);
    run.wait_for_message("keeping the last values");
    machine.run(["start", "node1"]);
    run.wait_for_message("the node answers again");
    machine.put(&url, "app/value", "2");
    assert_eq!(run.line(), "2");
}

#[test]
fn a_new_token_is_read_from_its_file_once_the_old_one_is_refused() {
    let machine = Machine::new();
    let url = machine.start_with("node1", "");
    machine.run(["put", "app/value", "1"]);
    machine.run(["user", "create", "app", "--scope", "read"]);
    let renew = || machine.file("token", &machine.run(["token", "create", "--user", "app"]));
    machine.file("token", "");
    let arguments =
        ["env", "app", "--server", &url, "--token-file", "token", "--", "sh", "-c", SHOW];
    let mut run = Following::new(&machine, arguments);
    run.wait_for_message("the token file token is empty");
    renew();
    let tokens = machine.run(["token", "list", "--user", "app", "--json"]);
    let token: serde_json::Value = serde_json::from_str(tokens.lines().next().unwrap()).unwrap();
    assert_eq!(run.line(), "1");
    // With an unknown cursor, the watch begins with what there is.
    let arguments =
        ["watch", "--after", "?", "--values", "--server", &url, "--token-file", "token"];
    let mut watch = Following::new(&machine, arguments);
    watch.run.line_with("app/value  1");
    renew();
    machine.run(["token", "revoke", token["id"].as_str().unwrap()]);
    machine.run(["put", "app/value", "2"]);
    assert_eq!(run.line(), "2");
    assert!(watch.line().ends_with("app/value  2"));
}

#[test]
fn a_new_cause_of_an_outage_is_reported_too() {
    let machine = Machine::new();
    let address = machine.config_with_seeds("node1", &[]);
    let arguments = ["env", "app", "--server", &address, "--", "sh", "-c", SHOW];
    let url = machine.start_configured("node1");
    machine.put(&url, "app/value", "1");
    let mut run = Following::new(&machine, arguments);
    assert_eq!(run.line(), "1");
    machine.run(["stop", "node1"]);
    run.wait_for_message("keeping the last values");
    machine.change_config("node1", "auth_enabled: true\n");
    machine.run(["start", "node1"]);
    run.wait_for_message("Credentials required");
}

#[test]
fn a_file_follows_its_keys_and_a_command_runs_after_each_change() {
    let node = OneNode::new();
    node.run(["put", "app/host", "a; echo $0", "--text"]);
    node.machine.file("app.j2", "{{ get('app/host') }} {{ get('app/size', default='-') }}\n");
    let conf = node.machine.file("app.conf", "old");
    std::fs::set_permissions(&conf, Permissions::from_mode(0o604)).unwrap();
    let arguments =
        ["render", "app.j2:app.conf", "--exec", "cat 'app.conf'", "--server", &node.url];
    let mut run = Following::new(&node.machine, arguments);
    assert_eq!(run.line(), "a; echo $0 -");
    node.run(["put", "app/other", "1"]);
    node.run(["put", "app/host", "b", "--text"]);
    assert_eq!(run.line(), "b -");
    node.run(["rm", "app/host"]);
    run.wait_for_message("app.j2:1 needs a value of app/host; the old file stays");
    assert_eq!(std::fs::read_to_string(&conf).unwrap(), "b -\n");
    node.run(["put", "app/size", "2"]);
    node.run(["put", "app/host", "c", "--text"]);
    assert_eq!(run.line(), "c 2");
    assert_eq!(std::fs::metadata(&conf).unwrap().permissions().mode() & 0o777, 0o604);
    assert_eq!(run.run.stop(Signal::TERM), Some(0));
}

#[test]
fn a_template_waits_for_its_keys_unless_it_is_rendered_once() {
    let node = OneNode::new();
    node.machine.file("a.j2", "\n{{ get('a') }}{{ get(get('b')) }}\n");
    one_line(&node.kvs(["render", "a.j2:a", "--once"]).assert().code(1), ["a.j2:2", "value of a"]);
    let mut run = Following::new(&node.machine, ["render", "a.j2", "--server", &node.url]);
    run.wait_for_message("a.j2:2 needs a value of a; waiting for it");
    node.run(["put", "b", "c", "--text"]);
    node.run(["put", "a", "1"]);
    run.wait_for_message("a.j2:2 needs a value of c; waiting for it");
    node.run(["put", "c", "2"]);
    assert_eq!(run.run.lines_until("12"), ["", "12"]);
    assert!(!node.machine.path("a").exists());

    let printed = node.kvs(["render", "-", "--once"]).write_stdin("{{ get('a') + 1 }}").assert();
    assert_eq!(stdout(&printed.success()), "2");
    node.machine.file("bad.j2", "\n{% if %}");
    one_line(&node.kvs(["render", "bad.j2"]).assert().code(1), ["bad.j2:2", "syntax error"]);
    one_line(&node.kvs(["render", "nosuch.j2:x"]).assert().code(1), ["nosuch.j2"]);
    let failed = ["render", "a.j2:a", "--once", "--exec", "exit 3"];
    let failed = node.kvs(failed).assert().code(1);
    assert!(stderr(&failed).contains("exit code 3"), "{}", stderr(&failed));
}

#[test]
fn a_program_follows_a_node_of_this_machine_by_its_socket() {
    let machine = Machine::new();
    machine.config_with_seeds("node1", &[]);
    let arguments = ["env", "app", "--local", "node1.yaml", "--", "sh", "-c", SHOW];
    let mut run = Following::new(&machine, arguments);
    run.wait_for_message("does the node run?; waiting for the node");
    let url = machine.start_configured("node1");
    machine.put(&url, "app/value", "1");
    assert_eq!(run.line(), "1");
    machine.run(["stop", "node1"]);
    run.wait_for_message("keeping the last values");
    machine.run(["start", "node1"]);
    machine.put(&url, "app/value", "2");
    assert_eq!(run.line(), "2");
}
