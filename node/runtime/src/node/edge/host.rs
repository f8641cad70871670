//! Connects the mirror to this node's store, its clocks and the hub.

mod copies;
mod lockout;
mod modes;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::Client;
use kvs_core::audit::Subject;
use kvs_core::engine::DiskFault;
use kvs_core::{Key, NodeId, Prefix, RecordId, Timestamp, UnixMillis, Version};
use kvs_edge::digest::{Fingerprints, ScanLimit};
use kvs_edge::invitation::{Invitation, hash_secret};
use kvs_edge::message::{Entry, MAX_KEYS, Profile, Range, Report, Request, Response};
use kvs_edge::mirror::{Fault, Host, Incoming, Journals, Local, LocalChanges, Notice, State};
use kvs_edge::receipt::Run;
use kvs_edge::roll_call::Call;
use kvs_edge::status::Direction;
use kvs_storage::caller::Caller;
use kvs_storage::records::mirrored::{self, RowRange};
use kvs_storage::records::{Change, ChangesCursor, Cursor as _, KeyFilter as _, Operation, View};
use kvs_storage::store::StoreError;
use kvs_storage::writer::{Aborted, SubmitError, Write, WriteError};
use tokio::sync::watch;
use tokio::time::sleep;

use self::lockout::Lockout;
use self::modes::PushedModes;
use super::hidden::Recheck;
use super::runner::enrolment::kept_file;
use super::{HubConnection, clients, route, status};
use crate::database::edges::{EdgeRecord, OwnMirror};
use crate::node::Node;

/// Small, since a push that is interrupted begins anew.
const PUSH_BYTES: usize = 60 << 10;
/// What an entry takes besides its key and value.
const ENTRY_BYTES: usize = 50;
/// Writes within this time are pushed together.
const PUSH_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct MirrorHost {
    node: Arc<Node>,
    hub: HubConnection,
    run: Run,
    committed: watch::Receiver<u64>,
    recheck: Recheck,
    pushed_modes: PushedModes,
    lockout: Lockout,
    notices: BTreeSet<Notice>,
    /// Whether the last atomic write was refused for lack of space. The monitor of the disk may see that later, or no more.
    has_lacked_space: bool,
}

impl MirrorHost {
    pub(super) fn new(
        node: Arc<Node>,
        run: Run,
        invitation: &Invitation,
        saved: &OwnMirror,
    ) -> Result<Self, Fault> {
        Ok(Self {
            hub: HubConnection::new(invitation, saved)?,
            run,
            committed: node.database.writer().committed(),
            recheck: Recheck::default(),
            pushed_modes: PushedModes::default(),
            lockout: Lockout::default(),
            notices: BTreeSet::new(),
            has_lacked_space: false,
            node,
        })
    }

    /// The roll calls that the hub has sent since the last time, each with a client for its answer.
    pub(super) fn take_calls(&mut self) -> Vec<(Call, Client)> {
        self.hub.take_calls()
    }

    /// Another node may take over at once, and this one does not receive its writes. In the second until this mirror is
    /// ended, it would push older values, and take new keys for lost ones, which it would write back over later deletes.
    fn check_disk(&self) -> Result<(), Fault> {
        let fault = self.node.disabling_fault();
        fault.map_or(Ok(()), |fault| Err(Fault::Unavailable(fault.reason().to_owned())))
    }

