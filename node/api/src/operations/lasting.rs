//! Who may create a token that lasts until it is revoked, and what it may permit.

use std::time::Duration;

use kvs_config::Settings;
use kvs_core::account::MissingScope;
use kvs_core::token::LASTING;
use kvs_core::{Right, Scope, ScopeSet};
use kvs_storage::caller::Caller;

use super::{Denial, Error};

/// The token follows later changes to these scopes of its user.
const DEFAULT: [Right; 3] = [Right::Read, Right::Write, Right::Delete];
/// None of these can create an account or a token.
const OPTIONAL: [Right; 3] = [Right::ReadResources, Right::UpdateResources, Right::ReadCluster];

/// Returns the scopes of the new token.
pub(crate) fn check(
    caller: &Caller,
    settings: &Settings,
    requested: Option<ScopeSet>,
) -> Result<ScopeSet, Error> {
    if !caller.scopes().covers(&Scope::everything()) {
        return Err(Denial::from(MissingScope(Scope::everything())).into());
    }
    let max = settings.token_max_ttl;
    let is_limited = max != Settings::default().token_max_ttl && Duration::from(max) < LASTING;
    if is_limited && !caller.is_local_admin() {
        return Err(Error::Content(format!(
            "token_max_ttl is set to {max}, so only the node's admin socket can create a token that never expires"
        )));
    }
    let scopes = requested.unwrap_or_else(|| DEFAULT.map(Scope::of).into_iter().collect());
    let is_allowed = |right: &Right| DEFAULT.contains(right) || OPTIONAL.contains(right);
    if Right::all().any(|right| !is_allowed(&right) && scopes.permits_somewhere(right)) {
        return Err(Error::Content(
            "scopes: a token that never expires can have only read, write, delete, admin:resources:* and \
             admin:cluster:read"
                .to_owned(),
        ));
    }
    Ok(scopes)
}
