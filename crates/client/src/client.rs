//! The client: its address and credentials, and how a response becomes a value or an error.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use kvs_types::Key;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{
    Method, RequestBuilder, Response, StatusCode, Url,
    header::{CONTENT_TYPE, HeaderValue},
    redirect::Policy,
};
use serde::{Serialize, de::DeserializeOwned};

use self::servers::Servers;
use self::session::Sessions;
use crate::transport::{Proxies, Tls, Transport, Via};
use crate::{CUT_OFF_HEADER, ClientError, JSON_CONTENT_TYPE, PROBLEM_CONTENT_TYPE, Problem};

mod accounts;
pub(crate) mod changes;
mod deployments;
pub(crate) mod endpoint;
pub(crate) mod follow;
pub(crate) mod lists;
pub(crate) mod live;
pub(crate) mod node;
mod pace;
pub(crate) mod past;
pub(crate) mod retry;
mod roll_calls;
mod schemas;
mod servers;
mod session;
pub(crate) mod settings;
mod sign_in;
mod usage;
pub(crate) mod values;
pub(crate) mod watch;

#[cfg(test)]
mod tests;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time without data of a response or stream. Streams send heartbeats more often.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// The characters of an unexpected response that an error quotes.
const EXCERPT: usize = 200;
/// All but the unreserved characters of RFC 3986, section 2.3.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Builds an HTTP client for requests to `url`.
///
/// Works for plain HTTP on machines without CA certificates too, such as small containers. If there are certificates, they
/// are loaded even for plain HTTP, since a proxy on the way may use TLS.
///
/// # Errors
///
/// As [`reqwest::ClientBuilder::build`].
pub fn http_client(
    url: &str,
    builder: impl Fn() -> reqwest::ClientBuilder,
) -> reqwest::Result<reqwest::Client> {
    builder().build().or_else(|error| {
        if url.starts_with("https:") { Err(error) } else { builder().tls_certs_only([]).build() }
    })
}

/// A client of one server, which may be a load balancer, or [of several](Client::with_settings). Whichever node answers has
/// what this client wrote and read before. Clones share their connections and this session.
#[derive(Clone, Debug)]
pub struct Client {
    http: Transport,
    base: Url,
    /// See [`Client::with_address`].
    address: Option<Arc<str>>,
    /// Marked as sensitive, so that debug output does not contain it.
    authorization: Option<HeaderValue>,
    /// See [`Client::with_token_advice`].
    token_advice: Option<&'static str>,
    /// Set by [`Client::with_settings`].
    servers: Option<Arc<Servers>>,
    sessions: Arc<Sessions>,
    /// See [`Client::with_session_wait`].
    session_wait: Option<u32>,
    /// See [`Client::with_strict_session`].
    is_session_strict: bool,
    /// Set by [`Client::with_optional_session`].
    is_behind: Option<Arc<AtomicBool>>,
    last_response: Arc<Mutex<LastResponse>>,
    /// On how many nodes writes must be: see [`Client::with_acks`].
    acks: Option<Arc<str>>,
    /// See [`Client::with_sites`].
    sites: Option<u8>,
    /// See [`Client::at`].
    at: Option<past::At>,
}

/// The headers of the last response that outlast its conversion to a value or an error.
#[derive(Debug, Default)]
struct LastResponse {
    cut_off: Option<Duration>,
    retry_after: Option<Duration>,
}

