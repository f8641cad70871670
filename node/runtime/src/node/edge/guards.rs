//! What clients may not do in mirrored prefixes.
//!
//! These are no permissions, and apply to administrators too: the mirror would silently undo their writes.

use kvs_core::account::Name;
use kvs_core::{Key, Prefix};
use kvs_edge::mirror::State;
use kvs_edge::status::{CopyState, Direction, MirroredPrefix};
use kvs_edge::{is_within, overlap};
use thiserror::Error;

use crate::node::Node;

#[derive(Debug, Error)]
pub enum OwnedElsewhere {
    #[error("{prefix} is pulled from the hub {hub}; change it there")]
    Hub { prefix: String, hub: String },
    #[error("{prefix} is pushed by the edge {edge}; change it there")]
    Edge { prefix: String, edge: Name },
    #[error(
        "{prefix} is pushed by the edge {edge} until that has sent its last writes; to give those up, run `kvs edge invite {edge}` with its other prefixes"
    )]
    Draining { prefix: String, edge: Name },
}

/// Missing configuration must not look like empty configuration.
#[derive(Clone, Debug, Error)]
pub enum NotCopied {
    #[error("this edge has no complete copy of {0} yet; `kvs edge status` says why")]
    Incomplete(String),
    /// The keys that are there can be read, and moved away.
    #[error(
        "this edge has no copy of {0}, since its clients have written keys there; on the edge's machine, move or delete them"
    )]
    Occupied(String),
    #[error(
        "this edge no longer pulls {0}, and has not deleted its copies yet; `kvs edge status` says why"
    )]
    Dropped(String),
    /// The keys that are there can be read one by one, and changed.
    #[error(
        "this edge has not received the hub's keys of {0} yet, so it cannot tell which keys exist; `kvs edge status` says why"
    )]
    Awaited(String),
}

impl Node {
    /// Checks that this store decides about the value of a key.
    pub fn check_owns(&self, key: &Key) -> Result<(), OwnedElsewhere> {
        self.check_not_pulled(|prefix| is_within(key.as_str(), prefix))?;
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        for prefix in key.lineage() {
            for user in known.pushers.get(prefix).into_iter().flatten() {
                let directory = self.database.authenticator().directory();
                if let Some(user) = directory.user_by_id(*user, self.database.now()) {
                    let is_granted =
                        known.terms.get(&user.id).is_some_and(|terms| terms.grants_push(prefix));
                    let (prefix, edge) = (prefix.to_owned(), user.name.clone());
                    return Err(if is_granted {
                        OwnedElsewhere::Edge { prefix, edge }
                    } else {
                        OwnedElsewhere::Draining { prefix, edge }
                    });
                }
            }
        }
        Ok(())
    }

    /// Whether copies from a hub or an edge can arrive at or below a key.
    pub fn may_get_copies(&self, key: &Key) -> bool {
        let Some(known) = self.database.edges().read() else { return false };
        let pulled = known.invited().into_iter().flat_map(|grant| &grant.pull);
        let claimed = known.own.iter().flat_map(|own| own.state.claimed()).map(|at| &at.prefix);
        let pushed = known.pushers.iter().filter(|(_, users)| !users.is_empty()).map(|(at, _)| at);
        pulled.chain(claimed).chain(pushed).any(|prefix| overlap(prefix, key.as_str()))
    }

    pub fn check_not_pulled(&self, concerns: impl Fn(&str) -> bool) -> Result<(), OwnedElsewhere> {
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        let Some(state) = known.own.as_ref().map(|own| &own.state) else { return Ok(()) };
        let found = state.claimed().find(|at| concerns(&at.prefix));
        found.map_or(Ok(()), |at| {
            Err(OwnedElsewhere::Hub { prefix: at.prefix.clone(), hub: state.status.hub.join(", ") })
        })
    }

    /// Checks that this store has all keys of the mirrored prefixes that a read concerns. The read stays at or below
    /// `top`, which may be a copied part of a prefix that was widened.
    pub fn check_copied(
        &self,
        top: &str,
        concerns: impl Fn(&str) -> bool,
    ) -> Result<(), NotCopied> {
        self.check_returned(&concerns)?;
        self.check_pulled(top, concerns)
    }

