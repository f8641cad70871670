//! How a listing of all keys becomes the content of a copy.
//!
//! The node compares its store with the copy's cursor. So the copy knows whether a key that is not listed was deleted, or whether
//! the node is behind or has another store.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Effects, Freshness, Moment, RELOAD_INTERVAL, Replica, is_expired};
use crate::client::watch::copying::{Span, Start};
use crate::{Change, TreeItem};

/// For a node that lacks writes of the copy, and so cannot show whether their keys are hidden.
pub(super) const RELOAD_WHILE_BEHIND: Duration = Duration::from_mins(1);
/// The milliseconds of contact after which a node that was cut off counts as caught up.
pub(super) const CATCH_UP: u64 = 20_000;

#[derive(Debug)]
pub(super) enum Load {
    /// The buffer replaces the items, even with older values. A node that is cut off may delay that when it is complete.
    Replacing { is_complete: bool },
    /// The events are ordinary changes, so no value goes back. The keys that are not listed have been hidden.
    Merging { listed: HashSet<String>, older: BTreeSet<String> },
    /// The node lacks writes of the cache file, and sends only the changes after its cursor.
    Resuming,
}

/// Where the items are from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Basis {
    /// There are none, or those of a cache file.
    #[default]
    Unloaded,
    /// A cache file, with the changes since. It has no orders, so a listing cannot be merged into it.
    File,
    Node,
}

/// How the store of a replacing load relates to the items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum History {
    #[default]
    Unknown,
    /// The node continues from the cursor of the cache file.
    Continued,
    /// It has all writes of the cursor, and has only purged deletes since.
    Purged,
    /// It may lack writes, or have another store.
    Broken,
}

/// Whether the first load was held back, because its node was cut off and had older content than the cache file.
#[derive(Debug, Default)]
pub(super) enum Hold {
    #[default]
    Never,
    CutOff,
    /// The node has contact again, and may catch up until this time.
    Until(u64),
}

impl Replica {
    pub(super) fn open(&mut self, start: Start) {
        self.is_settled = false;
        match start {
            Start::Resumed => self.streamed.values_mut().for_each(|is_earlier| *is_earlier = true),
            Start::Reload => self.start_reload(),
            Start::Saved => self.start_anew(History::Continued),
            Start::Fresh if self.history == History::Broken => self.start_anew(History::Broken),
            Start::Fresh => self.start_anew(History::Unknown),
        }
    }

    /// The cause of a second reset refers to a cursor of the first load, and so says nothing about the items.
    pub(super) fn reset(&mut self, has_only_purged: bool) {
        let is_of_items =
            self.cursor.is_some() && matches!(self.history, History::Unknown | History::Continued);
        self.start_anew(if has_only_purged && is_of_items {
            History::Purged
        } else {
            History::Broken
        });
    }

    /// Takes a listing that was read beside the stream, perhaps from another node.
    pub(super) fn take_read(&mut self, mut changes: Vec<Change>, is_behind: bool) {
        self.start_reload();
        if let Some(Load::Merging { listed, older }) = &mut self.load {
            // The node of the stream has its own events by the next read, but may never get those of an earlier node.
            listed.extend(self.streamed.keys().cloned());
            self.streamed.retain(|_, is_earlier| *is_earlier);
            // The stream announces each new key, so one that only a node which is behind has was deleted.
            let was_deleted = |change: &mut Change| {
                change.order.is_none()
                    && !self.items.contains_key(&change.key)
                    && !matches!(self.buffer.get(&change.key), Some(Some(_)))
                    && (is_behind && self.covered.has_key(&change.key)
                        || self.orders.timestamp(&change.key) >= Some(change.timestamp))
            };
            older.extend(changes.extract_if(.., was_deleted).map(|change| change.key));
        }
        for change in changes {
            self.change(change);
        }
    }

    /// Whether a reload that begins now may be skipped if the node has exactly the published items.
    pub(in crate::client::live) fn can_skip_listing(&self) -> bool {
        self.basis == Basis::Node && self.load.is_none() && self.buffer.is_empty()
    }

    /// The node has confirmed the digest of the items instead of listing them.
    pub(super) fn list_all_items(&mut self) {
        if let Some(Load::Merging { listed, .. }) = &mut self.load {
            listed.extend(self.items.keys().cloned());
            self.streamed.clear();
        }
    }

    fn start_reload(&mut self) {
        match self.load {
            // The orders that a merge needs are gone once a replacement has begun.
            Some(Load::Replacing { .. }) => self.start_anew(self.history),
            _ => self.load = Some(Load::Merging { listed: HashSet::new(), older: BTreeSet::new() }),
        }
    }

    fn start_anew(&mut self, history: History) {
        (self.buffer, self.orders, self.streamed) = Default::default();
        (self.load, self.history) = (Some(Load::Replacing { is_complete: false }), history);
        self.is_settled = false;
    }

