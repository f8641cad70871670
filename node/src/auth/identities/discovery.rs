//! The description that an issuer publishes of itself (OpenID Connect Discovery).

use reqwest::Url;
use serde::Deserialize;

use super::fetch::{FetchError, Fetcher, address};

const WHAT: &str = "the description of an issuer";

/// The parts of it that are used.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Description {
    issuer: String,
    jwks_uri: String,
    /// Where browsers are sent to sign in.
    #[serde(default)]
    pub(super) authorization_endpoint: String,
    #[serde(default)]
    token_endpoint: String,
}

impl Description {
    pub(super) async fn fetch(issuer: &str, fetcher: &Fetcher) -> Result<Self, FetchError> {
        let url = address(&url_of(issuer))?;
        let found: Self = fetcher.get(&url, WHAT).await?;
        if found.issuer != issuer {
            return Err(FetchError::Another { url: url.to_string(), found: found.issuer });
        }
        Ok(found)
    }

    /// The address of the keys. It must be on the issuer's own host and port.
    pub(super) fn keys(&self) -> Result<Url, FetchError> {
        let elsewhere = |url, found| FetchError::Elsewhere { url, found };
        self.own_address(&self.jwks_uri, elsewhere)
    }

    /// The address that changes codes into tokens, with the same rule.
    pub(super) fn tokens(&self) -> Result<Url, FetchError> {
        let elsewhere = |url, found| FetchError::TokensElsewhere { url, found };
        self.own_address(&self.token_endpoint, elsewhere)
    }

    fn own_address(
        &self,
        text: &str,
        elsewhere: fn(String, String) -> FetchError,
    ) -> Result<Url, FetchError> {
        let (found, own) = (address(text)?, address(&self.issuer)?);
        if found.origin() == own.origin() {
            return Ok(found);
        }
        Err(elsewhere(url_of(&self.issuer), text.to_owned()))
    }
}

fn url_of(issuer: &str) -> String {
    let base = issuer.strip_suffix('/').unwrap_or(issuer);
    format!("{base}/.well-known/openid-configuration")
}
