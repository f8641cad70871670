//! The content of a copy, and the rules by which a stream changes it. It has no I/O and no clock.

mod orders;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use self::orders::Orders;
use crate::client::watch::copying::{Mark, Opening, Start};
use crate::{ChangeOp, FullChange, TreeItem};

/// A change of permissions causes no events for the keys that it reveals or hides.
const RELOAD_INTERVAL: Duration = Duration::from_mins(10);
/// For a node that lacks writes of the copy, and so cannot show which keys are hidden.
const RELOAD_WHILE_BEHIND: Duration = Duration::from_mins(1);
/// Several changes of metadata usually come together.
pub(super) const RELOAD_SOON: Duration = Duration::from_secs(1);
/// The milliseconds of contact after which a node that was cut off counts as caught up.
const CATCH_UP: u64 = 20_000;

/// Items by their names without the prefix. The value of the prefix itself has the empty name.
pub(super) type Items = BTreeMap<String, Arc<TreeItem>>;

#[derive(Debug, Default)]
pub(super) struct Replica {
    prefix: String,
    /// What readers see.
    items: Items,
    /// The changes that readers do not see yet.
    buffer: BTreeMap<String, Option<Arc<TreeItem>>>,
    orders: Orders,
    /// The names that no load has listed since they were written, and whether that was on an earlier connection. The session
    /// does not cover those, and the present node may lack them.
    streamed: HashMap<String, bool>,
    load: Option<Load>,
    /// Whether the items are from a node, not from a cache file.
    is_loaded: bool,
    /// `None` if the node of this connection does not mark the ends of its commits. Otherwise, whether the stream has
    /// reached such an end, and no change has followed.
    is_settled: Option<bool>,
    /// The greatest order of any metadata so far.
    newest_metadata: Option<String>,
    /// Whether metadata or rights have changed since the load began.
    needs_reload: bool,
    /// When the items were last known to be current, in Unix milliseconds.
    current_at: Option<u64>,
    /// Whether the cache file would have the value of the prefix itself.
    saves_own_value: bool,
    hold: Hold,
}

/// Whether the first load was held back, because its node was cut off and had older content than the cache file.
#[derive(Debug, Default)]
enum Hold {
    #[default]
    Never,
    CutOff,
    /// The node has contact again, and may catch up until this time.
    Until(u64),
}

/// The node is listing all keys.
#[derive(Debug)]
enum Load {
    /// The buffer replaces the items, even with older values. A node that is cut off may delay that when it is complete.
    Replacing { is_complete: bool },
    /// The events are ordinary changes, so no value goes back. The keys that are not listed have been hidden.
    Merging { listed: HashSet<String> },
}

#[derive(Debug)]
pub(super) enum Input {
    Opened(Opening),
    Change(FullChange),
    Reset,
    Mark(Mark),
    /// Time has passed.
    Tick,
}

/// The circumstances of an input.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    /// The time of this machine, from which the age counts, in Unix milliseconds.
    pub(super) now: u64,
    /// The time of the node as far as it is known, by which values expire.
    pub(super) node_now: u64,
    /// For how long the node has reached no other member.
    pub(super) cut_off: Option<Duration>,
    /// For how long the keys at an edge have not followed its hub.
    pub(super) stale: Option<Duration>,
}

#[derive(Debug, Default, PartialEq, Eq)]
#[must_use]
pub(super) struct Effects {
    /// The names whose items were published, and whether each had a value before.
    pub(super) changed: BTreeMap<String, bool>,
    /// What the input has shown about the items, if anything.
    pub(super) freshness: Option<Freshness>,
    /// Whether a load has ended.
    pub(super) has_loaded: bool,
    /// Whether that load has replaced the items, instead of being merged into them.
    pub(super) has_replaced: bool,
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
    pub(super) fn new(prefix: &str) -> Self {
        let load = Some(Load::Replacing { is_complete: false });
        Self { prefix: prefix.to_owned(), load, ..Self::default() }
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
        self.is_loaded
    }

    pub(super) const fn is_loading(&self) -> bool {
        self.load.is_some()
    }

    /// Takes the items of a cache file, until a node delivers the content.
    pub(super) fn restore(
        &mut self,
        items: Vec<TreeItem>,
        saves_own_value: bool,
        current_at: u64,
        now: u64,
    ) {
        let named = |item: TreeItem| Some((self.name(&item.key)?.to_owned(), Arc::new(item)));
        self.items =
            items.into_iter().filter(|item| !is_expired(item, now)).filter_map(named).collect();
        (self.current_at, self.saves_own_value) = (Some(current_at), saves_own_value);
    }

