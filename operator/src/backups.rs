//! Controller of `KvsBackup`: starts one backup on a node, and follows it until it ends.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use kube::{Error, ResourceExt as _};
use kvs_client::{Backup, BackupStarted, BackupStatus, Backups};
use kvs_operator_core::backup::{self, BackupStep, FinishedBackup, NodeBackups, SourceCluster};
use kvs_operator_core::crd::{BackupPhase, KvsBackup, KvsBackupStatus};
use kvs_operator_core::names::Names;
use kvs_operator_core::observed::Ordinal;
use kvs_types::UnixMillis;

use crate::api_error::{describe, is_reportable};
use crate::context::{self, Context};
use crate::nodes::{ApiError, NodeApi, NodeError};
use crate::objects;
use crate::observe::{ClusterHandle, find_cluster};
use crate::run::{ReconcileResult, controller_of, for_readable, in_turn};

/// While a backup is running.
const REQUEUE_ACTIVE: Duration = Duration::from_secs(1);
/// While a backup waits.
const REQUEUE_WAITING: Duration = Duration::from_secs(5);

/// Runs the controller for a namespace, or for all.
pub fn controller(
    namespace: &str,
    ctx: &Arc<Context>,
) -> impl Stream<Item = ReconcileResult> + Send + use<> {
    let controller = controller_of::<KvsBackup>(ctx, namespace);
    let reconcile = in_turn(controller.store(), reconcile);
    controller
        .run(reconcile, for_readable(error_policy), ctx.clone())
        .map(|result| result.map(drop).map_err(|error| error.to_string()))
}

fn error_policy(backup: &KvsBackup, error: &Error, ctx: &Context) -> Action {
    if !objects::is_conflict(error) {
        ctx.metrics.count_error("KvsBackup", "api");
        tracing::warn!(backup = backup.name_any(), %error, "a step failed");
    }
    Action::requeue(REQUEUE_WAITING)
}

async fn reconcile(backup: Arc<KvsBackup>, ctx: Arc<Context>) -> Result<Action, Error> {
    let before = backup.status.clone().unwrap_or_default();
    if before.phase.is_over() || backup.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let namespace = backup.namespace().unwrap_or_default();
    let attempt = async {
        let names = Names::new(&backup.spec.cluster, namespace.clone());
        let reconciler = BackupReconciler { backup: &backup, ctx: &ctx, names, before };
        match find_cluster(&ctx, &namespace, &backup.spec.cluster).await {
            Err(error) if is_reportable(&error) => reconciler.wait(describe(&error)).await,
            found => reconciler.run(found?.as_ref()).await,
        }
    };
    ctx.timed("KvsBackup", Box::pin(attempt)).await
}

struct BackupReconciler<'a> {
    backup: &'a KvsBackup,
    ctx: &'a Context,
    names: Names,
    before: KvsBackupStatus,
}

