//! One client that waits for changes, with a stream or a long poll.
//!
//! It reads the log by itself until it has caught up. Then it takes the changes that are read for
//! [all watchers](crate::http::routes::changes::watchers), and checks for each whether its caller may see it. If it falls behind by more than
//! `limits.stream_backlog`, it reads by itself again, which needs no memory but its cursor.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Prefix, Right, UnixMillis};
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::pool::Lease;
use kvs_storage::records::roll_calls::MarkerPosition;
use kvs_storage::records::{ChangesCursor, DigestCheck, DigestOutcome};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::batch::MirrorCheck;
use super::load::Load;
use super::streams::StreamPermit;
use super::watchers::{Delivery, Subscription};
use super::{Batch, Bounds, Item, Selection};
use crate::http::{Call, Problem};
use crate::operations::room::Room;
use crate::operations::{Denial, scopes};

/// How often to check whether the writes of a reader that is ahead of this node are lost. No commit announces that.
const AHEAD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Watcher {
    node: Arc<Node>,
    reader: Reader,
    cursor: ChangesCursor,
    subscription: Subscription,
    source: Source,
    /// Only for a stream. It counts while the cursor is loading.
    load: Option<Load>,
    /// Whether the last batch was whole, if the watcher [waits for that](Self::settling).
    is_whole: Option<bool>,
    /// Whether this is an edge that may have had half of a batch at the last read.
    had_half: bool,
    /// Changes of accounts, which may change what the caller can read.
    accounts: watch::Receiver<u64>,
    permit: StreamPermit,
}

/// The caller of a watcher, whose rights may change.
struct Reader {
    caller: Caller,
    /// The prefixes that its scopes reached at the start. If it loses one, it would otherwise miss changes unawares.
    prefixes: Vec<Prefix>,
    has_new_rights: bool,
}

impl Reader {
    fn new(caller: Caller, selection: &Selection) -> Self {
        let is_reached = |prefix: &&Prefix| scopes::check_reads_within(&caller, prefix).is_ok();
        let prefixes = selection.prefixes.iter().filter(is_reached).cloned().collect();
        Self { caller, prefixes, has_new_rights: false }
    }

    fn update_rights(&mut self, node: &Node) -> Result<(), Denial> {
        let before = self.caller.clone();
        scopes::update_rights(node, &mut self.caller)?;
        let [before, after] = [&before, &self.caller].map(|it| Some(&it.authenticated()?.rights));
        self.has_new_rights |= before != after;
        scopes::check_rights(&self.caller, &[Right::Read])?;
        self.prefixes.iter().try_for_each(|prefix| scopes::check_reads_within(&self.caller, prefix))
    }
}

/// Where the next changes are.
enum Source {
    Log,
    Mailbox,
    /// The rest of what was in the mailbox.
    Taken(Delivery),
}

impl Watcher {
    /// # Errors
    ///
    /// The caller or the node has too many.
    pub(crate) fn new(
        call: &Call,
        selection: Selection,
        cursor: ChangesCursor,
    ) -> Result<Self, Problem> {
        let permit = call.shared.streams.acquire((call.caller.subject(), call.client))?;
        Ok(Self {
            node: call.node.clone(),
            reader: Reader::new(call.caller.clone(), &selection),
            cursor,
            subscription: call.shared.watchers.subscribe(&call.node, Arc::new(selection)),
            source: Source::Log,
            load: None,
            is_whole: None,
            had_half: false,
            accounts: call.database().authenticator().changes(),
            permit,
        })
    }

    /// Shows all changes. Whoever reads them checks the rights of the caller.
    pub(crate) fn unrestricted(self) -> Self {
        Self { reader: Reader::new(Caller::local_admin(), self.selection()), ..self }
    }

    /// Lets batches have server-sent events while the cursor [is loading](super::load).
    pub(super) fn streaming(self, is_resumed: bool) -> Self {
        Self { load: Some(Load::begin(!is_resumed && self.cursor.is_loading())), ..self }
    }

    /// Makes [`Self::wait`] after a batch that is not [whole](Batch::is_whole) end as soon as the next one can be.
    pub(crate) fn settling(self) -> Self {
        Self { is_whole: Some(false), ..self }
    }

    pub(crate) const fn node(&self) -> &Arc<Node> {
        &self.node
    }

    pub(crate) fn selection(&self) -> &Selection {
        self.subscription.selection()
    }

