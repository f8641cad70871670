//! Signals during a rollout. The first one ends waits and checks, but no write. A later one ends the command.

use std::time::Duration;

use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::timeout;

use super::exit;
use crate::fault::Fault;
use crate::process::{Signals, is_ignored};
use crate::{CommandResult, Failure};

/// Signals within this time count as one. A terminal and a wrapper such as `timeout` may each send theirs.
const SAME_SIGNAL: Duration = Duration::from_secs(3);
const INTERRUPTED: &str = "the command was interrupted";

#[derive(Debug)]
pub(super) struct Interruption(watch::Receiver<bool>);

impl Interruption {
    /// For work that leaves signals to its caller.
    pub(super) fn never() -> Self {
        Self(watch::channel(false).1)
    }

    /// For work that its caller ends, with the function that is returned too.
    pub(super) fn manual() -> (Self, impl Fn()) {
        let (sender, receiver) = watch::channel(false);
        (Self(receiver), move || sender.send_modify(|is_interrupted| *is_interrupted = true))
    }

    pub(super) async fn during(work: impl AsyncFnOnce(Self) -> Result<(), Fault>) -> CommandResult {
        let mut ending = vec![Signal::INT, Signal::TERM];
        ending.extend((is_ignored(Signal::HUP) == Some(false)).then_some(Signal::HUP));
        let mut signals = Signals::new(&ending)?;
        let (sender, receiver) = watch::channel(false);
        let insisting = async {
            signals.next().await;
            sender.send_replace(true);
            let repeated = async {
                loop {
                    signals.next().await;
                }
            };
            let _elapsed = timeout(SAME_SIGNAL, repeated).await;
            signals.next().await
        };
        tokio::select! {
            biased;
            _ = insisting => {
                let reason = "interrupted twice, so the outcome is unknown; `kvs deployment list` shows what was written";
                Err(Failure::with_code(reason, exit::UNKNOWN))
            }
            result = work(Self(receiver)) => Ok(result?),
        }
    }

    /// Runs `work` unless there is or has been a signal.
    pub(super) async fn unless<T>(&self, work: impl Future<Output = T>) -> Result<T, String> {
        let mut receiver = self.0.clone();
        tokio::select! {
            biased;
            Ok(_) = receiver.wait_for(|is_interrupted| *is_interrupted) => Err(INTERRUPTED.to_owned()),
            result = work => Ok(result),
        }
    }
}
