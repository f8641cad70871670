//! The engine's thread: steps the engine with whatever happens, and carries out its effects.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kvs_core::digest::DigestKey;
use kvs_core::engine::{
    Coverage, Effect, Engine, ForgetError, Input, LastContact, LinkEvent, LogPosition, PeerCheck,
    Phase, ReplicationStatus, Twin, UpgradeError,
};
use kvs_core::members::MemberState;
use kvs_core::session::Session;
use kvs_core::timekeeper::Reach;
use kvs_core::wire::{PeerRequest, PeerResponse, Presence, Refusal, StreamRequest};
use kvs_core::{Format, NodeId, SiteName, Timestamp};
use kvs_network::peer::PeerConnection;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::forwarding::ForwardQueues;
use super::log_stream::{self, LogMessage};
use super::{NodeHost, PeerConnections, ReplicationMetrics, reports};
use crate::database::Database;

/// Requests that may wait for the thread. Further senders wait.
const QUEUE: usize = 256;
/// How long the removal of a member waits for syncs that are due. The operator gives up a request after 3 s.
const RECEIPT_WAIT: Duration = Duration::from_secs(2);
/// The engine is not woken more often than this for work that it has due at once.
const MIN_WAKE_INTERVAL: Duration = Duration::from_millis(2);
/// How often the status is saved for the time in which the thread may wait for a hung disk.
const SAVE_STATUS_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum Request {
    Input(Input),
    LinkOpened { link: PeerConnection, site: SiteName, address: Option<String> },
    LinkClosed { link: PeerConnection, error: String },
    LogMessage { stream: StreamId, message: LogMessage },
    LogStreamEnded { stream: StreamId, reason: Result<Refusal, String> },
    Ask { input: Input, reply: oneshot::Sender<Effect> },
    Checkpoint { writes: Session, earlier: Timestamp, reply: oneshot::Sender<Option<Timestamp>> },
    Status(oneshot::Sender<ReplicationStatus>),
    Stop,
}

/// Identifies one stream of a peer's log. Frames of an earlier stream may still be queued when the
/// engine follows the log again; they are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamId {
    pub peer: NodeId,
    number: u64,
}

/// A handle to the engine's thread. Once the thread has ended, requests have no effect and return
/// nothing. While nothing can be written to the disk, no caller waits for a reply.
#[derive(Clone, Debug)]
pub struct EngineHandle {
    requests: mpsc::Sender<Request>,
    snapshot: watch::Receiver<EngineSnapshot>,
    database: Arc<Database>,
    /// With the uptime at which it was saved.
    saved_status: watch::Sender<(ReplicationStatus, Duration)>,
    pub(super) forwarded: Arc<ForwardQueues>,
}

/// The engine's state after its last step, which is read without waiting for its thread.
#[derive(Clone, Debug)]
pub struct EngineSnapshot {
    pub phase: Phase,
    pub peer_check: PeerCheck,
    pub cut_off: Option<LastContact>,
    pub digest_key: DigestKey,
    pub coverage: Arc<Coverage>,
    pub link_refusal: Option<&'static str>,
    pub presence: Arc<Presence>,
    pub twin: Option<Twin>,
    pub other_sites: Arc<BTreeSet<SiteName>>,
}

impl EngineHandle {
    pub async fn input(&self, input: Input) {
        let _ = self.requests.send(Request::Input(input)).await;
    }

    /// The response to a peer's request.
    pub async fn respond(&self, peer: NodeId, request: PeerRequest) -> Option<PeerResponse> {
        let answer = self.ask(Input::Request { peer, request }).await?;
        if let Effect::Respond(response) = answer { Some(response) } else { None }
    }

    /// Takes [`Input::Forget`] or [`Input::ForgetSite`]. Nothing if the store failed: the members may be forgotten or not.
    pub async fn forget(&self, input: Input) -> Option<Result<(), ForgetError>> {
        // The receipt should cover what the other members have received too, or a merge could bring deleted keys back.
        let mut snapshot = self.snapshot();
        let compared = snapshot.wait_for(|latest| !latest.coverage.awaits_seen);
        drop(tokio::time::timeout(RECEIPT_WAIT, compared).await);
        if let Effect::ForgetResult(result) = self.ask(input).await? { Some(result) } else { None }
    }

    /// The format in force. Nothing if the store failed: the format may be raised or not.
    pub async fn upgrade_format(&self) -> Option<Result<Format, UpgradeError>> {
        let answer = self.ask(Input::UpgradeFormat).await?;
        if let Effect::UpgradeResult(result) = answer { Some(result) } else { None }
    }

