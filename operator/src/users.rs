//! Controller of `KvsUser`: keeps a user of a cluster in line with the spec, with a token in a Secret.

pub(crate) mod account;
pub(crate) mod records;
mod secret;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Error, ResourceExt as _};
use kvs_operator_core::crd::{KvsCluster, KvsUser};
use kvs_operator_core::ready::ReadyCondition;
use kvs_operator_core::user::claims::{self, Sites};
use kvs_operator_core::user::{
    self, FINALIZER, OWNERSHIP, ObservedUser, Ownership, UserDecision, UserStep, Verification,
};
use kvs_types::UnixMillis;
use serde_json::json;
use thiserror::Error;

use self::secret::{ClusterEndpoint, TokenSecret};
use crate::api_error::{describe, is_reportable};
use crate::context::{self, Context};
use crate::nodes::{self, AUTH_DISABLED, ApiError};
use crate::objects;
use crate::observe::{ClusterHandle, find_cluster};
use crate::run::{
    MaybeReadable, ReconcileResult, api, controller_of, everything, for_readable, in_turn,
};

/// Interval for noticing changes on the cluster or of the Secret.
const REQUEUE_SETTLED: Duration = Duration::from_mins(1);
/// While a user waits for something.
const REQUEUE_WAITING: Duration = Duration::from_secs(5);
const REQUEUE_STEP: Duration = Duration::from_millis(100);

/// Runs the controller for a namespace, or for all.
pub fn controller(
    namespace: &str,
    ctx: &Arc<Context>,
) -> impl Stream<Item = ReconcileResult> + Send + use<> {
    let controller = controller_of::<KvsUser>(ctx, namespace);
    let all = controller.store();
    let affected = move |cluster: MaybeReadable<KvsCluster>| {
        let found = all.state_filter(|user| matches!((&user.0, &cluster.0), (Ok(user), Ok(cluster)) if user::is_affected_by(user, cluster)));
        found.into_iter().map(|user| ObjectRef::from_obj(&*user))
    };
    let all = controller.store();
    let reconcile = in_turn(all.clone(), move |user, ctx| reconcile(user, all.clone(), ctx));
    controller
        .watches(api(&ctx.client, namespace), everything(), affected)
        .run(reconcile, for_readable(error_policy), ctx.clone())
        .map(|result| result.map(drop).map_err(|error| error.to_string()))
}

fn manager_of(user: &KvsUser, all: &Store<MaybeReadable<KvsUser>>) -> Option<String> {
    let all = all.state();
    let readable = all.iter().filter_map(|other| other.0.as_ref().ok());
    let managers = readable.filter(|other| user::is_managed_by(user, other));
    managers
        .reduce(|one, other| if user::is_managed_by(one, other) { other } else { one })?
        .metadata
        .name
        .clone()
}

fn is_asked_for(user: &KvsUser, all: &Store<MaybeReadable<KvsUser>>) -> bool {
    all.state().iter().filter_map(|other| other.0.as_ref().ok()).any(|other| {
        other.metadata.namespace == user.metadata.namespace
            && other.spec.cluster == user.spec.cluster
            && claims::asks_for(other, &user::name(user))
    })
}

fn error_policy(user: &KvsUser, error: &Error, ctx: &Context) -> Action {
    if !objects::is_conflict(error) {
        ctx.metrics.count_error("KvsUser", "api");
        tracing::warn!(user = user.name_any(), %error, "a step failed");
    }
    Action::requeue(REQUEUE_WAITING)
}

async fn reconcile(
    user: Arc<KvsUser>,
    all: Store<MaybeReadable<KvsUser>>,
    ctx: Arc<Context>,
) -> Result<Action, Error> {
    ctx.timed("KvsUser", Box::pin(UserReconciler { user: &user, all, ctx: &ctx }.run())).await
}

/// A step failed, or its result is unknown.
#[derive(Debug, Error)]
pub(crate) enum UserStepError {
    #[error(transparent)]
    Kubernetes(#[from] Error),
    #[error("{0}")]
    Node(#[from] ApiError),
}

struct UserReconciler<'a> {
    user: &'a KvsUser,
    all: Store<MaybeReadable<KvsUser>>,
    ctx: &'a Context,
}

/// The observed user, and the node that reported it.
struct UserSnapshot<'a> {
    cluster_handle: &'a ClusterHandle,
    node: nodes::NodeApi<'a>,
    observed: ObservedUser,
    token_secret: TokenSecret,
    endpoint: ClusterEndpoint,
}

