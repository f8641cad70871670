//! What a rollback does with one record.

use kvs_client::{RollbackAction as Action, RollbackItem};
use kvs_core::{Command, Condition, Expiry, Key, Kind, UnixMillis, UserId, Version, consul};

use crate::http::routes::keys::metadata;
use crate::http::write::{Change, Checked, Intent, Purpose, prepare};
use crate::http::{Call, Problem};
use crate::storage::records::Comparison;

pub(super) struct Step {
    pub(super) item: RollbackItem,
    /// The write if one is needed, or why it is refused.
    pub(super) command: Option<Result<Planned, Problem>>,
}

pub(super) enum Planned {
    Value(Checked),
    Metadata(Command),
}

impl Step {
    pub(super) async fn plan(
        call: &Call,
        found: Comparison,
        until: UnixMillis,
        may_open: bool,
    ) -> Result<Self, Problem> {
        let Comparison { record, current, past } = found;
        let step = |action, reason, command| {
            let (key, metadata) = (record.key.to_string(), record.kind == Kind::Meta);
            Ok(Self { item: RollbackItem { key, metadata, action, reason }, command })
        };
        let Ok(mut target) = past else { return step(Action::Unknown, None, None) };
        let is_changed = current.as_ref().is_some_and(|current| current.timestamp.millis() > until);
        let now = call.node.database().now();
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
        let command = match record.kind {
            Kind::Value => prepare(call, &intent(record.key.clone(), owner, target, unchanged))
                .await
                .map(Planned::Value),
            Kind::Meta => {
                metadata::command_to_restore(call, &record.key, target, unchanged, may_open)
                    .await
                    .map(Planned::Metadata)
            }
        };
        match command {
            Ok(_) => step(
                action,
                expired.map(|_| "its value of that time has expired".to_owned()),
                Some(command),
            ),
            Err(problem) if problem.status().is_server_error() => Err(problem),
            Err(problem) => step(Action::Refused, Some(problem.to_string()), Some(Err(problem))),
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
