//! The spans of time in which this node's timestamps were not dates. A read or a rollback to such a time would select
//! other versions than the caller means.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Now, distance};
use crate::clock::UnixMillis;

/// Beyond this number, the oldest spans are joined.
const MAX_SPANS: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Misdated {
    pub(super) ended: MisdatedSpans,
    open: Option<Difference>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MisdatedSpans(Vec<Range<UnixMillis>>);

/// Timestamps and time differ. Which of them was wrong shows when that ends.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Difference {
    first_timestamp: UnixMillis,
    latest_time: UnixMillis,
    /// If timestamps are ahead: the time before the step that began their lead.
    ahead_since: Option<UnixMillis>,
    has_writes: bool,
}

impl Misdated {
    pub(super) fn update(
        &mut self,
        now: Now,
        has_jumped: bool,
        ahead_since: UnixMillis,
        drift: Duration,
    ) {
        if distance(now.timestamp, now.time) > drift {
            let open = self.open.get_or_insert(Difference {
                first_timestamp: now.timestamp,
                latest_time: now.time,
                ahead_since: None,
                has_writes: false,
            });
            open.latest_time = open.latest_time.max(now.time);
            if now.lead() > drift {
                open.ahead_since.get_or_insert(ahead_since);
            }
        } else if let Some(mut open) = self.open.take() {
            // If the time has jumped to the timestamps, they were not ahead. If it has come back, they were not behind.
            open.ahead_since.take_if(|_| has_jumped);
            open.has_writes &= open.latest_time.since(now.time) <= drift;
            if let Some(start) = open.start() {
                self.ended.add(start..now.time.max(now.timestamp));
            }
        }
    }

    pub(super) const fn note_write(&mut self) {
        if let Some(open) = &mut self.open {
            open.has_writes = true;
        }
    }

    pub(super) fn contains(&self, time: UnixMillis) -> bool {
        self.open.and_then(Difference::start).is_some_and(|start| start <= time)
            || self.ended.contains(time)
    }
}

impl MisdatedSpans {
    pub fn contains(&self, time: UnixMillis) -> bool {
        self.0.iter().any(|span| span.contains(&time))
    }

    /// These spans, and those of `others` that they do not cover yet.
    #[must_use]
    pub fn with(mut self, others: &Self) -> Self {
        for other in &others.0 {
            if !self.0.iter().any(|span| span.start <= other.start && other.end <= span.end) {
                self.add(other.clone());
            }
        }
        self
    }

    fn add(&mut self, span: Range<UnixMillis>) {
        self.0.push(span);
        if self.0.len() > MAX_SPANS {
            let oldest = self.0.remove(0);
            let next = &mut self.0[0];
            *next = oldest.start.min(next.start)..oldest.end.max(next.end);
        }
    }
}

impl Difference {
    fn start(self) -> Option<UnixMillis> {
        self.ahead_since.into_iter().chain(self.has_writes.then_some(self.first_timestamp)).min()
    }
}
