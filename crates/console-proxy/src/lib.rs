//! Opens the web console in a browser, already signed in.
//!
//! A server on this machine passes requests on to a node and adds the user's credentials, which the browser never gets. The
//! browser has a token that only this server accepts, and only while it runs. It comes by a form in a file that only this
//! user can read, so it is in no address, no history and no list of processes.

use std::fmt;
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::IntoResponse as _;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONNECTION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, HOST,
    LOCATION, ORIGIN, REFERER, TRANSFER_ENCODING,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use kvs_client::transport::Transport;
use kvs_client::{ClientError, ErrorCode, PROBLEM_CONTENT_TYPE};
use kvs_types::causes::with_root_cause;
use reqwest::Url;
use tempfile::{NamedTempFile, TempPath};
use tokio::net::TcpListener;

/// The problem type if the node cannot be reached.
const BAD_GATEWAY: &str = "urn:kvs:problem:bad-gateway";

// Makes Cargo build this crate again for another clone: see `.cargo/config.toml`.
const _: Option<&str> = option_env!("KVS_CLONE");

/// The route that takes the form of the file.
const SIGN_IN: &str = "/sign-in";
/// Tells the console which address commands need.
const SERVER: HeaderName = HeaderName::from_static("kvs-server");
/// The largest body of a request: as much as a node can be configured to accept.
const MAX_BODY: usize = 64 << 20;
/// What belongs to one connection, or to the browser's own credentials.
const NOT_FORWARDED: [HeaderName; 7] =
    [AUTHORIZATION, CONNECTION, COOKIE, HOST, ORIGIN, REFERER, TRANSFER_ENCODING];

/// The node that the console is for.
pub struct Node {
    /// The address of its API, with a slash at the end.
    pub base: Url,
    /// Convert a `reqwest::Client` with `into`.
    pub http: Transport,
    /// The value of `Authorization`. `None` if the connection authenticates the user.
    pub authorization: Option<HeaderValue>,
    /// The node's address as the option `--server` of commands takes it.
    pub server: String,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("server", &self.server).finish_non_exhaustive()
    }
}

/// Serves the console on this machine.
#[derive(Debug)]
pub struct Console {
    listener: TcpListener,
    address: SocketAddr,
    gate: Arc<Gate>,
}

struct Gate {
    node: Node,
    /// What the browser sends as its token.
    token: String,
}

impl fmt::Debug for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gate").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Console {
    /// Listens on `port` of this machine, or on a free one for 0.
    pub async fn bind(port: u16, mut node: Node) -> io::Result<Self> {
        if let Some(value) = &mut node.authorization {
            // HTTP/2 then keeps it out of its compression table, and logs show no value.
            value.set_sensitive(true);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let address = listener.local_addr()?;
        let token = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        Ok(Self { listener, address, gate: Arc::new(Gate { node, token }) })
    }

    /// The address to open by hand.
    pub fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// The token to sign in with by hand.
    pub fn token(&self) -> &str {
        &self.gate.token
    }

    /// Opens a browser that signs in by itself. The file is deleted when the returned path is dropped.
    pub fn open_browser(&self) -> io::Result<TempPath> {
        let mut file = self.form()?;
        file.flush()?;
        let path = file.into_temp_path();
        open::that_detached(&path)?;
        Ok(path)
    }

    /// Writes a page that sends the token. Only this user can read it.
    fn form(&self) -> io::Result<NamedTempFile> {
        let mut file = tempfile::Builder::new().prefix("kvs-ui-").suffix(".html").tempfile()?;
        let (url, token) = (self.url(), self.token());
        writeln!(
            file,
            "<!doctype html><title>KVS</title>\
             <form method=\"post\" action=\"{url}sign-in\"><input type=\"hidden\" name=\"token\" value=\"{token}\">\
             <button>Open the console</button></form><script>document.forms[0].submit()</script>"
        )?;
        Ok(file)
    }

    /// Serves until the task is dropped.
    pub async fn serve(self) -> io::Result<()> {
        let router = Router::new().fallback(answer).with_state(self.gate);
        axum::serve(self.listener, router).await
    }
}

async fn answer(State(gate): State<Arc<Gate>>, request: Request) -> Response<Body> {
    let result = match request.uri().path() {
        // The page finds its files by relative paths.
        "/" | "/console" => return (StatusCode::FOUND, [(LOCATION, "/console/")]).into_response(),
        SIGN_IN if request.method() == Method::POST => gate.sign_in(request).await,
        _ => gate.forward(request).await,
    };
    result.unwrap_or_else(|error| problem(StatusCode::BAD_GATEWAY, BAD_GATEWAY, &error.to_string()))
}

type Answer = Result<Response<Body>, Box<dyn std::error::Error + Send + Sync>>;

