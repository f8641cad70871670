//! Applies files in a process of its own, with limits. The operator serves all teams, and a small file of one of them can
//! expand to gigabytes, or have a schema that takes hours.

use std::error::Error;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs};

use kvs_cli::deploy::unattended::{Outcome, Request};
use kvs_operator_core::config_map::Values;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

use super::access::Access;

/// The argument that makes the operator's program a worker.
pub const COMMAND: &str = "apply-files";
/// So many workers and the operator fit into the default limit of its container.
pub(super) const CONCURRENCY: usize = 2;
const MEMORY_MIB: u64 = 48;
const PROCESSOR_SECONDS: u64 = 15;
/// Every pod can write here, even with a read-only root, and the files of a Secret reach no disk.
const IN_MEMORY: &str = "/dev/shm";

/// The standard input of a worker. The last line of its output is the [`Outcome`].
#[derive(Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) access: Access,
    pub(super) session: Option<String>,
    pub(super) request: Request,
}

impl Job {
    /// Blocks until a worker has applied the files.
    pub(super) fn run(&self, files: &Values) -> io::Result<Outcome> {
        let folder = tempfile::tempdir_in(IN_MEMORY).or_else(|_absent| tempfile::tempdir())?;
        for (name, content) in files {
            let path = folder.path().join(name);
            let written = path
                .parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(&path, content));
            written.map_err(|error| io::Error::other(format!("{name}: {error}")))?;
        }
        let mut command = Command::new(env::current_exe()?);
        // Git must not be found, since the files could configure it to run a program.
        command.arg(COMMAND).current_dir(&folder).env_clear().env("PATH", "/dev/null");
        let mut worker =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let sent = worker.stdin.take().map(|input| serde_json::to_writer(input, self));
        let output = worker.wait_with_output()?;
        sent.transpose()?;
        if output.status.code().is_none() {
            let reasons = format!(
                "the files may need more than {MEMORY_MIB} MiB of memory or {PROCESSOR_SECONDS} seconds of processor time ({}); \
                 simplify them, or run `kvs apply` in a Job",
                output.status
            );
            return Ok(Outcome::Refused { reasons, holds: Vec::new() });
        }
        let outcome = serde_json::from_str(
            String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default(),
        );
        outcome.map_err(|_none| {
            io::Error::other(format!("the worker has ended with {}", output.status))
        })
    }
}

/// Does the job on standard input, with the files of the working directory.
pub fn main() -> ExitCode {
    let outcome = work().unwrap_or_else(|error| Outcome::Failed(error.to_string()));
    writeln!(io::stdout(), "{}", serde_json::json!(outcome))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn work() -> Result<Outcome, Box<dyn Error>> {
    let Job { access, session, request } = serde_json::from_reader(io::stdin().lock())?;
    for (resource, most) in [
        (Resource::Data, MEMORY_MIB << 20),
        (Resource::Cpu, PROCESSOR_SECONDS),
        (Resource::Core, 0),
    ] {
        setrlimit(resource, Rlimit { current: Some(most), maximum: Some(most) })?;
    }
    let client = access.client()?.with_session_wait(1).with_optional_session();
    if let Some(session) = session {
        client.join_session(&session);
    }
    Ok(request.run(Path::new("."), &client))
}
