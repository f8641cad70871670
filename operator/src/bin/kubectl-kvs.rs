//! The kubectl plugin `kubectl kvs`.

use std::io::{self, Write as _};
use std::process::ExitCode;

use clap::Parser as _;
use kvs_operator::plugin::Command;
use rustls::crypto::aws_lc_rs;

// Makes Cargo link this program again for an image: see `scripts/static.bash`.
const _: Option<&str> = option_env!("KVS_LINK_FLAGS");

#[tokio::main]
async fn main() -> ExitCode {
    // Fails only if the same provider is installed already.
    let _ = aws_lc_rs::default_provider().install_default();
    match Command::parse().run(&mut io::stdout()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Stderr may be closed.
            let _ = writeln!(io::stderr(), "kubectl kvs: {error}");
            ExitCode::FAILURE
        }
    }
}
