//! `kvs env` with programs that consist of several processes.

use std::fs::File;
use std::io::Write as _;
use std::process::Stdio;

use rustix::process::{Signal, kill_process};

use super::running::{AS_INIT, Running, SERVER, events_until, words};
use crate::support::{OneNode, terminal, wait};

/// Start scripts that end at once on SIGTERM.
const WRAPPERS: [&str; 4] = [
    "sh server.sh; true",
    "sh server.sh | cat",
    "setsid sh server.sh & wait",
    "(setsid sh server.sh &); while [ -e server.sh ]; do sleep 0.05; done",
];

const IDLE: &str = "while [ -e server.sh ]; do sleep 0.05; done";

fn node() -> OneNode {
    let node = OneNode::new();
    node.machine.file("server.sh", SERVER);
    node
}

/// Starts `kvs env` with the value 1 and waits for its server. Also returns the keyboard of its terminal.
fn start(node: &OneNode, on_terminal: bool, options: &[&str], script: &str) -> (Running, File) {
    node.run(["put", "app/value", "1"]);
    node.machine.file("events", "");
    let (keyboard, theirs) = terminal();
    let (launcher, input): (&[&str], _) =
        if on_terminal { (&["setsid", "--ctty"], theirs.into()) } else { (&[], Stdio::null()) };
    let arguments = [&["env", "app"], options, &["--", "sh", "-c", script]].concat();
    let run = Running::through(launcher, input, &node.machine, &node.url, &arguments);
    events_until(&node.machine, "up1");
    (run, keyboard)
}

/// Returns the events of a script that is restarted and then stopped. No process is killed.
fn restart_and_stop(node: &OneNode, on_terminal: bool, script: &str) -> String {
    let (mut run, _keyboard) = start(node, on_terminal, &["--kill-timeout", "1h"], script);
    node.run(["put", "app/value", "2"]);
    events_until(&node.machine, "up2");
    run.signal(Signal::TERM);
    run.exit_code();
    words(&node.machine, "events")
}

#[test]
fn the_server_of_a_start_script_shuts_down_before_a_restart_and_before_the_end() {
    let node = node();
    for (on_terminal, script) in
        [false, true].into_iter().flat_map(|on| WRAPPERS.map(|script| (on, script)))
    {
        let (mut run, _keyboard) = start(&node, on_terminal, &[], script);
        node.run(["put", "app/value", "2"]);
        assert_eq!(events_until(&node.machine, "up2"), "up1 term1 saved1 up2", "{script}");
        run.signal(Signal::TERM);
        assert_eq!(run.exit_code(), Some(128 + 15));
        assert_eq!(words(&node.machine, "events"), "up1 term1 saved1 up2 term2 saved2", "{script}");
    }
}

#[test]
fn a_program_that_handles_the_end_is_in_charge_of_its_processes() {
    let node = node();
    // It needs its server for a while, and leaves it behind.
    let stop = "trap 'sleep 0.3; echo done$VALUE >> events; exit' TERM";
    let child = format!("{stop}; setsid sh server.sh & wait");
    let daemon = format!("{stop}; (setsid sh server.sh &); {IDLE} & wait");
    for (supervisor, script) in [
        (&child, "exec sh supervisor.sh"),
        (&child, "exec bash supervisor.sh"),
        (&child, "sh supervisor.sh; true"),
        (&daemon, "exec bash -c 'trap true EXIT; sh supervisor.sh; true'"),
    ] {
        node.machine.file("supervisor.sh", supervisor);
        for on_terminal in [false, true] {
            let events = restart_and_stop(&node, on_terminal, script);
            assert_eq!(events, "up1 done1 term1 saved1 up2 done2 term2 saved2", "{script}");
        }
    }
}

#[test]
fn a_shell_that_catches_the_end_without_passing_it_on_does_not_hold_up_its_server() {
    let node = node();
    for script in [
        "trap exit TERM; sh server.sh; true",
        "exec bash -c 'trap exit TERM; sh server.sh | cat; true'",
        "exec bash -c 'trap true EXIT; setsid sh server.sh & wait'",
    ] {
        for on_terminal in [false, true] {
            let events = restart_and_stop(&node, on_terminal, script);
            assert_eq!(events, "up1 term1 saved1 up2 term2 saved2", "{script}");
        }
    }
}

#[test]
fn the_server_of_a_program_that_is_killed_gets_its_own_time_to_shut_down() {
    let node = node();
    let script = "trap 'sleep 0.3; echo stuck >> events' TERM; setsid sh server.sh & \
                  while [ -e server.sh ]; do wait; done";
    let (_run, _keyboard) = start(&node, false, &["--kill-timeout", "3s"], script);
    node.run(["put", "app/value", "2"]);
    assert_eq!(events_until(&node.machine, "up2"), "up1 stuck term1 saved1 up2");
}

#[test]
fn an_alarm_and_a_hangup_are_forwarded_also_under_nohup() {
    let node = node();
    node.machine.file("server.sh", &format!("trap 'say alarm' ALRM; {SERVER}"));
    node.run(["put", "app/value", "1"]);
    node.machine.file("events", "");
    let arguments = ["env", "app", "--", "sh", "server.sh"];
    let run = Running::through(&["nohup"], Stdio::null(), &node.machine, &node.url, &arguments);
    events_until(&node.machine, "up1");
    run.signal(Signal::ALARM);
    events_until(&node.machine, "alarm1");
    run.signal(Signal::HUP);
    assert_eq!(events_until(&node.machine, "hup1"), "up1 alarm1 hup1");
}

