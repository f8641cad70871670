//! Decides which store is right about a key of a pushed prefix. The first row that fits applies.
//!
//! | the edge has | what happens |
//! | --- | --- |
//! | nothing, and the hub went back (`history.rs`) | the key is deleted at the hub again |
//! | nothing, or a tombstone or copy from before it pushed the prefix | the hub's value returns, since the edge may be an empty replacement |
//! | a version that a client wrote without seeing the hub's value (`spare.rs`) | the hub's value returns |
//! | a version that an unknown push has replaced (`history.rs`) | the hub's value returns; beside a clone, both keep theirs |
//! | a delivered version that was replaced by another owner, or while the edge was down | the hub's value returns |
//! | a version from a backup | the later one wins, by the clocks of both stores |
//! | any other value or tombstone | it is pushed |
//!
//! Clocks decide only where the hub has no receipts. While a node of the edge is away, keys that are later at the hub wait:
//! that node may have pushed them.
//!
//! A pushed value has no version, so no verdict is certain. Whatever loses is therefore listed as a conflict at the edge,
//! unless the winner has seen it. A delivered version that loses was replaced at the hub, and is listed by whoever did that.

use thiserror::Error;

/// What is known of a key whose content differs between the stores. `facts.rs` finds it out.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Facts {
    pub(super) local: Provenance,
    /// The hub has gone back, and has a key again that the edge has had and deleted.
    pub(super) is_revived: bool,
    /// A client has deleted the key, even if that was before the edge joined. No clock can prove that the hub's write is later.
    pub(super) is_deleted: bool,
    /// A client wrote the local version while the edge wrongly showed the key as absent.
    pub(crate) is_blind: bool,
    /// A push that this store does not remember has replaced the local version.
    pub(super) is_replaced_by_fork: bool,
    /// The hub's version is later for any other reason in the table.
    pub(super) is_outdated: bool,
    /// The hub's version may come from another store, and be unknown to the clients of this one.
    pub(super) is_hub_unseen: bool,
    pub(super) has_clone: bool,
    pub(super) is_in_sync: bool,
}

/// Where the edge's version comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provenance {
    /// No client has written the key while the edge owned it.
    Unknown,
    /// The version came from the hub, which has not gone back to an earlier state since.
    Returned,
    /// A client wrote the version, and the hub has had it.
    Delivered,
    Pending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Push { is_conflict: bool },
    Return { is_conflict: bool },
    Wait(Obstacle),
}

/// Why a key has no verdict yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum Obstacle {
    #[error(
        "the hub may have a later version, so it waits until all nodes of this edge are in sync"
    )]
    NotInSync,
    #[error(
        "a second writer, such as a clone of this edge, has changed it at the hub; stop that one, and then write the key \
         again, or restart this edge to take the hub's value"
    )]
    Contested,
}

pub(crate) fn judge(facts: Facts) -> Verdict {
    let push = Verdict::Push { is_conflict: facts.is_hub_unseen };
    let give_way = Verdict::Return {
        is_conflict: facts.local == Provenance::Pending
            || facts.local == Provenance::Unknown && facts.is_deleted,
    };
    let verdict = match facts {
        Facts { local: Provenance::Unknown, is_revived: true, .. } => push,
        Facts { local: Provenance::Unknown, .. } | Facts { is_blind: true, .. } => give_way,
        Facts { is_replaced_by_fork: true, has_clone: true, local, .. }
            if local != Provenance::Returned =>
        {
            Verdict::Wait(Obstacle::Contested)
        }
        Facts { is_replaced_by_fork: true, .. } | Facts { is_outdated: true, .. } => give_way,
        _ => return push,
    };
    if facts.is_in_sync { verdict } else { Verdict::Wait(Obstacle::NotInSync) }
}
