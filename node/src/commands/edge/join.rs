//! `kvs edge join` and `kvs edge leave`.

use std::path::{Path, PathBuf};

use clap::Args;
use futures_util::TryStreamExt as _;
use futures_util::future::OptionFuture;
use kvs_cli::cluster::joining::until_accounts_are_loaded;
use kvs_cli::config::edit;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, format, output, question, terminal};
use kvs_client::{Client, ClientError, Convergence, ListOptions, PageOptions};
use kvs_config::Settings;
use kvs_edge::invitation::Invitation;
use kvs_edge::overlap;
use kvs_edge::status::{Direction, Edge, EdgeStatus};
use kvs_runtime::backup::image::Verdict;
use kvs_runtime::node::edge::{HubCheck, device_name, load_invitation, read_invitation};
use kvs_system::config::Environment;
use kvs_system::data_dir::DataLock;
use kvs_system::text::escaped;
use kvs_system::time::{Clock as _, SystemClock};
use reqwest::Method;
use serde_json::{Value, json};

use super::change::Change;
use super::first_copy::{self, Outcome};
use super::{image, status};
use crate::commands::cluster::originals::Originals;
use crate::commands::cluster::own_node::{Changes, OwnNode};
use crate::commands::cluster::{RESTART_TIMEOUT, until_restarted};

/// In the data directory.
const FILE: &str = "edge.json";

/// Make this machine's store an edge.
///
/// Saves an invitation or an enrolment file, and configures `edge_file` and small caches. The command restarts a
/// running node, and waits for the first copy. Keys outside the mirrored prefixes stay local. Run it on each node of
/// the edge. The node removes the fleet's secret from its copy of an enrolment file once it has enrolled, so delete
/// the file that you have given it.
///
/// A running node first checks that it can reach its hub. A store that was copied or moved gets new secrets, which
/// invalidates its tokens. On a terminal, the command asks before it restarts such a node.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sudo kvs edge join shop-17.edge")]
pub(super) struct Join {
    /// Invitation or enrolment file, or - for standard input
    file: PathBuf,

    /// Name or configuration file of the node [default: config.yaml, the package's service, or the only running node]
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,

    /// Name under which the device enrols [default: its `node_id` or host name, up to the first dot]
    #[arg(long)]
    name: Option<String>,

    /// Apply the invitation's prefixes even if that uploads local keys or leaves writes unsent
    #[arg(long)]
    force: bool,

