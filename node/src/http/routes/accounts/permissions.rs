//! What callers may do: `/api/whoami` and `/api/explain`.

use std::sync::Arc;

use kvs_client::{Explanation, WhoAmI};
use kvs_core::access::Action;
use kvs_core::account::{Name, Rights};
use kvs_core::{Key, Right, TokenId, UserId};

use super::existing_name;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, one_of, text};
use crate::http::request::auth;
use crate::http::{Call, HandlerResult, Problem};
use crate::node::accounts::AccountError;
use crate::operations::{Denial, key_access};
use crate::storage::caller::{AuthenticatedUser, Caller};

/// `GET /api/whoami`.
pub(crate) async fn whoami(call: Call) -> HandlerResult {
    call.query.finish()?;
    let user = call.caller.authenticated();
    let directory = call.database().authenticator().directory();
    let ids = user.map(|user| user.rights.groups.clone()).unwrap_or_default();
    let groups = ids.iter().filter_map(|id| Some(directory.group_by_id(*id)?.name.to_string()));
    json(&WhoAmI {
        user: user.map(|user| Name::to_string(&user.name)),
        id: call.caller.user().map(UserId::uuid),
        groups: groups.collect(),
        scopes: call.caller.scopes().into(),
        // External identities do not use tokens of this cluster.
        token: user
            .filter(|user| user.external.is_none())
            .map(|user| TokenId::uuid(user.claims.jti)),
        expires: user.map(|user| user.claims.exp.millis().0),
    })
}

pub(crate) fn describe_whoami(operation: Description) -> Description {
    operation
        .summary("Returns the caller's user, groups and scopes")
        .answers::<WhoAmI>(200, "The caller.")
}

/// The values of the parameter `action`.
const ACTIONS: [(&str, Action); 8] = [
    ("read", Action::Read),
    ("create", Action::Create),
    ("write", Action::Write),
    ("delete", Action::Delete),
    ("shorten", Action::Shorten),
    ("restore", Action::Restore),
    ("metadata", Action::ChangeMetadata { group: None, above_others: false }),
    ("owner", Action::ChangeOwner),
];

/// `GET /api/explain`.
pub(crate) async fn explain(mut call: Call) -> HandlerResult {
    let key = call.query.take("key").ok_or_else(|| Problem::query("key", "is missing"))?;
    let key = Key::client(&key)?;
    let action = parse_action(call.query.take("action").as_deref())?;
    let user = call.query.take("user").map(|text| existing_name("user", &text)).transpose()?;
    call.query.finish()?;
    let (subject, user) = subject(&call, user)?;
    let acl = key_access::acl(&call, &key).await?;
    let now = call.database().now();
    // A caller who may not read the key gets the answer for a key that does not exist.
    let may_read = call.caller.decide(Action::Read, &acl.to_read(&key), now).is_allowed();
    let resource = match (may_read, action) {
        (false, _) => acl.unwritten(&key),
        (true, Action::Read) => acl.to_read(&key),
        (true, _) => acl.to_write(&key, now),
    };
    let decision = subject.decide(action, &resource, now);
    let reason = decision.reason();
    json(&Explanation {
        allowed: decision.is_allowed(),
        rule: reason.rule().to_owned(),
        reason: reason.to_string(),
        key: key.as_str().to_owned(),
        action: action.name().to_owned(),
        user,
        missing_scope: reason.missing_scope().map(|right| right.to_string()),
    })
}

pub(crate) fn describe_explain(operation: Description) -> Description {
    let names = ACTIONS.map(|(name, _)| name);
    operation
        .summary("Explains whether a user may do something with a key")
        .query("key", text(), "The key or prefix.")
        .query("action", one_of(&names), "The action to check.")
        .query(
            "user",
            text(),
            "The user (default: the caller). Another one requires `admin:users:read`.",
        )
        .answers::<Explanation>(200, "The decision and the rule behind it.")
        .refuses(&[404])
}

fn parse_action(text: Option<&str>) -> Result<Action, Problem> {
    let found = ACTIONS.iter().find(|(name, _)| text == Some(name));
    let names = ACTIONS.map(|(name, _)| name).join(", ");
    let invalid = || Problem::query("action", format!("must be one of {names}"));
    found.map(|(_, action)| *action).ok_or_else(invalid)
}

/// The user to explain, and their name: the caller, or another user if the caller may read users.
fn subject(call: &Call, user: Option<Name>) -> Result<(Caller, Option<String>), Problem> {
    let own = call.caller.authenticated().map(|user| user.name.clone());
    let Some(name) = user.filter(|name| own.as_ref() != Some(name)) else {
        return Ok((call.caller.clone(), own.map(|name| name.to_string())));
    };
    if !call.caller.permits(Right::ReadUsers) {
        return Err(Denial::Scope(Right::ReadUsers).into());
    }
    Ok((as_user(call, &name)?, Some(name.to_string())))
}

/// A caller with all rights of a user, as with a token for all of their scopes.
fn as_user(call: &Call, name: &Name) -> Result<Caller, Problem> {
    let now = call.database().now();
    let directory = call.database().authenticator().directory();
    let unknown = || AccountError::Unknown { what: "user", name: name.to_string() };
    let user = directory.user(name, now).ok_or_else(unknown)?;
    let rights = Rights {
        user: user.id,
        groups: directory.groups_of(user.id).map(|group| group.id).collect(),
        scopes: directory.scopes_of(user),
    };
    let user = AuthenticatedUser::hypothetical(name.clone(), rights, now);
    Ok(Caller::of_user(Arc::new(user), auth::access_settings(&call.node)))
}
