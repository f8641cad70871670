//! Finds out whether tokens of ServiceAccounts can be verified, before an application sends one. The node's own token
//! serves as a sample, since it has the same issuer.

use kvs_config::Kubernetes;
use thiserror::Error;

use super::{FetchError, Identities};
use crate::auth::jwt::Unverified;

/// The issuer of tokens that are stored in Secrets, whichever issuer the tokens of pods have.
const LEGACY_ISSUER: &str = "kubernetes/serviceaccount";

/// Why the node would reject every token of a ServiceAccount.
#[derive(Debug, Error)]
pub enum SelfCheckError {
    #[error("the node runs without the setting kubernetes.audience")]
    NoAudience,
    #[error("tokens have the issuer {0}: set kubernetes.issuer to that")]
    OtherIssuer(String),
    #[error(
        "{0}: bind the node's ServiceAccount to system:auth-delegator, which kubernetes.token_review requires"
    )]
    ReviewForbidden(FetchError),
    #[error(transparent)]
    Fetch(FetchError),
}

impl Identities {
    pub async fn check_service_accounts(&self, of: &Kubernetes) -> Result<(), SelfCheckError> {
        let issuer = self.issuers.iter().find(|issuer| issuer.name == of.issuer);
        let issuer = issuer.filter(|_| of.audience.is_some()).ok_or(SelfCheckError::NoAudience)?;
        // If the file cannot be read, the request below fails with that error.
        let token = tokio::fs::read_to_string(&of.token_file).await.unwrap_or_default();
        let token = token.trim();
        let found = Unverified::parse(token).ok().and_then(|token| token.issuer().ok());
        if let Some(found) = found.filter(|found| *found != of.issuer && found != LEGACY_ISSUER) {
            return Err(SelfCheckError::OtherIssuer(found));
        }
        issuer.probe(token).await.map_err(|error| match error {
            FetchError::Status { status: 403, .. } if of.token_review => {
                SelfCheckError::ReviewForbidden(error)
            }
            error => SelfCheckError::Fetch(error),
        })
    }
}
