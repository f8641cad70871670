//! The records of accounts and their JSON.
//!
//! Every body is a JSON object whose `format` is [`FORMAT`]. Unknown members are ignored; an
//! unknown `format` is an error.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

use super::{AccountPath, Ancestor, KeyId, Name, Revocation};
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{GroupId, TokenId, UserId};
use crate::key::{Key, KeyError};
use crate::scope::ScopeSet;
use crate::token::UnixSeconds;

/// The only format that this build writes and reads.
pub const FORMAT: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Owns keys and is in tokens. New for every user, even if the name was used before.
    pub id: UserId,
    pub name: Name,
    /// In addition to the scopes of the user's groups.
    pub scopes: ScopeSet,
    /// All tokens of a disabled user are refused.
    pub disabled: bool,
    pub created_at: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// In the metadata of keys. New for every group, even if the name was used before.
    pub id: GroupId,
    pub name: Name,
    /// What the members may do.
    pub scopes: ScopeSet,
    pub created_at: UnixMillis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembership {
    pub group: GroupId,
    pub user: UserId,
}

/// The properties of a token, to list and revoke it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Its `jti`.
    pub id: TokenId,
    pub user: UserId,
    /// The nil id for the admin socket and the node itself. Releases before 0.6 have the token's user in that case.
    pub issued_by: UserId,
    /// Limits what the token may be used for; the user needs the same scopes.
    pub scopes: ScopeSet,
    /// The key that signed it.
    pub kid: KeyId,
    pub issued_at: UnixSeconds,
    /// The record expires at the same time.
    pub expires_at: UnixSeconds,
    /// The claim `groups`, for lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<GroupId>>,
    /// The claim `via`, to find what a revocation ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<Ancestor>,
    /// Up to a day before the true last use. Only some tokens have it, and not every node records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<UnixSeconds>,
}

/// An Ed25519 key that signs tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningKey {
    pub kid: KeyId,
    #[serde(with = "Base64")]
    pub public: Vec<u8>,
    /// The private key, sealed with the cluster's secret. The first key has none here: it is in the
    /// cluster file.
    #[serde(with = "Base64Option", default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Vec<u8>>,
    pub created_at: UnixMillis,
}

impl SigningKey {
    /// Chooses the key for new tokens: the newest that is not revoked and that every member has,
    /// which is so if its timestamp is not above the purge horizon. If there is none, as after a theft
    /// while a member is away, the newest that is not revoked. A member that does not have it yet
    /// refuses its tokens.
    pub fn choose<'a>(
        keys: impl IntoIterator<Item = (Timestamp, &'a Self)>,
        purge_horizon: Timestamp,
        revoked: impl Fn(&KeyId) -> bool,
    ) -> Option<&'a Self> {
        keys.into_iter()
            .filter(|(_, key)| !revoked(&key.kid))
            .max_by_key(|(timestamp, key)| (*timestamp <= purge_horizon, key.created_at, &key.kid))
            .map(|(_, key)| key)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountRecord {
    User(User),
    Group(Group),
    Membership(GroupMembership),
    Token(Token),
    SigningKey(SigningKey),
    Revocation(Revocation),
    /// The revocation of a user, with what the user was last. Its scopes include those of the user's groups.
    DeletedUser(User),
}

#[derive(Debug, Error)]
pub enum AccountRecordError {
    #[error("{0} is not the key of a record of accounts")]
    NotAnAccount(Key),
    /// Written by a later release.
    #[error("the record {key} has format {format}; this build reads {FORMAT}")]
    Format { key: Key, format: u64 },
    #[error("the record {key} is damaged")]
    Json { key: Key, source: serde_json::Error },
    /// The content belongs under another key.
    #[error("the content of the record {0} belongs under another key")]
    WrongKey(Key),
    #[error("the record has no key")]
    Key(#[from] KeyError),
}

#[derive(Serialize, Deserialize)]
struct Format {
    format: u64,
}

#[derive(Serialize)]
struct Written<'a, T> {
    format: u64,
    #[serde(flatten)]
    record: &'a T,
}

impl AccountRecord {
    pub fn path(&self) -> AccountPath {
        match self {
            Self::User(user) => AccountPath::User(user.name.clone()),
            Self::Group(group) => AccountPath::Group(group.name.clone()),
            Self::Membership(GroupMembership { group, user }) => {
                AccountPath::Membership(*group, *user)
            }
            Self::Token(token) => AccountPath::Token(token.id),
            Self::SigningKey(key) => AccountPath::SigningKey(key.kid.clone()),
            Self::Revocation(revocation) => AccountPath::Revocation(revocation.clone()),
            Self::DeletedUser(user) => AccountPath::Revocation(Revocation::user(user.id)),
        }
    }

