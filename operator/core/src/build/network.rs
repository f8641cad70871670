//! Services, the `ConfigMap` for clients, network policy and disruption budget.

use std::collections::BTreeSet;

use kvs_types::UnixMillis;
use serde_json::{Value, json};

use super::{ResourceBuilder, merge, site, to_json};
use crate::connection::{CA, Connection, URL, reports_tls};
use crate::names::{CLIENT_PORT, MANAGER, PEER_PORT, SINCE};

/// One pod may be down. Evicting a pod that is not ready is always allowed, or machines could not be drained.
pub(super) fn budget(builder: &ResourceBuilder<'_>) -> Value {
    let fields = json!({ "spec": {
        "maxUnavailable": 1,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": { "matchLabels": builder.names.selector() },
    } });
    builder.object("policy/v1", "PodDisruptionBudget", &builder.names.cluster, fields)
}

/// Ingress: the client port from `allowedClients` and, for `KvsConfigMap`s, the operator; the peer port from
/// nodes and the operator. Egress: nodes
/// and DNS; any TCP port where backups go to S3 or OIDC issuers are configured; the API server where nodes
/// review tokens. A site also has the rules for its links.
pub(super) fn policy(builder: &ResourceBuilder<'_>) -> Value {
    let nodes = json!({ "podSelector": { "matchLabels": builder.names.selector() } });
    let operator = operator(&builder.environment.namespace);
    let port = |port: u16, protocol: &str| json!({ "port": port, "protocol": protocol });
    let between = [port(PEER_PORT, "TCP"), port(PEER_PORT, "UDP")];
    // Policies apply to the port behind the Service, which is 5353 on OpenShift.
    let names = [port(53, "UDP"), port(53, "TCP"), port(5353, "UDP"), port(5353, "TCP")];
    let mut egress = vec![json!({ "to": [nodes], "ports": between }), json!({ "ports": names })];
    let config = &builder.cluster.spec.config.0;
    let target = config.get("backup_target").and_then(Value::as_str);
    let issuers = config.get("oidc").and_then(Value::as_array).is_some_and(|all| !all.is_empty());
    let bucket = target.is_some_and(|target| target.starts_with("s3://"));
    if bucket || issuers || builder.cluster.spec.hub.is_some() {
        egress.push(json!({ "ports": [{ "protocol": "TCP" }] }));
    }
    if builder.reviews_tokens() {
        // Policies apply to the port behind the Service: 8443 with minikube, 16443 with MicroK8s.
        let ports = [443, 6443, 8443, 16443].map(|at| port(at, "TCP"));
        egress.push(json!({ "ports": ports }));
    }
    let mut clients = json!({ "ports": [port(CLIENT_PORT, "TCP")] });
    let allowed = &builder.cluster.spec.allowed_clients;
    let mut of_operator = vec![port(PEER_PORT, "TCP")];
    if !allowed.is_empty() {
        clients["from"] = to_json(allowed);
        of_operator.push(port(CLIENT_PORT, "TCP"));
    }
    let mut ingress = vec![
        clients,
        json!({ "from": [nodes], "ports": between }),
        json!({ "from": [operator], "ports": of_operator }),
    ];
    if let Some(site) = &builder.cluster.spec.site {
        ingress.push(site::ingress(site));
        egress.extend(site::egress(site));
    }
    let fields = json!({ "spec": {
        "podSelector": { "matchLabels": builder.names.selector() },
        "policyTypes": ["Ingress", "Egress"],
        "ingress": ingress,
        "egress": egress,
    } });
    let name = &builder.names.cluster;
    builder.object("networking.k8s.io/v1", "NetworkPolicy", name, fields)
}

/// Policy peer for operators in a namespace.
fn operator(namespace: &str) -> Value {
    json!({
        "namespaceSelector": { "matchLabels": { NAMESPACE: namespace } },
        "podSelector": { "matchLabels": { "app.kubernetes.io/name": MANAGER } },
    })
}

/// Label with a namespace's name, set by Kubernetes.
const NAMESPACE: &str = "kubernetes.io/metadata.name";

