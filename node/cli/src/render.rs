//! `kvs render`.

mod candidate;
mod delivery;
pub mod output;
mod runner;
mod template;
mod temporary;

use std::collections::HashSet;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use kvs_client::RefusalReason;
use kvs_system::config::Environment;
use kvs_system::text;
use rustix::process::Signal;
use tokio::sync::watch;

use self::delivery::{Delivery, DeliveryOptions};
use self::output::resolve;
use self::template::{RenderError, Template, first_secret};
use crate::follow::{FollowOptions, Follower, Selection, SharedAcceptance, Snapshot};
use crate::process::{Signals, ended_by, is_ignored};
use crate::remote::Remote;
use crate::{CommandResult, Failure};

/// Render templates to files, and update the files when the keys change.
///
/// Templates use the Jinja language. get('a/b') returns the value of a key, and get('a/b', default=1) allows the key to
/// be missing. tree('a') returns all values below a prefix as nested maps, and keys('a') returns their keys.
/// getenv('NAME') reads an environment variable, and the filter fromyaml parses a value.
///
/// Each file is replaced as a whole, and only if its text changes. The old file is kept while a key without a default
/// is missing, or while no node is reachable. A failed write, --check or --exec is retried until it succeeds.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs render nginx.conf.j2:/etc/nginx/nginx.conf --exec 'nginx -s reload'
  kvs render rules.j2:rules.yml --check 'promtool check rules \"$KVS_CANDIDATE\"'
  kvs render app.ini.j2 --once                      print the text
  echo \"{{ get('home/lamp') }}\" | kvs render - --once")]
pub struct Render {
    /// Template, and the file to write [default: standard output]
    #[arg(required = true, value_name = "TEMPLATE[:FILE]")]
    files: Vec<String>,

    #[command(flatten)]
    delivery: DeliveryOptions,

    #[command(flatten)]
    follow: FollowOptions,

    #[command(flatten)]
    remote: Remote,
}

/// The result of each template.
type Texts = Vec<Result<Text, RenderError>>;

#[derive(Debug, PartialEq, Eq)]
struct Text {
    content: String,
    /// A key with a secret that was read for it, if others may be able to read the file.
    secret: Option<String>,
}

impl Render {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let mut stops = vec![Signal::INT, Signal::QUIT, Signal::TERM];
        stops.extend((is_ignored(Signal::HUP) == Some(false)).then_some(Signal::HUP));
        let mut signals = Signals::new(&stops)?;
        let home = environment.home.as_deref();
        let targets = self.files.iter().map(|argument| read_target(argument, home));
        let (templates, files): (Vec<_>, Vec<_>) = targets.collect::<Result<_, _>>()?;
        report_shared_files(&files);
        let mut delivery =
            Delivery::new(&self.delivery, files.clone(), self.follow.once, self.remote.json)?;
        // The keys are followed while a command runs.
        let (sender, texts) = watch::channel(Arc::default());
        let acceptance = SharedAcceptance::default();
        let follower = Follower::new(&self.remote, environment, self.follow, acceptance.clone())?;
        let (result, signal) = tokio::select! {
            result = self.follow(follower, &templates, &files, &sender) => (result, None),
            result = delivery.run(texts, &acceptance) => (result, None),
            signal = signals.next() => {
                let is_failure = self.follow.once || matches!(signal, Signal::HUP | Signal::QUIT);
                (if is_failure { Err(ended_by(signal)) } else { Ok(()) }, Some(signal))
            }
        };
        delivery.stop(signal).await;
        result
    }

    /// Sends the texts whenever their keys change. Returns only if the start fails.
    async fn follow(
        &self,
        mut follower: Follower,
        templates: &[Template],
        files: &[Option<PathBuf>],
        sender: &watch::Sender<Arc<Texts>>,
    ) -> CommandResult {
        let (mut snapshot, mut is_first) = (Arc::<Snapshot>::default(), true);
        loop {
            let may_expose = files
                .iter()
                .map(|file| file.as_ref().is_some_and(|it| self.delivery.may_expose(it)));
            let (texts, reads) = render(templates, may_expose, &snapshot, is_first);
            follower.select(reads);
            if let Some(texts) = texts {
                let failures = texts.iter().filter_map(|text| text.as_ref().err());
                match failures.reduce(more_lasting).filter(|_| is_first) {
                    Some(RenderError::Missing(missing)) => follower.wait_for(missing.clone())?,
                    Some(error) => {
                        follower.report_failed_start(RefusalReason::Template).await;
                        return Err(Failure::new(error.to_string()));
                    }
                    None => {
                        sender.send_replace(Arc::new(texts));
                        if self.follow.once {
                            return std::future::pending().await;
                        }
                        is_first = false;
                        follower.finish_start();
                    }
                }
            }
            snapshot = follower.next().await?;
        }
    }
}

/// Renders all templates. Without texts, the snapshot lacks keys that they read.
fn render(
    templates: &[Template],
    may_expose: impl Iterator<Item = bool>,
    snapshot: &Arc<Snapshot>,
    is_first: bool,
) -> (Option<Texts>, Selection) {
    let (mut texts, mut reads) = (Vec::new(), Selection::default());
    for (template, may_expose) in templates.iter().zip(may_expose) {
        let mut rendering = template.render(snapshot);
        // Prefixes outside the scopes look empty, and at the start there are no last values to use instead.
        let has_prefix = rendering.reads.outer_prefixes().next().is_some();
        if is_first && has_prefix && rendering.text.is_ok() && snapshot.hides(&rendering.reads) {
            let missing = format!("{} needs a scope for its keys", template.name());
            rendering.text = Err(RenderError::Missing(missing));
        }
        reads.merge(rendering.reads);
        let secret = || may_expose.then(|| first_secret(&rendering.used, snapshot)).flatten();
        texts.push(rendering.text.map(|content| Text { content, secret: secret() }));
    }
    let is_complete = !texts.iter().any(|text| matches!(text, Err(RenderError::Unread)));
    (is_complete.then_some(texts), reads)
}

/// Of two errors, the one that no key ends.
fn more_lasting<'a>(left: &'a RenderError, right: &'a RenderError) -> &'a RenderError {
    if matches!(left, RenderError::Missing(_)) { right } else { left }
}

/// This is most likely a mistake, but earlier releases accept it.
fn report_shared_files(files: &[Option<PathBuf>]) {
    let mut seen = HashSet::new();
    for file in files.iter().flatten().filter(|file| !seen.insert(resolve(file))) {
        let file = file.display();
        crate::output::notice(format_args!(
            "{file} has more than one template; the last one counts"
        ));
    }
}

/// Returns a template, and its file unless the text is printed. Splits at the first colon, unless the whole is the path of a
/// template.
fn read_target(
    argument: &str,
    home: Option<&Path>,
) -> Result<(Template, Option<PathBuf>), Failure> {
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
    let text =
        text.map_err(|error| Failure::new(format!("cannot read the template {source}: {error}")))?;
    let template = Template::new(source.to_owned(), text);
    let template = template.map_err(|error| Failure::new(error.to_string()))?;
    Ok((template, file))
}
