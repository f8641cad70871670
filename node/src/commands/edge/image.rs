//! What `kvs edge join` reports about a store that is a copy. The node itself changes it, at its next start.

use kvs_cli::{CommandResult, Failure, output, question};
use kvs_client::Client;
use kvs_config::Settings;
use kvs_edge::invitation::Invitation;
use kvs_edge::status::Edge;
use kvs_runtime::backup::image::{self, ImageError, Ties, Verdict};
use kvs_storage::store::{RocksOptions, RocksStore};
use kvs_system::data_dir::DataLock;
use kvs_system::time::{Clock as _, SystemClock};

use super::status;
use crate::commands::cluster::until_restarted;

/// Fails if the node would refuse to start as an edge. `client` is that of a running node.
pub(super) async fn verdict(
    settings: &Settings,
    invitation: &Invitation,
    client: Option<&Client>,
) -> Result<Verdict, Failure> {
    let verdict = match (image::is_noted_as_copy(&settings.data_dir), client) {
        (Some(false), _) | (None, Some(_)) => Verdict::Keep,
        (Some(true), Some(client)) => ties(client).await?.verdict(settings, Some(invitation)),
        (_, None) => of_stopped(settings, invitation).unwrap_or(Verdict::Keep),
    };
    if verdict == Verdict::Refuse {
        return Err(ImageError::HasEdges(settings.data_dir.clone()).into());
    }
    Ok(verdict)
}

/// Reports what the next start does. Without a terminal it asks nothing, since scripts join the devices of an image.
pub(super) fn announce(verdict: Verdict, settings: &Settings, may_ask: bool) -> CommandResult {
    match verdict {
        Verdict::Warn => output::notice(image::STILL_SHARED),
        Verdict::Renew => {
            output::notice(format_args!(
                "this store is a copy, as from a disk image, and becomes a store of its own at its next start: it \
                 keeps its keys and users, but its tokens become invalid; {}",
                image::if_moved(&settings.data_dir)
            ));
            let question = "Restart the node, and end all its tokens?";
            if may_ask && question::ask_here(settings, question) == Some(false) {
                return Err(Failure::new("nothing was changed"));
            }
        }
        Verdict::Keep | Verdict::Refuse => {}
    }
    Ok(())
}

/// Completes a failure after the verdict was carried out, which the former settings do not take back.
pub(super) fn after_renewal(verdict: Verdict, failure: Failure) -> Failure {
    if verdict != Verdict::Renew {
        return failure;
    }
    Failure::new(format!("{failure}; its earlier tokens stay invalid"))
}

/// Waits until a restarting node has carried out the verdict.
pub(super) async fn until_renewed(verdict: Verdict, settings: &Settings) -> CommandResult {
    if verdict != Verdict::Renew {
        return Ok(());
    }
    let data_dir = &settings.data_dir;
    let has_token = || !settings.auth_enabled || !data_dir.join(image::ROOT_TOKEN_DUE).exists();
    until_restarted(async || image::is_noted_as_copy(data_dir) == Some(false) && has_token())
        .await?;
    output::notice(image::RENEWED);
    Ok(())
}

async fn ties(client: &Client) -> Result<Ties, Failure> {
    let edges: Vec<Edge> = client.list_route("api/edges").await?;
    Ok(Ties {
        name: status::known_name(client).await,
        has_other_members: client.members().await?.members.len() > 1,
        has_edges: edges.iter().any(|edge| edge.last_contact.is_some()),
    })
}

/// `None` if there is no store, or if it cannot be read, which its start reports.
fn of_stopped(settings: &Settings, invitation: &Invitation) -> Option<Verdict> {
    let data_dir = Some(&settings.data_dir).filter(|dir| RocksStore::is_in(dir))?;
    let _lock = DataLock::take(data_dir).ok()?;
    let store = RocksStore::open(data_dir, &RocksOptions::SMALL).ok()?;
    image::verdict(&store, settings, Some(invitation), SystemClock.now()).ok()
}
