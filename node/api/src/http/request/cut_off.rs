//! The header `Kvs-Cut-Off`. A node that reaches no other member goes on serving, and lets its clients know that its data
//! may be outdated. Those with another address can then use that.

use http::{HeaderMap, HeaderName};
use kvs_client::CUT_OFF_HEADER;
use kvs_runtime::node::Node;

pub(crate) const CUT_OFF: HeaderName = HeaderName::from_static(CUT_OFF_HEADER);

/// Adds the seconds since the last contact with another member, if the node is cut off.
pub(crate) fn add_header(node: &Node, headers: &mut HeaderMap) {
    if let Some(time) = node.cut_off_for() {
        headers.insert(CUT_OFF, time.as_secs().into());
    }
}