/// Accompanies a response that rejects the token, until that becomes an error.
#[derive(Clone, Copy)]
struct TokenAdvice(&'static str);

impl Client {
    /// A client of the server at `base_url`, such as `http://127.0.0.1:8080`, that authenticates with `token`. The URL may
    /// have a path, below which the routes are. No request is sent yet.
    ///
    /// # Errors
    /// [`ClientError::BaseUrl`] and [`ClientError::Token`].
    pub fn new(base_url: &str, token: Option<&str>) -> Result<Self, ClientError> {
        let http = Transport::new(http_builder(), &Tls::default(), Proxies::from_env())
            .map_err(|error| invalid_base(base_url, error.to_string()))?;
        Self::with_transport(base_url, token, http)
    }

    /// As [`Client::new`], with another HTTP client, for example for other timeouts or for TLS settings.
    ///
    /// # Errors
    /// [`ClientError::BaseUrl`] and [`ClientError::Token`].
    pub fn with_http(
        base_url: &str,
        token: Option<&str>,
        http: reqwest::Client,
    ) -> Result<Self, ClientError> {
        Self::with_transport(base_url, token, http.into())
    }

    /// As [`Client::with_http`], with this library's handling of TLS, proxies and slow name servers.
    ///
    /// # Errors
    /// [`ClientError::BaseUrl`] and [`ClientError::Token`].
    pub fn with_transport(
        base_url: &str,
        token: Option<&str>,
        http: Transport,
    ) -> Result<Self, ClientError> {
        let base = parse_base(base_url)?;
        let authorization = token.map(bearer).transpose()?;
        Ok(Self {
            http,
            base,
            address: None,
            authorization,
            token_advice: None,
            servers: None,
            sessions: Arc::default(),
            session_wait: None,
            is_session_strict: false,
            is_behind: None,
            last_response: Arc::default(),
            acks: None,
            sites: None,
            at: None,
        })
    }

    /// The same client, whose writes of keys and accounts succeed once the given number of nodes have them on disk.
    /// `acks` is a number, `majority` or `all`. If too few nodes confirm a write in time, it fails with
    /// [`ClientError::UnexpectedAnswer`] and status 202, although it stays in effect.
    #[must_use]
    pub fn with_acks(&self, acks: &str) -> Self {
        Self { acks: Some(acks.into()), ..self.clone() }
    }

    /// As [`Client::with_acks`], but the given number of sites must have each write on disk. The node's own site and
    /// the sites with a direct link to it count.
    #[must_use]
    pub fn with_sites(&self, sites: u8) -> Self {
        Self { sites: Some(sites), ..self.clone() }
    }

    /// The same client, which adds this advice to the error if a node rejects its token.
    #[must_use]
    pub fn with_token_advice(self, token_advice: Option<&'static str>) -> Self {
        Self { token_advice, ..self }
    }

    /// For how long the node had reached no other member, if it was cut off at its last response to this client or a clone. Such
    /// a node serves what it has, which lacks the writes of other nodes.
    pub fn cut_off(&self) -> Option<Duration> {
        self.last_response().cut_off
    }

    /// The URL of the server. Of several, it is the first one that the client was created with.
    pub fn base_url(&self) -> &Url {
        &self.base
    }

    /// The same client, whose transport leads to this address whatever the URL is, as that of a Unix socket does.
    #[doc(hidden)]
    #[must_use]
    pub fn with_address(self, address: &str) -> Self {
        Self { address: Some(address.into()), ..self }
    }

    /// A client with the same connections and session, and another token. Of several servers, it uses only the first.
    ///
    /// # Errors
    /// [`ClientError::Token`].
    #[doc(hidden)]
    pub fn with_token(&self, token: &str) -> Result<Self, ClientError> {
        Ok(Self { authorization: Some(bearer(token)?), servers: None, ..self.clone() })
    }

    /// Where requests go, for people.
    #[doc(hidden)]
    pub fn address(&self) -> &str {
        self.address.as_deref().unwrap_or_else(|| self.base.as_str().trim_end_matches('/'))
    }

    fn last_response(&self) -> MutexGuard<'_, LastResponse> {
        self.last_response.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self, method: Method, url: Url) -> RequestBuilder {
        let mut request = self.http.request(method, url);
        if let Some(seconds) = self.session_wait {
            request = request.header("prefer", format!("wait={seconds}"));
        }
        match &self.authorization {
            Some(value) => request.header(reqwest::header::AUTHORIZATION, value),
            None => request,
        }
    }

    async fn get_json<T: DeserializeOwned>(&self, url: Url) -> Result<T, ClientError> {
        self.call(self.request(Method::GET, url)).await
    }

    /// Sends a request and decodes the JSON of the response.
    async fn call<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, ClientError> {
        decode(self.send(request).await?).await
    }

    /// Sends a request. Statuses other than 2xx are errors.
    async fn send(&self, request: RequestBuilder) -> Result<Response, ClientError> {
        let response = self.send_any(request).await?;
        if response.status().is_success() { Ok(response) } else { Err(failure(response).await) }
    }

    /// Sends a request and returns the response with any status.
    async fn send_any(&self, request: RequestBuilder) -> Result<Response, ClientError> {
        let base = || self.base.clone();
        let mut request = request.build().map_err(|error| ClientError::transport(base(), error))?;
        self.add_acks(&mut request);
        self.add_time(request.url_mut());
        // Boxed: with a copy of the request and two responses, it would enlarge the futures of all callers.
        let response = match &self.servers {
            Some(servers) => servers.execute(self, request).boxed().await?,
            None => Box::pin(self.execute_in_session(request)).await?,
        };
        // The key's metadata can ask for acknowledgements, too.
        if response.status() == StatusCode::ACCEPTED
            && let Some(count) = response.headers().get("kvs-acks")
        {
            let count = count.to_str().unwrap_or("some");
            let sites = response.headers().get("kvs-sites").and_then(|sites| sites.to_str().ok());
            let sites = sites.map_or_default(|sites| format!(" at {sites} of the sites"));
            let detail =
                format!("the write stands, but only {count} of the nodes{sites} had it in time");
            return Err(ClientError::unexpected(response.url().clone(), 202, detail));
        }
        Ok(response)
    }

    /// Asks for acknowledgements if the request writes keys, their metadata or accounts.
    fn add_acks(&self, request: &mut reqwest::Request) {
        let routes = ["/kv/", "/api/users", "/api/groups", "/api/tokens", "/api/keys"];
        let takes_acks = routes.iter().any(|route| request.url().path().contains(route));
        if !request.method().is_safe() && takes_acks {
            add_parameter(request.url_mut(), "acks", self.acks.as_deref());
            add_parameter(request.url_mut(), "sites", self.sites);
        }
    }

    async fn execute(&self, request: reqwest::Request) -> Result<Response, ClientError> {
        let mut response = self.http.execute(request).await?;
        if let (StatusCode::UNAUTHORIZED, Some(advice)) = (response.status(), self.token_advice) {
            response.extensions_mut().insert(TokenAdvice(advice));
        }
        *self.last_response() = LastResponse {
            cut_off: seconds(&response, CUT_OFF_HEADER),
            retry_after: seconds(&response, "retry-after"),
        };
        Ok(response)
    }

    /// The URL of a key.
    fn key_url(&self, key: &str) -> Result<Url, ClientError> {
        let path = format!("kv{}", encode(key)?);
        Ok(self.route(&path))
    }

    /// The URL of a sub-resource of a key, such as `_history`.
    fn sub_url(&self, key: &str, name: &str) -> Result<Url, ClientError> {
        let path = format!("kv{}/{name}", encode(key)?);
        Ok(self.route(&path))
    }

    /// As [`Self::sub_url`], for a prefix, which may end with a slash, or be empty for the root.
    fn below_url(&self, prefix: &str, name: &str) -> Result<Url, ClientError> {
        match prefix {
            "" | "/" => Ok(self.route(&format!("kv/{name}"))),
            prefix => self.sub_url(without_final_slash(prefix), name),
        }
    }

    /// The URL of a route whose path needs no encoding.
    fn route(&self, path: &str) -> Url {
        let mut url = self.base.clone();
        let below = self.base.path().trim_end_matches('/');
        url.set_path(&format!("{below}/{path}"));
        url
    }
}

