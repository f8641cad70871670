//! The command of `--check`, which decides whether a stage stays.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::process::{Command, Stdio};
use std::time::Duration;

use kvs_client::Deployment;
use kvs_system::config::Environment;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::interruption::Interruption;
use crate::process::{Children, Script, Tree};
use crate::remote::Remote;

pub(super) const PREFIX: &str = "KVS_PREFIX";
pub(super) const DEPLOYMENT: &str = "KVS_DEPLOYMENT";
/// The variables that take precedence over `KVS_STORE`.
const OF_OTHER_STORES: [&str; 4] = ["KVS_SERVER", "KVS_TOKEN", "KVS_TOKEN_FILE", "KVS_CERT"];
/// The time between SIGTERM and SIGKILL. A CI system that cancels a job leaves only seconds for the undo after it.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ScriptCheck {
    pub(super) script: Script,
    pub(super) store: CheckedStore,
    pub(super) period: Duration,
    pub(super) interval: Duration,
    pub(super) timeout: kvs_config::Duration,
}

/// The commands of a script must not test a saved store other than the one that was written to.
#[derive(Debug)]
pub(super) enum CheckedStore {
    /// The argument of `--store`.
    Named(String),
    /// The apply has ignored `KVS_STORE`.
    NotSaved,
    Inherited,
}

impl CheckedStore {
    pub(super) fn of(remote: &Remote, environment: &Environment) -> Self {
        match &remote.store {
            Some(name) => Self::Named(name.clone()),
            None if remote.overrules_store(environment) => Self::NotSaved,
            None => Self::Inherited,
        }
    }

    fn pass_to(&self, command: &mut Command) {
        match self {
            Self::Named(name) => {
                command.env("KVS_STORE", name);
                for name in OF_OTHER_STORES {
                    command.env_remove(name);
                }
            }
            Self::NotSaved => _ = command.env_remove("KVS_STORE"),
            Self::Inherited => {}
        }
    }
}

impl ScriptCheck {
    /// The longest time that the check of one stage takes.
    pub(super) fn longest(&self) -> Duration {
        self.period + Duration::from(self.timeout)
    }

    /// Runs the command at once, in intervals, and at the end of the period. Returns why it has failed.
    pub(super) async fn repeat(
        &self,
        deployment: &Deployment,
        interruption: &Interruption,
    ) -> Result<(), String> {
        let mut children = Children::new().map_err(|error| self.unstarted(&error))?;
        let end = Instant::now() + self.period;
        loop {
            let start = Instant::now();
            self.run(deployment, &mut children, interruption).await?;
            if Instant::now() >= end {
                return Ok(());
            }
            interruption.unless(sleep_until(end.min(start + self.interval))).await?;
        }
    }

    /// All processes of the command end with it, also those that it leaves in the background.
    async fn run(
        &self,
        deployment: &Deployment,
        children: &mut Children,
        interruption: &Interruption,
    ) -> Result<(), String> {
        let variables = [(PREFIX, &deployment.prefix), (DEPLOYMENT, &deployment.id)];
        let variables = BTreeMap::from(variables.map(|(name, value)| (name.to_owned(), value)));
        let mut command = self.script.command(&variables);
        command.stdin(Stdio::null());
        self.store.pass_to(&mut command);
        let forwarded = forward_output(&mut command).map_err(|error| self.unstarted(&error))?;
        let mut tree = Tree::spawn(&mut command, false).map_err(|error| self.unstarted(&error))?;
        // It holds the pipe open.
        drop(command);
        let ending = async {
            tokio::select! {
                biased;
                code = tree.wait(children) => (code != 0).then(|| format!("failed with exit code {code}")),
                () = sleep(self.timeout.into()) => Some(format!("was ended after the --check-timeout of {}", self.timeout)),
            }
        };
        let failure = interruption.unless(ending).await;
        tree.terminate(KILL_TIMEOUT);
        tree.wait_for_all(children).await;
        let _stalled = timeout(KILL_TIMEOUT, forwarded).await;
        failure?.map_or(Ok(()), |event| Err(self.script.describe(&event)))
    }

    fn unstarted(&self, error: &io::Error) -> String {
        self.script.describe(&format!("cannot be started ({error})"))
    }
}

/// Passes all output of the command to standard error, since standard output is left to the lines that programs read. If
/// nobody reads that any more, the output is discarded: SIGPIPE would fail a good check. The receiver reports the end.
fn forward_output(command: &mut Command) -> io::Result<oneshot::Receiver<()>> {
    let ((mut reader, writer), (end, ended)) = (io::pipe()?, oneshot::channel());
    command.stdout(writer.try_clone()?).stderr(writer);
    std::thread::Builder::new().spawn(move || {
        let mut bytes = [0; 4096];
        while let Ok(count @ 1..) = reader.read(&mut bytes) {
            let _unread = io::stderr().write_all(&bytes[..count]);
        }
        end.send(())
    })?;
    Ok(ended)
}
