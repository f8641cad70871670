//! How a node that joins becomes a member: it is admitted, copies the data ([`Phase::Bootstrapping`]), then syncs with
//! every reachable member ([`Phase::Syncing`]) before it serves.

use std::time::Duration;

use super::bootstrap_progress::NextPage;
use super::failures::{Exchange, LASTING};
use super::{
    BootstrapProgress, Cause, DiskFault, Engine, Host, LocalStateUpdate, Now, PEER_WAIT, Peer,
    Phase, RETRY, RefusedBy, Report, Stage, Stall, StartOver,
};
use crate::clock::Timestamp;
use crate::format::Format;
use crate::id::NodeId;
use crate::key::RecordId;
use crate::members::{Member, MemberState};
use crate::version::Version;
use crate::watermarks::Watermarks;
use crate::wire::{Admission, Hello, PeerResponse, Refusal, VersionBatch};

#[derive(Debug, Default)]
pub(super) struct Bootstrap {
    progress: BootstrapProgress,
    unwritten_page: Option<UnwrittenPage>,
    /// Since when no reachable node has had the data that this node is to copy.
    no_source_since: Option<Duration>,
    has_reported_no_source: bool,
}

impl Bootstrap {
    pub(super) fn new(progress: BootstrapProgress) -> Self {
        Self { progress, ..Self::default() }
    }

    pub(super) const fn has_unwritten_page(&self) -> bool {
        self.unwritten_page.is_some()
    }

    /// Returns whether that is to be reported, which it is once, after a while.
    fn note_no_source(&mut self, now: Now) -> bool {
        let is_lasting = now.uptime >= *self.no_source_since.get_or_insert(now.uptime) + LASTING;
        !std::mem::replace(&mut self.has_reported_no_source, is_lasting) && is_lasting
    }
}

/// A page that has arrived, and is written in the next step.
#[derive(Debug)]
struct UnwrittenPage {
    versions: Vec<(RecordId, Version)>,
    /// The progress once it is written.
    progress: BootstrapProgress,
}

impl Engine {
    const fn bootstrap(&self) -> Option<&Bootstrap> {
        if let Stage::Bootstrap(bootstrap, _) = &self.stage { Some(bootstrap) } else { None }
    }

    /// The peers whose hello meets a condition.
    pub(super) fn peers_in(&self, condition: impl Fn(&Hello) -> bool) -> Vec<NodeId> {
        let met = self.peers.iter().filter(|(_, peer)| peer.can_replicate());
        let condition = |hello: &Option<Hello>| hello.as_ref().is_some_and(&condition);
        met.filter(|(_, peer)| condition(&peer.hello)).map(|(id, _)| *id).collect()
    }

    pub(super) fn repeat_hellos(&mut self, now: Now) {
        for peer in self.peers.values_mut() {
            if peer.can_replicate()
                && peer.hello_request.is_none()
                && peer.next_hello_at <= now.uptime
            {
                peer.hello = None;
            }
        }
    }

    /// Adds a node to the members.
    pub(super) fn admit_node<H: Host>(
        &mut self,
        hello: &Hello,
        now: Now,
        host: &mut H,
    ) -> Result<PeerResponse, H::Error> {
        if let Some(refusal) = self.incompatibility(hello, host) {
            return Ok(PeerResponse::Refused(refusal));
        }
        if self.phase() != Phase::Serving {
            return Ok(PeerResponse::Refused(Refusal::NotReady));
        }
        if let Some(refusal) = self.check_remote_join(hello.node, now) {
            return Ok(PeerResponse::Refused(refusal));
        }
        if self.members.has_departed(hello.node) {
            return Ok(PeerResponse::Refused(Refusal::NoLongerMember));
        }
        if let Some(earlier) = self.members.get(hello.node) {
            host.write_receipts(std::slice::from_ref(earlier), &self.receipt(host))?;
        }
        let member = Member {
            node: hello.node,
            name: hello.name.clone(),
            first_started: hello.first_started,
            admission: self.admission_id(hello.boot_id),
            state: MemberState::Joined,
        };
        host.write_members(
            std::slice::from_ref(&member),
            self.record_of_joining(hello).as_slice(),
        )?;
        self.reload_members(now, host)?;
        host.persist(&[LocalStateUpdate::Watermarks(self.tracker.saved())])?;
        self.reachable(hello.node, now);
        let mut log_positions = self.log_positions.clone();
        log_positions.remove(&hello.node);
        log_positions.insert(self.config.node, host.log_end());
        Ok(PeerResponse::Admitted(Box::new(Admission {
            member,
            digest_key: host.digest_key(),
            log_positions,
            members: self.members.iter().cloned().collect(),
            watermarks: self.tracker.watermarks(host.clock()),
            replicated_when_forgotten: self.tracker.saved().replicated_when_forgotten.clone(),
            format: host.format().number(),
        })))
    }

