//! The pod template in use. A newer operator does not restart pods by itself.

use serde_json::{Map, Value, json};

use super::{Config, ResourceBuilder, has_fixed_user, hash};
use crate::crd::ADOPT;

/// A pod template with its configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Template {
    pub pod: Value,
    pub config: Config,
    pub hash: String,
    /// Hash of the parts of the spec that it was rendered from.
    pub spec_hash: String,
}

/// The template in use, and a newer one if there is one.
#[derive(Clone, Debug, PartialEq)]
pub struct ActiveTemplate {
    pub template: Template,
    /// Hash of this operator's template for the same spec, if it differs.
    pub newer: Option<String>,
}

/// Fields of the spec that pods do not depend on.
const NOT_IN_PODS: &[&str] = &[
    "replicas",
    "mode",
    "forget",
    "fenced",
    "storage",
    "rotation",
    "bootstrap",
    "service",
    "rollout",
    "networkPolicy",
    "allowedClients",
    "monitoring",
    "monitoringLabels",
    "groups",
    "quotas",
    "ownerSite",
];

impl ResourceBuilder<'_> {
    /// The template that this operator renders for the spec.
    pub fn template(&self, config: Config) -> Template {
        let pod = self.pod(&config);
        let hash = hash(&pod);
        Template { pod, config, hash, spec_hash: self.spec_hash() }
    }

    /// The stored template, until the spec changes or the newer one is adopted.
    pub fn active_template(&self, rendered: Template, stored: Option<Template>) -> ActiveTemplate {
        let adopted = self.cluster.metadata.annotations.as_ref().and_then(|all| all.get(ADOPT));
        let matches_spec = |kept: &Template| {
            if self.supports_live_config(&kept.pod) {
                kept.spec_hash == rendered.spec_hash
            } else {
                kept.spec_hash == self.spec_hash_with_live_settings()
            }
        };
        let stays = |kept: &Template| matches_spec(kept) && self.joins_own_namespace(kept);
        // The files on the disks belong to the user, so no other change of the spec replaces it.
        let changes_user = !has_fixed_user(&rendered.pod)
            && stored.as_ref().is_some_and(|kept| has_fixed_user(&kept.pod));
        match stored.filter(|kept| stays(kept) && kept.hash != rendered.hash) {
            Some(kept) if adopted != Some(&rendered.hash) => {
                ActiveTemplate { template: kept, newer: Some(rendered.hash) }
            }
            None if changes_user && adopted != Some(&rendered.hash) => {
                let newer = Some(rendered.hash.clone());
                ActiveTemplate { template: rendered.with_fixed_user(), newer }
            }
            _ => ActiveTemplate { template: rendered, newer: None },
        }
    }

    /// Whether nodes look for peers in their own namespace. A template that was copied from another namespace
    /// would connect them to the original nodes, which they are copies of.
    fn joins_own_namespace(&self, kept: &Template) -> bool {
        let (peers, namespace) = (self.names.peers(), &self.names.namespace);
        let (named, own) = (format!("{peers}."), format!("{peers}.{namespace}.svc:"));
        let mut seeds = kept.config.seeds().into_iter();
        seeds.all(|seed| !seed.starts_with(&named) || seed.starts_with(&own))
    }

    /// Whether pods reload live settings. With templates of older operators, each setting requires a restart.
    fn supports_live_config(&self, pod: &Value) -> bool {
        let live = self.names.live();
        let volumes = pod["spec"]["volumes"].as_array();
        volumes.into_iter().flatten().any(|volume| volume["configMap"]["name"] == json!(live))
    }

    /// Hash of the parts of the spec that require a restart of pods.
    fn spec_hash(&self) -> String {
        let mut spec = self.spec_of_pods();
        if let Value::Object(fields) = &mut spec {
            remove_live_settings(fields);
        }
        hash(&spec)
    }

    /// The hash for pods that do not reload live settings, so that these require a restart as well.
    pub(super) fn spec_hash_with_live_settings(&self) -> String {
        hash(&self.spec_of_pods())
    }

    /// The parts of the spec that pods depend on.
    fn spec_of_pods(&self) -> Value {
        let mut spec = super::to_json(&self.cluster.spec);
        if let Value::Object(fields) = &mut spec {
            fields.retain(|name, _| !NOT_IN_PODS.contains(&name.as_str()));
        }
        if let Some(claim) = &self.cluster.spec.storage.backup_claim {
            spec["storage"] = json!({ "backupClaim": claim });
        }
        if let Some(site) = &self.cluster.spec.site {
            spec["site"] = json!({ "name": site.name, "join": site.join });
        }
        if self.cluster.spec.hub.is_some() {
            // The name of the invitation's file depends on it.
            spec["hub"]["namespace"] = json!(self.names.namespace);
        }
        spec
    }

    /// The `ConfigMap` that stores the active template.
    pub fn template_map(&self, template: &Template) -> Value {
        let data = json!({
            "asked": template.spec_hash,
            "hash": template.hash,
            "pod.json": template.pod.to_string(),
            "config.yaml": template.config.text,
            "config": template.config.name,
        });
        self.object("v1", "ConfigMap", &self.names.template(), json!({ "data": data }))
    }
}

fn remove_live_settings(spec: &mut Map<String, Value>) {
    if let Some(Value::Object(config)) = spec.get_mut("config") {
        config.retain(|name, _| !kvs_config::may_be_live(name));
        if config.is_empty() {
            spec.remove("config");
        }
    }
}

impl Template {
    /// Parses the `ConfigMap`; `None` if it is incomplete or was edited.
    pub fn read(map: &Value) -> Option<Self> {
        let data = map.get("data")?;
        let text = |name: &str| Some(data.get(name)?.as_str()?.to_owned());
        let pod: Value = serde_json::from_str(&text("pod.json")?).ok()?;
        let config = Config { text: text("config.yaml")?, name: text("config")? };
        let template = Self { hash: text("hash")?, spec_hash: text("asked")?, config, pod };
        (hash(&template.pod) == template.hash).then_some(template)
    }
}
