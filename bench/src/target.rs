//! Clients of the measured servers.

use std::net::SocketAddr;

use bytes::Bytes;
pub use kvs_load::Connection;
use kvs_load::Target;

mod consul;
mod error;
mod gateway;
mod grpc;
mod http;
mod kvs;
mod layout;
mod nats;
mod redis;
#[cfg(test)]
pub mod stub;

pub use consul::ConsulConnection;
pub use error::TargetError;
pub use grpc::GrpcConnection;
pub use http::{HttpConnection, KVS_SESSION, refused};
pub use kvs::KvsConnection;
pub use layout::{GROUP, Layout};

use gateway::GatewayConnection;
use nats::NatsConnection;
use redis::RedisConnection;

/// The protocol of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// KVS over HTTP/1.1.
    Kvs,
    /// KVS over HTTP/1.1 and TLS.
    KvsTls,
    /// etcd over gRPC.
    EtcdGrpc,
    /// etcd over its JSON gateway.
    EtcdGateway,
    /// The key-value API of Consul over HTTP/1.1, which KVS also serves.
    Consul,
    /// Redis over RESP.
    Redis,
    /// NATS `JetStream` key-value buckets over the NATS protocol.
    Nats,
}

impl Protocol {
    /// Name in messages and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kvs => "KVS",
            Self::KvsTls => "KVS, TLS",
            Self::EtcdGrpc => "etcd",
            Self::EtcdGateway => "etcd, JSON gateway",
            Self::Consul => "Consul",
            Self::Redis => "Redis",
            Self::Nats => "NATS",
        }
    }

    /// The requests that read and write a single key, as the page describes them.
    pub fn requests(self) -> &'static str {
        match self {
            Self::Kvs => "`GET` and `PUT` of `/kv/KEY` over HTTP/1.1",
            Self::KvsTls => "`GET` and `PUT` of `/kv/KEY` over HTTP/1.1 and TLS 1.3",
            Self::EtcdGrpc => "`Range` (linearizable, the default) and `Put` over gRPC",
            Self::EtcdGateway => "`/v3/kv/range` and `/v3/kv/put` over HTTP/1.1",
            Self::Consul => "`GET` (default consistency) and `PUT` of `/v1/kv/KEY` over HTTP/1.1",
            Self::Redis => "`GET` and `SET`",
            Self::Nats => "`get` and `put` of its Rust client",
        }
    }
}

/// Address and protocol of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Endpoint {
    pub protocol: Protocol,
    pub address: SocketAddr,
    /// Token of all requests. Leaked: there is only one per measured node.
    pub token: Option<&'static str>,
    /// What follows the key in the URLs of KVS and Consul, such as `?acks=2` or `/_tree`.
    pub suffix: &'static str,
    /// How the connections of [`Endpoint::connect`] translate keys.
    pub layout: Layout,
}

impl Endpoint {
    /// An endpoint without a token, whose requests use keys as they are.
    pub fn new(protocol: Protocol, address: SocketAddr) -> Self {
        Self { protocol, address, token: None, suffix: "", layout: Layout::Plain }
    }

    /// Opens a connection.
    pub async fn connect(self) -> Result<AnyConnection, TargetError> {
        let address = self.address;
        let client = match self.protocol {
            Protocol::Kvs | Protocol::KvsTls => Client::Kvs(KvsConnection::connect(self).await?),
            Protocol::EtcdGrpc => Client::Grpc(GrpcConnection::connect(self).await?),
            Protocol::EtcdGateway => {
                Client::Gateway(GatewayConnection(HttpConnection::connect(address).await?))
            }
            Protocol::Consul => Client::Consul(ConsulConnection::connect(self).await?),
            Protocol::Redis => Client::Redis(RedisConnection::connect(address).await?),
            Protocol::Nats => Client::Nats(NatsConnection::connect(address).await?),
        };
        Ok(AnyConnection { client, layout: self.layout })
    }

    /// Fails unless the server is ready; creates what the benchmark requires there.
    pub async fn prepare(self) -> Result<(), TargetError> {
        match self.protocol {
            Protocol::Kvs | Protocol::KvsTls => KvsConnection::connect(self).await?.ready().await,
            Protocol::Nats => NatsConnection::create_bucket(self.address).await,
            Protocol::EtcdGrpc | Protocol::EtcdGateway | Protocol::Consul | Protocol::Redis => {
                let probe = Bytes::from_static(br#"{"v":""}"#);
                self.connect().await?.put("bench/probe", &probe).await
            }
        }
    }
}

/// A connection to any of the servers.
#[derive(Debug)]
pub struct AnyConnection {
    client: Client,
    layout: Layout,
}

#[derive(Debug)]
enum Client {
    /// To KVS or to the bare handler.
    Kvs(KvsConnection),
    /// To etcd's gateway.
    Gateway(GatewayConnection),
    /// To etcd.
    Grpc(GrpcConnection),
    /// To Consul, or to the same API of KVS.
    Consul(ConsulConnection),
    /// To Redis.
    Redis(RedisConnection),
    /// To NATS.
    Nats(NatsConnection),
}

impl Target for Endpoint {
    type Connection = AnyConnection;

    fn name(&self) -> &'static str {
        self.protocol.name()
    }

    async fn connect(&self, _number: usize) -> Result<AnyConnection, TargetError> {
        Self::connect(*self).await
    }

    fn was_answered(error: &TargetError) -> bool {
        error.was_answered()
    }
}

impl Connection for AnyConnection {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        self.client.put(&self.layout.key(key), value).await
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        self.client.get(&self.layout.key(key)).await
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        // Measured batches are not copied, since the load generator shares the machine.
        if self.layout == Layout::Plain {
            return self.client.put_all(items).await;
        }
        let items = items.iter().map(|(key, value)| (self.layout.key(key).into(), value.clone()));
        self.client.put_all(&items.collect::<Vec<_>>()).await
    }
}

impl Connection for Client {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        match self {
            Self::Kvs(connection) => connection.put(key, value).await,
            Self::Gateway(connection) => connection.put(key, value).await,
            Self::Grpc(connection) => connection.put(key, value).await,
            Self::Consul(connection) => connection.put(key, value).await,
            Self::Redis(connection) => connection.put(key, value).await,
            Self::Nats(connection) => connection.put(key, value).await,
        }
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        match self {
            Self::Kvs(connection) => connection.get(key).await,
            Self::Gateway(connection) => connection.get(key).await,
            Self::Grpc(connection) => connection.get(key).await,
            Self::Consul(connection) => connection.get(key).await,
            Self::Redis(connection) => connection.get(key).await,
            Self::Nats(connection) => connection.get(key).await,
        }
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        match self {
            Self::Kvs(connection) => connection.put_all(items).await,
            Self::Gateway(connection) => connection.put_all(items).await,
            Self::Grpc(connection) => connection.put_all(items).await,
            Self::Consul(connection) => connection.put_all(items).await,
            Self::Redis(connection) => connection.put_all(items).await,
            Self::Nats(connection) => connection.put_all(items).await,
        }
    }
}

#[cfg(test)]
mod tests;
