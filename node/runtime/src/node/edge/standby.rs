//! What a node does while another one runs the mirror of its edge: it tests its own way to the hub.
//!
//! A damaged token, a lost route, or a clock by which the hub's certificate is invalid affects only one machine. If that
//! machine runs the mirror, another one must take over. Otherwise, a person should know before it is needed.

use std::time::Duration;

use futures_util::FutureExt;
use kvs_edge::invitation::Invitation;
use kvs_edge::mirror::{Fault, LONGEST_RETRY};
use tokio_util::task::AbortOnDropHandle;

use super::HubConnection;
use crate::database::edges::OwnMirror;

/// The pause between tests. They are repeated only while one of the two nodes fails.
const TEST_INTERVAL: Duration = Duration::from_secs(5);
/// After an outage of the hub, the node that runs the mirror has tried again within this time.
const TAKE_OVER_AFTER: Duration = LONGEST_RETRY.saturating_add(TEST_INTERVAL);

#[derive(Default)]
pub(super) struct Standby {
    test: Option<AbortOnDropHandle<Result<(), String>>>,
    /// The uptime at which the last test ended, and its result.
    last: Option<(Duration, Result<(), String>)>,
    /// Since when the tests of this node have succeeded while the other one is disconnected.
    better_since: Option<Duration>,
}

impl Standby {
    /// Returns whether this node is to take over, or why it could not.
    pub(super) fn check(
        &mut self,
        invitation: &Invitation,
        mirror: &OwnMirror,
        now: Duration,
    ) -> Result<bool, String> {
        if let Some(ended) = self.test.as_mut().and_then(FutureExt::now_or_never) {
            let result = ended.unwrap_or_else(|panic| Err(panic.to_string()));
            self.better_since = result.is_ok().then(|| self.better_since.unwrap_or(now));
            (self.test, self.last) = (None, Some((now, result)));
        }
        self.better_since = self.better_since.filter(|_| mirror.is_disconnected);
        let is_due = self.last.as_ref().is_none_or(|(at, result)| {
            now >= *at + TEST_INTERVAL && (result.is_err() || mirror.is_disconnected)
        });
        if is_due && self.test.is_none() {
            let testing = test(invitation.clone(), mirror.clone());
            self.test =
                Some(AbortOnDropHandle::new(tokio::runtime::Handle::current().spawn(testing)));
        }
        match &self.last {
            Some((_, Err(error))) if mirror.state.status.error.is_none() => Err(format!(
                "another node runs the mirror, and this one could not take over with its invitation: {error}"
            )),
            _ => Ok(self.better_since.is_some_and(|since| now >= since + TAKE_OVER_AFTER)),
        }
    }
}

async fn test(invitation: Invitation, saved: OwnMirror) -> Result<(), String> {
    match HubConnection::test(&invitation, &saved, false).await {
        Err(Fault::Unavailable(error)) => Err(error),
        _ => Ok(()),
    }
}
