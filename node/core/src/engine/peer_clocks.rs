//! What the wall clocks of peers show. The driver passes that to the [`Timekeeper`](crate::timekeeper::Timekeeper).

use std::time::Duration;

use super::{Engine, Now, Peer, Phase};
use crate::clock::{Timestamp, UnixMillis};
use crate::timekeeper::{self, OtherClocks, PeerClock, Reach};

#[derive(Clone, Copy, Debug)]
pub(super) struct ClockEstimate {
    /// The reading in the last message.
    sent: UnixMillis,
    /// What the clock showed when that message arrived.
    showed: UnixMillis,
    heard_at: Duration,
}

impl ClockEstimate {
    fn shows(self, uptime: Duration) -> UnixMillis {
        self.showed.after(uptime.saturating_sub(self.heard_at))
    }
}

impl Peer {
    pub(super) const fn record_clock(&mut self, wall: UnixMillis, now: Now) {
        self.clock = Some(ClockEstimate { sent: wall, showed: wall, heard_at: now.uptime });
    }

    /// A frame that has waited on a slow link shows an earlier time, which could outvote a correct clock. So unless the
    /// peer's clock was set back, the estimate falls only as fast as clocks drift, or as they are slewed if the log is idle.
    pub(super) fn record_frame_clock(&mut self, wall: UnixMillis, is_idle: bool, now: Now) {
        let least = self.clock.filter(|known| known.sent <= wall).map(|known| {
            // In whole units of uptime, so that nothing is rounded away between frequent frames.
            let seconds = now.uptime.as_secs().saturating_sub(known.heard_at.as_secs());
            let fall = Duration::from_millis(seconds * if is_idle { 100 } else { 1 });
            known.showed.after(now.uptime).before(known.heard_at).before(fall)
        });
        let showed = wall.max(least.unwrap_or_default());
        self.clock = Some(ClockEstimate { sent: wall, showed, heard_at: now.uptime });
    }

    /// The uptime at which the peer's clock showed this time, if that was since the start. A small offset is ignored, since
    /// it may be the delay of the network.
    pub(super) fn uptime_at(
        &self,
        wall: UnixMillis,
        now: Now,
        max_clock_drift: Duration,
    ) -> Option<Duration> {
        let tolerance = timekeeper::tolerance(max_clock_drift);
        let shows = self.clock.map(|known| known.shows(now.uptime));
        let shows = shows
            .filter(|shows| timekeeper::distance(*shows, now.wall) > tolerance)
            .unwrap_or(now.wall);
        now.uptime.checked_sub(shows.since(wall)).filter(|_| wall.since(shows) <= tolerance)
    }

    /// How far the peer's clock is ahead of this machine's, in milliseconds.
    pub(super) fn clock_offset(&self, now: Now) -> Option<i64> {
        Some(timekeeper::offset(self.clock?.shows(now.uptime), now.wall))
    }
}

impl Engine {
    pub fn other_clocks(&self, uptime: Duration) -> OtherClocks {
        let clock = |peer: &Peer| {
            let known = peer.clock.filter(|_| peer.was_accepted)?;
            let age = uptime.saturating_sub(known.heard_at);
            Some(PeerClock { shows: known.shows(uptime), age, is_remote: peer.link.is_some() })
        };
        OtherClocks {
            peers: self.peers.values().filter_map(clock).collect(),
            has_other_members: !self.is_only_member(),
            has_other_sites: self.members.has_several_sites(),
            reach: match (self.phase(), self.coverage.links.is_empty()) {
                (Phase::Serving, true) => Reach::OwnSite,
                (Phase::Serving, false) => Reach::OtherSites,
                _ => Reach::Unknown,
            },
        }
    }

    /// How far this machine's clock is ahead of the node's time or, if nothing corrects it, of the median of its site.
    pub(super) fn clock_ahead(&self, now: Now) -> i64 {
        if now.wall != now.time {
            return timekeeper::offset(now.wall, now.time);
        }
        let local = self.peers.values().filter(|peer| peer.link.is_none());
        let mut offsets: Vec<i64> =
            local.filter_map(|peer| peer.clock_offset(now)).chain([0]).collect();
        offsets.sort_unstable();
        offsets[(offsets.len() - 1) / 2].saturating_neg()
    }

    pub(super) fn note_clock_comparison(&mut self) {
        self.has_compared_clock = self.has_compared_clock
            || self.is_only_member()
            || self.peers.values().any(|peer| peer.hello.is_some());
    }

    /// The present as a timestamp. Only clients need one before the clock was compared with that of a peer.
    pub(super) fn compared_timestamp(&self, now: Now) -> Timestamp {
        if self.has_compared_clock { Timestamp::at(now.timestamp) } else { Timestamp::MIN }
    }
}