#[test]
fn a_server_that_ignores_the_end_is_killed_after_its_script() {
    let node = node();
    let stubborn = "trap '' TERM; echo $$ > pid$VALUE; echo up$VALUE >> events; \
                    while [ -e server.sh ]; do sleep 0.05; done";
    node.machine.file("server.sh", stubborn);
    let is_alive = |file| std::path::Path::new("/proc").join(words(&node.machine, file)).exists();
    let (mut run, _keyboard) = start(&node, true, &["--kill-timeout", "100ms"], WRAPPERS[2]);
    assert!(is_alive("pid1"));
    node.run(["put", "app/value", "2"]);
    events_until(&node.machine, "up2");
    assert!(!is_alive("pid1"));
    run.signal(Signal::TERM);
    assert_eq!(run.exit_code(), Some(128 + 15));
    assert!(!is_alive("pid2"));
}

#[test]
fn a_program_that_is_told_to_stop_may_take_longer_than_the_kill_timeout() {
    let node = node();
    let (mut run, _keyboard) = start(&node, false, &["--kill-timeout", "1ms"], "exec sh server.sh");
    run.signal(Signal::TERM);
    assert_eq!(run.exit_code(), Some(4));
}

#[test]
fn a_signal_for_a_reload_reaches_the_server_and_spares_its_script() {
    let node = node();
    for on_terminal in [false, true] {
        let script = "sh server.sh | cat; echo ended >> events";
        let (mut run, _keyboard) = start(&node, on_terminal, &["--signal", "HUP"], script);
        node.run(["put", "app/value", "2"]);
        events_until(&node.machine, "up1 hup1");
        run.signal(Signal::HUP);
        events_until(&node.machine, "up1 hup1 hup1");
        std::fs::remove_file(node.machine.path("server.sh")).unwrap();
        assert_eq!(run.exit_code(), Some(0));
        assert_eq!(words(&node.machine, "events"), "up1 hup1 hup1 ended");
        node.machine.file("server.sh", SERVER);
    }
}

#[test]
fn ctrl_c_ends_a_server_with_one_signal_and_a_program_reads_from_the_terminal() {
    let node = node();
    // A shell makes its background jobs ignore Ctrl-C.
    for (script, events) in
        [(WRAPPERS[0], "up1 int1 saved1"), ("sh server.sh & wait", "up1 term1 saved1")]
    {
        let (mut run, mut keyboard) = start(&node, true, &[], script);
        keyboard.write_all(b"\x03").unwrap();
        run.exit_code();
        assert_eq!(words(&node.machine, "events"), events);
    }
    let (mut run, mut keyboard) =
        start(&node, true, &[], "echo up1 > events; read code; exit $code");
    keyboard.write_all(b"7\n").unwrap();
    assert_eq!(run.exit_code(), Some(7));
}

#[test]
fn a_server_in_the_background_is_left_with_a_message_or_followed_with_an_option() {
    let node = node();
    let (mut run, _keyboard) = start(&node, false, &["--wait-all"], "setsid sh server.sh &");
    node.run(["put", "app/value", "2"]);
    assert_eq!(events_until(&node.machine, "up2"), "up1 term1 saved1 up2");
    run.signal(Signal::TERM);
    run.exit_code();
    assert!(words(&node.machine, "events").ends_with("up2 term2 saved2"));

    let failing = "(echo up1 > events; while kill -0 $$; do sleep 0.05; done; exit 9) &";
    assert_eq!(start(&node, false, &["--wait-all"], failing).0.exit_code(), Some(9));

    let (mut run, _keyboard) = start(&node, false, &[], "sh server.sh &");
    assert_eq!(run.exit_code(), Some(0));
    run.wait_for("--wait-all");
    assert_eq!(words(&node.machine, "events"), "up1");
}

#[test]
fn a_restart_spares_what_an_entry_point_has_started_before_the_command() {
    let node = node();
    node.run(["put", "app/value", "1"]);
    let entry = [
        "sh",
        "-c",
        "VALUE=side sh server.sh & until [ -e events ]; do sleep 0.05; done; exec \"$@\"",
        "sh",
    ];
    let arguments = ["env", "app", "--", "sh", "-c", WRAPPERS[0]];
    let _run = Running::through(&entry, Stdio::null(), &node.machine, &node.url, &arguments);
    events_until(&node.machine, "up1");
    node.run(["put", "app/value", "2"]);
    assert_eq!(events_until(&node.machine, "up2"), "upside up1 term1 saved1 up2");
}

#[test]
#[ignore = "needs a PID namespace: root, or unprivileged user namespaces"]
fn the_first_process_of_a_container_lets_a_server_shut_down() {
    let node = node();
    let without_proc = AS_INIT.map(|word| if word == "--mount-proc" { "--mount" } else { word });
    for (launcher, script) in [(AS_INIT, WRAPPERS[3]), (without_proc, WRAPPERS[0])] {
        node.run(["put", "app/value", "1"]);
        node.machine.file("events", "");
        let arguments = ["env", "app", "--", "sh", "-c", script];
        let mut run =
            Running::through(&launcher, Stdio::null(), &node.machine, &node.url, &arguments);
        events_until(&node.machine, "up1");
        node.run(["put", "app/value", "2"]);
        events_until(&node.machine, "up2");
        let init = wait::block_until("it runs", || Running::children_of(run.pid()).pop());
        kill_process(init, Signal::TERM).unwrap();
        assert_eq!(run.exit_code(), Some(128 + 15));
        assert_eq!(words(&node.machine, "events"), "up1 term1 saved1 up2 term2 saved2");
    }
}
