use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use hyper::Method;
use serde_json::{Value, json};

use super::{
    Connection, Endpoint, HttpConnection, TargetError,
    http::{Response, refused},
};

/// The most operations that Consul 1.7 accepts in a transaction.
const PER_TRANSACTION: usize = 64;

/// A connection to the key-value API of Consul.
#[derive(Debug)]
pub struct ConsulConnection {
    connection: HttpConnection,
    suffix: &'static str,
}

impl Connection for ConsulConnection {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        self.connection.succeed(Method::PUT, &self.path(key), value.clone()).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        self.connection.succeed(Method::GET, &self.path(key), Bytes::new()).await.map(drop)
    }

    /// Uses transactions, which KVS does not serve.
    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        for part in items.chunks(PER_TRANSACTION) {
            let operations = part.iter().map(|(key, value)| {
                json!({"KV": {"Verb": "set", "Key": key, "Value": STANDARD.encode(value)}})
            });
            let body = operations.collect::<Value>().to_string();
            self.connection.succeed(Method::PUT, "/v1/txn", body.into()).await?;
        }
        Ok(())
    }
}

impl ConsulConnection {
    pub async fn connect(endpoint: Endpoint) -> Result<Self, TargetError> {
        Ok(Self { connection: HttpConnection::to(endpoint).await?, suffix: endpoint.suffix })
    }

    /// Reads a key and returns the whole response, with its headers.
    pub async fn read(&mut self, key: &str) -> Result<Response, TargetError> {
        self.connection.send(Method::GET, &self.path(key), Bytes::new()).await
    }

    /// The path of a blocking query that waits for the next change of a key.
    pub async fn blocking_query(&mut self, key: &str) -> Result<String, TargetError> {
        let response = self.read(key).await?;
        let index = response.headers().get("x-consul-index").and_then(|index| index.to_str().ok());
        let index = index.ok_or_else(|| refused(response.status(), response.body()))?;
        Ok(format!("{}?index={index}", self.path(key)))
    }

    fn path(&self, key: &str) -> String {
        format!("/v1/kv/{key}{}", self.suffix)
    }
}
