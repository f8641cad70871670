//! The log, as text or JSON, with a level that can be changed.

mod file;
pub mod json;
mod relay;

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::OnceLock;

use kvs_config::{LogFormat, LogLevel};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter as _;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, Registry, reload};

pub use self::file::LogFile;
pub use self::relay::Relay;

/// The prefix of the targets of our own crates.
const OWN_TARGET: &str = "kvs";

static RELAY: OnceLock<Relay> = OnceLock::new();

#[derive(Clone, Debug)]
pub enum Destination {
    Stdout,
    File(LogFile),
}

impl Destination {
    fn is_terminal(&self) -> bool {
        matches!(self, Self::Stdout) && io::stdout().is_terminal()
    }

    fn writer(&self) -> BoxMakeWriter {
        let direct = self.direct_writer();
        match Relay::start(move |line| direct.make_writer().write_all(line)) {
            Ok(relay) => {
                let relay = RELAY.get_or_init(|| relay);
                BoxMakeWriter::new(move || relay.clone())
            }
            // The log has to explain why a process that cannot start threads fails.
            Err(_) => self.direct_writer(),
        }
    }

    fn direct_writer(&self) -> BoxMakeWriter {
        match self {
            Self::Stdout => BoxMakeWriter::new(io::stdout),
            Self::File(file) => {
                let file = file.clone();
                BoxMakeWriter::new(move || file.current())
            }
        }
    }
}

/// Changes the running log.
#[derive(Clone, Debug)]
pub struct Logging {
    filter: reload::Handle<Targets, Registry>,
    to: Destination,
}

/// Starts the log. Only the first call of a process has an effect.
pub fn start(level: LogLevel, format: LogFormat, to: Destination) -> Logging {
    let (filter, handle) = reload::Layer::new(targets(level));
    let colour = to.is_terminal();
    let lines = tracing_subscriber::fmt::layer().with_ansi(colour).with_writer(to.writer());
    let lines = match format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    // Tests call this several times in one process.
    let _ = tracing_subscriber::registry().with(filter).with(lines).try_init();
    Logging { filter: handle, to }
}

/// The way to the destination of the log, once that has started.
pub fn relay() -> Option<&'static Relay> {
    RELAY.get()
}

impl Logging {
    pub fn set_level(&self, level: LogLevel) {
        // It fails only if the log was dropped.
        let _ = self.filter.reload(targets(level));
    }

    /// Opens the log file again, after logrotate has moved it.
    pub fn reopen(&self) {
        if let Destination::File(file) = &self.to
            && let Err(error) = file.reopen()
        {
            tracing::error!(%error, "cannot reopen the log file; the old one stays in use");
        }
    }
}

/// Libraries log only warnings and errors, except at the level `trace`.
fn targets(level: LogLevel) -> Targets {
    let ours = filter(level);
    let others = if level == LogLevel::Trace { ours } else { ours.min(LevelFilter::WARN) };
    Targets::new().with_default(others).with_target(OWN_TARGET, ours)
}

const fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn libraries_log_only_warnings_and_errors() {
        let info = targets(LogLevel::Info);
        assert!(info.would_enable("kvs_runtime::node", &Level::INFO));
        assert!(!info.would_enable("hyper", &Level::INFO));
        assert!(info.would_enable("hyper", &Level::WARN));
        assert!(!targets(LogLevel::Error).would_enable("hyper", &Level::WARN));
        assert!(targets(LogLevel::Trace).would_enable("hyper", &Level::TRACE));
    }
}
