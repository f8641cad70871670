//! Authorization for changes of single keys, by scopes and modes; reads are checked by `database/read.rs`. Denials reveal nothing that the caller may not know.

use std::time::Duration;

use kvs_core::access::{AccessDecision, Action, Reason, Resource};
use kvs_core::decide::PermissionGuard;
use kvs_core::{Absence, Head, Key, RecordId, Right, UnixMillis, UserId, Version};

use super::request::auth;
use super::{Call, Denial, Problem, denial};
use crate::storage::records::AclContext;

/// What a write needs besides permission to write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteNeeds {
    /// It depends on the current value, and so reveals it.
    pub(crate) read: bool,
    /// The time to live, from the request or a default.
    pub(crate) ttl: Option<Duration>,
    /// It restores an older revision.
    pub(crate) restored: Option<RestoredRevision>,
}

/// The revision that a write restores.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestoredRevision {
    pub(crate) owner: Option<UserId>,
}

/// Checks whether the caller may write `key`. The guard is the state of the key that the permission holds
/// for; `None` for callers without restrictions.
pub(crate) async fn check_put(
    call: &Call,
    key: &Key,
    needs: WriteNeeds,
) -> Result<Option<PermissionGuard>, Problem> {
    check_owned(call, key, Right::Write)?;
    if call.caller.is_unrestricted() {
        return Ok(None);
    }
    let acl = context(call, key).await?;
    let now = call.node.database().now();
    let guard = PermissionGuard::of(acl.head.as_ref(), now);
    let mut actions = vec![if guard.present { Action::Write } else { Action::Create }];
    if needs.read {
        actions.push(Action::Read);
    }
    let current = acl.head.as_ref().filter(|_| guard.present);
    if needs.ttl.is_some_and(|ttl| shortens(current, ttl, now)) {
        actions.push(Action::Shorten);
    }
    check(call, key, &acl, &actions)?;
    if let Some(RestoredRevision { owner }) = needs.restored {
        let former_owner = owner.filter(|owner| Some(*owner) != guard.owner);
        let resource = Resource { former_owner, ..acl.to_write(key, now) };
        check_decision(call, key, &acl, &call.caller.decide(Action::Restore, &resource, now))?;
    }
    Ok(Some(guard))
}

/// Refuses keys that an edge or a hub owns. Only callers with the scope learn which one.
fn check_owned(call: &Call, key: &Key, right: Right) -> Result<(), Problem> {
    let Err(owner) = call.node.check_owns(key) else { return Ok(()) };
    auth::check_rights_on(&call.caller, &[right], key)?;
    Err(owner.into())
}

/// Whether the value would expire earlier than it does now.
fn shortens(current: Option<&Head>, ttl: Duration, now: UnixMillis) -> bool {
    current.is_some_and(|head| head.expires_at.is_none_or(|before| now.after(ttl) < before))
}

/// Checks whether the caller may delete `key`.
pub(crate) async fn check_delete(
    call: &Call,
    key: &Key,
    needs: WriteNeeds,
) -> Result<Option<PermissionGuard>, Problem> {
    check_owned(call, key, Right::Delete)?;
    if call.caller.is_unrestricted() {
        return Ok(None);
    }
    let acl = context(call, key).await?;
    let actions = if needs.read { &[Action::Delete, Action::Read][..] } else { &[Action::Delete] };
    // A value that may only seem expired is deleted too, so its permissions still count.
    let now = call.node.database().times();
    let decision = call.caller.decide_all(actions, &acl.to_write(key, now.safe), now.time);
    check_decision(call, key, &acl, &decision)
        .map_err(|problem| hide_key(call, key, &acl, problem))?;
    Ok(Some(PermissionGuard::of(acl.head.as_ref(), now.time)))
}

/// Checks whether the caller may do all of `actions` with `key`.
pub(crate) fn check(
    call: &Call,
    key: &Key,
    acl: &AclContext,
    actions: &[Action],
) -> Result<(), Problem> {
    let now = call.node.database().now();
    let decision = call.caller.decide_all(actions, &acl.to_write(key, now), now);
    check_decision(call, key, acl, &decision)
}

/// Reads what authorization for `key` depends on.
pub(crate) async fn context(call: &Call, key: &Key) -> Result<AclContext, Problem> {
    let version = call.node.database().version(&RecordId::value(key.clone())).await?;
    Ok(call.node.database().acl_context(key, version.as_ref().map(Version::head)).await?)
}

fn check_decision(
    call: &Call,
    key: &Key,
    acl: &AclContext,
    decision: &AccessDecision,
) -> Result<(), Problem> {
    match decision {
        AccessDecision::Allowed(_) => Ok(()),
        AccessDecision::Denied(reason) => Err(denial_for(call, key, acl, reason)),
    }
}

/// The denial for a caller. To one who may not read the key, it looks as if the key did not exist.
fn denial_for(call: &Call, key: &Key, acl: &AclContext, reason: &Reason) -> Problem {
    let now = call.node.database().now();
    let is_by_mode = matches!(
        reason,
        Reason::Bit { .. } | Reason::NotOwner(_) | Reason::AboveOthers | Reason::ForeignGroup(_)
    );
    if is_by_mode && call.caller.is_anonymous() {
        return Denial::MissingCredentials.into();
    }
    let may_read = || call.caller.decide(Action::Read, &acl.to_read(key), now).is_allowed();
    if !is_by_mode || may_read() {
        return Denial::Rule(reason.clone()).into();
    }
    match call.caller.decide(Action::Create, &acl.unwritten(key), now) {
        AccessDecision::Denied(reason) => Denial::Rule(reason).into(),
        AccessDecision::Allowed(_) => Denial::HiddenKey.into(),
    }
}

/// Replaces a denial by "no such key" if the caller may not read the key. For actions that need an
/// existing key.
pub(crate) fn hide_key(call: &Call, key: &Key, acl: &AclContext, problem: Problem) -> Problem {
    let is_by_mode = matches!(
        &problem,
        Problem::Denied(Denial::HiddenKey | Denial::Rule(Reason::Bit { .. } | Reason::NotOwner(_)))
    );
    let decision = call.caller.decide(Action::Read, &acl.to_read(key), call.node.database().now());
    if !is_by_mode || decision.is_allowed() {
        return problem;
    }
    let right = if let Problem::Denied(denial) = &problem { denial.right() } else { None };
    denial::record_hidden(call, key, right.unwrap_or(Right::Write));
    Problem::Absent(Absence::NeverWritten)
}
