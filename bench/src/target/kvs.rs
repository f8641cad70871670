use bytes::Bytes;
use hyper::{Method, header::HeaderValue};
use serde::Deserialize;

use super::{
    Connection, Endpoint, HttpConnection, TargetError,
    http::{KVS_SESSION, Response, refused},
};

/// A connection to KVS, or to a handler with the same routes.
#[derive(Debug)]
pub struct KvsConnection {
    connection: HttpConnection,
    suffix: &'static str,
}

#[derive(Deserialize)]
struct BatchAnswer {
    items: Vec<BatchItem>,
}

#[derive(Deserialize)]
struct BatchItem {
    status: u16,
}

impl Connection for KvsConnection {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        self.connection.succeed(Method::PUT, &self.path(key), value.clone()).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        self.connection.succeed(Method::GET, &self.path(key), Bytes::new()).await.map(drop)
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        let body = self.connection.succeed(Method::POST, "/kv/_batch", batch_body(items)).await?;
        let answer: BatchAnswer = serde_json::from_slice(&body)?;
        let succeeded = answer.items.iter().filter(|item| item.status / 100 == 2).count();
        if succeeded == items.len() {
            return Ok(());
        }
        Err(TargetError::Partial { sent: items.len(), succeeded })
    }
}

impl KvsConnection {
    pub async fn connect(endpoint: Endpoint) -> Result<Self, TargetError> {
        Ok(Self { connection: HttpConnection::to(endpoint).await?, suffix: endpoint.suffix })
    }

    /// Sends this `Kvs-Session` with every request, so that the node waits for what the client has seen.
    pub fn set_session(&mut self, session: HeaderValue) {
        self.connection.set_session(session);
    }

    /// Writes a value and returns the response's `Kvs-Session`.
    pub async fn put_in_session(
        &mut self,
        key: &str,
        value: Bytes,
    ) -> Result<HeaderValue, TargetError> {
        let response = self.connection.send(Method::PUT, &self.path(key), value).await?;
        let session = response.headers().get(KVS_SESSION).cloned();
        let session = session.filter(|_| response.status().is_success());
        session.ok_or_else(|| refused(response.status(), response.body()))
    }

    fn path(&self, key: &str) -> String {
        format!("/kv/{key}{}", self.suffix)
    }

    /// Fails unless the node is ready.
    pub async fn ready(&mut self) -> Result<(), TargetError> {
        self.connection.succeed(Method::GET, "/readyz", Bytes::new()).await.map(drop)
    }

    /// Reads a key and returns the whole response, with its headers.
    pub async fn read(&mut self, key: &str) -> Result<Response, TargetError> {
        self.connection.send(Method::GET, &self.path(key), Bytes::new()).await
    }
}

/// Values are JSON already and keys of a workload need no escaping.
fn batch_body(items: &[(String, Bytes)]) -> Bytes {
    let mut body = Vec::with_capacity(items.iter().map(|(_, value)| value.len() + 64).sum());
    body.extend_from_slice(br#"{"items":["#);
    for (place, (key, value)) in items.iter().enumerate() {
        let comma = if place == 0 { "" } else { "," };
        body.extend_from_slice(format!(r#"{comma}{{"op":"put","key":"{key}","value":"#).as_bytes());
        body.extend_from_slice(value);
        body.push(b'}');
    }
    body.extend_from_slice(b"]}");
    body.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_json_with_the_values_as_they_are() {
        let value = Bytes::from_static(br#"{"v":"x"}"#);
        let body = batch_body(&[("a/b".into(), value.clone()), ("c".into(), value)]);
        let parsed: serde_json::Value = serde_json::from_slice(&body).expect("it is JSON");
        let put = |key| serde_json::json!({"op": "put", "key": key, "value": {"v": "x"}});
        assert_eq!(parsed, serde_json::json!({"items": [put("a/b"), put("c")]}));
    }
}
