//! The description that an issuer publishes of itself (OpenID Connect Discovery).

use kvs_config::check_address;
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
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    userinfo_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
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

    /// The address of the keys. It may be on another host, as with Google, but only with TLS: the node then sends nothing
    /// to a server that cannot prove its name, such as an internal service.
    pub(super) fn keys(&self) -> Result<Url, FetchError> {
        let (found, own) = (address(&self.jwks_uri)?, address(&self.issuer)?);
        if found.scheme() == "https" || found.origin() == own.origin() {
            return Ok(found);
        }
        Err(FetchError::Elsewhere { url: url_of(&self.issuer), found: self.jwks_uri.clone() })
    }

    /// The address that changes codes into tokens. It may be on another host, as with Google and Cognito, since a token
    /// from there counts only if the issuer's keys verify it.
    pub(super) fn tokens(&self) -> Result<Url, FetchError> {
        self.protected(&self.token_endpoint)
    }

    /// The address that returns the claims for an access token, if the issuer has one.
    pub(super) fn user_info(&self) -> Result<Option<Url>, FetchError> {
        let found = self.userinfo_endpoint.as_deref().filter(|found| !found.is_empty());
        found.map(|found| self.protected(found)).transpose()
    }

    /// Whether any client may request the scope `groups`, without which Okta and Dex name none. An unknown scope fails a
    /// sign-in. Keycloak, whose issuers are realms, also lists the scopes that only other clients may request.
    pub(super) fn offers_groups(&self) -> bool {
        let mut scopes = self.scopes_supported.iter().flatten();
        scopes.any(|scope| scope == "groups") && !self.issuer.contains("/realms/")
    }

    /// Only an issuer without TLS, which is on this machine, may name an address without TLS, also on this machine.
    fn protected(&self, found: &str) -> Result<Url, FetchError> {
        let is_weaker = self.issuer.starts_with("https:") && !found.starts_with("https:");
        if is_weaker || check_address(found).is_err() {
            let url = url_of(&self.issuer);
            return Err(FetchError::TokensUnprotected { url, found: found.to_owned() });
        }
        address(found)
    }

    /// Whether the issuer says that it takes the secret of a client as a field of the form.
    pub(super) fn takes_secret_in_form(&self) -> bool {
        let methods = &self.token_endpoint_auth_methods_supported;
        methods.iter().any(|method| method == "client_secret_post")
    }
}

fn url_of(issuer: &str) -> String {
    let base = issuer.strip_suffix('/').unwrap_or(issuer);
    format!("{base}/.well-known/openid-configuration")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_come_from_another_host_only_over_tls() {
        let (google, local) = ("https://accounts.google.com", "http://127.0.0.1:5556");
        for (issuer, keys, is_used) in [
            (google, "https://www.googleapis.com/oauth2/v3/certs", true),
            (local, "http://127.0.0.1:5556/keys", true),
            (local, "http://127.0.0.1:8080/keys", false),
            (google, "http://accounts.google.com/keys", false),
            (google, "file:///keys", false),
        ] {
            let fields = json!({ "issuer": issuer, "jwks_uri": keys });
            let description: Description = serde_json::from_value(fields).unwrap();
            assert_eq!(description.keys().is_ok(), is_used, "{keys}");
        }
    }

    #[test]
    fn codes_go_to_any_host_but_only_over_tls() {
        let (google, local) = ("https://accounts.google.com", "http://127.0.0.1:5556");
        let cognito = "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example";
        for (issuer, endpoint, is_used) in [
            (google, "https://oauth2.googleapis.com/token", true),
            (cognito, "https://example.auth.eu-west-1.amazoncognito.com/oauth2/token", true),
            (local, "http://localhost:5557/token", true),
            (local, "http://tokens.example/token", false),
            (google, "http://oauth2.googleapis.com/token", false),
            (google, "http://127.0.0.1:8080/token", false),
            (google, "file:///token", false),
            (google, "", false),
        ] {
            let fields = json!({ "issuer": issuer, "jwks_uri": "", "token_endpoint": endpoint, "userinfo_endpoint": endpoint });
            let description: Description = serde_json::from_value(fields).unwrap();
            assert_eq!(description.tokens().is_ok(), is_used, "{endpoint}");
            assert_eq!(matches!(description.user_info(), Ok(Some(_))), is_used, "{endpoint}");
        }
    }

    #[test]
    fn the_scope_for_groups_is_requested_only_where_it_cannot_fail() {
        for (issuer, scopes, is_offered) in [
            ("https://example.okta.com", json!(["openid", "groups"]), true),
            ("https://example.okta.com/oauth2/default", json!(["openid"]), false),
            ("https://keycloak.example/realms/corp", json!(["openid", "groups"]), false),
            ("https://login.example", json!(null), false),
        ] {
            let fields = json!({ "issuer": issuer, "jwks_uri": "", "scopes_supported": scopes });
            let description: Description = serde_json::from_value(fields).unwrap();
            assert_eq!(description.offers_groups(), is_offered, "{issuer}");
        }
    }
}