    /// Identifies an admission by the node that joins and the member that admits it. Two clusters
    /// founded apart may both admit the same empty node, although only one of them receives it:
    /// that must not make them one cluster.
    fn admission_id(&self, boot: u64) -> u64 {
        let [first, _] = *self.config.node.as_bytes().as_chunks::<8>().0 else { return boot };
        boot ^ u64::from_be_bytes(first)
    }

    pub(super) fn request_page<H: Host>(
        &mut self,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let Some(peer) = self.choose_bootstrap_source(random) else {
            if self.has_no_bootstrap_source() {
                return self.finish_bootstrap(now, host);
            }
            if let Stage::Bootstrap(bootstrap, _) = &mut self.stage
                && bootstrap.note_no_source(now)
            {
                self.report(Report::Stalled(Stall::NoSource));
            }
            self.repeat_hellos(now);
            self.stage.request_next_at(now.uptime + RETRY);
            return Ok(());
        };
        let Stage::Bootstrap(bootstrap, _) = &mut self.stage else { return Ok(()) };
        bootstrap.no_source_since = None;
        let progress =
            bootstrap.unwritten_page.as_ref().map_or(&bootstrap.progress, |page| &page.progress);
        let request = progress.request(
            self.tracker.watermarks(host.clock()),
            now.safe.before(self.config.bootstrap_revision_age),
        );
        let request_id = self.send_request(peer, request);
        self.stage.set_unanswered(Some((peer, request_id)));
        Ok(())
    }

    /// A member that serves; if there is none, one that has data. Nodes of another store may be reachable too.
    fn choose_bootstrap_source(&self, random: u64) -> Option<NodeId> {
        let among = |condition: fn(&Hello) -> bool| {
            self.choose_source(|hello| self.is_of_joined_cluster(hello) && condition(hello), random)
        };
        among(|hello| hello.phase == Phase::Serving)
            .or_else(|| among(|hello| hello.phase.has_data()))
    }

    fn is_of_joined_cluster(&self, hello: &Hello) -> bool {
        let is_listed = self
            .bootstrap()
            .is_some_and(|bootstrap| bootstrap.progress.is_of_cluster(&hello.membership));
        // The store that a site has given up lists the members of other sites too.
        let is_given_up = self.rejoining.avoided.contains(&hello.node)
            && !hello.membership.lists(self.config.node);
        is_listed && !is_given_up || hello.membership.departed.contains(&self.config.node)
    }

    /// Whether the store that admitted this node has been gone for [`PEER_WAIT`], and the sender of `hello` serves
    /// another one. The first may have given way to it, or lost its disks.
    pub(super) fn is_stranded_beside(&self, hello: &Hello, now: Now) -> bool {
        let since = self.bootstrap().and_then(|bootstrap| bootstrap.no_source_since);
        since.is_some_and(|since| now.uptime >= since + PEER_WAIT)
            && hello.phase == Phase::Serving
            && !self.is_of_joined_cluster(hello)
    }

    /// Whether every other member was met and is as empty as this one: the data is lost, or is what
    /// these nodes have together.
    fn has_no_bootstrap_source(&self) -> bool {
        // A node loses its data only in a restart, so a hello of the same run that says otherwise was delayed.
        let had_data = |hello: &Hello| {
            self.peers
                .get(&hello.node)
                .is_some_and(|peer| peer.boot_with_data == Some(hello.boot_id))
        };
        let empty = self.peers_in(|hello| !hello.phase.has_data() && !had_data(hello));
        let gone =
            |node: &NodeId| self.members.get(*node).is_some() && !self.members.is_joined(*node);
        let listed = self.bootstrap().into_iter().flat_map(|bootstrap| &bootstrap.progress.members);
        let listed = listed.copied().filter(|node| !gone(node));
        let known = self.members.joined().map(|member| member.node);
        let mut others = listed.chain(known).filter(|node| *node != self.config.node);
        others.all(|node| empty.contains(&node))
    }

