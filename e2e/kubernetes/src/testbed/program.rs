//! An application that has nothing but the Secret of a `KvsUser`: the command `kvs` in a pod of its own.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{LogParams, Patch, PatchParams};
use serde_json::json;
use tokio::time::Instant;

use super::Cluster;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);

/// How a container gets the Secret with this name.
#[derive(Clone, Copy)]
pub(crate) enum Delivery<'a> {
    Mount(&'a str),
    EnvFrom(&'a str),
}

pub(crate) struct Program {
    cluster: Cluster,
    pod: String,
}

impl Program {
    /// Starts a pod beside a cluster. It runs `kvs` only once, so a program that has failed stays silent.
    pub(crate) async fn start(
        cluster: &Cluster,
        (pod, image): (&str, &str),
        arguments: &[&str],
        delivery: Delivery<'_>,
    ) -> Result<Self, Failure> {
        let mut container = json!({
            "name": "kvs", "image": image, "args": arguments,
            "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        });
        let mut volumes = Vec::new();
        match delivery {
            Delivery::Mount(secret) => {
                container["volumeMounts"] = json!([{ "name": "kvs", "mountPath": "/var/run/kvs" }]);
                volumes.push(json!({ "name": "kvs", "secret": { "secretName": secret } }));
            }
            Delivery::EnvFrom(secret) => {
                container["envFrom"] = json!([{ "secretRef": { "name": secret } }]);
            }
        }
        let object = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": pod },
            "spec": {
                "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": [container],
                "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
                "volumes": volumes,
            },
        });
        kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &object).await?;
        Ok(Self { cluster: cluster.clone(), pod: pod.to_owned() })
    }

    /// Waits until the program has printed this text, and returns all that it has printed.
    pub(crate) async fn wait_for_output(&self, text: &str) -> Result<String, Failure> {
        let (pods, began) = (self.cluster.of::<Pod>(), Instant::now());
        let has_printed = async || {
            // A change of a pod makes its kubelet update the mounted files at once.
            let note = format!("{} s for {text}", began.elapsed().as_secs());
            let patch = Patch::Merge(json!({ "metadata": { "annotations": { "waited": note } } }));
            pods.patch(&self.pod, &PatchParams::default(), &patch).await?;
            let log = pods.logs(&self.pod, &LogParams::default()).await?;
            expect(log.contains(text), || log.clone()).map(|()| Some(log))
        };
        Ok(until(&format!("the pod {} prints {text}", self.pod), WITHIN, has_printed).await?.0)
    }
}
