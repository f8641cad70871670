//! The clocks of other machines, and how they outvote a wrong one.
//!
//! Nodes send what their wall clocks show, and never their corrected time: an error would otherwise confirm itself. Only
//! the nodes of one site vote, since a site often has one source of time, which must not overrule that of another.

use std::time::Duration;

use super::{EARLIEST, LEAP, Reading, RunningClock, distance, offset};
use crate::clock::UnixMillis;

/// Peers send their clock every second. One that was not heard for this long has no vote.
const SILENT: Duration = Duration::from_secs(10);
/// After a suspension, messages from before it arrive for up to this long.
const BUFFERED: Duration = Duration::from_secs(2);
/// A correction does not follow smaller changes, which are delays of the network.
const JITTER_MILLIS: u64 = 1_000;

/// What a node knows about the clocks of the other members. The default is that of a store with one node.
#[derive(Clone, Debug, Default)]
pub struct OtherClocks {
    pub peers: Vec<PeerClock>,
    pub has_other_members: bool,
    pub has_other_sites: bool,
    pub reach: Reach,
}

/// Which clocks can still have a say, besides those that a node hears.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The node is still looking for the other members, and accepts no writes.
    Unknown,
    /// A gateway hears them, and passes its verdict on with its timestamps.
    OtherSites,
    #[default]
    OwnSite,
}

#[derive(Clone, Copy, Debug)]
pub struct PeerClock {
    pub shows: UnixMillis,
    /// The time since it was last heard.
    pub age: Duration,
    pub is_remote: bool,
}

#[derive(Clone, Copy, Debug)]
struct Witness {
    clock: RunningClock,
    heard_at: Duration,
    is_remote: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Witnesses {
    pub(super) tolerance: Duration,
    pub(super) hub: Option<RunningClock>,
    pub(super) hub_timestamps: Option<RunningClock>,
    /// Sorted by their clocks.
    members: Vec<Witness>,
    has_other_members: bool,
    has_other_sites: bool,
    reach: Reach,
    is_edge: bool,
}

impl Witnesses {
    pub(super) const fn new(is_edge: bool, tolerance: Duration) -> Self {
        let members = Vec::new();
        Self {
            tolerance,
            hub: None,
            hub_timestamps: None,
            members,
            has_other_members: true,
            has_other_sites: false,
            reach: Reach::Unknown,
            is_edge,
        }
    }

    pub(super) fn set_members(&mut self, clocks: &OtherClocks, uptime: Duration) {
        let set = clocks.peers.iter().filter(|peer| peer.shows >= EARLIEST);
        self.members.clear();
        self.members.extend(set.map(|peer| Witness {
            clock: RunningClock::showing(peer.shows, uptime),
            heard_at: uptime.saturating_sub(peer.age),
            is_remote: peer.is_remote,
        }));
        self.members.sort_unstable_by_key(|member| member.clock);
        self.has_other_members = clocks.has_other_members;
        self.has_other_sites = clocks.has_other_sites;
        self.reach = clocks.reach;
    }

    pub(super) fn forget_silent(&mut self, uptime: Duration) {
        self.members.retain(|member| uptime < member.heard_at + SILENT);
    }

    /// The clock that is furthest ahead among the members that can be heard.
    pub(super) fn latest(&self) -> Option<RunningClock> {
        self.members.last().map(|member| member.clock)
    }

    /// Whether another member has about the same date, if there is one.
    pub(super) fn is_confirmed(&self, clock: RunningClock) -> bool {
        !self.has_other_members
            || self.members.iter().any(|member| member.clock.distance(clock) <= LEAP)
    }

    /// The same for another site or the hub, which hardly share an error with this site.
    pub(super) fn is_confirmed_outside(&self, clock: RunningClock) -> bool {
        let remote = self.members.iter().filter(|member| member.is_remote);
        let mut outside = remote.map(|member| member.clock).chain(self.hub);
        !(self.has_other_sites || self.is_edge)
            || outside.any(|other| other.distance(clock) <= LEAP)
    }

