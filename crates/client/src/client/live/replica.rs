//! The content of a copy, and the rules by which a stream changes it. It has no I/O and no clock.

mod load;
mod orders;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use self::load::{Basis, History, Hold, Load};
use self::orders::Orders;
use super::cache::Saved;
use crate::client::watch::copying::{ANY_TIME, Mark, Start};
use crate::{Change, ChangeOp, Selection, TreeItem};

/// The longest time between two reloads. No node reports that a key has got another owner.
pub(super) const RELOAD_INTERVAL: Duration = Duration::from_mins(10);
/// Several changes of metadata usually come together.
pub(super) const RELOAD_SOON: Duration = Duration::from_secs(1);

/// Items by their names without the prefix. The value of the prefix itself has the empty name.
pub(super) type Items = BTreeMap<String, Arc<TreeItem>>;

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Replica {
    /// What the names of the items omit.
    prefix: String,
    selection: Selection,
    /// The part of it that a load has covered.
    covered: Selection,
    /// What readers see.
    items: Items,
    /// The position of the stream at which it had exactly these items.
    cursor: Option<String>,
    /// The changes that readers do not see yet.
    buffer: BTreeMap<String, Option<Arc<TreeItem>>>,
    orders: Orders,
    /// The names that no load has listed since they were written, and whether that was on an earlier connection. The session
    /// does not cover those, and the present node may lack them.
    streamed: HashMap<String, bool>,
    load: Option<Load>,
    basis: Basis,
    history: History,
    /// The names that have occurred since a listing was first discarded. Those without an item may have been deleted by
    /// writes that the node lacks, whereas others that a later listing has were revealed.
    known: Option<HashSet<String>>,
    /// Whether all items are gone without a proof that they were deleted, and none has arrived since.
    pub(super) is_emptied: bool,
    /// The names of which the node had an older state at the last load.
    newer: BTreeSet<String>,
    /// Whether the stream has reached the end of a commit, and no change has followed.
    is_settled: bool,
    /// The greatest order of any metadata so far.
    newest_metadata: Option<String>,
    /// Whether metadata or rights have changed since the load began.
    needs_reload: bool,
    /// When the items were last known to be current, in Unix milliseconds.
    current_at: Option<u64>,
    /// Whether the cache file would have the value of the prefix itself.
    saves_own_value: bool,
    hold: Hold,
    /// As of the last publication.
    pub(super) freshness: Option<Freshness>,
}

#[derive(Debug)]
pub(super) enum Input {
    Opened(Start),
    Change(Change),
    Reset {
        has_only_purged: bool,
    },
    /// All keys were read with requests.
    Read {
        changes: Vec<Change>,
        is_behind: bool,
        is_whole: bool,
    },
    Mark(Mark),
    /// Time has passed.
    Tick,
}

/// The circumstances of an input.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment<'a> {
    /// The time of this machine, from which the age counts, in Unix milliseconds.
    pub(super) now: u64,
    /// The time of the node as far as it is known, by which values expire.
    pub(super) node_now: u64,
    /// For how long the node has reached no other member.
    pub(super) cut_off: Option<Duration>,
    /// For how long the keys at an edge have not followed its hub.
    pub(super) stale: Option<Duration>,
    /// The position of the stream.
    pub(super) cursor: Option<&'a str>,
}

#[derive(Debug, Default, PartialEq, Eq)]
#[must_use]
pub(super) struct Effects {
    /// The names whose items were published, and whether each had a value before.
    pub(super) changed: BTreeMap<String, bool>,
    /// The keys of those that are gone for another reason than their lifetime.
    pub(super) disappeared: Vec<String>,
    /// What the input has shown about the items, if anything.
    pub(super) freshness: Option<Freshness>,
    /// Whether a load has ended.
    pub(super) has_loaded: bool,
    /// Whether that load has replaced the items by none.
    pub(super) has_emptied: bool,
    /// Whether the stream has to continue from [`Replica::cursor`].
    pub(super) rewinds: bool,
    /// The longest time until the next reload.
    pub(super) reload_within: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    Current,
    Lagging,
    CatchingUp,
    CutOff,
    Stale,
}

impl Replica {
    /// A copy of a key and all below it.
    pub(super) fn new(prefix: &str) -> Self {
        let mut selection = Selection::default();
        selection.add_key(prefix);
        selection.add_below(prefix);
        let load = Some(Load::Replacing { is_complete: false });
        Self { prefix: prefix.to_owned(), selection, load, ..Self::default() }
    }

