//! Reads the records about users, and carries out the changes that follow from them.

use std::collections::BTreeMap;

use kvs_client::Group;
use kvs_operator_core::user::claims::Change;
use kvs_operator_core::user::{Account, Record, Records};
use kvs_types::UnixMillis;
use uuid::Uuid;

use super::account;
use crate::nodes::{ApiError, NodeApi};
use crate::observe::Snapshot;

pub(crate) fn by_user(groups: Vec<Group>) -> BTreeMap<Uuid, Records> {
    let mut all = BTreeMap::<Uuid, Records>::new();
    for group in groups {
        if let Some((user, record)) = Record::of_group(&group.name, &group.scopes) {
            all.entry(user).or_default().insert(record, UnixMillis(group.created));
        }
    }
    all
}

/// Stops at the first error.
pub(crate) async fn apply(
    snapshot: &Snapshot,
    node: &NodeApi<'_>,
    user: &Account,
    changes: &[Change],
) -> Result<(), ApiError> {
    for change in changes {
        match change {
            Change::Record(record) => {
                match account::create_group(node, record.group(user.id), record.scopes()).await {
                    // Another reconciliation has written the same record.
                    Err(ApiError::Problem(problem)) if problem.status == 409 => {}
                    created => created?,
                }
            }
            Change::Unrecord(record) => account::delete_group(node, &record.group(user.id)).await?,
            Change::RemovePermissions => {
                account::set_scopes(node, &user.name, &[]).await?;
                for group in &user.groups {
                    account::leave(node, &user.name, group).await?;
                }
            }
            Change::RevokeToken(id) => {
                account::revoke_everywhere(snapshot, node, &[*id].into()).await?;
            }
            Change::RevokeAllTokens => {
                let tokens = account::all_tokens(node, &user.name).await?;
                account::revoke_everywhere(snapshot, node, &tokens).await?;
            }
        }
    }
    Ok(())
}
