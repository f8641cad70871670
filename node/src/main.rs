//! The program `kvs`: see `kvs --help`.

use std::env;
use std::process::ExitCode;

/// Requests allocate small pieces all the time and free them on other threads: in the system's
/// allocator they spent a tenth of a read.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// Makes Cargo link this program again for an image: see `scripts/static.bash`.
const _: Option<&str> = option_env!("KVS_LINK_FLAGS");

fn main() -> ExitCode {
    kvs_node::commands::allocator::start_without_huge_pages();
    kvs_node::commands::allocator::fit_to_limit();
    // The one provider of cryptography, for every library that asks for the process's own. It is
    // there already only if this was done before.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let code = kvs_node::commands::main(env::args_os());
    if let Some(relay) = kvs_system::logging::relay() {
        relay.finish();
    }
    code
}
