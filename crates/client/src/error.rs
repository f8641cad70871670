//! Errors of the client.

use kvs_types::KeyError;
use reqwest::Url;

use crate::transport::{self, TlsFault, Via};
use crate::types::{Absence, ErrorCode, Problem};

/// Why a request failed, and whether the node may have changed something.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The URL of the server is invalid. Nothing was sent.
    #[error("{url:?} is not the address of a server: {reason}")]
    BaseUrl {
        /// The invalid URL, without a user name or password.
        url: String,
        /// What is wrong and what is allowed.
        reason: String,
    },
    /// The token cannot be sent in a header. Nothing was sent.
    #[error("the token has characters other than visible ASCII, such as line breaks")]
    Token,
    /// A content type cannot be sent in a header. Nothing was sent.
    #[error("{value:?} is not valid for the header {name}: use visible ASCII")]
    Header {
        /// The name of the header.
        name: &'static str,
        /// The invalid value.
        value: String,
    },
    /// The key is invalid. Nothing was sent.
    #[error("{key:?} is not a key")]
    Key {
        /// The invalid key.
        key: String,
        /// The rule that it violates.
        source: KeyError,
    },
    /// The body cannot be serialised as JSON. Nothing was sent.
    #[error("cannot serialise the body of the request as JSON")]
    Body(#[source] serde_json::Error),
    /// The connection failed, or the server refused the client certificate. It has read no request.
    #[error("cannot connect to {url}{}", details(url, source))]
    Connect {
        /// The URL of the request.
        url: Box<Url>,
        /// The error of the HTTP client.
        source: reqwest::Error,
    },
    /// The connection failed or timed out before the response was complete. The node may have executed the request.
    #[error("no complete response from {url}{}", details(url, source))]
    Interrupted {
        /// The URL of the request.
        url: Box<Url>,
        /// The error of the HTTP client.
        source: reqwest::Error,
    },
    /// The node returned an error. Nothing was changed, unless the status is 500 or more.
    #[error(transparent)]
    Problem(Box<Problem>),
    /// The response is not one of this API, for example that of another program or a proxy. The request may have been
    /// executed.
    #[error("unexpected response from {url} with status {status}: {detail}")]
    UnexpectedAnswer {
        /// The URL of the request.
        url: Box<Url>,
        /// The HTTP status code.
        status: u16,
        /// What is unexpected.
        detail: String,
    },
}

impl ClientError {
    /// The error that the node returned.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem(problem) => Some(problem),
            _ => None,
        }
    }

    /// The code of the error that the node returned.
    pub fn code(&self) -> Option<ErrorCode> {
        self.problem().map(Problem::code)
    }

    /// The HTTP status code of the response.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Problem(problem) => Some(problem.status),
            Self::UnexpectedAnswer { status, .. } => Some(*status),
            _ => None,
        }
    }

    /// Why the key has no value, if that is the error.
    pub fn absence(&self) -> Option<Absence> {
        self.problem().and_then(|problem| problem.absence)
    }

    /// Why TLS has failed, if that is the error.
    pub fn tls_fault(&self) -> Option<TlsFault> {
        TlsFault::of(self)
    }

    /// The proxy through which the connection has failed, without its credentials.
    pub fn proxy(&self) -> Option<&Url> {
        match self {
            Self::Connect { url, source } | Self::Interrupted { url, source } => proxy(url, source),
            _ => None,
        }
    }

    /// Adds the proxy that the request has used. The variants cannot gain a field, so it becomes the URL of their source.
    pub(crate) fn through(self, via: Option<&Via>) -> Self {
        let Some(Via(proxy)) = via else { return self };
        match self {
            Self::Connect { url, source } => {
                Self::Connect { url, source: source.with_url(proxy.clone()) }
            }
            Self::Interrupted { url, source } => {
                Self::Interrupted { url, source: source.with_url(proxy.clone()) }
            }
            Self::UnexpectedAnswer { url, status, mut detail } => {
                detail.extend(["; the request went", &transport::through(Some(proxy))]);
                Self::UnexpectedAnswer { url, status, detail }
            }
            other => other,
        }
    }

    /// Distinguishes errors before anything was sent from later ones.
    pub(crate) fn transport(url: Url, source: reqwest::Error) -> Self {
        let (url, source) = (Box::new(url), source.without_url());
        if source.is_connect() || TlsFault::of(&source).is_some_and(|fault| fault.is_refusal()) {
            Self::Connect { url, source }
        } else {
            Self::Interrupted { url, source }
        }
    }

    pub(crate) fn unexpected(url: Url, status: u16, detail: impl Into<String>) -> Self {
        Self::UnexpectedAnswer { url: Box::new(url), status, detail: detail.into() }
    }
}

fn details(url: &Url, source: &reqwest::Error) -> String {
    let fault = TlsFault::of(source).map(|fault| format!(": {fault}"));
    transport::through(proxy(url, source)) + &fault.unwrap_or_default()
}

fn proxy<'a>(url: &Url, source: &'a reqwest::Error) -> Option<&'a Url> {
    source.url().filter(|proxy| *proxy != url)
}
