//! Sets of scopes, as tokens, users and groups have them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Right, Scope, ScopeError};
use crate::key::Key;

/// The most scopes of a token, user or group. That is enough for sixteen prefixes for each right on
/// keys, and a token with as many of usual length still fits into a request's headers.
pub const MAX_SCOPES: usize = 64;

/// Scopes of which none covers another, in order. A set grants what any of its scopes grants.
///
/// Laws, each a property test: `intersection` grants exactly what both sets grant, `union` exactly
/// what either grants; both are commutative and idempotent; [`Self::first_not_covered_by`] finds
/// nothing only if the other set grants everything that this one does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "Vec<String>", try_from = "Vec<String>")]
pub struct ScopeSet(Vec<Scope>);

impl ScopeSet {
    pub const EMPTY: Self = Self(Vec::new());

    pub fn everything() -> Self {
        Self(vec![Scope::everything()])
    }

    /// Fails for more than [`MAX_SCOPES`].
    pub fn parse<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Result<Self, ScopeError> {
        let mut scopes = Vec::new();
        for text in texts {
            if scopes.len() == MAX_SCOPES {
                return Err(ScopeError::TooMany);
            }
            scopes.push(text.as_ref().parse()?);
        }
        Ok(scopes.into_iter().collect())
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Scope> {
        self.0.iter()
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the right is granted for all keys. For routes that are not about keys.
    pub fn permits(&self, right: Right) -> bool {
        self.0.iter().any(|scope| scope.permits(right))
    }

    pub fn permits_on(&self, right: Right, key: &Key) -> bool {
        self.0.iter().any(|scope| scope.permits_on(right, key))
    }

    /// The prefixes that a right is limited to.
    pub fn prefixes(&self, right: Right) -> impl Iterator<Item = &str> {
        let granting = self.0.iter().filter(move |scope| scope.permits_somewhere(right));
        granting.filter_map(Scope::within)
    }

    /// Whether the right is granted for any key. Lists check this before they check each key.
    pub fn permits_somewhere(&self, right: Right) -> bool {
        self.0.iter().any(|scope| scope.permits_somewhere(right))
    }

    pub fn administers(&self) -> bool {
        self.0.iter().any(Scope::administers)
    }

    pub fn covers(&self, scope: &Scope) -> bool {
        self.0.iter().any(|granted| granted.covers(scope))
    }

    /// The first scope that `granted` does not cover, and so does not allow to grant.
    ///
    /// Only a wildcard covers a wildcard, not all the rights that it stands for today: it also
    /// stands for those of later releases.
    pub fn first_not_covered_by(&self, granted: &Self) -> Option<&Scope> {
        self.0.iter().find(|scope| !granted.covers(scope))
    }

    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        self.0.iter().flat_map(|a| other.0.iter().filter_map(|b| a.meet(b))).collect()
    }

    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        self.0.iter().chain(&other.0).cloned().collect()
    }
}

impl FromIterator<Scope> for ScopeSet {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        let mut all: Vec<_> = scopes.into_iter().collect();
        all.sort();
        all.dedup();
        let covered = |at: usize| {
            all.iter().enumerate().any(|(other, scope)| other != at && scope.covers(&all[at]))
        };
        let kept: Vec<_> = (0..all.len()).map(|at| !covered(at)).collect();
        let mut kept = kept.into_iter();
        all.retain(|_| kept.next().unwrap_or(true));
        Self(all)
    }
}

impl TryFrom<Vec<String>> for ScopeSet {
    type Error = ScopeError;

    fn try_from(texts: Vec<String>) -> Result<Self, Self::Error> {
        Self::parse(texts)
    }
}

impl From<ScopeSet> for Vec<String> {
    fn from(set: ScopeSet) -> Self {
        set.0.iter().map(ToString::to_string).collect()
    }
}

impl fmt::Display for ScopeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, scope) in self.0.iter().enumerate() {
            write!(f, "{}{scope}", if at == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}
