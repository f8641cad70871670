//! A node of KVS that is an edge.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Result, ensure};
use hyper::Method;
use kvs_edge::status::EdgeStatus;
use tokio::time::sleep;

use super::{Values, pushed_prefix};
use crate::{
    cli::Options,
    server::{Server, TIMEOUT, retry},
    target::{Endpoint, KvsConnection},
};

#[derive(Debug)]
pub struct RealEdge {
    pub node: Server,
}

impl RealEdge {
    /// Starts an edge that reaches its hub at `address`, and waits until it has pulled `prefix`.
    pub async fn join(
        options: &Options,
        hub: &Server,
        address: SocketAddr,
        prefix: &str,
    ) -> Result<Self> {
        let node = Server::start(hub.product, options).await?;
        let name = format!("real-{}", node.endpoint().address.port());
        let (pushed, url) = (pushed_prefix(&name), format!("http://{address}"));
        let invite = ["edge", "invite", &name, "--pull", prefix, "--push", &pushed, "--hub", &url];
        node.join_hub(&hub.command(&invite).await?).await?;
        Ok(Self { node })
    }

    /// Waits until its status has no error, which it has from its start until all is compared.
    pub async fn wait_until_caught_up(&self) -> Result<()> {
        retry("an edge catches up", TIMEOUT, async || {
            // Frequent requests would take processor time from the hub.
            sleep(Duration::from_millis(50)).await;
            let status = self.node.request(Method::GET, "/api/edge").await?;
            let EdgeStatus { error, .. } = serde_json::from_slice(&status)?;
            ensure!(error.is_none(), error.unwrap_or_default());
            Ok(())
        })
        .await
    }

    /// Fails unless it serves these values.
    pub async fn verify(&self, values: &Values) -> Result<()> {
        let raw = Endpoint { suffix: "?raw", ..self.node.endpoint() };
        let mut connection = KvsConnection::connect(raw).await?;
        for (key, value) in values {
            ensure!(connection.read(key).await?.body() == value, "an edge differs in {key}");
        }
        Ok(())
    }
}
