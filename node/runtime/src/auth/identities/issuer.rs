//! Checks the tokens of one issuer.

use std::sync::Arc;
use std::time::Duration;

use kvs_config::{Kubernetes, OidcIssuer};
use kvs_core::UnixMillis;
use kvs_core::account::Name;
use kvs_core::token::TokenError;
use kvs_storage::caller::ExternalIdentity;
use kvs_system::time::Clock;

use super::claims::{Claims, IgnoredGroups, Mapping};
use super::fetch::{FetchError, Fetcher};
use super::keys::{KeyCache, KeySource};
use super::review::TokenReview;
use super::{Authenticated, CHECK_SIGNATURE_EVERY, ExternalAuthError, REVIEW_EVERY};
use crate::auth::jwt::Unverified;

/// Begins the user name of each ServiceAccount.
pub(super) const ACCOUNT: &str = "system:serviceaccount:";
/// Begins all names of ServiceAccounts and their groups.
pub(super) const ACCOUNT_PREFIX: &str = "system:serviceaccount";
/// The group of all ServiceAccounts. The groups for each namespace begin with it.
const ACCOUNTS: &str = "system:serviceaccounts";

pub(super) struct Issuer {
    /// The exact `iss` of its tokens.
    pub(super) name: String,
    pub(super) audience: String,
    method: Method,
}

/// How tokens are checked.
enum Method {
    /// With the issuer's keys. The claims are mapped to a user and groups.
    Claims(KeyCache, Mapping),
    /// With the keys of an API server, for its ServiceAccounts.
    Accounts(KeyCache),
    /// By the API server itself.
    Review(TokenReview),
}

impl Issuer {
    /// `others` are prefixes of other issuers' names.
    pub(super) fn oidc(issuer: &OidcIssuer, others: Vec<String>, clock: &Arc<dyn Clock>) -> Self {
        let discovered = || KeySource::Discovery(issuer.issuer.clone());
        let source = issuer.jwks_uri.clone().map_or_else(discovered, KeySource::Url);
        let fetcher = Fetcher { ca_file: issuer.ca_file.clone(), token_file: None };
        let mapping = Mapping {
            prefix: issuer.prefix.clone(),
            user: issuer.user_claim.clone().unwrap_or_else(|| "sub".to_owned()),
            groups: issuer.groups_claim.clone(),
            others,
            ignored: IgnoredGroups::new(&issuer.issuer),
        };
        Self {
            name: issuer.issuer.clone(),
            audience: issuer.audience.clone(),
            method: Method::Claims(KeyCache::new(source, fetcher, clock.clone()), mapping),
        }
    }

    /// `None` if tokens of ServiceAccounts are not enabled.
    pub(super) fn kubernetes(of: &Kubernetes, clock: &Arc<dyn Clock>) -> Option<Self> {
        let audience = of.audience.clone()?;
        let server = of.api_server.strip_suffix('/').unwrap_or(&of.api_server).to_owned();
        // An address within this machine may be plain HTTP.
        let ca_file = server.starts_with("https:").then(|| of.ca_file.clone());
        let fetcher = Fetcher { ca_file, token_file: Some(of.token_file.clone()) };
        let method = if of.token_review {
            Method::Review(TokenReview::new(&server, fetcher, IgnoredGroups::new(&of.issuer)))
        } else {
            let source = KeySource::Url(format!("{server}/openid/v1/jwks"));
            Method::Accounts(KeyCache::new(source, fetcher, clock.clone()))
        };
        Some(Self { name: of.issuer.clone(), audience, method })
    }

    pub(super) fn is_failing(&self) -> bool {
        match &self.method {
            Method::Claims(keys, _) | Method::Accounts(keys) => keys.is_failing(),
            // It keeps no keys, so callers see each failure at once.
            Method::Review(_) => false,
        }
    }

    /// `None` for Kubernetes.
    pub(super) const fn mapping(&self) -> Option<&Mapping> {
        match &self.method {
            Method::Claims(_, mapping) => Some(mapping),
            Method::Accounts(_) | Method::Review(_) => None,
        }
    }

    /// Verifies the signature of a token from a sign-in. Its claims are not checked yet.
    pub(super) async fn claims_of_person(
        &self,
        unverified: Unverified<'_>,
    ) -> Result<(Claims, &Mapping), ExternalAuthError> {
        let Method::Claims(keys, mapping) = &self.method else {
            return Err(TokenError::Malformed("it is for Kubernetes").into());
        };
        Ok((self.verify(keys, unverified).await?, mapping))
    }