    /// The position after the last batch.
    pub(crate) const fn cursor(&self) -> &ChangesCursor {
        &self.cursor
    }

    /// Whether the caller may read other keys than at the last call: its scopes or groups have changed, or metadata that
    /// governs its keys.
    pub(crate) fn take_new_rights(&mut self) -> bool {
        std::mem::take(&mut self.reader.has_new_rights) && !self.reader.caller.is_unrestricted()
    }

    /// Notes the same for the time since the client got a cursor.
    pub(crate) fn check_access_since(&mut self, cursor: &ChangesCursor) {
        self.reader.has_new_rights |= self.node.database().access_changes().are_after(cursor);
    }

    /// Waits until the next batches can reach a marker. That is far cheaper than a read of the log for each client.
    pub(crate) async fn wait_for_shared_reader(&self, marker: MarkerPosition) {
        self.subscription.watchers().until_announced(&self.node, marker.sequence).await;
    }

    /// Makes the next batch come from a snapshot that is taken after this call.
    pub(crate) fn leave_shared(&mut self) {
        self.source = Source::Log;
    }

    /// Goes on with everything that exists.
    pub(crate) fn start_over(&mut self) {
        self.cursor = ChangesCursor::beginning(&self.node.present());
        self.load = self.load.map(|_| Load::begin(true));
        self.source = Source::Log;
    }

    /// Moves from the beginning to the end of the listing if the values that the caller may read have this digest. Returns
    /// whether they have.
    pub(crate) async fn skip_listing(&mut self, digest: String) -> Result<bool, Problem> {
        let mut turns = self.take_turns().await?;
        let mut check =
            Box::new(DigestCheck::new(&self.selection().prefixes, digest, self.cursor.clone()));
        loop {
            let (database, present) = (self.node.database(), self.node.present());
            let step =
                database.view(&self.reader.caller, move |view| view.check_digest(check, &present));
            match step.await? {
                DigestOutcome::Unfinished(rest) => check = rest,
                DigestOutcome::Same(cursor) => {
                    self.cursor = cursor;
                    return Ok(true);
                }
                DigestOutcome::Different => return Ok(false),
            }
            drop(turns);
            turns = self.take_turns().await?;
        }
    }

    /// The next changes, which may be none. `None` if the client has to start over.
    ///
    /// # Errors
    ///
    /// The caller may no longer read, or the store cannot be read.
    pub(crate) async fn read(&mut self, bounds: Bounds) -> Result<Option<Batch>, Problem> {
        self.reader.update_rights(&self.node)?;
        let mirror = MirrorCheck::before_read(&self.node, self.selection());
        if self.had_half && !mirror.has_half {
            // The shared reader may not have reached the commit with the other half yet.
            self.leave_shared();
        }
        let mut batch = match self.take_shared(bounds.items) {
            // Boxed: an idle watcher would otherwise keep the memory for it.
            None => Box::pin(self.read_log(bounds)).await?,
            shared => shared,
        };
        if let Some(batch) = &mut batch {
            self.cursor.clone_from(&batch.next);
            self.is_whole = self.is_whole.and(Some(batch.is_whole));
            self.had_half = mirror.after_read(&self.node, self.selection(), batch);
        }
        Ok(batch)
    }

    /// After a batch that is not whole, returns how long this node has waited for the missing proof.
    pub(crate) fn time_without_proof(&self) -> Duration {
        // The mirror of an edge has given up before it wrote the changes.
        if self.had_half {
            return kvs_edge::mirror::PATIENCE;
        }
        let write = self.cursor.unproven_write(&self.node.present());
        write.map_or(Duration::ZERO, |write| self.subscription.note_awaited(write))
    }

    /// After a batch without `more`, waits until there is a reason to read again, but at most until `deadline`.
    pub(crate) async fn wait(&mut self, deadline: Instant) {
        let (now, wall) = (Instant::now(), self.node.database().now());
        let until = |at: UnixMillis| Duration::from_millis(at.0.saturating_sub(wall.0));
        let token_expiry =
            self.reader.caller.authenticated().map(|user| until(user.claims.exp.millis()));
        let check = self.cursor.is_ahead().then_some(AHEAD_CHECK_INTERVAL);
        let left = deadline.saturating_duration_since(now);
        let left = token_expiry.into_iter().chain(check).fold(left, Duration::min);
        let awaits_mirror = self.had_half && self.is_whole.is_some();
        tokio::select! {
            biased;
            () = self.subscription.delivered() => {}
            () = self.subscription.proven(&self.cursor), if self.is_whole == Some(false) => {}
            () = self.node.database().edges().until_whole(), if awaits_mirror => {}
            Ok(()) = self.accounts.changed(), if token_expiry.is_some() => {}
            () = self.node.database().lifecycle().ending_streams().cancelled() => {}
            () = sleep_until(now + left) => {}
        }
    }

