//! The settings of a client for applications: given ones, environment variables, or a mounted Secret.

mod connector;
mod recipients;
mod secret;
mod setting;

use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use reqwest::Url;

pub(super) use self::connector::Connector;
pub use self::recipients::Recipients;
pub use self::secret::Secret;
pub use self::setting::Setting;
use super::servers::{DEFAULT_TIMEOUT, Servers};
use super::{Client, invalid_base, parse_base};
use crate::ClientError;

/// The fault of a token file without text.
/// [`SettingsError::File`] was released without a field for the kind of fault, so this constant stands for one.
const EMPTY: &str = "is empty";
/// The port of an address that has neither scheme nor port.
const DEFAULT_PORT: u16 = 8080;

/// The settings of [`Client::with_settings`]. An empty one is taken from its environment variable, or else from the
/// [`Secret`]. All files are read again before each attempt of a request, and one that is missing or invalid keeps its last value.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Settings {
    /// Addresses of one cluster, such as `db1:8080` or `https://db1` (`KVS_SERVER`).
    pub servers: Vec<String>,
    /// Authenticates the client (`KVS_TOKEN`).
    pub token: Option<String>,
    /// A file with the token (`KVS_TOKEN_FILE`).
    pub token_file: Option<PathBuf>,
    /// A PEM file with the authorities to trust instead of those of the system (`KVS_CA`).
    pub ca: Option<PathBuf>,
    /// A PEM file with a client certificate and its key (`KVS_CERT`).
    pub cert: Option<PathBuf>,
    /// Limits a request with all of its retries. The default is 30 seconds.
    pub timeout: Option<Duration>,
}

impl fmt::Debug for Settings {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("servers", &self.servers).finish_non_exhaustive()
    }
}

/// Why [`Settings`] cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// An address or the token is invalid.
    #[error(transparent)]
    Invalid(#[from] ClientError),
    /// A file is missing or invalid.
    #[error("the file {} {fault}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong with it.
        fault: String,
    },
    /// A variable of the [`Secret`] is invalid.
    #[error("{name} {fault}")]
    Variable {
        /// The name of the variable.
        name: &'static str,
        /// What is wrong with it.
        fault: String,
    },
}

impl SettingsError {
    /// The token file, if the error is that it has no text. [`Setting::token_or_empty`] accepts such a file.
    pub fn empty_file(&self) -> Option<&Path> {
        match self {
            Self::File { path, fault } if fault == EMPTY => Some(path),
            _ => None,
        }
    }
}

impl Client {
    /// As [`Client::with_settings`], with all settings from the environment.
    pub fn from_env() -> Result<Self, SettingsError> {
        Self::with_settings(Settings::default())
    }

    /// A client that changes nodes when one is down, frozen or cut off, and repeats requests about keys where that is
    /// safe. If that does not help, the error is the last problem of a node, [`UNAVAILABLE`](crate::UNAVAILABLE) or
    /// [`OUTCOME_UNKNOWN`](crate::OUTCOME_UNKNOWN). Requests for administration go to the first server, and only once.
    pub fn with_settings(settings: Settings) -> Result<Self, SettingsError> {
        let timeout = settings.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let mut connector = Connector::open(settings)?;
        let endpoints = connector.endpoints()?;
        let client = endpoints[0].client.clone();
        let mut servers = Servers::new(endpoints, timeout);
        (servers.connector, servers.names_missing_keys) = (Some(connector.into()), true);
        Ok(Self { servers: Some(Arc::new(servers)), ..client })
    }
}

/// Completes an address without a scheme, such as `db1`, to a URL. That has TLS unless it leads to this machine, since a node
/// can refuse plain HTTP only after the token has crossed the network.
pub fn with_scheme(server: &str) -> Cow<'_, str> {
    if server.contains("://") {
        return Cow::Borrowed(server);
    }
    let (host, path) = server.split_at(server.find('/').unwrap_or(server.len()));
    let is_bare_v6 = host.parse::<Ipv6Addr>().is_ok();
    let host = if is_bare_v6 { format!("[{host}]") } else { host.to_owned() };
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    let port = if has_port { String::new() } else { format!(":{DEFAULT_PORT}") };
    let address = format!("{host}{port}");
    let name = address.rsplit_once(':').map_or_default(|(name, _)| name.trim_matches(['[', ']']));
    let is_local = name.eq_ignore_ascii_case("localhost")
        || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    Cow::Owned(format!("{}://{address}{path}", if is_local { "http" } else { "https" }))
}

/// Parses addresses that are separated by commas. There is at least one.
fn parse_urls(list: &str) -> Result<Vec<Url>, ClientError> {
    let parse = |server: &str| {
        if server.starts_with("unix:") {
            return Err(invalid_base(server, "only `kvs` connects to sockets"));
        }
        parse_base(&with_scheme(server))
    };
    let urls: Result<_, _> = list.split(',').map(str::trim).map(parse).collect();
    urls.map_err(|error| match error {
        // The invalid address may be the part of a password before a comma.
        ClientError::BaseUrl { reason, .. } if list.contains('@') => invalid_base(list, reason),
        other => other,
    })
}

pub(super) fn variable<T: From<String>>(name: &str) -> Option<T> {
    std::env::var(name).ok().filter(|text| !text.is_empty()).map(T::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_an_address_omits_its_password() {
        for list in
            ["ftp://ann:hush@db", "ann:hush@db", "a,http://ann:hush,x@db", "ann:hush://#@@db"]
        {
            let error = parse_urls(list).expect_err("invalid").to_string();
            assert!(error.contains("…@db") && !error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn scheme_and_port_of_an_address_are_optional() {
        for (given, url) in [
            ("db1", "https://db1:8080"),
            ("db1:81", "https://db1:81"),
            ("10.0.0.1", "https://10.0.0.1:8080"),
            ("fd00::1", "https://[fd00::1]:8080"),
            ("localhost.example.org", "https://localhost.example.org:8080"),
            ("localhost:81", "http://localhost:81"),
            ("127.0.0.1:81/kvs", "http://127.0.0.1:81/kvs"),
            ("::1", "http://[::1]:8080"),
            ("[::1]", "http://[::1]:8080"),
            ("[::1]:81", "http://[::1]:81"),
            ("https://db1", "https://db1"),
            ("http://db1", "http://db1"),
        ] {
            assert_eq!(with_scheme(given), url, "{given}");
        }
    }
}
