//! Sends HTTP requests to S3 and to the service that issues credentials. Only addresses from the settings or the
//! environment are allowed. Timeouts restart whenever data is transferred.

use std::fmt;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use kvs_client::transport::{self, Proxies, TlsFault, Trust};
use kvs_system::text;
use object_store::client::{
    ClientOptions, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest,
    HttpRequestBody, HttpResponse, HttpResponseBody, HttpService,
};
use reqwest::Url;
use thiserror::Error;
use tokio::sync::Notify;

use super::s3_error;

/// Limit for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Limit for the response to a request without a body.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Limit for a pause of an upload, and for S3 to process it. To join the parts may take minutes
/// (<https://docs.aws.amazon.com/AmazonS3/latest/API/API_CompleteMultipartUpload.html>).
const UPLOAD_TIMEOUT: Duration = Duration::from_mins(5);

/// Origins that requests may be sent to, such as `https://s3.eu-central-1.amazonaws.com`.
#[derive(Clone, Debug)]
pub(super) struct AllowedOrigins(Arc<[String]>);

impl AllowedOrigins {
    pub(super) fn of<'a>(urls: impl IntoIterator<Item = &'a str>) -> Self {
        Self(urls.into_iter().filter_map(|url| Some(origin(&url.parse().ok()?))).collect())
    }
}

fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

/// Creates clients that only send requests to these origins.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    origins: AllowedOrigins,
    /// The error says why `AWS_CA_BUNDLE` cannot be used. That matters only to servers that the system does not trust.
    trust: Result<Trust, String>,
}

impl Connector {
    /// The authorities in `bundle` are trusted beside those of the system, since credentials may come from a public service.
    pub(super) fn new(origins: AllowedOrigins, bundle: Option<&Path>) -> Self {
        Self { origins, trust: bundle.map_or_else(|| Ok(Trust::default()), read_bundle) }
    }

    /// A fault of TLS needs a person, so `object_store` does not repeat the request.
    fn explain(&self, error: reqwest::Error) -> HttpError {
        let Some(fault) = TlsFault::of(&error) else { return broken(error) };
        let mut remedy = fault.remedy("AWS_CA_BUNDLE, or on Kubernetes in spec.caConfigMap");
        if let Err(reason) = &self.trust {
            remedy.extend(["; ", reason]);
        }
        unsendable(TransportError::Tls { fault, remedy })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let builder = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .user_agent(concat!("kvs/", env!("CARGO_PKG_VERSION")));
        let tls = self.trust.clone().unwrap_or_default().into();
        let client = transport::Transport::new(builder, &tls, Proxies::default());
        let failed = |error| object_store::Error::Generic { store: "S3", source: Box::new(error) };
        Ok(HttpClient::new(Transport { client: client.map_err(failed)?, connector: self.clone() }))
    }
}

fn read_bundle(path: &Path) -> Result<Trust, String> {
    let unusable = |fault: String| format!("the file {} in AWS_CA_BUNDLE {fault}", path.display());
    let bytes =
        std::fs::read(path).map_err(|error| unusable(format!("cannot be read: {error}")))?;
    let trust = Trust::from_pem(&text::pem(&bytes)).map_err(|error| unusable(error.to_string()))?;
    Ok(trust.with_system())
}

struct Transport {
    client: transport::Transport,
    connector: Connector,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Transport({:?})", self.connector.origins)
    }
}

/// Why a request got no response.
#[derive(Debug, Error)]
pub(super) enum TransportError {
    #[error("{0} is named neither by the settings nor by the environment")]
    NotNamed(String),
    #[error("nothing was sent or received for {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{fault}; {remedy}")]
    Tls { fault: TlsFault, remedy: String },
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (parts, body) = request.into_parts();
        let url: Url = parts.uri.to_string().parse().map_err(unsendable)?;
        if !self.connector.origins.0.contains(&origin(&url)) {
            return Err(unsendable(TransportError::NotNamed(origin(&url))));
        }
        let timeout = if body.content_length() > 0 { UPLOAD_TIMEOUT } else { TIMEOUT };
        let sent = Arc::new(Notify::new());
        let mut request = reqwest::Request::new(parts.method.clone(), url);
        *request.headers_mut() = parts.headers;
        *request.body_mut() = Some(observed(body, sent.clone()));
        let idle = || tokio::time::sleep(timeout);
        let response = unless_idle(idle, &sent, self.client.send(request)).await;
        let response = response.ok_or_else(|| timed_out(timeout))?;
        let response = response.map_err(|error| self.connector.explain(error))?;
        let response: http::Response<reqwest::Body> = response.into();
        let (head, body) = response.into_parts();
        let response = HttpResponse::from_parts(head, bounded(body, timeout));
        s3_error::check(&parts.method, response).await
    }
}

