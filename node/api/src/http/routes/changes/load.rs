//! A stream that sends all keys. When applications restart, thousands do so at once.
//!
//! They share their [events](SharedLoads), and the oldest goes first. If they took turns, none would be ready before the end.

use std::time::Instant;

use kvs_core::Prefix;
use kvs_storage::pool::Pool;
use kvs_storage::records::loads::{LoadBounds, SharedLoads, Topic};
use kvs_storage::records::{Change, ChangesCursor, Operation, Present, View};
use kvs_storage::store::StoreError;
use kvs_system::time::monotonic;

use super::sse::loaded_events;
use super::{Batch, Bounds, Encoded, Selection};
use crate::operations::room::{Room, SMALL_RESPONSE};

/// After so many reads, a load counts as a new one. Otherwise a few huge ones would keep all others waiting.
const READS_IN_A_ROW: u32 = 64;
const SMALLEST_PAGE: usize = 32 << 10;
const LARGEST_PAGE: usize = 256 << 10;
/// A page takes this fraction of what is free in the first half of the memory for responses. So the more clients read slowly,
/// the less each of them holds.
const PAGE_DIVISOR: usize = 32;
/// Shared events may take this fraction of the memory for responses in addition.
const KEPT_DIVISOR: usize = 4;

/// The place of a load among the others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) since: Instant,
    reads: u32,
    /// Whether the client has nothing of this load yet, not even from an earlier stream.
    pub(super) is_new: bool,
    is_shared: bool,
}

/// One read of a load.
pub(super) struct Step {
    bounds: LoadBounds,
    is_first: bool,
}

impl Load {
    pub(super) fn begin(is_new: bool) -> Self {
        Self { since: monotonic(), reads: 0, is_new, is_shared: true }
    }

    /// `None` if the load reads by itself.
    pub(super) fn next_step(self, responses: &Pool) -> Option<Step> {
        let capacity = responses.capacity();
        let page = (capacity / 2).saturating_sub(responses.used()) / PAGE_DIVISOR;
        let page = page.clamp(SMALLEST_PAGE, LARGEST_PAGE);
        let bounds = LoadBounds { page, kept: capacity / KEPT_DIVISOR };
        self.is_shared.then_some(Step { bounds, is_first: self.reads == 0 })
    }

    pub(super) fn stop_sharing(&mut self) {
        self.is_shared = false;
    }

    pub(super) fn count_read(&mut self) {
        self.reads = self.reads.saturating_add(1);
        if self.reads.is_multiple_of(READS_IN_A_ROW) {
            self.since = monotonic();
        }
    }
}

impl Step {
    /// As [`Batch::read`], but the batch begins with shared events. Also returns whether the load should stop sharing.
    pub(super) fn read(
        &self,
        (view, loads): (&View<'_>, &SharedLoads<Selection>),
        selection: &Selection,
        from: ChangesCursor,
        present: &Present,
        bounds: Bounds,
        room: &Room,
    ) -> Result<(Option<Batch>, bool), StoreError> {
        // The smallest page and the rest together are a small response.
        let bounds = Bounds { bytes: bounds.bytes.min(self.bounds.page / 2), ..bounds };
        let read_rest = |from| Batch::read(view, selection, from, present, bounds, room);
        let Some(loaded) = loads.read(view, selection, &from, self.bounds, present)? else {
            return Ok((read_rest(from)?, false));
        };
        let bytes = loaded.bytes();
        // Only the first page is sure to fit into the buffer of the socket, so later ones need room however small they are.
        // But once memory is scarce, loads must go on without it.
        let is_free = self.is_first || bytes == 0 || self.bounds.page == SMALLEST_PAGE;
        let least = if is_free { 0 } else { SMALL_RESPONSE + 1 };
        if !room.take(bytes.max(least)) {
            return Ok((Some(Batch::empty(from, room)), false));
        }
        let next = loaded.next.clone();
        let batch = if loaded.is_full { Some(Batch::empty(next, room)) } else { read_rest(next)? };
        let batch = batch.map(|batch| Batch { loaded: loaded_events(&loaded, bytes), ..batch });
        Ok((batch, loaded.was_wasteful()))
    }
}

impl Topic for Selection {
    fn prefixes(&self) -> &[Prefix] {
        &self.prefixes
    }

    fn render(
        &self,
        view: &View<'_>,
        change: &Change<ChangesCursor>,
    ) -> Result<Option<Box<[u8]>>, StoreError> {
        let encoded = Encoded::read(view, change, self.values.is_some())?;
        if self.values.is_some() && change.operation == Operation::Put && !encoded.has_value() {
            return Ok(None);
        }
        let value = encoded.value_in_event(self.values)?;
        Ok(Some([encoded.start().as_bytes(), &value[..]].concat().into()))
    }
}
