//! What only a server of KVS can do.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use hyper::{Method, StatusCode};

use super::{Ports, Product, START_TIMEOUT, Server, TIMEOUT, command, free_ports, retry};
use crate::{
    cli::Options,
    cluster::{Status, Traffic},
    load::PREFIX,
    target::TargetError,
    watchers::Watchers,
};

/// Leaked, so that endpoints can be copied. There are only two for each cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tokens {
    /// For all measured requests.
    pub(super) user: &'static str,
    /// For observing the cluster.
    pub(super) root: &'static str,
}

impl Server {
    /// Starts an empty node that joins this one, and waits until it is ready.
    pub async fn add_node(&self, options: &Options) -> Result<Self> {
        self.add_member(options, &[self.ports]).await
    }

    /// The same for the first node of another site, which has `links` in its options instead of seeds.
    pub async fn add_site(&self, options: &Options) -> Result<Self> {
        self.add_member(options, &[]).await
    }

    pub fn cluster_file(&self) -> PathBuf {
        self.folder.path().join("data/cluster.kvs")
    }

    async fn add_member(&self, options: &Options, seeds: &[Ports]) -> Result<Self> {
        let mut node = Self::spawn(self.product, options, free_ports()?, seeds, None)?;
        node.tokens = self.tokens;
        node.wait_until_ready(TIMEOUT).await?;
        Ok(node)
    }

    /// Makes it an edge, and waits for its first copy.
    pub async fn join_hub(&self, invitation: &str) -> Result<()> {
        const FILE: &str = "invitation.edge";
        fs::write(self.folder.path().join(FILE), invitation)?;
        self.command(&["edge", "join", FILE, self.config_file()?]).await.map(drop)
    }

    pub(super) fn config_file(&self) -> Result<&str> {
        Ok(self.arguments.last().context("the node has no configuration file")?)
    }

    /// Status of the node and its peers.
    pub async fn status(&self) -> Result<Status> {
        Ok(serde_json::from_slice(&self.request(Method::GET, "/cluster").await?)?)
    }

    /// Starts a sync with all peers.
    pub async fn request_sync(&self) -> Result<()> {
        self.request(Method::POST, "/cluster/sync").await.map(drop)
    }

    /// Traffic with its peers since it started.
    pub async fn traffic(&self) -> Result<Traffic> {
        let metrics = self.request(Method::GET, "/metrics").await?;
        Ok(Traffic::of_metrics(&String::from_utf8_lossy(&metrics)))
    }

    /// Opens streams, and waits until the node is idle. Returns `None` if it is the baseline and its
    /// limits refuse so many, as those of earlier releases do. For KVS itself, that is an error.
    pub async fn open_streams(&self, count: u32) -> Result<Option<Watchers>> {
        let streams = match Watchers::streams(self.endpoint(), count).await {
            Err(TargetError::Status {
                status: StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE,
                ..
            }) if self.product == Product::Baseline => None,
            streams => Some(streams?),
        };
        self.wait_for_streams(streams.as_ref().map_or(0, Watchers::count)).await?;
        Ok(streams)
    }

    /// Fails unless all streams are still open, since a node that had dropped them would look fast.
    pub async fn close_streams(&self, streams: Watchers) -> Result<()> {
        self.wait_for_streams(streams.count()).await?;
        drop(streams);
        self.wait_for_streams(0).await
    }

    async fn wait_for_streams(&self, count: u32) -> Result<()> {
        retry(&format!("{count} streams are open"), START_TIMEOUT, async || {
            let open = self.gauge("kvs_streams_open").await?;
            ensure!(open == count, "the node has {open}");
            Ok(())
        })
        .await?;
        self.wait_until_idle().await
    }

    /// Runs a command of its program in its folder, and returns the output. The command uses the
    /// admin socket, unless the arguments name a server.
    pub async fn command(&self, arguments: &[&str]) -> Result<String> {
        let mut command = tokio::process::Command::from(command(&self.program, self.folder.path()));
        let socket = format!("unix:{}", self.folder.path().join("data/admin.sock").display());
        command.args(arguments).env("KVS_SERVER", socket).kill_on_drop(true);
        let output = command.output().await?;
        let message = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "kvs {} failed: {}", arguments[0], message.trim());
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    /// The same over HTTP, with the token of an ordinary client.
    pub async fn command_as_user(&self, arguments: &[&str]) -> Result<String> {
        let server = format!("http://{}", self.endpoint().address);
        let token = self.endpoint().token.context("the node has no user")?;
        self.command(&[arguments, &["--server", &server, "--token", token]].concat()).await
    }

    /// The folder of its backups.
    pub fn backups(&self) -> PathBuf {
        self.folder.path().join("backups")
    }

    /// Creates a user with the scopes of an ordinary client, and sets a mode on the prefix of all keys.
    pub(super) async fn create_user(&self) -> Result<Tokens> {
        let user = ["user", "create", PREFIX, "--scope", "read", "--scope", "write"];
        retry("a user is created", START_TIMEOUT, async || self.command(&user).await).await?;
        self.command(&["chmod", "cdwr--wr---r", PREFIX]).await?;
        self.command(&["chown", PREFIX, PREFIX]).await?;
        Ok(Tokens { user: self.token(PREFIX).await?, root: self.token("root").await? })
    }

    pub async fn token(&self, user: &str) -> Result<&'static str> {
        Ok(self.command(&["token", "create", "--user", user, "--ttl", "24h"]).await?.leak())
    }
}