impl UserReconciler<'_> {
    async fn run(&self) -> Result<Action, Error> {
        let namespace = self.user.namespace().unwrap_or_default();
        let cluster_handle = match find_cluster(self.ctx, &namespace, &self.user.spec.cluster).await
        {
            Ok(found) => found,
            Err(error) => return self.report_error(error.into()).await,
        };
        let living = |cluster_handle: &ClusterHandle| {
            cluster_handle.cluster.metadata.deletion_timestamp.is_none()
        };
        let Some(cluster_handle) = cluster_handle.filter(living) else {
            return match user::without_cluster(self.user) {
                UserDecision::Run(_) => self.remove_finalizer().await,
                UserDecision::Report(ready) => {
                    self.update_status(&ready, None, REQUEUE_WAITING).await
                }
            };
        };
        match self.snapshot(&cluster_handle).await {
            Ok(Some(snapshot)) => self.step(&snapshot).await,
            Ok(None) => {
                let text = format!("no node of {} answers", self.user.spec.cluster);
                self.update_status(
                    &ReadyCondition::not_ready("ClusterUnreachable", text),
                    None,
                    REQUEUE_WAITING,
                )
                .await
            }
            Err(error) => self.report_error(error).await,
        }
    }

    async fn snapshot<'r>(
        &self,
        cluster_handle: &'r ClusterHandle,
    ) -> Result<Option<UserSnapshot<'r>>, UserStepError> {
        let name = user::name(self.user);
        let Some((node, node_now, mut account)) = account::find(cluster_handle, &name).await?
        else {
            return Ok(None);
        };
        let site = cluster_handle.cluster.spec.site.as_ref();
        let groups = account::groups(&node).await?;
        let mut missing_groups = self.user.spec.groups.clone();
        missing_groups.retain(|name| groups.iter().all(|group| group.name != *name));
        let mut all_tokens = BTreeSet::new();
        if let Some(account) = &mut account {
            account.records = records::by_user(groups).remove(&account.id).unwrap_or_default();
            if user::is_deleting(self.user) {
                all_tokens = account::all_tokens(&node, &name).await?;
            }
        }
        let endpoint = ClusterEndpoint::of(cluster_handle);
        let token_secret = secret::read(&self.ctx.client, self.user, &endpoint).await?;
        let token = match token_secret.token {
            Some(id) => account::token(cluster_handle, id).await?,
            None => None,
        };
        let verification_problem = self.verification_problem(cluster_handle, &node).await?;
        let owner_site = self.user.spec.owner_site.as_deref();
        let observed = ObservedUser {
            node_now,
            account,
            secret: token_secret.state.clone(),
            token,
            all_tokens,
            missing_groups,
            verification_problem,
            sites: Sites::of(&cluster_handle.cluster, &cluster_handle.snapshot.observed),
            is_owner_site: site.is_none_or(|site| site.owns(owner_site)),
            manager: manager_of(self.user, &self.all),
            is_asked_for: is_asked_for(self.user, &self.all),
        };
        Ok(Some(UserSnapshot { cluster_handle, node, observed, token_secret, endpoint }))
    }

    async fn verification_problem(
        &self,
        cluster_handle: &ClusterHandle,
        node: &nodes::NodeApi<'_>,
    ) -> Result<Option<String>, ApiError> {
        match user::verification(self.user, &cluster_handle.cluster) {
            Verification::Missing => {
                Ok(Some("set spec.config.kubernetes.audience in the KvsCluster".to_owned()))
            }
            Verification::Kubernetes => node.service_account_problem().await,
            Verification::Other => Ok(None),
        }
    }

    async fn step(&self, snapshot: &UserSnapshot<'_>) -> Result<Action, Error> {
        let step = match user::next(self.user, &snapshot.observed) {
            UserDecision::Run(UserStep::RemoveFinalizer) => return self.remove_finalizer().await,
            UserDecision::Run(step) => step,
            UserDecision::Report(ready) => {
                if let Err(error) =
                    secret::update_metadata(&self.ctx.client, self.user, &snapshot.token_secret)
                        .await
                {
                    return self.report_error(error.into()).await;
                }
                let ends = snapshot.observed.token.map(|token| token.expires);
                let again = if ready.ready { REQUEUE_SETTLED } else { REQUEUE_WAITING };
                return self.update_status(&ready, ends, again).await;
            }
        };
        match self.execute(&step, snapshot).await {
            Ok(()) => {
                self.ctx.metrics.count_step("User");
                if !matches!(step, UserStep::RecordOwnership(_)) {
                    let note = format!("{}: {step}", user::name(self.user));
                    self.ctx.record_event(self.user, EventType::Normal, "User", note).await;
                }
                Ok(Action::requeue(REQUEUE_STEP))
            }
            Err(error) => self.report_error(error).await,
        }
    }

    async fn execute(
        &self,
        step: &UserStep,
        snapshot: &UserSnapshot<'_>,
    ) -> Result<(), UserStepError> {
        let name = user::name(self.user);
        let cluster = &snapshot.cluster_handle.snapshot;
        match step {
            UserStep::RecordOwnership(mark) => self.record_ownership(mark).await?,
            UserStep::CreateUser => account::create(&snapshot.node, &name, &[]).await?,
            UserStep::SetScopes(scopes) => {
                account::set_scopes(&snapshot.node, &name, scopes).await?;
            }
            UserStep::LeaveGroup(group) => account::leave(&snapshot.node, &name, group).await?,
            UserStep::JoinGroup(group) => account::join(&snapshot.node, &name, group).await?,
            UserStep::RestorePermissions(scopes, groups) => {
                account::set_scopes(&snapshot.node, &name, scopes).await?;
                for group in groups {
                    account::join(&snapshot.node, &name, group).await?;
                }
            }
            UserStep::Change(changes) => {
                if let Some(account) = &snapshot.observed.account {
                    records::apply(cluster, &snapshot.node, account, changes).await?;
                }
            }
            UserStep::IssueToken => self.issue_token(&name, snapshot).await?,
            UserStep::RemoveFinalizer => {}
        }
        Ok(())
    }

    /// Stores a new token in the Secret. If that fails, the token is revoked.
    async fn issue_token(
        &self,
        name: &str,
        snapshot: &UserSnapshot<'_>,
    ) -> Result<(), UserStepError> {
        let Some(wanted) = &self.user.spec.token else { return Ok(()) };
        let UserSnapshot { token_secret, endpoint, .. } = snapshot;
        let client = &self.ctx.client;
        // A lasting refusal must not cost a token each time.
        let mut conditions = self.user.status.iter().flat_map(|status| &status.conditions);
        if conditions.any(|condition| condition.reason == "Refused") {
            secret::write(client, self.user, token_secret, None, endpoint).await?;
        }
        let made = account::issue(&snapshot.node, name, Some(&wanted.ttl)).await?;
        let issued = Some((made.about.id, made.token.as_str()));
        if let Err(error) = secret::write(client, self.user, token_secret, issued, endpoint).await {
            if let Err(error) = account::revoke(&snapshot.node, made.about.id).await {
                tracing::warn!(token = %made.about.id, %error, "an unused token could not be revoked");
            }
            return Err(error.into());
        }
        Ok(())
    }

    /// Adds the finalizer, and records which user belongs to the `KvsUser`.
    async fn record_ownership(&self, mark: &Ownership) -> Result<(), Error> {
        let mut finalizers = self.user.finalizers().to_vec();
        if !user::has_finalizer(self.user) {
            finalizers.push(FINALIZER.to_owned());
        }
        let mark = mark.to_string();
        self.patch(json!({ "finalizers": finalizers, "annotations": { OWNERSHIP: mark } })).await
    }

    async fn remove_finalizer(&self) -> Result<Action, Error> {
        let finalizers = self.user.finalizers().iter().filter(|one| *one != FINALIZER);
        self.patch(json!({ "finalizers": finalizers.collect::<Vec<_>>() })).await?;
        Ok(Action::await_change())
    }

    /// Patches the metadata if the object has not changed since it was read.
    async fn patch(&self, mut metadata: serde_json::Value) -> Result<(), Error> {
        metadata["uid"] = self.user.uid().into();
        metadata["resourceVersion"] = self.user.resource_version().into();
        let users: Api<KvsUser> =
            Api::namespaced(self.ctx.client.clone(), &self.user.namespace().unwrap_or_default());
        let patch = Patch::Merge(json!({ "metadata": metadata }));
        users.patch(&self.user.name_any(), &PatchParams::default(), &patch).await.map(drop)
    }

    /// Reports an error in the status, or returns it for a retry.
    async fn report_error(&self, error: UserStepError) -> Result<Action, Error> {
        let error = match error {
            UserStepError::Node(error) => error,
            // Most likely a quota or policy refuses the Secret.
            UserStepError::Kubernetes(error) if is_reportable(&error) => {
                return self
                    .update_status(
                        &ReadyCondition::not_ready("Refused", describe(&error)),
                        None,
                        REQUEUE_SETTLED,
                    )
                    .await;
            }
            UserStepError::Kubernetes(error) => return Err(error),
        };
        let ready = match error.problem() {
            Some(problem) if problem.kind == AUTH_DISABLED => ReadyCondition::not_ready(
                "AuthDisabled",
                format!(
                    "authentication is disabled on {}: its config has auth_enabled: false",
                    self.user.spec.cluster
                ),
            ),
            Some(_) => ReadyCondition::not_ready("Refused", error.to_string()),
            None => ReadyCondition::not_ready("ClusterUnreachable", error.to_string()),
        };
        // Each refusal is in the node's audit log, so the same request is not repeated too often.
        let again = if error.problem().is_some() { REQUEUE_SETTLED } else { REQUEUE_WAITING };
        self.update_status(&ready, None, again).await
    }

    async fn update_status(
        &self,
        ready: &ReadyCondition,
        ends: Option<UnixMillis>,
        again: Duration,
    ) -> Result<Action, Error> {
        let status = user::status(self.user, ready, ends, context::now());
        objects::update_status(self.ctx, self.user, self.user.status.as_ref(), status).await?;
        Ok(Action::requeue(again))
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::reflector;

    use super::*;
    use crate::context::tests::lasting_writes;

    #[tokio::test]
    async fn a_lasting_error_is_written_once() {
        let reconcile = async |of, ctx| drop(reconcile(of, reflector::store().0, ctx).await);
        assert_eq!(lasting_writes(json!({ "cluster": "db" }), None, reconcile).await, ["status"]);
    }
}
