//! Commits all of a list of writes, or none.
//!
//! They form a group of their own. Nothing of a group is in the store before its commit, so a refusal only has to drop it.

use kvs_core::Rejection;
use kvs_core::audit::Subject;
use kvs_core::timekeeper::Now;
use thiserror::Error;

use super::{Applier, Group, Outcome, Write, WriteError};
use crate::store::{DiskSpace, Flush, Store, StoreError};

/// The most bytes of stored versions that atomic writes replace. All of them are in memory until the commit.
pub const MAX_REPLACED_BYTES: usize = 64 << 20;

/// Why none of the writes was committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Aborted {
    /// The write at this index was refused.
    #[error("{1}")]
    Refused(usize, WriteError),
    #[error("the writes replace more than {MAX_REPLACED_BYTES} bytes")]
    TooLarge,
}

impl Applier {
    /// Applies the node's own writes as one batch, unless one of them is refused. The delete of a record that is absent
    /// already has its usual result, and does not count as refused.
    pub fn apply_atomic(
        &mut self,
        store: &dyn Store,
        space: DiskSpace,
        (writes, author): (Vec<Write>, Subject),
        now: impl Into<Now>,
        flush: Flush,
    ) -> Result<Result<Outcome, Aborted>, StoreError> {
        let before = (self.clock.clone(), self.next_sequence, self.format);
        let batch = std::mem::take(&mut self.spare_batch);
        let mut group = Group { space, author, ..self.group(store, now, batch) };
        let staged = self.stage_all(&mut group, writes);
        if !matches!(staged, Ok(Ok(()))) {
            (self.clock, self.next_sequence, self.format) = before;
        }
        if let Err(aborted) = staged? {
            return Ok(Err(aborted));
        }
        if let Some((_last, others)) = group.outcome.accepted.split_last_mut() {
            for accepted in others {
                accepted.is_continued = true;
            }
        }
        self.commit(store, group, flush).map(Ok)
    }

    fn stage_all(
        &mut self,
        group: &mut Group<'_>,
        writes: Vec<Write>,
    ) -> Result<Result<(), Aborted>, StoreError> {
        for (index, write) in writes.into_iter().enumerate() {
            match self.stage(group, write)? {
                result @ (Ok(_) | Err(WriteError::Rejected(Rejection::Absent(_)))) => {
                    group.outcome.results.push(result);
                }
                Err(error) => return Ok(Err(Aborted::Refused(index, error))),
            }
            if group.loaded_bytes > MAX_REPLACED_BYTES {
                return Ok(Err(Aborted::TooLarge));
            }
        }
        Ok(Ok(()))
    }
}
