//! A `KvsCluster` as one site of a store that spans several Kubernetes clusters.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ServiceType;
use super::kubernetes::{ANNOTATION_NAMES, rules};
use super::pods::RESERVED;

/// CEL: the value is the name of a site.
pub(super) const SITE_NAME: (&str, &str) = (
    "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
    "the name of a site has lower-case letters, digits and hyphens, and no hyphen at either end",
);

/// CEL: the value is a host with a port from 1 to 65535.
pub(super) const ADDRESS: (&str, &str) = (
    "self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?|\\\\[[0-9A-Fa-f:.]+\\\\]):\
     ([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')",
    "write a host and a port, such as kvs.fra.example.org:9081 or [2001:db8::1]:9081",
);

/// A rule of the whole object. Without other sites, a change that added `spec.site` can be reverted.
pub(super) const REMOVAL: (&str, &str) = (
    "has(self.spec.site) || !has(oldSelf.spec.site) || !has(oldSelf.status) || !has(oldSelf.status.otherSites)",
    "spec.site cannot be removed while the store has other sites: remove those first, with `kvs cluster remove \
     --site NAME`",
);

/// One site of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Site {
    /// Name of this site, such as `fra`. Each site of a store needs its own.
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = rules(&[
        SITE_NAME,
        ("self == oldSelf", "spec.site.name cannot change: the other sites know the members by it"),
    ])))]
    pub name: String,

    /// Copies the data from another site, and never starts an empty store. All sites but the first one need it,
    /// and the first one gets `config.join_only` instead.
    #[serde(default)]
    pub join: bool,

    /// Addresses of other sites, as `host:port`. Only one of two sites needs the address of the other. Changing
    /// them restarts no pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "set"))]
    pub links: Vec<String>,

    /// Creates the Service `NAME-link`, which other sites dial (default: none, so this site only dials out).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<LinkService>,

    /// The `host:port` at which other sites reach this one, for `kubectl kvs invite` (default: the address of
    /// the load balancer).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,

    /// Networks that may open links, such as `203.0.113.0/24` (default: all). They apply to the load balancer
    /// and to the NetworkPolicy. A link always requires the cluster's secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "set"))]
    pub allowed_networks: Vec<String>,
}

/// Service for links from other sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[
    (
        "!has(self.loadBalancerClass) || self.type == 'LoadBalancer'",
        "spec.site.service.loadBalancerClass needs type: LoadBalancer",
    ),
    (
        "!has(self.nodePort) || self.type != 'ClusterIP'",
        "spec.site.service.nodePort needs type: NodePort or LoadBalancer",
    ),
])))]
pub struct LinkService {
    /// `LoadBalancer`, `NodePort`, or `ClusterIP` behind a TCP proxy of your own.
    #[serde(rename = "type")]
    pub kind: ServiceType,

    /// The controller that provides the load balancer, such as `service.k8s.aws/nlb` (default: that of the cloud
    /// provider). Kubernetes cannot change it for an existing load balancer, so delete the Service after a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub load_balancer_class: Option<String>,

    /// The port on every machine, from the range that your Kubernetes allows (default: any free one). With it, the
    /// address stays the same if the Service is created again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub node_port: Option<i32>,

    /// Annotations of the Service, such as options of the cloud provider's load balancer. AWS's controller creates an
    /// internal one, unless `service.beta.kubernetes.io/aws-load-balancer-scheme` is `internet-facing`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = rules(&[ANNOTATION_NAMES, RESERVED])))]
    pub annotations: BTreeMap<String, String>,
}

impl Site {
    /// Whether this site makes the changes of a `KvsUser` or `KvsConfigMap` with this `spec.ownerSite`.
    pub fn owns(&self, owner_site: Option<&str>) -> bool {
        owner_site.map_or(!self.join, |owner| owner == self.name)
    }
}

/// Another site of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OtherSite {
    /// Name of the site.
    pub name: String,
    /// Number of its members.
    pub members: i32,
    /// Whether its writes arrive, over one link or through one other site.
    pub connected: bool,
}

/// A link to another site, or an attempt to open one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Link {
    /// The other site, once it has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The address that this site dials. It is missing if the other site dials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Whether the link works.
    pub up: bool,
    /// The node of this site that has the link, while it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
    /// Why the link does not work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
