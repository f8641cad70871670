//! Applies the objects of a cluster beside its `StatefulSet`: Services, `ConfigMap`s, budget, policy and
//! others.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Error, ResourceExt as _};
use kvs_operator_core::build::{ActiveTemplate, LiveConfig, hash, keep_other_operators};
use kvs_operator_core::names::MANAGER;
use kvs_operator_core::observed::ClusterFileState;
use kvs_operator_core::plan::Plan;
use serde_json::{Value, json};

use super::Reconciler;
use super::step::is_transient;
use crate::objects;
use crate::observe::{self, ConfigMaps, Snapshot};
use crate::steps::{self, StepError};

const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// Errors of applying supporting objects.
#[derive(Debug, Default)]
pub(super) struct ApplyOutcome {
    /// One entry per refused object.
    pub(super) problems: Vec<String>,
    /// An object that pods need in its new version, so that they must not change.
    pub(super) missing: Option<String>,
}

impl ApplyOutcome {
    /// Records a refused object. Errors that affect all objects are returned.
    fn record_failure(
        &mut self,
        (kind, name): &(String, String),
        error: StepError,
    ) -> Result<(), StepError> {
        let answered =
            matches!(error, StepError::NameTaken { .. } | StepError::Kubernetes(Error::Api(_)));
        if !answered || is_transient(&error) {
            return Err(error);
        }
        self.problems.push(match error {
            StepError::NameTaken { .. } => error.to_string(),
            _ => format!("{kind} {name}: {error}"),
        });
        Ok(())
    }

    /// Records that pods need an object that was refused.
    fn block_pods(&mut self, (kind, name): &(String, String)) {
        self.missing.get_or_insert_with(|| format!("{kind} {name} cannot be written"));
    }
}