    /// Keep the default cache sizes, for an edge with a lot of data or many clients
    #[arg(long)]
    keep_caches: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl Join {
    pub(super) async fn run(self, environment: Environment) -> CommandResult {
        let invitation = if self.file == Path::new("-") {
            read_invitation(terminal::invitation_input()?)
                .map_err(|error| format!("cannot use the invitation on standard input: {error}"))
        } else {
            load_invitation(&self.file)
        };
        let mut invitation = invitation.map_err(Failure::new)?;
        invitation.defers_prefixes &= !self.force;
        let node = OwnNode::find_or_create(self.config.as_deref(), environment, Vec::new())?;
        let client = node.client()?;
        let invitation = self.named(invitation, &node, client.as_ref()).await?;
        let saved = node.settings.data_dir.join(FILE);
        let old = load_invitation(node.settings.edge_file.as_ref().unwrap_or(&saved)).ok();
        let status = OptionFuture::from(client.as_ref().map(status::after_contact)).await.flatten();
        let change = Change { old, new: &invitation, status };
        change.check(self.force)?;
        let verdict = image::verdict(&node.settings, &invitation, client.as_ref()).await?;
        // A stopped node may be prepared far from its hub.
        if let Some(client) = node.client_with_timeout(RESTART_TIMEOUT)? {
            // A store proves its name with its secrets.
            let is_known = verdict != Verdict::Renew && change.keeps_name(&node.settings);
            check_stores(&invitation, &client, is_known)
                .await
                .map_err(|reason| Failure::new(format!("{reason}; nothing was changed")))?;
        }
        image::announce(verdict, &node.settings, !self.yes && client.is_some())?;
        let originals = Originals::of(&[&node.config, &saved])?;
        self.configure(&node, &invitation).map_err(|failure| originals.restore(&failure))?;
        let Some(client) = client else {
            let (config, name) = (node.config.display(), format::key(&invitation.name));
            return output::line(if invitation.is_unnamed() {
                format!(
                    "the node of {config} enrols under its `node_id` or host name once it starts"
                )
            } else {
                format!("the node of {config} is the edge {name} once it starts")
            });
        };
        let was_edge = is_edge(&client).await;
        client.restart().await.map_err(|error| originals.restore(&error.into()))?;
        let began = SystemClock.now().0;
        if let Err(failure) = image::until_renewed(verdict, &node.settings).await {
            let outcome = Outcome::Unused(Some(failure.to_string()));
            return conclude(outcome, &client, &originals, was_edge).await;
        }
        let outcome = first_copy::wait(&client, &invitation, began).await;
        let concluded = conclude(outcome, &client, &originals, was_edge).await;
        concluded.map_err(|failure| image::after_renewal(verdict, failure))
    }

    /// A stopped node may be that of an image, so it takes its name only when it starts.
    async fn named(
        &self,
        invitation: Invitation,
        node: &OwnNode,
        running: Option<&Client>,
    ) -> Result<Invitation, Failure> {
        let name = match (&self.name, running) {
            (Some(name), _) if !invitation.is_unnamed() && *name != invitation.name => {
                let name = format::key(&invitation.name);
                return Err(Failure::usage(format!(
                    "this invitation is for {name}; --name needs an enrolment file"
                )));
            }
            _ if !invitation.is_unnamed() => return Ok(invitation),
            (Some(name), _) => name.clone(),
            (None, Some(client)) => match status::known_name(client).await {
                Some(name) => name,
                None => device_name(&node.settings).map_err(Failure::usage)?,
            },
            (None, None) => return Ok(invitation),
        };
        invitation.for_device(&name).map_err(|error| Failure::usage(error.to_string()))
    }

    fn configure(&self, node: &OwnNode, invitation: &Invitation) -> CommandResult {
        let settings = &node.settings;
        if !settings.data_dir.exists() {
            drop(DataLock::take(&settings.data_dir)?);
        }
        let path = std::path::absolute(settings.data_dir.join(FILE))?;
        node.save_secret(&invitation.to_text(), &path)?;
        // Relative, so that a copy of the folder does not use the file of the original.
        let config = std::path::absolute(&node.config)?;
        let near = config.parent().and_then(|folder| path.strip_prefix(folder).ok());
        let mut changes = vec![("edge_file", json!(near.unwrap_or(&path)))];
        if !self.keep_caches && settings.edge_file.is_none() {
            changes.extend(small_caches(settings));
        }
        node.set(&changes)
    }
}

/// For the settings that nobody has changed.
fn small_caches(settings: &Settings) -> Changes {
    let default = Settings::default();
    let small = [
        (settings.block_cache == default.block_cache).then(|| ("block_cache", json!("8MiB"))),
        (settings.write_buffer == default.write_buffer).then(|| ("write_buffer", json!("4MiB"))),
        (settings.digest_leaves == default.digest_leaves).then(|| ("digest_leaves", json!(65_536))),
    ];
    small.into_iter().flatten().collect()
}

async fn check_stores(invitation: &Invitation, own: &Client, is_known: bool) -> Result<(), String> {
    let edges: Vec<Edge> = own.list_route("api/edges").await.map_err(|error| error.to_string())?;
    if edges.iter().any(|edge| edge.name == invitation.name) {
        return Err(
            "this store has invited an edge of this name, and cannot be its own edge".to_owned()
        );
    }
    check_hub(own, HubCheck { invitation: invitation.to_text(), is_known }).await?;
    // Only an edge's own mirror can tell its copies from the keys of clients.
    if is_edge(own).await { Ok(()) } else { check_vacant(invitation, own, &edges).await }
}

async fn is_edge(own: &Client) -> bool {
    status::of(own).await.err().is_none_or(|error| error.status() != Some(404))
}

/// Checks that a store can pull the prefixes. `edges` are its own.
async fn check_vacant(invitation: &Invitation, own: &Client, edges: &[Edge]) -> Result<(), String> {
    for prefix in &invitation.grant.pull {
        let pushes = |edge: &&Edge| edge.push.iter().any(|pushed| overlap(pushed, prefix));
        let reason = if let Some(edge) = edges.iter().find(pushes) {
            format!("the edge {} of this store pushes keys there", edge.name)
        } else if has_keys(own, prefix).await.map_err(|error| error.to_string())? {
            "that would delete the keys that this store has there; move or delete them".to_owned()
        } else {
            continue;
        };
        return Err(format!("{} cannot be pulled, since {reason}", format::key(prefix)));
    }
    Ok(())
}

async fn has_keys(own: &Client, prefix: &str) -> Result<bool, ClientError> {
    let page = PageOptions { limit: Some(1), after: None };
    let mut below = own.ls_recursive(prefix, ListOptions { page, metadata: false });
    Ok(own.head(prefix).await?.is_some() || below.try_next().await?.is_some())
}

async fn check_hub(own: &Client, check: HubCheck) -> Result<(), String> {
    let checked = own.call_route(Method::POST, "api/edge/check", &check).await;
    checked.map_err(|error| Failure::from(error).to_string())?
}

/// Reports the outcome of a join, and takes back one that has had no effect.
async fn conclude(
    outcome: Outcome,
    client: &Client,
    originals: &Originals,
    was_edge: bool,
) -> CommandResult {
    let error = match outcome {
        Outcome::Copied(status) => {
            until_accounts_are_loaded(client).await?;
            if let Some(error) = &status.error {
                output::notice(format_args!("the edge has joined, but {}", escaped(error)));
            }
            return status::print(&status);
        }
        Outcome::Incomplete(status) => {
            until_accounts_are_loaded(client).await?;
            status::print(&status)?;
            return Err(Failure::new(format!(
                "{}; the node stays an edge, and goes on trying until you run `kvs edge leave`",
                escaped(status.error.as_deref().unwrap_or("the first copy is not complete"))
            )));
        }
        Outcome::Unused(error) => error,
    };
    let has_others = client.members().await.is_ok_and(|known| known.members.len() > 1);
    if error.is_none() && was_edge && has_others {
        // The node that runs the mirror decides, so one node has to be the first.
        return Err(Failure::new(
            "this node has the invitation, but the edge does not use it yet; run this on each of its nodes, and check \
             that no variable or option overrides `edge_file`",
        ));
    }
    let failure = Failure::new(match error {
        Some(error) => format!("the node has not reached its hub: {}", escaped(&error)),
        None => "the node does not use the invitation; see its log, and check that no variable or option \
                 overrides `edge_file`"
            .to_owned(),
    });
    let failure = originals.restore_and_restart(&failure, client).await;
    if !was_edge {
        leave_after_restart(client).await.map_err(|_elapsed| {
            Failure::new(format!("{failure}, and then needs `kvs edge leave`"))
        })?;
    }
    until_accounts_are_loaded(client).await?;
    Err(failure)
}

async fn leave(client: &Client) -> Result<EdgeStatus, ClientError> {
    client.call_route(Method::DELETE, "api/edge", &()).await
}

/// Makes a node leave that restarts without an invitation.
async fn leave_after_restart(client: &Client) -> CommandResult {
    until_restarted(async || {
        leave(client).await.err().is_none_or(|error| error.status() == Some(404))
    })
    .await
}

/// Stop mirroring, and keep all keys.
///
/// The pulled prefixes become writable. For a node on this machine, the command also removes `edge_file` from the
/// configuration and restarts the node. Run it on each node of the edge. To remove the edge at the hub, run `kvs user
/// delete NAME` there.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sudo kvs edge leave")]
pub(super) struct Leave {
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Leave {
    pub(super) async fn run(self, environment: Environment) -> CommandResult {
        let client = self.remote.node_client(&environment)?;
        let (status, health) = (status::of(&client).await?, client.health().await?);
        if let Some(warning) = missing_at_hub(&status, health.convergence) {
            output::notice(warning);
        }
        question::confirm(&client, self.yes, "This store stops mirroring. Continue?").await?;
        if let Err(refusal) = leave(&client).await {
            let (Some(409), Some(config)) =
                (refusal.status(), self.remote.local_config(&environment)?)
            else {
                return Err(refusal.into());
            };
            let originals = Originals::of(&[&config])?;
            edit::set(&config, &[("edge_file", Value::Null)])?;
            client.restart().await.map_err(|error| originals.restore(&error.into()))?;
            if let Err(failure) = leave_after_restart(&client).await {
                return Err(originals.restore_and_restart(&failure, &client).await);
            }
            until_accounts_are_loaded(&client).await?;
        }
        output::line(
            "this node has left its hub, and keeps all keys; other nodes of this store mirror until they leave too",
        )
    }
}

/// `None` if the hub has all pushed keys. An edge with an error cannot know that, since the hub may have lost its data.
fn missing_at_hub(status: &EdgeStatus, nodes: Option<Convergence>) -> Option<String> {
    status.in_direction(Direction::Push).next()?;
    let missing = if status.pending_writes > 0 {
        format::counted(status.pending_writes, "write")
    } else if status.error.is_some() {
        "pushed keys, since this edge is not in sync with it".to_owned()
    } else if nodes == Some(Convergence::Converging) {
        "writes of other nodes of this edge, which are not in sync with this one".to_owned()
    } else {
        return None;
    };
    Some(format!("the hub may lack {missing}"))
}