    async fn view<T: Send + 'static>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Fault> {
        self.node.database.view(&Caller::local_admin(), read).await.map_err(failed)
    }

    /// A time that has passed by the clocks of both stores. The safe time alone would do, but on a device that is mostly
    /// off it is weeks behind, and each comparison would push the values that have expired since.
    fn passed_time(&self) -> UnixMillis {
        self.node.database.clock().with_keeper(|keeper, reading| {
            let now = keeper.read(reading);
            keeper.hub_time(now.uptime).map_or(now.safe, |hub| hub.min(now.time))
        })
    }

    async fn newest(&self, key: &Key) -> Result<Option<Version>, Fault> {
        self.node.database.version(&RecordId::value(key.clone())).await.map_err(failed)
    }

    /// A key as the original of a push.
    async fn local(&self, key: &Key) -> Result<Local, Fault> {
        let newest = self.newest(key).await?;
        let entry = mirrored::entry(key, newest.as_ref(), self.passed_time()).map_err(failed)?;
        let head = newest.as_ref().map(Version::head);
        Ok(Local {
            entry: self.node.with_readers(entry, key, head).await.map_err(failed)?,
            version: newest.as_ref().map(|version| version.uuid),
            timestamp: newest.as_ref().map_or(Timestamp::MIN, |version| version.timestamp),
            lacks_lineage: newest.as_ref().is_some_and(|version| version.lineage.is_none()),
            is_restored: newest.is_some_and(|version| !self.node.knows_member(version.origin.node)),
        })
    }

    /// The writes that save the state, the session and the journal.
    fn begin_write(&self, state: &State) -> Result<Vec<Write>, Fault> {
        self.check_disk()?;
        self.node.check_writable().map_err(failed)?;
        let runner = Some(self.node());
        let own = OwnMirror { state: state.clone(), runner, ..self.hub.to_save() };
        let mut records = vec![EdgeRecord::Own(Some(Box::new(own)))];
        if self.journals().get(&self.node()) != Some(&state.journal) {
            records.push(EdgeRecord::Journal(self.node(), state.journal.clone()));
        }
        records.iter().map(|record| record.to_write().map_err(failed)).collect()
    }

    fn is_hint(&self, change: &Change<ChangesCursor>, pushed: &[Prefix]) -> bool {
        let is_of_other_node = change.head.origin.node != self.node.database.identity().node;
        match change.operation {
            Operation::Put | Operation::Delete => is_of_other_node || pushed.includes(&change.key),
            // The hub may have an earlier value, which does not expire.
            Operation::Expire => pushed.includes(&change.key),
            Operation::Metadata | Operation::Conflict => false,
        }
    }
}

impl Host for MirrorHost {
    fn node(&self) -> NodeId {
        self.node.database.identity().node
    }

    fn run(&self) -> Run {
        self.run
    }

    fn journals(&self) -> Journals {
        let known = self.node.database.edges().read();
        known.map_or_default(|known| known.journals.clone())
    }

    fn now(&self) -> UnixMillis {
        self.node.database.now()
    }

    fn timestamp(&self) -> UnixMillis {
        self.node.database.times().timestamp
    }

    async fn separate(&mut self) -> Result<UnixMillis, Fault> {
        let (writer, now) = (self.node.database.writer(), self.timestamp());
        // This waits for the writes in the queue.
        writer.advance_clock(Timestamp::at(now)).await.map_err(failed)?;
        let time = now.max(writer.last_timestamp().millis()).after(Duration::from_millis(1));
        writer.advance_clock(Timestamp::at(time)).await.map_err(failed)?;
        Ok(time)
    }

    fn uptime(&self) -> Duration {
        self.node.database.uptime()
    }

    fn jitter(&mut self, longest: Duration) -> Duration {
        rand::random_range(longest / 2..=longest)
    }

    async fn call(&mut self, request: Request) -> Result<Response, Fault> {
        self.check_disk()?;
        self.recheck.note_request(&request);
        let response = self.hub.call(request).await?;
        self.recheck.note(&response);
        if let Response::Report(hub) = &response {
            self.pushed_modes.has_new_assignment |= hub.assignment.is_some();
            let clock = self.node.database.clock();
            clock.with_keeper(|keeper, reading| {
                keeper.note_hub_time(hub.time, reading.uptime);
                if let Some(timestamp) = hub.received {
                    keeper.note_hub_timestamp(timestamp, reading.uptime);
                }
            });
            if let Some(assigned) = hub.assignment.as_ref().and_then(|new| new.route.as_ref()) {
                route::receive(&self.node, self.hub.invitation(), assigned).await?;
            }
        }
        Ok(response)
    }

