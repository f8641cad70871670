//! What all cells do before and after their fault, and the laws that they check.

use std::path::Path;
use std::{env, fs};

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::deployment::{Content, Deployment, Node, Role, eventually, items};
use crate::support::{Home, Seed, noise};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Law {
    /// The nodes work before the fault, and stop when they are asked to.
    CellRuns,
    /// Healthy nodes are ready, accept each write, and replicate with each other.
    OthersServe,
    /// The faulty node does so too, if its store is intact and writable.
    VictimServes,
    /// Acknowledged writes, the identity of the store and its backup survive, and no node serves other data.
    DataSurvives,
    /// The status names the faulty machine, and blames no other.
    StatusNames,
    /// Once the fault has ended, all nodes serve and replicate, and report no problem.
    AllHeals,
}

pub(super) type Violation = (Law, String);

pub(super) struct Trial {
    pub(super) deployment: Deployment,
    /// The index of the faulty node.
    pub(super) victim: usize,
    /// The ids of all nodes before the fault.
    pub(super) ids: Vec<Value>,
    /// Values of the victim that no later write changes.
    pub(super) stock: Content,
    violations: Vec<Violation>,
}

impl Trial {
    /// Gives the node with the role a backup, values in tables and in the log, and a value that expires.
    pub(super) async fn start(
        role: Role,
        mut equip: impl FnMut(Home) -> Home,
    ) -> Result<Self, String> {
        let program = env::var_os("KVS_PROGRAM").map(|path| fs::canonicalize(path).unwrap());
        let program = program.as_deref().unwrap_or(Path::new(crate::support::KVS));
        let mut deployment =
            Deployment::start(role, &mut |home| equip(home.with_program(program))).await?;
        let victim = eventually(async || deployment.holder(role).await).await?;
        let node = &deployment.nodes[victim];
        let mut stock = write_values(node, "flushed").await?;
        node.call(Method::POST, "api/backups", None).await?;
        eventually(async || has_backup(node).await).await?;
        stock.extend(write_values(node, "logged").await?);
        let lease = format!("{}/lease", node.prefix);
        node.call(Method::PUT, &format!("kv/{lease}?ttl=1h"), Some(json!("held"))).await?;
        stock.insert(lease, Some("held".to_owned()));
        deployment.content.extend(stock.clone());
        deployment.until_complete().await?;
        let mut ids = Vec::new();
        for node in &deployment.nodes {
            ids.push(node.id().await?);
        }
        Ok(Self { deployment, victim, ids, stock, violations: Vec::new() })
    }

    pub(super) fn victim(&mut self) -> &mut Node {
        &mut self.deployment.nodes[self.victim]
    }

    /// The other nodes, beginning with those of the victim's site or store.
    pub(super) fn healthy(&self) -> Vec<usize> {
        let place = |at: usize| self.deployment.nodes[at].home.folder().parent();
        let mut others = self.deployment.all();
        others.remove(self.victim);
        others.sort_by_key(|at| place(*at) != place(self.victim));
        others
    }

    /// Notes a violation. A law that is broken already is not checked again, which would only take time.
    pub(super) async fn check(
        &mut self,
        law: Law,
        holds: impl AsyncFnOnce(&mut Self) -> Result<(), String>,
    ) {
        if self.violations.iter().all(|(broken, _)| *broken != law)
            && let Err(reason) = holds(self).await
        {
            let reason = format!("with the fault at {}, {reason}", self.victim().name);
            self.violations.push((law, reason));
        }
    }

    pub(super) async fn others_serve(&mut self) {
        let serve = async |trial: &mut Self| {
            let healthy = trial.healthy();
            trial.deployment.exchange(&healthy).await?;
            for at in healthy {
                trial.deployment.nodes[at].get("readyz").await?;
                trial.deployment.nodes[at].has(&trial.stock).await?;
            }
            Ok(())
        };
        self.check(Law::OthersServe, serve).await;
    }

    pub(super) async fn all_serve(&mut self) -> Result<(), String> {
        self.deployment.until_ready().await?;
        self.deployment.exchange(&self.deployment.all()).await
    }

    /// Checks the state after the end of the fault, and returns all violations.
    pub(super) async fn finish(mut self) -> Vec<Violation> {
        self.check(Law::AllHeals, Self::heals).await;
        self.check(Law::DataSurvives, Self::has_all_data).await;
        if self.violations.is_empty() {
            self.deployment.pass();
        }
        self.violations
    }

    async fn heals(&mut self) -> Result<(), String> {
        let node = self.victim();
        if node.until_started().await?.is_err() {
            // As systemd would.
            node.restart().await;
            node.until_started().await??;
        }
        // RocksDB takes some seconds to notice that a disk has space again.
        eventually(async || self.all_serve().await).await?;
        eventually(async || self.has_no_problems().await).await
    }

    async fn has_all_data(&mut self) -> Result<(), String> {
        if self.victim().id().await? != self.ids[self.victim] {
            return Err("its store was replaced by a new one".to_owned());
        }
        // A clock that has jumped ahead may have started a daily backup.
        let victim = &*self.victim();
        eventually(async || has_backup(victim).await).await?;
        self.deployment.until_complete().await
    }
}

/// Writes so much that the table with these values is the largest.
async fn write_values(node: &Node, folder: &str) -> Result<Content, String> {
    let mut random = Seed(1).part(0);
    let value =
        |number| (format!("{}/{folder}/{number}", node.prefix), Some(noise(&mut random, 2_000)));
    let values = (0..8).map(value).collect();
    node.write(&values).await.map(|()| values)
}

async fn has_backup(node: &Node) -> Result<(), String> {
    let (list, status) = (node.get("api/backups").await?, node.get("api/backup/status").await?);
    let is_done = !items(&list["backups"]).is_empty() && status["running"].is_null();
    is_done.then_some(()).ok_or_else(|| format!("{} has no backup: {status}", node.name))
}
