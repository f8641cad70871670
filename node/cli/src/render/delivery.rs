//! Puts rendered texts into effect: checks them, writes their files and reloads the program. A change is pending, and is
//! tried again, until all of that has succeeded.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use kvs_client::RefusalReason;
use rustix::process::Signal;
use tokio::sync::watch::Receiver;
use tokio::time::sleep;

use super::candidate::{self, Candidate};
use super::output::resolve;
use super::runner::{Patience, Runner, fixed_limit};
use super::{Text, Texts};
use crate::follow::SharedAcceptance;
use crate::process::Script;
use crate::{CommandResult, Failure, exposure, output as out};

/// The pause before the first retry. It doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The variable with the path of the new content. With `_1`, `_2` and so on, it has that of each template.
const CANDIDATE: &str = "KVS_CANDIDATE";
/// The variable with the path of the file that the candidate is to replace.
const FILE: &str = "KVS_FILE";

type Paths = BTreeMap<String, PathBuf>;

#[derive(Debug, Args)]
pub(super) struct DeliveryOptions {
    /// Run this shell command after files have been written
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,

    /// Time limit for --exec, or 0s for none [default: 30s if a newer change is waiting and otherwise 5m, doubled after
    /// each timeout; none with --once]
    #[arg(long, value_name = "DURATION", requires = "exec")]
    exec_timeout: Option<kvs_config::Duration>,

    #[arg(long, value_name = "COMMAND", help = CHECK_HELP)]
    check: Option<String>,

    /// Time limit for --check, or 0s for none
    #[arg(long, value_name = "DURATION", default_value = "30s", requires = "check")]
    check_timeout: kvs_config::Duration,

    /// File mode in octal, such as 600 [default: that of the existing file]
    #[arg(long, value_parser = parse_mode)]
    mode: Option<u32>,
}

impl DeliveryOptions {
    /// Whether a secret in this file could need a warning. A user who has given a mode has decided who may read.
    pub(super) fn may_expose(&self, file: &Path) -> bool {
        self.mode.is_none() && (exposure::is_open(file) || !file.exists())
    }
}

const CHECK_HELP: &str = "Shell command that checks each changed file, whose new content is at the path in \
                          $KVS_CANDIDATE; if it fails, no file is changed";

pub(super) struct Delivery<'a> {
    options: &'a DeliveryOptions,
    /// The file of each template, unless its text is printed.
    files: Arc<[Option<PathBuf>]>,
    /// What was printed last for each template.
    printed: Vec<Option<String>>,
    /// The files that were reported as readable secrets.
    exposed: BTreeSet<PathBuf>,
    check: Option<Script>,
    exec: Option<Script>,
    runner: Runner,
    patience: Patience,
    reload: Reload,
    is_first: bool,
    is_once: bool,
    is_json: bool,
}

/// The state of `--exec` for the files as they are now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reload {
    Done,
    Due,
    Running,
    Failed,
}

/// Why an attempt has left a change pending. Failures that end the command are returned as errors instead.
type Setbacks = Vec<(RefusalReason, String)>;

impl<'a> Delivery<'a> {
    pub(super) fn new(
        options: &'a DeliveryOptions,
        files: Vec<Option<PathBuf>>,
        is_once: bool,
        is_json: bool,
    ) -> Result<Self, Failure> {
        if options.check.is_some() && files.contains(&None) {
            return Err(Failure::usage("--check needs a file for each template: TEMPLATE:FILE"));
        }
        let script = |option, text: Option<&str>| {
            text.map(|text| Script::new(option, text, &[CANDIDATE, FILE]))
        };
        // A folder that disappears later is not replaced, since its permissions may have protected the file.
        files.iter().flatten().try_for_each(|file| candidate::create_folder(file))?;
        files.iter().flatten().for_each(|file| candidate::remove_stale(file));
        let is_pending = files.iter().flatten().any(|file| candidate::may_need_reload(file));
        Ok(Self {
            options,
            printed: vec![None; files.len()],
            exposed: BTreeSet::new(),
            check: script("--check", options.check.as_deref()).transpose()?,
            exec: script("--exec", options.exec.as_deref()).transpose()?,
            runner: Runner::new()?,
            patience: Patience::default(),
            reload: if is_pending { Reload::Due } else { Reload::Done },
            files: files.into(),
            is_first: true,
            is_once,
            is_json,
        })
    }

