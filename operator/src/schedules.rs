//! Controller of `KvsBackupSchedule`: creates a `KvsBackup` when one is due, and deletes old ones.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use kube::api::{DeleteParams, DynamicObject, ListParams, PostParams};
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use kube::{Api, Error, ResourceExt as _};
use kvs_operator_core::crd::{KvsBackup, KvsBackupSchedule};
use kvs_operator_core::schedule::{SCHEDULE, ScheduleDecision, decide, refused};
use serde_json::Value;

use crate::api_error::{describe, is_reportable};
use crate::context::{self, Context};
use crate::objects::{self, ignore_not_found};
use crate::run::{ReconcileResult, api, controller_of, for_readable, in_turn, ours};

const REQUEUE_ERROR: Duration = Duration::from_secs(5);
/// After a permanent error, such as a policy.
const REQUEUE_REFUSED: Duration = Duration::from_mins(1);

/// Runs the controller for a namespace, or for all.
pub fn controller(
    namespace: &str,
    ctx: &Arc<Context>,
) -> impl Stream<Item = ReconcileResult> + Send + use<> {
    let controller = controller_of::<KvsBackupSchedule>(ctx, namespace);
    let reconcile = in_turn(controller.store(), reconcile);
    controller
        .owns(api::<KvsBackup>(&ctx.client, namespace), ours())
        .run(reconcile, for_readable(error_policy), ctx.clone())
        .map(|result| result.map(drop).map_err(|error| error.to_string()))
}

fn error_policy(schedule: &KvsBackupSchedule, error: &Error, ctx: &Context) -> Action {
    if !objects::is_conflict(error) {
        ctx.metrics.count_error("KvsBackupSchedule", "api");
        tracing::warn!(schedule = schedule.name_any(), %error, "a step failed");
    }
    Action::requeue(REQUEUE_ERROR)
}

async fn reconcile(schedule: Arc<KvsBackupSchedule>, ctx: Arc<Context>) -> Result<Action, Error> {
    if schedule.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    ctx.timed("KvsBackupSchedule", reconcile_or_report(&schedule, &ctx)).await
}

/// Reports permanent errors, such as of a quota or policy, in the status and as an event.
async fn reconcile_or_report(schedule: &KvsBackupSchedule, ctx: &Context) -> Result<Action, Error> {
    match run_schedule(schedule, ctx).await {
        Err(error) if is_reportable(&error) => {
            ctx.metrics.count_error("KvsBackupSchedule", "step");
            let status = refused(schedule, describe(&error), context::now());
            if objects::update_status(ctx, schedule, schedule.status.as_ref(), status).await? {
                ctx.record_event(schedule, EventType::Warning, "Refused", describe(&error)).await;
            }
            Ok(Action::requeue(REQUEUE_REFUSED))
        }
        other => other,
    }
}

async fn run_schedule(schedule: &KvsBackupSchedule, ctx: &Context) -> Result<Action, Error> {
    let backups: Api<KvsBackup> =
        Api::namespaced(ctx.client.clone(), &schedule.namespace().unwrap_or_default());
    let label = format!("{SCHEDULE}={}", schedule.name_any());
    let made = backups.list(&ListParams::default().labels(&label)).await?.items;
    let ScheduleDecision { create, delete, status, requeue_ms } =
        decide(schedule, &made, context::now());
    if let Some(object) = create {
        create_backup(ctx, schedule, object).await?;
    }
    for name in delete {
        ignore_not_found(backups.delete(&name, &DeleteParams::default()).await.map(drop))?;
    }
    objects::update_status(ctx, schedule, schedule.status.as_ref(), status).await?;
    Ok(Action::requeue(Duration::from_millis(requeue_ms)))
}

/// Creates a `KvsBackup`. If the name exists, this one was created before.
async fn create_backup(
    ctx: &Context,
    schedule: &KvsBackupSchedule,
    object: Value,
) -> Result<(), Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let api = objects::api(&ctx.client, &namespace, "kvs.kalzu.dev/v1alpha1", "KvsBackup");
    let object: DynamicObject = serde_json::from_value(object).map_err(Error::SerdeError)?;
    match api.create(&PostParams::default(), &object).await {
        Ok(_) => {
            ctx.metrics.count_step("Schedule");
            let note = format!("created KvsBackup {}", object.name_any());
            ctx.record_event(schedule, EventType::Normal, "Scheduled", note).await;
            Ok(())
        }
        Err(Error::Api(status)) if status.code == 409 => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, StatusCode};
    use kube::client::Body;
    use serde_json::json;

    use super::*;
    use crate::context::tests::{answer, lasting_writes, test_context};

    #[tokio::test]
    async fn a_lasting_error_is_written_once() {
        let spec = json!({ "cluster": "db", "schedule": "* * * * *" });
        let writes = lasting_writes(spec, None, async |of, ctx| drop(reconcile(of, ctx).await));
        assert_eq!(writes.await, ["status", "Refused"]);
    }

    #[tokio::test]
    async fn a_refused_backup_is_in_the_condition() {
        let schedule = json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackupSchedule",
            "metadata": { "name": "often", "namespace": "a", "creationTimestamp": "2020-01-01T00:00:00Z" },
            "spec": { "cluster": "db", "schedule": "* * * * *" },
        });
        let (sender, mut patches) = tokio::sync::mpsc::unbounded_channel::<Value>();
        let stored = schedule.clone();
        let ctx = test_context(move |request: Request<Body>| {
            let (sender, stored) = (sender.clone(), stored.clone());
            async move {
                if request.uri().path().ends_with("/status") {
                    sender.send(serde_json::from_slice(
                        &request.into_body().collect_bytes().await?,
                    )?)?;
                    return Ok(answer(StatusCode::OK, &stored));
                }
                let refusal =
                    json!({ "status": "Failure", "code": 403, "message": "exceeded quota" });
                Ok(if request.method() == Method::GET {
                    answer(StatusCode::OK, &json!({ "metadata": {}, "items": [] }))
                } else {
                    answer(StatusCode::FORBIDDEN, &refusal)
                })
            }
        });
        let action = reconcile_or_report(&serde_json::from_value(schedule).unwrap(), &ctx).await;
        assert_eq!(action.unwrap(), Action::requeue(REQUEUE_REFUSED));
        let ready = &patches.try_recv().unwrap()["status"]["conditions"][0];
        assert_eq!((&ready["status"], &ready["reason"]), (&json!("False"), &json!("Refused")));
        assert!(ready["message"].to_string().contains("exceeded quota"), "{ready}");
    }
}