    /// Changes the keys of a copy of the root. Additional ones need a load.
    pub(super) fn select(&mut self, selection: Selection) {
        self.items.retain(|key, _| selection.has_key(key));
        self.buffer.retain(|key, _| selection.has_key(key));
        self.streamed.retain(|key, _| selection.has_key(key));
        self.newer.retain(|key| selection.has_key(key));
        self.orders.retain(|key| selection.has_key(key));
        self.covered = self.covered.intersection(&selection);
        self.selection = selection;
    }

    pub(super) const fn selection(&self) -> &Selection {
        &self.selection
    }

    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Whether the items are based on a cache file whose position is known.
    pub(super) const fn is_saved(&self) -> bool {
        self.cursor.is_some() && matches!(self.basis, Basis::Unloaded | Basis::File)
    }

    pub(super) const fn newer_than_node(&self) -> &BTreeSet<String> {
        &self.newer
    }

    pub(super) fn prefix(&self) -> &str {
        &self.prefix
    }

    pub(super) const fn items(&self) -> &Items {
        &self.items
    }

    pub(super) const fn current_at(&self) -> Option<u64> {
        self.current_at
    }

    pub(super) const fn is_loaded(&self) -> bool {
        !matches!(self.basis, Basis::Unloaded)
    }

    pub(super) const fn is_loading(&self) -> bool {
        self.load.is_some()
    }

    /// Takes the items of a cache file, until a node delivers the content.
    pub(super) fn restore(
        &mut self,
        Saved { items, current_at, cursor, .. }: Saved<TreeItem>,
        saves_own_value: bool,
        now: u64,
    ) {
        let named = |item: TreeItem| Some((self.name(&item.key)?.to_owned(), Arc::new(item)));
        self.items =
            items.into_iter().filter(|item| !is_expired(item, now)).filter_map(named).collect();
        (self.current_at, self.saves_own_value) = (Some(current_at), saves_own_value);
        self.cursor = cursor;
    }

    pub(super) fn apply(&mut self, input: Input, moment: Moment<'_>) -> Effects {
        let mut effects = Effects::default();
        match input {
            Input::Opened(start) => self.open(start),
            Input::Change(change) if change.op == ChangeOp::Metadata => {
                self.note_metadata(change.order);
            }
            Input::Change(change) => self.change(change),
            Input::Reset { has_only_purged } => self.reset(has_only_purged),
            Input::Read { changes, is_behind, is_whole } => {
                self.take_read(changes, is_behind);
                let lacks = is_behind.then_some(ANY_TIME);
                self.mark(Mark::CaughtUp { lacks, is_whole }, moment, &mut effects);
            }
            Input::Mark(Mark::NewRights) => self.needs_reload = true,
            Input::Mark(Mark::Unchanged) => self.list_all_items(),
            Input::Mark(mark) => self.mark(mark, moment, &mut effects),
            Input::Tick => self.expire(moment.node_now, &mut effects),
        }
        if self.load.is_none() && std::mem::take(&mut self.needs_reload) {
            effects.reload_within = Some(RELOAD_SOON);
        }
        if effects.has_loaded {
            self.covered.clone_from(&self.selection);
        }
        if moment.cut_off.is_some() {
            effects.freshness = Some(Freshness::CutOff);
        }
        effects
    }

    /// A load lists all metadata again, which must not lead to the next one. New metadata may concern keys that it has passed.
    fn note_metadata(&mut self, order: Option<String>) {
        let is_listing = matches!(
            self.load,
            Some(Load::Merging { .. } | Load::Replacing { is_complete: false })
        );
        let is_newest = order > self.newest_metadata;
        self.needs_reload |= !is_listing || (is_newest && self.is_loaded());
        if is_newest {
            self.newest_metadata = order;
        }
    }

