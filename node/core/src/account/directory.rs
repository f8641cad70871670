//! The accounts in memory, for authentication and authorization.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    AccountPath, AccountRecord, Ancestor, Generation, Group, KeyId, Name, Revocation, Revoked,
    SigningKey, Token, User,
};
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{GroupId, TokenId, UserId};
use crate::scope::ScopeSet;
use crate::token::{Claims, TokenError, UnixSeconds, is_lasting};

/// All accounts that a node knows: the current version of each record, in any order of arrival.
///
/// Law, a property test: the content only depends on the last record of each path, and every
/// revocation is in force until its end.
#[derive(Clone, Debug, Default)]
pub struct Directory {
    users: BTreeMap<Name, User>,
    names: BTreeMap<UserId, Name>,
    /// Those that a release before 0.6 has deleted are only in `revoked`.
    deleted: BTreeMap<UserId, User>,
    groups: BTreeMap<Name, Group>,
    members: BTreeSet<(UserId, GroupId)>,
    tokens: BTreeMap<TokenId, Token>,
    keys: BTreeMap<KeyId, (Timestamp, SigningKey)>,
    revoked: BTreeMap<Revoked, UnixMillis>,
    /// The tokens whose revocation includes their descendants.
    revoked_lines: BTreeSet<TokenId>,
}

/// What an authenticated user may do, before permission bits are checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rights {
    pub user: UserId,
    pub groups: Vec<GroupId>,
    /// Those of the same groups.
    pub group_tags: Vec<crate::GroupTag>,
    /// Those of the token that the user and their groups also have.
    pub scopes: ScopeSet,
}

impl Directory {
    /// Adds the current version of a record, written at `timestamp`.
    pub fn put(&mut self, timestamp: Timestamp, record: AccountRecord) {
        self.remove(&record.path());
        match record {
            AccountRecord::User(user) => {
                self.names.insert(user.id, user.name.clone());
                self.users.insert(user.name.clone(), user);
            }
            AccountRecord::Group(group) => {
                self.groups.insert(group.name.clone(), group);
            }
            AccountRecord::Membership(member) => {
                self.members.insert((member.user, member.group));
            }
            AccountRecord::Token(token) => {
                self.tokens.insert(token.id, token);
            }
            AccountRecord::SigningKey(key) => {
                self.keys.insert(key.kid.clone(), (timestamp, key));
            }
            // The removal has put the revocation in force.
            AccountRecord::Revocation(_) => {}
            AccountRecord::DeletedUser(user) => {
                self.deleted.insert(user.id, user);
            }
        }
    }

    /// Removes a record that is now absent. A revocation stays: it is in the key, which a tombstone
    /// has too.
    pub fn remove(&mut self, path: &AccountPath) {
        match path {
            AccountPath::User(name) => {
                if let Some(user) = self.users.remove(name) {
                    self.names.remove(&user.id);
                }
            }
            AccountPath::Group(name) => {
                self.groups.remove(name);
            }
            AccountPath::Membership(group, user) => {
                self.members.remove(&(*user, *group));
            }
            AccountPath::Token(token) => {
                self.tokens.remove(token);
            }
            AccountPath::SigningKey(kid) => {
                self.keys.remove(kid);
            }
            AccountPath::Revocation(revocation) => {
                if let Revoked::User(user) = &revocation.what {
                    self.deleted.remove(user);
                }
                self.revoke(revocation);
            }
        }
    }

    fn revoke(&mut self, revocation: &Revocation) {
        let until = self.revoked.entry(revocation.what.clone()).or_default();
        *until = (*until).max(revocation.until);
        if let Revoked::Token(token) = revocation.what
            && revocation.includes_descendants()
        {
            self.revoked_lines.insert(token);
        }
    }

    /// Drops expired tokens, and revocations that no longer matter.
    pub fn purge_expired(&mut self, now: UnixMillis) {
        self.tokens.retain(|_, token| now < token.expires_at.millis());
        self.revoked.retain(|what, until| {
            Revocation { what: what.clone(), until: *until }.is_in_force(now)
        });
    }

    pub fn is_revoked(&self, what: &Revoked, now: UnixMillis) -> bool {
        let in_force =
            |until: &UnixMillis| Revocation { what: what.clone(), until: *until }.is_in_force(now);
        self.revoked.get(what).is_some_and(in_force)
    }

