//! Following the logs of peers: what they accept from their clients arrives within milliseconds.

use super::failures::Exchange;
use super::partial_sync::apply_on_full_disk;
use super::peer::SyncPriority;
use super::status::LogStream;
use super::{
    Effect, Engine, Host, LocalStateUpdate, Now, Peer, RefusedBy, contains_members, origins,
};
use crate::id::NodeId;
use crate::key::RecordId;
use crate::seen::LogInterval;
use crate::version::Version;
use crate::wire::{Frame, LogPosition, Refusal, VersionBatch};

impl Engine {
    /// Opens the log of every peer that has data and is not followed yet.
    pub(super) fn follow_logs(&mut self, now: Now) {
        let due = |peer: &Peer| {
            peer.can_replicate()
                && peer.has_data()
                && matches!(peer.stream, LogStream::Off | LogStream::Suspended(_))
                && peer.next_follow_at <= now.uptime
        };
        for (id, peer) in &mut self.peers {
            if due(peer) {
                peer.stream = LogStream::Open;
                peer.has_skipped_values = false;
                peer.followed_at = now.uptime;
                let applied = self.log_positions.get(id).copied().unwrap_or_default();
                // Earlier writes of a far gateway have come through other gateways, or come with the first sync.
                let position = if peer.link.is_some() { LogPosition::END } else { applied };
                self.effects.push(Effect::Follow { peer: *id, position });
            }
        }
    }

