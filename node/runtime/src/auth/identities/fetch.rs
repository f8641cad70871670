//! Sends all requests to issuers and API servers. Only to addresses of the configuration or of an issuer's description,
//! over TLS or within this machine, without redirects and proxies, and with limits for time and size.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kvs_client::transport::{Tls, TlsFault, Trust};
use kvs_core::causes::root_cause;
use kvs_system::text;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url, redirect};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

/// Kubernetes API servers only return keys to clients that accept the second type.
const ACCEPTED: &str = "application/json, application/jwk-set+json";

/// Limit for a request, from the DNS lookup to the last byte.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
/// Limit for the size of a response.
pub(super) const MAX_RESPONSE: usize = 1 << 20;

/// Limit for the characters of an issuer's error that are shown and logged.
const MAX_REFUSAL: usize = 600;

/// An error in the words of an issuer (RFC 6749, 5.2).
#[derive(Debug, Deserialize)]
pub struct Refusal {
    pub(super) error: String,
    pub(super) error_description: Option<String>,
}

impl fmt::Display for Refusal {
    /// Writes one line. Entra ID sends several.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = match &self.error_description {
            Some(description) => format!("{}: {description}", self.error),
            None => self.error.clone(),
        };
        let start: String = whole.chars().take(MAX_REFUSAL).collect();
        text::escaped(&start.split_whitespace().collect::<Vec<_>>().join(" ")).fmt(f)
    }
}

#[derive(Debug, Error)]
pub enum FetchError {
    #[error("cannot read {path}: {reason}", path = .path.display())]
    File { path: PathBuf, reason: String },
    #[error("the environment variable {0}, which client_secret_env names, is not set")]
    Variable(String),
    #[error("{0} is no address")]
    Address(String),
    #[error("{url} does not answer: {reason}")]
    Failed { url: String, reason: String },
    #[error("{0} answers with a redirect, which is not followed")]
    Redirects(String),
    #[error("{url} refuses the request: {refusal}")]
    Refused { url: String, refusal: Refusal },
    /// Any other status except 200 and 201.
    #[error("{url} answers with status {status}")]
    Status { url: String, status: u16 },
    #[error("{0} answers with more than {MAX_RESPONSE} bytes")]
    TooLarge(String),
    #[error("{url} answers with something else than {what}: {reason}")]
    Malformed { url: String, what: &'static str, reason: String },
    /// The issuer's description has another name.
    #[error("{url} describes the issuer {found:?}")]
    Another { url: String, found: String },
    #[error(
        "{url} names {found} as the address of the keys, which is on another host or port than the \
         issuer and does not use HTTPS; if that is right, set jwks_uri to it"
    )]
    Elsewhere { url: String, found: String },
    #[error("{url} names {found:?} as the address for tokens, which does not use HTTPS")]
    TokensUnprotected { url: String, found: String },
    #[error("{0} describes another user than the one who has signed in")]
    AnotherUser(String),
}

/// Sends requests to one server.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetcher {
    /// Trusted CA certificates in PEM, instead of the system's.
    pub(super) ca_file: Option<PathBuf>,
    /// A token to authenticate with.
    pub(super) token_file: Option<PathBuf>,
}

impl Fetcher {
    /// `what` names the expected document in errors.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        url: &Url,
        what: &'static str,
    ) -> Result<T, FetchError> {
        let client = self.client(url).await?;
        self.ask(url, client.get(url.clone()), what).await
    }

    /// As [`Self::get`], with the access token of a user.
    pub(super) async fn get_as<T: DeserializeOwned>(
        &self,
        url: &Url,
        token: &str,
        what: &'static str,
    ) -> Result<T, FetchError> {
        let request = self.client(url).await?.get(url.clone()).bearer_auth(token);
        self.ask(url, request, what).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        url: &Url,
        body: &Value,
        what: &'static str,
    ) -> Result<T, FetchError> {
        let client = self.client(url).await?;
        let request = client.post(url.clone()).header(CONTENT_TYPE, "application/json");
        self.ask(url, request.body(body.to_string()), what).await
    }

    /// Sends the fields of a form.
    pub(super) async fn post_form<T: DeserializeOwned>(
        &self,
        url: &Url,
        fields: &[(&str, &str)],
        headers: HeaderMap,
        what: &'static str,
    ) -> Result<T, FetchError> {
        // Encoded as in the query of a URL.
        let mut form = url.clone();
        form.query_pairs_mut().clear().extend_pairs(fields);
        let request = self.client(url).await?.post(url.clone()).headers(headers);
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.ask(url, request.body(form.query().unwrap_or_default().to_owned()), what).await
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        url: &Url,
        request: RequestBuilder,
        what: &'static str,
    ) -> Result<T, FetchError> {
        let mut request = request.header(ACCEPT, ACCEPTED);
        if let Some(path) = &self.token_file {
            let token = read(path).await?;
            request = request.bearer_auth(String::from_utf8_lossy(&token).trim());
        }
        let body = respond(url, request).await?;
        serde_json::from_slice(&body).map_err(|error| FetchError::Malformed {
            url: url.to_string(),
            what,
            reason: error.to_string(),
        })
    }

    /// Creates a client for one request, since the files may have changed. There are few requests.
    async fn client(&self, url: &Url) -> Result<Client, FetchError> {
        let mut trust = Trust::default();
        if let Some(path) = self.ca_file.as_ref().filter(|_| url.scheme() == "https") {
            let refused =
                |error| FetchError::File { path: path.clone(), reason: format!("it {error}") };
            trust = Trust::from_pem(&text::pem(&read(path).await?)).map_err(refused)?;
        }
        let builder = Client::builder()
            .timeout(TIMEOUT)
            .no_proxy()
            .referer(false)
            .redirect(redirect::Policy::none())
            .https_only(url.scheme() == "https");
        Tls::from(trust).client(builder).map_err(|error| failed(url, &error))
    }
}

async fn respond(url: &Url, request: RequestBuilder) -> Result<Bytes, FetchError> {
    let response = request.send().await.map_err(|error| failed(url, &error))?;
    let status = response.status();
    if status.is_redirection() {
        return Err(FetchError::Redirects(url.to_string()));
    }
    let body = read_body(url, response).await;
    if matches!(status, StatusCode::OK | StatusCode::CREATED) {
        return body;
    }
    let url = url.to_string();
    Err(match body.ok().and_then(|body| serde_json::from_slice(&body).ok()) {
        Some(refusal) if status.is_client_error() => FetchError::Refused { url, refusal },
        _ => FetchError::Status { url, status: status.as_u16() },
    })
}

async fn read_body(url: &Url, mut response: Response) -> Result<Bytes, FetchError> {
    let mut body = BytesMut::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| failed(url, &error))? {
        if body.len() + chunk.len() > MAX_RESPONSE {
            return Err(FetchError::TooLarge(url.to_string()));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body.freeze())
}

pub(super) fn address(text: &str) -> Result<Url, FetchError> {
    Url::parse(text).map_err(|_why| FetchError::Address(text.to_owned()))
}

pub(super) async fn read(path: &Path) -> Result<Vec<u8>, FetchError> {
    let read = tokio::fs::read(path).await;
    read.map_err(|error| FetchError::File { path: path.to_owned(), reason: error.to_string() })
}

fn failed(url: &Url, error: &(dyn std::error::Error + 'static)) -> FetchError {
    let reason = match TlsFault::of(error) {
        Some(fault) => format!("{fault}; {}", fault.remedy("the issuer's ca_file")),
        // The innermost cause says more than that a request failed.
        None => root_cause(error),
    };
    FetchError::Failed { url: url.to_string(), reason }
}
