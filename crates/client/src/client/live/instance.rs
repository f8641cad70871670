//! How a subscriber answers roll calls. It does nothing between them.

use std::collections::VecDeque;

use tokio::time::Instant;

use super::follower::{Follower, Holder};
use super::millis;
use super::replica::Freshness;
use crate::client::settings::variable;
use crate::{Follow, Instance, InstanceState, RefusalReason, RollCallAnswer};

/// The ids of calls that are remembered. Each new stream repeats those of the last ten seconds.
const REMEMBERED_CALLS: usize = 256;

/// What the owner of a subscriber has done with its last values.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Acceptance {
    #[default]
    Pending,
    Accepted,
    /// With the path of the invalid field, if there is one.
    Refused(RefusalReason, Option<String>),
}

#[derive(Debug)]
pub(super) struct Respondent {
    started: Instant,
    heard: VecDeque<String>,
}

impl Default for Respondent {
    fn default() -> Self {
        Self { started: Instant::now(), heard: VecDeque::new() }
    }
}

impl<H: Holder> Follower<H> {
    /// `current_at` is when the values in use were last known to be current.
    pub(super) fn instance(
        &self,
        stream: &Follow,
        acceptance: Acceptance,
        current_at: Option<u64>,
    ) -> Instance {
        let (prefixes, freshness) = self
            .holder
            .inspect(|replica| (replica.selection().changes().shortened(), replica.freshness));
        let is_current = freshness == Some(Freshness::Current) && stream.cut_off().is_none();
        let (state, reason, path) = match acceptance {
            // What it has refused may be about to change.
            _ if self.has_load_ahead() => (InstanceState::Busy, None, None),
            Acceptance::Refused(reason, path) => (InstanceState::Refusing, Some(reason), path),
            Acceptance::Accepted if is_current => (InstanceState::Running, None, None),
            Acceptance::Accepted | Acceptance::Pending => (InstanceState::Busy, None, None),
        };
        let uptime = self.respondent.as_ref().map_or(0, |it| millis(it.started.elapsed()));
        let age = current_at.map(|at| super::now().saturating_sub(at));
        Instance { name: name(), prefixes, uptime, age, state, reason, path, user: None }
    }

    /// Answers the calls that the last step has received, without waiting for the node.
    #[expect(
        clippy::disallowed_methods,
        reason = "applications do not have the tracker of the node"
    )]
    pub(super) fn answer_calls(
        &mut self,
        stream: &mut Follow,
        describe: impl Fn(&Self, &Follow) -> Vec<Instance>,
    ) {
        for id in stream.take_calls() {
            let (Some(Respondent { heard, .. }), Some(node)) =
                (&mut self.respondent, stream.client())
            else {
                return;
            };
            if heard.contains(&id) {
                continue;
            }
            heard.push_front(id.clone());
            heard.truncate(REMEMBERED_CALLS);
            let answer = RollCallAnswer { call: Some(id), instances: describe(self, stream) };
            tokio::spawn(async move { node.answer_roll_call(&answer).await });
        }
    }
}

pub(super) fn name() -> String {
    variable("KVS_INSTANCE")
        .unwrap_or_else(|| hostname::get().unwrap_or_default().to_string_lossy().into_owned())
}