impl Reconciler<'_> {
    /// Applies everything but the `StatefulSet`, and deletes objects that are no longer wanted. A refused
    /// object does not block others. An object that belongs to something else is left alone; if there is no
    /// `StatefulSet` yet, nothing is written at all.
    pub(super) async fn apply_supporting_objects(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        plan: &Plan,
    ) -> Result<ApplyOutcome, StepError> {
        let client = &self.ctx.client;
        let set = snapshot.set.as_ref().and_then(|set| serde_json::to_value(set).ok());
        self.check_owner(set.as_ref())?;
        if set.as_ref().is_some_and(|set| !self.owns(set)) || self.changes_secret_owner(snapshot) {
            objects::check_may_adopt(client, self.cluster).await?;
        }
        let mut outcome = ApplyOutcome::default();
        if let Some(problem) = &snapshot.invitation_problem {
            outcome.problems.push(problem.clone());
            outcome.missing = Some("pods would not start without an invitation".to_owned());
        }
        if let Some(problem) = &snapshot.backup_claim_problem {
            outcome.problems.push(problem.clone());
            outcome.missing = Some("pods cannot use the claim for backups".to_owned());
        }
        if snapshot.observed.cluster_file != ClusterFileState::Present {
            return Ok(outcome);
        }
        if let Some(secret) = snapshot.identity_secret.as_ref().filter(|one| is_managed(one))
            && let Err(error) =
                steps::set_identity_secret_owner(client, &self.builder, secret).await
        {
            let which = ("Secret".to_owned(), self.builder.identity_secret_name());
            outcome.record_failure(&which, error.into())?;
        }
        self.apply_metadata(snapshot, &mut outcome).await?;
        let Some(active) = active else { return Ok(outcome) };
        let all = self.wanted(snapshot, active, plan);
        let names: BTreeSet<(String, String)> = all.iter().map(identify).collect();
        let mut known = snapshot.config_maps.0.clone();
        let mut wanted = Vec::new();
        for (hash, object) in all.into_iter().map(|object| (hash(&object), object)) {
            if !self.ctx.inventory.is_up_to_date(&object, &hash)
                && self.may_write(&object, snapshot, &mut known, &mut outcome).await?
            {
                wanted.push((hash, object));
            }
        }
        if wanted.iter().filter_map(|(_, one)| find(&known, one)).any(|live| !self.owns(live)) {
            objects::check_may_adopt(client, self.cluster).await?;
        }
        for (hash, mut object) in wanted {
            let live = find(&known, &object);
            if let Some(live) = live.filter(|_| object["kind"] == "NetworkPolicy") {
                keep_other_operators(&mut object, live);
            }
            match objects::apply(client, object.clone(), live).await {
                Ok(Some(version)) => self.ctx.inventory.confirm(&object, version, hash),
                Ok(None) => {}
                Err(error) => {
                    let which = identify(&object);
                    outcome.record_failure(&which, error.into())?;
                    if self.is_needed(&object, live, snapshot) {
                        outcome.block_pods(&which);
                    }
                }
            }
        }
        self.delete_unwanted(snapshot, &names, &mut outcome).await?;
        Ok(outcome)
    }

    /// Reads the existing object with the kind and name of a wanted one into `known`. It must not be written if it cannot be
    /// read, or belongs to something else.
    async fn may_write(
        &self,
        object: &Value,
        snapshot: &Snapshot,
        known: &mut Vec<Value>,
        outcome: &mut ApplyOutcome,
    ) -> Result<bool, StepError> {
        let (which, is_new) = (identify(object), snapshot.set.is_none());
        let observed = ConfigMaps::observed_by_name(&self.builder.names);
        let is_observed = which.0 == "ConfigMap" && observed.contains(&which.1);
        if !is_observed && find(known, object).is_none() {
            match objects::find_by_name(&self.ctx.client, object).await {
                Ok(found) => known.extend(found),
                Err(error) => {
                    outcome.record_failure(&which, error.into())?;
                    if is_new {
                        outcome.block_pods(&which);
                    }
                    return Ok(false);
                }
            }
        }
        match self.check_owner(find(known, object)) {
            Err(taken) if !is_new => {
                outcome.record_failure(&which, taken)?;
                if self.is_needed(object, None, snapshot) {
                    outcome.block_pods(&which);
                }
                Ok(false)
            }
            checked => checked.map(|()| true),
        }
    }

    /// Deletes the objects that the operator has created for this cluster, unless they are wanted or in use.
    async fn delete_unwanted(
        &self,
        snapshot: &Snapshot,
        wanted: &BTreeSet<(String, String)>,
        outcome: &mut ApplyOutcome,
    ) -> Result<(), StepError> {
        let (client, uid) = (&self.ctx.client, self.cluster.uid().unwrap_or_default());
        let is_unwanted = |object: &&Value| !wanted.contains(&identify(object));
        let mut unwanted: Vec<Value> =
            snapshot.config_maps.0.iter().filter(is_unwanted).cloned().collect();
        for listed in self.ctx.inventory.owned_by(&uid).iter().filter(is_unwanted) {
            match objects::find_by_name(client, listed).await {
                Ok(found) => unwanted.extend(found),
                Err(error) => outcome.record_failure(&identify(listed), error.into())?,
            }
        }
        for object in &unwanted {
            if self.has_created(object)
                && !is_used(object, snapshot)
                && let Err(error) = objects::delete(client, object).await
            {
                outcome.record_failure(&identify(object), error.into())?;
            }
        }
        Ok(())
    }

    /// Applies labels and annotations to objects without an owner: claims and the Secret with the cluster
    /// file.
    async fn apply_metadata(
        &self,
        snapshot: &Snapshot,
        outcome: &mut ApplyOutcome,
    ) -> Result<(), StepError> {
        let secret = snapshot.identity_secret.iter().filter(|one| is_managed(one));
        let claims = snapshot.claims.iter().filter(|claim| claim.deletion_timestamp.is_none());
        let home = snapshot.observed.namespace.as_ref().map(|namespace| namespace.home.as_str());
        let all = secret.map(|one| ("Secret", one, None));
        for (kind, there, home) in all.chain(claims.map(|one| ("PersistentVolumeClaim", one, home)))
        {
            let marked =
                objects::apply_metadata(&self.ctx.client, &self.builder, kind, there, home).await;
            if let Err(error) = marked {
                let which = (kind.to_owned(), there.name.clone().unwrap_or_default());
                outcome.record_failure(&which, error.into())?;
            }
        }
        Ok(())
    }

    fn wanted(&self, snapshot: &Snapshot, active: &ActiveTemplate, plan: &Plan) -> Vec<Value> {
        let pods = snapshot.observed.set.as_ref().map_or(0, |set| set.replicas);
        let mut wanted = self.builder.supporting_objects(pods);
        if snapshot.observed.copied_to().is_some() {
            self.builder.close_link_service(&mut wanted);
        }
        wanted.push(self.builder.config_map(&active.template.config));
        wanted.push(self.builder.template_map(&active.template));
        wanted.push(self.live_config_map(snapshot, Some(active), plan));
        let since = snapshot.observed.connection_since;
        wanted.push(self.builder.connection_map(&snapshot.connection, since));
        wanted
    }

    /// Whether pods must not change while this object cannot be written, since they would not start or not
    /// work as intended. Without a network policy, the first pods would be open to everyone.
    fn is_needed(&self, object: &Value, live: Option<&Value>, snapshot: &Snapshot) -> bool {
        let names = &self.builder.names;
        let (kind, name) = identify(object);
        let input = |map: &Value| {
            let LiveConfig { fenced, store, links, home, .. } = LiveConfig::read(map, names);
            (fenced, store, links, home)
        };
        match kind.as_str() {
            "ConfigMap" if name == names.live() => {
                input(object) != input(live.unwrap_or(&Value::Null))
            }
            "ConfigMap" if name == names.template() => {
                live.is_none_or(|live| live["data"]["hash"] != object["data"]["hash"])
            }
            "ConfigMap" | "ServiceAccount" => live.is_none() && name != names.connection(),
            "Service" => live.is_none() && name == names.peers(),
            "NetworkPolicy" => live.is_none() && snapshot.set.is_none(),
            _ => false,
        }
    }

    /// Checks that no claim with a required name belongs to something else, since pods would use it.
    pub(super) async fn check_claim_owners(
        &self,
        snapshot: &Snapshot,
        pods: u32,
    ) -> Result<(), StepError> {
        let names = &self.builder.names;
        for ordinal in (0..pods).filter(|ordinal| !snapshot.observed.claims.contains_key(ordinal)) {
            let claim = json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": { "name": names.claim(ordinal), "namespace": names.namespace },
            });
            self.check_owner(objects::find_by_name(&self.ctx.client, &claim).await?.as_ref())?;
        }
        Ok(())
    }

    /// Fails if an existing object does not belong to this cluster.
    fn check_owner(&self, found: Option<&Value>) -> Result<(), StepError> {
        let Some(object) = found else { return Ok(()) };
        let (metadata, name) = (&object["metadata"], self.builder.names.cluster.as_str());
        let owned = |one: &Value| one["kind"] == "KvsCluster" && one["name"] == name;
        let owners = metadata["ownerReferences"].as_array();
        let labelled = metadata["labels"]["app.kubernetes.io/instance"] == name && is_ours(object);
        if labelled || owners.into_iter().flatten().any(owned) {
            return Ok(());
        }
        let (kind, name) = identify(object);
        Err(StepError::NameTaken { kind, name })
    }

    /// Whether the operator created this object for this cluster. Labels and owners are no proof, since
    /// copies have them, too; but a copy was written by another field manager.
    fn has_created(&self, object: &Value) -> bool {
        let mut writers = object["metadata"]["managedFields"].as_array().into_iter().flatten();
        self.owns(object) && writers.any(|entry| entry["manager"] == MANAGER)
    }

    /// Whether this very cluster is an owner of the object, and not an earlier one of its name.
    fn owns(&self, object: &Value) -> bool {
        let mut owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        self.cluster.metadata.uid.as_deref().is_some_and(|uid| owners.any(|one| one["uid"] == uid))
    }

    /// Whether the Secret with the cluster file has other owners than `storage.retain` requires.
    fn changes_secret_owner(&self, snapshot: &Snapshot) -> bool {
        snapshot.identity_secret.as_ref().filter(|one| is_managed(one)).is_some_and(|secret| {
            let owners = secret.owner_references.as_deref().unwrap_or_default();
            self.builder.identity_secret_owners(owners).is_some()
        })
    }

    /// The live `ConfigMap`. While `spec.config` is invalid, nodes keep their previous settings.
    pub(super) fn live_config_map(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        plan: &Plan,
    ) -> Value {
        let current = snapshot.config_maps.live(&self.builder.names);
        let settings = if self.builder.config().is_ok() {
            let hash = active.map_or("", |active| &active.template.hash);
            current.next_settings(self.builder.live_settings(), &snapshot.observed, hash)
        } else {
            current.settings
        };
        self.builder.live_config_map(&LiveConfig {
            settings,
            fenced: plan.fenced.clone(),
            store: plan.store,
            links: self.builder.links(&snapshot.observed, current.links),
            home: snapshot.observed.namespace.as_ref().map(|namespace| namespace.home.clone()),
        })
    }
}

fn identify(object: &Value) -> (String, String) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn find<'a>(known: &'a [Value], object: &Value) -> Option<&'a Value> {
    known.iter().find(|live| identify(live) == identify(object))
}

fn is_ours(object: &Value) -> bool {
    object["metadata"]["labels"][MANAGED_BY] == MANAGER
}

/// Whether the operator created a Secret or claim.
fn is_managed(secret: &ObjectMeta) -> bool {
    secret
        .labels
        .as_ref()
        .is_some_and(|labels| labels.get(MANAGED_BY).is_some_and(|by| by == MANAGER))
}

/// Whether a pod uses a configuration, or may be recreated with it.
fn is_used(object: &Value, snapshot: &Snapshot) -> bool {
    let (kind, name) = identify(object);
    if kind != "ConfigMap" {
        return false;
    }
    let rolling = snapshot.observed.set.as_ref().is_none_or(|set| set.current != set.update);
    rolling || snapshot.pods.iter().any(|pod| observe::pod::mounts(pod, &name))
}

#[cfg(test)]
mod tests;
