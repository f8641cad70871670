//! What clients may not do in mirrored prefixes.
//!
//! These are no permissions, and apply to administrators too: the mirror would silently undo their writes.

use kvs_core::account::Name;
use kvs_core::{Format, Key};
use kvs_edge::is_within;
use kvs_edge::status::{CopyState, Direction, MirroredPrefix};
use thiserror::Error;

use crate::node::Node;

#[derive(Debug, Error)]
pub enum OwnedElsewhere {
    #[error("{prefix} is pulled from the hub {hub}; change it there")]
    Hub { prefix: String, hub: String },
    #[error("{prefix} is pushed by the edge {edge}; change it there")]
    Edge { prefix: String, edge: Name },
}

/// Missing configuration must not look like empty configuration.
#[derive(Debug, Error)]
#[error("this edge has no complete copy of {0} yet; `kvs edge status` says why")]
pub struct NotCopied(String);

impl Node {
    /// Checks that this store decides about the value of a key.
    pub fn check_owns(&self, key: &Key) -> Result<(), OwnedElsewhere> {
        self.check_not_pulled(|prefix| is_within(key.as_str(), prefix))?;
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        for prefix in key.lineage() {
            for user in known.pushers.get(prefix).into_iter().flatten() {
                let directory = self.database.authenticator().directory();
                if let Some(user) = directory.user_by_id(*user, self.database.now()) {
                    return Err(OwnedElsewhere::Edge {
                        prefix: prefix.to_owned(),
                        edge: user.name.clone(),
                    });
                }
            }
        }
        Ok(())
    }

    pub fn check_not_pulled(&self, concerns: impl Fn(&str) -> bool) -> Result<(), OwnedElsewhere> {
        let Some(known) = self.database.edges().read() else { return Ok(()) };
        let Some(state) = known.own.as_ref().map(|own| &own.state) else { return Ok(()) };
        let found = state.claimed().find(|at| concerns(&at.prefix));
        found.map_or(Ok(()), |at| {
            Err(OwnedElsewhere::Hub { prefix: at.prefix.clone(), hub: state.status.hub.join(", ") })
        })
    }

    /// Checks that the pulled prefixes which a read concerns were copied once. The read stays at or below `top`, which
    /// may be a copied part of a prefix that was widened.
    pub fn check_copied(
        &self,
        top: &str,
        concerns: impl Fn(&str) -> bool,
    ) -> Result<(), NotCopied> {
        let known = self.database.edges().read();
        let Some(known) = known.filter(|_| self.database.writer().format() >= Format::Four) else {
            return Ok(());
        };
        let pulled =
            || known.own.iter().flat_map(|own| own.state.status.in_direction(Direction::Pull));
        let is_served =
            |prefix: &str| pulled().any(|at| is_within(prefix, &at.prefix) && has_content(at));
        if is_served(top) {
            return Ok(());
        }
        let invited = known.invited.iter().flat_map(|grant| &grant.pull);
        let mut prefixes = invited.chain(pulled().map(|at| &at.prefix));
        let missing = prefixes.find(|prefix| concerns(prefix) && !is_served(prefix));
        missing.map_or(Ok(()), |prefix| Err(NotCopied(prefix.clone())))
    }

    /// Whether this node has a shared invitation. While that is unreadable, the last one counts.
    pub fn is_shared_edge(&self) -> bool {
        let Some(known) = self.database.edges().read() else { return false };
        let was_shared = || known.own.as_ref().is_some_and(|own| own.state.is_shared);
        self.database.settings().edge_file.is_some()
            && known.invited.as_ref().map_or_else(was_shared, |grant| grant.shared)
    }

    /// Whether this is a cache with nothing to serve yet. It is not ready, so that a rollout with a wrong invitation stops.
    /// Prefixes that are added later do not count, since they reach all machines at once.
    pub fn awaits_first_copy(&self) -> bool {
        // Nodes with seeds, such as those of a `KvsCluster`, are managed by their readiness, which must not need the hub.
        let is_cache = self.database.settings().seed_nodes.is_empty() && self.is_shared_edge();
        is_cache && !self.database.edges().own().is_some_and(|own| own.state.has_copy())
    }
}

/// An occupied prefix has an error once the mirror has found the edge's own keys in it.
fn has_content(mirrored: &MirroredPrefix) -> bool {
    mirrored.state == CopyState::Copied
        || mirrored.state == CopyState::Occupied && mirrored.error.is_some()
}