    pub(super) fn apply(&mut self, input: Input, moment: Moment) -> Effects {
        let mut effects = Effects::default();
        match input {
            Input::Opened(opening) => self.open(opening),
            Input::Change(full) if full.change.op == ChangeOp::Metadata => {
                self.note_metadata(full.order);
            }
            Input::Change(full) => self.change(full),
            Input::Reset => self.start_anew(),
            Input::Mark(Mark::NewRights) => self.needs_reload = true,
            Input::Mark(mark) => self.mark(mark, moment, &mut effects),
            Input::Tick => self.expire(moment.node_now, &mut effects),
        }
        if self.load.is_none() && std::mem::take(&mut self.needs_reload) {
            effects.reload_within = Some(RELOAD_SOON);
        }
        if moment.cut_off.is_some() {
            effects.freshness = Some(Freshness::CutOff);
        }
        effects
    }

    fn open(&mut self, Opening { settles, start }: Opening) {
        self.is_settled = settles.then_some(false);
        match (start, &self.load) {
            (Start::Resumed, _) => {
                self.streamed.values_mut().for_each(|is_earlier| *is_earlier = true);
            }
            // The orders that a merge needs are gone once a replacement has begun.
            (Start::Fresh, _) | (Start::Reload, Some(Load::Replacing { .. })) => self.start_anew(),
            (Start::Reload, _) => self.load = Some(Load::Merging { listed: HashSet::new() }),
        }
    }

    fn start_anew(&mut self) {
        (self.buffer, self.orders, self.streamed) = Default::default();
        self.load = Some(Load::Replacing { is_complete: false });
        self.note_settled(false);
    }

    fn note_settled(&mut self, is_settled: bool) {
        self.is_settled = self.is_settled.and(Some(is_settled));
    }

    /// A load lists all metadata again, which must not lead to the next one. New metadata may concern keys that it has passed.
    fn note_metadata(&mut self, order: Option<String>) {
        let is_listing = matches!(
            self.load,
            Some(Load::Merging { .. } | Load::Replacing { is_complete: false })
        );
        let is_newest = order > self.newest_metadata;
        self.needs_reload |= !is_listing || (is_newest && self.is_loaded);
        if is_newest {
            self.newest_metadata = order;
        }
    }

