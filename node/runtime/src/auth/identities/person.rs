//! Finds out who has signed in. An issuer may leave claims out of the tokens for a code, and have them only at its `UserInfo`
//! endpoint, as Okta does: <https://openid.net/specs/openid-connect-core-1_0.html#ScopeClaims>.

use std::fmt;

use kvs_core::UnixMillis;
use kvs_core::token::TokenError;
use kvs_storage::caller::ExternalIdentity;

use super::claims::Claims;
use super::discovery::Description;
use super::fetch::FetchError;
use super::sign_in::SignIn;
use super::{ExternalAuthError, Identities};
use crate::auth::jwt::Unverified;

const TOO_MANY_GROUPS: &str = "the identity provider left out your groups, since you have too many; its administrator can \
                               limit them to those that are assigned to this application";

/// Somebody who has signed in at an issuer.
pub struct Person {
    pub identity: ExternalIdentity,
    /// The issuer's token, unless it lacks a part of the identity.
    pub token: Option<String>,
    /// Why the identity lacks the person's groups.
    pub notice: Option<String>,
}

impl fmt::Debug for Person {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Person").field("identity", &self.identity).finish_non_exhaustive()
    }
}

/// What is needed to ask an issuer about the person of one sign-in.
pub(super) struct UserInfo<'a> {
    pub(super) sign_in: &'a SignIn,
    pub(super) description: &'a Description,
    pub(super) access_token: Option<&'a str>,
}

impl UserInfo<'_> {
    /// Adds to the claims of a token those that it lacks, if the issuer has such an endpoint.
    async fn complete(&self, token: &str, claims: &mut Claims) -> Result<(), FetchError> {
        let Some(access_token) = self.access_token else { return Ok(()) };
        let Some(url) = self.description.user_info()? else { return Ok(()) };
        let fetcher = &self.sign_in.fetcher;
        let further: Claims = fetcher.get_as(&url, access_token, "the claims of a user").await?;
        // The answer is about the access token, whose own `sub` may be another name, as with Okta.
        let is_same_user = claims.text("sub").is_some_and(|sub| further.text("sub") == Some(sub));
        if token != access_token && !is_same_user {
            return Err(FetchError::AnotherUser(url.to_string()));
        }
        claims.complete(further);
        Ok(())
    }
}

impl Identities {
    /// Returns the person of a token that the issuer has given for a code.
    pub(super) async fn person(
        &self,
        token: &str,
        user_info: &UserInfo<'_>,
        now: UnixMillis,
    ) -> Result<Person, ExternalAuthError> {
        let unverified = Unverified::parse(token)?;
        let issuer = self.issuer_of(&unverified)?;
        // Otherwise one issuer could add claims to the token of another.
        if issuer.name != user_info.sign_in.issuer {
            return Err(TokenError::Malformed("it is from another issuer than the code").into());
        }
        let (mut claims, mapping) = issuer.claims_of_person(unverified).await?;
        let period = claims.check(&issuer.audience, now, self.drift)?;
        let of_token = mapping.apply(&claims);
        let mut notice = None;
        if mapping.misses_any(&claims)
            && let Err(error) = user_info.complete(token, &mut claims).await
        {
            if of_token.is_err() {
                return Err(issuer.unreachable(&error));
            }
            // Only the groups are missing. Many issuers omit them for a person who has none.
            tracing::warn!(issuer = issuer.name, %error, "cannot get the groups of a person");
            notice = Some(format!("the node cannot get your groups: {error}"));
        }
        if mapping.has_too_many_groups(&claims) {
            notice = Some(TOO_MANY_GROUPS.to_owned());
        }
        let names = mapping.apply(&claims)?;
        let token = (of_token.as_ref() == Ok(&names)).then(|| token.to_owned());
        let (user, groups) = names;
        let identity = ExternalIdentity { by: issuer.name.clone(), user, groups, period };
        Ok(Person { identity, token, notice })
    }
}
