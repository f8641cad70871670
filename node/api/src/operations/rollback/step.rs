//! What a rollback does with one record.

use kvs_client::{RollbackAction as Action, RollbackItem};
use kvs_core::{Condition, Expiry, Key, Kind, UnixMillis, UserId, Version, consul};
use kvs_storage::records::Comparison;

use crate::operations::write::{Change, Checked, Intent, Purpose, prepare};
use crate::operations::{Context, Error, metadata};

pub(super) struct Step {
    pub(super) item: RollbackItem,
    /// The write if one is needed, or why it is refused.
    pub(super) write: Option<Result<Checked, Error>>,
}

impl Step {
    pub(super) async fn plan(
        context: &Context,
        found: Comparison,
        until: UnixMillis,
        may_open: bool,
    ) -> Result<Self, Error> {
        let Comparison { record, current, past } = found;
        let step = |action, reason, write| {
            let (key, metadata) = (record.key.to_string(), record.kind == Kind::Meta);
            Ok(Self { item: RollbackItem { key, metadata, action, reason }, write })
        };
        let Ok(mut target) = past else { return step(Action::Unknown, None, None) };
        let is_changed = current.as_ref().is_some_and(|current| current.timestamp.millis() > until);
        let now = context.database().now();
        let expired = target.take_if(|target| target.absence(now).is_some());
        let current = current.filter(|current| current.absence(now).is_none());
        let action = match (&current, &target) {
            (None, None) => return step(Action::Expired, None, None),
            _ if is_changed => return step(Action::Changed, None, None),
            (Some(_), Some(_)) => Action::Change,
            (None, Some(_)) => Action::Restore,
            (Some(_), None) => Action::Delete,
        };
        let owner = current.as_ref().or(target.as_ref()).and_then(|version| version.owner);
        let unchanged =
            current.map_or(Condition::Absent, |current| Condition::Is(vec![current.uuid]));
        let write = match record.kind {
            Kind::Value => {
                prepare(context, &intent(record.key.clone(), owner, target, unchanged)).await
            }
            Kind::Meta => {
                metadata::prepare_restore(context, &record.key, target, unchanged, may_open).await
            }
        };
        match write {
            Ok(_) => step(
                action,
                expired.map(|_| "its value of that time has expired".to_owned()),
                Some(write),
            ),
            Err(error) if error.is_of_node() => Err(error),
            Err(error) => step(Action::Refused, Some(error.to_string()), Some(Err(error))),
        }
    }
}

fn intent(
    key: Key,
    present: Option<UserId>,
    target: Option<Version>,
    condition: Condition,
) -> Intent {
    let Some(Version { body, expires_at, owner, uuid, .. }) = target else {
        return Intent::new(key, Change::Delete, condition)
            .with_purpose(Purpose::Rollback { present, earlier: present });
    };
    let expiry = expires_at.map_or(Expiry::Never, Expiry::At);
    Intent::new(key, Change::Put(body, Some(expiry)), condition)
        .with_flags(consul::flags(uuid))
        .with_purpose(Purpose::Rollback { present, earlier: owner })
}