    /// Applies the newest texts whenever there are some, and again after a failure.
    pub(super) async fn run(
        &mut self,
        mut texts: Receiver<Arc<Texts>>,
        acceptance: &SharedAcceptance,
    ) -> CommandResult {
        let mut pause: Option<Duration> = None;
        loop {
            tokio::select! {
                biased;
                changed = texts.changed() => changed.map(|()| acceptance.begin())?,
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                () = self.runner.idle() => {}
            }
            let current = texts.borrow_and_update().clone();
            let setbacks = self.apply(&current, texts.clone()).await?;
            if self.is_once {
                return setbacks
                    .into_iter()
                    .next()
                    .map_or(Ok(()), |(_, text)| Err(Failure::new(text)));
            }
            let of_template = current.iter().any(Result::is_err).then_some(RefusalReason::Template);
            acceptance.finish(of_template.or(setbacks.first().map(|(reason, _)| *reason)));
            let has_failed_before = pause.is_some();
            let next = pause.map_or(FIRST_PAUSE, |pause| MAX_PAUSE.min(pause * 2));
            pause = (!setbacks.is_empty()).then_some(next);
            for (_, setback) in &setbacks {
                out::notice(format_args!("{setback}; trying again within {} s", next.as_secs()));
            }
            if has_failed_before && setbacks.is_empty() && current.iter().all(Result::is_ok) {
                out::notice("no change is pending any more");
            }
            self.is_first = false;
        }
    }

    /// Ends the commands that still run, before this process ends. `signal` is the reason, if there is one.
    pub(super) async fn stop(&mut self, signal: Option<Signal>) {
        if self.runner.stop(signal).await && self.reload == Reload::Running {
            self.finish_reload();
        }
        self.runner.end_with_container().await;
    }

    async fn apply(
        &mut self,
        texts: &Texts,
        mut later: Receiver<Arc<Texts>>,
    ) -> Result<Setbacks, Failure> {
        let mut setbacks = Setbacks::new();
        if let Some(check) = self.check.clone() {
            let is_written = self.write_together(texts, &check, &mut setbacks).await?;
            // The failed reload of an earlier change is repeated while the files stay as they were.
            if !is_written && self.reload != Reload::Failed {
                return Ok(setbacks);
            }
        } else {
            self.write_each(texts, &mut setbacks)?;
        }
        self.report_exposed(texts);
        let newer_change = async {
            // The sender outlives this wait.
            let _ = later.wait_for(|later| **later != *texts).await;
        };
        if let Err(failure) = self.reload(newer_change).await {
            setbacks.push((RefusalReason::Reload, reason(failure)?));
        }
        Ok(setbacks)
    }

    fn report_exposed(&mut self, texts: &Texts) {
        for (file, text) in self.files.iter().zip(texts) {
            if let (Some(file), Ok(Text { secret: Some(key), .. })) = (file, text)
                && exposure::is_open(file)
                && self.exposed.insert(file.clone())
            {
                exposure::warn(file, key, "add --mode 600, or another mode");
            }
        }
    }

    /// Writes the files that have changed, whatever happens to the others.
    fn write_each(&mut self, texts: &Texts, setbacks: &mut Setbacks) -> CommandResult {
        let files = self.files.clone();
        for (index, (file, text)) in files.iter().zip(texts).enumerate() {
            match (file, text) {
                (_, Err(error)) => out::notice(format_args!("{error}; the old file stays")),
                (None, Ok(text)) => self.print(index, &text.content)?,
                (Some(file), Ok(text)) => {
                    if let Err(failure) = self.write(file, &text.content) {
                        setbacks.push((RefusalReason::Target, self.failed_write(failure)?));
                    }
                }
            }
        }
        Ok(())
    }

    fn write(&mut self, file: &Path, text: &str) -> CommandResult {
        let candidate = Candidate::new(file, text, self.options.mode, false)?;
        candidate.map_or(Ok(()), |candidate| self.publish(candidate))
    }

