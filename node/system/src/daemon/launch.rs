//! Starts an instance in the background and waits until it is ready.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use thiserror::Error;

use super::InstanceName;
use crate::logging::json;

#[derive(Debug, Error)]
pub enum LaunchError {
    #[error("cannot run {program}", program = .program.display())]
    Spawn { program: PathBuf, source: io::Error },
    /// The instance ended before it was ready.
    #[error("{reason}")]
    Ended {
        /// What it printed to standard error.
        reason: String,
        /// `None` if a signal ended it.
        exit_code: Option<u8>,
    },
}

/// Runs `program run CONFIG --instance NAME` and returns what it prints when it is ready.
///
/// The instance then closes its standard output and standard error, so the end of its output ends the wait.
/// Since it sees only pipes, `on_terminal` tells it whether a person reads its output, which may then contain a token.
pub fn launch(
    program: &Path,
    config: &Path,
    name: &InstanceName,
    on_terminal: bool,
) -> Result<String, LaunchError> {
    let failed = |source| LaunchError::Spawn { program: program.to_owned(), source };
    let mut command = Command::new(program);
    // The output of the instance has examples with the name of the program.
    if let Some(name) = std::env::args_os().next() {
        command.arg0(name);
    }
    command.arg("run").arg(config).args(["--instance", name.as_str()]);
    command.args(on_terminal.then_some("--on-terminal"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    let greeting = read_all(child.stdout.take()).map_err(failed)?;
    if !greeting.is_empty() {
        return Ok(greeting);
    }
    let errors = read_all(child.stderr.take()).map_err(failed)?;
    let status = child.wait().map_err(failed)?;
    Err(ended(errors.trim(), status))
}

fn read_all(pipe: Option<impl io::Read>) -> io::Result<String> {
    let mut bytes = Vec::new();
    pipe.map(|mut pipe| pipe.read_to_end(&mut bytes)).transpose()?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn ended(errors: &str, status: ExitStatus) -> LaunchError {
    let reason = match errors {
        "" => format!("the process ended with {status}"),
        errors => json::readable(errors),
    };
    LaunchError::Ended { reason, exit_code: status.code().and_then(|code| u8::try_from(code).ok()) }
}