    async fn poll(
        &mut self,
        request: Request,
        patience: Duration,
    ) -> Result<Option<Response>, Fault> {
        let changed = async {
            // It fails if the node stops.
            let _ = self.committed.changed().await;
            sleep(PUSH_DELAY).await;
        };
        tokio::select! {
            biased;
            response = self.hub.poll(request) => {
                response.inspect(|response| self.recheck.note(response)).map(Some)
            }
            _ = tokio::time::timeout(patience, changed) => Ok(None),
        }
    }

    async fn changes(&mut self, state: &State, after: Option<&str>) -> Result<LocalChanges, Fault> {
        self.committed.mark_unchanged();
        let (latest, present) = (self.node.database.writer().last_timestamp(), self.node.present());
        let others = present.coverage.as_ref().filter(|coverage| !coverage.is_only_member);
        let complete_up_to = others.map_or(latest, |coverage| coverage.seen.complete_up_to());
        let from = after.map_or_else(|| Ok(ChangesCursor::end(&present)), ChangesCursor::from_text);
        let [pulled, pushed] =
            [Direction::Pull, Direction::Push].map(|way| status::prefixes(&state.status, way));
        let (from, prefixes) = (from.map_err(failed)?, [pulled.as_slice(), &pushed].concat());
        let page = self.view(move |view| view.changes_since(&prefixes, &from, MAX_KEYS, &present));
        let page = page.await?.ok_or(Fault::Reset)?;
        let rechecked = match after {
            Some(_) => self.recheck.take_due(&self.node, pulled).await.map_err(failed)?,
            None => Vec::new(),
        };
        let (metadata, deleted) = self
            .pushed_modes
            .follow(&self.node, &pushed, &page.items, after.is_none())
            .await
            .map_err(failed)?;
        let keys = page
            .items
            .iter()
            .filter(|change| self.is_hint(change, &pushed))
            .map(|change| change.key.to_string());
        Ok(LocalChanges {
            keys: keys.chain(rechecked).chain(deleted).collect(),
            metadata,
            cursor: page.next.to_text(),
            more: page.more,
            latest,
            complete_up_to,
        })
    }

    async fn has_changed(&mut self, prefix: &str, after: Timestamp) -> Result<bool, Fault> {
        let prefix = Prefix::Under(Key::client(prefix).map_err(failed)?);
        Ok(self.view(move |view| view.count_changed(&[prefix], after)).await? > 0)
    }

    async fn scan(&mut self, range: &Range) -> Result<Fingerprints, Fault> {
        let rows = RowRange::try_from(range).map_err(failed)?;
        let (role, now) = (self.node.role_in(range, Direction::Push), self.passed_time());
        self.view(move |view| view.fingerprints(&rows, &role, ScanLimit::EDGE, now)).await
    }

