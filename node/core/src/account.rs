//! Accounts: users, groups, memberships, tokens, signing keys and revocations. They are records
//! under `_system/`, replicated like any other. The [`fields`](crate::fields) of users and groups merge separately.
//!
//! ```text
//! _system/users/NAME                     a user, with the id that owns keys
//! _system/groups/NAME                    a group
//! _system/memberships/GROUP ID/USER ID   the user is in the group
//! _system/tokens/TOKEN ID                a token's properties, not the token itself
//! _system/keys/KEY ID                    a signing key for tokens
//! _system/revoked/tokens/TOKEN ID/UNTIL  the token is revoked; it expires before UNTIL
//! _system/revoked/users/USER ID          the user is deleted, for ever; since 0.6, the body says who that was
//! _system/revoked/keys/KEY ID            the signing key is revoked, for ever
//! ```
//!
//! One value of UNTIL means that the token's descendants are revoked too: [`Revocation::with_descendants`].
//!
//! In a key, `/`, `%`, a leading `_` and non-ASCII characters of a name are percent-encoded.
//!
//! If two nodes create a user of the same name at once, both write the same record and one version
//! wins. Tokens of the other user have an id that no user has, and are invalid. A name that is used
//! again gets a new id, so it inherits neither keys nor memberships.
//!
//! **Revocations only accumulate**, although the last write wins. The key of a revocation has all
//! that it ends, so it does not matter which version wins. No
//! operation deletes one. A revocation that ends has its end in the key and expires then; readers
//! only look at the key, and even a tombstone counts as a revocation ([`Revocation::is_in_force`]).
//! Deleting a user deletes the record *and* revokes the id: if the record comes back, as by a concurrent edit before
//! format 4, the id stays revoked.

mod ancestry;
mod directory;
mod generation;
mod path;
mod record;
mod root;

#[cfg(test)]
mod tests;

use thiserror::Error;

pub use self::ancestry::{Ancestor, TooManyAncestors, ancestors_of_child, with_descendants};
pub use self::directory::{Directory, Rights};
pub use self::generation::Generation;
pub use self::path::{AccountPath, Revocation, Revoked};
pub use self::record::{
    AccountRecord, AccountRecordError, FORMAT, Group, GroupMembership, SigningKey, Token, User,
    decode, encode,
};
pub use self::root::{ROOT_GROUP, RootIds, root_records};
pub use kvs_types::name::{KeyId, MAX_KEY_ID, MAX_NAME, Name, NameError, ROOT_USER};

use crate::scope::{Scope, ScopeSet};

/// The caller lacks a scope that it would grant. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("changing an account that has the scope {0} requires the same scope")]
pub struct MissingScope(pub Scope);

/// Checks that a caller with the scopes `granted` may change those of an account from `before` to
/// `after`: it needs both. For a user or a membership, they include the scopes of the user's groups.
pub fn may_change(
    granted: &ScopeSet,
    before: &ScopeSet,
    after: &ScopeSet,
) -> Result<(), MissingScope> {
    match before.first_not_covered_by(granted).or_else(|| after.first_not_covered_by(granted)) {
        Some(scope) => Err(MissingScope(scope.clone())),
        None => Ok(()),
    }
}
