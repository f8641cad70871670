//! Users, groups, tokens and signing keys.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct User {
    /// The id, which keys have as their owner. A new user gets a new id, even with the name of a deleted one.
    pub id: Uuid,
    /// The name.
    pub name: String,
    /// The scopes of the user, without those of groups.
    pub scopes: Vec<String>,
    /// The names of the user's groups.
    pub groups: Vec<String>,
    /// Whether the tokens of the user are rejected.
    pub disabled: bool,
    /// When the user was created, in Unix milliseconds.
    pub created: u64,
}

/// The body of `POST /api/users` and `POST /api/groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewAccount {
    /// 1 to 512 visible ASCII characters with single spaces between them, and any characters after a colon. `/` and `%`
    /// count as three.
    #[cfg_attr(feature = "openapi", schema(min_length = 1, max_length = 512))]
    pub name: String,
    /// The scopes to grant, such as `read` or `write:home/room`.
    #[serde(default)]
    pub scopes: Vec<String>,
}

/// The body of `PATCH /api/users/{name}`. Omitted fields stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UserPatch {
    /// The new scopes, which replace all old ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Whether the tokens of the user are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
}

/// A group of users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Group {
    /// The id, which keys refer to. A new group gets a new id, even with the name of a deleted one.
    pub id: Uuid,
    /// The name.
    pub name: String,
    /// The scopes of all members.
    pub scopes: Vec<String>,
    /// When the group was created, in Unix milliseconds.
    pub created: u64,
}

/// The body of `PATCH /api/groups/{name}`. Omitted fields stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupPatch {
    /// The new scopes, which replace all old ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupMember {
    /// The id of the user.
    pub id: Uuid,
    /// The name of the user.
    pub name: String,
}

/// The body of `POST /api/tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// The name of the user to create the token for. Default: the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The scopes of the token, which its user must have. Default: all scopes that both the user and the caller have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// The lifetime, such as `90m`. Default: as the node is configured. With `never`, the token lasts until it is revoked,
    /// and its default scopes are `read`, `write` and `delete`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(pattern = "^([1-9][0-9]{0,3}(s|m|h|d)|never)$"))]
    pub ttl: Option<String>,
}

/// A new token. It is returned only once and not stored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedToken {
    /// The token, for the header `Authorization: Bearer`.
    pub token: String,
    /// The properties of the token.
    #[serde(flatten)]
    pub about: Token,
}

impl std::fmt::Debug for CreatedToken {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreatedToken").field("about", &self.about).finish_non_exhaustive()
    }
}

/// The properties of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Token {
    /// The id, with which the token can be revoked.
    pub id: Uuid,
    /// The name of the user. Nodes before 0.5 also list the tokens of deleted users, without a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The id of the user.
    pub user_id: Uuid,
    /// The scopes of the token. It permits only what its user may do too.
    pub scopes: Vec<String>,
    /// What the token permits now: those of its scopes that its user has too, and none while the user is disabled. Nodes
    /// before 0.5 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective_scopes: Option<Vec<String>>,
    /// The id of the key that signed the token.
    pub kid: String,
    /// When the token was created, in Unix milliseconds.
    pub issued: u64,
    /// When the token expires, in Unix milliseconds.
    pub expires: u64,
    /// Whether the token lasts until it is revoked. `expires` is then a century after its creation.
    #[serde(default)]
    pub lasting: bool,
    /// When the token was last used, in Unix milliseconds, to within about a day. Missing if no use was recorded, which
    /// does not prove that there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<u64>,
}

/// A key that signs tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TokenKey {
    /// The id, which tokens have as `kid`.
    pub kid: String,
    /// When the key was created, in Unix milliseconds; 0 for the one in the cluster file.
    pub created: u64,
}

/// The body of `POST /api/keys`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RotateKeys {
    /// Revokes all older keys, and with them all existing tokens.
    #[serde(default)]
    pub revoke_old: bool,
}

/// The result of `POST /api/keys`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotatedKeys {
    /// The id of the new key. It is used once all members of the cluster have it.
    pub kid: String,
    /// The ids of the revoked keys.
    pub revoked: Vec<String>,
}

