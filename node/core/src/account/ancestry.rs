//! Which tokens a credential descends from, so that it ends with their revocation.
//!
//! A token names its ancestors in its claims. It therefore ends with them wherever it was created, and although the tokens
//! between them have expired. A program that keeps renewing its token would make that list grow, so ancestors are left out
//! that [`with_descendants`] finds through the records of the others.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::id::{TokenId, UserId};
use crate::token::UnixSeconds;

/// So many of the oldest ancestors are never left out.
const OLDEST: usize = 4;
/// Ancestors are left out only of a longer list.
const USUAL: usize = 8;
const MAX: usize = 32;

/// A token with which a credential was created, directly or through other tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    pub user: UserId,
    pub token: TokenId,
}

/// Nothing was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "this token descends from {MAX} others, and cannot create further ones; use a token from a \
     sign-in or from the admin socket"
)]
pub struct TooManyAncestors;

/// The ancestors of what `parent` creates, oldest first. `via` are its own, and `expiry` is `None` for an expired token.
///
/// Law, a property test: the result has every user of the whole line. It has each unexpired token of the line, or a later
/// one that lasts as long and from whose record that token can be found.
pub fn ancestors_of_child(
    via: &[Ancestor],
    parent: Ancestor,
    expiry: impl Fn(TokenId) -> Option<UnixSeconds>,
) -> Result<Vec<Ancestor>, TooManyAncestors> {
    let mut all = [via, &[parent]].concat();
    let is_implied = |all: &[Ancestor], at: usize| {
        all[..at].iter().any(|earlier| earlier.user == all[at].user)
            && all[at + 1..].iter().any(|later| expiry(later.token) >= expiry(all[at].token))
    };
    while all.len() > USUAL
        && let Some(at) = (OLDEST..all.len()).find(|at| is_implied(&all, *at))
    {
        all.remove(at);
    }
    if all.len() > MAX { Err(TooManyAncestors) } else { Ok(all) }
}

/// The `first` credentials, and those of `all` that descend from them. Each of `all` has its id and its ancestors.
pub fn with_descendants<'a>(
    mut first: Vec<TokenId>,
    all: impl Iterator<Item = (TokenId, &'a [Ancestor])>,
) -> BTreeSet<TokenId> {
    let mut found = BTreeSet::new();
    if first.is_empty() {
        return found;
    }
    let mut children = BTreeMap::<TokenId, Vec<TokenId>>::new();
    for (id, via) in all {
        for ancestor in via {
            children.entry(ancestor.token).or_default().push(id);
        }
    }
    while let Some(id) = first.pop() {
        found.insert(id);
        first.extend(children.remove(&id).unwrap_or_default());
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use uuid::Uuid;

    use super::*;

    fn ancestor(user: u8, number: usize) -> Ancestor {
        let user = UserId::new(Uuid::from_u128(user.into()));
        Ancestor { user, token: TokenId::new(Uuid::from_u128(number as u128)) }
    }

    /// The ancestors of each token of a line, in which each has created the next. A token is its user and its expiry.
    fn line_of(tokens: &[(u8, Option<u64>)]) -> Result<Vec<Vec<Ancestor>>, TooManyAncestors> {
        let expiry =
            |id: TokenId| tokens[usize::try_from(id.uuid().as_u128()).unwrap()].1.map(UnixSeconds);
        let mut line = vec![Vec::new()];
        for (at, (user, _)) in tokens[..tokens.len() - 1].iter().enumerate() {
            line.push(ancestors_of_child(&line[at], ancestor(*user, at), expiry)?);
        }
        Ok(line)
    }

    #[test]
    fn a_token_can_be_renewed_for_ever_but_a_line_of_ever_shorter_ones_ends() {
        let renewed: Vec<_> = (0..500).map(|expiry| (1, Some(expiry))).collect();
        assert_eq!(line_of(&renewed).unwrap()[499].len(), USUAL);
        let shorter: Vec<_> = renewed.into_iter().rev().collect();
        assert_eq!(line_of(&shorter[..=MAX]).unwrap()[MAX].len(), MAX);
        assert_eq!(line_of(&shorter[..=MAX + 1]), Err(TooManyAncestors));
    }

    proptest! {
        #[test]
        fn a_token_leads_to_exactly_the_later_ones_although_expired_ones_have_no_record(
            tokens in prop::collection::vec((0..3_u8, prop::option::of(0..5_u64)), 1..=MAX),
        ) {
            let line = line_of(&tokens).unwrap();
            let unexpired = || (0..tokens.len()).filter(|at| tokens[*at].1.is_some());
            let id = |at| ancestor(0, at).token;
            for revoked in unexpired().chain(0..OLDEST.min(tokens.len())) {
                let records = unexpired().map(|at| (id(at), line[at].as_slice()));
                let later = unexpired().filter(|at| *at > revoked).chain([revoked]).map(id);
                let expected: BTreeSet<_> = later.collect();
                prop_assert_eq!(with_descendants(vec![id(revoked)], records), expected);
            }
            for (at, via) in line.iter().enumerate() {
                for (user, _) in &tokens[..at] {
                    prop_assert!(via.iter().any(|named| named.user == ancestor(*user, 0).user));
                }
            }
        }
    }
}
