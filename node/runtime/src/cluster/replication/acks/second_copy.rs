//! The default for writes: they wait until one other member of this site has them on disk, and succeed either way.
//!
//! A write waits only while a reachable member has not [stalled](super::pace). So a node that is alone or cut off does not
//! wait, and a member that hangs delays only the writes of one second.

use std::sync::Arc;

use kvs_config::Durability;
use kvs_core::engine::Coverage;
use kvs_core::{NodeId, Timestamp};
use tokio::time::Instant;

use super::pace::{LONGEST_WAIT, Pace};
use super::{Acks, Copies};
use crate::database::Database;

impl Acks {
    /// Waits for a second copy of everything that this node has accepted so far, and returns how many nodes of this site
    /// have it on disk. Returns nothing if the site has no other member, or if writes are not meant to wait for any disk.
    pub async fn wait_for_second_copy(self: &Arc<Self>, database: &Database) -> Option<usize> {
        let is_alone = self.engine.latest().coverage.site_members.is_empty();
        if is_alone || matches!(database.settings().durability, Durability::Async) {
            return None;
        }
        // A request that changed nothing, such as a retry, relies on earlier writes.
        let up_to = database.recent_writes().last_accepted();
        if up_to == Timestamp::MIN {
            return None;
        }
        let started = Instant::now();
        let deadline = |coverage: &Coverage| {
            let peers = self.lock();
            let pace_of = |id: &NodeId| peers.get(id).copied().unwrap_or_default().pace;
            end_of_wait(coverage.confirming.iter().map(pace_of), started)
        };
        let confirmed = self.wait_until(database, up_to, Copies::on(2, 0), deadline).await;
        if confirmed.local.is_empty() {
            // A stalled member has caught up only once it has this write too.
            let coverage = self.engine.latest().coverage.clone();
            self.ask_all(database, &coverage, up_to);
        }
        Some(1 + confirmed.local.len())
    }
}

/// When a write stops waiting for the reachable members with these paces.
fn end_of_wait(members: impl Iterator<Item = Pace>, started: Instant) -> Instant {
    let latest = started + LONGEST_WAIT;
    members.map(|pace| pace.stalls_at.unwrap_or(latest)).max().unwrap_or(started).min(latest)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A member that was asked, and a clock that counts milliseconds from then.
    fn asked() -> (Pace, impl Fn(u64) -> Instant) {
        let (mut pace, start) = (Pace::default(), Instant::now());
        pace.note_request(start);
        (pace, move |millis| start + Duration::from_millis(millis))
    }

    /// For how many milliseconds a write waits at most.
    fn wait(members: &[Pace], started: Instant) -> u128 {
        end_of_wait(members.iter().copied(), started).saturating_duration_since(started).as_millis()
    }

    #[test]
    fn a_member_that_hangs_costs_one_wait_and_no_member_costs_none() {
        let (hung, at) = asked();
        assert_eq!(wait(&[], at(0)), 0);
        let waits = [0, 300, 1_000, 60_000].map(|millis| wait(&[hung], at(millis)));
        assert_eq!(waits, [1_000, 700, 0, 0]);
        assert_eq!(wait(&[hung, Pace::default()], at(5_000)), 1_000, "another member may confirm");
    }

    #[test]
    fn a_failed_request_neither_ends_a_wait_nor_begins_a_new_one() {
        let (mut member, at) = asked();
        member.note_reply(false, at(10));
        member.note_request(at(110));
        assert_eq!([200, 1_000].map(|millis| wait(&[member], at(millis))), [800, 0]);
    }

    #[test]
    fn a_stall_ends_with_a_timely_confirmation_or_when_the_member_has_caught_up() {
        let (mut member, at) = asked();
        member.note_reply(true, at(1_000));
        let mut caught_up = member;
        caught_up.note_rest();
        assert_eq!(wait(&[caught_up], at(1_000)), 1_000);

        member.note_request(at(1_000));
        assert_eq!(wait(&[member], at(1_000)), 0, "the confirmation was too late");
        member.note_reply(true, at(1_999));
        member.note_request(at(1_999));
        assert_eq!(wait(&[member], at(1_999)), 1_000);
    }
}
