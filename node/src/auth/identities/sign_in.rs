//! Lets people sign in to the web console at an issuer: the authorization code flow with PKCE (RFC 7636). The browser fetches a
//! code from the issuer, and this node changes it into a token, since not every issuer lets pages do that.

use std::sync::Arc;
use std::time::Duration;

use kvs_client::{SignInCode, SignInIssuer};
use kvs_config::OidcIssuer;
use kvs_system::time::Clock;
use serde::Deserialize;
use tokio::sync::Mutex;

use super::discovery::Description;
use super::fetch::{FetchError, Fetcher};

/// How long a description is used, and how long none is requested after a failure. Anyone can ask for it.
const FRESH: Duration = Duration::from_mins(10);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

const DEFAULT_SCOPES: &str = "openid profile email";

pub(super) struct SignIn {
    pub(super) issuer: String,
    client_id: String,
    scopes: String,
    fetcher: Fetcher,
    clock: Arc<dyn Clock>,
    /// When the description was requested, and the result.
    cached: Mutex<Option<(Duration, Option<Description>)>>,
}

/// The response of a token endpoint.
#[derive(Debug, Deserialize)]
pub(super) struct Tokens {
    id_token: Option<String>,
    access_token: Option<String>,
}

impl Tokens {
    /// Depending on the issuer, the one or the other is for the configured audience.
    pub(super) fn into_candidates(self) -> impl Iterator<Item = String> {
        self.id_token.into_iter().chain(self.access_token)
    }
}

impl SignIn {
    /// `None` if nobody can sign in there.
    pub(super) fn new(issuer: &OidcIssuer, clock: &Arc<dyn Clock>) -> Option<Self> {
        Some(Self {
            issuer: issuer.issuer.clone(),
            client_id: issuer.client_id.clone()?,
            scopes: issuer.scopes.clone().unwrap_or_else(|| DEFAULT_SCOPES.to_owned()),
            fetcher: Fetcher { ca_file: issuer.ca_file.clone(), token_file: None },
            clock: clock.clone(),
            cached: Mutex::default(),
        })
    }

    /// What a browser needs to know. `None` while the issuer is unreachable.
    pub(super) async fn offer(&self) -> Option<SignInIssuer> {
        let description = self.description().await?;
        Some(SignInIssuer {
            issuer: self.issuer.clone(),
            authorization_endpoint: description.authorization_endpoint,
            client_id: self.client_id.clone(),
            scopes: self.scopes.clone(),
        })
    }

    async fn description(&self) -> Option<Description> {
        // Locked during a request, so that there is one at a time.
        let mut cached = self.cached.lock().await;
        let now = self.clock.monotonic();
        if let Some((at, found)) = &*cached {
            let fresh = if found.is_some() { FRESH } else { PAUSE_AFTER_FAILURE };
            if now.saturating_sub(*at) < fresh {
                return found.clone();
            }
        }
        let fetched = Description::fetch(&self.issuer, &self.fetcher).await;
        let found = fetched.inspect_err(|error| {
            tracing::warn!(%error, "cannot get the description of an issuer");
        });
        let found = found.ok();
        *cached = Some((now, found.clone()));
        found
    }

    /// Changes a code into tokens. `None` if the issuer is unreachable.
    pub(super) async fn exchange(&self, code: &SignInCode) -> Option<Result<Tokens, FetchError>> {
        let description = self.description().await?;
        let fields = [
            ("grant_type", "authorization_code"),
            ("client_id", &self.client_id),
            ("code", &code.code),
            ("code_verifier", &code.code_verifier),
            ("redirect_uri", &code.redirect_uri),
        ];
        Some(match description.tokens() {
            Ok(url) => self.fetcher.post_form(&url, &fields, "tokens").await,
            Err(error) => Err(error),
        })
    }
}
