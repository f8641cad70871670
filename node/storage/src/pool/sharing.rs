//! Whether several users have lately used a node.
//!
//! Short commits and seats keep a busy user from delaying the others, but cost that user throughput. So they apply only
//! while there are others.

use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use foldhash::fast::FixedState;
use kvs_core::audit::Subject;
use kvs_system::time::monotonic;

/// A node stays shared for so long after one user has followed another. People and pipelines write rarely.
const SHARED_FOR: Duration = Duration::from_mins(10);

#[derive(Debug)]
pub struct Sharing {
    started: Instant,
    /// A hash of the last user, or 0.
    last_user: AtomicU64,
    /// In seconds since `started`.
    shared_until: AtomicU64,
}

impl Default for Sharing {
    fn default() -> Self {
        Self { started: monotonic(), last_user: 0.into(), shared_until: 0.into() }
    }
}

impl Sharing {
    /// Counts a request for keys. The admin socket is no user, so a node without authentication is never shared.
    pub fn note(&self, user: Subject) {
        let hash = FixedState::default().hash_one(user) | 1;
        if user != Subject::Socket
            && self.last_user.load(Ordering::Relaxed) != hash
            && self.last_user.swap(hash, Ordering::Relaxed) != 0
        {
            let until = self.started.elapsed() + SHARED_FOR;
            self.shared_until.store(until.as_secs(), Ordering::Relaxed);
        }
    }

    pub fn is_shared(&self) -> bool {
        self.is_shared_after(self.started.elapsed())
    }

    fn is_shared_after(&self, running: Duration) -> bool {
        running.as_secs() < self.shared_until.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::UserId;

    use super::*;

    #[test]
    fn a_node_is_shared_for_a_while_after_a_second_user() {
        let sharing = Sharing::default();
        for user in [Subject::Anonymous, Subject::Socket, Subject::Anonymous] {
            sharing.note(user);
        }
        assert!(!sharing.is_shared());
        sharing.note(Subject::User(UserId::new(uuid::Uuid::nil())));
        assert!(sharing.is_shared() && sharing.is_shared_after(SHARED_FOR / 2));
        assert!(!sharing.is_shared_after(sharing.started.elapsed() + SHARED_FOR));
    }
}