/// Keeps the operators of other namespaces that the live policy allows. Otherwise two operators that manage
/// the same cluster, as after a second installation, would remove each other forever. The namespace of an
/// operator that is gone stays allowed; without the cluster's secret it can only open the port.
pub fn keep_other_operators(policy: &mut Value, live: &Value) {
    let peers = |policy: &Value| -> Vec<Value> {
        let rules = policy["spec"]["ingress"].as_array().into_iter().flatten();
        rules.filter_map(|rule| rule["from"].as_array()).flatten().cloned().collect()
    };
    let named = |peer: &Value| {
        let namespace = peer["namespaceSelector"]["matchLabels"][NAMESPACE].as_str()?;
        (*peer == operator(namespace)).then(|| namespace.to_owned())
    };
    let all: BTreeSet<String> =
        peers(policy).iter().chain(&peers(live)).filter_map(named).collect();
    let rules = policy["spec"]["ingress"].as_array_mut().into_iter().flatten();
    for rule in rules.filter(|rule| named(&rule["from"][0]).is_some()) {
        rule["from"] = all.iter().map(|namespace| operator(namespace)).collect();
    }
}

/// Label of the one Service that Prometheus scrapes. Each node is behind several, and should be scraped once.
/// This one also has nodes that are not ready.
const SCRAPED: &str = "kvs.kalzu.dev/scraped";

/// For node discovery, ready or not.
pub(super) fn peers(builder: &ResourceBuilder<'_>) -> Value {
    let fields = json!({ "metadata": { "labels": { SCRAPED: "true" } }, "spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": builder.names.selector(),
        "ports": [
            client_port(),
            { "name": "peer", "port": PEER_PORT, "targetPort": "peer", "protocol": "TCP" },
            { "name": "gossip", "port": PEER_PORT, "targetPort": "gossip", "protocol": "UDP" },
        ],
    } });
    builder.object("v1", "Service", &builder.names.peers(), fields)
}

/// Routes clients to ready nodes.
pub(super) fn clients(builder: &ResourceBuilder<'_>) -> Value {
    service(builder, &builder.names.cluster, json!({}))
}

/// For clients that stay with one node.
pub(super) fn per_pod(builder: &ResourceBuilder<'_>, ordinal: u32) -> Value {
    let pod = builder.names.pod(ordinal);
    let selector = json!({ "statefulset.kubernetes.io/pod-name": pod });
    service(builder, &pod, json!({ "spec": { "selector": selector } }))
}

fn service(builder: &ResourceBuilder<'_>, name: &str, more: Value) -> Value {
    let asked = &builder.cluster.spec.service;
    let mut fields = json!({ "spec": {
        "type": asked.kind.name(),
        "selector": builder.names.selector(),
        "ports": [client_port()],
    } });
    if !asked.annotations.is_empty() {
        fields["metadata"] = json!({ "annotations": asked.annotations });
    }
    merge(&mut fields, more);
    builder.object("v1", "Service", name, fields)
}

/// It has no `appProtocol`, since it serves both HTTP and HTTPS. Service meshes then detect the protocol.
fn client_port() -> Value {
    json!({ "name": "client", "port": CLIENT_PORT, "targetPort": "client", "protocol": "TCP" })
}

impl ResourceBuilder<'_> {
    /// The `ConfigMap` for clients that have no Secret of a `KvsUser`, such as pods that sign in with their ServiceAccount.
    pub fn connection_map(&self, connection: &Connection, since: UnixMillis) -> Value {
        let mut fields = json!({
            "metadata": { "annotations": { SINCE: since.0.to_string() } },
            "data": { URL: connection.url },
        });
        if let Some(ca) = &connection.ca {
            fields["data"][CA] = json!(ca);
        }
        self.object("v1", "ConfigMap", &self.names.connection(), fields)
    }
}

/// For the Prometheus operator.
pub(super) fn monitor(builder: &ResourceBuilder<'_>) -> Value {
    let spec = &builder.cluster.spec;
    let mut which = json!(builder.names.selector());
    which[SCRAPED] = json!("true");
    let mut endpoint = json!({ "port": "client", "path": "/metrics", "scheme": "http" });
    if reports_tls(builder.cluster) {
        endpoint["scheme"] = json!("https");
        // Pods are scraped by IP address, which no certificate covers; scraping sends no secret.
        endpoint["tlsConfig"] = json!({ "insecureSkipVerify": true });
    }
    let fields = json!({
        "metadata": { "labels": spec.monitoring_labels },
        "spec": { "selector": { "matchLabels": which }, "endpoints": [endpoint] },
    });
    builder.object("monitoring.coreos.com/v1", "ServiceMonitor", &builder.names.cluster, fields)
}