    /// Returns the user of a token that names this issuer.
    pub(super) async fn authenticate(
        &self,
        token: &str,
        unverified: Unverified<'_>,
        now: UnixMillis,
        drift: Duration,
    ) -> Result<Authenticated, ExternalAuthError> {
        let (claims, reviewed): (Claims, _) = match &self.method {
            Method::Claims(keys, _) | Method::Accounts(keys) => {
                (self.verify(keys, unverified).await?, None)
            }
            Method::Review(review) => {
                let reviewed = review.request(token, &self.audience).await;
                let reviewed = reviewed.map_err(|error| {
                    tracing::warn!(%error, "an API server cannot review a token");
                    self.unreachable(&error)
                })??;
                (unverified.confirmed()?, Some(reviewed))
            }
        };
        let period = claims.check(&self.audience, now, drift)?;
        let (user, groups) = match (&self.method, reviewed) {
            (_, Some(reviewed)) => reviewed,
            (Method::Claims(_, mapping), None) => mapping.apply(&claims)?,
            (Method::Accounts(_) | Method::Review(_), None) => service_account(&claims)?,
        };
        let check_every = match self.method {
            Method::Review(_) => REVIEW_EVERY,
            Method::Claims(..) | Method::Accounts(_) => CHECK_SIGNATURE_EVERY,
        };
        let external = ExternalIdentity { by: self.name.clone(), user, groups, period };
        Ok(Authenticated { external, until: now.after(check_every) })
    }

    /// Sends the request that checking this token would need, and ignores what the response says about it.
    pub(super) async fn probe(&self, token: &str) -> Result<(), FetchError> {
        match &self.method {
            Method::Claims(keys, _) | Method::Accounts(keys) => keys.fetch().await.map(drop),
            Method::Review(review) => review.request(token, &self.audience).await.map(drop),
        }
    }

    async fn verify(
        &self,
        keys: &KeyCache,
        unverified: Unverified<'_>,
    ) -> Result<Claims, ExternalAuthError> {
        let kid = unverified.kid();
        let known = keys.get(kid).await.map_err(|error| self.unreachable(&error))?;
        let unknown = || TokenError::UnknownKey(kid.unwrap_or_default().to_owned());
        Ok(unverified.verify(known.find(kid).ok_or_else(unknown)?)?)
    }

    pub(super) fn unreachable(&self, error: &FetchError) -> ExternalAuthError {
        ExternalAuthError::Unreachable { issuer: self.name.clone(), reason: error.to_string() }
    }
}

/// The ServiceAccount of a token and its groups, as the API server names them.
fn service_account(claims: &Claims) -> Result<(Name, Vec<Name>), TokenError> {
    let no_account = || TokenError::Malformed("it is not of a ServiceAccount");
    let user = claims.text("sub").ok_or_else(no_account)?;
    let groups = groups_of_account(user).ok_or_else(no_account)?;
    let user = user.parse().map_err(|_no_name| TokenError::Unmapped(user.to_owned()))?;
    Ok((user, groups))
}

/// `None` if the user is no `ServiceAccount`.
pub(super) fn groups_of_account(user: &str) -> Option<Vec<Name>> {
    let (namespace, name) = user.strip_prefix(ACCOUNT)?.split_once(':')?;
    if namespace.is_empty() || name.is_empty() || name.contains(':') {
        return None;
    }
    let groups = [ACCOUNTS.to_owned(), format!("{ACCOUNTS}:{namespace}")];
    Some(groups.iter().filter_map(|group| group.parse().ok()).collect())
}

#[cfg(test)]
mod tests {
    use kvs_core::account::MAX_NAME;

    use super::*;

    #[test]
    fn a_service_account_is_in_the_groups_of_all_and_of_its_namespace() {
        let of = |sub: &str| {
            let claims = serde_json::from_value(serde_json::json!({ "sub": sub })).unwrap();
            let (user, groups) = service_account(&claims)?;
            Ok((user.to_string(), groups.iter().map(Name::to_string).collect::<Vec<_>>()))
        };
        let (user, groups) = of("system:serviceaccount:shop:cart").unwrap();
        assert_eq!(user, "system:serviceaccount:shop:cart");
        assert_eq!(groups, ["system:serviceaccounts", "system:serviceaccounts:shop"]);
        for sub in [
            "",
            "root",
            "system:serviceaccount:",
            "system:serviceaccount:shop",
            "system:serviceaccount::cart",
            "system:serviceaccount:shop:",
            "system:serviceaccount:shop:cart:x",
            "system:node:a",
        ] {
            assert_eq!(
                of(sub),
                Err(TokenError::Malformed("it is not of a ServiceAccount")),
                "{sub}"
            );
        }
        let long = format!("system:serviceaccount:shop:{}", "x".repeat(MAX_NAME));
        assert_eq!(of(&long), Err(TokenError::Unmapped(long.clone())));
        assert!(of(&long[..MAX_NAME]).is_ok());
    }
}