    /// Writes the files that have changed if all of them pass the check. Returns whether all files are now current.
    async fn write_together(
        &mut self,
        texts: &Texts,
        check: &Script,
        setbacks: &mut Setbacks,
    ) -> Result<bool, Failure> {
        if let Some(error) = texts.iter().find_map(|text| text.as_ref().err()) {
            out::notice(format_args!("{error}; all old files stay"));
            return Ok(false);
        }
        let (files, mode) = (self.files.clone(), self.options.mode);
        let contents = files.iter().flatten().zip(texts.iter().flatten());
        let candidates =
            contents.map(|(file, text)| Candidate::new(file, &text.content, mode, true));
        let written = match candidates.collect::<Result<Vec<_>, _>>() {
            Ok(candidates) => {
                if let Err(failure) = self.check(check, &candidates).await {
                    setbacks.push((RefusalReason::Check, reason(failure)?));
                    return Ok(false);
                }
                candidates.into_iter().flatten().try_for_each(|candidate| self.publish(candidate))
            }
            Err(failure) => Err(failure),
        };
        if let Err(failure) = written {
            setbacks.push((RefusalReason::Target, self.failed_write(failure)?));
        }
        Ok(setbacks.is_empty())
    }

    /// `candidates` has one entry for each template.
    async fn check(
        &mut self,
        check: &Script,
        candidates: &[Option<Candidate<'_>>],
    ) -> CommandResult {
        let mut paths = Paths::new();
        for (index, (file, candidate)) in self.files.iter().flatten().zip(candidates).enumerate() {
            let path = candidate.as_ref().and_then(Candidate::path);
            paths.insert(
                format!("{CANDIDATE}_{}", index + 1),
                path.unwrap_or_else(|| resolve(file)),
            );
        }
        for candidate @ Candidate { file, .. } in candidates.iter().flatten() {
            paths.insert(CANDIDATE.to_owned(), candidate.path().unwrap_or_default());
            paths.insert(FILE.to_owned(), std::path::absolute(file)?);
            let mut command = check.command(&paths);
            // Standard output is reserved for the lines of --json.
            command.stdin(Stdio::null()).stdout(io::stderr());
            let limit = fixed_limit("--check-timeout", self.options.check_timeout);
            self.runner.run(check, command, limit).await.map_err(|failure| {
                failure
                    .map_reason(|text| format!("{} stays as it is, since {text}", file.display()))
            })?;
        }
        Ok(())
    }

    fn publish(&mut self, candidate: Candidate<'_>) -> CommandResult {
        let file = candidate.file;
        candidate.publish(self.exec.is_some())?;
        self.reload = Reload::Due;
        if !self.is_json {
            out::notice(format_args!("wrote {}", file.display()));
            return Ok(());
        }
        let printed = out::json(&serde_json::json!({ "written": file }));
        if self.is_once { out::even_if_closed(printed) } else { printed }
    }

    fn print(&mut self, index: usize, text: &str) -> CommandResult {
        if self.printed[index].as_deref() != Some(text) {
            out::bytes(text.as_bytes())?;
            self.printed[index] = Some(text.to_owned());
        }
        Ok(())
    }

    /// At the start, a file that cannot be written is most likely a mistake in the arguments, and ends the command.
    fn failed_write(&self, failure: Failure) -> Result<String, Failure> {
        if self.is_first { Err(failure) } else { Ok(reason(failure)? + "; the old file stays") }
    }

    async fn reload(&mut self, newer_change: impl Future<Output = ()>) -> CommandResult {
        let Some(exec) = self.exec.as_ref().filter(|_| self.reload != Reload::Done) else {
            return Ok(());
        };
        let limit = async {
            match self.options.exec_timeout {
                Some(timeout) => fixed_limit("--exec-timeout", timeout).await,
                None => self.patience.limit(exec, (!self.is_once).then_some(newer_change)).await,
            }
        };
        self.reload = Reload::Running;
        let result = self.runner.run(exec, exec.command(&Paths::new()), limit).await;
        match result {
            Ok(()) => self.finish_reload(),
            Err(_) => self.reload = Reload::Failed,
        }
        result
    }

    fn finish_reload(&mut self) {
        self.reload = Reload::Done;
        for file in self.files.iter().flatten() {
            if let Err(error) = candidate::remove_marker(file) {
                out::notice(format_args!("{error}; the next start runs --exec again"));
            }
        }
    }
}

/// The text of a failure, unless it is one that ends the command silently.
fn reason(failure: Failure) -> Result<String, Failure> {
    match failure {
        Failure::Reason { text, .. } => Ok(text),
        other => Err(other),
    }
}

fn parse_mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| "use three octal digits, such as 640".to_owned())
}
