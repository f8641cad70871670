//! What administrators ask of a hub: invitations, enrolments, and updates of many edges. Times are in Unix milliseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::invitation::{Grant, InvitationError, NAME_PLACEHOLDER, check_placeholders};
use crate::{is_within, overlap};

/// How edges reach their hub. What is missing stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = EdgeRoute)]
pub struct Route {
    /// The addresses of the hub.
    pub hub: Vec<String>,
    /// The authorities of its certificate in PEM, or an empty text for those of the edge's system.
    pub ca: Option<String>,
}

/// An edge to invite. Without prefixes, an existing edge keeps its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = EdgeGrant)]
pub struct NewEdge {
    /// Prefixes that the hub owns.
    pub pull: Vec<String>,
    /// Prefixes that the edge owns.
    pub push: Vec<String>,
    /// Whether any number of machines use the invitation. They cannot push.
    pub shared: bool,
    /// How it reaches the hub.
    pub route: Route,
}

/// The answer of a hub that has invited an edge.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct InvitedEdge {
    /// The first token of the edge. It cannot be read again.
    pub token: String,
    /// Whether this node has a certificate of its own, instead of one from the store's CA.
    pub tls: bool,
    /// The rest of its invitation.
    pub issued: Issued,
}

/// What a hub puts into an invitation or an enrolment file.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = IssuedInvitation)]
pub struct Issued {
    /// The secret with which an edge gets a token. It cannot be read again.
    pub secret: String,
    /// Edges follow the routes of later revisions.
    pub revision: u64,
    /// The prefixes.
    pub grant: Grant,
    /// The pushed prefixes in which the hub has keys.
    pub filled: Vec<String>,
    /// The route that the hub has stored.
    pub route: Route,
}

/// An enrolment to create or replace.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewEnrolment {
    /// The names that devices can take, with `*` for any text.
    pub names: String,
    /// Their prefixes, with `{name}` for the name of each.
    pub grant: Grant,
    /// How they reach the hub.
    #[serde(default)]
    pub route: Route,
    /// How many devices can enrol.
    pub uses: u32,
    /// For how long they can, such as `30d`.
    pub ttl: String,
}

/// A file with which devices become edges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Enrolment {
    /// The name of its user.
    pub name: String,
    /// The names that devices can take.
    pub names: String,
    /// Their prefixes.
    pub grant: Grant,
    /// How many devices can enrol.
    pub uses: u32,
    /// How many have enrolled.
    pub used: u32,
    /// When it expires.
    pub expires: u64,
    /// `open`, `used up`, `expired`, `disabled`, `revoked` or `exposed`.
    pub state: String,
}

/// A change of all edges and enrolments that match a pattern. In prefixes, `{name}` is the name of each edge.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EdgeUpdate {
    /// A name, with `*` for any text.
    pub pattern: String,
    /// Prefixes to pull. Each replaces the narrower ones.
    pub add_pull: Vec<String>,
    /// Prefixes to push. Each replaces the narrower ones.
    pub add_push: Vec<String>,
    /// Prefixes to stop mirroring, before any are added.
    pub remove: Vec<String>,
    /// The new way to the hub.
    pub route: Route,
    /// Whether only to return what would change.
    pub dry_run: bool,
}

/// The result of an update.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UpdatedEdges {
    /// All that match, sorted by name.
    pub items: Vec<UpdatedEdge>,
}

/// An edge or enrolment that matches an update.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UpdatedEdge {
    /// Its name.
    pub name: String,
    /// What changes, such as `+pull promo`. It is empty if nothing does.
    pub changes: Vec<String>,
    /// Whether it is an enrolment.
    pub is_enrolment: bool,
    /// Whether its release is too old for the hub, so that it follows only after an upgrade.
    pub needs_upgrade: bool,
}

impl EdgeUpdate {
    /// The prefixes of an edge after the update. They may be invalid.
    pub fn apply(&self, name: &str, mut grant: Grant) -> Result<Grant, InvitationError> {
        check_placeholders(self.add_pull.iter().chain(&self.add_push))?;
        let named = |prefix: &String| prefix.replace(NAME_PLACEHOLDER, name);
        for (prefixes, added) in
            [(&mut grant.pull, &self.add_pull), (&mut grant.push, &self.add_push)]
        {
            prefixes.retain(|old| self.remove.iter().all(|removed| named(removed) != *old));
            for new in added.iter().map(named) {
                if !prefixes.iter().any(|old| is_within(&new, old)) {
                    prefixes.retain(|old| !is_within(old, &new));
                    prefixes.push(new);
                }
            }
        }
        let is_added = |prefix: &String| {
            self.add_pull.iter().chain(&self.add_push).any(|at| named(at) == *prefix)
        };
        for removed in self.remove.iter().map(named) {
            if let Some(kept) = grant.prefixes().find(|at| overlap(at, &removed) && !is_added(at)) {
                return Err(InvitationError::PartlyRemoved(removed, kept.clone()));
            }
        }
        Ok(grant)
    }
}

impl Grant {
    /// For [`UpdatedEdge::changes`].
    pub fn changes_to(&self, new: &Self) -> Vec<String> {
        let lists = [
            ("-pull", &self.pull, &new.pull),
            ("-push", &self.push, &new.push),
            ("+pull", &new.pull, &self.pull),
            ("+push", &new.push, &self.push),
        ];
        let changes = lists.into_iter().flat_map(|(change, with, without)| {
            with.iter().filter(|at| !without.contains(at)).map(move |at| format!("{change} {at}"))
        });
        changes.collect()
    }
}

/// The edges that push each prefix.
#[derive(Debug, Default)]
pub struct Owners<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Owners<'a> {
    pub fn add(&mut self, prefix: &'a str, edge: &'a str) {
        self.0.insert(prefix, edge);
    }

    /// A prefix of another edge that overlaps this one, with that edge.
    pub fn rival(&self, prefix: &str, edge: &str) -> Option<(String, String)> {
        let wider = prefix.match_indices('/').map(|(end, _)| &prefix[..end]).chain([prefix]);
        let wider = wider.filter_map(|wider| self.0.get_key_value(wider));
        // `0` is the letter after the slash.
        let (first, end) = (format!("{prefix}/"), format!("{prefix}0"));
        let mut overlapping = wider.chain(self.0.range(first.as_str()..end.as_str()));
        let (prefix, owner) = overlapping.find(|(_, owner)| **owner != edge)?;
        Some(((*prefix).to_owned(), (*owner).to_owned()))
    }
}

/// Whether a name matches a pattern in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first).and_then(|name| name.strip_suffix(last));
    inner.is_some_and(|inner| {
        middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn matches_slowly(pattern: &[u8], name: &[u8]) -> bool {
        match pattern {
            [] => name.is_empty(),
            [b'*', rest @ ..] => (0..=name.len()).any(|at| matches_slowly(rest, &name[at..])),
            [first, rest @ ..] => name.first() == Some(first) && matches_slowly(rest, &name[1..]),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn a_star_stands_for_any_text(pattern in "[ab*]{0,6}", name in "[ab]{0,6}") {
            prop_assert_eq!(matches(&pattern, &name), matches_slowly(pattern.as_bytes(), name.as_bytes()));
        }

        #[test]
        fn overlapping_prefixes_of_two_edges_are_rivals(one in "a[-0]?(/a[-0]?){0,2}", other in "a[-0]?(/a[-0]?){0,2}") {
            let mut owners = Owners::default();
            owners.add(&one, "one");
            prop_assert_eq!(owners.rival(&other, "other").is_some(), overlap(&one, &other));
            prop_assert_eq!(owners.rival(&other, "one"), None);
        }
    }
}
