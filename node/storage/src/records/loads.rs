//! The events of a load, which are read and rendered once for all readers that load the same keys.
//!
//! A load sends the records in the order of time. A [`Part`] has their events for one span of time, as a caller who may read
//! everything gets them. Before each use, the log shows whether a part is still current, and the reader's own snapshot decides
//! which of its events the reader may see.
//!
//! The law, tested in `tests/loads.rs`: a reader gets the same events and cursors as from [`View::changes_since`]. Only versions
//! that were committed after it began may be left to the log.

mod part;

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::{Prefix, Timestamp};

use self::part::{Event, Part, Snapshot};
use super::acl::ListAccess;
use super::changes_cursor::ScanTexts;
use super::{Change, Changes, ChangesCursor, Operation, Present, View};
use crate::store::StoreError;

/// What a part takes besides its events, and what its check counts as in the size of a page.
const PART_BYTES: usize = 4 << 10;
/// How many hidden bytes a reader may render for each byte that it may see before its load counts as wasteful. Up to
/// this ratio the work pays off, since other readers may need those bytes.
const HIDDEN_PER_VISIBLE: usize = 7;

/// Which keys a load has, and in which form. Equal topics share their events.
pub trait Topic: Clone + Eq + Hash {
    fn prefixes(&self) -> &[Prefix];

    /// The text of a change that was read from this view, without a cursor. `None` if readers cannot share it.
    fn render(
        &self,
        view: &View<'_>,
        change: &Change<ChangesCursor>,
    ) -> Result<Option<Box<[u8]>>, StoreError>;
}

/// The parts that were used lately.
#[derive(Debug)]
pub struct SharedLoads<T>(Mutex<Kept<T>>);

/// By the time at which they begin, each with whether it was used since the last sweep.
type Parts = BTreeMap<Timestamp, (Arc<Part>, bool)>;

#[derive(Debug)]
struct Kept<T> {
    parts: HashMap<T, Parts>,
    bytes: usize,
}

/// Both are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct LoadBounds {
    /// The size of a page, which it exceeds by at most one instant of changes.
    pub page: usize,
    /// The memory for all parts. Beyond it, the largest topic loses its last parts.
    pub kept: usize,
}

/// A page of a load.
#[derive(Debug)]
pub struct Loaded {
    /// Each with the indexes of the events that the reader may see.
    parts: Vec<(Arc<Part>, Vec<usize>)>,
    /// The time at which the page begins.
    from: Timestamp,
    pub next: ChangesCursor,
    /// If not, the reader has to go on with [`View::changes_since`].
    pub is_full: bool,
    /// Whether its reader had to build a part.
    has_built: bool,
    /// The size of the events that the reader may not see.
    hidden: usize,
}

impl<T> Default for SharedLoads<T> {
    fn default() -> Self {
        Self(Mutex::new(Kept { parts: HashMap::new(), bytes: 0 }))
    }
}

impl<T: Topic> SharedLoads<T> {
    /// The next page of a reader that [is loading](ChangesCursor::is_loading). `None` if it has to read by itself.
    pub fn read(
        &self,
        view: &View<'_>,
        topic: &T,
        from: &ChangesCursor,
        bounds: LoadBounds,
        present: &Present,
    ) -> Result<Option<Loaded>, StoreError> {
        let first = from.scan.as_ref().map(|scan| scan.next);
        let Some(first) = first.filter(|first| *first < Timestamp::MAX && from.is_loading()) else {
            return Ok(None);
        };
        let Some(start) = view.checked(from.clone(), present)? else { return Ok(None) };
        let snapshot = Snapshot::of(view)?;
        let mut page = Loaded {
            parts: Vec::new(),
            from: first,
            next: start,
            is_full: false,
            has_built: false,
            hidden: 0,
        };
        let (mut at, mut left, mut access) = (first, bounds.page, ListAccess::new(view));
        while at < Timestamp::MAX {
            let part = match self.current(view, topic, at, snapshot)? {
                Some(part) => part,
                // The next page builds it. A part for the rest of this one would be small.
                None if at > first => {
                    page.is_full = true;
                    break;
                }
                None => match Part::build(view, topic, &page.next, left, snapshot, present) {
                    Ok(part) => {
                        page.has_built = true;
                        self.keep(topic, part, bounds.kept)
                    }
                    // It may concern a record that this caller does not see.
                    Err(_) => return Ok(None),
                },
            };
            let until = part.until;
            at = page.add(view, &mut access, part, at, &mut left)?;
            left = left.saturating_sub(PART_BYTES);
            page.is_full = left == 0 && first < at && at < Timestamp::MAX;
            if page.is_full || at < until {
                break;
            }
        }
        page.finish(view, at, present).map(Some)
    }

    /// Drops the parts that were not used since the last call.
    pub fn sweep(&self) {
        let mut kept = self.lock();
        let Kept { parts, bytes } = &mut *kept;
        *bytes = 0;
        parts.retain(|_, parts| {
            parts.retain(|_, (_, is_used)| std::mem::take(is_used));
            *bytes += parts.values().map(|(part, _)| part.bytes).sum::<usize>();
            !parts.is_empty()
        });
    }

    pub fn clear(&self) {
        *self.lock() = Kept { parts: HashMap::new(), bytes: 0 };
    }

    /// The memory of all parts.
    pub fn bytes(&self) -> usize {
        self.lock().bytes
    }