    /// The same for pushed prefixes only.
    pub fn check_returned(&self, concerns: impl Fn(&str) -> bool) -> Result<(), NotCopied> {
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        let awaited = known.awaited().find(|prefix| concerns(prefix));
        awaited.map_or(Ok(()), |prefix| Err(NotCopied::Awaited(prefix.to_owned())))
    }

    fn check_pulled(&self, top: &str, concerns: impl Fn(&str) -> bool) -> Result<(), NotCopied> {
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        let state = known.own.as_ref().map(|own| &own.state);
        let pulled = || state.iter().flat_map(|state| state.status.in_direction(Direction::Pull));
        let invited = || known.invited().into_iter().flat_map(|grant| &grant.pull);
        let is_cache = known.invited().is_some_and(|grant| grant.shared);
        let is_invited = |path: &str| invited().any(|prefix| is_within(path, prefix));
        if is_cache && !is_invited(top) {
            // The mirror cannot follow the invitation while the disk is full.
            let mut claimed = state.iter().flat_map(|state| state.claimed());
            if let Some(at) = claimed.find(|at| concerns(&at.prefix) && !is_invited(&at.prefix)) {
                return Err(NotCopied::Dropped(at.prefix.clone()));
            }
        }
        // Another edge is a store of its own, in which an occupied prefix is complete.
        let has_content = |at| is_copied(at) || !is_cache && is_occupied(at);
        let is_served =
            |prefix: &str| pulled().any(|at| is_within(prefix, &at.prefix) && has_content(at));
        if is_served(top) {
            return Ok(());
        }
        let has_own_keys = |prefix: &str| pulled().any(|at| at.prefix == prefix && is_occupied(at));
        let prefixes = invited().chain(pulled().map(|at| &at.prefix));
        let missing = prefixes.filter(|prefix| concerns(prefix) && !is_served(prefix));
        match missing.min_by_key(|prefix| has_own_keys(prefix)) {
            None => Ok(()),
            Some(prefix) if has_own_keys(prefix) => Err(NotCopied::Occupied(prefix.clone())),
            Some(prefix) => Err(NotCopied::Incomplete(prefix.clone())),
        }
    }

    /// Whether the mirror has written changes of these prefixes that may be only a part of a deployment.
    pub fn may_have_half(&self, prefixes: &[Prefix]) -> bool {
        let Some(known) = self.database.edges().read() else { return false };
        let state = known.own.as_ref().map(|own| &own.state).filter(|state| state.is_partial);
        state.into_iter().flat_map(State::claimed).any(|pulled| {
            prefixes.iter().any(|prefix| match prefix {
                Prefix::Root => true,
                Prefix::Under(key) => overlap(key.as_str(), &pulled.prefix),
            })
        })
    }

    /// Whether this node has a shared invitation. While that is unreadable, the last one counts.
    pub fn is_shared_edge(&self) -> bool {
        let Some(known) = self.database.edges().read() else { return false };
        let was_shared = || known.own.as_ref().is_some_and(|own| own.state.is_shared);
        self.database.settings().edge_file.is_some()
            && known.invited().map_or_else(was_shared, |grant| grant.shared)
    }

    /// Whether this is a cache with nothing to serve yet. It is not ready, so that a rollout with a wrong invitation stops.
    /// Prefixes that are added later do not count, since they reach all machines at once.
    pub fn awaits_first_copy(&self) -> bool {
        // Nodes with seeds, such as those of a `KvsCluster`, are managed by their readiness, which must not need the hub.
        let is_cache = self.database.settings().seed_nodes.is_empty() && self.is_shared_edge();
        is_cache && !self.database.edges().own().is_some_and(|own| own.state.has_copy())
    }
}

fn is_copied(mirrored: &MirroredPrefix) -> bool {
    mirrored.state == CopyState::Copied
}

/// The prefix has an error once the mirror has found the edge's own keys in it.
fn is_occupied(mirrored: &MirroredPrefix) -> bool {
    mirrored.state == CopyState::Occupied && mirrored.error.is_some()
}
