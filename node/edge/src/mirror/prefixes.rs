//! What becomes of the copies at an edge when its prefixes change.
//!
//! | a pulled prefix is | its copies |
//! | --- | --- |
//! | widened | are served and updated as a prefix of their own, until the wider one is copied |
//! | narrowed or dropped at a shared edge | are deleted, and their history is hidden, since that edge is only a cache |
//! | narrowed or dropped at another edge | stay, and clients can write them |
//!
//! No value is marked as a copy. But clients cannot write to a prefix while it is pulled, so all values from before its end
//! are copies, and all later ones are the edge's own. Own keys are never deleted or overwritten: they keep their prefix from
//! being pulled.

use std::collections::{BTreeMap, BTreeSet};

use kvs_types::UnixMillis;
use serde::{Deserialize, Serialize};

use super::{Fault, Host, Incoming, Local, Mirror, State};
use crate::invitation::{Grant, Invitation, MAX_PREFIXES};
use crate::message::{Entry, MAX_KEYS, Range};
use crate::status::{CopyState, Direction, MirroredPrefix};
use crate::{is_within, overlap};

/// The state is saved with each write. The values in a prefix that is forgotten count as the edge's own.
const MAX_FORMER_PREFIXES: usize = 100;

/// A prefix that was pulled, or whose pushed keys the hub has taken over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FormerPrefix {
    prefix: String,
    /// Earlier versions are copies.
    until: UnixMillis,
    /// Whether the copies are to be deleted.
    is_evicted: bool,
}

/// The copies that a release without former prefixes has left outside of the claimed ones.
#[derive(Debug, Default)]
pub struct FoundCopies {
    /// All values in these are copies.
    prefixes: BTreeSet<String>,
    /// A guess at what was pulled before a prefix was widened: the deepest folder with all copies of each child. It is
    /// indexed by the widest prefix that could be served instead, and by that child.
    folders: BTreeMap<(String, String), String>,
}

impl FoundCopies {
    /// Adds the copy of a key. All values in `pure`, which has that key, are copies.
    pub fn add(&mut self, state: &State, key: &str, pure: &str) {
        self.prefixes.insert(pure.to_owned());
        let is_frozen =
            |at: &&MirroredPrefix| at.state == CopyState::Occupied && at.error.is_some();
        let mut frozen = state.status.prefixes.iter().filter(is_frozen);
        let Some(frozen) = frozen.find(|at| is_within(key, &at.prefix)) else { return };
        let widest = if is_within(pure, &frozen.prefix) { pure } else { &frozen.prefix };
        // From the key's folder upward.
        let folders = || {
            let above = key.rmatch_indices('/').map(|(end, _)| &key[..end]);
            above.take_while(|folder| folder.len() > widest.len()).chain([widest])
        };
        let child = folders().take_while(|folder| *folder != frozen.prefix).last();
        let part = (widest.to_owned(), child.unwrap_or(widest).to_owned());
        let known = self.folders.get(&part);
        let common = folders().find(|folder| known.is_none_or(|known| is_within(known, folder)));
        self.folders.insert(part, common.unwrap_or(widest).to_owned());
    }
}

impl State {
    /// All copies must be dated before `now`, and no later write.
    pub(super) fn change_prefixes(&mut self, grant: &Grant, now: UnixMillis) {
        (self.had_copy, self.is_shared) = (self.has_copy(), grant.shared);
        let pushed = self.status.in_direction(Direction::Push);
        self.widened.extend(pushed.map(|old| (old.prefix.clone(), old.since)));
        self.widened
            .retain(|(old, _)| grant.push.iter().any(|new| new != old && is_within(old, new)));
        let mut earlier: Vec<MirroredPrefix> = self.claimed().cloned().collect();
        earlier.sort_by_key(|old| old.prefix.len());
        self.status.follow(grant, now);
        for old in earlier {
            let contains = |new: &&MirroredPrefix| is_within(&old.prefix, &new.prefix);
            let wider = self.status.in_direction(Direction::Pull).find(contains);
            let is_continued =
                wider.map(|new| new.prefix == old.prefix || new.state == CopyState::Copied);
            match is_continued {
                Some(true) => {}
                // The hub refuses to follow more prefixes.
                Some(false) if self.status.prefixes.len() < MAX_PREFIXES => {
                    self.status.prefixes.push(MirroredPrefix { error: None, ..old });
                }
                _ => self.remember(old.prefix, now),
            }
        }
    }

