//! The settings of a client for applications: given ones, environment variables, or a mounted Secret.

use std::borrow::Cow;
use std::fmt;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use reqwest::{Certificate, Identity, Url, header::HeaderValue};

use super::servers::{DEFAULT_TIMEOUT, FIRST_PATIENCE, Servers};
use super::{Client, bearer, http_builder, http_client, invalid_base, parse_base};
use crate::{ClientError, Endpoint};

/// The port of an address that has neither scheme nor port.
const DEFAULT_PORT: u16 = 8080;

/// The settings of [`Client::with_settings`]. An empty one is taken from its environment variable, or else from the files
/// `url`, `token` and `ca.crt` in `KVS_SECRET_DIR`, which is `/var/run/kvs` by default.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Settings {
    /// Addresses of one cluster, such as `db1:8080` or `https://db1` (`KVS_SERVER`).
    pub servers: Vec<String>,
    /// Authenticates the client (`KVS_TOKEN`).
    pub token: Option<String>,
    /// Has the token, and is read again for each request (`KVS_TOKEN_FILE`).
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
        let Settings { servers, mut token, mut token_file, ca, cert, timeout } = settings;
        let ca = ca.or_else(|| variable("KVS_CA")).or_else(|| mounted("ca.crt"));
        let cert = cert.or_else(|| variable("KVS_CERT"));
        if token.is_none() && token_file.is_none() {
            (token, token_file) = (variable("KVS_TOKEN"), variable("KVS_TOKEN_FILE"));
        }
        let token_file = token_file.or_else(|| mounted("token").filter(|_| cert.is_none()));
        let token_file = token_file.filter(|_| token.is_none()).map(TokenFile::open).transpose()?;
        let authorization = token.map(|text| bearer(text.trim())).transpose()?;
        let urls = urls(&servers)?;
        let http = http(&urls, ca.as_deref(), cert.as_deref())?;
        let client = Self::with_http(urls[0].as_str(), None, http)?;
        let endpoint = |base| {
            Endpoint::of(Self { base, authorization: authorization.clone(), ..client.clone() })
        };
        let endpoints = urls.into_iter().map(endpoint).collect();
        let mut servers = Servers::new(endpoints, timeout.unwrap_or(DEFAULT_TIMEOUT));
        (servers.token_file, servers.names_missing_keys) = (token_file, true);
        Ok(Self { servers: Some(Arc::new(servers)), ..client })
    }
}

/// Completes an address without a scheme, such as `db1`, to a URL.
pub fn with_scheme(server: &str) -> Cow<'_, str> {
    if server.contains("://") {
        return Cow::Borrowed(server);
    }
    let (host, path) = server.split_at(server.find('/').unwrap_or(server.len()));
    let is_bare_v6 = host.parse::<Ipv6Addr>().is_ok();
    let host = if is_bare_v6 { format!("[{host}]") } else { host.to_owned() };
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    let port = if has_port { String::new() } else { format!(":{DEFAULT_PORT}") };
    Cow::Owned(format!("http://{host}{port}{path}"))
}

#[derive(Debug)]
pub(super) struct TokenFile {
    path: PathBuf,
    last: Mutex<HeaderValue>,
    is_failing: AtomicBool,
}

impl TokenFile {
    fn open(path: PathBuf) -> Result<Self, SettingsError> {
        Ok(Self { last: read_token(&path)?.into(), path, is_failing: false.into() })
    }

    /// While the file is being replaced, this has the last token.
    pub(super) fn authorization(&self) -> HeaderValue {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let token = read_token(&self.path);
        let was_failing = self.is_failing.swap(token.is_err(), Ordering::Relaxed);
        match token {
            Ok(value) => *last = value,
            Err(_) if was_failing => {}
            Err(error) => log::warn!("using the last token: {error}"),
        }
        last.clone()
    }
}

/// At least one.
fn urls(servers: &[String]) -> Result<Vec<Url>, SettingsError> {
    let given = if servers.is_empty() { variable("KVS_SERVER") } else { Some(servers.join(",")) };
    let list = match (given, mounted("url")) {
        (Some(list), _) => list,
        (None, Some(file)) => read(&file)?,
        (None, None) => "127.0.0.1".to_owned(),
    };
    let parse = |server: &str| {
        if server.starts_with("unix:") {
            return Err(invalid_base(server, "only `kvs` connects to sockets"));
        }
        parse_base(&with_scheme(server))
    };
    Ok(list.split(',').map(str::trim).map(parse).collect::<Result<_, _>>()?)
}

fn http(
    urls: &[Url],
    ca: Option<&Path>,
    cert: Option<&Path>,
) -> Result<reqwest::Client, SettingsError> {
    let authorities = read_pem(ca, "has no certificate in PEM", |pem| {
        Certificate::from_pem_bundle(pem).ok().filter(|found| !found.is_empty())
    })?;
    let identity = read_pem(cert, "needs a certificate and its key in PEM", |pem| {
        Identity::from_pem(pem).ok()
    })?;
    let mut hosts = urls.iter().filter_map(Url::host_str);
    let is_local =
        hosts.all(|host| matches!(host, "localhost" | "[::1]") || host.starts_with("127."));
    let builder = || {
        // With HTTP/2, a retry would share the connection to the frozen node behind a load balancer.
        let http = http_builder().http1_only().connect_timeout(FIRST_PATIENCE);
        let http = if is_local { http.no_proxy() } else { http };
        let http = identity.iter().cloned().fold(http, reqwest::ClientBuilder::identity);
        authorities.iter().cloned().fold(http, reqwest::ClientBuilder::tls_certs_only)
    };
    let url = urls[0].as_str();
    Ok(http_client(url, builder).map_err(|error| invalid_base(url, error.to_string()))?)
}

fn variable<T: From<String>>(name: &str) -> Option<T> {
    std::env::var(name).ok().filter(|text| !text.is_empty()).map(T::from)
}

fn mounted(name: &str) -> Option<PathBuf> {
    let folder: PathBuf = variable("KVS_SECRET_DIR").unwrap_or_else(|| "/var/run/kvs".into());
    Some(folder.join(name)).filter(|path| path.exists())
}

/// Omits the byte order mark and the white space that editors add.
fn read(path: &Path) -> Result<String, SettingsError> {
    let bytes =
        std::fs::read(path).map_err(|error| fault(path, &format!("cannot be read: {error}")))?;
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').trim().to_owned())
}

fn read_pem<T>(
    path: Option<&Path>,
    text: &str,
    parse: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, SettingsError> {
    path.map(|path| parse(read(path)?.as_bytes()).ok_or_else(|| fault(path, text))).transpose()
}

fn read_token(path: &Path) -> Result<HeaderValue, SettingsError> {
    match read(path)? {
        token if token.is_empty() => Err(fault(path, "is empty")),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(bearer(&token)?),
        _ => Err(fault(path, "has characters other than visible ASCII")),
    }
}

fn fault(path: &Path, text: &str) -> SettingsError {
    SettingsError::File { path: path.to_owned(), fault: text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheme_and_port_of_an_address_are_optional() {
        for (given, url) in [
            ("db1", "http://db1:8080"),
            ("db1:81", "http://db1:81"),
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
