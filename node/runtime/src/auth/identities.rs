//! Authenticates users with tokens of external issuers: OpenID Connect providers and Kubernetes.
//!
//! A token is checked by the issuer whose exact name it has. Of several entries for that issuer, only the first one with an
//! audience of the token counts. The issuer's keys come from where the configuration says, or from its own host. A token
//! cannot influence this: nothing in its header but `kid` is used, and no request follows a redirect.

mod claims;
mod discovery;
mod fetch;
mod issuer;
mod keys;
mod login_limit;
mod person;
#[cfg(test)]
mod provider_tests;
mod review;
mod self_check;
mod sign_in;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::{SignInCode, SignInIssuer};
use kvs_config::{OidcIssuer, Settings};
use kvs_core::account::Name;
use kvs_core::rate_limit::{RateLimit, RateLimitExceeded};
use kvs_core::token::TokenError;
use kvs_core::{UnixMillis, UserId};
use kvs_storage::caller::ExternalIdentity;
use thiserror::Error;

pub use self::fetch::FetchError;
pub use self::person::Person;
pub use self::self_check::SelfCheckError;
use kvs_system::time::Clock;

use self::issuer::Issuer;
use self::login_limit::LoginLimit;
use self::person::UserInfo;
use self::sign_in::SignIn;
use crate::auth::AuthError;
use crate::auth::jwt::Unverified;

/// How long a token is accepted before its signature is checked again. An issuer may have revoked the key.
const CHECK_SIGNATURE_EVERY: Duration = Duration::from_mins(10);
/// How long a token is accepted before the API server is asked again.
const REVIEW_EVERY: Duration = Duration::from_mins(1);

/// A user that an issuer has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    pub external: ExternalIdentity,
    /// When the token must be checked again.
    pub until: UnixMillis,
}

/// Why a token of an external issuer is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ExternalAuthError {
    #[error(transparent)]
    Invalid(#[from] TokenError),
    /// The token may be valid.
    #[error("cannot check a token of {issuer}: {reason}")]
    Unreachable { issuer: String, reason: String },
}

impl From<ExternalAuthError> for AuthError {
    fn from(error: ExternalAuthError) -> Self {
        match error {
            ExternalAuthError::Invalid(error) => Self::Invalid(error),
            ExternalAuthError::Unreachable { issuer, .. } => Self::IssuerUnreachable { issuer },
        }
    }
}

/// The configured issuers.
pub struct Identities {
    issuers: Vec<Issuer>,
    /// Those where people can sign in.
    sign_ins: Vec<SignIn>,
    login_limit: LoginLimit,
    /// How far their clocks may differ.
    drift: Duration,
}

impl Identities {
    /// No request is sent before the first token of an issuer arrives.
    pub fn new(settings: &Settings, clock: &Arc<dyn Clock>) -> Self {
        let oidc = settings.oidc.iter();
        let oidc = oidc.map(|issuer| Issuer::oidc(issuer, other_prefixes(settings, issuer), clock));
        let kubernetes = Issuer::kubernetes(&settings.kubernetes, clock);
        let issuers = oidc.chain(kubernetes).collect();
        let sign_ins = settings.oidc.iter().filter_map(|issuer| SignIn::new(issuer, clock));
        Self {
            issuers,
            sign_ins: sign_ins.collect(),
            login_limit: LoginLimit::new(clock),
            drift: settings.max_clock_drift.into(),
        }
    }

    /// The names of the issuers whose keys could not be fetched lately.
    pub fn failing(&self) -> impl Iterator<Item = &str> {
        let failing = self.issuers.iter().filter(|issuer| issuer.is_failing());
        failing.map(|issuer| issuer.name.as_str()).collect::<BTreeSet<_>>().into_iter()
    }

    /// The issuers where people can sign in now.
    pub async fn sign_ins(&self) -> Vec<SignInIssuer> {
        let offers = futures_util::future::join_all(self.sign_ins.iter().map(SignIn::offer)).await;
        offers.into_iter().flatten().collect()
    }

