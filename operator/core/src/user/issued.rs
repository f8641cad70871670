//! The tokens that a `KvsUser` has had in its Secret, and that have not expired.
//!
//! A replaced token stays valid, since pods may still have it. The store does not know which site has issued a token, and
//! the Secret may be gone before its `KvsUser`. So an annotation of the `KvsUser` lists the tokens that its deletion revokes.

use std::fmt;

use kvs_types::UnixMillis;
use uuid::Uuid;

use super::Token;
use crate::crd::KvsUser;

/// Annotation of a `KvsUser`: `ID:EXPIRY` of each token, the oldest first, separated by spaces.
pub const ISSUED: &str = "kvs.kalzu.dev/tokens";
/// Annotations are limited in size. There are two tokens, unless something keeps changing the Secret.
const MAX_TOKENS: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IssuedTokens(Vec<(Uuid, UnixMillis)>);

impl IssuedTokens {
    /// Reads the annotation, without entries that are malformed.
    pub(super) fn of(user: &KvsUser) -> Self {
        let text = user.metadata.annotations.as_ref().and_then(|all| all.get(ISSUED));
        let entry = |text: &str| {
            let (id, expires) = text.split_once(':')?;
            Some((id.parse().ok()?, UnixMillis(expires.parse().ok()?)))
        };
        Self(text.into_iter().flat_map(|text| text.split(' ')).filter_map(entry).collect())
    }

    pub(super) fn contains(&self, id: Uuid) -> bool {
        self.0.iter().any(|(listed, _)| *listed == id)
    }

    /// Adds a token, and drops those that have expired.
    pub(super) fn with(mut self, token: Token, now: UnixMillis) -> Self {
        self.0.retain(|(_, expires)| now < *expires);
        self.0.push((token.id, token.expires));
        self.0.drain(..self.0.len().saturating_sub(MAX_TOKENS));
        self
    }
}

impl fmt::Display for IssuedTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.0.iter().map(|(id, expires)| format!("{id}:{}", expires.0));
        f.write_str(&entries.collect::<Vec<_>>().join(" "))
    }
}
