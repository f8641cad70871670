//! Teams that share a node, each with its own user and prefix.

use std::{slice, time::Duration};

use anyhow::{Context, Result};
use hyper::Method;
use kvs_load::workload::{ValuePool, Workload};
use rand::{SeedableRng, rngs::SmallRng};
use serde_json::Value;

use super::CONNECTIONS;
use crate::{
    cli::Options,
    load::{Load, SEED, workload},
    server::Server,
    target::{Connection, Endpoint},
};

mod crowd;
pub(super) mod du;
pub(super) mod memory;
pub(super) mod quiet;
pub(super) mod quotas;

/// The names of the two teams, which are also their prefixes.
const QUIET: &str = "quiet";
const BUSY: &str = "busy";

/// Size of a large value in bytes.
const LARGE: usize = 100_000;

/// Number of large values in a response of 15 MB.
const LISTED: u32 = 150;

struct Team<'a> {
    name: &'static str,
    node: &'a Server,
    endpoint: Endpoint,
}

impl<'a> Team<'a> {
    /// Creates a user who may read and write only the prefix of the same name.
    async fn create(node: &'a Server, name: &'static str) -> Result<Self> {
        let [read, write] = ["read", "write"].map(|access| format!("--scope={access}:{name}"));
        node.command(&["user", "create", name, &read, &write]).await?;
        let endpoint = Endpoint { token: Some(node.token(name).await?), ..node.endpoint() };
        Ok(Self { name, node, endpoint })
    }

    fn workload(&self, keys: u64, reads: u8) -> Workload {
        Workload { prefix: self.name.to_owned(), ..workload(keys, reads) }
    }

    fn load(&self, options: &Options, keys: u64, reads: u8) -> Load {
        let (node, workload) = (slice::from_ref(self.node), self.workload(keys, reads));
        Load { target: self.endpoint, ..options.load(node, workload, CONNECTIONS) }
    }

    async fn fill(&self, keys: u64) -> Result<()> {
        kvs_load::fill(self.endpoint, &self.workload(keys, 0), 0..keys).await?;
        self.node.wait_until_idle().await
    }

    /// Batches would raise the peak memory of the node, so each value has its own request.
    async fn fill_with_large_values(&self, count: u32) -> Result<()> {
        let (mut connection, mut rng) =
            (self.endpoint.connect().await?, SmallRng::seed_from_u64(SEED));
        let values = ValuePool::new(LARGE, SEED);
        for number in 0..count {
            connection.put(&format!("{}/{number}", self.name), &values.draw(&mut rng)).await?;
        }
        self.node.wait_until_idle().await
    }
}

async fn set_quota(node: &Server, prefix: &str, quota: &Value) -> Result<()> {
    let (mut root, path) = (node.connect_as_root().await?, format!("/kv/{prefix}/_quota"));
    let response = root.succeed(Method::PUT, &path, quota.to_string().into()).await;
    response.map(drop).with_context(|| format!("cannot set a quota for {prefix}"))
}

/// The time of all rounds together, for loads whose backlog must not drain between rounds.
fn all_rounds(options: &Options) -> Duration {
    Duration::from_secs(options.seconds * options.rounds as u64)
}