    /// Handles the response to a request to join or for a page of data.
    pub(super) fn handle_bootstrap_response<H: Host>(
        &mut self,
        peer: NodeId,
        response: Result<PeerResponse, String>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        self.stage.set_unanswered(None);
        // A new handshake does not end damage, so this refusal counts as a failure, which the status shows.
        let fault = self.peers.get(&peer).and_then(Peer::disk_fault);
        let response = match (response, fault) {
            (Ok(PeerResponse::Refused(Refusal::StoreFailed)), Some(DiskFault::Damaged)) => {
                Err("the store of that member is damaged".to_owned())
            }
            (response, _) => response,
        };
        if response.is_ok() {
            self.note_success(peer, Exchange::Transfer);
        }
        match response {
            Ok(PeerResponse::Admitted(admission)) if self.phase() == Phase::Uninitialized => {
                self.accept_admission(&admission, now, host)
            }
            Ok(PeerResponse::FetchedAll(watermarks, batch, next))
                if self.phase() == Phase::Bootstrapping =>
            {
                self.apply_page(peer, watermarks, &batch, next.map(NextPage::InTree), now, host)
            }
            Ok(PeerResponse::Scanned(watermarks, batch, rest))
                if self.phase() == Phase::Bootstrapping =>
            {
                self.apply_page(peer, watermarks, &batch, rest.map(NextPage::ByKey), now, host)
            }
            // Tombstones may have been purged while the data was copied: that starts anew.
            Ok(PeerResponse::Refused(
                refusal @ (Refusal::NoLongerMember | Refusal::RefusedNodeIsStale),
            )) => {
                let is_removed = refusal == Refusal::NoLongerMember;
                let cause = if is_removed { Cause::Forgotten } else { Cause::Stale };
                self.start_over(StartOver::new(cause, Timestamp::MAX));
                Ok(())
            }
            // An empty node has nothing to lose, so it starts over with their data. A member that is away and missed
            // nothing will make them start over in turn.
            Ok(PeerResponse::Refused(Refusal::RefusingNodeIsStale))
                if self
                    .stage
                    .requests_mut()
                    .is_some_and(|sources| sources.are_stale_too_long(now)) =>
            {
                self.start_over(StartOver::new(Cause::Stale, Timestamp::MAX));
                Ok(())
            }
            Ok(PeerResponse::Refused(refusal)) => {
                self.stage.request_next_at(now.uptime + RETRY);
                self.restart_handshake(peer, now);
                self.report_refusal(peer, refusal, RefusedBy::Peer);
                Ok(())
            }
            Ok(_) => {
                self.stage.request_next_at(now.uptime + RETRY);
                self.report_protocol_error(peer, "its response does not match the request");
                Ok(())
            }
            Err(error) => {
                self.stage.request_next_at(now.uptime + RETRY);
                self.note_failure(peer, Exchange::Transfer, error, now);
                Ok(())
            }
        }
    }

    fn accept_admission<H: Host>(
        &mut self,
        admission: &Admission,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let members = admission.members.iter().cloned().collect();
        self.tracker.start_from_admission(&members, admission);
        self.members = members;
        self.log_positions.clone_from(&admission.log_positions);
        let progress = BootstrapProgress::new(&self.members.summary());
        let mut updates: Vec<LocalStateUpdate<'_>> = self
            .log_positions
            .iter()
            .map(|(node, position)| LocalStateUpdate::LogPosition(*node, *position))
            .collect();
        updates.push(LocalStateUpdate::Watermarks(self.tracker.saved()));
        updates.push(LocalStateUpdate::Bootstrap(Some(&progress)));
        let format = Format::of(admission.format).unwrap_or(self.config.newest_format);
        host.initialize(Some(admission), format, &updates)?;
        let requests = self.stage.requests_mut().map_or_default(std::mem::take);
        self.enter_stage(Stage::Bootstrap(Bootstrap::new(progress), requests), now);
        Ok(())
    }

