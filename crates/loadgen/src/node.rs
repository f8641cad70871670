//! A node as a target, through the Rust client.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::future::LocalBoxFuture;
use kvs_client::{BatchItem, BatchOutcome, Client, ClientError, ListOptions, PageOptions, Value};
use serde_json::value::RawValue;

use crate::workload::{Workload, key_name};
use crate::{Connection, Figures, Load, LoadError, Target, fill, run};

/// Keys that one request deletes.
const BATCH: usize = 500;

/// Writes all keys with `client`, and then runs the load.
///
/// The future is boxed so that it is compiled here: `make run` optimizes this crate, but not the command line.
pub fn measure(
    load: &Load<Node>,
    client: Client,
) -> LocalBoxFuture<'_, Result<Figures, LoadError<ClientError>>> {
    Box::pin(async move {
        let node = Node { clients: [client].into(), prefix: load.target.prefix.clone() };
        fill(node, &load.workload, 0..load.workload.keys).await?;
        run(load).await
    })
}

#[derive(Clone, Debug)]
pub struct Node {
    /// One for each connection.
    pub clients: Arc<[Client]>,
    pub prefix: String,
}

impl Target for Node {
    type Connection = NodeConnection;

    fn name(&self) -> &'static str {
        "the node"
    }

    /// Sends a request, since clients do not connect before. The run then ends if the node is gone.
    async fn connect(&self, number: usize) -> Result<NodeConnection, ClientError> {
        let client = self.clients[number % self.clients.len()].clone();
        has_keys(&client, &self.prefix).await?;
        Ok(NodeConnection(client))
    }

    fn was_answered(error: &ClientError) -> bool {
        error.problem().is_some()
    }
}

#[derive(Debug)]
pub struct NodeConnection(Client);

impl Connection for NodeConnection {
    type Error = ClientError;

    async fn put(&mut self, key: &str, value: &Bytes) -> Result<(), ClientError> {
        self.0.put(key, json(value)?).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<(), ClientError> {
        self.0.get_raw(key).await.map(drop)
    }

    async fn put_all(&mut self, items: &[(String, Bytes)]) -> Result<(), ClientError> {
        let put = |(key, value): &(String, Bytes)| Ok(BatchItem::put(key, json(value)?));
        batch(&self.0, items.iter().map(put).collect::<Result<_, ClientError>>()?).await
    }
}

fn json(value: &Bytes) -> Result<Value, ClientError> {
    let text: Result<&RawValue, _> = serde_json::from_slice(value);
    text.and_then(Value::json).map_err(ClientError::Body)
}

/// Fails with the first item that failed, except for keys that do not exist.
async fn batch(client: &Client, items: Vec<BatchItem>) -> Result<(), ClientError> {
    for result in client.batch(items).await? {
        match result.outcome {
            BatchOutcome::Failed { problem } if problem.status != 404 => {
                return Err(ClientError::Problem(Box::new(problem)));
            }
            _ => {}
        }
    }
    Ok(())
}

pub async fn has_keys(client: &Client, prefix: &str) -> Result<bool, ClientError> {
    let page = PageOptions { limit: Some(1), after: None };
    let mut keys = client.ls_all(prefix, ListOptions { page, metadata: false });
    Ok(keys.try_next().await?.is_some())
}

pub async fn delete_keys(client: &Client, workload: &Workload) -> Result<(), ClientError> {
    for first in (0..workload.keys).step_by(BATCH) {
        let numbers = first..workload.keys.min(first + BATCH as u64);
        let delete = |number| BatchItem::delete(key_name(&workload.prefix, number));
        batch(client, numbers.map(delete).collect()).await?;
    }
    Ok(())
}
