//! Signals for long-running commands, and processes that they start.

mod script;
mod table;
mod tree;

use std::ffi::OsString;
use std::future::poll_fn;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::task::Poll;

use rustix::process::{Signal, WaitStatus};
use tokio::signal::unix::{self, SignalKind};

pub(crate) use self::script::Script;
pub(crate) use self::tree::{Children, Tree};
use crate::Failure;

/// Exit codes of shells: the program does not exist, or cannot be run.
const NOT_FOUND: u8 = 127;
const NOT_RUNNABLE: u8 = 126;
/// Shells add the number of the signal that ended a program.
const SIGNALLED: i32 = 128;

/// Signals that are handled instead of ending this process. Process 1 of a container would ignore them otherwise.
#[derive(Debug)]
pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub(crate) fn new(signals: &[Signal]) -> io::Result<Self> {
        let listen =
            |signal: &Signal| Ok((*signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
        signals.iter().map(listen).collect::<io::Result<_>>().map(Self)
    }

    pub(crate) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut received = self.0.iter_mut().filter_map(|(signal, listener)| {
                listener.poll_recv(context).is_ready().then_some(*signal)
            });
            received.next().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Whether this process ignores a signal, as SIGHUP under `nohup`. [`Signals`] ends that. Without `/proc`, it is unknown.
pub(crate) fn is_ignored(signal: Signal) -> Option<bool> {
    table::Process::own().map(|own| own.ignores(signal))
}

fn exit_code(status: WaitStatus) -> u8 {
    let by_signal = || status.terminating_signal().map(|signal| SIGNALLED + signal);
    let code = status.exit_status().or_else(by_signal);
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(NOT_RUNNABLE)
}

/// The exit code of a process that a signal ended.
pub(crate) fn code_of(signal: Signal) -> u8 {
    u8::try_from(SIGNALLED + signal.as_raw()).unwrap_or(NOT_RUNNABLE)
}

/// The result of a command that a signal ended.
pub(crate) fn ended_by(signal: Signal) -> Failure {
    Failure::Printed { code: code_of(signal) }
}

/// Replaces this process by a program. Returns only if that fails.
pub(crate) fn replace_with<'a>(
    program: &[OsString],
    variables: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> Failure {
    let Some((name, arguments)) = program.split_first() else {
        return Failure::usage("there is no command to run");
    };
    let error = Command::new(name).args(arguments).envs(variables).exec();
    let is_missing = error.kind() == io::ErrorKind::NotFound;
    let code = if is_missing { NOT_FOUND } else { NOT_RUNNABLE };
    Failure::with_code(format!("cannot run {}: {error}", name.display()), code)
}
