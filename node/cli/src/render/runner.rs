//! Runs the commands of `--exec` and `--check`, one at a time, and ends those that take too long.

use std::future::pending;
use std::io::{self, IsTerminal as _};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use crate::process::{Children, Script, Tree};
use crate::{CommandResult, Failure, output};

/// The time between SIGTERM and SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command may go on when this process is told to stop. The command itself may have asked for that, to restart its
/// container, and would do so at each start if it never succeeded.
const STOP_WAIT: Duration = Duration::from_secs(2);
/// The first value of [`Patience`].
const FIRST_PATIENCE: Duration = Duration::from_secs(30);
/// How many times longer a command may take while no change waits for it.
const IDLE_FACTOR: u32 = 10;

#[derive(Debug)]
pub(super) struct Runner {
    children: Children,
    running: Option<Tree>,
}

impl Runner {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { children: Children::new()?, running: None })
    }

    /// Runs the command of a script. If `limit` ends first, so do all processes of the command, and its result says why. What
    /// a command leaves in the background stays otherwise.
    pub(super) async fn run(
        &mut self,
        script: &Script,
        mut command: Command,
        limit: impl Future<Output = String>,
    ) -> CommandResult {
        let failure = |event: String| Failure::new(script.describe(&event));
        let tree = Tree::spawn(&mut command, false);
        let tree = tree.map_err(|error| failure(format!("cannot be started ({error})")))?;
        let tree = self.running.insert(tree);
        let result = tokio::select! {
            biased;
            code = tree.wait(&mut self.children) => match code {
                0 => Ok(()),
                code => Err(failure(format!("failed with exit code {code}"))),
            },
            reason = limit => {
                tree.terminate(KILL_TIMEOUT);
                tree.wait_for_all(&mut self.children).await;
                Err(failure(format!("was ended {reason}")))
            }
        };
        self.running = None;
        result
    }

    /// Removes zombies between commands. It never returns.
    pub(super) async fn idle(&mut self) {
        self.children.reap().await;
    }

    /// Ends a command whose wait was dropped, because of `signal` if there is one. Returns whether it has still succeeded.
    pub(super) async fn stop(&mut self, signal: Option<Signal>) -> bool {
        let Some(mut tree) = self.running.take() else { return false };
        // A terminal has sent its signals to the command too.
        if let Some(signal) = signal.filter(|signal| {
            matches!(*signal, Signal::INT | Signal::QUIT) && io::stdin().is_terminal()
        }) {
            tree.terminate_after(signal, KILL_TIMEOUT);
        } else if !tree.is_ending() {
            if let Ok(code) = timeout(STOP_WAIT, tree.wait(&mut self.children)).await {
                return code == 0;
            }
            tree.terminate(KILL_TIMEOUT);
        }
        tree.wait_for_all(&mut self.children).await;
        false
    }

    /// Lets the daemons of earlier commands shut down if the end of this process would kill them.
    pub(super) async fn end_with_container(&mut self) {
        self.children.end_with_container(KILL_TIMEOUT).await;
    }
}

/// The limit of an option, where zero means none.
pub(super) async fn fixed_limit(option: &str, timeout: kvs_config::Duration) -> String {
    if Duration::from(timeout).is_zero() {
        return pending().await;
    }
    sleep(timeout.into()).await;
    format!("after the {option} of {timeout}")
}

/// The limit of `--exec` without an option. A reload that is only slow must be able to finish, so it is ended early only if it
/// holds up a newer change, and each end doubles the time.
#[derive(Debug)]
pub(super) struct Patience(Duration);

impl Default for Patience {
    fn default() -> Self {
        Self(FIRST_PATIENCE)
    }
}

impl Patience {
    /// Reports a slow command, and returns when it is to be ended. That never happens without `newer_change`.
    pub(super) async fn limit(
        &mut self,
        script: &Script,
        newer_change: Option<impl Future<Output = ()>>,
    ) -> String {
        sleep(self.0).await;
        let slow = script.describe(&format!("still runs after {} s", self.0.as_secs()));
        let Some(newer_change) = newer_change else {
            output::notice(format_args!("{slow}; --exec-timeout limits the wait"));
            return pending().await;
        };
        let longest = self.0.saturating_mul(IDLE_FACTOR);
        output::notice(format_args!(
            "{slow}; it is ended for a newer change, or after {} s; --exec-timeout sets another limit",
            longest.as_secs()
        ));
        let reason = tokio::select! {
            biased;
            () = newer_change => "for a newer change".to_owned(),
            () = sleep(longest.saturating_sub(self.0)) => format!("after {} s", longest.as_secs()),
        };
        self.0 = self.0.saturating_mul(2);
        reason
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Pending, ready};

    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn a_slow_command_is_ended_early_only_for_a_newer_change_and_then_gets_more_time() {
        let (script, first) = (Script::new("--exec", "a", &[]).unwrap(), Duration::from_millis(5));
        let mut patience = Patience(first);
        let once = patience.limit(&script, None::<Pending<()>>);
        assert!(timeout(first * IDLE_FACTOR * 4, once).await.is_err());
        assert_eq!(patience.limit(&script, Some(ready(()))).await, "for a newer change");
        let start = Instant::now();
        assert!(patience.limit(&script, Some(pending())).await.starts_with("after"));
        assert!(start.elapsed() >= first * 2 * IDLE_FACTOR);
    }
}
