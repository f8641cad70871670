//! How other sites reach this one, and which sites it dials.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{ResourceBuilder, merge};
use crate::crd::{ServiceType, Site};
use crate::names::LINK_PORT;
use crate::observed::ObservedState;

impl ResourceBuilder<'_> {
    /// It includes unready pods, because a site that has lost its disks gets its data over a link.
    pub(super) fn link_service(&self) -> Option<Value> {
        let site = self.cluster.spec.site.as_ref()?;
        let asked = site.service.as_ref()?;
        let mut fields = json!({ "spec": {
            "type": asked.kind.name(),
            "publishNotReadyAddresses": true,
            "selector": self.names.selector(),
            "ports": [{ "name": "link", "port": LINK_PORT, "targetPort": "link", "protocol": "TCP" }],
        } });
        if !asked.annotations.is_empty() {
            fields["metadata"] = json!({ "annotations": asked.annotations });
        }
        if let Some(class) = &asked.load_balancer_class {
            fields["spec"]["loadBalancerClass"] = json!(class);
        }
        if let Some(port) = asked.node_port {
            fields["spec"]["ports"][0]["nodePort"] = json!(port);
        }
        if !site.allowed_networks.is_empty() && asked.kind != ServiceType::ClusterIP {
            // Otherwise the NetworkPolicy sees the address of a machine instead of the caller's.
            fields["spec"]["externalTrafficPolicy"] = json!("Local");
            if asked.kind == ServiceType::LoadBalancer {
                fields["spec"]["loadBalancerSourceRanges"] = json!(site.allowed_networks);
            }
        }
        Some(self.object("v1", "Service", &self.names.link(), fields))
    }

    /// Makes the Service for links select no pod. Leaving it out would not do, since it may have been copied, too.
    pub fn close_link_service(&self, objects: &mut [Value]) {
        let name = self.names.link();
        let is_it = |one: &&mut Value| one["kind"] == "Service" && one["metadata"]["name"] == name;
        if let Some(service) = objects.iter_mut().find(is_it) {
            merge(service, json!({ "spec": { "selector": { "kvs.kalzu.dev/copy": "unlinked" } } }));
        }
    }

    /// The addresses for the live `ConfigMap`, which keeps `current` while the configuration is invalid.
    pub fn links(&self, observed: &ObservedState, current: Vec<String>) -> Vec<String> {
        let site = self.cluster.spec.site.as_ref().filter(|_| observed.copied_to().is_none());
        let Some(site) = site else { return Vec::new() };
        if self.config().is_ok() { site.links.clone() } else { current }
    }
}

pub(super) fn ingress(site: &Site) -> Value {
    let mut rule = json!({ "ports": [tcp(LINK_PORT)] });
    if !site.allowed_networks.is_empty() {
        let block = |network| json!({ "ipBlock": { "cidr": network } });
        rule["from"] = site.allowed_networks.iter().map(block).collect();
    }
    rule
}

/// A policy cannot name hosts. If an address is a Service of this Kubernetes cluster, the port behind it counts.
pub(super) fn egress(site: &Site) -> Option<Value> {
    let ports = site.links.iter().filter_map(|link| link.rsplit(':').next()?.parse().ok());
    let ports: BTreeSet<u16> = ports.chain([LINK_PORT]).collect();
    let ports: Value = ports.into_iter().map(tcp).collect();
    (!site.links.is_empty()).then(|| json!({ "ports": ports }))
}

fn tcp(port: u16) -> Value {
    json!({ "port": port, "protocol": "TCP" })
}
