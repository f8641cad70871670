//! Takes the secret of the fleet's enrolment file off a device that has enrolled, and leaves a [`ticket`] in its place.
//!
//! A file outside the data directory may be read-only, or one that other devices still need, and no node can tell. The device
//! then reports that it keeps the file, and the hub ends the file as soon as that device is locked out.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use kvs_edge::invitation::{Invitation, hash_secret};
use kvs_system::draft::{Draft, PRIVATE, Survives};
use kvs_system::log_throttle::LogThrottle;
use kvs_system::task::spawn_blocking;

use crate::database::edges::terms::ticket;
use crate::node::Node;
use crate::node::edge::{load_invitation, renewed_token};

/// `loaded` is the completed content of the file at `path`.
pub(super) async fn exchange_for_ticket(node: &Node, path: &Path, loaded: &Invitation) {
    if fleet_secret(loaded).is_none() {
        return;
    }
    // Only a login under this name and at this hub leaves a token that the device can decrypt.
    let own = node.database.edges().own().filter(|own| !own.is_disconnected);
    if own.and_then(|own| renewed_token(loaded, &own)).is_none() {
        return;
    }
    let (data_dir, target, device) =
        (node.database.settings().data_dir.clone(), path.to_owned(), loaded.clone());
    let replacing = spawn_blocking(move || {
        own_file(&target, &data_dir)?.map_or(Ok(()), |file| replace(&file, &device))
    });
    if let Err(error) = replacing.await.map_err(io::Error::other).flatten() {
        static FAILURES: LogThrottle<()> = LogThrottle::new();
        if let Some(withheld) = FAILURES.admit(()) {
            tracing::warn!(%error, withheld, "cannot remove the secret of the fleet from the enrolment file; trying again");
        }
    }
}

/// [`Report::kept_file`](kvs_edge::message::Report::kept_file).
pub(in crate::node::edge) async fn kept_file(
    node: &Node,
    invitation: &Invitation,
) -> Option<String> {
    let (secret, settings) = (fleet_secret(invitation)?, node.database.settings());
    let (path, data_dir) = (settings.edge_file.clone()?, settings.data_dir.clone());
    let own = spawn_blocking(move || own_file(&path, &data_dir)).await.ok()?.ok()?;
    own.is_none().then(|| hash_secret(secret))
}

fn fleet_secret(invitation: &Invitation) -> Option<&str> {
    invitation.enrolment.as_deref().filter(|secret| !ticket::is_ticket(secret))
}

/// Whether `new` is only the `old` file with a ticket, which is no reason to start the mirror again.
pub(super) fn is_exchanged(old: &Invitation, new: &Invitation) -> bool {
    new.enrolment.as_deref().is_some_and(ticket::is_ticket)
        && *old == Invitation { enrolment: old.enrolment.clone(), ..new.clone() }
}

/// `None` for a file outside the data directory.
fn own_file(path: &Path, data_dir: &Path) -> io::Result<Option<PathBuf>> {
    let path = path.canonicalize()?;
    Ok(path.starts_with(data_dir.canonicalize()?).then_some(path))
}

/// Leaves a file alone that `kvs edge join` has replaced meanwhile.
fn replace(path: &Path, device: &Invitation) -> io::Result<()> {
    let load = || load_invitation(path).map_err(io::Error::other);
    let file = load()?;
    if file.enrolment != device.enrolment || !file.is_unnamed() && file.name != device.name {
        return Ok(());
    }
    let ticket = ticket::of_device(device).ok_or_else(|| io::Error::other("cannot sign"))?;
    let named = file.clone().for_device(&device.name).map_err(io::Error::other)?;
    let draft = Draft::at(&path.with_added_extension("enrolled"), PRIVATE)?;
    draft.file().write_all(Invitation { enrolment: Some(ticket), ..named }.to_text().as_bytes())?;
    // This takes longest, so it comes before the last look at the file.
    draft.file().sync_all()?;
    if load()? == file { draft.publish(path, Survives::New) } else { Ok(()) }
}