/// A request body that notifies `sent` of each piece.
fn observed(body: HttpRequestBody, sent: Arc<Notify>) -> reqwest::Body {
    match body.as_bytes() {
        Some(bytes) => bytes.clone().into(),
        None => reqwest::Body::wrap_stream(
            body.into_data_stream().inspect(move |_piece| sent.notify_one()),
        ),
    }
}

/// Waits for a response. Gives up when `idle` ends, which restarts with each piece that is sent.
async fn unless_idle<T, F: Future<Output = ()>>(
    idle: impl Fn() -> F,
    sent: &Notify,
    response: impl Future<Output = T>,
) -> Option<T> {
    let mut response = pin!(response);
    loop {
        tokio::select! {
            biased;
            response = &mut response => return Some(response),
            () = sent.notified() => {}
            () = idle() => return None,
        }
    }
}

/// A response body whose pieces must each arrive within `timeout`.
fn bounded(body: reqwest::Body, timeout: Duration) -> HttpResponseBody {
    let pieces = stream::unfold(Some(body), move |body| async move {
        let mut body = body?;
        match tokio::time::timeout(timeout, body.frame()).await {
            Ok(Some(Ok(frame))) => Some((Ok(frame), Some(body))),
            Ok(Some(Err(error))) => Some((Err(broken(error)), None)),
            Ok(None) => None,
            Err(_elapsed) => Some((Err(timed_out(timeout)), None)),
        }
    });
    HttpResponseBody::new(StreamBody::new(pieces))
}

fn timed_out(timeout: Duration) -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, TransportError::Timeout(timeout))
}

/// An error before the request was sent. `object_store` does not repeat it.
fn unsendable(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

/// An error of the connection. All requests here may be sent twice, so the kind is one that `object_store` always
/// repeats.
fn broken(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() { HttpErrorKind::Connect } else { HttpErrorKind::Request };
    HttpError::new(kind, error.without_url())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use tokio::task::yield_now;

    use super::*;

    #[tokio::test]
    async fn an_upload_may_take_any_time_while_it_makes_progress() {
        let (sent, waits) = (Notify::new(), Cell::new(0));
        // This timeout never ends, but counts how often it was restarted.
        let idle = || {
            waits.set(waits.get() + 1);
            pending()
        };
        let slowly = async {
            for _ in 0..100 {
                sent.notify_one();
                yield_now().await;
            }
            "stored"
        };
        assert_eq!(unless_idle(idle, &sent, slowly).await, Some("stored"));
        assert_eq!(waits.get(), 101, "one at the beginning, too");
    }

    #[tokio::test]
    async fn a_stalled_upload_is_aborted() {
        let sent = Notify::new();
        sent.notify_one();
        assert_eq!(unless_idle(|| ready(()), &sent, pending::<()>()).await, None);
    }

    #[tokio::test]
    async fn requests_to_other_addresses_are_not_sent() {
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        other.set_nonblocking(true).unwrap();
        let url = format!("http://{}/latest", other.local_addr().unwrap());
        let origins = AllowedOrigins::of(["http://127.0.0.1:1", "https://127.0.0.1"]);
        let connector = Connector::new(origins, None);
        let client = connector.connect(&ClientOptions::new()).unwrap();
        let request = http::Request::get(url).body(HttpRequestBody::empty()).unwrap();
        let error = client.execute(request).await.unwrap_err();
        assert!(error.to_string().contains("is named neither by"), "{error}");
        assert_eq!(other.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    }
}
