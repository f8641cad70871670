//! An upper bound for reads over HTTP: an axum handler that returns the same bytes for every key. The
//! difference from KVS is the cost of everything except HTTP.

use std::sync::Arc;

use anyhow::Result;
use axum::{
    Router,
    extract::{Path, State},
    http::{HeaderMap, HeaderName, HeaderValue},
    response::IntoResponse,
    routing::get,
    serve::ListenerExt,
};
use bytes::Bytes;
use hyper::header::{CONNECTION, CONTENT_LENGTH, DATE, TRANSFER_ENCODING};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use crate::{
    load::key_name,
    target::{Endpoint, KvsConnection},
};

/// Headers that the HTTP library adds.
const CONNECTION_HEADERS: [HeaderName; 4] = [CONNECTION, CONTENT_LENGTH, DATE, TRANSFER_ENCODING];

#[derive(Serialize, Deserialize)]
struct Recorded {
    headers: Vec<(String, String)>,
    body: String,
}

/// Reads a key from KVS, and returns the whole response as an argument for [`serve`].
pub async fn record(kvs: Endpoint) -> Result<String> {
    let response = KvsConnection::connect(kvs).await?.read(&key_name(0)).await?;
    let headers = response
        .headers()
        .iter()
        .filter(|(name, _)| !CONNECTION_HEADERS.contains(name))
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    let body = String::from_utf8_lossy(response.body()).into_owned();
    Ok(serde_json::to_string(&Recorded { headers: headers.collect(), body })?)
}

/// Returns a recorded response for every key until the process ends.
pub async fn serve(port: u16, response: &str) -> Result<()> {
    let recorded: Recorded = serde_json::from_str(response)?;
    let mut headers = HeaderMap::new();
    for (name, value) in recorded.headers {
        headers.append(HeaderName::try_from(name)?, HeaderValue::try_from(value)?);
    }
    let routes = Router::new()
        .route("/readyz", get(async || "ready"))
        .route("/kv/{*key}", get(respond))
        .with_state(Arc::new((headers, Bytes::from(recorded.body))));
    let listener = TcpListener::bind(("127.0.0.1", port)).await?.tap_io(|stream| {
        stream.set_nodelay(true).ok();
    });
    Ok(axum::serve(listener, routes).await?)
}

/// Extracts the key from the path, as any handler must, and ignores it.
async fn respond(
    Path(_key): Path<String>,
    State(response): State<Arc<(HeaderMap, Bytes)>>,
) -> impl IntoResponse {
    response.as_ref().clone()
}
