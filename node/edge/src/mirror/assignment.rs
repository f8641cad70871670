//! Follows the prefixes that the hub assigns. Two changes wait, since only a person at the edge may allow them:
//!
//! - A prefix is not pushed while it has keys that were local.
//! - A prefix stays pushed while it has writes that the hub lacks.
//!
//! That person allows both with `kvs edge join --force`, or with an invitation for which the prefixes were named.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_types::{Timestamp, UnixMillis};
use serde::{Deserialize, Serialize};

use super::{Backoff, Fault, Host, LONGEST_RETRY, Mirror, State};
use crate::invitation::{Grant, Invitation, MAX_PREFIXES};
use crate::message::Assignment;
use crate::status::{Direction, MirroredPrefix};
use crate::{is_within, overlap};

/// A move to another group takes two commands, which then cause one comparison.
const AFTER_NEW_GROUPS: Duration = Duration::from_secs(10);

/// The prefixes of an edge, by where they come from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grants {
    /// Those of the last invitation, and its revision.
    invited: (Grant, u64),
    /// Those in force, unless they are the invitation's.
    followed: Option<Grant>,
    /// Those of the hub, while they differ from these.
    assigned: Option<Grant>,
    /// [`Assignment::stamp`], or 0 before the first.
    pub(super) stamp: u32,
    visibility: u32,
}

/// An assignment that is not in force yet.
#[derive(Debug, Default)]
pub(super) struct Transition {
    /// Earlier writes must reach the hub. Waiting for later ones too might never end.
    began: Option<UnixMillis>,
    retry: Backoff,
    obstacles: Vec<String>,
    /// Whether one of them lasts until a person acts.
    pub(super) needs_person: bool,
}

