//! Authorization for changes of single keys, by scopes and modes; reads are checked by `database/read.rs`.
//! Denials reveal nothing that the caller may not know.

use std::time::Duration;

use kvs_core::access::{AccessDecision, Action, Reason, Resource};
use kvs_core::decide::PermissionGuard;
use kvs_core::{Absence, Head, Key, Meta, Privacy, Right, UnixMillis, UserId, Version};
use kvs_storage::records::AclContext;
use smallvec::SmallVec;

use super::{Context, Denial, Error, denial, scopes};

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
    context: &Context,
    key: &Key,
    needs: WriteNeeds,
) -> Result<Option<PermissionGuard>, Error> {
    check_owned(context, key, Right::Write)?;
    if context.caller.is_unrestricted() {
        return Ok(None);
    }
    let acl = acl(context, key).await?;
    let now = context.database().now();
    let guard = PermissionGuard::of(acl.head.as_ref(), now);
    let mut actions = SmallVec::<[Action; 3]>::new();
    actions.push(if guard.present { Action::Write } else { Action::Create });
    if needs.read {
        actions.push(Action::Read);
    }
    let current = acl.head.as_ref().filter(|_| guard.present);
    if needs.ttl.is_some_and(|ttl| shortens(current, ttl, now)) {
        actions.push(Action::Shorten);
    }
    check(context, key, &acl, &actions)?;
    if let Some(RestoredRevision { owner }) = needs.restored {
        let former_owner = owner.filter(|owner| Some(*owner) != guard.owner);
        let resource = Resource { former_owner, ..acl.to_write(key, now) };
        check_decision(
            context,
            key,
            &acl,
            &context.caller.decide(Action::Restore, &resource, now),
        )?;
    }
    Ok(Some(guard))
}

/// Refuses keys that an edge or a hub owns. Only callers with the scope learn which one.
fn check_owned(context: &Context, key: &Key, right: Right) -> Result<(), Error> {
    if context.caller.has_foreign_token() {
        return Err(Denial::ForeignToken.into());
    }
    let Err(owner) = context.node.check_owns(key) else { return Ok(()) };
    scopes::check_rights_on(&context.caller, &[right], key)?;
    Err(owner.into())
}

/// Whether the value would expire earlier than it does now.
fn shortens(current: Option<&Head>, ttl: Duration, now: UnixMillis) -> bool {
    current.is_some_and(|head| head.expires_at.is_none_or(|before| now.after(ttl) < before))
}

/// Checks whether the caller may delete `key`.
pub(crate) async fn check_delete(
    context: &Context,
    key: &Key,
    needs: WriteNeeds,
) -> Result<Option<PermissionGuard>, Error> {
    check_owned(context, key, Right::Delete)?;
    if context.caller.is_unrestricted() {
        return Ok(None);
    }
    let acl = acl(context, key).await?;
    let actions = if needs.read { &[Action::Delete, Action::Read][..] } else { &[Action::Delete] };
    // A value that may only seem expired is deleted too, so its permissions still count.
    let now = context.database().times();
    let decision = context.caller.decide_all(actions, &acl.to_write(key, now.safe), now.time);
    check_decision(context, key, &acl, &decision)
        .map_err(|error| hide_key(context, key, &acl, error))?;
    Ok(Some(PermissionGuard::of(acl.head.as_ref(), now.time)))
}

/// Checks whether the caller may do all of `actions` with `key`.
pub(crate) fn check(
    context: &Context,
    key: &Key,
    acl: &AclContext,
    actions: &[Action],
) -> Result<(), Error> {
    let now = context.database().now();
    let decision = context.caller.decide_all(actions, &acl.to_write(key, now), now);
    check_decision(context, key, acl, &decision)
}

/// Checks whether the caller may replace the metadata `before` of `key` by `after`.
pub(super) async fn check_metadata(
    context: &Context,
    key: &Key,
    acl: &AclContext,
    before: &Meta,
    after: &Meta,
) -> Result<(), Error> {
    let (above, user) = (key.clone(), context.caller.user());
    let reading =
        context.database().view(&context.caller, move |view| view.is_above_others(&above, user));
    let group = after.group.filter(|group| Some(*group) != before.group);
    let mut actions = vec![Action::Read];
    actions.extend((before.owner != after.owner).then_some(Action::ChangeOwner));
    // A mode can replace the privacy of copies, also of deleted ones and of those that have yet to arrive.
    let was_private = acl.head.as_ref().and_then(|head| Privacy::of_owner(head.owner?)).is_some();
    let may_open = after.mode.is_some() && (was_private || context.node.may_get_copies(key));
    actions.push(Action::ChangeMetadata { group, above_others: reading.await? || may_open });
    check(context, key, acl, &actions)
}

/// Reads what authorization for `key` depends on.
pub(crate) async fn acl(context: &Context, key: &Key) -> Result<AclContext, Error> {
    let version = context.database().value(key).await?;
    Ok(context.database().acl_context(key, version.as_ref().map(Version::head)).await?)
}

fn check_decision(
    context: &Context,
    key: &Key,
    acl: &AclContext,
    decision: &AccessDecision,
) -> Result<(), Error> {
    match decision {
        AccessDecision::Allowed(_) => Ok(()),
        AccessDecision::Denied(reason) => Err(denial_for(context, key, acl, reason)),
    }
}

/// The denial for a caller. To one who may not read the key, it looks as if the key did not exist.
fn denial_for(context: &Context, key: &Key, acl: &AclContext, reason: &Reason) -> Error {
    let now = context.database().now();
    let is_by_mode = matches!(
        reason,
        Reason::Bit { .. }
            | Reason::PrivateCopy
            | Reason::NotOwner(_)
            | Reason::AboveOthers
            | Reason::ForeignGroup(_)
    );
    if is_by_mode && context.caller.is_anonymous() {
        return Denial::MissingCredentials.into();
    }
    let may_read = || context.caller.decide(Action::Read, &acl.to_read(key), now).is_allowed();
    if !is_by_mode || may_read() {
        return Denial::Rule(reason.clone()).into();
    }
    match context.caller.decide(Action::Create, &acl.unwritten(key), now) {
        AccessDecision::Denied(reason) => Denial::Rule(reason).into(),
        AccessDecision::Allowed(_) => Denial::HiddenKey.into(),
    }
}

/// Replaces a denial by "no such key" if the caller may not read the key. For actions that need an
/// existing key.
pub(crate) fn hide_key(context: &Context, key: &Key, acl: &AclContext, error: Error) -> Error {
    let is_by_mode = matches!(
        &error,
        Error::Denied(
            Denial::HiddenKey
                | Denial::Rule(Reason::Bit { .. } | Reason::PrivateCopy | Reason::NotOwner(_))
        )
    );
    let decision = context.caller.decide(Action::Read, &acl.to_read(key), context.database().now());
    if !is_by_mode || decision.is_allowed() {
        return error;
    }
    let right = if let Error::Denied(denial) = &error { denial.right() } else { None };
    denial::record_hidden(context, key, right.unwrap_or(Right::Write));
    Error::Absent(Absence::NeverWritten)
}
