//! Chooses the slot of a call that this node starts. There is no I/O here.
//!
//! An expired record stays until the purge, which is a day later at the earliest. So calls take turns in a few records,
//! and their number does not depend on how many calls there have been.

use std::collections::HashSet;

use tokio::time::Instant;

use super::{ASKING_TIME, CALLS_PER_USER};

/// The limit of calls lets a user fill these only in [`ASKING_TIME`], so the oldest call has ended by then.
pub(super) const SLOTS_PER_USER: usize = 2 * CALLS_PER_USER as usize;

/// Who has started a call on this node, and the slot that it has.
#[derive(Debug)]
pub(super) struct Occupant {
    pub(super) user: String,
    pub(super) slot: usize,
}

/// The slot of the user's oldest call if the user has enough of them, and otherwise the first free one. `taken` has the
/// start of each call. A call that still asks is never replaced, since an edge starts calls for all users of its hub.
pub(super) fn choose(taken: &[(&Occupant, Instant)], user: &str, now: Instant) -> usize {
    let own = taken.iter().filter(|(occupant, _)| occupant.user == user);
    if own.clone().count() >= SLOTS_PER_USER
        && let Some((oldest, started)) = own.min_by_key(|(_, started)| *started)
        && *started + ASKING_TIME <= now
    {
        return oldest.slot;
    }
    let taken: HashSet<usize> = taken.iter().map(|(occupant, _)| occupant.slot).collect();
    (0..taken.len()).find(|slot| !taken.contains(slot)).unwrap_or(taken.len())
}