/// The result of `POST /api/keys`, with the fields that later releases added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = RotatedKeys))]
pub struct KeyRotation {
    /// The id of the new key. It is used once all members of the cluster have it.
    pub kid: String,
    /// The ids of the revoked keys.
    pub revoked: Vec<String>,
    /// For each user, how many tokens without an expiry were revoked. Nodes before release 0.5 omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting_tokens: Option<std::collections::BTreeMap<String, u64>>,
}

/// What a revocation has ended, or would end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RevokedTokens {
    /// The id of the named token, or the ids of the user's tokens that the node had records of. All others of the user are
    /// revoked too.
    pub revoked: Vec<Uuid>,
    /// The further credentials that end with these tokens, by user. Nodes before release 0.6 end none, and omit this.
    #[serde(default)]
    pub descendants: Vec<Descendant>,
    /// The users of tokens that stay valid although they may descend from these. Releases before 0.6 have not recorded
    /// with which token another was created.
    pub issued_for: Vec<String>,
    /// The ids of deleted users who had the same name, and whose descendants stay valid. Such an id can take the place of the name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namesakes: Vec<Uuid>,
}

/// A credential that ends with a revoked token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Descendant {
    /// `token`, `edge`, `invitation` or `enrolment`.
    pub kind: String,
    /// The name of its user, which is also that of an edge or an enrolment.
    pub user: String,
    /// The id under which it is revoked.
    pub id: Uuid,
}

/// The caller of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WhoAmI {
    /// The name of the user. Missing for the admin socket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The id of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<Uuid>,
    /// The names of the user's groups.
    pub groups: Vec<String>,
    /// The effective scopes: those of the token that its user has too. The modes of keys limit them further.
    pub scopes: Vec<String>,
    /// The id of the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Uuid>,
    /// When the token expires, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
}

/// What the metadata of a key needs of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupReference {
    /// The id of the group.
    pub id: Uuid,
}

/// Whether a user may do something with a key, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Explanation {
    /// Whether the action is allowed.
    pub allowed: bool,
    /// The id of the rule that decided, which is the same in all releases.
    pub rule: String,
    /// The reason, as text.
    pub reason: String,
    /// The key.
    pub key: String,
    /// The action.
    pub action: String,
    /// The name of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The scope that the user lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_scope: Option<String>,
    /// Whether the answer depends on the groups of an identity provider, which the node does not know for this user now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undecided: bool,
}

/// The response of `GET /api/sign-in`: where people can sign in to the web console.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignIns {
    /// The issuers of OpenID Connect that can be reached.
    pub issuers: Vec<SignInIssuer>,
}

/// An issuer where people can sign in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignInIssuer {
    /// The name, which is a URL.
    pub issuer: String,
    /// Where to send the browser.
    pub authorization_endpoint: String,
    /// The client to name there.
    pub client_id: String,
    /// The scopes to request, separated by spaces.
    pub scopes: String,
}

/// The fields of [`SignInRequest`] that all releases have.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignInCode {
    /// The issuer.
    pub issuer: String,
    /// The code, which is valid once.
    pub code: String,
    /// The secret whose hash the browser sent to the issuer.
    pub code_verifier: String,
    /// The address to which the issuer sent the browser back.
    pub redirect_uri: String,
}

impl fmt::Debug for SignInCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignInCode").field("issuer", &self.issuer).finish_non_exhaustive()
    }
}

/// The body of `POST /api/sign-in`: what a browser brings back from an issuer (RFC 7636).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = SignInCode))]
#[serde(deny_unknown_fields)]
pub struct SignInRequest {
    /// The issuer.
    pub issuer: String,
    /// The code, which is valid once.
    pub code: String,
    /// The secret whose hash the browser sent to the issuer.
    pub code_verifier: String,
    /// The address to which the issuer sent the browser back.
    pub redirect_uri: String,
    /// Requests a token of this store, which lasts `login_ttl` and has the groups that the issuer names. A node that cannot
    /// write returns the issuer's token all the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login: bool,
}

impl fmt::Debug for SignInRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignInRequest").field("issuer", &self.issuer).finish_non_exhaustive()
    }
}

/// The response of `POST /api/sign-in`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedIn {
    /// The token to send as `Authorization: Bearer TOKEN`. It is from this store with `login`, or if the issuer's token lacks
    /// claims.
    pub token: String,
    /// Why the person may lack rights that they expect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
}

impl fmt::Debug for SignedIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SignedIn(…)")
    }
}
