//! What a rollback does with one record.

use kvs_client::{RollbackAction as Action, RollbackItem};
use kvs_core::access;
use kvs_core::{Command, Condition, Expiry, Key, Kind, UnixMillis, UserId, Version, consul};

use crate::http::key_access::{self, RestoredRevision, WriteNeeds};
use crate::http::{Call, Problem, metadata, schemas, value};
use crate::storage::records::Comparison;

pub(super) struct Step {
    pub(super) item: RollbackItem,
    /// The write if one is needed, or why it is refused.
    pub(super) command: Option<Result<Command, Problem>>,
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
            Kind::Value => value_command(call, &record.key, owner, target, unchanged).await,
            Kind::Meta => {
                metadata::command_to_restore(call, &record.key, target, unchanged, may_open).await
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

async fn value_command(
    call: &Call,
    key: &Key,
    current_owner: Option<UserId>,
    target: Option<Version>,
    condition: Condition,
) -> Result<Command, Problem> {
    let (needs, uuid) = (WriteNeeds::for_condition(&condition), value::new_version_id());
    let Some(Version { body, expires_at, owner, uuid: earlier, .. }) = target else {
        let guard = key_access::check_delete(call, key, needs).await?;
        return Ok(Command::Rollback(
            current_owner,
            Box::new(Command::Delete { condition, uuid }.guarded(guard)),
        ));
    };
    let ttl = expires_at.map(|at| at.since(call.node.database().now()));
    let needs = WriteNeeds { ttl, restored: Some(RestoredRevision { owner }), ..needs };
    let guard = key_access::check_put(call, key, needs).await?;
    if owner != current_owner {
        // The present owner loses the key, as if it was deleted and created again.
        let actions = [access::Action::Delete, access::Action::Create];
        key_access::check(call, key, &key_access::context(call, key).await?, &actions)?;
    }
    schemas::enforce(call, key, &body).await?;
    let (expiry, uuid) = (
        expires_at.map_or(Expiry::Never, Expiry::At),
        consul::with_flags(uuid, consul::flags(earlier)),
    );
    let put = Command::Put { body, expiry, condition, uuid, author: owner };
    Ok(Command::Rollback(owner, Box::new(put.guarded(guard))))
}
