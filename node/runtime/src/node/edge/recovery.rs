//! Finds the copies in a store whose mirror was run by a release that kept no former prefixes.
//!
//! Such a release took its own copies for the keys of clients when a prefix was widened, and stopped pulling it. Only the
//! audit log shows who wrote a version. A value that it does not have counts as a client's, and so is never deleted.

use std::collections::HashSet;
use std::sync::Arc;

use kvs_core::audit::{Event, Subject};
use kvs_core::{Head, Key, Prefix, VersionId};
use kvs_edge::mirror::{FoundCopies, State};
use kvs_edge::status::CopyState;
use kvs_storage::audit_log::LogReader;
use kvs_storage::caller::Caller;
use kvs_storage::records::View;
use kvs_storage::store::StoreError;

use crate::node::Node;

/// `None` if the state has its former prefixes already, or if the store cannot be read.
pub(super) async fn find_copies(
    node: &Arc<Node>,
    state: &State,
    is_shared: bool,
) -> Option<FoundCopies> {
    if state.knows_former {
        return None;
    }
    let areas: Vec<Prefix> = if is_shared && !state.status.prefixes.is_empty() {
        vec![Prefix::Root]
    } else {
        // Other edges keep the keys of dropped prefixes, and may have much data of their own.
        let occupied = state.status.prefixes.iter().filter(|at| at.state == CopyState::Occupied);
        occupied.filter_map(|at| Key::client(&at.prefix).ok()).map(Prefix::Under).collect()
    };
    let (state, data_dir) = (state.clone(), node.database.settings().data_dir.clone());
    let find = move |view: &View<'_>| -> Result<FoundCopies, StoreError> {
        let (log, mut found) = (LogReader::open(view.read, &data_dir)?, FoundCopies::default());
        areas.iter().try_for_each(|area| find_in(view, &log, &state, area, &mut found))?;
        Ok(found)
    };
    let found = node.database.view(&Caller::local_admin(), find).await;
    found.inspect_err(|error| tracing::warn!(%error, "cannot look for earlier copies")).ok()
}

fn find_in(
    view: &View<'_>,
    log: &LogReader<'_>,
    state: &State,
    area: &Prefix,
    found: &mut FoundCopies,
) -> Result<(), StoreError> {
    let mut own = HashSet::new();
    visit_unclaimed(view, state, area, |_, head| {
        own.insert(head.uuid);
    })?;
    remove_writes_of_mirror(&mut own, log);

    let mut mixed = HashSet::new();
    visit_unclaimed(view, state, area, |key, head| {
        // The mirror also writes the pushed keys that return from the hub, but without a lineage.
        if own.contains(&head.uuid) || head.lineage.is_none() {
            mixed.extend(key.lineage().map(str::to_owned));
        }
    })?;

    visit_unclaimed(view, state, area, |key, _| {
        let is_pure = |path: &&str| path.len() >= area.as_str().len() && !mixed.contains(*path);
        if let Some(pure) = key.lineage().take_while(is_pure).last() {
            found.add(state, key.as_str(), pure);
        }
    })
}

fn visit_unclaimed(
    view: &View<'_>,
    state: &State,
    area: &Prefix,
    mut visit: impl FnMut(&Key, &Head),
) -> Result<(), StoreError> {
    view.visit_heads(area, |key, head| {
        if !state.is_claimed(key.as_str()) {
            visit(key, head);
        }
    })
}

/// The mirror is the only part of a node that writes the values of clients in the node's name.
fn remove_writes_of_mirror(versions: &mut HashSet<VersionId>, log: &LogReader<'_>) {
    let mut unexplained = versions.len();
    for sequence in (log.deleted()..log.sizes().size).rev() {
        if unexplained == 0 {
            return;
        }
        // A missing or damaged entry proves nothing.
        if let Ok(Some(entry)) = log.entry(sequence)
            && let Event::Write(version) = entry.event
            && versions.contains(&version)
        {
            unexplained -= 1;
            if entry.subject == Subject::Node {
                versions.remove(&version);
            }
        }
    }
}
