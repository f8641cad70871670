//! Takes the secret of the fleet's enrolment file off a device that has enrolled, and leaves a [`ticket`] in its place.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use kvs_edge::invitation::Invitation;
use kvs_system::draft::{Draft, PRIVATE, Survives};
use kvs_system::log_throttle::LogThrottle;

use crate::database::edges::terms::ticket;
use crate::node::Node;
use crate::node::edge::{load_invitation, renewed_token};

/// `loaded` is the completed content of the file at `path`. Returns whether a later call can be of use.
pub(super) async fn exchange_for_ticket(node: &Node, path: &Path, loaded: &Invitation) -> bool {
    if loaded.enrolment.as_deref().is_none_or(ticket::is_ticket) {
        return true;
    }
    // Only a login under this name and at this hub leaves a token that the device can decrypt.
    let own = node.database.edges().own().filter(|own| !own.is_disconnected);
    if own.and_then(|own| renewed_token(loaded, &own)).is_none() {
        return true;
    }
    let (data_dir, target, device) =
        (node.database.settings().data_dir.clone(), path.to_owned(), loaded.clone());
    let replacing = kvs_system::task::spawn_blocking(move || {
        own_file(&target, &data_dir)?.map(|file| replace(&file, &device)).transpose()
    });
    match replacing.await.map_err(io::Error::other).flatten() {
        Ok(Some(())) => {}
        Ok(None) => {
            tracing::warn!(
                path = %path.display(),
                "this device has enrolled, but its enrolment file is outside the data directory, and so keeps the \
                 secret of the fleet: run `kvs edge join` with that file, and then delete it"
            );
            return false;
        }
        Err(error) => {
            static FAILURES: LogThrottle<()> = LogThrottle::new();
            if let Some(withheld) = FAILURES.admit(()) {
                tracing::warn!(%error, withheld, "cannot remove the secret of the fleet from the enrolment file; trying again");
            }
        }
    }
    true
}

/// Whether `new` is only the `old` file with a ticket, which is no reason to start the mirror again.
pub(super) fn is_exchanged(old: &Invitation, new: &Invitation) -> bool {
    new.enrolment.as_deref().is_some_and(ticket::is_ticket)
        && *old == Invitation { enrolment: old.enrolment.clone(), ..new.clone() }
}

/// `None` for a file outside the data directory, which other devices may need.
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