    fn apply_page<H: Host>(
        &mut self,
        peer: NodeId,
        watermarks: Watermarks,
        batch: &VersionBatch,
        next: Option<NextPage>,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if watermarks.replicated_up_to < self.tracker.purge_horizon() {
            // The peer is stale: its data may include keys whose tombstones were purged elsewhere.
            self.stage.request_next_at(now.uptime + RETRY);
            self.report_refusal(peer, Refusal::RefusedNodeIsStale, RefusedBy::ThisNode);
            return Ok(());
        }
        // The page lacks what the peer has not received yet.
        self.tracker.lower_replicated(watermarks.replicated_up_to);
        let versions = match super::decode_versions(batch, now) {
            Ok(versions) => versions,
            Err(refusal) => {
                self.stage.request_next_at(now.uptime + self.config.catchup_interval);
                self.report_refusal(peer, refusal, RefusedBy::ThisNode);
                return Ok(());
            }
        };
        let Stage::Bootstrap(bootstrap, requests) = &mut self.stage else { return Ok(()) };
        requests.note_page();
        let Some(next) = next else {
            host.apply(versions, &[])?;
            return self.finish_bootstrap(now, host);
        };
        let mut progress = bootstrap.progress.clone();
        progress.versions += versions.len() as u64;
        progress.advance(next, versions.chunk_by(|one, other| one.0 == other.0).count());
        bootstrap.unwritten_page = Some(UnwrittenPage { versions, progress });
        self.stage.request_next_at(now.uptime + self.page_delay(batch.len()));
        Ok(())
    }

    /// Writes a page in the step after its arrival. The next one is then on its way already, so a link does not idle.
    pub(super) fn write_page<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        let Stage::Bootstrap(bootstrap, _) = &mut self.stage else { return Ok(()) };
        let Some(UnwrittenPage { versions, progress }) = bootstrap.unwritten_page.take() else {
            return Ok(());
        };
        let updates = [
            LocalStateUpdate::Bootstrap(Some(&progress)),
            LocalStateUpdate::Watermarks(self.tracker.saved()),
        ];
        if let Err(error) = host.apply(versions, &updates) {
            // The response with the next page is ignored then, and this one is requested again.
            self.stage.set_unanswered(None);
            return Err(error);
        }
        let (tenths, versions) = (progress.tenths(), progress.versions);
        if tenths > std::mem::replace(&mut bootstrap.progress, progress).tenths() {
            self.report(Report::BootstrapProgress { percent: 10 * tenths, versions });
        }
        Ok(())
    }

    fn finish_bootstrap<H: Host>(&mut self, now: Now, host: &mut H) -> Result<(), H::Error> {
        self.write_page(host)?;
        host.persist(&[
            LocalStateUpdate::Bootstrap(None),
            LocalStateUpdate::Watermarks(self.tracker.saved()),
        ])?;
        self.reload_members(now, host)?;
        self.enter_stage(Stage::CatchingUp, now);
        self.restart_all_handshakes(now);
        Ok(())
    }

    /// Delay after `bytes` so that the configured rate is not exceeded.
    fn page_delay(&self, bytes: usize) -> Duration {
        let seconds = |rate: u64| {
            Duration::from_secs(bytes as u64) / u32::try_from(rate.max(1)).unwrap_or(u32::MAX)
        };
        self.config.bootstrap_rate.map_or(Duration::ZERO, seconds)
    }

    /// Sends every peer a new hello, which announces that this node has data.
    pub(super) fn restart_all_handshakes(&mut self, now: Now) {
        let all: Vec<NodeId> = self.peers.keys().copied().collect();
        for id in all {
            self.restart_handshake(id, now);
        }
    }

    /// In [`Phase::Bootstrapping`]: the share of the data received, from 0 to 1.
    pub(super) fn bootstrap_share(&self) -> Option<f64> {
        Some(self.bootstrap()?.progress.share())
    }

    pub(super) fn stall(&self) -> Option<Stall> {
        if self.bootstrap()?.no_source_since.is_some() {
            return Some(Stall::NoSource);
        }
        let sources = self.peers.values().filter(|peer| peer.can_replicate() && peer.has_data());
        let errors: Option<Vec<_>> = sources.map(|peer| peer.failures.error()).collect();
        errors?.pop().cloned().map(Stall::Failing)
    }
}
