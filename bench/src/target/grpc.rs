use std::fmt;

use bytes::Bytes;
use etcd_client::{Client, GetOptions, KvClient, Txn, TxnOp};

use super::{Connection, Endpoint, Layout, TargetError};

/// A connection to etcd over gRPC: one client, one HTTP/2 connection.
pub struct GrpcConnection {
    client: Box<KvClient>,
    reads_lists: bool,
}

impl fmt::Debug for GrpcConnection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("GrpcConnection")
    }
}

impl GrpcConnection {
    pub async fn connect(endpoint: Endpoint) -> Result<Self, TargetError> {
        let client = Client::connect([format!("http://{}", endpoint.address)], None).await?;
        Ok(Self {
            client: Box::new(client.kv_client()),
            reads_lists: endpoint.layout == Layout::Lists,
        })
    }

    /// Reads a key, or all keys below it with [`Layout::Lists`], and returns the number of values.
    pub async fn read(&mut self, key: &str) -> Result<usize, TargetError> {
        let (key, options) = if self.reads_lists {
            (format!("{key}/"), Some(GetOptions::new().with_prefix()))
        } else {
            (key.to_owned(), None)
        };
        Ok(self.client.get(key, options).await?.kvs().len())
    }
}

impl Connection for GrpcConnection {
    type Error = TargetError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), TargetError> {
        self.client.put(key, value.as_ref(), None).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> Result<(), TargetError> {
        if self.read(key).await? == 0 {
            return Err(TargetError::Missing(key.to_owned()));
        }
        Ok(())
    }

    /// A transaction without conditions, of which etcd allows 128 operations by default.
    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), TargetError> {
        let puts: Vec<TxnOp> = items
            .iter()
            .map(|(key, value)| TxnOp::put(key.as_str(), value.as_ref(), None))
            .collect();
        self.client.txn(Txn::new().and_then(puts)).await?;
        Ok(())
    }
}
