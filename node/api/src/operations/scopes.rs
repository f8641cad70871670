//! Checks of the scopes of a caller. `key_access.rs` adds the modes of single keys.

use kvs_core::access::AccessSettings;
use kvs_core::{Key, Prefix, Right};
use kvs_runtime::auth::expiring::Use;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;

use super::Denial;

/// The settings that authorization depends on, on a node with authentication.
pub(crate) fn access_settings(node: &Node) -> AccessSettings {
    let settings = node.database().settings();
    AccessSettings {
        auth: true,
        anonymous_read: settings.allow_anonymous_read,
        anonymous_write: settings.allow_anonymous_write,
        share_private_copies: settings.share_private_copies,
    }
}

pub(crate) fn check_admin_right(caller: &Caller, right: Right) -> Result<(), Denial> {
    if caller.permits(right) {
        Ok(())
    } else if caller.is_anonymous() {
        Err(Denial::MissingCredentials)
    } else {
        Err(Denial::Scope(right))
    }
}

/// Checks whether the caller has the scopes for all of these rights on `key`.
pub(crate) fn check_rights_on(caller: &Caller, rights: &[Right], key: &Key) -> Result<(), Denial> {
    check_rights(caller, rights)?;
    let Some(user) = caller.authenticated() else { return Ok(()) };
    match rights.iter().find(|right| !user.rights.scopes.permits_on(**right, key)) {
        Some(right) => Err(Denial::ScopeOn(*right, key.clone())),
        None => Ok(()),
    }
}

/// Checks whether the caller's scopes let it read any key at or below a prefix.
pub(crate) fn check_reads_within(caller: &Caller, prefix: &Prefix) -> Result<(), Denial> {
    if let Prefix::Under(key) = prefix
        && let Some(mut readable) = caller.prefixes_without(key)
        && !readable.any(|path| prefix.overlaps(path))
    {
        return Err(Denial::ScopeOn(Right::Read, key.clone()));
    }
    Ok(())
}

/// Whether the caller's scopes let it write any key at or below a prefix.
pub(crate) fn writes_within(caller: &Caller, prefix: &Prefix) -> bool {
    let (Some(user), Prefix::Under(key)) = (caller.authenticated(), prefix) else {
        return caller.denied_everywhere(Right::Write).is_none();
    };
    let scopes = &user.rights.scopes;
    scopes.permits_on(Right::Write, key)
        || scopes.prefixes(Right::Write).any(|path| prefix.overlaps(path))
}

/// Checks whether the caller has all of these rights on any key.
pub(crate) fn check_rights(caller: &Caller, rights: &[Right]) -> Result<(), Denial> {
    if caller.has_foreign_token() && rights.iter().any(|right| *right != Right::Read) {
        return Err(Denial::ForeignToken);
    }
    let denied = rights.iter().find_map(|right| caller.denied_everywhere(*right));
    denied.map_or(Ok(()), |reason| Err(Denial::Rule(reason)))
}

/// Updates the rights of a caller whose request has been open for a while.
pub(crate) fn update_rights(node: &Node, caller: &mut Caller) -> Result<(), Denial> {
    let Some(user) = caller.authenticated() else { return Ok(()) };
    let (authenticator, now) = (node.database().authenticator(), node.database().now());
    let current = authenticator.with_current_rights(user, now).map_err(Denial::Token)?;
    authenticator.note_use(&current, Use::OpenStream, now);
    *caller = caller.with_user(current);
    Ok(())
}