    fn change(&mut self, mut change: Change) {
        let (order, value) = (change.order.take(), change.value.take());
        let Some(name) = self.name(&change.key).map(str::to_owned) else { return };
        self.is_settled = false;
        let shown =
            self.items.get(&name).filter(|_| !matches!(self.load, Some(Load::Replacing { .. })));
        // Items from a cache file or a plain read have no order, but a timestamp.
        let is_new = shown.is_none_or(|item| item.timestamp <= change.timestamp)
            && order.is_none_or(|order| self.orders.raise(&name, order, &change));
        let differs = shown.map(|item| item.uuid) != value.as_ref().map(|_| change.uuid);
        if is_new || !differs {
            self.newer.remove(&name);
        }
        if let Some(Load::Merging { listed, older }) = &mut self.load {
            listed.insert(name.clone());
            self.streamed.remove(&name);
            older.extend(
                (differs && !is_new && !self.buffer.contains_key(&name)).then(|| name.clone()),
            );
        }
        if !is_new {
            return;
        }
        let (key, uuid, timestamp, expires) =
            (change.key, change.uuid, change.timestamp, change.expires);
        let item = value.map(|value| Arc::new(TreeItem { key, uuid, timestamp, expires, value }));
        if let (Some(known), None | Some(Load::Resuming)) = (&mut self.known, &self.load) {
            known.insert(name.clone());
        }
        if item.is_none() {
            self.streamed.remove(&name);
        } else if self.load.is_none() {
            self.streamed.insert(name.clone(), false);
        }
        // Keys that come and go must not pile up while nothing can be published.
        if item.is_none() && !self.items.contains_key(&name) {
            self.buffer.remove(&name);
        } else {
            self.buffer.insert(name, item);
        }
    }

    fn mark(&mut self, mark: Mark, moment: Moment<'_>, effects: &mut Effects) {
        let is_whole = match mark {
            Mark::CaughtUp { lacks, is_whole } => {
                self.catch_up(lacks, effects);
                is_whole
            }
            Mark::Settled { is_whole } => is_whole,
            Mark::EndOfRead { is_within_event: false } if self.is_settled => true,
            Mark::EndOfRead { .. } | Mark::NewRights | Mark::Unchanged => return,
        };
        self.is_settled = is_whole;
        if !self.conclude_load(moment, effects) {
            return;
        }
        self.publish(moment.node_now, effects);
        self.cursor = moment.cursor.map(str::to_owned);
        if !is_whole {
            effects.freshness = Some(Freshness::Lagging);
        } else if self.load.is_none() {
            let lag = moment.cut_off.max(moment.stale).map_or(0, super::millis);
            self.current_at = Some(moment.now.saturating_sub(lag));
            effects.freshness = Some(moment.stale.map_or(Freshness::Current, |_| Freshness::Stale));
        }
        self.freshness = effects.freshness.or(self.freshness);
    }

    fn publish(&mut self, now: u64, effects: &mut Effects) {
        for (name, item) in std::mem::take(&mut self.buffer) {
            let item = item.filter(|item| !is_expired(item, now));
            let after = item.as_ref().map(|item| item.uuid);
            let before = match item {
                Some(item) => self.items.insert(name.clone(), item),
                None => self.items.remove(&name),
            };
            let is_lasting = |item: &Arc<TreeItem>| {
                item.expires.is_none() || effects.has_loaded && !is_expired(item, now)
            };
            let gone = before.as_ref().filter(|item| after.is_none() && is_lasting(item));
            effects.disappeared.extend(gone.map(|item| item.key.clone()));
            if before.as_ref().map(|item| item.uuid) != after {
                effects.changed.insert(name, before.is_some());
            }
        }
        self.is_emptied &= self.items.is_empty();
        self.orders.prune(&self.items);
    }

    /// Expiry does not rely on the node, which may be away or may never have had the value.
    fn expire(&mut self, now: u64, effects: &mut Effects) {
        let expired = self.items.extract_if(.., |_, item| is_expired(item, now));
        effects.changed.extend(expired.map(|(name, _)| (name, true)));
    }

    /// Lets only those values expire that the node lacks.
    pub(super) fn expire_unannounced(&mut self, now: u64) -> Effects {
        let mut effects = Effects::default();
        for name in &self.newer {
            if self.items.get(name).is_some_and(|item| is_expired(item, now)) {
                self.items.remove(name);
                effects.changed.insert(name.clone(), true);
            }
        }
        effects
    }

    /// `None` for a key that is not selected.
    fn name<'a>(&self, key: &'a str) -> Option<&'a str> {
        let rest = key.strip_prefix(&self.prefix).filter(|_| self.selection.has_key(key))?;
        if rest.is_empty() || self.prefix.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
    }
}

fn is_expired(item: &TreeItem, now: u64) -> bool {
    item.expires.is_some_and(|at| at <= now)
}
