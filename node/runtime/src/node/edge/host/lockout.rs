//! Notices the private copies that no reader of a shared edge can read.
//!
//! Such an edge mostly has no accounts, and gets a private key only because somebody at the hub has meant it for its readers.
//! To them it would look absent, so this is an error that lasts, and not only an event.

use kvs_core::{Head, Key, Prefix, Privacy};
use kvs_edge::message::Entry;
use kvs_edge::mirror::State;
use kvs_edge::status::Direction;
use kvs_storage::caller::Caller;

use crate::database::ReadError;
use crate::node::Node;
use crate::node::edge::status;

#[derive(Debug, Default)]
pub(super) struct Lockout {
    /// Whether the store has such a copy, as of the last check.
    is_found: bool,
    /// Whether nothing has happened since that could change the result.
    is_checked: bool,
}

impl Lockout {
    /// Whether this edge has anonymous readers, and keeps private copies from them.
    pub(super) fn concerns(node: &Node) -> bool {
        let settings = node.database.settings();
        settings.auth_enabled
            && settings.allow_anonymous_read
            && !settings.share_private_copies
            && node.is_shared_edge()
    }

    /// Notes that a copy that is private before or afterwards is about to be written.
    pub(super) fn note_write(&mut self, new: &Entry) {
        let is_private = new.content.is_some() && new.privacy().is_some();
        self.is_checked &= is_private == self.is_found;
    }

    /// A mode or a group at the edge may have ended the problem.
    pub(super) const fn note_report(&mut self) {
        self.is_checked &= !self.is_found;
    }

    /// A store that cannot be read is checked again after the next write.
    pub(super) async fn check_if_due(&mut self, node: &Node, state: &State) {
        if !self.is_checked
            && let Ok(is_found) = find(node, state).await
        {
            *self = Self { is_found, is_checked: true };
        }
    }

    pub(super) fn problem(&self) -> Option<String> {
        let text = "this edge has private keys that none of its readers can read: to serve them to all, set \
                    `share_private_copies: true` at the edge, or `sharePrivateKeys=true` in the chart kvs-edge; \
                    otherwise, remove the edge from their group at the hub";
        self.is_found.then(|| text.to_owned())
    }
}

async fn find(node: &Node, state: &State) -> Result<bool, ReadError> {
    if !Lockout::concerns(node) {
        return Ok(false);
    }
    for prefix in status::prefixes(&state.status, Direction::Pull) {
        for (key, head) in private_copies(node, prefix).await? {
            let privacy = head.owner.and_then(Privacy::of_owner);
            let Some(privacy) = privacy.filter(|it| node.group_name(it.group).is_none()) else {
                continue;
            };
            if node.database.acl_context(&key, Some(head)).await?.to_read(&key).is_bound_by(privacy)
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

async fn private_copies(node: &Node, prefix: Prefix) -> Result<Vec<(Key, Head)>, ReadError> {
    let caller = Caller::local_admin();
    let finding = node.database.view(&caller, move |view| {
        let mut found = Vec::new();
        view.visit_heads(&prefix, |key, head| {
            if head.owner.and_then(Privacy::of_owner).is_some() {
                found.push((key.clone(), head.clone()));
            }
        })?;
        Ok(found)
    });
    finding.await
}
