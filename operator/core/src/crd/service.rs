//! The Service for clients, and its TLS.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::{ANNOTATION_NAMES, OBJECT_NAME, rules};

/// Service for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[(
    "self.type == 'LoadBalancer' || !has(self.annotations) || \
     !('service.beta.kubernetes.io/load-balancer-source-ranges' in self.annotations)",
    "the annotation service.beta.kubernetes.io/load-balancer-source-ranges is for spec.service.type: LoadBalancer \
     alone",
)])))]
pub struct Service {
    /// `ClusterIP`: reachable within the Kubernetes cluster. `NodePort`: on a port of every machine.
    /// `LoadBalancer`: through a load balancer of the cloud provider.
    #[serde(default, rename = "type")]
    pub kind: ServiceType,

    /// Annotations of the Service, such as options of the cloud provider's load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[
        ANNOTATION_NAMES,
        (
            "self.all(k, !k.startsWith('kvs.kalzu.dev/'))",
            "names that begin with kvs.kalzu.dev/ are the operator's own; choose others",
        ),
    ])))]
    pub annotations: BTreeMap<String, String>,

    /// Also creates a Service of the same type for each pod, for clients that stay with one node.
    #[serde(default)]
    pub per_pod: bool,
}

/// Type of a Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// Within the Kubernetes cluster.
    #[default]
    ClusterIP,
    /// On a port of every machine.
    NodePort,
    /// Through a load balancer of the cloud provider.
    LoadBalancer,
}

impl ServiceType {
    pub const fn name(self) -> &'static str {
        match self {
            Self::ClusterIP => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}

/// TLS for clients. Nodes always use TLS among themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[
    (
        "self.mode != 'Secret' || has(self.secretName)",
        "spec.tls.mode is Secret, so spec.tls.secretName must name a Secret with tls.crt and tls.key",
    ),
    (
        "self.mode == 'Secret' || !has(self.secretName)",
        "spec.tls.secretName has no effect unless spec.tls.mode is Secret; write mode: Secret, or leave \
         the name out",
    ),
    (
        "self.mode != 'Off' || !has(self.allowPlainHttp) || self.allowPlainHttp",
        "spec.tls.mode is Off, so clients need plain HTTP; write mode: Auto, or allowPlainHttp: true",
    ),
    // The API server has stored `Off` in the clusters of 0.5. Replacing one with its unchanged manifest would apply the new default.
    (
        "oldSelf.mode != 'Off' || self.mode == 'Off' || has(self.allowPlainHttp)",
        "the clients of this cluster use plain HTTP: set spec.tls.allowPlainHttp to true until they have moved to TLS, \
         or keep spec.tls.mode: Off",
    ),
])))]
pub struct Tls {
    /// `Auto`: HTTPS with certificates from the store's own CA. `Secret`: HTTPS with the certificate in `secretName`.
    /// `Off`: clients get an address with plain HTTP, as behind a service mesh.
    #[serde(default)]
    pub mode: TlsMode,

    /// Name of a Secret with `tls.crt` and `tls.key`, as cert-manager creates it. Clients get its `ca.crt`. Nodes reload a new
    /// certificate without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.tls.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub secret_name: Option<String>,

    /// Whether nodes also accept plain HTTP from other pods, in which tokens and values are not encrypted (default: only
    /// with the mode `Off`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_plain_http: Option<bool>,
}

/// TLS mode for clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum TlsMode {
    /// HTTPS with certificates from the store's own CA.
    #[default]
    Auto,
    /// HTTPS with a certificate from a Secret.
    Secret,
    /// Plain HTTP.
    Off,
}
