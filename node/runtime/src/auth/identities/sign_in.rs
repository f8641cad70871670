//! Lets people sign in to the web console at an issuer: the authorization code flow with PKCE (RFC 7636). The browser fetches a
//! code from the issuer, and this node changes it into a token, since not every issuer lets pages do that.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kvs_client::{SignInCode, SignInIssuer};
use kvs_config::OidcIssuer;
use kvs_system::text;
use kvs_system::time::Clock;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue, ORIGIN};
use serde::Deserialize;
use tokio::sync::Mutex;

use super::discovery::Description;
use super::fetch::{self, FetchError, Fetcher, Refusal};

/// How long a description is used, and how long none is requested after a failure. Anyone can ask for it.
const FRESH: Duration = Duration::from_mins(10);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

const DEFAULT_SCOPES: &str = "openid profile email";

pub(super) struct SignIn {
    pub(super) issuer: String,
    client_id: String,
    secret: Option<Secret>,
    /// Whether the issuer has asked for the second way to identify the client, see [`ClientProof`].
    prefers_second: AtomicBool,
    /// The configured scopes.
    scopes: Option<String>,
    needs_groups: bool,
    pub(super) fetcher: Fetcher,
    clock: Arc<dyn Clock>,
    /// When the description was requested, and the result.
    cached: Mutex<Option<(Duration, Result<Description, String>)>>,
}

/// Where the secret of the client is. It is read for each sign-in, so that a changed file needs no restart.
enum Secret {
    File(PathBuf),
    Variable(String),
}

impl Secret {
    async fn read(&self) -> Result<String, FetchError> {
        let secret = match self {
            Self::File(path) => text::decode(&fetch::read(path).await?).map_err(|error| {
                FetchError::File { path: path.clone(), reason: error.to_string() }
            })?,
            Self::Variable(name) => {
                std::env::var(name).map_err(|_unset| FetchError::Variable(name.clone()))?
            }
        };
        Ok(secret.trim().to_owned())
    }
}

