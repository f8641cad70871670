//! Versions of the other store that are dated in the future. They would replace whatever is written here until then, so
//! they need other evidence that they are later.

use super::MergeContext;
use crate::clock::Timestamp;
use crate::id::{NodeId, NodeTag};
use crate::version::Version;

/// Whether `theirs` may look later than `ours` only because of a wrong clock.
pub(super) fn is_order_unknown(ours: &Version, theirs: &Version, context: &MergeContext) -> bool {
    let is_future = |timestamp: Timestamp| timestamp.millis() > context.latest_date;
    // What this store lacks was written after the two had last replicated.
    let parted_at = Some(context.replicated_up_to).filter(|timestamp| !is_future(*timestamp));
    let is_earlier = |(node, timestamp)| {
        Some(timestamp) <= parted_at || was_written_over(theirs, node, timestamp)
    };
    is_future(theirs.timestamp) && !context.is_replaced_there && !ours.writes().all(is_earlier)
}

/// Unlike [`Version::knew`], this requires the very write: a node that has started over may keep its id, and use lower
/// timestamps than before.
fn was_written_over(version: &Version, node: NodeId, timestamp: Timestamp) -> bool {
    version.lineage.is_some_and(|lineage| lineage.previous == Some(timestamp))
        || version.writes().any(|write| write == (node, timestamp))
        || version.replaced.entries().any(|entry| entry == (NodeTag::of(node), timestamp))
}
