//! What a command has done with the last values, for the roll calls that its follower answers meanwhile.

use std::sync::{Arc, Mutex, PoisonError};

use kvs_client::{Acceptance, RefusalReason};

#[derive(Clone, Debug, Default)]
pub(crate) struct SharedAcceptance(Arc<Mutex<Acceptance>>);

impl SharedAcceptance {
    pub(crate) fn get(&self) -> Acceptance {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Notes that there are new values.
    pub(crate) fn begin(&self) {
        self.set(Acceptance::Pending);
    }

    pub(crate) fn finish(&self, refusal: Option<RefusalReason>) {
        self.set(refusal.map_or(Acceptance::Accepted, |reason| Acceptance::Refused(reason, None)));
    }

    fn set(&self, acceptance: Acceptance) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = acceptance;
    }
}
