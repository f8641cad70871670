//! What the administrators of a hub have decided about an edge or an enrolment.

pub mod ticket;

use kvs_core::account::{Ancestor, Directory, Revoked};
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_edge::fleet::Route;
use kvs_edge::invitation::Grant;
use kvs_edge::is_within;
use kvs_edge::message::Profile;
use serde::{Deserialize, Serialize};
use uuid::Builder;

/// An edge can still register the secrets of so many invitations.
const MAX_SECRETS: usize = 5;

/// A record that release 0.2 has stored has only the grant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    #[serde(flatten)]
    pub grant: Grant,
    /// Pushed prefixes that an update has removed. The edge owns them until it has sent their last writes.
    pub draining: Vec<String>,
    pub route: StoredRoute,
    /// Grows with each change.
    pub revision: u64,
    /// The revision of the last invitation.
    pub invited: u64,
    /// Those of the last invitations, the newest last.
    pub secrets: Vec<Secret>,
    /// The hash of the enrolment file's secret, if the edge has enrolled.
    pub enrolled_with: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRoute {
    pub hub: Vec<String>,
    /// The [`authority_id`]: thousands of edges share a bundle, which is a record of its own.
    pub authority: Option<String>,
    /// That of its last change, or 0.
    pub revision: u64,
}

/// A secret with which an edge logs in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    pub hash: String,
    /// The token of the same invitation, or the [`implied_id`] of an enrolled device. Revoking that revokes the secret too.
    pub token: Option<TokenId>,
    /// The ancestors of its invitation or enrolment file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<Ancestor>,
    pub created: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolmentTerms {
    /// What each device starts with.
    pub terms: Terms,
    pub names: String,
    pub secret_hash: String,
    pub uses: u32,
    pub expires: UnixMillis,
    /// The id under which the file is revoked. No token has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<Ancestor>,
    /// The public key that verifies the [`ticket`]s of its devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket_key: Option<String>,
}

impl Secret {
    pub fn id(&self, user: UserId) -> TokenId {
        self.token.unwrap_or_else(|| implied_id(user))
    }

    pub fn is_revoked(&self, user: UserId, directory: &Directory, now: UnixMillis) -> bool {
        is_revoked(directory, user, self.token, &self.via, now)
    }
}

impl EnrolmentTerms {
    pub fn id(&self, user: UserId) -> TokenId {
        self.token.unwrap_or_else(|| implied_id(user))
    }

    pub fn is_revoked(&self, user: UserId, directory: &Directory, now: UnixMillis) -> bool {
        is_revoked(directory, user, self.token, &self.via, now)
    }
}

/// The id of the secret that a user was created with. It is of the first generation of that user's tokens.
pub fn implied_id(user: UserId) -> TokenId {
    TokenId::new(Builder::from_random_bytes(*user.as_bytes()).into_uuid())
}

/// A secret without an id is from before release 0.6, and has outlasted the generations that began back then.
fn is_revoked(
    directory: &Directory,
    user: UserId,
    id: Option<TokenId>,
    via: &[Ancestor],
    now: UnixMillis,
) -> bool {
    directory.has_revoked_ancestor(user, via)
        || id.map_or_else(
            || directory.is_revoked(&Revoked::Token(implied_id(user)), now),
            |id| directory.is_token_revoked(user, id, now),
        )
}

impl Terms {
    /// The prefixes that the edge may write.
    pub fn owned(&self) -> impl Iterator<Item = &String> {
        self.grant.push.iter().chain(&self.draining)
    }

    pub fn grants_push(&self, key: &str) -> bool {
        self.grant.push.iter().any(|prefix| is_within(key, prefix))
    }

    /// Whether the other terms let no device log in, read or write that cannot under these.
    pub fn include(&self, other: &Self) -> bool {
        let pulls = |key: &String| self.grant.pull.iter().any(|prefix| is_within(key, prefix));
        other.grant.pull.iter().all(pulls)
            && other.owned().all(|prefix| self.grants_push(prefix))
            && other.secrets.iter().all(|secret| self.secrets.contains(secret))
    }

    /// Begins a change. Revisions follow the time, so that they still grow after the hub was restored.
    pub fn revise(&mut self, at_least: u64) {
        self.revision = at_least.max(self.revision.saturating_add(1));
    }

    /// Keeps what the edge pushed so far until it is drained.
    pub fn set_grant(&mut self, grant: Grant) {
        let owned: Vec<String> = self.owned().cloned().collect();
        self.grant = grant;
        self.draining = owned.into_iter().filter(|prefix| !self.grants_push(prefix)).collect();
    }

    /// Takes the parts that `route` has. Returns what has changed.
    pub fn set_route(&mut self, route: &Route) -> Vec<String> {
        let (mut changes, authority) = (Vec::new(), route.ca.as_deref().map(authority_id));
        if !route.hub.is_empty() && route.hub != self.route.hub {
            self.route.hub.clone_from(&route.hub);
            changes.push(format!("hub {}", route.hub.join(" ")));
        }
        if authority.is_some() && authority != self.route.authority {
            self.route.authority = authority;
            changes.push("new authorities".to_owned());
        }
        if !changes.is_empty() {
            self.route.revision = self.revision;
        }
        changes
    }

    pub fn add_secret(&mut self, secret: Secret) {
        self.secrets.push(secret);
        self.secrets.drain(..self.secrets.len().saturating_sub(MAX_SECRETS));
    }

    pub fn are_followed_by(&self, profile: &Profile) -> bool {
        profile.grant.changes_to(&self.grant).is_empty() && profile.revision >= self.route.revision
    }
}

pub fn authority_id(pem: &str) -> String {
    blake3::hash(pem.as_bytes()).to_hex()[..32].to_owned()
}