    /// Applies a frame of a followed log and records its position, in one write.
    pub(super) fn handle_frame<H: Host>(
        &mut self,
        id: NodeId,
        frame: &Frame,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let following = self.peers.get(&id).is_some_and(|peer| peer.stream == LogStream::Open);
        if !following || !self.has_data() {
            return Ok(());
        }
        self.note_success(id, Exchange::Log);
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.record_frame_clock(frame.wall, frame.versions.is_empty(), now);
        }
        if let Some(refusal) = self.accept_watermarks(id, frame.watermarks, now, host)? {
            self.suspend_log(id, refusal, now);
            return Ok(());
        }
        let position = LogPosition { log_epoch: frame.log_epoch, position: frame.position };
        let interval = frame.interval.map(|interval| (id, interval));
        if !self.apply_streamed(id, &frame.versions, Some(position), interval, now, host)? {
            return Ok(());
        }
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.last_frame_at = Some(now.uptime);
            peer.slow_log.take_if(|_| frame.position >= frame.log_end);
            peer.log_end = frame.log_end;
            peer.bytes_behind = frame.bytes_behind;
        }
        self.forward_frame(id, frame, now);
        Ok(())
    }

    /// Applies versions from the stream of a peer, with their position in its log and their interval in that of their
    /// origin. Returns whether it did; if not, the stream is suspended, or its values are skipped.
    pub(super) fn apply_streamed<H: Host>(
        &mut self,
        id: NodeId,
        batch: &VersionBatch,
        position: Option<LogPosition>,
        interval: Option<(NodeId, LogInterval)>,
        now: Now,
        host: &mut H,
    ) -> Result<bool, H::Error> {
        let mut versions = match self.decode_from(id, batch, now) {
            Ok(versions) => versions,
            Err(refusal) => {
                self.suspend_log(id, refusal, now);
                return Ok(false);
            }
        };
        // A log also has versions that were overwritten since. Up to the purge horizon this
        // node has everything, or has purged the tombstone that replaced it.
        versions.retain(|(_, version)| version.timestamp > self.tracker.purge_horizon());
        let concerns_members = contains_members(&versions);
        let written = if self.is_full() {
            self.write_what_fits(id, versions, position, interval, host)
        } else {
            self.write_streamed(id, versions, position, interval, host).map(|()| true)
        };
        let is_complete =
            written.inspect_err(|_| self.suspend_log(id, Refusal::StoreFailed, now))?;
        if concerns_members {
            self.reload_members(now, host)?;
        }
        Ok(is_complete)
    }

    /// On a full disk, a value must not hold up what follows it. Returns whether the stream is still complete.
    fn write_what_fits<H: Host>(
        &mut self,
        id: NodeId,
        versions: Vec<(RecordId, Version)>,
        position: Option<LogPosition>,
        interval: Option<(NodeId, LogInterval)>,
        host: &mut H,
    ) -> Result<bool, H::Error> {
        let has_gap = self.peers.get(&id).is_some_and(|peer| peer.has_skipped_values);
        if !has_gap && self.write_streamed(id, versions.clone(), position, interval, host).is_ok() {
            return Ok(true);
        }
        self.peers.entry(id).or_default().has_skipped_values = true;
        apply_on_full_disk(versions, |part| self.write_streamed(id, part, None, None, host))
            .map(|_| false)
    }

    /// Writes versions in one batch with what they complete, so that a node that restarts still knows that it has them.
    fn write_streamed<H: Host>(
        &mut self,
        id: NodeId,
        versions: Vec<(RecordId, Version)>,
        position: Option<LogPosition>,
        mut interval: Option<(NodeId, LogInterval)>,
        host: &mut H,
    ) -> Result<(), H::Error> {
        self.note_arrivals(origins(&versions));
        let moved = position.filter(|position| self.log_positions.get(&id) != Some(position));
        let mut updates = Vec::from_iter(moved.map(|to| LocalStateUpdate::LogPosition(id, to)));
        if let Some((origin, interval)) = &mut interval {
            let earlier = self.log_intervals.get(origin).copied();
            let join =
                if self.is_remote(*origin) { LogInterval::extend } else { LogInterval::append };
            let joined = earlier.and_then(|earlier| join(earlier, *interval));
            *interval = joined.unwrap_or(*interval);
            if Some(*interval) != earlier {
                updates.push(LocalStateUpdate::LogInterval(*origin, *interval));
                // This takes the place of the earlier interval, which may not be saved anywhere else.
                updates
                    .extend(joined.is_none().then(|| LocalStateUpdate::Seen(&self.coverage.seen)));
            }
        }
        if !versions.is_empty() || !updates.is_empty() {
            host.apply(versions, &updates)?;
        }
        self.log_positions.extend(moved.map(|position| (id, position)));
        if let Some((origin, interval)) = interval {
            self.note_interval(origin, interval);
        }
        Ok(())
    }

    /// Whether the log of every other member of this site arrives. Versions from a member whose log does not
    /// arrive come through syncs only.
    pub(super) fn receives_every_log(&self) -> bool {
        let arrives =
            |peer: &Peer| peer.is_known_empty() || peer.is_log_arriving(self.last_step_at);
        self.local_members().all(|id| self.peers.get(&id).is_some_and(arrives))
    }

    /// Stops following a log whose content cannot be applied. The position stays, and the log is
    /// requested again later.
    fn suspend_log(&mut self, id: NodeId, refusal: Refusal, now: Now) {
        self.effects.push(Effect::Unfollow { peer: id });
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.next_follow_at = now.uptime + self.config.catchup_interval;
        peer.stream = LogStream::Suspended(refusal.clone());
        self.report_refusal(id, refusal, RefusedBy::ThisNode);
    }

    pub(super) fn handle_log_stream_end(
        &mut self,
        id: NodeId,
        reason: Result<Refusal, String>,
        now: Now,
    ) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let was_open = peer.stream == LogStream::Open;
        if was_open {
            peer.stream = LogStream::Off;
            peer.next_follow_at = now.uptime + self.config.catchup_interval;
            // Either node may have restarted: shake hands again and sync at once.
            peer.sync_priority = peer.sync_priority.max(SyncPriority::Soon);
            peer.hello = None;
            peer.next_hello_at = now.uptime;
        }
        match reason {
            Ok(refusal) => self.report_refusal(id, refusal, RefusedBy::Peer),
            Err(error) if was_open => self.note_failure(id, Exchange::Log, error, now),
            Err(_) => {}
        }
    }
}
