//! Says which account an entry is about, and how it was changed.
//!
//! An entry has only the hash of the account's key, and earlier releases must be able to verify it. So a note is stored
//! beside it. The hash proves the key in the note, but not its other fields.

use serde::{Deserialize, Serialize};
use uuid::{Uuid, Variant};

use crate::account::{AccountPath, AccountRecord, Directory, Revoked, User};
use crate::clock::UnixMillis;
use crate::id::{GroupId, TokenId, UserId};
use crate::key::Key;
use crate::record_kind::RecordKind;
use crate::scope::ScopeSet;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountNote {
    /// The key of the account's record.
    pub key: String,
    /// For a token: its user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    /// What has happened, in words.
    pub change: String,
}

impl AccountNote {
    /// Describes the replacement of a record. There is no note for the daily update of a token's last use.
    pub fn of(
        key: &Key,
        before: Option<&AccountRecord>,
        after: Option<&AccountRecord>,
    ) -> Option<Self> {
        use AccountRecord::{DeletedUser, Group, Membership, Revocation, SigningKey, Token, User};
        let change = match (before, after) {
            (Some(Token(old)), Some(Token(new))) if old.last_used != new.last_used => return None,
            (Some(User(old)), Some(User(new))) if old.id == new.id => edited(old, new),
            (Some(Group(old)), Some(Group(new))) if old.id == new.id => {
                rescoped(&old.scopes, &new.scopes).unwrap_or_else(unchanged)
            }
            (Some(Token(_) | SigningKey(_)), Some(_)) => "stored again".to_owned(),
            (_, Some(User(new))) => created(&new.scopes),
            (_, Some(Group(new))) => created(&new.scopes),
            (_, Some(Token(new))) => created(&new.scopes),
            (_, Some(SigningKey(_))) => "created".to_owned(),
            (_, Some(Membership(_))) => "added".to_owned(),
            (_, Some(Revocation(_) | DeletedUser(_))) => "revoked".to_owned(),
            (Some(Membership(_)), None) => "removed".to_owned(),
            (_, None) => "deleted".to_owned(),
        };
        let user = if let Some(Token(token)) = after.or(before) { Some(token.user) } else { None };
        Some(Self { key: key.to_string(), user, change })
    }

    /// A note about the terms of an edge or an enrolment, whose layout a later layer owns.
    pub fn of_terms(key: &Key, change: String) -> Self {
        Self { key: key.to_string(), user: None, change }
    }

    /// The account in words, such as `user ann in group ops`.
    pub fn account(&self, names: &AccountNames<'_>) -> Option<String> {
        let user = |id: UserId| names.user(id).unwrap_or_else(|| id.to_string());
        let token = |id: TokenId| match self.user {
            Some(owner) => format!("token {id} of user {}", user(owner)),
            None => format!("token {id}"),
        };
        let key = Key::system(&self.key).ok()?;
        let with_user =
            |kind| Some(format!("{kind} {}", user(key.segments().nth(2)?.parse().ok()?)));
        match RecordKind::of_key(&key) {
            RecordKind::Edge => return with_user("edge"),
            RecordKind::Enrolment => return with_user("enrolment"),
            _ => {}
        }
        Some(match AccountPath::parse(&key)? {
            AccountPath::User(name) => format!("user {name}"),
            AccountPath::Group(name) => format!("group {name}"),
            AccountPath::Membership(group, member) => {
                format!("user {} in group {}", user(member), names.group(group))
            }
            AccountPath::Token(id) => token(id),
            AccountPath::SigningKey(kid) => format!("signing key {kid}"),
            AccountPath::Revocation(revocation) => match revocation.what() {
                Revoked::Token(id) => match names.user_of_generation(*id) {
                    Some(owner) => format!("all tokens of user {}", owner.name),
                    None => token(*id),
                },
                Revoked::User(id) => format!("user {}", user(*id)),
                Revoked::Key(kid) => format!("signing key {kid}"),
            },
        })
    }
}

/// Finds the names of users and groups, also of deleted ones.
pub struct AccountNames<'a> {
    pub directory: &'a Directory,
    pub now: UnixMillis,
    /// Returns the name that the user or group with this id had when it was deleted.
    pub former: &'a dyn Fn(Uuid) -> Option<String>,
}

impl AccountNames<'_> {
    pub fn user(&self, id: UserId) -> Option<String> {
        let present = self.directory.user_by_id(id, self.now).map(|user| user.name.to_string());
        present.or_else(|| (self.former)(id.uuid()))
    }

    fn group(&self, id: GroupId) -> String {
        let present = self.directory.group_by_id(id).map(|group| group.name.to_string());
        present.or_else(|| (self.former)(id.uuid())).unwrap_or_else(|| id.to_string())
    }

    /// The user whose [generation](crate::account::Generation) begins with the revocation of this id. The markers of a
    /// user share their first half.
    fn user_of_generation(&self, marker: TokenId) -> Option<&User> {
        if marker.uuid().get_variant() != Variant::Future {
            return None;
        }
        let half = |id: TokenId| id.uuid().as_u64_pair().0;
        self.directory.users(self.now).chain(self.directory.deleted_users()).find(|user| {
            let latest = self.directory.generation(user.id).revocation(user.id);
            matches!(latest.what(), Revoked::Token(id) if half(*id) == half(marker))
        })
    }
}

impl std::fmt::Debug for AccountNames<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccountNames").finish_non_exhaustive()
    }
}

fn created(scopes: &ScopeSet) -> String {
    format!("created with scopes [{scopes}]")
}

fn edited(old: &User, new: &User) -> String {
    let switched = if new.disabled { "disabled" } else { "enabled" };
    let switched = (old.disabled != new.disabled).then(|| switched.to_owned());
    let changes: Vec<_> = switched.into_iter().chain(rescoped(&old.scopes, &new.scopes)).collect();
    if changes.is_empty() { unchanged() } else { changes.join(", ") }
}

fn rescoped(old: &ScopeSet, new: &ScopeSet) -> Option<String> {
    (old != new).then(|| format!("scopes changed from [{old}] to [{new}]"))
}

fn unchanged() -> String {
    "stored unchanged".to_owned()
}
