//! The configuration of the nodes: a file whose `ConfigMap` is immutable, so that new content gets a new name;
//! and the live `ConfigMap` with settings that nodes reload without a restart, fenced nodes, and whether the
//! cluster has had data.
//!
//! A pod that restarts in the middle of a change thus keeps the configuration it had.

use std::collections::BTreeSet;
use std::iter;
use std::path::Path;

use kvs_config::{ConfigError, Files, Settings, may_be_live};
use serde_json::{Map, Value, json};
use thiserror::Error;

use super::{ResourceBuilder, hash};
use crate::crd::{NodeConfig, TlsMode};
use crate::names::{BACKUP_DIRECTORY, CLIENT_PORT, CLUSTER_FILE, HOME, Names, PEER_PORT};
use crate::observed::{ObservedState, Ordinal, StoreState};

/// Seconds that a node needs at most to close its store.
const CLOSING: u64 = 15;

/// `spec.config` is invalid. Nothing is changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvalidConfig {
    /// A setting that the operator manages.
    #[error("{0} is managed by the operator; remove it")]
    Managed(String),
    /// The node would refuse it.
    #[error(transparent)]
    Invalid(#[from] ConfigError),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub text: String,
    /// Name of the `ConfigMap`, with a hash of the text.
    pub name: String,
}

impl Config {
    /// Addresses where nodes look for other nodes.
    pub(super) fn seeds(&self) -> Vec<String> {
        let settings: Map<String, Value> = serde_json::from_str(&self.text).unwrap_or_default();
        let seeds = settings.get("seed_nodes").and_then(Value::as_array);
        seeds.into_iter().flatten().filter_map(|seed| seed.as_str().map(str::to_owned)).collect()
    }

    /// Seconds from SIGTERM to SIGKILL: draining, answering open requests, and closing.
    pub(super) fn grace_seconds(&self) -> u64 {
        let settings = read(&self.text).unwrap_or_default();
        let clients = settings.drain_delay.as_millis() + settings.drain_timeout.as_millis();
        clients.div_ceil(1_000) + CLOSING
    }
}

pub(super) fn file(settings: &Map<String, Value>) -> String {
    serde_json::to_string_pretty(settings).unwrap_or_default() + "\n"
}

fn read(text: &str) -> Result<Settings, ConfigError> {
    let main = Some((Path::new("spec.config"), text));
    Ok(kvs_config::load(Files { main, live: None }, iter::empty(), iter::empty())?.settings)
}

/// Defaults that differ in a pod. Load balancers take a while to notice that a pod is terminating.
fn pod_defaults() -> Map<String, Value> {
    Map::from_iter([("drain_delay".to_owned(), json!("5s"))])
}

impl ResourceBuilder<'_> {
    /// The nodes' configuration file. The error lists everything that is invalid.
    pub fn config(&self) -> Result<Config, InvalidConfig> {
        let asked = &self.cluster.spec.config.0;
        if let Some(name) = asked.keys().find(|name| NodeConfig::is_managed(name)) {
            return Err(InvalidConfig::Managed(name.clone()));
        }
        let mut settings = pod_defaults();
        if self.cluster.spec.storage.backup_claim.is_some() {
            // Clusters that share a claim must not list, serve or delete each other's backups.
            let folder = format!("{BACKUP_DIRECTORY}/{}", self.names.cluster);
            settings.insert("backup_target".into(), json!(folder));
        }
        settings.extend(asked.clone());
        settings.extend(self.managed_settings());
        read(&file(&settings))?;
        settings.retain(|name, _| !may_be_live(name));
        let text = file(&settings);
        let name = self.names.config(&hash(&json!(text)));
        Ok(Config { text, name })
    }

    pub fn config_map(&self, config: &Config) -> Value {
        let fields = json!({ "immutable": true, "data": { "config.yaml": config.text } });
        self.object("v1", "ConfigMap", &config.name, fields)
    }

    fn managed_settings(&self) -> Map<String, Value> {
        // Without a namespace, names resolve in the pod's own. Objects that a backup tool restores into
        // another namespace must not connect to the original cluster, whose nodes would stop taking writes.
        let peers = self.names.peers();
        let mut settings = json!({
            "bind_address": "0.0.0.0",
            "port": CLIENT_PORT,
            "peer_port": PEER_PORT,
            "data_dir": "/data/kvs",
            "cluster_file": format!("/etc/kvs/identity/{CLUSTER_FILE}"),
            "seed_nodes": [format!("{peers}:{CLIENT_PORT}")],
        });
        if self.cluster.spec.tls.mode == TlsMode::Secret {
            settings["tls"] =
                json!({ "cert_file": "/etc/kvs/tls/tls.crt", "key_file": "/etc/kvs/tls/tls.key" });
        }
        if let Some(site) = &self.cluster.spec.site {
            settings["site"] = json!(site.name);
            // They are validated with this file, but written to the live one.
            settings[LINKS] = json!(site.links);
        }
        settings.as_object().cloned().unwrap_or_default()
    }
}

