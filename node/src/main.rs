//! The program `kvs`: see `kvs --help`.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use tokio::signal::unix::{SignalKind, signal};

/// Requests allocate small pieces all the time and free them on other threads: in the system's
/// allocator they spent a tenth of a read.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The milliseconds for which the allocator keeps freed memory, to use it again.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
/// Below this limit, memory matters more than speed.
const SCARCE_BYTES: u64 = 1 << 30;

fn main() -> ExitCode {
    return_memory_at_once_if_scarce();
    // The one provider of cryptography, for every library that asks for the process's own. It is
    // there already only if this was done before.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    kvs_node::commands::main(env::args_os())
}

/// While large values are imported, the freed memory that the allocator keeps is about 70 MiB in the node and 40 MiB in the
/// command, which ends a container of 256 MiB. Returning it at once makes such an import a fifth slower.
///
/// The allocator reads its variables before `main`, and changing its options later requires unsafe code. So the process replaces
/// itself by one with the variable. Other commands need little memory, and some would pass the variable on to a user's program.
fn return_memory_at_once_if_scarce() {
    let arguments = kvs_node::commands::with_run(env::args_os().collect());
    let [name, rest @ ..] = arguments.as_slice() else { return };
    let command = rest.first().and_then(|command| command.to_str());
    let moves_values = matches!(command, Some("run" | "import" | "export"));
    if moves_values
        && env::var_os(PURGE_DELAY).is_none()
        && kvs_system::memory::limit().is_some_and(|limit| limit < SCARCE_BYTES)
        && let Ok(program) = env::current_exe()
    {
        // If that fails, this process goes on, and needs more memory.
        let _ = Command::new(program).arg0(name).args(rest).env(PURGE_DELAY, "0").exec();
        survive_closed_connections();
    }
}

/// The attempt to execute a program has made `SIGPIPE` fatal. Tokio's handler of a signal outlasts its runtime.
fn survive_closed_connections() {
    if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build() {
        let _entered = runtime.enter();
        let _ = signal(SignalKind::pipe());
    }
}