    /// The next of the changes that were read for all; `None` if the watcher has to read by itself.
    fn take_shared(&mut self, limit: usize) -> Option<Batch> {
        let mut delivery = match std::mem::replace(&mut self.source, Source::Log) {
            Source::Log => return None,
            Source::Mailbox => self.empty_mailbox()?,
            Source::Taken(rest) => rest,
        };
        if let Some(position) = delivery.quiet_until.take() {
            self.cursor.pass(position);
        }
        let (queue, now) = (delivery.events.as_mut()?, self.node.database().now());
        let (changes, events) =
            self.cursor.follow(queue, &delivery.progress, limit, &self.reader.caller, now)?;
        let pairs = changes.items.into_iter().zip(events);
        let items: Vec<_> =
            pairs.map(|(change, event)| Item { change, encoded: event.encoded }).collect();
        if items.iter().any(|item| item.lacks_value(self.selection())) {
            return None;
        }
        self.source = if changes.more { Source::Taken(delivery) } else { Source::Mailbox };
        Some(Batch {
            loaded: Vec::new(),
            items,
            next: changes.next,
            more: changes.more,
            is_whole: changes.is_whole,
            room: None,
        })
    }

    fn empty_mailbox(&mut self) -> Option<Delivery> {
        self.subscription.take().inspect(|mail| self.reader.has_new_rights |= mail.has_new_metadata)
    }

    async fn read_log(&mut self, bounds: Bounds) -> Result<Option<Batch>, Problem> {
        let room = Room::new(self.node.database(), self.permit.user(), bounds.bytes).patient();
        let room = room.since(self.running_load().map(|load| load.since));
        loop {
            if let Some(batch) = room.accept(self.read_into(room.clone(), bounds).await?) {
                self.load.iter_mut().for_each(Load::count_read);
                if batch.as_ref().is_some_and(|batch| !batch.more) {
                    self.source = Source::Mailbox;
                }
                return Ok(batch);
            }
            room.wait().await?;
        }
    }

    async fn read_into(&mut self, room: Room, bounds: Bounds) -> Result<Option<Batch>, Problem> {
        let _turns = self.take_turns().await?;
        // The log has what is in the mailbox.
        drop(self.empty_mailbox());
        let (selection, from) = (self.subscription.selection().clone(), self.cursor.clone());
        let (database, present) = (self.node.database(), self.node.present());
        let step = self.running_load().and_then(|load| load.next_step(&database.pools().responses));
        let watchers = self.subscription.watchers().clone();
        let reading = database.view(&self.reader.caller, move |view| match step {
            Some(step) => {
                step.read((view, &watchers.loads), &selection, from, &present, bounds, &room)
            }
            None => Batch::read(view, &selection, from, &present, bounds, &room)
                .map(|batch| (batch, false)),
        });
        let (batch, was_wasteful) = reading.await?;
        if was_wasteful {
            self.load.iter_mut().for_each(Load::stop_sharing);
        }
        Ok(batch)
    }

    fn running_load(&self) -> Option<Load> {
        self.load.filter(|_| self.cursor.is_loading())
    }

    /// Waits until the watcher may read by itself, which can take long.
    async fn take_turns(&mut self) -> Result<(Option<Lease>, Lease), Problem> {
        let (pools, user) = (self.node.database().pools(), self.permit.user());
        let of_load = match self.running_load() {
            Some(load) => Some(pools.loads.take_since(user, 1, Some(load.since)).await),
            None => None,
        };
        let turn = pools.watcher_reads.take(user, 1).await;
        if self.load.as_mut().is_some_and(|load| std::mem::take(&mut load.is_new)) {
            // The listing has what was committed meanwhile, so the load need not pass that in the log too.
            self.cursor.pass(self.node.database().present_position());
        }
        self.reader.update_rights(&self.node)?;
        Ok((of_load, turn))
    }
}
