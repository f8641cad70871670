//! External issuers of tokens.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    error::Reason,
    value::{Bounds, Raw, Setting},
};

/// An OpenID Connect issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct OidcIssuer {
    /// Exact `iss` of its tokens: a URL with https, or with http on this machine.
    pub issuer: String,
    /// Audience that its tokens must have in `aud`.
    pub audience: String,
    /// Prefix of the users and groups in this cluster that its tokens can have. With an empty prefix, they can have any, also
    /// `root`.
    pub prefix: String,
    /// Claim with the name of the user. Default: `sub`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_claim: Option<String>,
    /// Claim with the names of groups, as text or a list. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups_claim: Option<String>,
    /// URL of its keys. Default: the one in its `.well-known/openid-configuration`, which must use HTTPS if it is on another
    /// host or port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwks_uri: Option<String>,
    /// CA certificates in PEM for its certificate. Default: those of the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Id of the client with which people sign in to the web console there. Default: they cannot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// File that contains only the secret of that client. Default: it is a public client, without a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret_file: Option<PathBuf>,
    /// Name of an environment variable that contains the secret, in place of a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret_env: Option<String>,
    /// Scopes that these sign-ins request, separated by spaces. Default: `openid profile email`, and with `groups_claim` also
    /// `groups`, if the issuer offers that scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<String>,
}

/// All fields, in their order.
const NAMES: [&str; 11] = [
    "issuer",
    "audience",
    "prefix",
    "user_claim",
    "groups_claim",
    "jwks_uri",
    "ca_file",
    "client_id",
    "client_secret_file",
    "client_secret_env",
    "scopes",
];

/// Tokens are compared with all issuers, so their number is limited.
const MAX_ISSUERS: usize = 64;

/// In a file, a list of mappings. In variables and options, the same as JSON.
impl Setting for Vec<OidcIssuer> {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        let issuers: Self = match raw {
            Raw::Nothing => Vec::new(),
            Raw::List(items) if items.is_empty() => Vec::new(),
            Raw::Rows(rows) => {
                let numbered = (1..).zip(rows);
                numbered.map(|(number, row)| from_row(number, row)).collect::<Result<_, _>>()?
            }
            Raw::Text(text) => serde_json::from_str(text)
                .map_err(|error| Reason::not_a("JSON list", text, Some(error.to_string())))?,
            Raw::List(_) | Raw::Map => return Err(Reason::NotRows),
        };
        if issuers.len() > MAX_ISSUERS {
            let (value, allowed) =
                (issuers.len().to_string(), format!("0 to {MAX_ISSUERS} issuers"));
            return Err(Reason::OutOfRange { value, allowed, optional: false });
        }
        Ok(issuers)
    }

    fn raw(&self) -> Raw {
        if self.is_empty() {
            Raw::List(Vec::new())
        } else {
            Raw::Rows(self.iter().map(row).collect())
        }
    }

    fn change_paths(&mut self, change: &mut dyn FnMut(&mut PathBuf)) {
        for issuer in self {
            issuer.ca_file.iter_mut().chain(&mut issuer.client_secret_file).for_each(&mut *change);
        }
    }
}

fn from_row(number: usize, row: &[(String, String)]) -> Result<OidcIssuer, Reason> {
    let refused =
        |why: String| Reason::not_a("token issuer", &format!("entry {number}"), Some(why));
    let mut object = Map::new();
    for (name, text) in row {
        if object.insert(name.clone(), text.clone().into()).is_some() {
            return Err(refused(format!("{name} is a duplicate")));
        }
    }
    serde_json::from_value(Value::Object(object)).map_err(|error| refused(error.to_string()))
}

fn row(issuer: &OidcIssuer) -> Vec<(String, String)> {
    let json = serde_json::to_value(issuer).unwrap_or_default();
    let member = |name: &&str| Some(((*name).to_owned(), json.get(*name)?.as_str()?.to_owned()));
    NAMES.iter().filter_map(member).collect()
}

/// The URL is invalid, or not safe for keys and credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be https://host or http://host on this machine, perhaps with a path")]
pub struct AddressError;

/// Checks the URL of an issuer or API server, which needs TLS unless it is on this machine.
///
/// # Errors
///
/// The URL is invalid or needs TLS.
pub fn check_address(text: &str) -> Result<(), AddressError> {
    let (scheme, rest) = text.split_once("://").ok_or(AddressError)?;
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    crate::backup::check_endpoint(&format!("{scheme}://{host}")).map_err(|_why| AddressError)?;
    let is_valid = |byte: u8| byte.is_ascii_graphic() && byte != b'#' && byte != b'\\';
    if path.bytes().all(is_valid) { Ok(()) } else { Err(AddressError) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issuer_needs_tls_unless_it_is_on_this_machine() {
        for text in [
            "https://issuer.example",
            "https://issuer.example:8443/a/b?c=d",
            "http://127.0.0.1:5556/dex",
            "http://[::1]/",
            "http://localhost",
        ] {
            assert_eq!(check_address(text), Ok(()), "{text}");
        }
        for text in [
            "",
            "https://",
            "https:///path",
            "issuer.example",
            "http://issuer.example",
            "http://169.254.169.254/latest",
            "http://127.0.0.1@evil.example",
            "http://localhost.evil.example",
            "https://user@issuer.example",
            "https://issuer.example?x",
            "https://issuer.example#x",
            "https://issuer.example/a#b",
            "https://issuer.example/a b",
            "https://issuer.example\\@evil.example",
            "file:///etc/passwd",
        ] {
            assert_eq!(check_address(text), Err(AddressError), "{text}");
        }
    }
}
