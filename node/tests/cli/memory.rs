//! A node on a machine with little memory, which replaces its process to configure the allocator.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::support::{Foreground, Machine, namespace, signal};

fn bind(from: impl AsRef<OsStr>, to: &Path) {
    assert!(Command::new("mount").arg("--bind").arg(from).arg(to).status().unwrap().success());
}

fn returns_memory_at_once(node: &Foreground) -> bool {
    let variables = fs::read(format!("/proc/{}/environ", node.pid())).unwrap();
    String::from_utf8_lossy(&variables).contains("MIMALLOC_PURGE_DELAY=0")
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_small_node_returns_freed_memory_at_once_and_runs_well_if_it_cannot() {
    namespace::run(&[], |folder| {
        let (meminfo, copy) = (folder.join("meminfo"), folder.join("kvs"));
        fs::write(&meminfo, "MemTotal: 262144 kB\n").unwrap();
        bind(&meminfo, Path::new("/proc/meminfo"));
        let machine = Machine::new();
        machine.config("node1");
        let mut node = Foreground::new(machine.spawn(["node1.yaml"]));
        node.line_with("is ready at");
        assert!(returns_memory_at_once(&node));
        assert_eq!(node.stop(Signal::TERM), Some(0));

        // The program has no path, as when an upgrade has just replaced it.
        let usual = machine.std([]);
        File::create(&copy).unwrap();
        bind(usual.get_program(), &copy);
        let program = File::open(&copy).unwrap();
        assert!(Command::new("umount").arg("--lazy").arg(&copy).status().unwrap().success());
        let mut command = Command::new(format!("/proc/self/fd/{}", program.as_raw_fd()));
        command.env_clear().envs(usual.get_envs().filter_map(|(name, text)| Some((name, text?))));
        command.arg("node1.yaml").current_dir(machine.path("")).stdout(Stdio::piped());
        let mut node = Foreground::new(command.spawn().unwrap());
        node.line_with("is ready at");
        assert!(!returns_memory_at_once(&node));
        signal(node.pid().try_into().unwrap(), Signal::PIPE);
        assert_eq!(node.stop(Signal::TERM), Some(0));
    });
}