    /// All keys have been listed.
    pub(super) fn catch_up(&mut self, lacks: Option<Span>, effects: &mut Effects) {
        self.newer.clear();
        match (self.load.take(), lacks) {
            (load @ (None | Some(Load::Resuming)), _) => self.load = load,
            (Some(Load::Replacing { .. }), Some(lacks)) if self.history == History::Continued => {
                self.discard_listing(lacks);
                (self.load, effects.rewinds) = (Some(Load::Resuming), true);
            }
            (Some(Load::Replacing { .. }), _) => {
                self.history = if lacks.is_some() { History::Broken } else { self.history };
                self.load = Some(Load::Replacing { is_complete: true });
            }
            (Some(Load::Merging { mut listed, older }), Some(lacks)) => {
                let unlisted = self.written_in(lacks).filter(|name| !listed.contains(*name));
                self.newer = unlisted.cloned().chain(older).collect();
                listed.extend(self.newer.iter().cloned());
                self.hide_all_but(&listed);
                effects.note_load(RELOAD_WHILE_BEHIND);
            }
            (Some(Load::Merging { listed, .. }), None) => {
                // A read cannot tell that its node lacks the writes that another node has delivered.
                self.streamed.retain(|name, is_earlier| {
                    *is_earlier && listed.contains(name) && self.items.contains_key(name)
                });
                self.hide_all_but(&listed);
                effects.note_load(RELOAD_INTERVAL);
            }
        }
    }

    /// Keeps only what a listing shows about permissions, since its values could take writes of the cache file back.
    fn discard_listing(&mut self, lacks: Span) {
        let mut listing = std::mem::take(&mut self.buffer);
        self.start_anew(History::Unknown);
        listing.retain(|_, item| item.is_some());
        let kept: HashSet<_> = listing.keys().chain(self.written_in(lacks)).cloned().collect();
        self.hide_all_but(&kept);
        let known = self.known.get_or_insert(kept);
        known.retain(|name| !self.buffer.contains_key(name));
        self.buffer.extend(listing.into_iter().filter(|(name, _)| known.insert(name.clone())));
    }

    /// The names with a published or buffered value from this span of time.
    fn written_in(&self, [first, last]: Span) -> impl Iterator<Item = &String> {
        let buffered = self.buffer.iter().filter_map(|(name, item)| Some((name, item.as_ref()?)));
        let all = self.items.iter().chain(buffered);
        all.filter(move |(_, item)| (first..=last).contains(&item.timestamp)).map(|(name, _)| name)
    }

    /// At a mark, ends the load if that is possible. Returns whether the buffer can be published.
    pub(super) fn conclude_load(&mut self, moment: Moment<'_>, effects: &mut Effects) -> bool {
        match self.load {
            None | Some(Load::Merging { .. }) => {}
            Some(Load::Resuming) if !effects.rewinds => {
                (self.load, self.basis) = (None, Basis::File);
                effects.note_load(RELOAD_WHILE_BEHIND);
            }
            Some(Load::Resuming | Load::Replacing { is_complete: false }) => return false,
            Some(Load::Replacing { is_complete: true }) => {
                if self.holds_back(moment) {
                    effects.freshness = Some(Freshness::CatchingUp);
                    return false;
                }
                self.finish_replacing(moment.node_now, effects);
            }
        }
        true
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

    const fn is_continuous(&self) -> bool {
        matches!(self.history, History::Continued | History::Purged)
    }

    /// A node that is cut off may lack what the copy already has, and so may one that has just regained contact.
    fn holds_back(&mut self, Moment { node_now, cut_off, .. }: Moment<'_>) -> bool {
        // A cursor lists only recent writes, and a disk can be set back further.
        if self.is_continuous() && !self.lists_older_value() {
            return false;
        }
        if self.is_loaded() {
            return cut_off.is_some();
        }
        match (cut_off, &self.hold) {
            (Some(_), _) => self.hold = Hold::CutOff,
            (None, Hold::CutOff) => self.hold = Hold::Until(node_now.saturating_add(CATCH_UP)),
            (None, Hold::Until(end)) if node_now < *end => {}
            (None, _) => return false,
        }
        self.lists_older_value() || !self.has_saved_keys(node_now)
    }

    fn listed(&self, name: &str) -> Option<&TreeItem> {
        self.buffer.get(name)?.as_deref()
    }

    fn lists_older_value(&self) -> bool {
        self.items.iter().any(|(name, item)| {
            self.listed(name).is_some_and(|listed| listed.timestamp < item.timestamp)
        })
    }

    /// Whether the load has each saved key, and none that was deleted before the file was saved. This has to do for files
    /// without a cursor, and for nodes that cannot continue from it.
    fn has_saved_keys(&self, now: u64) -> bool {
        let was_deleted = |(name, item): (&String, &Option<Arc<TreeItem>>)| {
            let is_old =
                |item: &TreeItem| Some(item.timestamp) < self.current_at && !is_expired(item, now);
            let is_saved = self.saves_own_value || !name.is_empty();
            is_saved && !self.items.contains_key(name) && item.as_deref().is_some_and(is_old)
        };
        self.items.keys().all(|name| self.listed(name).is_some())
            && !self.buffer.iter().any(was_deleted)
    }

    fn finish_replacing(&mut self, now: u64, effects: &mut Effects) {
        effects.has_emptied = !self.items.is_empty()
            && self.buffer.values().flatten().all(|item| is_expired(item, now));
        // A file without a cursor is of an earlier release, which took an empty store for deletes.
        let can_tell = self.is_loaded() || self.cursor.is_some();
        self.is_emptied |= effects.has_emptied && can_tell && !self.is_continuous();
        for name in self.items.keys() {
            self.buffer.entry(name.clone()).or_insert(None);
        }
        (self.load, self.basis, self.history) = (None, Basis::Node, History::Unknown);
        self.known = None;
        effects.note_load(RELOAD_INTERVAL);
    }
}

impl Effects {
    const fn note_load(&mut self, next_within: Duration) {
        (self.has_loaded, self.reload_within) = (true, Some(next_within));
    }
}
