//! Clients of the measured servers.

use std::net::SocketAddr;

use bytes::Bytes;
pub use kvs_load::Session;
use kvs_load::Target;
use serde::{Deserialize, Serialize};

mod error;
mod gateway;
mod grpc;
mod http;
mod kvs;
mod nats;
mod redis;

pub use error::TargetError;
pub use http::HttpConnection;
pub use kvs::KvsSession;

use gateway::GatewaySession;
use grpc::GrpcSession;
use nats::NatsSession;
use redis::RedisSession;

/// A server and its protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protocol {
    /// KVS over HTTP/1.1.
    Kvs,
    /// KVS over HTTP/1.1 with a token, on a node with authentication and the tamper-evident log.
    KvsGuarded,
    /// Another build of KVS over HTTP/1.1.
    KvsBaseline,
    /// The bare axum handler over HTTP/1.1.
    Bare,
    /// etcd over gRPC.
    EtcdGrpc,
    /// etcd over its JSON gateway.
    EtcdGateway,
    /// Redis over RESP.
    Redis,
    /// NATS `JetStream` key-value buckets over the NATS protocol.
    Nats,
}

impl Protocol {
    /// Name in tables, plots and results.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kvs => "KVS",
            Self::KvsGuarded => "KVS, guarded",
            Self::KvsBaseline => "KVS, baseline",
            Self::Bare => "bare axum handler",
            Self::EtcdGrpc => "etcd, gRPC",
            Self::EtcdGateway => "etcd, JSON gateway",
            Self::Redis => "Redis",
            Self::Nats => "NATS KV",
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
    /// Number of nodes that each write to KVS waits for, if it is not the default.
    pub acks: Option<u16>,
}

impl Endpoint {
    /// Opens a connection.
    pub async fn connect(self) -> Result<AnySession, TargetError> {
        let address = self.address;
        Ok(match self.protocol {
            Protocol::Kvs | Protocol::KvsGuarded | Protocol::KvsBaseline | Protocol::Bare => {
                let session = KvsSession::connect(address).await?;
                AnySession::Kvs(session.with_token(self.token).with_acks(self.acks))
            }
            Protocol::EtcdGrpc => AnySession::Grpc(GrpcSession::connect(address).await?),
            Protocol::EtcdGateway => {
                AnySession::Gateway(GatewaySession(HttpConnection::connect(address).await?))
            }
            Protocol::Redis => AnySession::Redis(RedisSession::connect(address).await?),
            Protocol::Nats => AnySession::Nats(NatsSession::connect(address).await?),
        })
    }

    /// Fails unless the server is ready; creates what the benchmark requires there.
    pub async fn prepare(self) -> Result<(), TargetError> {
        match self.protocol {
            Protocol::Kvs | Protocol::KvsGuarded | Protocol::KvsBaseline | Protocol::Bare => {
                KvsSession::connect(self.address).await?.ready().await
            }
            Protocol::Nats => NatsSession::create_bucket(self.address).await,
            Protocol::EtcdGrpc | Protocol::EtcdGateway | Protocol::Redis => {
                let probe = Bytes::from_static(br#"{"v":""}"#);
                self.connect().await?.put("bench/probe", &probe).await
            }
        }
    }
}

/// A connection to any of the servers.
#[derive(Debug)]
pub enum AnySession {
    /// To KVS or to the bare handler.
    Kvs(KvsSession),
    /// To etcd's gateway.
    Gateway(GatewaySession),
    /// To etcd.
    Grpc(GrpcSession),
    /// To Redis.
    Redis(RedisSession),
    /// To NATS.
    Nats(NatsSession),
}

impl Target for Endpoint {
    type Session = AnySession;

    fn name(&self) -> &'static str {
        self.protocol.name()
    }

    async fn connect(&self, _number: usize) -> Result<AnySession, TargetError> {
        Self::connect(*self).await
    }

    fn was_answered(error: &TargetError) -> bool {
        error.was_answered()
    }
}

impl Session for AnySession {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        match self {
            Self::Kvs(session) => session.put(key, value).await,
            Self::Gateway(session) => session.put(key, value).await,
            Self::Grpc(session) => session.put(key, value).await,
            Self::Redis(session) => session.put(key, value).await,
            Self::Nats(session) => session.put(key, value).await,
        }
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        match self {
            Self::Kvs(session) => session.get(key).await,
            Self::Gateway(session) => session.get(key).await,
            Self::Grpc(session) => session.get(key).await,
            Self::Redis(session) => session.get(key).await,
            Self::Nats(session) => session.get(key).await,
        }
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        match self {
            Self::Kvs(session) => session.put_all(items).await,
            Self::Gateway(session) => session.put_all(items).await,
            Self::Grpc(session) => session.put_all(items).await,
            Self::Redis(session) => session.put_all(items).await,
            Self::Nats(session) => session.put_all(items).await,
        }
    }
}

#[cfg(test)]
mod tests;