impl Transition {
    /// It names all obstacles, since the advice overrides all.
    pub(super) fn problem(&self, name: &str) -> Option<String> {
        let advice = format!(
            "to apply the change anyway, run `kvs edge join --force` with the output of `kvs edge invite {name}`"
        );
        let parts: Vec<String> =
            self.obstacles.iter().cloned().chain(self.needs_person.then_some(advice)).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl Grants {
    fn in_force(&self) -> &Grant {
        self.followed.as_ref().unwrap_or(&self.invited.0)
    }
}

impl State {
    /// Takes over the prefixes of an invitation if it is new. All copies must be dated before `now`, and no later write.
    pub fn follow(&mut self, invitation: &Invitation, now: UnixMillis) {
        let is_new = self.is_new(invitation);
        self.status.name.clone_from(&invitation.name);
        self.status.hub.clone_from(&invitation.hub);
        self.status.invitation = invitation.stamp();
        if !is_new {
            return self.change_prefixes(&self.grants.in_force().clone(), now);
        }
        let invited = (invitation.grant.clone(), invitation.revision);
        self.grants = Grants { invited, ..Grants::default() };
        self.forget_pushed();
        self.change_prefixes(&invitation.grant, now);
        self.forget_pushed();
        self.expect_keys_in(&invitation.filled, now);
    }

    /// An enrolment file or an earlier invitation knows less than an edge that has been in contact.
    fn is_new(&self, invitation: &Invitation) -> bool {
        let (grant, revision) = &self.grants.invited;
        let is_assigned = self.contact.is_some()
            && *grant != Grant::default()
            && self.status.name == invitation.name;
        let is_stale = invitation.defers_prefixes
            || invitation.enrolment.is_some()
            || self.grants.stamp != 0 && (1..*revision).contains(&invitation.revision);
        !(is_assigned && is_stale)
            && (invitation.grant != *grant || invitation.revision > *revision)
    }

    /// The prefixes that a node with this invitation mirrors.
    pub fn grant<'a>(&'a self, invitation: &'a Invitation) -> &'a Grant {
        if self.is_new(invitation) { &invitation.grant } else { self.grants.in_force() }
    }
}

impl<H: Host> Mirror<H> {
    pub(super) fn receive(&mut self, assignment: Assignment) {
        let grants = &mut self.state.grants;
        // A shared edge deletes what it no longer pulls, so only an invitation changes the kind of an edge.
        let is_usable =
            |grant: &Grant| grant.check().is_ok() && grant.shared == grants.invited.0.shared;
        grants.assigned = Some(assignment.grant).filter(is_usable);
        grants.stamp = assignment.stamp;
        self.transition = Transition::default();
        let earlier = std::mem::replace(&mut grants.visibility, assignment.visibility);
        // A mirror without a cursor compares anyway.
        if earlier != grants.visibility && self.hub_cursor.is_some() {
            self.phases
                .iter_mut()
                .for_each(|phase| phase.compare_within(AFTER_NEW_GROUPS, &mut self.host));
        }
    }

    /// The uptime of the next attempt.
    pub(super) fn transition_due(&self) -> Option<Duration> {
        self.state.grants.assigned.as_ref().map(|_| self.transition.retry.due)
    }

    pub(super) async fn follow_assignment(&mut self) -> Result<(), Fault> {
        let is_due = self.transition.retry.due <= self.host.uptime();
        let Some(assigned) = self.state.grants.assigned.clone().filter(|_| is_due) else {
            return Ok(());
        };
        self.transition.retry.increase(LONGEST_RETRY, &mut self.host);
        let now = self.host.separate().await?;
        (self.transition.obstacles, self.transition.needs_person) = (Vec::new(), false);
        let (held, released) = self.release(&assigned, now).await?;
        let next = self.admit(&assigned, held).await?;
        if next != *self.state.grants.in_force() {
            self.switch_to(&next, released, now).await?;
        }
        if next == assigned {
            self.state.grants.assigned = None;
        }
        Ok(())
    }

    /// Divides the pushed prefixes that end into those that are held, and the others, each with the time up to which the
    /// hub has its writes.
    async fn release(
        &mut self,
        assigned: &Grant,
        now: UnixMillis,
    ) -> Result<(Vec<String>, Vec<(String, UnixMillis)>), Fault> {
        let began = *self.transition.began.get_or_insert(now);
        let (mut held, mut released) = (Vec::new(), Vec::new());
        for MirroredPrefix { prefix, since, .. } in
            self.state.status.in_direction(Direction::Push).cloned()
        {
            if assigned.push.iter().any(|new| is_within(&prefix, new)) {
                continue;
            }
            let delivered =
                Some(self.state.delivered_up_to).filter(|up_to| up_to.millis().0 >= since);
            let delivered = delivered.unwrap_or(Timestamp::MIN);
            if self.host.is_in_sync() && !self.host.has_changed(&prefix, delivered).await? {
                released.push((prefix, now));
            } else if delivered >= Timestamp::at(began) {
                released.push((prefix, delivered.millis().min(now)));
            } else {
                self.transition.obstacles.push(self.why_held(&prefix));
                self.transition.needs_person |= self.followed(&prefix).is_none();
                held.push(prefix);
            }
        }
        Ok((held, released))
    }

    fn why_held(&self, prefix: &str) -> String {
        if self.followed(prefix).is_some() {
            let cause = self.state.status.problem().map(|problem| format!("; {problem}"));
            let cause = cause.unwrap_or_default();
            return format!("{prefix} stays pushed until the hub has its last writes{cause}");
        }
        let name = &self.state.status.name;
        format!(
            "{prefix} is no longer assigned, but the hub may lack writes there; to send them, run `kvs edge update \
             {name} --remove {prefix} --add-push {prefix}` at the hub"
        )
    }

    /// As much of the assignment as can be followed beside the `held` prefixes.
    async fn admit(&mut self, assigned: &Grant, held: Vec<String>) -> Result<Grant, Fault> {
        let old = self.state.grants.in_force().clone();
        let mut next = Grant { pull: Vec::new(), push: held, shared: assigned.shared };
        let fits = |next: &Grant, prefix: &str| !next.prefixes().any(|at| overlap(at, prefix));
        for prefix in &assigned.push {
            let is_pushed = old.push.iter().any(|old| is_within(prefix, old));
            if !is_pushed && let Some(obstacle) = self.why_not_pushed(prefix).await? {
                self.transition.obstacles.push(obstacle);
                self.transition.needs_person |= self.host.is_in_sync();
                next.push.extend(old.push.iter().filter(|old| is_within(old, prefix)).cloned());
            } else if fits(&next, prefix) {
                next.push.push(prefix.clone());
            }
        }
        for prefix in &assigned.pull {
            if fits(&next, prefix) {
                next.pull.push(prefix.clone());
            } else {
                next.pull.extend(old.pull.iter().filter(|old| is_within(old, prefix)).cloned());
            }
        }
        Ok(if next.prefixes().count() > MAX_PREFIXES { old } else { next })
    }

    async fn why_not_pushed(&mut self, prefix: &str) -> Result<Option<String>, Fault> {
        if !self.host.is_in_sync() {
            return Ok(Some(format!("{prefix} is pushed once all nodes of this edge are in sync")));
        }
        Ok(self.has_own_keys(prefix).await?.then(|| {
            format!(
                "{prefix} is not pushed, since that would upload keys that are local to this edge; move or delete them"
            )
        }))
    }

    async fn switch_to(
        &mut self,
        grant: &Grant,
        released: Vec<(String, UnixMillis)>,
        now: UnixMillis,
    ) -> Result<(), Fault> {
        let mut next = self.state.clone();
        for (prefix, until) in released {
            next.remember(prefix, until);
        }
        next.change_prefixes(grant, now);
        next.grants.followed = Some(grant.clone());
        if next.has_new_pushed_prefix() {
            next.mark_all_pending();
        }
        self.host.write(&next, Vec::new()).await?;
        let old = std::mem::replace(&mut self.state, next).status.prefixes;
        // The prefixes that stay need no new comparison.
        let mut kept: BTreeMap<_, _> = (old.into_iter().zip(self.phases.drain(..)))
            .filter(|(_, phase)| phase.is_followed())
            .map(|(at, phase)| ((at.prefix, at.direction == Direction::Push), phase))
            .collect();
        for at in &self.state.status.prefixes {
            let phase = kept.remove(&(at.prefix.clone(), at.direction == Direction::Push));
            self.phases.push(phase.unwrap_or_default());
        }
        self.refused.retain(|key, _| self.state.is_pushed(key));
        self.eviction = None;
        self.report_soon();
        Ok(())
    }
}
