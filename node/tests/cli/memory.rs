//! A node on a machine with little memory.

use std::fs;
use std::process::Command;

use crate::support::{Foreground, Machine, namespace};

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_small_node_returns_freed_memory_at_once_without_replacing_its_process() {
    namespace::run(&[], |folder| {
        let meminfo = folder.join("meminfo");
        fs::write(&meminfo, "MemTotal: 262144 kB\n").unwrap();
        assert!(
            Command::new("mount")
                .arg("--bind")
                .arg(meminfo)
                .arg("/proc/meminfo")
                .status()
                .unwrap()
                .success()
        );
        let machine = Machine::new();
        machine.config("node1");
        let mut node = Foreground::new(machine.spawn(["node1.yaml"]));
        node.line_with("freed memory is returned to the system at once");
        let variables = fs::read_to_string(format!("/proc/{}/environ", node.pid())).unwrap();
        assert!(!variables.contains("MIMALLOC"));
    });
}
