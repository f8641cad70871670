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
        let Some(status) = known.own.as_ref().map(|own| &own.state.status) else { return Ok(()) };
        let mut pulled = status.in_direction(Direction::Pull);
        let found = pulled.find(|at| at.state != CopyState::Occupied && concerns(&at.prefix));
        found.map_or(Ok(()), |at| {
            Err(OwnedElsewhere::Hub { prefix: at.prefix.clone(), hub: status.hub.join(", ") })
        })
    }

    /// Checks that the pulled prefixes which a read concerns were copied once.
    pub fn check_copied(&self, concerns: impl Fn(&str) -> bool) -> Result<(), NotCopied> {
        let known = self.database.edges().read();
        let Some(known) = known.filter(|_| self.database.writer().format() >= Format::Four) else {
            return Ok(());
        };
        let pulled =
            || known.own.iter().flat_map(|own| own.state.status.in_direction(Direction::Pull));
        let is_served =
            |prefix: &str| pulled().any(|at| is_within(prefix, &at.prefix) && has_content(at));
        let mut prefixes = known.invited.iter().chain(pulled().map(|at| &at.prefix));
        let missing = prefixes.find(|prefix| concerns(prefix) && !is_served(prefix));
        missing.map_or(Ok(()), |prefix| Err(NotCopied(prefix.clone())))
    }
}

/// An occupied prefix has an error once the mirror has found the edge's own keys in it.
fn has_content(mirrored: &MirroredPrefix) -> bool {
    mirrored.state == CopyState::Copied
        || mirrored.state == CopyState::Occupied && mirrored.error.is_some()
}