    /// The generation of the valid tokens of a user.
    pub fn generation(&self, user: UserId) -> Generation {
        let marker = |generation: Generation| Revoked::Token(generation.marker(user));
        match self.revoked.range(marker(Generation::FIRST)..=marker(Generation::LAST)).next_back() {
            Some((Revoked::Token(latest), _)) => Generation::of(*latest),
            _ => Generation::FIRST,
        }
    }

    /// Whether a token of this user was revoked, alone or with all others.
    pub fn is_token_revoked(&self, user: UserId, token: TokenId, now: UnixMillis) -> bool {
        self.is_revoked(&Revoked::Token(token), now)
            || Generation::of_token(token) < self.generation(user)
    }

    pub fn is_revoked_with_descendants(&self, token: TokenId) -> bool {
        self.revoked_lines.contains(&token)
    }

    /// Whether a credential of `user` has ended with one of its ancestors. An ancestor of the same user has the generation
    /// of the credential itself, or none that counts.
    pub fn has_revoked_ancestor(&self, user: UserId, via: &[Ancestor]) -> bool {
        via.iter().any(|ancestor| {
            self.is_revoked_with_descendants(ancestor.token)
                || ancestor.user != user
                    && Generation::of_token(ancestor.token) < self.generation(ancestor.user)
        })
    }

    /// The user of that name, also if disabled. A deleted user is not found, even if a concurrent
    /// edit brought the record back.
    pub fn user(&self, name: &Name, now: UnixMillis) -> Option<&User> {
        let user = self.users.get(name)?;
        (!self.is_revoked(&Revoked::User(user.id), now)).then_some(user)
    }

    /// See [`Self::user`].
    pub fn user_by_id(&self, id: UserId, now: UnixMillis) -> Option<&User> {
        self.user(self.names.get(&id)?, now)
    }

    /// Every user who is not deleted, by name.
    pub fn users(&self, now: UnixMillis) -> impl Iterator<Item = &User> {
        self.users.keys().filter_map(move |name| self.user(name, now))
    }

    /// What the deleted users were last, with the scopes of their groups.
    pub fn deleted_users(&self) -> impl Iterator<Item = &User> {
        self.deleted.values()
    }

    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    pub fn group(&self, name: &Name) -> Option<&Group> {
        self.groups.get(name)
    }

    pub fn groups_of(&self, user: UserId) -> impl Iterator<Item = &Group> {
        self.groups.values().filter(move |group| self.members.contains(&(user, group.id)))
    }

    pub fn members_of(&self, group: GroupId) -> impl Iterator<Item = UserId> {
        self.members.iter().filter(move |member| member.1 == group).map(|member| member.0)
    }

    /// A token that has not expired and is not revoked. Its record can arrive after its revocation.
    pub fn token(&self, token: TokenId, now: UnixMillis) -> Option<&Token> {
        let found = self.tokens.get(&token).filter(|token| now < token.expires_at.millis());
        found.filter(|found| {
            !self.is_token_revoked(found.user, token, now)
                && !self.has_revoked_ancestor(found.user, &found.via)
        })
    }

    /// Every signing key that is not revoked, oldest first.
    pub fn signing_keys(&self, now: UnixMillis) -> impl Iterator<Item = (Timestamp, &SigningKey)> {
        let valid = move |key: &&(Timestamp, SigningKey)| {
            !self.is_revoked(&Revoked::Key(key.1.kid.clone()), now)
        };
        self.keys.values().filter(valid).map(|(timestamp, key)| (*timestamp, key))
    }

    pub fn group_by_id(&self, id: GroupId) -> Option<&Group> {
        self.groups.values().find(|group| group.id == id)
    }

    /// Whether there never was a user, not even one who was deleted.
    pub fn is_new(&self) -> bool {
        let deleted = |what: &Revoked| matches!(what, Revoked::User(_));
        self.users.is_empty() && !self.revoked.keys().any(deleted)
    }

    /// Every token that [`Self::token`] finds, unless its user is deleted or its key is revoked.
    pub fn tokens(&self, now: UnixMillis) -> impl Iterator<Item = &Token> {
        self.tokens.keys().filter_map(move |id| self.valid_token(*id, now))
    }

    /// One of [`Self::tokens`].
    pub fn valid_token(&self, id: TokenId, now: UnixMillis) -> Option<&Token> {
        self.token(id, now).filter(|token| {
            self.user_by_id(token.user, now).is_some()
                && !self.is_revoked(&Revoked::Key(token.kid.clone()), now)
        })
    }

