//! Which members are asked to confirm a write.
//!
//! Each confirmation costs a request and a flush. So while writes keep coming, each first asks only as many members as it needs,
//! and the fastest ones. If they take much longer than usual, it asks all. A member that has not confirmed lately is asked in
//! addition, so a rare write asks all at once, and a member that has become faster is noticed.
//!
//! A member *stalls* once it has been asked for [`LONGEST_WAIT`] without a confirmation. The stall ends when the member
//! confirms within that time again, has caught up, or is no longer asked because it is unreachable.

use std::time::Duration;

use kvs_core::NodeId;
use tokio::time::Instant;

use super::RETRY;

/// How long a write waits for a member that it can do without.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// For how long a confirmation tells how fast a member is.
const KNOWN_FOR: Duration = Duration::from_secs(1);
/// A write may wait for the request that is on its way, and then for its own. The third is a margin.
const USUAL_REQUESTS: u32 = 3;
/// Timers are not more precise.
const LEAST_PATIENCE: Duration = Duration::from_millis(2);

/// How long a member takes to confirm.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    /// With the time of the last confirmation.
    usual: Option<(Duration, Instant)>,
    waiting_since: Option<Instant>,
    /// When the member stalls, or has stalled. Nothing while it is not asked.
    pub(super) stalls_at: Option<Instant>,
}

impl Pace {
    pub(super) fn note_request(&mut self, now: Instant) {
        self.waiting_since.get_or_insert(now);
        self.stalls_at.get_or_insert(now + LONGEST_WAIT);
    }

    pub(super) fn note_reply(&mut self, has_confirmed: bool, now: Instant) {
        let took = self.waiting_since.take().filter(|_| has_confirmed).map(|since| now - since);
        let smoothed = |took| self.expected(now).map_or(took, |usual| (usual * 3 + took) / 4);
        self.usual = took.map(|took| (smoothed(took), now));
        if took.is_some_and(|took| took < LONGEST_WAIT) {
            self.stalls_at = None;
        }
    }

    /// The member is not asked any more.
    pub(super) const fn note_rest(&mut self) {
        self.stalls_at = None;
    }

    fn expected(self, now: Instant) -> Option<Duration> {
        let (usual, _) = self.usual.filter(|(_, at)| now - *at < KNOWN_FOR)?;
        Some(self.waiting_since.map_or(usual, |since| usual.max(now - since)))
    }
}

/// Returns the members to ask first for so many confirmations, and how long to wait for them before all are asked.
pub(super) fn first_to_ask(
    members: impl Iterator<Item = (NodeId, Pace)>,
    needed: usize,
    now: Instant,
) -> (impl Iterator<Item = NodeId>, Duration) {
    let mut members: Vec<_> = members.map(|(id, pace)| (pace.expected(now), id)).collect();
    members.sort_unstable();
    let unknown = members.partition_point(|(expected, _)| expected.is_none());
    members.truncate(unknown + needed);
    let slowest = members.last().and_then(|(expected, _)| *expected);
    let patience = slowest.map_or(RETRY, |it| (it * USUAL_REQUESTS).clamp(LEAST_PATIENCE, RETRY));
    (members.into_iter().map(|(_, id)| id), patience)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLI: Duration = Duration::from_millis(1);

    fn after(millis: u32, has_confirmed: bool, now: Instant) -> Pace {
        let mut pace = Pace::default();
        pace.note_request(now - MILLI * millis);
        pace.note_reply(has_confirmed, now);
        pace
    }

    /// The positions of the chosen members, and the patience in milliseconds.
    fn choice(paces: &[Pace], needed: usize, now: Instant) -> (Vec<u8>, u128) {
        let members = (0..).map(|at| NodeId::from_bytes([at; 16])).zip(paces.iter().copied());
        let (chosen, patience) = first_to_ask(members, needed, now);
        (chosen.map(|id| id.as_bytes()[0]).collect(), patience.as_millis())
    }

    #[test]
    fn the_fastest_members_are_asked_and_all_that_have_not_confirmed_lately() {
        let now = Instant::now() + KNOWN_FOR;
        let paces = [after(80, true, now), after(4, true, now), after(1, false, now)];
        assert_eq!(choice(&paces[..2], 1, now), (vec![1], 12));
        assert_eq!(choice(&paces, 1, now), (vec![2, 1], 12));
        assert_eq!(choice(&paces, 2, now), (vec![2, 1, 0], 100));
        assert_eq!(choice(&paces, 1, now + KNOWN_FOR).0, [0, 1, 2]);
    }

    #[test]
    fn a_member_that_hangs_loses_its_place() {
        let now = Instant::now() + KNOWN_FOR;
        let mut paces = [after(1, true, now), after(4, true, now)];
        paces[0].note_request(now);
        assert_eq!(choice(&paces, 1, now + MILLI * 3).0, [0]);
        assert_eq!(choice(&paces, 1, now + MILLI * 5).0, [1]);
    }
}