impl BackupReconciler<'_> {
    async fn run(&self, cluster_handle: Option<&ClusterHandle>) -> Result<Action, Error> {
        let none = std::collections::BTreeMap::new();
        let observed = SourceCluster {
            names: &self.names,
            replicas: cluster_handle.map(ClusterHandle::replicas),
            members: cluster_handle
                .map_or(&none, |cluster_handle| &cluster_handle.snapshot.observed.members),
        };
        let node = |ordinal: Ordinal| {
            cluster_handle.and_then(|cluster_handle| cluster_handle.api(ordinal))
        };
        let next = backup::next(&self.before, &observed);
        match next {
            BackupStep::Done => Ok(Action::await_change()),
            BackupStep::Wait(why) => self.wait(why).await,
            BackupStep::Fail(why) => {
                self.record_progress(&backup::failed(&self.before, why, context::now())).await
            }
            BackupStep::Start(ordinal) => match node(ordinal) {
                Some(node) => self.start(&observed, ordinal, &node).await,
                None => self.wait("no node answers".to_owned()).await,
            },
            BackupStep::FindStarted(ordinal)
            | BackupStep::Poll(ordinal)
            | BackupStep::FindFinished(ordinal) => {
                let Some(node) = node(ordinal) else {
                    return self.wait("its node does not answer".to_owned()).await;
                };
                match self.progress(&next, &node).await {
                    Ok(status) => self.record_progress(&status).await,
                    Err(error) => self.wait(error.to_string()).await,
                }
            }
        }
    }

    /// Asks a node for a backup, after recording that in the status.
    async fn start(
        &self,
        observed: &SourceCluster<'_>,
        ordinal: Ordinal,
        node: &NodeApi<'_>,
    ) -> Result<Action, Error> {
        let Some(member) = observed.members.get(&ordinal) else {
            return Ok(Action::requeue(REQUEUE_WAITING));
        };
        match status(node).await {
            Ok(NodeBackups { running: Some(name), .. }) => {
                let pod = self.names.pod(ordinal);
                return self.wait(format!("{pod} is still creating {name}")).await;
            }
            Ok(_) => {}
            Err(error) => return self.wait(error.to_string()).await,
        }
        let asking = backup::requested(&self.names, ordinal, member);
        let noted = objects::write_status(self.ctx, self.backup, &asking).await?;
        let started: Result<BackupStarted, ApiError> = node.post("/api/backups", None::<&()>).await;
        let status = match started {
            Ok(BackupStarted { name }) => backup::started(&asking, &name),
            Err(error) if is_not_started(&error) => {
                backup::refused(&self.before, error.to_string(), context::now())
            }
            Err(error) => {
                tracing::warn!(%error, "it is unknown whether a backup was started");
                return Ok(Action::requeue(REQUEUE_ACTIVE));
            }
        };
        objects::write_status(self.ctx, &noted, &status).await?;
        let Some(name) = &status.backup else { return Ok(self.report(&status).await) };
        self.ctx.metrics.count_step("Backup");
        let note = format!("{} is creating {name}", self.names.pod(ordinal));
        self.ctx.record_event(self.backup, EventType::Normal, "Started", note).await;
        Ok(Action::requeue(REQUEUE_ACTIVE))
    }

    /// Gets the progress from a node.
    async fn progress(
        &self,
        next: &BackupStep,
        node: &NodeApi<'_>,
    ) -> Result<KvsBackupStatus, ApiError> {
        let (before, now) = (&self.before, context::now());
        Ok(match next {
            BackupStep::FindStarted(_) => {
                backup::find_started(before, &status(node).await?, &list(node).await?, now)
            }
            BackupStep::Poll(_) => match backup::polled(before, &status(node).await?, now) {
                Some(status) => status,
                None => backup::find_finished(before, &list(node).await?, now),
            },
            _ => backup::find_finished(before, &list(node).await?, now),
        })
    }

    async fn wait(&self, why: String) -> Result<Action, Error> {
        let status = backup::waiting(&self.before, why);
        self.write_status(&status).await?;
        Ok(Action::requeue(REQUEUE_WAITING))
    }

    async fn record_progress(&self, status: &KvsBackupStatus) -> Result<Action, Error> {
        self.write_status(status).await?;
        Ok(self.report(status).await)
    }

    /// Records an event if the backup has ended.
    async fn report(&self, status: &KvsBackupStatus) -> Action {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        match status.phase {
            BackupPhase::Succeeded => {
                let note = format!("{} is complete", text(&status.backup));
                self.ctx.record_event(self.backup, EventType::Normal, "Succeeded", note).await;
            }
            BackupPhase::Failed => {
                self.ctx.metrics.count_error("KvsBackup", "node");
                self.ctx
                    .record_event(self.backup, EventType::Warning, "Failed", text(&status.message))
                    .await;
            }
            _ => return Action::requeue(REQUEUE_ACTIVE),
        }
        Action::await_change()
    }

    async fn write_status(&self, status: &KvsBackupStatus) -> Result<(), Error> {
        let before = self.backup.status.as_ref();
        objects::update_status(self.ctx, self.backup, before, status.clone()).await.map(drop)
    }
}

/// Whether the request certainly started no backup.
fn is_not_started(error: &ApiError) -> bool {
    let unsent = |error: &NodeError| matches!(error, NodeError::LeaseExpired(_));
    match error {
        ApiError::Problem(_) => true,
        ApiError::Node(error) => unsent(error),
        ApiError::Malformed(_) => false,
    }
}

async fn status(node: &NodeApi<'_>) -> Result<NodeBackups, ApiError> {
    let status: BackupStatus = node.get("/api/backup/status").await?.unwrap_or_default();
    let took = status.last_duration;
    Ok(NodeBackups {
        target: status.target,
        running: status.running.map(|running| running.name),
        last: status.last_success.map(|last| made(last, took)),
        failure: status.last_failure.map(|failure| (failure.name, failure.reason)),
    })
}

async fn list(node: &NodeApi<'_>) -> Result<Vec<FinishedBackup>, ApiError> {
    let found: Option<Backups> = node.get("/api/backups").await?;
    let all = found.map_or_default(|found| found.backups);
    Ok(all.into_iter().filter(|one| one.damaged.is_none()).map(|one| made(one, None)).collect())
}

fn made(backup: Backup, took: Option<u64>) -> FinishedBackup {
    let done: Option<UnixMillis> = backup::finished_at(backup.created, took);
    FinishedBackup { name: backup.name, size: backup.size, is_encrypted: backup.encrypted, done }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::tests::lasting_writes;

    #[tokio::test]
    async fn a_lasting_error_is_written_once() {
        let spec = serde_json::json!({ "cluster": "db" });
        let writes = lasting_writes(spec, None, async |of, ctx| drop(reconcile(of, ctx).await));
        assert_eq!(writes.await, ["status"]);
    }
}
