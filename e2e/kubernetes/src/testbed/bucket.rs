//! An S3 server within the cluster, with a bucket `backups`.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use serde_json::{Value, json};

use super::Testbed;
use super::authority::Authority;
use crate::failure::Failure;
use crate::kubernetes;
use crate::wait::until;

/// The Secret with the bucket's credentials, named as in the examples.
const KEY: &str = "backup-key";
const PORT: u16 = 7070;

/// A bucket.
pub(crate) struct Bucket {
    /// URL of the server.
    pub(crate) endpoint: String,
    /// The `ConfigMap` with the CA of its certificate.
    pub(crate) authority: &'static str,
}

impl Bucket {
    /// Starts the server and waits until it answers.
    pub(crate) async fn start(
        testbed: &Testbed,
        namespace: &str,
        image: &str,
    ) -> Result<Self, Failure> {
        let bucket =
            Self { endpoint: format!("https://s3.{namespace}.svc"), authority: "s3-authority" };
        let authority = Authority::new(testbed, namespace, bucket.authority).await?;
        authority.issue(testbed, namespace, "s3-tls", &[format!("s3.{namespace}.svc")]).await?;
        for object in [key(), service(), pod(image)] {
            kubernetes::apply_object(&testbed.client, namespace, &object).await?;
        }
        let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), namespace);
        until("the S3 server is ready", Duration::from_mins(1), async || {
            Ok(kubernetes::is_ready(&pods.get("s3").await?).then_some(()))
        })
        .await?;
        Ok(bucket)
    }

    /// Settings that replace the bucket of the examples.
    pub(crate) fn spec(&self) -> Value {
        json!({
            "caConfigMap": self.authority,
            "config": {
                "auth_enabled": false,
                "backup_s3": { "endpoint": self.endpoint, "region": "us-east-1" },
            },
        })
    }
}

fn key() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": KEY },
        "stringData": { "id": "e2e", "secret": "e2e-signs-with-this" },
    })
}

fn service() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "s3" },
        "spec": {
            "selector": { "app": "s3" }, "ports": [{ "port": 443, "targetPort": PORT }],
        },
    })
}

/// Buckets are folders, so a mounted one exists.
fn pod(image: &str) -> Value {
    let from = |key: &str| json!({ "secretKeyRef": { "name": KEY, "key": key } });
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "s3", "labels": { "app": "s3" } },
        "spec": {
            "automountServiceAccountToken": false, "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 1,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": 65_532, "runAsGroup": 65_532, "fsGroup": 65_532,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [{
                "name": "s3", "image": image,
                "args": [
                    "--port", format!(":{PORT}"), "--cert", "/tls/tls.crt", "--key", "/tls/tls.key",
                    "--quiet", "posix", "/buckets",
                ],
                "env": [
                    { "name": "ROOT_ACCESS_KEY", "valueFrom": from("id") },
                    { "name": "ROOT_SECRET_KEY", "valueFrom": from("secret") },
                ],
                "readinessProbe": { "tcpSocket": { "port": PORT }, "periodSeconds": 1 },
                "volumeMounts": [
                    { "name": "data", "mountPath": "/buckets" },
                    { "name": "data", "mountPath": "/bucket", "subPath": "backups" },
                    { "name": "tls", "mountPath": "/tls", "readOnly": true },
                ],
                "securityContext": {
                    "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                    "capabilities": { "drop": ["ALL"] },
                },
            }],
            "volumes": [
                { "name": "data", "emptyDir": {} },
                { "name": "tls", "secret": { "secretName": "s3-tls", "defaultMode": 0o440 } },
            ],
        },
    })
}