    /// The tokens with a recorded use, valid or not, and its time.
    pub fn last_uses(&self) -> impl Iterator<Item = (&Token, UnixSeconds)> {
        self.tokens.values().filter_map(|token| Some((token, token.last_used?)))
    }

    /// The scopes that a request with this token has now.
    pub fn effective_scopes(&self, token: &Token, now: UnixMillis) -> ScopeSet {
        let groups = token.groups.as_deref().unwrap_or_default();
        let user = self.user_by_id(token.user, now).filter(|user| !user.disabled);
        let held = user.map_or(ScopeSet::EMPTY, |user| self.rights_of(user, groups).scopes);
        token.scopes.intersection(&held)
    }

    /// The records of all tokens, valid or not.
    pub fn token_records(&self) -> impl Iterator<Item = &Token> {
        self.tokens.values()
    }

    /// One of [`Self::token_records`].
    pub fn token_record(&self, token: TokenId) -> Option<&Token> {
        self.tokens.get(&token)
    }

    /// The tokens that last until they are revoked, with their users.
    pub fn lasting_tokens(&self, now: UnixMillis) -> impl Iterator<Item = (&User, &Token)> {
        self.tokens(now)
            .filter(|token| is_lasting(token.issued_at, token.expires_at))
            .filter(move |token| self.signing_key(&token.kid, now).is_some())
            .filter_map(move |token| Some((self.user_by_id(token.user, now)?, token)))
    }

    /// The signing key, unless it is revoked.
    pub fn signing_key(&self, kid: &KeyId, now: UnixMillis) -> Option<&SigningKey> {
        let (_, key) = self.keys.get(kid)?;
        (!self.is_revoked(&Revoked::Key(kid.clone()), now)).then_some(key)
    }

    /// The key for new tokens: see [`SigningKey::choose`]. `can_sign` tells whether this node has
    /// the private key: a restored store also has keys of its former cluster.
    pub fn signs(
        &self,
        purge_horizon: Timestamp,
        now: UnixMillis,
        can_sign: impl Fn(&SigningKey) -> bool,
    ) -> Option<&SigningKey> {
        let keys = self.keys.values().map(|(timestamp, key)| (*timestamp, key));
        let keys = keys.filter(|(_, key)| can_sign(key));
        SigningKey::choose(keys, purge_horizon, |kid| {
            self.is_revoked(&Revoked::Key(kid.clone()), now)
        })
    }

    /// The scopes of a user and of all their groups.
    pub fn scopes_of(&self, user: &User) -> ScopeSet {
        self.groups_of(user.id).fold(user.scopes.clone(), |all, group| all.union(&group.scopes))
    }

    /// The rights of a token with valid `claims` and a valid signature by `kid`. Fails if the token,
    /// an ancestor or its key is revoked, or the user deleted or disabled.
    pub fn rights(
        &self,
        kid: &KeyId,
        claims: &Claims,
        now: UnixMillis,
    ) -> Result<Rights, TokenError> {
        if self.is_token_revoked(claims.sub, claims.jti, now)
            || self.has_revoked_ancestor(claims.sub, &claims.via)
            || self.is_revoked(&Revoked::Key(kid.clone()), now)
        {
            return Err(TokenError::Revoked);
        }
        let user = self.user_by_id(claims.sub, now).filter(|user| !user.disabled);
        let user = user.ok_or(TokenError::User)?;
        let rights = self.rights_of(user, claims.groups.as_deref().unwrap_or_default());
        Ok(Rights { scopes: claims.scopes.intersection(&rights.scopes), ..rights })
    }

    /// All rights of a user whom an issuer counts among the members of `further` groups. Deleted groups are ignored.
    pub fn rights_of(&self, user: &User, further: &[GroupId]) -> Rights {
        let (groups, group_tags) = Default::default();
        let mut rights = Rights { user: user.id, groups, group_tags, scopes: user.scopes.clone() };
        let further = further.iter().filter_map(|id| self.group_by_id(*id));
        for group in self.groups_of(user.id).chain(further) {
            if !rights.groups.contains(&group.id) {
                rights.groups.push(group.id);
                rights.group_tags.push(crate::access::group_tag(&group.name));
                rights.scopes = rights.scopes.union(&group.scopes);
            }
        }
        rights
    }
}