/// How a request for tokens identifies the client. There are two ways with a secret and two without. Which one is right
/// depends on how the client is registered, and only the issuer's refusal shows that.
#[derive(Clone, Copy)]
enum ClientProof<'a> {
    Public,
    /// Entra ID requires `Origin` for a single-page application, and refuses it for any other client.
    PublicWithOrigin,
    SecretInForm(&'a str),
    SecretInHeader(&'a str),
}

impl<'a> ClientProof<'a> {
    fn both(secret: Option<&'a str>, description: &Description) -> [Self; 2] {
        match secret {
            None => [Self::Public, Self::PublicWithOrigin],
            // Issuers disagree about how the header is encoded, so the form comes first if it is offered.
            Some(secret) if description.takes_secret_in_form() => {
                [Self::SecretInForm(secret), Self::SecretInHeader(secret)]
            }
            Some(secret) => [Self::SecretInHeader(secret), Self::SecretInForm(secret)],
        }
    }

    /// Whether the other way may succeed.
    fn is_cause_of(self, refusal: &Refusal) -> bool {
        let says =
            |code| refusal.error_description.as_ref().is_some_and(|text| text.contains(code));
        match self {
            Self::Public => says("AADSTS9002327"),
            Self::PublicWithOrigin => says("AADSTS9002326"),
            Self::SecretInForm(_) | Self::SecretInHeader(_) => refusal.error == "invalid_client",
        }
    }
}

/// The response of a token endpoint.
#[derive(Debug, Deserialize)]
pub(super) struct Tokens {
    pub(super) id_token: Option<String>,
    pub(super) access_token: Option<String>,
}

impl SignIn {
    /// `None` if nobody can sign in there.
    pub(super) fn new(issuer: &OidcIssuer, clock: &Arc<dyn Clock>) -> Option<Self> {
        let variable = || issuer.client_secret_env.clone().map(Secret::Variable);
        Some(Self {
            issuer: issuer.issuer.clone(),
            client_id: issuer.client_id.clone()?,
            secret: issuer.client_secret_file.clone().map(Secret::File).or_else(variable),
            prefers_second: AtomicBool::new(false),
            scopes: issuer.scopes.clone(),
            needs_groups: issuer.groups_claim.is_some(),
            fetcher: Fetcher { ca_file: issuer.ca_file.clone(), token_file: None },
            clock: clock.clone(),
            cached: Mutex::default(),
        })
    }

    /// What a browser needs to know. `None` while the issuer is unreachable.
    pub(super) async fn offer(&self) -> Option<SignInIssuer> {
        let description = self.description().await.ok()?;
        let groups = if self.needs_groups && description.offers_groups() { " groups" } else { "" };
        Some(SignInIssuer {
            issuer: self.issuer.clone(),
            authorization_endpoint: description.authorization_endpoint,
            client_id: self.client_id.clone(),
            scopes: self.scopes.clone().unwrap_or_else(|| format!("{DEFAULT_SCOPES}{groups}")),
        })
    }

    pub(super) async fn description(&self) -> Result<Description, String> {
        // Locked during a request, so that there is one at a time.
        let mut cached = self.cached.lock().await;
        let now = self.clock.monotonic();
        if let Some((at, found)) = &*cached {
            let fresh = if found.is_ok() { FRESH } else { PAUSE_AFTER_FAILURE };
            if now.saturating_sub(*at) < fresh {
                return found.clone();
            }
        }
        let fetched = Description::fetch(&self.issuer, &self.fetcher).await;
        let found = fetched.map_err(|error| {
            tracing::warn!(%error, "cannot get the description of an issuer");
            error.to_string()
        });
        *cached = Some((now, found.clone()));
        found
    }

    /// Changes a code into tokens.
    pub(super) async fn exchange(
        &self,
        description: &Description,
        code: &SignInCode,
    ) -> Result<Tokens, FetchError> {
        let secret = match &self.secret {
            Some(secret) => Some(secret.read().await?),
            None => None,
        };
        let proofs = ClientProof::both(secret.as_deref(), description);
        let second = self.prefers_second.load(Ordering::Relaxed);
        let (usual, other) = (proofs[usize::from(second)], proofs[usize::from(!second)]);
        match self.request(description, code, usual).await {
            Err(FetchError::Refused { refusal, .. }) if usual.is_cause_of(&refusal) => {
                // Remembered in any case, since an issuer may count the code as used now.
                self.prefers_second.store(!second, Ordering::Relaxed);
                tracing::info!(%refusal, "identifying the console to an issuer in another way");
                self.request(description, code, other).await
            }
            result => result,
        }
    }

    async fn request(
        &self,
        description: &Description,
        code: &SignInCode,
        proof: ClientProof<'_>,
    ) -> Result<Tokens, FetchError> {
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("client_id", self.client_id.as_str()),
            ("code", code.code.as_str()),
            ("code_verifier", code.code_verifier.as_str()),
            ("redirect_uri", code.redirect_uri.as_str()),
        ];
        let header = match proof {
            ClientProof::Public => None,
            ClientProof::PublicWithOrigin => {
                Some((ORIGIN, fetch::address(&code.redirect_uri)?.origin().ascii_serialization()))
            }
            ClientProof::SecretInForm(secret) => {
                fields.push(("client_secret", secret));
                None
            }
            ClientProof::SecretInHeader(secret) => {
                Some((AUTHORIZATION, basic(&self.client_id, secret)))
            }
        };
        let header =
            header.and_then(|(name, text)| Some((name, HeaderValue::try_from(text).ok()?)));
        let headers: HeaderMap = header.into_iter().collect();
        self.fetcher.post_form(&description.tokens()?, &fields, headers, "tokens").await
    }
}

/// The credentials of a client for `Authorization` (RFC 6749, 2.3.1).
fn basic(id: &str, secret: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    let [id, secret] = [id, secret].map(|text| utf8_percent_encode(text, RESERVED));
    format!("Basic {}", BASE64.encode(format!("{id}:{secret}")))
}
