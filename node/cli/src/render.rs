//! `kvs render`.

pub mod output;
mod template;

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use clap::Args;
use kvs_system::config::Environment;
use kvs_system::text;
use rustix::process::{Pid, Signal};

use self::template::{RenderError, Template};
use crate::follow::{FollowOptions, Follower, Selection, Snapshot};
use crate::process::{Children, Signals};
use crate::remote::Remote;
use crate::{CommandResult, Failure, output as out};

/// Write files from templates that read keys, and write them again when the keys change.
///
/// Templates are in the language of Jinja. get('a/b') is the value of a key, and get('a/b', default=1) may be missing; tree('a')
/// has all values below a prefix as nested maps, keys('a') their keys. A file is replaced as a whole, and only if its text
/// changes. While a key without a default is missing, or no node can be reached, the old file stays.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs render nginx.conf.j2:/etc/nginx/nginx.conf --exec 'nginx -s reload'
  kvs render app.ini.j2 --once                      print the text
  echo \"{{ get('home/lamp') }}\" | kvs render - --once")]
pub struct Render {
    /// Template, and the file to write [default: standard output]
    #[arg(required = true, value_name = "TEMPLATE[:FILE]")]
    files: Vec<String>,

    /// Run this in a shell after files were written
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,

    /// Mode of the files in octal, such as 600 [default: that of the existing file]
    #[arg(long, value_parser = parse_mode)]
    mode: Option<u32>,

    #[command(flatten)]
    follow: FollowOptions,

    #[command(flatten)]
    remote: Remote,
}

/// A template, and its file unless the text is printed.
struct Target {
    template: Template,
    file: Option<PathBuf>,
    /// What was printed last.
    printed: Option<String>,
}

impl Render {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let mut signals = Signals::new(&[Signal::INT, Signal::TERM])?;
        let home = environment.home.as_deref();
        let targets: Result<Vec<_>, _> =
            self.files.iter().map(|file| Target::new(file, home)).collect();
        tokio::select! {
            result = self.write(targets?, environment) => result,
            _ = signals.next() => Ok(()),
        }
    }

    async fn write(&self, mut targets: Vec<Target>, environment: &Environment) -> CommandResult {
        let mut children = Children::new()?;
        let mut follower = Follower::new(&self.remote, environment, self.follow)?;
        let (mut snapshot, mut is_first) = (Arc::<Snapshot>::default(), true);
        loop {
            let (texts, reads) = render(&targets, &snapshot);
            follower.select(reads);
            let Some(texts) = texts else {
                snapshot = follower.next().await?;
                continue;
            };
            let failures = texts.iter().filter_map(|text| text.as_ref().err());
            match failures.reduce(more_lasting) {
                Some(RenderError::Missing(missing)) if is_first => {
                    follower.wait_for(missing.clone())?;
                }
                Some(error) if is_first => return Err(Failure::new(error.to_string())),
                _ => {
                    let is_changed = self.replace(&mut targets, texts, is_first)?;
                    if is_changed && let Some(command) = &self.exec {
                        self.execute(command, &mut children).await?;
                    }
                    is_first = false;
                    if self.follow.once {
                        return Ok(());
                    }
                    follower.finish_start();
                }
            }
            snapshot = follower.next().await?;
        }
    }

    /// Writes all files that have changed, and returns whether there was one. Keeps the others, and reports why; the first time,
    /// a failure ends the command.
    fn replace(
        &self,
        targets: &mut [Target],
        texts: Vec<Result<String, RenderError>>,
        is_first: bool,
    ) -> Result<bool, Failure> {
        let mut is_changed = false;
        for (target, text) in targets.iter_mut().zip(texts) {
            let written = match text {
                Ok(text) => target.write(text, self.mode),
                Err(error) => Err(Failure::new(error.to_string())),
            };
            match written {
                Ok(false) => {}
                Ok(true) => {
                    is_changed = true;
                    self.report(target)?;
                }
                Err(Failure::Reason { text, .. }) if !is_first => {
                    out::notice(format_args!("{text}; the old file stays"));
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(is_changed)
    }

    fn report(&self, target: &Target) -> CommandResult {
        match &target.file {
            None => Ok(()),
            Some(file) if self.remote.json => out::json(&serde_json::json!({ "written": file })),
            Some(file) => {
                out::notice(format_args!("wrote {}", file.display()));
                Ok(())
            }
        }
    }

    /// The shell gets the command as the user wrote it. Values are never part of it.
    async fn execute(&self, command: &str, children: &mut Children) -> CommandResult {
        let shell = Command::new("/bin/sh").args(["-c", command]).spawn()?;
        let code = children.wait_for(Pid::from_child(&shell)).await;
        if code == 0 {
            return Ok(());
        }
        let failure = format!("the command of --exec failed with exit code {code}: {command}");
        if self.follow.once {
            return Err(Failure::new(failure));
        }
        out::notice(failure);
        Ok(())
    }
}

type Texts = Vec<Result<String, RenderError>>;

/// Renders all templates. Without texts, the snapshot lacks keys that they read.
fn render(targets: &[Target], snapshot: &Arc<Snapshot>) -> (Option<Texts>, Selection) {
    let (mut texts, mut reads) = (Vec::new(), Selection::default());
    for target in targets {
        let rendering = target.template.render(snapshot);
        reads.merge(rendering.reads);
        texts.push(rendering.text);
    }
    let is_complete = !texts.iter().any(|text| matches!(text, Err(RenderError::Unread)));
    (is_complete.then_some(texts), reads)
}

/// Of two errors, the one that no key ends.
fn more_lasting<'a>(left: &'a RenderError, right: &'a RenderError) -> &'a RenderError {
    if matches!(left, RenderError::Missing(_)) { right } else { left }
}

impl Target {
    /// Splits at the first colon, unless the whole is the path of a template.
    fn new(argument: &str, home: Option<&Path>) -> Result<Self, Failure> {
        let is_whole = Path::new(argument).exists();
        let (source, file) = match argument.split_once(':').filter(|_| !is_whole) {
            Some((source, file)) => (source, Some(file)),
            None => (argument, None),
        };
        let path = |text: &str| -> Result<PathBuf, Failure> {
            Ok(kvs_config::expand(Path::new(text), home)?.unwrap_or_else(|| PathBuf::from(text)))
        };
        let file = file.map(path).transpose()?;
        let text = if source == "-" {
            let mut bytes = Vec::new();
            io::stdin().read_to_end(&mut bytes)?;
            text::decode(&bytes)
        } else {
            text::read(&path(source)?)
        };
        let text = text
            .map_err(|error| Failure::new(format!("cannot read the template {source}: {error}")))?;
        let template = Template::new(source.to_owned(), text);
        let template = template.map_err(|error| Failure::new(error.to_string()))?;
        Ok(Self { template, file, printed: None })
    }

    /// Returns whether a file was written.
    fn write(&mut self, text: String, mode: Option<u32>) -> Result<bool, Failure> {
        if let Some(file) = &self.file {
            return output::replace(file, &text, mode);
        }
        if self.printed.as_ref() != Some(&text) {
            out::bytes(text.as_bytes())?;
            self.printed = Some(text);
        }
        Ok(false)
    }
}

fn parse_mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| "use three octal digits, such as 640".to_owned())
}