fn http_builder() -> reqwest::ClientBuilder {
    reqwest::Client::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        // The API never redirects, and the token must not be sent to another server.
        .redirect(Policy::none())
        .user_agent(concat!("kvs-client/", env!("CARGO_PKG_VERSION")))
}

fn parse_base(text: &str) -> Result<Url, ClientError> {
    let mut url = Url::parse(text).map_err(|error| invalid_base(text, error.to_string()))?;
    if !matches!(url.scheme(), "http" | "https") {
        let reason = format!("it must begin with http:// or https://, not {}:", url.scheme());
        return Err(invalid_base(text, reason));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(invalid_base(text, "it must not contain '?' or '#'"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(invalid_base(text, "it must not contain a user name or password; use a token"));
    }
    let path = url.path().trim_end_matches('/').to_owned();
    url.set_path(&path);
    Ok(url)
}

fn invalid_base(url: &str, reason: impl Into<String>) -> ClientError {
    ClientError::BaseUrl { url: without_credentials(url), reason: reason.into() }
}

/// The text may be no valid URL, so a password can have any character.
fn without_credentials(url: &str) -> String {
    let Some((start, host)) = url.rsplit_once('@') else { return url.to_owned() };
    let scheme = start.split_once("://").filter(|(scheme, _)| !scheme.contains(':'));
    scheme.map_or_else(|| format!("…@{host}"), |(scheme, _)| format!("{scheme}://…@{host}"))
}

fn bearer(token: &str) -> Result<HeaderValue, ClientError> {
    let mut value =
        HeaderValue::try_from(format!("Bearer {token}")).map_err(|_invalid| ClientError::Token)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Encodes each segment of a key. Only valid keys are encoded, so `..` cannot lead to another route.
fn encode(key: &str) -> Result<String, ClientError> {
    let text = key.strip_prefix('/').unwrap_or(key);
    let parsed =
        Key::client(text).map_err(|source| ClientError::Key { key: key.to_owned(), source })?;
    let mut path = String::with_capacity(text.len() + 1);
    for segment in parsed.segments() {
        path.push('/');
        path.extend(utf8_percent_encode(segment, RESERVED));
    }
    Ok(path)
}

/// A prefix without the slash with which it may begin and end.
fn trim_prefix(prefix: &str) -> &str {
    without_final_slash(prefix.strip_prefix('/').unwrap_or(prefix))
}

/// Keeps a slash that follows an empty segment, so that `//` does not become the root.
fn without_final_slash(prefix: &str) -> &str {
    prefix
        .strip_suffix('/')
        .filter(|rest| !rest.is_empty() && !rest.ends_with('/'))
        .unwrap_or(prefix)
}

/// Adds a query parameter if it has a value.
fn add_parameter(url: &mut Url, name: &str, value: Option<impl ToString>) {
    if let Some(value) = value {
        url.query_pairs_mut().append_pair(name, &value.to_string());
    }
}

fn with_json<T: Serialize>(
    request: RequestBuilder,
    body: &T,
) -> Result<RequestBuilder, ClientError> {
    with_json_as(request, JSON_CONTENT_TYPE, body)
}

fn with_json_as<T: Serialize + ?Sized>(
    request: RequestBuilder,
    content_type: &'static str,
    body: &T,
) -> Result<RequestBuilder, ClientError> {
    let text = serde_json::to_vec(body).map_err(ClientError::Body)?;
    Ok(request.header(CONTENT_TYPE, content_type).body(text))
}

async fn read_body(response: Response) -> Result<Bytes, ClientError> {
    let (url, via) = (response.url().clone(), via(&response));
    response.bytes().await.map_err(|error| ClientError::transport(url, error).through(via.as_ref()))
}

async fn decode<T: DeserializeOwned>(response: Response) -> Result<T, ClientError> {
    let (url, status) = (response.url().clone(), response.status().as_u16());
    let via = via(&response);
    serde_json::from_slice(&read_body(response).await?).map_err(|error| {
        ClientError::unexpected(url, status, error.to_string()).through(via.as_ref())
    })
}

/// Converts a response with an error status.
async fn failure(response: Response) -> ClientError {
    let (url, status) = (response.url().clone(), response.status().as_u16());
    let is_problem =
        content_type(&response).is_some_and(|kind| kind.starts_with(PROBLEM_CONTENT_TYPE));
    let advice = response.extensions().get::<TokenAdvice>().copied();
    let (via, summary) = (via(&response), summary(&response));
    let body = match read_body(response).await {
        Ok(body) => body,
        Err(error) => return error,
    };
    match serde_json::from_slice::<Problem>(&body) {
        Ok(mut problem) if is_problem => {
            if let Some(TokenAdvice(advice)) = advice {
                problem.detail.extend(["; ", advice]);
            }
            ClientError::Problem(Box::new(problem))
        }
        _ => ClientError::unexpected(url, status, summary.unwrap_or_else(|| excerpt(&body)))
            .through(via.as_ref()),
    }
}

/// Describes a response whose body would not help.
fn summary(response: &Response) -> Option<String> {
    let location =
        response.headers().get("location").filter(|_| response.status().is_redirection());
    let Some(mut target) = location.and_then(|text| response.url().join(text.to_str().ok()?).ok())
    else {
        return is_page(response).then(|| "a web page".to_owned());
    };
    target.set_password(None).and_then(|()| target.set_username("")).ok()?;
    Some(format!("a redirect to {target}"))
}

fn via(response: &Response) -> Option<Via> {
    response.extensions().get().cloned()
}

fn content_type(response: &Response) -> Option<&str> {
    response.headers().get(CONTENT_TYPE)?.to_str().ok()
}

/// Whether the response about a key is the web page of another server. A node sends HTML only as a raw value.
fn is_page(response: &Response) -> bool {
    let is_value = || {
        let headers = response.headers();
        response.url().query_pairs().any(|(name, _)| name == "raw")
            && (values::head(headers).uuid.is_some() || headers.contains_key("kvs-session"))
    };
    content_type(response).is_some_and(|kind| kind.starts_with("text/html")) && !is_value()
}

/// Whether the response to `HEAD` says that a key has no value. Another server's 404 has a content type of its own.
fn is_absence(response: &Response) -> bool {
    response.status() == reqwest::StatusCode::NOT_FOUND
        && content_type(response).is_none_or(|kind| kind.starts_with(PROBLEM_CONTENT_TYPE))
}

/// The value of a header with a number of seconds.
fn seconds(response: &Response, name: &str) -> Option<Duration> {
    let seconds: u32 = response.headers().get(name)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds.into()))
}

fn excerpt(body: &[u8]) -> String {
    let text: String = String::from_utf8_lossy(body).chars().take(EXCERPT).collect();
    if text.is_empty() { "an empty body".to_owned() } else { format!("{text:?}") }
}