    /// Whether a leap needs no trial. Timestamps have passed one at the hub. Its clock alone only explains a stop, since
    /// the clocks of two running machines jump together if they have the same source.
    pub(super) fn hub_vouches_for(&self, clock: RunningClock, is_after_stop: bool) -> bool {
        let mut evidence =
            self.hub.filter(|_| is_after_stop).into_iter().chain(self.hub_timestamps);
        evidence.any(|hub| hub.distance(clock) <= LEAP)
    }

    /// Whether those that can be heard have about the same date. Nothing if there are none.
    pub(super) fn agree_with(&self, clock: RunningClock) -> Option<bool> {
        if self.members.iter().any(|member| member.is_remote) {
            return Some(self.is_confirmed_outside(clock));
        }
        (!self.members.is_empty() || !self.has_other_members).then(|| self.is_confirmed(clock))
    }

    /// Whether a clock that could contradict this one may yet be heard. A hub gets no timestamps, and is not waited for.
    pub(super) fn are_awaited(&self, clock: RunningClock) -> bool {
        let lacks_site = self.has_other_sites && !self.is_confirmed_outside(clock);
        match self.reach {
            Reach::Unknown => lacks_site || !self.is_confirmed(clock),
            Reach::OtherSites => lacks_site,
            Reach::OwnSite => false,
        }
    }

    /// The time on which most clocks of the site agree, counting those that were heard from `since` on.
    fn majority(&self, own: Reading, since: Duration, tolerance: Duration) -> Option<UnixMillis> {
        let voters = self.members.iter().filter(|one| !one.is_remote && one.heard_at >= since);
        let others = voters.map(|member| member.clock.at(own.uptime));
        let all = others.clone().chain(Some(own.wall).filter(|wall| *wall >= EARLIEST));
        let count = all.clone().count();
        let has_majority = |time: UnixMillis, tolerance: Duration| {
            2 * all.clone().filter(|other| distance(*other, time) <= tolerance).count() > count
        };
        let median = others.clone().nth(others.count() / 2)?;
        if has_majority(own.wall, tolerance) {
            return Some(own.wall);
        }
        has_majority(median, self.tolerance).then_some(median)
    }
}

/// The correction of this node's clock.
#[derive(Clone, Debug)]
pub(super) struct Vote {
    /// As of the last reading.
    wall: RunningClock,
    /// In milliseconds. It stays while there is no majority, until the clock jumps.
    correction: i64,
    /// The uptime from which the clocks of peers were heard after the last jump. A suspension looks like a jump, but then
    /// the wall clock is right and earlier readings are not. So those outvote it only until they are forgotten.
    settled_at: Duration,
}

impl Vote {
    pub(super) fn new(wall: UnixMillis) -> Self {
        let wall = RunningClock::showing(wall, Duration::ZERO);
        Self { wall, correction: 0, settled_at: Duration::ZERO }
    }

    pub(super) fn time(&mut self, reading: Reading, witnesses: &Witnesses) -> UnixMillis {
        let wall = RunningClock::showing(reading.wall, reading.uptime);
        if std::mem::replace(&mut self.wall, wall).distance(wall) > witnesses.tolerance {
            (self.correction, self.settled_at) = (0, reading.uptime + BUFFERED);
        }
        if !witnesses.has_other_members {
            self.correction = 0;
        }
        self.correction = self.correction_by(reading, witnesses, self.settled_at);
        let correction = self.correction_by(reading, witnesses, Duration::ZERO);
        UnixMillis(reading.wall.0.saturating_add_signed(correction))
    }

    fn correction_by(&self, reading: Reading, witnesses: &Witnesses, since: Duration) -> i64 {
        // A clock that is just at the limit must not make the time jump back and forth.
        let tolerance = witnesses.tolerance / if self.correction == 0 { 1 } else { 2 };
        let voted = witnesses.majority(reading, since, tolerance);
        let voted = voted.map(|time| offset(time, reading.wall));
        let is_new = |voted: &i64| *voted == 0 || voted.abs_diff(self.correction) > JITTER_MILLIS;
        voted.filter(is_new).unwrap_or(self.correction)
    }
}
