//! Guards the pushes of an earlier disk of this edge that no receipt shows.
//!
//! The node of the hub that answers may lag behind the one that took those pushes, and the next receipt then replaces
//! theirs. But they are all dated between this store's last contact before a start and its first one after it. So the hub
//! keeps a value or a delete from such a [`Gap`] until the edge has listed it as a conflict. A gap ends once the hub has all
//! writes of that time, and the edge has followed them, which normally takes a minute.

use kvs_types::UnixMillis;

use super::{Host, Mirror};
use crate::message::Entry;
use crate::receipt::{Gap, MAX_RUNS};

impl<H: Host> Mirror<H> {
    /// Notes the hub's timestamp of the first contact after a start.
    pub(super) fn note_gap(&mut self, from: UnixMillis, until: UnixMillis) {
        let gaps = &mut self.state.pushes.gaps;
        gaps.push(Gap { from, until });
        if gaps.len() > MAX_RUNS {
            gaps[0].until = gaps.remove(1).until;
        }
    }

    pub(super) fn is_from_gap(&self, hub: &Entry) -> bool {
        self.state.pushes.gaps.iter().any(|gap| gap.contains(hub))
    }

    /// The time up to which the hub has to prove that it has all writes.
    pub(super) fn end_of_gaps(&self) -> Option<UnixMillis> {
        self.state.pushes.gaps.iter().map(|gap| gap.until).max()
    }

    /// Call it once the edge has followed all changes of a hub that has proven that.
    pub(super) fn close_gaps(&mut self) {
        if self.refused.is_empty() {
            self.state.pushes.gaps.clear();
        }
    }
}