    fn change(&mut self, FullChange { change, order, value }: FullChange) {
        let Some(name) = self.name(&change.key).map(str::to_owned) else { return };
        self.note_settled(false);
        if let Some(Load::Merging { listed }) = &mut self.load {
            listed.insert(name.clone());
            self.streamed.remove(&name);
        }
        if order.is_some_and(|order| !self.orders.raise(&name, order, change.op)) {
            return;
        }
        let (key, uuid, timestamp, expires) =
            (change.key, change.uuid, change.timestamp, change.expires);
        let item = value.map(|value| Arc::new(TreeItem { key, uuid, timestamp, expires, value }));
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

    fn mark(&mut self, mark: Mark, moment: Moment, effects: &mut Effects) {
        let is_whole = match mark {
            Mark::CaughtUp { is_behind, is_whole } => {
                self.catch_up(is_behind, effects);
                is_whole
            }
            Mark::Settled { is_whole } => is_whole,
            Mark::EndOfRead { .. } if self.is_settled.is_none() => true,
            Mark::EndOfRead { is_within_event: false } if self.is_settled == Some(true) => true,
            Mark::EndOfRead { .. } | Mark::NewRights => return,
        };
        self.note_settled(is_whole);
        if let Some(Load::Replacing { is_complete }) = self.load {
            if !is_complete {
                return;
            }
            if self.holds_back(moment) {
                effects.freshness = Some(Freshness::CatchingUp);
                return;
            }
            self.finish_replacing(effects);
        }
        self.publish(moment.node_now, effects);
        if !is_whole {
            effects.freshness = Some(Freshness::Lagging);
        } else if self.load.is_none() {
            let lag = moment.cut_off.max(moment.stale).map_or(0, super::millis);
            self.current_at = Some(moment.now.saturating_sub(lag));
            effects.freshness = Some(moment.stale.map_or(Freshness::Current, |_| Freshness::Stale));
        }
    }

    fn catch_up(&mut self, is_behind: bool, effects: &mut Effects) {
        match self.load.take() {
            None => {}
            Some(Load::Replacing { .. }) => self.load = Some(Load::Replacing { is_complete: true }),
            Some(Load::Merging { .. }) if is_behind => effects.note_load(RELOAD_WHILE_BEHIND),
            Some(Load::Merging { mut listed }) => {
                // A node of 0.2 cannot tell that it lacks the writes that another node has delivered.
                let is_old = self.is_settled.is_none();
                self.streamed.retain(|name, is_earlier| {
                    is_old && *is_earlier && self.items.contains_key(name)
                });
                listed.extend(self.streamed.keys().cloned());
                self.hide_all_but(&listed);
                effects.note_load(RELOAD_INTERVAL);
            }
        }
    }

    /// Forgets the orders too, since a key has the same one when it is revealed again.
    fn hide_all_but(&mut self, listed: &HashSet<String>) {
        let buffered = self.buffer.iter().filter(|(_, item)| item.is_some()).map(|(name, _)| name);
        let hidden = self.items.keys().chain(buffered).filter(|name| !listed.contains(*name));
        for name in hidden.cloned().collect::<Vec<_>>() {
            self.orders.forget(&name);
            self.buffer.insert(name, None);
        }
    }

    /// A node that is cut off may lack what the copy already has, and so may one that has just regained contact.
    fn holds_back(&mut self, Moment { node_now, cut_off, .. }: Moment) -> bool {
        if self.is_loaded {
            return cut_off.is_some();
        }
        match (cut_off, &self.hold) {
            (Some(_), _) => self.hold = Hold::CutOff,
            (None, Hold::CutOff) => self.hold = Hold::Until(node_now.saturating_add(CATCH_UP)),
            (None, Hold::Until(end)) if node_now < *end => {}
            (None, _) => return false,
        }
        !self.covers_cache(node_now)
    }

    /// Whether the load has each saved value or a newer one, and no key that was deleted before the file was saved.
    fn covers_cache(&self, now: u64) -> bool {
        let loaded = |name| self.buffer.get(name)?.as_ref().map(|item| item.timestamp);
        let was_deleted = |(name, item): (&String, &Option<Arc<TreeItem>>)| {
            let is_old =
                |item: &TreeItem| Some(item.timestamp) < self.current_at && !is_expired(item, now);
            let is_saved = self.saves_own_value || !name.is_empty();
            is_saved && !self.items.contains_key(name) && item.as_deref().is_some_and(is_old)
        };
        self.items.iter().all(|(name, item)| loaded(name) >= Some(item.timestamp))
            && !self.buffer.iter().any(was_deleted)
    }

    fn finish_replacing(&mut self, effects: &mut Effects) {
        for name in self.items.keys() {
            self.buffer.entry(name.clone()).or_insert(None);
        }
        (self.load, self.is_loaded) = (None, true);
        effects.has_replaced = true;
        effects.note_load(RELOAD_INTERVAL);
    }

    fn publish(&mut self, now: u64, effects: &mut Effects) {
        for (name, item) in std::mem::take(&mut self.buffer) {
            let item = item.filter(|item| !is_expired(item, now));
            let after = item.as_ref().map(|item| item.uuid);
            let before = match item {
                Some(item) => self.items.insert(name.clone(), item),
                None => self.items.remove(&name),
            };
            if before.as_ref().map(|item| item.uuid) != after {
                effects.changed.insert(name, before.is_some());
            }
        }
        self.orders.prune(&self.items);
    }

    /// Expiry does not rely on the node, which may be away or may never have had the value.
    fn expire(&mut self, now: u64, effects: &mut Effects) {
        let expired = self.items.extract_if(.., |_, item| is_expired(item, now));
        effects.changed.extend(expired.map(|(name, _)| (name, true)));
    }

    /// `None` for a key outside of the prefix.
    fn name<'a>(&self, key: &'a str) -> Option<&'a str> {
        let rest = key.strip_prefix(&self.prefix)?;
        if rest.is_empty() || self.prefix.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
    }
}

impl Effects {
    const fn note_load(&mut self, next_within: Duration) {
        (self.has_loaded, self.reload_within) = (true, Some(next_within));
    }
}

fn is_expired(item: &TreeItem, now: u64) -> bool {
    item.expires.is_some_and(|at| at <= now)
}