    async fn read(&mut self, keys: &[String]) -> Result<Vec<Local>, Fault> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for key in keys {
            let local = self.local(&Key::client(key).map_err(failed)?).await?;
            bytes += ENTRY_BYTES + key.len() + local.entry.size();
            if bytes > PUSH_BYTES && !found.is_empty() {
                break;
            }
            found.push(local);
        }
        Ok(found)
    }

    async fn write(&mut self, state: &State, copies: Vec<Incoming>) -> Result<(), Fault> {
        let (mut writes, mut refusal) = (self.begin_write(state)?, None);
        for copy in copies {
            match self.prepare(state, copy).await {
                Ok(prepared) => writes.extend(prepared),
                // One key must not hold up the others.
                Err(fault) => refusal = refusal.or(Some(fault)),
            }
        }
        let results = self.node.database.write(writes).await.map_err(failed)?;
        self.node.database.edges().write().running = Some(state.clone());
        self.lockout.check_if_due(&self.node, state).await;
        // A rejected key has changed meanwhile, which is a hint of its own.
        let mut errors = results.into_iter().filter_map(Result::err);
        let error = errors.find(|error| !matches!(error, WriteError::Rejected(_)));
        refusal.or(error.map(failed)).map_or(Ok(()), Err)
    }

    async fn write_atomic(&mut self, state: &State, pulled: Vec<Entry>) -> Result<(), Fault> {
        let mut writes = self.begin_write(state)?;
        for entry in pulled {
            writes.extend(self.prepare(state, Incoming::Pulled(entry)).await?);
        }
        let database = &self.node.database;
        let written = database.write_atomic(Subject::Node, writes).await;
        self.has_lacked_space = matches!(
            written,
            Ok(Err(Aborted::Refused(_, WriteError::Full)))
                | Err(SubmitError::Store(StoreError::Full { .. }))
        );
        match written {
            // A refusal would make the mirror write the keys one by one.
            Err(busy @ SubmitError::QueueFull) => return Err(Fault::Unavailable(busy.to_string())),
            written => written.map_err(failed)?.map_err(failed)?,
        };
        database.edges().write().running = Some(state.clone());
        self.lockout.check_if_due(&self.node, state).await;
        Ok(())
    }

    fn note_new_readers(&mut self, pushed: &Entry) {
        if pushed.content.is_some() && pushed.privacy().is_some() {
            self.notices.insert(Notice::PrivateAtHub(copies::group_as_word(pushed)));
        }
    }

    fn take_notices(&mut self) -> BTreeSet<Notice> {
        self.notices.extend(clients::expiring(&self.node).map(Notice::OfClients));
        std::mem::take(&mut self.notices)
    }

    fn has_room(&self) -> bool {
        self.node.database.disk().fault != Some(DiskFault::Full)
    }

    fn is_full(&self) -> bool {
        self.has_lacked_space || !self.has_room()
    }

    fn is_in_sync(&self) -> bool {
        self.node.cluster().is_none_or(|cluster| {
            let coverage = &cluster.engine.latest().coverage;
            !coverage.awaits_seen
                && coverage.impaired.is_empty()
                && coverage.site_members.iter().all(|node| coverage.confirming.contains(node))
        })
    }

    fn has_pusher(&self, prefix: &str) -> bool {
        let database = &self.node.database;
        let Some(known) = database.edges().read() else { return false };
        let pushers = known.pushers.iter().filter(|(pushed, _)| kvs_edge::overlap(pushed, prefix));
        let directory = database.authenticator().directory();
        pushers
            .flat_map(|(_, users)| users)
            .any(|user| directory.user_by_id(*user, database.now()).is_some())
    }

    async fn report(&mut self, state: &State) -> Result<Report, Fault> {
        self.lockout.note_report();
        let pending_writes = self.node.pending_writes(state).await.map_err(failed)?;
        Ok(Report {
            store: self.node.store_id(),
            machine: self.node.database.name(),
            pending_writes,
            kept_file: kept_file(&self.node, self.hub.invitation()).await,
            ..Report::default()
        })
    }

    fn profile(&self) -> Profile {
        let (invitation, routes) = (self.hub.invitation(), self.node.database.edges().routes());
        // A saved route is not in use until the next mirror has started.
        let has_moved = routes.apply(invitation.clone()) == *invitation;
        Profile {
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            hub: invitation.hub.clone(),
            revision: if has_moved { routes.revision(invitation) } else { invitation.revision },
            secret: invitation.login_secret().as_deref().map(hash_secret),
            ..Profile::default()
        }
    }

    fn route_problem(&self) -> Option<String> {
        let routes = self.node.database.edges().routes();
        routes.pending(self.hub.invitation()).and(routes.problem.clone())
    }

    fn client_problem(&self) -> Option<String> {
        clients::expired(&self.node).or_else(|| self.lockout.problem())
    }
}

pub(super) fn failed(error: impl Display) -> Fault {
    Fault::Refused(format!("at the edge: {error}"))
}
