//! The changes that a follower holds back until its stream has settled, so that it returns every batch whole.

use super::FollowEvent;
use crate::client::watch::Received;
use crate::client::watch::copying::Mark;
use crate::{Change, WatchUpdate};

/// Beyond this, the changes are returned although they are not whole. It is several times the size of the largest batch.
const MAX_BYTES: usize = 64 << 20;
/// About how much memory a change takes besides its key, cursor and value.
const CHANGE_BYTES: usize = 256;

/// It outlasts connections, since the next one continues after the last change.
#[derive(Default)]
pub(super) struct Held {
    changes: Vec<Change>,
    bytes: usize,
    /// Whether the last changes were returned as not whole.
    has_warned: bool,
}

impl Held {
    pub(super) const fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the event for the caller, if there is one. Unless the node `settles`, the end of a read has to do.
    pub(super) fn take(
        &mut self,
        received: Received<FollowEvent>,
        settles: bool,
    ) -> Option<FollowEvent> {
        match received {
            Received::Event(FollowEvent::Update(
                WatchUpdate::Change(change) | WatchUpdate::Older(change),
            )) => self.hold(change),
            Received::Event(
                event @ (FollowEvent::Update(WatchUpdate::Reset(_)) | FollowEvent::StoreReplaced),
            ) => {
                *self = Self { has_warned: self.has_warned, ..Self::default() };
                Some(event)
            }
            Received::Event(event) => Some(event),
            Received::Mark(Mark::Settled { is_whole }) => Some(self.release(is_whole)),
            Received::Mark(Mark::EndOfRead { .. })
                if !settles && (self.has_warned || !self.is_empty()) =>
            {
                Some(self.release(true))
            }
            Received::Mark(_) => None,
        }
    }

    fn hold(&mut self, change: Change) -> Option<FollowEvent> {
        let value = change.value.as_ref().map_or(0, |value| value.as_bytes().len());
        self.bytes += CHANGE_BYTES + change.key.len() + change.cursor.len() + value;
        self.changes.push(change);
        (self.bytes > MAX_BYTES).then(|| self.release(false))
    }

    fn release(&mut self, is_whole: bool) -> FollowEvent {
        let Self { changes, .. } = std::mem::take(self);
        self.has_warned = !is_whole;
        FollowEvent::Settled { changes, is_whole }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::{Change, ChangeOp, Reset, Value};

    const END_OF_READ: Received<FollowEvent> =
        Received::Mark(Mark::EndOfRead { is_within_event: false });
    const SETTLED: Received<FollowEvent> = Received::Mark(Mark::Settled { is_whole: true });

    fn put(bytes: usize) -> Received<FollowEvent> {
        let (op, key, id, cursor) = (ChangeOp::Put, String::new(), Uuid::nil(), String::new());
        let (order, value) = (None, Some(Value::bytes("text/plain", vec![0; bytes])));
        let change = Change {
            op,
            key,
            uuid: id,
            timestamp: 0,
            origin: id,
            expires: None,
            cursor,
            order,
            value,
        };
        Received::Event(FollowEvent::Update(WatchUpdate::Change(change)))
    }

    /// The number of changes in each event `Settled`, and whether they are whole.
    fn released(
        settles: bool,
        all: impl IntoIterator<Item = Received<FollowEvent>>,
    ) -> Vec<(usize, bool)> {
        let mut held = Held::default();
        let summary = |received| match held.take(received, settles)? {
            FollowEvent::Settled { changes, is_whole } => Some((changes.len(), is_whole)),
            _ => None,
        };
        all.into_iter().filter_map(summary).collect()
    }

    #[test]
    fn changes_are_held_across_failures_until_the_stream_settles() {
        let failure = Received::Event(FollowEvent::Failed(crate::ClientError::Token));
        assert_eq!(released(true, [put(1), END_OF_READ, failure, put(1), SETTLED]), [(2, true)]);
    }

    #[test]
    fn the_changes_of_an_older_node_are_returned_after_each_read() {
        assert_eq!(released(false, [END_OF_READ, put(1), put(1), END_OF_READ]), [(2, true)]);
    }

    #[test]
    fn a_warning_ends_at_an_older_node() {
        let warning = Received::Mark(Mark::Settled { is_whole: false });
        assert_eq!(released(false, [warning, END_OF_READ, END_OF_READ]), [(0, false), (0, true)]);
    }

    #[test]
    fn a_reset_drops_what_is_held() {
        let reset = Reset { reason: String::new(), cursor: String::new() };
        let reset = Received::Event(FollowEvent::Update(WatchUpdate::Reset(reset)));
        assert_eq!(released(true, [put(1), reset, SETTLED]), [(0, true)]);
    }

    #[test]
    fn changes_beyond_the_limit_are_returned_as_not_whole() {
        assert_eq!(released(true, [put(MAX_BYTES - CHANGE_BYTES), SETTLED]), [(1, true)]);
        assert_eq!(released(true, [put(MAX_BYTES - CHANGE_BYTES + 1)]), [(1, false)]);
    }
}