    /// As [`Self::follow`], for the state of a release that kept no former prefixes.
    pub fn recover(&mut self, found: FoundCopies, invitation: &Invitation, now: UnixMillis) {
        self.follow(invitation, now);
        let fits = self.status.prefixes.len() + found.folders.len() <= MAX_PREFIXES;
        let served = found.folders.iter().map(|(part, folder)| if fits { folder } else { &part.0 });
        served.collect::<BTreeSet<_>>().into_iter().for_each(|prefix| self.keep_serving(prefix));
        for prefix in found.prefixes {
            self.remember(prefix, now);
        }
        self.forget_pushed();
        let invited = self.grant(invitation).prefixes().count();
        self.status.prefixes[invited..].sort_by_key(|narrower| narrower.prefix.len());
        self.knows_former = true;
    }

    /// The earlier release served these copies. That must go on if the hub is away, or if own keys occupy a wider prefix.
    fn keep_serving(&mut self, prefix: &str) {
        let pulled = || self.status.in_direction(Direction::Pull);
        let wider = pulled().find(|at| is_within(prefix, &at.prefix));
        let is_new = pulled().all(|at| at.prefix != prefix);
        if let Some(wider) = wider.filter(|_| is_new && self.status.prefixes.len() < MAX_PREFIXES) {
            let narrower = MirroredPrefix { prefix: prefix.to_owned(), ..wider.clone() };
            self.status.prefixes.push(narrower);
        }
        self.recovered.push(prefix.to_owned());
        self.had_copy = true;
    }

    /// All values of a pushed prefix are the edge's own, wherever they came from.
    pub(super) fn forget_pushed(&mut self) {
        let pushed = || self.status.in_direction(Direction::Push);
        self.former.retain(|former| !pushed().any(|at| overlap(&at.prefix, &former.prefix)));
    }

    pub(super) fn remember(&mut self, prefix: String, until: UnixMillis) {
        self.former.retain(|former| !is_within(&former.prefix, &prefix));
        self.former.push(FormerPrefix { prefix, until, is_evicted: self.is_shared });
        self.former.drain(..self.former.len().saturating_sub(MAX_FORMER_PREFIXES));
    }

    /// Whether the edge has copied all prefixes of an invitation, which may be an earlier one.
    pub fn has_copy(&self) -> bool {
        let mut copied = self.status.prefixes.iter().map(|at| at.state == CopyState::Copied);
        let is_copied = if self.knows_former {
            !self.status.prefixes.is_empty() && copied.all(|is_copied| is_copied)
        } else {
            // An earlier release did not note it, and may have been waiting for an added prefix.
            copied.any(|is_copied| is_copied)
        };
        self.had_copy || is_copied
    }

    /// The pulled prefixes that are closed to the writes of clients.
    pub fn claimed(&self) -> impl Iterator<Item = &MirroredPrefix> {
        self.status.in_direction(Direction::Pull).filter(|at| at.state != CopyState::Occupied)
    }

    pub fn is_claimed(&self, key: &str) -> bool {
        self.claimed().any(|at| is_within(key, &at.prefix))
    }

    pub(super) fn is_pushed(&self, key: &str) -> bool {
        self.status.in_direction(Direction::Push).any(|at| is_within(key, &at.prefix))
    }

    pub(super) fn has_new_pushed_prefix(&self) -> bool {
        self.status.in_direction(Direction::Push).any(|at| at.state != CopyState::Copied)
    }

    /// Whether an entry is left from a former prefix.
    pub(super) fn is_copy(&self, entry: &Entry) -> bool {
        entry.written.and_then(|time| self.copied_in(&entry.key, time)).is_some()
    }

    /// Whether a version is a copy that a shared edge no longer pulls, and must not serve.
    pub fn is_evicted(&self, key: &str, written: UnixMillis) -> bool {
        self.copied_in(key, written).is_some_and(|former| former.is_evicted)
            && !self.is_claimed(key)
    }