    /// The part that has this time, unless it is outdated.
    fn current(
        &self,
        view: &View<'_>,
        topic: &T,
        at: Timestamp,
        snapshot: Snapshot,
    ) -> Result<Option<Arc<Part>>, StoreError> {
        let Some(part) = self.find(topic, at) else { return Ok(None) };
        if part.is_current(view, topic.prefixes(), snapshot)? {
            return Ok(Some(part));
        }
        self.lock().remove(topic, part.from);
        Ok(None)
    }

    fn find(&self, topic: &T, at: Timestamp) -> Option<Arc<Part>> {
        let mut kept = self.lock();
        let (_, (part, is_used)) = kept.parts.get_mut(topic)?.range_mut(..=at).next_back()?;
        *is_used |= at < part.until;
        (at < part.until).then(|| part.clone())
    }

    fn keep(&self, topic: &T, part: Part, capacity: usize) -> Arc<Part> {
        let (part, mut kept) = (Arc::new(part), self.lock());
        kept.remove(topic, part.from);
        while kept.bytes + part.bytes > capacity && kept.evict_for(topic, part.bytes) {}
        if kept.bytes + part.bytes <= capacity {
            kept.bytes += part.bytes;
            kept.parts.entry(topic.clone()).or_default().insert(part.from, (part.clone(), true));
        }
        part
    }

    fn lock(&self) -> MutexGuard<'_, Kept<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Topic> Kept<T> {
    fn remove(&mut self, topic: &T, from: Timestamp) {
        let removed = self.parts.get_mut(topic).and_then(|parts| parts.remove(&from));
        self.bytes -= removed.map_or(0, |(part, _)| part.bytes);
    }

    /// Drops the last part of the largest topic, if that is larger than this one will be with so many more bytes.
    fn evict_for(&mut self, topic: &T, more: usize) -> bool {
        let size = |parts: &Parts| parts.values().map(|(part, _)| part.bytes).sum::<usize>();
        let own = self.parts.get(topic).map_or(0, size) + more;
        let largest = self.parts.values_mut().max_by_key(|parts| size(parts));
        let evicted = largest.filter(|parts| size(parts) > own).and_then(BTreeMap::pop_last);
        let Some((_, (part, _))) = evicted else { return false };
        self.bytes -= part.bytes;
        true
    }
}

impl Loaded {
    /// At least the size of its events, each with two cursors.
    pub fn bytes(&self) -> usize {
        let cursor = ScanTexts::of(&self.next).len();
        self.events().map(|event| event.size_with(cursor)).sum()
    }

    /// Whether its reader has rendered far more than it may see. [`View::changes_since`] reads no hidden values.
    pub fn was_wasteful(&self) -> bool {
        self.has_built && self.hidden > HIDDEN_PER_VISIBLE * self.bytes()
    }

    /// Calls `write` with the operation, the cursor and the text of each event.
    pub fn write(&self, mut write: impl FnMut(Operation, &[u8], &[u8])) {
        let (mut cursors, mut events) = (ScanTexts::of(&self.next), self.events().peekable());
        let mut at = self.from;
        while let Some(event) = events.next() {
            // As in `Changes::separate_positions`.
            if events.peek().is_none_or(|next| next.time() > event.time()) {
                at = event.time().next();
            }
            write(event.operation, cursors.at(at), event.text.as_deref().unwrap_or_default());
        }
    }

    fn events(&self) -> impl Iterator<Item = &Event> {
        self.parts.iter().flat_map(|(part, visible)| visible.iter().map(|at| &part.events[*at]))
    }

    /// Adds the events from a time on, until no bytes are `left` or one cannot be shared. Returns the time that it has reached.
    fn add(
        &mut self,
        view: &View<'_>,
        access: &mut ListAccess<'_>,
        part: Arc<Part>,
        mut at: Timestamp,
        left: &mut usize,
    ) -> Result<Timestamp, StoreError> {
        let (expired, cursor) = (self.next.position.expired, ScanTexts::of(&self.next).len());
        let mut index = part.events.partition_point(|event| event.time() < at);
        let mut visible = Vec::with_capacity(part.events.len() - index);
        for instant in part.events[index..].chunk_by(|one, other| one.time() == other.time()) {
            if *left == 0 || !instant.iter().all(|event| event.suits(expired, view.now)) {
                break;
            }
            for event in instant {
                if event.is_visible(view, access)? {
                    visible.push(index);
                } else {
                    self.hidden += event.size_with(cursor);
                }
                (index, at) = (index + 1, event.time().next());
                *left = left.saturating_sub(event.size_with(cursor));
            }
        }
        if index == part.events.len() {
            at = part.until;
            // Its rows are all that one request may read.
            *left = if part.is_cut_short { 0 } else { *left };
        }
        self.parts.push((part, visible));
        Ok(at)
    }

    /// Moves the cursor to the end of the page, as [`View::changes_since`] does.
    fn finish(
        mut self,
        view: &View<'_>,
        end: Timestamp,
        present: &Present,
    ) -> Result<Self, StoreError> {
        let mut next = self.next.clone();
        next.scan.iter_mut().for_each(|scan| scan.next = end);
        let writes = || self.events().flat_map(Event::writes);
        let present = view.rely_on_snapshot(&mut next, writes(), present)?;
        next.add_writes(writes(), &present);
        let mut changes = Changes { items: Vec::new(), next, more: true, is_whole: false };
        changes.finish(&present);
        self.next = changes.next;
        Ok(self)
    }
}
