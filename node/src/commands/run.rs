//! `kvs run`.

mod greeting;
mod instance;
mod lifecycle;
mod reload;

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use kvs_cli::config::SettingFlags;
use kvs_cli::{CommandResult, Failure};
use kvs_config::LogFormat;
use kvs_system::config::{self, Environment, Sources};
use kvs_system::logging::{self, json};
use kvs_system::time::{Clock, SystemClock, WrongClock};

use self::instance::Instance;
use self::reload::Reload;
use super::allocator;

/// Run a node in the foreground, with its log on standard output.
///
/// Prints the node's addresses and data directory once it is ready. If it is not ready after 10 seconds, it prints what
/// it is waiting for. Ctrl-C or SIGTERM stops the node after its requests have finished.
///
/// On SIGHUP, and when the files change, the node reloads `log_level`, the backup settings, `links`, `join_only`, the
/// rate limits, the cluster file, and the certificates of `tls` and `peer_tls`. Other settings need a restart. On
/// SIGHUP, a background node also reopens its log file.
///
/// Each setting is also an option, such as `--limits.value-size`, and an environment variable, such as `KVS__PORT`.
/// Options take precedence over variables, and variables over the file. A relative `data_dir` in the file starts at the
/// file's folder.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs run                        with config.yaml in this folder, created if it does not exist
  kvs run node1.yaml --port 0    on a free port, which it prints
  kvs node1.yaml                 the same as kvs run node1.yaml")]
pub(super) struct Run {
    /// Configuration file, with or without .yaml [default: config.yaml]
    config: Option<PathBuf>,

    /// Optional second file that overrides the first, for settings that change while the node runs, such as `log_level`
    /// and `fenced`; it does not have to exist
    #[arg(long, value_name = "FILE")]
    live: Option<PathBuf>,

    /// Run as this instance of `kvs start`, with its pid file and log
    #[arg(long, hide = true)]
    instance: Option<PathBuf>,

    /// The output of `kvs start` goes to a terminal
    #[arg(long, hide = true, requires = "instance")]
    on_terminal: bool,

    /// For tests: read from this file by how many milliseconds the clock is wrong
    #[arg(long, hide = true)]
    clock_offset: Option<PathBuf>,

    #[command(flatten)]
    settings: SettingFlags,
}

impl Run {
    pub(super) fn run(mut self, environment: Environment) -> CommandResult {
        let found = config::find(self.config.as_deref());
        let file = found.as_ref().ok().map(|found| found.path.clone());
        let (live_file, flags) = (self.live.take(), std::mem::take(&mut self.settings.0));
        let sources = Sources { file, live_file, environment, flags };
        let format = sources.log_format();
        if format == LogFormat::Json {
            json::report_panics();
        }
        let result = found.map_err(Failure::from).and_then(|found| {
            if found.created {
                greeting::print_creation(&found.path, format)?;
            }
            self.run_node(sources, format)
        });
        match result {
            Err(Failure::Reason { text, code }) if format == LogFormat::Json => {
                json::report_failure(&text);
                Err(Failure::Printed { code })
            }
            result => result,
        }
    }

    fn run_node(self, sources: Sources, format: LogFormat) -> CommandResult {
        let effective = sources.load()?;
        let clock: Arc<dyn Clock> = match self.clock_offset {
            None => Arc::new(SystemClock),
            Some(offset) => Arc::new(WrongClock(offset)),
        };
        let mut instance = match &self.instance {
            Some(name) => Instance::background(name, &sources, format, self.on_terminal)?,
            None => Instance::foreground(&sources, format),
        };

        let logging =
            logging::start(effective.settings.log_level, format, instance.log_destination());
        for warning in &effective.warnings {
            tracing::warn!("{warning}");
        }
        allocator::fit_to_node(&effective.settings);
        let reload = Reload::new(sources, effective, logging);
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let result = runtime.block_on(lifecycle::run(reload, &clock, &mut instance));
        if let (Err(Failure::Reason { text, .. }), true) = (&result, instance.must_log_failure()) {
            tracing::error!(reason = text, "the node failed");
        }
        instance.release()?;
        result
    }
}