    /// A checkpoint with these writes, see [`Engine::checkpoint_with`]. Nothing if they need none, or the store failed.
    pub async fn checkpoint(&self, writes: Session, earlier: Timestamp) -> Option<Timestamp> {
        self.call(|reply| Request::Checkpoint { writes, earlier, reply }).await.flatten()
    }

    pub async fn status(&self) -> Option<ReplicationStatus> {
        self.call(Request::Status).await.or_else(|| {
            self.database.disk().withdrawal()?;
            let (status, at) = self.saved_status.borrow().clone();
            Some(status.outdated(self.database.uptime().saturating_sub(at)))
        })
    }

    /// `address` is set if this node has dialled.
    pub async fn link_opened(&self, link: PeerConnection, site: SiteName, address: Option<String>) {
        let _ = self.requests.send(Request::LinkOpened { link, site, address }).await;
    }

    /// Has no effect if the engine has closed that link, or if another one has replaced it.
    pub async fn link_closed(&self, link: PeerConnection, error: String) {
        let _ = self.requests.send(Request::LinkClosed { link, error }).await;
    }

    pub async fn stop(&self) {
        let _ = self.requests.send(Request::Stop).await;
    }

    pub fn snapshot(&self) -> watch::Receiver<EngineSnapshot> {
        self.snapshot.clone()
    }

    /// The engine's state after its last step. While it is borrowed, the engine waits.
    pub fn latest(&self) -> watch::Ref<'_, EngineSnapshot> {
        self.snapshot.borrow()
    }

    /// The effect with which the engine answers an input.
    async fn ask(&self, input: Input) -> Option<Effect> {
        self.call(|reply| Request::Ask { input, reply }).await
    }

    async fn call<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Request) -> Option<T> {
        let (reply, response) = oneshot::channel();
        let calling = async {
            let _ = self.requests.send(request(reply)).await;
            response.await.ok()
        };
        tokio::select! {
            biased;
            () = self.database.until_withdrawn() => None,
            response = calling => response,
        }
    }

    /// Returns whether the thread still runs.
    pub(super) async fn log_message(&self, stream: StreamId, message: LogMessage) -> bool {
        self.requests.send(Request::LogMessage { stream, message }).await.is_ok()
    }

    /// `reason` is the peer's refusal, or an error of the connection.
    pub(super) async fn log_stream_ended(&self, stream: StreamId, reason: Result<Refusal, String>) {
        let _ = self.requests.send(Request::LogStreamEnded { stream, reason }).await;
    }
}

struct Driver {
    engine: Engine,
    host: NodeHost<Arc<Database>>,
    database: Arc<Database>,
    connections: Arc<PeerConnections>,
    metrics: Arc<ReplicationMetrics>,
    /// Takes the addresses of other sites that are to be dialled.
    dials: mpsc::UnboundedSender<String>,
    /// For the tasks that it starts.
    handle: EngineHandle,
    snapshot: watch::Sender<EngineSnapshot>,
    wake_at: watch::Sender<Duration>,
    /// The logs that are followed, with what ends their streams.
    streams: HashMap<NodeId, (StreamId, CancellationToken)>,
    streams_opened: u64,
    runtime: Handle,
}

/// Starts the thread, which runs until [`EngineHandle::stop`]. Call within a Tokio runtime, which
/// sends the requests to peers.
pub fn start(
    engine: Engine,
    host: NodeHost<Arc<Database>>,
    database: Arc<Database>,
    connections: Arc<PeerConnections>,
    metrics: Arc<ReplicationMetrics>,
    dials: mpsc::UnboundedSender<String>,
) -> io::Result<(EngineHandle, JoinHandle<()>)> {
    let (requests, waiting) = mpsc::channel(QUEUE);
    let (snapshot, latest) = watch::channel(take_snapshot(&engine, &host));
    let (wake_at, wake_times) = watch::channel(Duration::ZERO);
    let now = database.times();
    let handle = EngineHandle {
        requests,
        snapshot: latest,
        database: database.clone(),
        saved_status: watch::Sender::new((engine.status(now), now.uptime)),
        forwarded: Arc::default(),
    };
    let driver = Driver {
        engine,
        host,
        database,
        connections,
        metrics,
        dials,
        handle: handle.clone(),
        snapshot,
        wake_at,
        streams: HashMap::new(),
        streams_opened: 0,
        runtime: Handle::current(),
    };
    driver.spawn(send_ticks(wake_times, handle.clone()));
    driver.spawn(send_disk_faults(handle.clone()));
    let builder = thread::Builder::new().name("kvs-engine".into());
    let thread = builder.spawn(move || driver.run(waiting))?;
    Ok((handle, thread))
}

