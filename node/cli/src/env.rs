//! `kvs env`.

mod program;
mod variables;

use std::ffi::OsString;
use std::pin::pin;

use clap::Args;
use futures_util::StreamExt as _;
use kvs_client::RefusalReason;
use kvs_system::config::Environment;
use rustix::process::Signal;

use self::program::{EndOptions, Program};
use self::variables::{Naming, Variables};
use crate::difference::looks_secret;
use crate::follow::{FollowOptions, Follower, Selection, SharedAcceptance, Snapshot};
use crate::process::{Children, Signals, ended_by, replace_with};
use crate::remote::Remote;
use crate::{CommandResult, Failure, block_on, format, output, session};

/// Signals that the program gets from this process.
const FORWARDED: [Signal; 8] = [
    Signal::ALARM,
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
];

/// Run a program with keys as environment variables, and restart it when they change.
///
/// Each key below PREFIX becomes a variable, so `db/host` becomes `DB_HOST`. Text and JSON strings are passed as plain
/// text, and other JSON values as JSON. Other variables are inherited. Without a program, the command prints the
/// variables.
///
/// The command forwards signals to the program, and exits with the program's exit code. A restart ends all processes
/// that the program has started, such as the server behind a start script. The program keeps running while no node is
/// reachable.
#[derive(Debug, Args)]
#[command(override_usage = "kvs env [OPTIONS] <PREFIX>... [-- <PROGRAM>...]")]
#[command(after_help = "\
Examples:
  kvs env shop -- ./server --port 80
  kvs env defaults shop -- ./server        both prefixes; shop takes precedence
  kvs env shop --signal HUP -- ./server    signal the program instead of restarting it
  kvs env shop --once -- psql              do not follow changes
  kvs env shop                             show the variables")]
pub struct Env {
    /// Prefixes to read the variables from; later ones take precedence
    #[arg(value_name = "PREFIX", required_unless_present = "launched_by")]
    prefixes: Vec<String>,

    /// Program to run, with its arguments
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,

    /// Prefix for each variable's name, such as SHOP_
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Do not convert names to upper case with underscores
    #[arg(long)]
    raw_names: bool,

    /// Send this signal after a change, instead of restarting the program
    #[arg(long, value_name = "SIGNAL", value_parser = parse_signal)]
    signal: Option<Signal>,

    #[command(flatten)]
    end: EndOptions,

    /// Run the program as a child of this process, with which it ends
    #[arg(long, hide = true, requires = "program")]
    launched_by: Option<u32>,

    #[command(flatten)]
    follow: FollowOptions,

    #[command(flatten)]
    remote: Remote,
}

impl Env {
    pub fn run(mut self, environment: &Environment) -> CommandResult {
        if let Some(parent) = self.launched_by {
            return program::launch(parent, &self.program);
        }
        for prefix in &mut self.prefixes {
            *prefix = prefix.trim_matches('/').to_owned();
        }
        self.follow.once |= self.program.is_empty();
        block_on(self.follow(environment))
    }

    async fn follow(&self, environment: &Environment) -> CommandResult {
        let mut signals = Signals::new(&FORWARDED)?;
        let acceptance = SharedAcceptance::default();
        let mut follower =
            Follower::new(&self.remote, environment, self.follow, acceptance.clone())?;
        let mut selection = Selection::default();
        self.prefixes.iter().for_each(|prefix| selection.add_below(prefix));
        follower.select(selection);
        let variables = tokio::select! {
            variables = self.first_variables(&mut follower) => variables?,
            signal = stop_signal(&mut signals) => return Err(ended_by(signal)),
        };
        variables.omitted.iter().for_each(output::notice);
        if self.program.is_empty() {
            return self.print(&variables);
        }
        if self.follow.once {
            session::save();
            return Err(replace_with(&self.program, &variables.values));
        }
        follower.finish_start();
        let (code, has_failed_early) =
            self.supervise(&mut follower, &acceptance, variables, signals).await?;
        if has_failed_early {
            follower.report_failed_start(RefusalReason::Program).await;
        }
        if code == 0 { Ok(()) } else { Err(Failure::Printed { code }) }
    }

    /// Waits until there is a variable.
    async fn first_variables(&self, follower: &mut Follower) -> Result<Variables, Failure> {
        loop {
            let snapshot = follower.next().await?;
            let variables = self.variables(&snapshot);
            if variables.is_err() {
                follower.report_failed_start(RefusalReason::Invalid).await;
            }
            let variables = variables?;
            if !variables.values.is_empty() {
                self.note_missing_secrets(&snapshot);
                return Ok(variables);
            }
            let prefixes: Vec<_> =
                self.prefixes.iter().map(|prefix| format::prefix(prefix)).collect();
            follower.wait_for(format!("there is no variable below {}", prefixes.join(" or ")))?;
        }
    }

