//! Notices when the keys that this edge pushes get other readers.

use kvs_core::{Key, Prefix};
use kvs_storage::caller::Caller;
use kvs_storage::records::{Change, ChangesCursor, KeyFilter as _, Operation, View};
use kvs_storage::store::StoreError;

use crate::database::ReadError;
use crate::node::Node;

#[derive(Debug, Default)]
pub(super) struct PushedModes {
    /// [`Node::privacy_stamp`] at the last changes. `None` if the mirror has taken a new cursor since.
    stamp: Option<u32>,
    /// Whether the hub has sent an assignment since. It does so after its upgrade, before which it may have ignored readers.
    pub(super) has_new_assignment: bool,
}

impl PushedModes {
    /// Returns the prefixes whose metadata has changed, which need a comparison. As that covers only values, it also returns
    /// the deleted keys whose past may have become private.
    pub(super) async fn follow(
        &mut self,
        node: &Node,
        pushed: &[Prefix],
        changes: &[Change<ChangesCursor>],
        is_new_cursor: bool,
    ) -> Result<(Vec<String>, Vec<String>), ReadError> {
        if is_new_cursor {
            self.stamp = None;
            return Ok(Default::default());
        }
        let keys: Vec<Key> = pushed.iter().filter_map(|at| Key::client(at.as_str()).ok()).collect();
        let stamp = node.privacy_stamp(&keys).await?;
        let (mut changed, mut deleted) = (Vec::new(), Vec::new());
        for prefix in pushed {
            let has_changed = self.stamp.is_some_and(|last| last != stamp)
                || changes
                    .iter()
                    .any(|it| it.operation == Operation::Metadata && prefix.includes(&it.key));
            if has_changed {
                changed.push(prefix.as_str().to_owned());
            }
            // A mirror with a new cursor or assignment compares anyway.
            if has_changed || self.stamp.is_none() || self.has_new_assignment {
                let (prefix, caller) = (prefix.clone(), Caller::local_admin());
                deleted.extend(
                    node.database.view(&caller, move |view| private_pasts(view, &prefix)).await?,
                );
            }
        }
        *self = Self { stamp: Some(stamp), has_new_assignment: false };
        Ok((changed, deleted))
    }
}

fn private_pasts(view: &View<'_>, prefix: &Prefix) -> Result<Vec<String>, StoreError> {
    let mut keys = Vec::new();
    for key in view.keys_with_only_a_past(prefix)?.iter().filter_map(|key| Key::client(key).ok()) {
        if view.acl_context(&key, None)?.to_read(&key).privacy(|_| None).is_some() {
            keys.push(key.to_string());
        }
    }
    Ok(keys)
}