    /// Returns the person whose browser has got this code.
    pub async fn sign_in(
        &self,
        code: &SignInCode,
        now: UnixMillis,
    ) -> Result<Person, ExternalAuthError> {
        let issuer = self.sign_ins.iter().find(|sign_in| sign_in.issuer == code.issuer);
        let issuer = issuer.ok_or_else(|| TokenError::Issuer(code.issuer.clone()))?;
        self.person_for(issuer, code, now).await.inspect_err(|error| {
            tracing::warn!(issuer = issuer.issuer, %error, "a sign-in failed");
        })
    }

    /// Counts a token of this store that a user gets by signing in.
    pub fn admit_login(&self, user: UserId) -> Result<(), (RateLimit, RateLimitExceeded)> {
        self.login_limit.admit(user)
    }

    async fn person_for(
        &self,
        issuer: &SignIn,
        code: &SignInCode,
        now: UnixMillis,
    ) -> Result<Person, ExternalAuthError> {
        let unreachable =
            |reason: String| ExternalAuthError::Unreachable { issuer: code.issuer.clone(), reason };
        let description = issuer.description().await.map_err(unreachable)?;
        let tokens = issuer.exchange(&description, code).await.map_err(|error| match error {
            FetchError::Refused { refusal, .. } => {
                TokenError::SignInRefused(refusal.to_string()).into()
            }
            FetchError::Status { status: 400 | 401, .. } => {
                TokenError::SignInRefused(error.to_string()).into()
            }
            _ => unreachable(error.to_string()),
        })?;
        let access_token = tokens.access_token.as_deref();
        let user_info = UserInfo { sign_in: issuer, description: &description, access_token };
        // The error of the ID token says more: many issuers send access tokens that only they can read.
        let mut first_error = None;
        // Depending on the issuer, the one or the other is for the configured audience.
        for token in [tokens.id_token.as_deref(), access_token] {
            let Some(token) = token else { continue };
            match self.person(token, &user_info, now).await {
                Ok(person) => return Ok(person),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| TokenError::Malformed("the issuer has sent none").into()))
    }

    /// Returns the user of a token.
    pub async fn authenticate(
        &self,
        token: &str,
        now: UnixMillis,
    ) -> Result<Authenticated, ExternalAuthError> {
        let unverified = Unverified::parse(token)?;
        let issuer = self.issuer_of(&unverified)?;
        issuer.authenticate(token, unverified, now, self.drift).await
    }

    fn issuer_of(&self, unverified: &Unverified<'_>) -> Result<&Issuer, TokenError> {
        let name = unverified.issuer()?;
        let entries = || self.issuers.iter().filter(|issuer| issuer.name == name);
        let addressed = entries().find(|issuer| unverified.has_audience(&issuer.audience));
        // Without one, the first entry reports what is wrong with the token.
        addressed.or_else(|| entries().next()).ok_or_else(|| TokenError::Issuer(name.clone()))
    }

    /// The groups that follow from the name of a user, as for a `ServiceAccount`.
    pub fn fixed_groups(&self, user: &Name) -> Option<Vec<Name>> {
        let accepts_accounts = self.issuers.iter().any(|issuer| issuer.mapping().is_none());
        issuer::groups_of_account(user.as_str()).filter(|_| accepts_accounts)
    }

    /// Whether a token of one of the issuers can have this user and this group.
    pub fn may_name(&self, user: &Name, group: &Name) -> bool {
        let mut mappings = self.issuers.iter().filter_map(Issuer::mapping);
        mappings
            .any(|mapping| mapping.groups.is_some() && mapping.owns(user) && mapping.owns(group))
    }

    /// Whether the issuer of this name is configured.
    pub fn trusts(&self, name: &str) -> bool {
        self.issuers.iter().any(|issuer| issuer.name == name)
    }
}

/// Prefixes of other issuers that begin with the prefix of this one, so that it could authenticate their users. Issuers
/// with the same prefix share their users on purpose.
fn other_prefixes(settings: &Settings, issuer: &OidcIssuer) -> Vec<String> {
    let kubernetes = settings.kubernetes.audience.is_some().then_some(issuer::ACCOUNT_PREFIX);
    let prefixes = settings.oidc.iter().map(|other| other.prefix.as_str()).chain(kubernetes);
    let within =
        |other: &&str| other.len() > issuer.prefix.len() && other.starts_with(&issuer.prefix);
    prefixes.filter(within).map(str::to_owned).collect()
}

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.issuers.iter().map(|issuer| &issuer.name)).finish()
    }
}
