//! Explains whether a user may do something with a key.

mod other_user;

use kvs_client::Explanation;
use kvs_core::access::Action;
use kvs_core::account::{Name, User};
use kvs_core::{Key, Right};
use kvs_runtime::node::accounts::find_user;
use kvs_storage::caller::Caller;

use super::{Context, Denial, Error, key_access};

pub(crate) async fn explain(
    context: &Context,
    key: &Key,
    action: Action,
    user: Option<Name>,
) -> Result<Explanation, Error> {
    let other = find_other(context, user)?;
    let acl = key_access::acl(context, key).await?;
    let now = context.database().now();
    // A caller who may not read the key gets the answer for a key that does not exist.
    let may_read = context.caller.decide(Action::Read, &acl.to_read(key), now).is_allowed();
    let resource = match (may_read, action) {
        (false, _) => acl.unwritten(key),
        (true, Action::Read) => acl.to_read(key),
        (true, _) => acl.to_write(key, now),
    };
    let answer = |subject: &Caller| {
        let decision = subject.decide(action, &resource, now);
        let reason = decision.reason();
        Explanation {
            allowed: decision.is_allowed(),
            rule: reason.rule().to_owned(),
            reason: reason.to_string(),
            key: key.as_str().to_owned(),
            action: action.name().to_owned(),
            user: subject.authenticated().map(|user| user.name.to_string()),
            missing_scope: reason.missing_scope().map(|right| right.to_string()),
            undecided: false,
        }
    };
    Ok(match other {
        Some(user) => other_user::explain(context, &user, answer),
        None => answer(&context.caller),
    })
}

/// The named user, unless that is the caller. The caller must be allowed to read users.
fn find_other(context: &Context, user: Option<Name>) -> Result<Option<User>, Error> {
    let own = context.caller.authenticated().map(|user| &user.name);
    let Some(name) = user.filter(|name| own != Some(name)) else { return Ok(None) };
    if !context.caller.permits(Right::ReadUsers) {
        return Err(Denial::Scope(Right::ReadUsers).into());
    }
    let directory = context.database().authenticator().directory();
    Ok(Some(find_user(&directory, &name, context.database().now())?.clone()))
}