    /// The prefixes in which [`Self::is_evicted`] can hold.
    pub fn evicted_prefixes(&self) -> impl Iterator<Item = &str> {
        self.former.iter().filter(|former| former.is_evicted).map(|former| former.prefix.as_str())
    }

    /// The former prefix from which a version is left.
    fn copied_in(&self, key: &str, written: UnixMillis) -> Option<&FormerPrefix> {
        let last = self.former.iter().rfind(|former| is_within(key, &former.prefix));
        last.filter(|former| written < former.until)
    }
}

impl<H: Host> Mirror<H> {
    /// Closes a prefix to the clients of the edge if it has none of their keys.
    pub(super) async fn claim(&mut self, at: usize) -> Result<bool, Fault> {
        let prefix = self.state.status.prefixes[at].prefix.clone();
        if self.has_own_keys(&prefix).await? {
            return Ok(false);
        }
        let mut claimed = self.state.clone();
        let mirrored = &mut claimed.status.prefixes[at];
        let has_copy =
            self.state.recovered.iter().any(|prefix| is_within(&mirrored.prefix, prefix));
        mirrored.state = if has_copy { CopyState::Copied } else { CopyState::Copying };
        mirrored.error = None;
        self.host.write(&claimed, Vec::new()).await?;
        // A client may have written in between.
        if self.has_own_keys(&prefix).await? {
            return self.save().await.map(|()| false);
        }
        self.state = claimed;
        Ok(true)
    }

    /// Whether a prefix has values that are neither mirrored nor copies.
    pub(super) async fn has_own_keys(&mut self, prefix: &str) -> Result<bool, Fault> {
        let mut pages = Unclaimed::of(prefix);
        while let Some(locals) = pages.next(&mut self.host, &self.state).await? {
            if !locals.iter().all(|local| self.state.is_copy(&local.entry)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes the copies that a shared edge no longer pulls. This does not need the hub.
    pub(super) async fn evict(&mut self) -> Result<(), Fault> {
        for prefix in self.state.evicted_prefixes() {
            let mut pages = Unclaimed::of(prefix);
            while let Some(locals) = pages.next(&mut self.host, &self.state).await? {
                let evicted = locals.into_iter().filter(|Local { entry, .. }| {
                    entry.written.is_some_and(|time| self.state.is_evicted(&entry.key, time))
                });
                let evicted: Vec<Incoming> = evicted
                    .map(|local| Incoming::Evicted(local.entry.key, local.version))
                    .collect();
                if !evicted.is_empty() {
                    self.host.write(&self.state, evicted).await?;
                }
            }
        }
        Ok(())
    }

    /// Ends the narrower prefixes within those that are copied.
    pub(super) async fn merge_widened(&mut self) -> Result<(), Fault> {
        let count = self.phases.len();
        for at in (0..count).rev() {
            let prefixes = &mut self.state.status.prefixes;
            let covers = |wider: usize| {
                self.phases[wider].is_compared()
                    && is_within(&prefixes[at].prefix, &prefixes[wider].prefix)
            };
            if (0..at).any(covers) {
                prefixes.remove(at);
                self.phases.remove(at);
            }
        }
        if self.phases.len() < count { self.save().await } else { Ok(()) }
    }
}

/// Reads the values of a prefix that are in no claimed or pushed one, in pages.
struct Unclaimed {
    /// What remains to be scanned.
    range: Option<Range>,
    /// What remains to be read.
    keys: Vec<String>,
}

impl Unclaimed {
    fn of(prefix: &str) -> Self {
        Self { range: Some(Range::whole(prefix)), keys: Vec::new() }
    }

    async fn next(
        &mut self,
        host: &mut impl Host,
        state: &State,
    ) -> Result<Option<Vec<Local>>, Fault> {
        while self.keys.is_empty() {
            let Some(range) = self.range.take() else { return Ok(None) };
            let found = host.scan(&range).await?;
            self.keys = found
                .hashes
                .into_keys()
                .filter(|key| !state.is_claimed(key) && !state.is_pushed(key))
                .collect();
            self.range = found.cut_at.map(|after| Range { after: Some(after), ..range });
        }
        let mut locals = host.read(&self.keys[..self.keys.len().min(MAX_KEYS)]).await?;
        self.keys.drain(..locals.len());
        locals.retain(|local| local.entry.content.is_some());
        Ok(Some(locals))
    }
}