    fn variables(&self, snapshot: &Snapshot) -> Result<Variables, variables::Collision> {
        let naming = Naming { start: &self.prefix, is_raw: self.raw_names };
        Variables::new(snapshot, &self.prefixes, naming)
    }

    /// Keys that a mode hides look absent. An empty prefix is no error, since overrides are often optional.
    fn note_missing_secrets(&self, snapshot: &Snapshot) {
        let is_empty = |prefix: &&String| {
            snapshot.get(prefix).is_none() && snapshot.below(prefix).next().is_none()
        };
        for prefix in self.prefixes.iter().filter(|prefix| looks_secret(prefix)).filter(is_empty) {
            output::notice(format_args!(
                "there is no key below {prefix} that you may read; check its name, mode and group"
            ));
        }
    }

    /// Prints lines that a shell can read, or an object.
    fn print(&self, variables: &Variables) -> CommandResult {
        if self.remote.json {
            return output::json(&variables.values);
        }
        variables.print_for_shell()
    }

    /// Returns the exit code of the program, and whether it has failed soon after its last start.
    async fn supervise(
        &self,
        follower: &mut Follower,
        acceptance: &SharedAcceptance,
        mut variables: Variables,
        mut signals: Signals,
    ) -> Result<(u8, bool), Failure> {
        let mut snapshots = pin!(follower.snapshots());
        let mut children = Children::new()?;
        let mut program = Program::start(&self.program, &variables, self.end)?;
        let mut refusal = None;
        acceptance.finish(refusal);
        loop {
            tokio::select! {
                // A request to stop must be known before the next start.
                biased;
                signal = signals.next() => program.forward(signal),
                code = program.wait(&mut children) => {
                    if !program.is_restarting() {
                        return Ok((code, code != 0 && program.has_ended_early()));
                    }
                    program = Program::start(&self.program, &variables, self.end)?;
                }
                Some(snapshot) = snapshots.next(), if !program.is_stopping() => {
                    let update = self.update(&mut variables, &*snapshot?);
                    if refusal.is_some() && update.is_ok() {
                        output::notice("the variables are valid again");
                    }
                    refusal = update.is_err().then_some(RefusalReason::Invalid);
                    match (update, self.signal) {
                        (Ok(false), _) => {}
                        (Ok(true), Some(signal)) => program.notify(signal),
                        (Ok(true), None) => program.restart(),
                        (Err(reason), _) => output::notice(reason),
                    }
                }
            }
            if !program.is_restarting() {
                acceptance.finish(refusal);
            }
        }
    }

    /// Replaces the variables, and returns whether they have changed. Keeps the last ones if there are none or they are
    /// invalid.
    fn update(&self, variables: &mut Variables, snapshot: &Snapshot) -> Result<bool, String> {
        let changed = match self.variables(snapshot) {
            Ok(changed) if changed == *variables => return Ok(false),
            Ok(changed) if changed.values.is_empty() => {
                return Err("all variables are gone; the program keeps the last ones".to_owned());
            }
            Ok(changed)
                if self.signal.is_none() && Program::is_too_large(&self.program, &changed) =>
            {
                return Err(format!(
                    "the variables are too large for this system, and {} is the largest; the program keeps the last ones",
                    changed.largest()
                ));
            }
            Ok(changed) => changed,
            Err(collision) => {
                return Err(format!("{collision}; the program keeps the last variables"));
            }
        };
        changed.omitted.iter().for_each(output::notice);
        self.note_missing_secrets(snapshot);
        let is_changed = changed.values != variables.values;
        *variables = changed;
        if is_changed {
            let action = if self.signal.is_some() { "signalling" } else { "restarting" };
            let program = self.program[0].display();
            output::notice(format_args!("the variables have changed; {action} {program}"));
        }
        Ok(is_changed)
    }
}

/// Waits for a signal that ends a process by default.
async fn stop_signal(signals: &mut Signals) -> Signal {
    loop {
        let signal = signals.next().await;
        if signal != Signal::WINCH {
            return signal;
        }
    }
}

/// Parses a name such as HUP or SIGHUP.
fn parse_signal(name: &str) -> Result<Signal, String> {
    let upper = name.to_ascii_uppercase();
    Ok(match upper.strip_prefix("SIG").unwrap_or(&upper) {
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "QUIT" => Signal::QUIT,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        "WINCH" => Signal::WINCH,
        _ => return Err("use HUP, INT, QUIT, TERM, USR1, USR2 or WINCH".to_owned()),
    })
}
