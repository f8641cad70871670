//! Makes the allocator return freed memory at once, where memory matters more than speed.
//!
//! The allocator reads its variables before `main`, and changing its options later requires unsafe code. So the process
//! replaces itself by one with the variables, and keeps its id. If that fails, it goes on, and needs more memory.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_config::{Settings, Size};
use tokio::runtime::{Builder, Handle};
use tokio::signal::unix::{SignalKind, signal};

use super::with_run;

/// The milliseconds for which the allocator keeps freed memory, to use it again. An idle process keeps it for longer.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
const FOR_EDGES: [(&str, &str); 4] = [
    // Without this, the allocator takes huge pages before a node can rule them out.
    ("MIMALLOC_ALLOW_THP", "0"),
    // A thread keeps no full pages for itself, and any thread that frees a part of one can use it.
    ("MIMALLOC_PAGE_FULL_RETAIN", "0"),
    ("MIMALLOC_PAGE_RECLAIM_ON_FREE", "1"),
    // A thread looks for its empty pages after so many slow allocations, instead of 10,000.
    ("MIMALLOC_GENERIC_COLLECT", "100"),
];
/// Below this limit, memory matters more than speed.
const SCARCE_BYTES: u64 = 1 << 30;
/// The `block_cache` that `kvs edge join` sets.
const SMALL_CACHE: Size = Size::mib(8);

/// While large values are imported, the freed memory that the allocator keeps is about 70 MiB in the node and 40 MiB in the
/// command, which ends a container of 256 MiB. Returning it at once makes such an import a fifth slower.
///
/// Other commands need little memory, and some would pass the variable on to a user's program.
pub fn fit_to_limit() {
    let arguments = with_run(env::args_os().collect());
    let command = arguments.get(1).and_then(|command| command.to_str());
    if matches!(command, Some("run" | "import" | "export"))
        && kvs_system::memory::limit().is_some_and(|limit| limit < SCARCE_BYTES)
    {
        replace_process(&[], None);
    }
}

/// An edge with small caches would keep as much freed memory from its first copy as it uses. No store may be open.
///
/// `announced_port` is that of a node that has already printed its greeting.
pub(super) fn fit_to_edge(settings: &Settings, announced_port: Option<u16>) {
    if settings.edge_file.is_some() && settings.block_cache <= SMALL_CACHE {
        let option = announced_port.map(|port| format!("--announced-port={port}").into());
        replace_process(&FOR_EDGES, option);
    }
}

/// Sets these variables and ends the delay, unless a person or an earlier call has configured the allocator.
fn replace_process(variables: &[(&str, &str)], option: Option<OsString>) {
    /// Tokio installs its handler only once, so a second failure would leave `SIGPIPE` fatal.
    static HAS_TRIED: AtomicBool = AtomicBool::new(false);
    let arguments = with_run(env::args_os().collect());
    if env::var_os(PURGE_DELAY).is_none()
        && !HAS_TRIED.swap(true, Ordering::Relaxed)
        && let [name, command, rest @ ..] = arguments.as_slice()
        && let Ok(program) = env::current_exe()
    {
        let mut process = Command::new(program);
        process.arg0(name).arg(command).args(option).args(rest);
        let _ = process.env(PURGE_DELAY, "0").envs(variables.iter().copied()).exec();
        survive_closed_connections();
    }
}

/// The attempt to execute a program has made `SIGPIPE` fatal. Tokio's handler of a signal outlasts its runtime.
fn survive_closed_connections() {
    if Handle::try_current().is_ok() {
        let _ = signal(SignalKind::pipe());
    } else if let Ok(runtime) = Builder::new_current_thread().enable_io().build() {
        let _entered = runtime.enter();
        let _ = signal(SignalKind::pipe());
    }
}
