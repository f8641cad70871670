//! Runs commands on this machine.

use std::path::Path;
use std::process::Command;

use crate::failure::Failure;

/// Whether a program is on the path.
pub(crate) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

/// Runs a command and returns its output.
#[expect(clippy::disallowed_methods, reason = "this crate does not depend on kvs-system")]
pub(crate) async fn run(program: &Path, arguments: &[&str]) -> Result<String, Failure> {
    let mut command = Command::new(program);
    command.args(arguments);
    let output = tokio::task::spawn_blocking(move || command.output()).await??;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    Err(Failure::new(format!("{} {}: {error}", program.display(), arguments.join(" "))))
}