impl Driver {
    /// A reply may fail because its receiver is gone. The request is carried out all the same.
    fn run(mut self, mut waiting: mpsc::Receiver<Request>) {
        self.compare_clocks();
        let mut next = None;
        while let Some(request) = next.take().or_else(|| waiting.blocking_recv()) {
            match request {
                Request::Input(Input::Leave) => {
                    // On this thread, so that the refusal of an earlier leave cannot come between the two.
                    self.database.start_leaving();
                    self.step(Input::Leave);
                }
                Request::Input(input) => {
                    self.step(input);
                }
                Request::LinkOpened { link, site, address } => {
                    let peer = link.node();
                    self.connections.set_link(peer, Some(link));
                    self.step(Input::Link(LinkEvent::Opened { peer, site, address }));
                }
                Request::LinkClosed { link, error } => {
                    let peer = link.node();
                    if self.connections.link(peer).is_some_and(|open| open.is_same(&link)) {
                        self.connections.set_link(peer, None);
                        self.step(Input::Link(LinkEvent::Closed { peer, error }));
                    }
                }
                Request::LogMessage { stream, message } => {
                    let (messages, other) = take_messages(&mut waiting, stream, message);
                    for (stream, message) in messages {
                        self.step_for(stream, |peer| message.into_input(peer));
                    }
                    next = other;
                }
                Request::LogStreamEnded { stream, reason } => {
                    self.step_for(stream, |peer| Input::LogStreamEnded { peer, reason });
                }
                Request::Ask { input, reply } => {
                    let _ = self.step(input).map(|answer| reply.send(answer));
                }
                Request::Checkpoint { writes, earlier, reply } => {
                    self.step(Input::Checkpoint { writes: writes.clone(), earlier });
                    let _ = reply.send(self.engine.checkpoint_with(&writes, earlier));
                }
                Request::Status(reply) => {
                    drop(reply.send(self.engine.status(self.database.times())));
                }
                Request::Stop => break,
            }
        }
        if let Err(error) = self.engine.save_last_sync(&mut self.host) {
            tracing::debug!(%error, "cannot save the time of the last sync");
        }
    }

    /// Steps the engine with an input from a stream, unless that stream is no longer followed.
    fn step_for(&mut self, stream: StreamId, input: impl FnOnce(NodeId) -> Input) {
        if self.streams.get(&stream.peer).is_some_and(|(followed, _)| *followed == stream) {
            self.step(input(stream.peer));
        }
    }

    /// Returns the answer for the sender of the input, if it has one.
    fn step(&mut self, input: Input) -> Option<Effect> {
        let now = self.database.times();
        if let Input::Frame { peer, frame } = &input {
            self.metrics.record_frame(*peer, frame, now);
        }
        let is_tick = matches!(input, Input::Tick);
        let mut answer = None;
        for effect in self.engine.step(input, now, rand::random(), &mut self.host) {
            answer = self.carry_out(effect).or(answer);
        }
        self.compare_clocks();
        self.snapshot.send_replace(take_snapshot(&self.engine, &self.host));
        if now.uptime >= self.handle.saved_status.borrow().1 + SAVE_STATUS_EVERY {
            self.handle.saved_status.send_replace((self.engine.status(now), now.uptime));
        }
        let wake_at = self.engine.wake_at().max(now.uptime + MIN_WAKE_INTERVAL);
        // Most steps leave the time as it is. After a tick, `send_ticks` waits for the next one in any case.
        self.wake_at.send_if_modified(|at| std::mem::replace(at, wake_at) != wake_at || is_tick);
        answer
    }

    /// Returns the effect if it is an answer.
    fn carry_out(&mut self, effect: Effect) -> Option<Effect> {
        match effect {
            Effect::SendRequest { request_id, peer, request } => {
                let (connections, handle) = (self.connections.clone(), self.handle.clone());
                self.spawn(async move {
                    let response = connections.send(peer, &request).await;
                    let response = response.map_err(|error| error.explain_for_member());
                    handle.input(Input::Response { request_id, response }).await;
                });
            }
            Effect::Follow { peer, position } => self.follow(peer, position),
            Effect::Unfollow { peer } => {
                if let Some((_, end)) = self.streams.remove(&peer) {
                    end.cancel();
                }
            }
            Effect::Forward { peer, message } => {
                self.handle.forwarded.push(peer, &log_stream::encode_forwarded(&message));
            }
            // Sending fails only while the node stops.
            Effect::Dial(address) => drop(self.dials.send(address)),
            Effect::CloseLink(peer) => self.connections.set_link(peer, None),
            Effect::StartOver(start_over) => self.database.start_over(&start_over),
            Effect::MemberDeparted { node, state } => {
                let how = if state == MemberState::Left { "left" } else { "was forgotten" };
                tracing::warn!(%node, "a member {how}");
                let connections = self.connections.clone();
                self.spawn(async move { connections.forget(node).await });
            }
            Effect::Left => {
                tracing::warn!("this node has left its cluster; other members have all its data");
                self.database.finish_leaving();
            }
            Effect::LeaveRefused => {
                tracing::warn!(
                    "this node does not leave, since no other member stays in its cluster"
                );
                self.database.cancel_leaving();
            }
            Effect::Report(report) => {
                self.metrics.record(&report, self.database.now());
                reports::log(&report);
            }
            Effect::Respond(_) | Effect::ForgetResult(_) | Effect::UpgradeResult(_) => {
                return Some(effect);
            }
        }
        None
    }

