//! The commands.

use std::{io, net::SocketAddr, path::PathBuf, process, time::Duration};

use tokio::{
    net::TcpListener,
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

use crate::{
    bare::{self, RecordedResponse},
    cli::{BareArgs, Cli, Command, Effort, Only, Paths, Programs, RunArgs},
    console::print_result,
    figure,
    load::{LoadError, default_threads},
    report,
    results::{Results, Section, bench, repository},
    scenario::{self, Scenario, ScenarioError, Settings},
    server,
};

mod load;
mod smoke;

pub use smoke::SmokeError;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// A file, a process or the runtime failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A scenario has no results.
    #[error("{scenario} was not measured")]
    Scenario { scenario: Scenario, source: ScenarioError },
    /// A load run failed.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The smoke test failed.
    #[error(transparent)]
    Smoke(#[from] SmokeError),
    /// Bars were missed or not measured.
    #[error("{0} bars are missed or were not measured")]
    Missed(usize),
    /// The URL of the server to load is invalid.
    #[error(
        "{0} is not a URL such as http://127.0.0.1:8080, with http, etcd, etcd+http, redis or nats"
    )]
    Url(String),
    /// The server to load runs on another machine.
    #[error("{0} is not on this machine; only local servers can be loaded")]
    NotLoopback(SocketAddr),
    /// SIGINT or SIGTERM was received.
    #[error("interrupted by a signal; all servers are stopped, no results are written")]
    Stopped,
    /// The installation of the other servers failed.
    #[error("peers/install.sh failed")]
    Peers,
}

/// Runs the command.
pub fn run(cli: Cli) -> Result<(), CommandError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let outcome = match cli.command {
        Command::Peers => install_peers(),
        Command::Run(arguments) => until_stopped(&runtime, measure(&arguments)),
        Command::Smoke(programs) => until_stopped(&runtime, smoke(&programs)),
        Command::Report(paths) => write_report(&Results::read(&paths.results)?, &paths),
        Command::Load(arguments) => until_stopped(&runtime, load::run(&arguments)),
        Command::Bare(arguments) => runtime.block_on(serve_bare(&arguments)),
    };
    runtime.shutdown_background();
    outcome
}

/// Runs `work` until SIGINT or SIGTERM. Dropping it stops its servers.
fn until_stopped(
    runtime: &Runtime,
    work: impl Future<Output = Result<(), CommandError>>,
) -> Result<(), CommandError> {
    runtime.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            outcome = work => outcome,
            _ = interrupt.recv() => Err(CommandError::Stopped),
            _ = terminate.recv() => Err(CommandError::Stopped),
        }
    })
}

fn install_peers() -> Result<(), CommandError> {
    let script = bench().join("peers/install.sh");
    if process::Command::new(script).status()?.success() {
        Ok(())
    } else {
        Err(CommandError::Peers)
    }
}

async fn measure(arguments: &RunArgs) -> Result<(), CommandError> {
    let settings = settings(&arguments.programs, arguments.effort)?;
    let mut verdicts = Vec::new();
    for scenario in chosen(&arguments.only) {
        let section = run_one(scenario, &settings).await?;
        verdicts.extend(figure::check(scenario, &section));
        save(scenario, section, &arguments.paths)?;
    }
    print_result(&format!("report: {}", arguments.paths.out.join("benchmarks.md").display()));
    figure::save(&verdicts)?;
    match verdicts.iter().filter(|verdict| !verdict.is_met()).count() {
        missed @ 1.. if arguments.bars => Err(CommandError::Missed(missed)),
        _ => Ok(()),
    }
}

fn chosen(only: &[Only]) -> Vec<Scenario> {
    if only.is_empty() {
        let all = <Scenario as clap::ValueEnum>::value_variants().iter().copied();
        return all.filter(|scenario| *scenario != Scenario::Overwrites).collect();
    }
    only.iter().flat_map(|only| only.0.iter().copied()).collect()
}

async fn run_one(scenario: Scenario, settings: &Settings) -> Result<Section, CommandError> {
    let outcome = scenario::run(scenario, settings).await;
    outcome.map_err(|source| CommandError::Scenario { scenario, source })
}

/// Reads the results again before each change, so that concurrent runs keep each other's.
fn save(scenario: Scenario, section: Section, paths: &Paths) -> Result<(), CommandError> {
    let mut results = Results::read(&paths.results)?;
    results.sections.insert(scenario, section);
    results.write(&paths.results)?;
    write_report(&results, paths)
}

fn write_report(results: &Results, paths: &Paths) -> Result<(), CommandError> {
    Ok(report::write(results, &paths.out)?)
}

async fn smoke(programs: &Programs) -> Result<(), CommandError> {
    let threads = default_threads();
    let settings =
        settings(programs, Effort { rounds: 1, seconds: 2, minutes: 1, threads, keys: None })?;
    Ok(smoke::run(&settings).await?)
}

async fn serve_bare(arguments: &BareArgs) -> Result<(), CommandError> {
    let listener = TcpListener::bind(("127.0.0.1", arguments.port)).await?;
    Ok(bare::serve(listener, &RecordedResponse::read(&arguments.answer)?).await?)
}

fn settings(programs: &Programs, effort: Effort) -> io::Result<Settings> {
    Ok(Settings {
        rounds: usize::try_from(effort.rounds).unwrap_or(1),
        length: Duration::from_secs(effort.seconds),
        minutes: effort.minutes,
        threads: effort.threads,
        keys: effort.keys,
        programs: server::Programs {
            kvs: programs.kvs.clone().unwrap_or_else(built_kvs),
            baseline: programs.baseline.clone().unwrap_or_else(|| cache("peers/kvs")),
            peers: programs.peers.clone().unwrap_or_else(|| cache("peers")),
            bench: std::env::current_exe()?,
        },
        disk: programs.disk.clone().unwrap_or_else(|| cache("bench")),
        tmpfs: programs.tmpfs.clone(),
        command: command_line(),
    })
}

/// The program that `make build` made, else cargo's release build.
fn built_kvs() -> PathBuf {
    let repository = repository();
    let dist = repository.join("dist/kvs");
    let target = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let release = target.unwrap_or_else(|| repository.join("target")).join("release/kvs");
    let found = [dist.clone(), release].into_iter().find(|program| program.exists());
    found.and_then(|program| program.canonicalize().ok()).unwrap_or(dist)
}

fn cache(name: &str) -> PathBuf {
    let home = std::env::var_os("HOME").map_or_else(|| PathBuf::from("/tmp"), PathBuf::from);
    home.join(".cache/kvs").join(name)
}

fn command_line() -> String {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    format!("kvs-bench {}", arguments.join(" "))
}

#[cfg(test)]
mod tests;