/// Key of the file in the `ConfigMap`, which pods see as [`kvs_config::POD_LIVE_FILE`].
const LIVE_FILE: &str = "live.yaml";
/// Setting that lists fenced nodes.
const FENCED: &str = "fenced";
/// Setting that keeps empty nodes from initializing a cluster.
const JOIN_ONLY: &str = "join_only";
/// Setting with the times of backups.
const BACKUP_SCHEDULE: &str = "backup_schedule";
/// Key in the `ConfigMap` for [`StoreState::Unknown`]. Without it, `join_only` means that there was a store, as
/// it did for earlier operators.
const UNKNOWN: &str = "store-unknown";
/// Key in the `ConfigMap` for [`StoreState::Shared`].
const SHARED: &str = "store-shared";
/// Setting with the addresses of other sites.
const LINKS: &str = "links";

/// Key of the file that the pods of a site read instead, which also has the links. Pods from before `spec.site` would
/// not start with links. And pods that were copied to another namespace must not dial, even before the operator acts.
pub(super) fn site_file(namespace: &str) -> String {
    format!("site.{namespace}.yaml")
}

/// Content of the live `ConfigMap`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LiveConfig {
    /// From `spec.config`.
    pub settings: Map<String, Value>,
    /// Nodes that open neither disk nor port when they start.
    pub fenced: BTreeSet<Ordinal>,
    pub store: StoreState,
    /// The addresses that nodes dial.
    pub links: Vec<String>,
    /// For a site: the uid of the namespace that it belongs in.
    pub home: Option<String>,
}

impl LiveConfig {
    /// Parses the `ConfigMap`. An absent or invalid one counts as empty.
    pub fn read(map: &Value, names: &Names) -> Self {
        let of_site = map["data"][site_file(&names.namespace)].as_str();
        let text = of_site.or(map["data"][LIVE_FILE].as_str()).unwrap_or_default();
        let mut settings: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
        let fenced = settings.remove(FENCED).unwrap_or_default();
        let fenced = fenced.as_array().into_iter().flatten().filter_map(Value::as_str);
        let fenced = fenced.filter_map(|name| names.node_ordinal(name)).collect();
        let store = match settings.remove(JOIN_ONLY) {
            _ if !map["data"][SHARED].is_null() => StoreState::Shared,
            Some(Value::Bool(true)) if map["data"][UNKNOWN].is_null() => StoreState::Initialized,
            Some(Value::Bool(true)) => StoreState::Unknown,
            _ => StoreState::New,
        };
        let links = settings.remove(LINKS).and_then(|links| serde_json::from_value(links).ok());
        let home = map["metadata"]["annotations"][HOME].as_str().map(str::to_owned);
        Self { settings, fenced, store, links: links.unwrap_or_default(), home }
    }

    /// Returns the `wanted` settings that may replace the present ones now. A first backup schedule waits until all
    /// pods have the template with `template_hash`, since earlier pods may lack its target and recipients.
    pub fn next_settings(
        &self,
        mut wanted: Map<String, Value>,
        observed: &ObservedState,
        template_hash: &str,
    ) -> Map<String, Value> {
        let is_rolled_out = observed.set.as_ref().is_none_or(|set| {
            let is_known = set.template_hash == template_hash && set.generation_observed;
            is_known && observed.pods.values().all(|pod| pod.revision == set.update)
        });
        if !is_rolled_out && self.settings.get(BACKUP_SCHEDULE).is_none_or(Value::is_null) {
            wanted.remove(BACKUP_SCHEDULE);
        }
        wanted
    }
}

impl ResourceBuilder<'_> {
    /// The settings in `spec.config` that nodes reload without a restart. They are not validated here. The setting
    /// `join_only` is left to [`LiveConfig::store`], which follows from it.
    pub fn live_settings(&self) -> Map<String, Value> {
        let mut settings = self.cluster.spec.config.0.clone();
        settings.retain(|name, _| may_be_live(name) && name != JOIN_ONLY);
        settings
    }

    pub fn live_config_map(&self, live: &LiveConfig) -> Value {
        let mut settings = live.settings.clone();
        let fenced: Vec<_> = live.fenced.iter().map(|ordinal| self.names.node(*ordinal)).collect();
        settings.insert(FENCED.into(), json!(fenced));
        if live.store != StoreState::New {
            settings.insert(JOIN_ONLY.into(), json!(true));
        }
        let mut fields = json!({ "data": { LIVE_FILE: file(&settings) } });
        if self.cluster.spec.site.is_some() {
            settings.insert(LINKS.into(), json!(live.links));
            fields["data"][site_file(&self.names.namespace)] = json!(file(&settings));
        }
        match live.store {
            StoreState::Unknown => fields["data"][UNKNOWN] = json!("true"),
            StoreState::Shared => fields["data"][SHARED] = json!("true"),
            StoreState::New | StoreState::Initialized => {}
        }
        if let Some(home) = &live.home {
            fields["metadata"] = json!({ "annotations": { HOME: home } });
        }
        self.object("v1", "ConfigMap", &self.names.live(), fields)
    }
}