    /// Replaces an earlier stream of the same log.
    fn follow(&mut self, peer: NodeId, position: LogPosition) {
        self.streams_opened += 1;
        let stream = StreamId { peer, number: self.streams_opened };
        let end = CancellationToken::new();
        let watermarks = self.engine.peer_check(&self.host).watermarks;
        let (connections, handle) = (self.connections.clone(), self.handle.clone());
        let request = StreamRequest { watermarks, position };
        let following = log_stream::follow(connections, stream, request, handle);
        self.spawn(end.clone().run_until_cancelled_owned(following));
        if let Some((_, earlier)) = self.streams.insert(peer, (stream, end)) {
            earlier.cancel();
        }
    }

    /// The task is cancelled when the node stops.
    fn spawn(&self, task: impl Future<Output: Send> + Send + 'static) {
        let shutdown = self.database.lifecycle().ending_tasks().clone();
        self.database.lifecycle().spawn_on(&self.runtime, shutdown.run_until_cancelled_owned(task));
    }

    fn compare_clocks(&self) {
        let mut clocks = self.engine.other_clocks(self.database.uptime());
        if self.database.settings().serve_while_syncing {
            // Clients write from the start, so their dates cannot wait for other clocks.
            clocks.reach = Reach::OwnSite;
        }
        self.database.clock().note_other_clocks(&clocks);
    }
}

fn take_snapshot(engine: &Engine, host: &NodeHost<Arc<Database>>) -> EngineSnapshot {
    EngineSnapshot {
        phase: engine.phase(),
        peer_check: engine.peer_check(host),
        cut_off: engine.cut_off(),
        digest_key: host.identity.digest_key.clone(),
        coverage: Arc::new(engine.coverage()),
        link_refusal: engine.link_refusal(),
        presence: engine.presence(),
        twin: engine.twin(),
        other_sites: engine.other_sites(),
    }
}

/// Takes all messages of logs at the front of the queue, and the first other request. Small
/// messages of the same stream and origin are joined: each is a write of its own, which may wait for a
/// flush, so many small ones would fall behind.
fn take_messages(
    waiting: &mut mpsc::Receiver<Request>,
    stream: StreamId,
    message: LogMessage,
) -> (Vec<(StreamId, LogMessage)>, Option<Request>) {
    let mut messages = vec![(stream, message)];
    for _ in 0..QUEUE {
        match waiting.try_recv() {
            Ok(Request::LogMessage { stream, message }) => {
                let last = messages
                    .iter_mut()
                    .rfind(|(other, earlier)| *other == stream && !message.may_overtake(earlier));
                if last.is_none_or(|(_, last)| !last.append(&message)) {
                    messages.push((stream, message));
                }
            }
            Ok(other) => return (messages, Some(other)),
            Err(_empty) => break,
        }
    }
    (messages, None)
}

async fn send_disk_faults(handle: EngineHandle) {
    let mut changes = handle.database.disk_changes();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let fault = changes.borrow_and_update().fault;
        handle.input(Input::Disk(fault)).await;
    }
}

/// Sends a tick whenever the engine wants to be woken.
async fn send_ticks(mut wake_times: watch::Receiver<Duration>, handle: EngineHandle) {
    let started = Instant::now() - handle.database.uptime();
    loop {
        let at = *wake_times.borrow_and_update();
        // `Duration::MAX` stands for never, and cannot be added to an instant.
        let at = started + at.min(Duration::from_hours(24 * 365));
        let changed = tokio::select! {
            changed = wake_times.changed() => changed,
            () = tokio::time::sleep_until(at) => {
                handle.input(Input::Tick).await;
                wake_times.changed().await
            }
        };
        if changed.is_err() {
            return;
        }
    }
}