    pub fn expires_at(&self) -> Option<UnixMillis> {
        match self {
            Self::Token(token) => Some(token.expires_at.millis()),
            Self::Revocation(revocation) => revocation.expires_at(),
            _ => None,
        }
    }
}

/// Never fails in practice: see [`AccountPath::key`].
pub fn encode(record: &AccountRecord) -> Result<(Key, Vec<u8>), AccountRecordError> {
    let key = record.path().key()?;
    let body = match record {
        AccountRecord::User(user) | AccountRecord::DeletedUser(user) => write(user),
        AccountRecord::Group(group) => write(group),
        AccountRecord::Membership(membership) => write(membership),
        AccountRecord::Token(token) => write(token),
        AccountRecord::SigningKey(signing) => write(signing),
        AccountRecord::Revocation(_) => serde_json::to_vec(&Format { format: FORMAT }),
    };
    match body {
        Ok(body) => Ok((key, body)),
        Err(source) => Err(AccountRecordError::Json { key, source }),
    }
}

/// A revocation counts whatever its body is.
pub fn decode(key: &Key, body: &[u8]) -> Result<AccountRecord, AccountRecordError> {
    let path =
        AccountPath::parse(key).ok_or_else(|| AccountRecordError::NotAnAccount(key.clone()))?;
    let record = match &path {
        AccountPath::User(_) => AccountRecord::User(read(key, body)?),
        AccountPath::Group(_) => AccountRecord::Group(read(key, body)?),
        AccountPath::Membership(..) => AccountRecord::Membership(read(key, body)?),
        AccountPath::Token(_) => AccountRecord::Token(read(key, body)?),
        AccountPath::SigningKey(_) => AccountRecord::SigningKey(read(key, body)?),
        AccountPath::Revocation(revocation) => match read::<User>(key, body) {
            Ok(user) if *revocation == Revocation::user(user.id) => {
                AccountRecord::DeletedUser(user)
            }
            _ => AccountRecord::Revocation(revocation.clone()),
        },
    };
    if record.path() == path { Ok(record) } else { Err(AccountRecordError::WrongKey(key.clone())) }
}

fn write(record: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Written { format: FORMAT, record })
}

fn read<T: DeserializeOwned>(key: &Key, body: &[u8]) -> Result<T, AccountRecordError> {
    let damaged = |source| AccountRecordError::Json { key: key.clone(), source };
    let Format { format } = serde_json::from_slice(body).map_err(damaged)?;
    if format != FORMAT {
        return Err(AccountRecordError::Format { key: key.clone(), format });
    }
    serde_json::from_slice(body).map_err(damaged)
}

/// Bytes as base64url.
struct Base64;

impl Base64 {
    fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64.encode(bytes))
    }

    fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        BASE64.decode(String::deserialize(from)?).map_err(D::Error::custom)
    }
}

/// The same for an optional field.
struct Base64Option;

impl Base64Option {
    #[expect(clippy::ref_option, reason = "serde calls it with a reference to the field")]
    fn serialize<S: Serializer>(bytes: &Option<Vec<u8>>, to: S) -> Result<S::Ok, S::Error> {
        bytes.as_ref().map(|bytes| BASE64.encode(bytes)).serialize(to)
    }

    fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
        let text = Option::<String>::deserialize(from)?;
        text.map(|text| BASE64.decode(text).map_err(D::Error::custom)).transpose()
    }
}
