//! Errors of changes to accounts.

use kvs_core::account::{AccountRecordError, MissingScope, Name, TooManyAncestors};
use kvs_core::token::TtlError;
use kvs_core::{KeyError, Right, TokenId};
use kvs_storage::writer::{SubmitError, WriteError};
use thiserror::Error;

use crate::database::{Contended, ReadError};

/// Why accounts were not changed. Nothing was written.
#[derive(Debug, Error)]
pub enum AccountError {
    /// The caller would grant or revoke a scope that they do not have.
    #[error(transparent)]
    MissingScope(#[from] MissingScope),
    #[error("modes give this group access that requires the scope {0}")]
    GroupOfModes(Right),
    #[error("there is a {what} {name} already")]
    Exists {
        /// `user` or `group`.
        what: &'static str,
        name: Name,
    },
    #[error("there is no {what} {name}")]
    Unknown {
        /// `user` or `group`.
        what: &'static str,
        name: String,
    },
    #[error("{user} is not in the group {group}")]
    NotMember { user: Name, group: Name },
    #[error("there is no token {0}; it may have expired or been revoked")]
    NoToken(TokenId),
    /// It was not revoked, since the caller may lack one of its scopes.
    #[error(
        "there is no token {0} on this node; if it was created on another one, revoke it there, or \
         here as a user with all scopes"
    )]
    UnknownToken(TokenId),
    /// The caller is not a user themself.
    #[error("name the user that the token is for")]
    UserMissing,
    #[error("the user {0} is disabled, so all of their tokens are refused")]
    Disabled(Name),
    #[error(transparent)]
    Ttl(#[from] TtlError),
    #[error(transparent)]
    Ancestors(#[from] TooManyAncestors),
    #[error(
        "this node has no valid signing key yet, so it cannot create tokens; try again in a moment"
    )]
    NoKey,
    #[error("other nodes keep changing the account; try again")]
    Contended,
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A stored record is damaged, or a key is not one of an account.
    #[error(transparent)]
    Record(#[from] AccountRecordError),
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Refused(#[from] WriteError),
}

impl From<KeyError> for AccountError {
    fn from(error: KeyError) -> Self {
        AccountRecordError::from(error).into()
    }
}

impl From<Contended> for AccountError {
    fn from(Contended: Contended) -> Self {
        Self::Contended
    }
}
