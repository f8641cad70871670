//! The spans of time in which this node's timestamps were not dates. A read or a rollback to such a time would select
//! other versions than the caller means.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Now, distance};
use crate::clock::UnixMillis;

/// Beyond this number, the oldest spans are joined.
const MAX_SPANS: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Misdated {
    ended: Vec<Range<UnixMillis>>,
    open: Option<Difference>,
}

/// Timestamps and time differ. Which of them was wrong shows when that ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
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
                self.add(start..now.time.max(now.timestamp));
            }
        }
    }

    fn add(&mut self, span: Range<UnixMillis>) {
        self.ended.push(span);
        if self.ended.len() > MAX_SPANS {
            let oldest = self.ended.remove(0);
            let next = &mut self.ended[0];
            *next = oldest.start.min(next.start)..oldest.end.max(next.end);
        }
    }

    pub(super) const fn note_write(&mut self) {
        if let Some(open) = &mut self.open {
            open.has_writes = true;
        }
    }

    pub(super) fn contains(&self, time: UnixMillis) -> bool {
        self.open.and_then(Difference::start).is_some_and(|start| start <= time)
            || self.ended.iter().any(|span| span.contains(&time))
    }
}

impl Difference {
    fn start(self) -> Option<UnixMillis> {
        self.ahead_since.into_iter().chain(self.has_writes.then_some(self.first_timestamp)).min()
    }
}
