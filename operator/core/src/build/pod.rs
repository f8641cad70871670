//! Pod template of nodes.

use serde_json::{Value, json};

use super::config::site_file;
use super::{Config, ResourceBuilder, dedup_by, merge, to_json};
use crate::connection::ClientPort;
use crate::crd::TlsMode;
use crate::names::{
    ALLOW_PLAIN_HTTP, BACKUP_DIRECTORY, CLIENT_PORT, CONTAINER, DATA_DIRECTORY, LINK_PORT,
    PEER_PORT, TLS_VOLUME,
};

/// Readable for owner and group; `fsGroup` sets the group.
const SECRET_MODE: i32 = 0o440;
/// Without this annotation, `kubectl exec` and `kubectl logs` use the first container, which may be an injected one.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

pub(super) fn mount(name: &str, path: &str) -> Value {
    json!({ "name": name, "mountPath": path, "readOnly": true })
}

pub(super) fn secret(name: &str, secret: &str) -> Value {
    json!({ "name": name, "secret": { "secretName": secret, "defaultMode": SECRET_MODE } })
}

pub(super) fn claimed(name: &str, claim: &str) -> Value {
    json!({ "name": name, "persistentVolumeClaim": { "claimName": claim } })
}

impl ResourceBuilder<'_> {
    /// The pod template with this configuration.
    pub fn pod(&self, config: &Config) -> Value {
        let spec = &self.cluster.spec;
        let mut labels = to_json(&spec.inherited_metadata.labels);
        merge(&mut labels, to_json(&spec.pod_labels));
        merge(&mut labels, to_json(&self.names.labels()));
        let mut template = json!({
            "metadata": { "labels": labels, "annotations": { DEFAULT_CONTAINER: CONTAINER } },
            "spec": {
                "serviceAccountName": self.names.cluster,
                "automountServiceAccountToken": self.reviews_tokens(),
                "enableServiceLinks": false,
                "terminationGracePeriodSeconds": config.grace_seconds(),
                "securityContext": self.security_context(),
                "containers": [self.container()],
                "volumes": self.volumes(&config.name),
                "topologySpreadConstraints": self.topology_spread(),
            },
        });
        merge(&mut template, self.scheduling());
        template
    }

    /// Whether nodes send a TokenReview for each token of a ServiceAccount.
    pub(super) fn reviews_tokens(&self) -> bool {
        self.cluster.spec.config.accepts_service_accounts()
    }

    /// Scheduling constraints and annotations from the spec.
    pub(super) fn scheduling(&self) -> Value {
        let spec = &self.cluster.spec;
        let mut pod = json!({});
        let mut put = |name: &str, value: Value, is_there: bool| {
            if is_there {
                pod[name] = value;
            }
        };
        put("nodeSelector", to_json(&spec.node_selector), !spec.node_selector.is_empty());
        put("tolerations", to_json(&spec.tolerations), !spec.tolerations.is_empty());
        put("affinity", to_json(&spec.affinity), spec.affinity.is_some());
        put(
            "imagePullSecrets",
            dedup_by(spec.image_pull_secrets.iter().map(to_json), &["name"]).into(),
            !spec.image_pull_secrets.is_empty(),
        );
        let class = &spec.priority_class_name;
        put("priorityClassName", to_json(class), class.is_some());
        let mut template = json!({ "spec": pod });
        let mut annotations = spec.inherited_metadata.annotations.clone();
        annotations.extend(spec.pod_annotations.clone());
        if !annotations.is_empty() {
            template["metadata"] = json!({ "annotations": annotations });
        }
        template
    }

    fn container(&self) -> Value {
        let live = match self.cluster.spec.site {
            Some(_) => format!("/etc/kvs/live/{}", site_file("$(POD_NAMESPACE)")),
            None => kvs_config::POD_LIVE_FILE.to_owned(),
        };
        let mut container = self.base_container();
        merge(
            &mut container,
            json!({
                "args": ["run", kvs_config::POD_FILE, "--live", live],
                "ports": [
                    { "name": "client", "containerPort": CLIENT_PORT, "protocol": "TCP" },
                    { "name": "peer", "containerPort": PEER_PORT, "protocol": "TCP" },
                    { "name": "gossip", "containerPort": PEER_PORT, "protocol": "UDP" },
                ],
                "env": self.env_vars(),
                "volumeMounts": self.mounts(),
            }),
        );
        merge(&mut container, self.probes());
        if let (Some(_), Value::Array(ports)) = (&self.cluster.spec.site, &mut container["ports"]) {
            ports.push(json!({ "name": "link", "containerPort": LINK_PORT, "protocol": "TCP" }));
        }
        container
    }

    /// The container with the node's image, without a command.
    pub(super) fn base_container(&self) -> Value {
        let spec = &self.cluster.spec;
        let mut container = json!({
            "name": CONTAINER,
            "image": spec.image.as_ref().unwrap_or(&self.environment.image),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": { "drop": ["ALL"] },
            },
        });
        if let Some(policy) = spec.image_pull_policy {
            container["imagePullPolicy"] = json!(policy.name());
        }
        if let Some(resources) = &spec.resources {
            container["resources"] = to_json(resources);
        }
        container
    }

    /// Startup may take a week: neither a store in recovery nor a fenced node may be killed for it. Readiness
    /// is decided by the node. Only a process that answered before and no longer does is restarted.
    fn probes(&self) -> Value {
        // Nodes answer probes in either scheme, but those of 0.5 only in that of their certificate.
        let scheme = if self.cluster.spec.tls.mode == TlsMode::Secret { "HTTPS" } else { "HTTP" };
        let get = |path: &str| json!({ "path": path, "port": "client", "scheme": scheme });
        json!({
            "startupProbe": { "httpGet": get("/livez"), "periodSeconds": 1, "failureThreshold": 604_800 },
            "readinessProbe": {
                "httpGet": get("/readyz"), "periodSeconds": 2, "timeoutSeconds": 3, "failureThreshold": 1,
            },
            "livenessProbe": {
                "httpGet": get("/livez"), "periodSeconds": 10, "timeoutSeconds": 5,
                "failureThreshold": 6,
            },
        })
    }

    fn env_vars(&self) -> Vec<Value> {
        let from = |name: &str, field: &str| {
            json!({
                "name": name,
                "valueFrom": { "fieldRef": { "apiVersion": "v1", "fieldPath": field } },
            })
        };
        let mut own = if self.names.joined_site.is_some() {
            let node =
                json!({ "name": "KVS__NODE_ID", "value": self.names.at_site("$(POD_NAME)") });
            vec![from("POD_NAME", "metadata.name"), node]
        } else {
            vec![from("KVS__NODE_ID", "metadata.name")]
        };
        own.push(from("KVS__ADVERTISE_ADDRESS", "status.podIP"));
        let allows_plain = ClientPort::of(&self.cluster.spec.tls).allows_plain;
        own.push(json!({ "name": ALLOW_PLAIN_HTTP, "value": allows_plain.to_string() }));
        if self.cluster.spec.site.is_some() || self.cluster.spec.hub.is_some() {
            own.push(from("POD_NAMESPACE", "metadata.namespace"));
        }
        own.extend(self.invitation().map(|(variable, _, _)| variable));
        let ca_bundle = self.ca_bundle().map(|(variable, _, _)| variable);
        // `caConfigMap` takes precedence over a variable in `spec.env`.
        let own = own.into_iter().chain(ca_bundle);
        dedup_by(own.chain(self.cluster.spec.env.iter().map(to_json)), &["name"])
    }

    /// Variable, mount and volume for the certificates in `spec.caConfigMap`.
    pub(super) fn ca_bundle(&self) -> Option<(Value, Value, Value)> {
        let map = self.cluster.spec.ca_config_map.as_ref()?;
        Some((
            json!({ "name": "SSL_CERT_FILE", "value": "/etc/kvs/authorities/ca.crt" }),
            mount("authorities", "/etc/kvs/authorities"),
            json!({ "name": "authorities", "configMap": { "name": map } }),
        ))
    }

    fn mounts(&self) -> Vec<Value> {
        let mut mounts = vec![
            json!({ "name": "data", "mountPath": DATA_DIRECTORY }),
            mount("config", "/etc/kvs/config"),
            mount("live", "/etc/kvs/live"),
            mount("identity", "/etc/kvs/identity"),
        ];
        if self.cluster.spec.tls.mode == TlsMode::Secret {
            mounts.push(mount(TLS_VOLUME, "/etc/kvs/tls"));
        }
        mounts.extend(self.ca_bundle().map(|(_, mount, _)| mount));
        mounts.extend(self.invitation().map(|(_, mount, _)| mount));
        if self.cluster.spec.storage.backup_claim.is_some() {
            mounts.push(json!({ "name": "backups", "mountPath": BACKUP_DIRECTORY }));
        }
        mounts
    }

    fn volumes(&self, config: &str) -> Vec<Value> {
        let mut volumes = vec![
            json!({ "name": "config", "configMap": { "name": config } }),
            json!({ "name": "live", "configMap": { "name": self.names.live(), "optional": true } }),
            secret("identity", &self.identity_secret_name()),
        ];
        let tls = &self.cluster.spec.tls;
        if tls.mode == TlsMode::Secret {
            volumes.push(secret(TLS_VOLUME, tls.secret_name.as_deref().unwrap_or_default()));
        }
        volumes.extend(self.ca_bundle().map(|(_, _, volume)| volume));
        volumes.extend(self.invitation().map(|(_, _, volume)| volume));
        let backups = self.cluster.spec.storage.backup_claim.as_ref();
        volumes.extend(backups.map(|claim| claimed("backups", claim)));
        volumes
    }

    fn topology_spread(&self) -> Vec<Value> {
        let selector = json!({ "matchLabels": self.names.selector() });
        let over = |key: &str| {
            json!({
                "maxSkew": 1,
                "topologyKey": key,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": selector,
            })
        };
        let Some(asked) = &self.cluster.spec.topology_spread else {
            return ["kubernetes.io/hostname", "topology.kubernetes.io/zone"].map(over).to_vec();
        };
        let mut asked = dedup_by(asked.iter().map(to_json), &["topologyKey", "whenUnsatisfiable"]);
        for constraint in asked.iter_mut().filter(|one| one.get("labelSelector").is_none()) {
            constraint["labelSelector"] = selector.clone();
        }
        asked
    }
}
