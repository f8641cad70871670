//! Releases before 0.4 report the refusal of a link only as a text, which this file translates.

use super::{LinkReport, LinkState};

/// Older nodes look for this advice in an error, so its wording must stay.
pub(crate) const REJOIN: &str = "run `kvs cluster rejoin`";

/// Whether this error of an older node's link ends if its site gives up its store.
pub fn allows_rejoin(error: &str) -> bool {
    error.contains(REJOIN)
}

pub(crate) fn decode(link: &mut LinkReport) {
    // Release 0.2 has the second wording.
    if let LinkState::Down(error) = &link.state
        && (error.contains("rejoin") || error.contains("join again"))
    {
        link.state =
            LinkState::Refused { allows_rejoin: allows_rejoin(error), error: error.clone() };
    }
}

pub(crate) fn encode(link: &mut LinkReport) {
    if let LinkState::Refused { error, .. } = &link.state {
        link.state = LinkState::Down(error.clone());
    }
}
