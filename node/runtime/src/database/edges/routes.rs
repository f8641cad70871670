//! The routes that an edge has received from its hub.

use kvs_edge::fleet::Route;
use kvs_edge::invitation::Invitation;
use serde::{Deserialize, Serialize};

/// Each route has its revision. An invitation replaces the routes from before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routes {
    /// The last one on which the edge has reached its hub.
    pub working: Option<(Route, u64)>,
    /// A later one on which it has not.
    pub assigned: Option<(Route, u64)>,
    /// Why that one failed.
    pub problem: Option<String>,
}

impl Routes {
    pub fn apply(&self, invitation: Invitation) -> Invitation {
        match &self.working {
            Some((route, revision)) if *revision > invitation.revision => {
                invitation.with_route(route)
            }
            _ => invitation,
        }
    }

    /// That of the route in use.
    pub fn revision(&self, invitation: &Invitation) -> u64 {
        self.working.as_ref().map_or(0, |(_, revision)| *revision).max(invitation.revision)
    }

    /// The route that the edge has yet to move to.
    pub fn pending(&self, invitation: &Invitation) -> Option<&(Route, u64)> {
        self.assigned.as_ref().filter(|(_, revision)| *revision > invitation.revision)
    }
}
