//! The changes that wait for one stream or long poll. It has only references to them: all watchers share the changes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use kvs_storage::records::{LocalPosition, SharedChange, SharedProgress};

use crate::http::routes::changes::Encoded;

/// About how much memory an event takes besides its text.
const EVENT_BYTES: usize = 512;

/// A change, as all watchers of its key get it.
#[derive(Clone)]
pub(crate) struct Event {
    /// Events are numbered in the order in which they were read.
    pub(super) number: u64,
    pub(super) shared: Arc<SharedChange>,
    pub(crate) encoded: Arc<Encoded>,
}

impl Event {
    pub(super) fn bytes(&self) -> usize {
        EVENT_BYTES + self.encoded.bytes()
    }
}

impl AsRef<SharedChange> for Event {
    fn as_ref(&self) -> &SharedChange {
        &self.shared
    }
}

pub(super) struct Mailbox {
    mail: Mail,
    wants_values: bool,
    waker: Option<Waker>,
}

#[derive(Default)]
pub(super) struct Mail {
    /// Each has the events of one topic and one read. Topics may overlap.
    parts: Vec<Arc<[Event]>>,
    bytes: usize,
    /// See [`Delivery`]. `None` while there is nothing.
    quiet_until: Option<LocalPosition>,
    has_gap: bool,
    has_new_metadata: bool,
}

/// The content of a mailbox.
pub(crate) struct Delivery {
    /// Up to here, there were no changes for the watcher.
    pub(crate) quiet_until: Option<LocalPosition>,
    /// All changes up to `progress`; `None` if there were too many, or some are unknown.
    pub(crate) events: Option<VecDeque<Event>>,
    pub(crate) progress: Arc<SharedProgress>,
    /// Whether metadata has changed at, below or above the watched keys. The watcher may be unable to see that change itself.
    pub(crate) has_new_metadata: bool,
}

impl Mailbox {
    pub(super) fn new(wants_values: bool) -> Self {
        Self { mail: Mail::default(), wants_values, waker: None }
    }

    pub(super) const fn wants_values(&self) -> bool {
        self.wants_values
    }

    /// Adds events that follow `from`. If the watcher has not taken earlier ones and all exceed `backlog`, they are
    /// dropped. Returns the task to wake.
    pub(super) fn add(
        &mut self,
        events: &Arc<[Event]>,
        bytes: usize,
        from: LocalPosition,
        backlog: usize,
    ) -> Option<Waker> {
        let mail = &mut self.mail;
        if mail.has_gap || !mail.parts.is_empty() && mail.bytes + bytes > backlog {
            return self.interrupt(from);
        }
        mail.quiet_until.get_or_insert(from);
        mail.parts.push(events.clone());
        mail.bytes += bytes;
        self.waker.take()
    }

    /// Notes that changes after `from` are missing. Returns the task to wake.
    pub(super) fn interrupt(&mut self, from: LocalPosition) -> Option<Waker> {
        let quiet_until = self.mail.quiet_until.or(Some(from));
        self.mail = Mail { parts: Vec::new(), bytes: 0, quiet_until, has_gap: true, ..self.mail };
        self.waker.take()
    }

    /// Notes that metadata after `from` governs watched keys. Returns the task to wake.
    pub(super) fn note_metadata(&mut self, from: LocalPosition) -> Option<Waker> {
        self.mail.quiet_until.get_or_insert(from);
        self.mail.has_new_metadata = true;
        self.waker.take()
    }

    pub(super) fn take(&mut self) -> Mail {
        self.waker = None;
        std::mem::take(&mut self.mail)
    }

    /// Ready if there is something to take.
    pub(super) fn poll(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.mail.quiet_until.is_some() {
            return Poll::Ready(());
        }
        self.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Mail {
    /// Puts the events in order, each once.
    pub(super) fn open(self, progress: Arc<SharedProgress>) -> Delivery {
        let mut events: Vec<_> = self.parts.iter().flat_map(|part| part.iter().cloned()).collect();
        events.sort_by_key(|event| event.number);
        events.dedup_by_key(|event| event.number);
        let events = (!self.has_gap).then(|| events.into());
        Delivery {
            quiet_until: self.quiet_until,
            events,
            progress,
            has_new_metadata: self.has_new_metadata,
        }
    }
}