impl Gate {
    /// Gives the token to the console, which keeps it until its tab is closed.
    async fn sign_in(&self, request: Request) -> Answer {
        let body = axum::body::to_bytes(request.into_body(), MAX_BODY).await?;
        if !self.is_token(body.strip_prefix(b"token=").unwrap_or_default()) {
            let kind = ErrorCode::TokenSignature.kind();
            return Ok(problem(StatusCode::UNAUTHORIZED, kind, "run `kvs ui` again"));
        }
        let nonce = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 16]>());
        let token = &self.token;
        let page = format!(
            "<!doctype html><title>KVS</title><script nonce=\"{nonce}\">\
             sessionStorage.setItem(\"kvs-token\", \"{token}\"); location.replace(\"console/\")</script>\n"
        );
        let policy =
            format!("default-src 'none'; script-src 'nonce-{nonce}'; frame-ancestors 'none'");
        let headers = [(CONTENT_TYPE, "text/html; charset=utf-8"), (CACHE_CONTROL, "no-store")];
        Ok((headers, [(CONTENT_SECURITY_POLICY, policy)], page).into_response())
    }

    /// Passes a request on to the node. Only the files of the console are for everyone on this machine.
    async fn forward(&self, request: Request) -> Answer {
        let (parts, body) = request.into_parts();
        let path = parts.uri.path();
        let is_of_console = path.starts_with("/console/");
        let is_signed_in = bearer(&parts.headers).is_some_and(|token| self.is_token(token));
        if !is_of_console && !is_signed_in {
            let advice = "sign in with the token that `kvs ui` has printed";
            let kind = ErrorCode::CredentialsMissing.kind();
            return Ok(problem(StatusCode::UNAUTHORIZED, kind, advice));
        }
        let mut url = self.node.base.clone();
        url.set_path(&format!("{}{}", url.path(), path.trim_start_matches('/')));
        url.set_query(parts.uri.query());
        let mut headers = parts.headers;
        for name in NOT_FORWARDED {
            headers.remove(name);
        }
        if let Some(value) = self.node.authorization.as_ref().filter(|_| is_signed_in) {
            headers.insert(AUTHORIZATION, value.clone());
        }
        let body = axum::body::to_bytes(body, MAX_BODY).await?;
        let request = self.node.http.request(parts.method, url).headers(headers).body(body);
        let response = self.node.http.execute(request.build()?).await;
        let response: Response<reqwest::Body> = response.map_err(|error| explain(&error))?.into();
        let (mut parts, body) = response.into_parts();
        for name in [CONNECTION, TRANSFER_ENCODING] {
            parts.headers.remove(name);
        }
        parts.headers.insert(SERVER, HeaderValue::try_from(&self.node.server)?);
        Ok(Response::from_parts(parts, Body::new(body)))
    }

    /// Compares hashes, so that the time tells nothing about the token.
    fn is_token(&self, given: &[u8]) -> bool {
        blake3::hash(given) == blake3::hash(self.token.as_bytes())
    }
}

fn explain(error: &ClientError) -> String {
    match error.tls_fault() {
        Some(fault) => format!("{error}; {}", fault.remedy("--ca or KVS_CA")),
        None => with_root_cause(error),
    }
}

fn bearer(headers: &HeaderMap) -> Option<&[u8]> {
    headers.get(AUTHORIZATION)?.as_bytes().strip_prefix(b"Bearer ")
}

/// An error as nodes answer it, which the console understands.
fn problem(status: StatusCode, kind: &str, detail: &str) -> Response<Body> {
    let detail = detail.replace(['"', '\\'], "'");
    let text = format!(
        "{{\"type\":\"{kind}\",\"title\":\"This request was not passed on\",\"status\":{},\
         \"detail\":\"{detail}\"}}",
        status.as_u16()
    );
    (status, [(CONTENT_TYPE, PROBLEM_CONTENT_TYPE)], text).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> Node {
        Node {
            base: "http://127.0.0.1:1/".parse().unwrap(),
            http: reqwest::Client::new().into(),
            authorization: Some(HeaderValue::from_static("Bearer secret")),
            server: "db1".to_owned(),
        }
    }

    /// Otherwise the page would not find its files.
    #[tokio::test]
    async fn the_address_to_open_by_hand_leads_to_the_console() {
        let console = Console::bind(0, node()).await.unwrap();
        let request = Request::get(console.url()).body(Body::empty()).unwrap();
        let response = answer(State(console.gate), request).await;
        assert_eq!(response.status(), StatusCode::FOUND);
        assert_eq!(response.headers()[LOCATION], "/console/");
    }

    #[tokio::test]
    async fn debug_output_has_no_credentials() {
        let node = node();
        assert!(!format!("{node:?}").contains("secret"));
        let console = Console::bind(0, node).await.unwrap();
        let text = format!("{console:?}");
        assert!(text.contains("db1") && !text.contains("secret"), "{text}");
        assert!(!text.contains(console.token()), "{text}");
        assert!(console.gate.node.authorization.as_ref().is_some_and(HeaderValue::is_sensitive));
    }
}
