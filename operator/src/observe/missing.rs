//! Missing objects that the spec refers to. The kubelet reports them in events only.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::api::ListParams;
use kube::{Api, Client, Error, ResourceExt as _};
use kvs_operator_core::backup::volume;
use kvs_operator_core::build::ResourceBuilder;
use kvs_operator_core::observed::{ObservedPod, ObservedState, Readiness};

use super::{config_map, pod};

/// Sets the problem of pods that were never ready and mount a missing object. Pods with an older template may
/// not mount it.
pub(super) async fn report(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    observed: &mut ObservedState,
    pods: &[Pod],
) -> Result<(), Error> {
    let waits = |pod: &ObservedPod| pod.ready == Readiness::Never && pod.problem.is_none();
    if !observed.pods.values().any(waits) {
        return Ok(());
    }
    for missing in find(client, builder).await? {
        for pod in pods.iter().filter(|pod| missing.is_mounted(pod)) {
            let ordinal = builder.names.ordinal(&pod.name_any());
            let observed = ordinal.and_then(|ordinal| observed.pods.get_mut(&ordinal));
            if let Some(observed) = observed.filter(|pod| waits(pod)) {
                observed.problem = Some(missing.to_string());
            }
        }
    }
    Ok(())
}

/// Why pods must not get the claim for backups.
pub(super) async fn backup_claim(
    client: &Client,
    builder: &ResourceBuilder<'_>,
) -> Result<Option<String>, Error> {
    let spec = &builder.cluster.spec;
    let Some(name) = &spec.storage.backup_claim else { return Ok(None) };
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &builder.names.namespace);
    // The operator may list claims, but not get them.
    let found =
        claims.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await?;
    Ok(volume::problem(name, found.items.first(), spec.replicas))
}

#[derive(Debug, thiserror::Error)]
enum MissingObject<'a> {
    #[error("there is no Secret {0}, which spec.tls.secretName names")]
    Secret(&'a str),
    #[error("there is no ConfigMap {0}, which spec.caConfigMap names")]
    Map(&'a str),
}

impl MissingObject<'_> {
    fn is_mounted(&self, pod: &Pod) -> bool {
        match self {
            Self::Secret(name) => pod::mounts_secret(pod, name),
            Self::Map(name) => pod::mounts(pod, name),
        }
    }
}

async fn find<'a>(
    client: &Client,
    builder: &ResourceBuilder<'a>,
) -> Result<Vec<MissingObject<'a>>, Error> {
    let (spec, namespace) = (&builder.cluster.spec, builder.names.namespace.as_str());
    let mut missing = Vec::new();
    if let Some(secret) = &spec.tls.secret_name
        && Api::<Secret>::namespaced(client.clone(), namespace).get_opt(secret).await?.is_none()
    {
        missing.push(MissingObject::Secret(secret));
    }
    if let Some(map) = &spec.ca_config_map
        && config_map(client, namespace, map).await?.is_none()
    {
        missing.push(MissingObject::Map(map));
    }
    Ok(missing)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pods_that_mount_a_missing_object_report_it() {
        let pod = |volumes: serde_json::Value| -> Pod {
            serde_json::from_value(json!({ "spec": { "containers": [], "volumes": volumes } }))
                .unwrap()
        };
        let new = pod(json!([
            { "name": "tls", "secret": { "secretName": "web" } }, { "name": "ca", "configMap": { "name": "ca" } },
        ]));
        let old = pod(json!([{ "name": "identity", "secret": { "secretName": "db-identity" } }]));
        for missing in [MissingObject::Secret("web"), MissingObject::Map("ca")] {
            assert_eq!(
                (missing.is_mounted(&new), missing.is_mounted(&old)),
                (true, false),
                "{missing}"
            );
        }
    }
}
