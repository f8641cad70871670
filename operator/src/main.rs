//! Entry point: logging, signals and exit code.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;

use clap::Parser as _;
use kvs_operator::config_maps::worker;
use kvs_operator::run::run;
use kvs_operator::settings::Settings;
use kvs_system::logging::Relay;
use rustls::crypto::aws_lc_rs;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;

// Makes Cargo link this program again for an image: see `scripts/static.bash`.
const _: Option<&str> = option_env!("KVS_LINK_FLAGS");

fn main() -> ExitCode {
    // Fails only if the same provider is installed already.
    let _ = aws_lc_rs::default_provider().install_default();
    if std::env::args_os().nth(1).is_some_and(|first| first == worker::COMMAND) {
        return worker::main();
    }
    let settings = Settings::parse();
    let relay = Relay::start(|line| io::stderr().write_all(line)).ok();
    log(&settings, relay.clone());
    let code = match start(settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "the operator does not start");
            ExitCode::FAILURE
        }
    };
    if let Some(relay) = relay {
        relay.finish();
    }
    code
}

fn log(settings: &Settings, relay: Option<Relay>) {
    let filter =
        EnvFilter::try_new(&settings.log).unwrap_or_else(|_malformed| EnvFilter::new("info"));
    let writer = match relay {
        Some(relay) => BoxMakeWriter::new(move || relay.clone()),
        None => BoxMakeWriter::new(io::stderr),
    };
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer);
    let lines = lines.with_ansi(io::stderr().is_terminal());
    if settings.log_json { lines.json().init() } else { lines.init() }
}

#[tokio::main]
async fn start(settings: Settings) -> Result<(), Box<dyn std::error::Error>> {
    let stop = CancellationToken::new();
    let (mut ended, mut interrupted) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let running = run(settings, stop.clone());
    tokio::pin!(running);
    tokio::select! {
        done = &mut running => return Ok(done?),
        _ = ended.recv() => {}
        _ = interrupted.recv() => {}
    }
    stop.cancel();
    Ok(running.await?)
}
