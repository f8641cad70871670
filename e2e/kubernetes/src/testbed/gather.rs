//! Saves objects and logs of a failed scenario.

use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams, LogParams};
use serde_json::Value;

use super::{OPERATOR_NAMESPACE, Testbed};
use crate::failure::Failure;
use crate::{audit, kubernetes, say};

/// Kinds of objects to save.
const KINDS: &[(&str, &str)] = &[
    ("kvs.kalzu.dev/v1alpha1", "KvsCluster"),
    ("apps/v1", "StatefulSet"),
    ("v1", "Pod"),
    ("v1", "PersistentVolumeClaim"),
    ("v1", "Service"),
    ("policy/v1", "PodDisruptionBudget"),
    ("events.k8s.io/v1", "Event"),
];

impl Testbed {
    /// Saves what may explain a failure, and prints where it is.
    pub(crate) async fn save_evidence(&self, namespace: &str) {
        match self.gather(namespace).await {
            Ok(folder) => say(&format!("objects and logs are in {}", folder.display())),
            Err(failure) => say(&format!("objects and logs could not be saved: {failure}")),
        }
    }

    /// Writes objects, events and logs of a namespace, and the operator's logs, into a folder; returns its
    /// path.
    async fn gather(&self, namespace: &str) -> Result<PathBuf, Failure> {
        let folder = self.out.join(namespace);
        std::fs::create_dir_all(&folder)?;
        for (version, kind) in KINDS {
            let api = kubernetes::api(&self.client, namespace, version, kind);
            let all = api.list(&ListParams::default()).await?.items;
            let all = all.iter().filter_map(|one| serde_json::to_value(one).ok());
            let text = serde_saphyr::to_string(&all.collect::<Vec<Value>>())?;
            std::fs::write(folder.join(format!("{kind}.yaml")), text)?;
        }
        for namespace in [namespace, OPERATOR_NAMESPACE] {
            self.logs(namespace, &folder).await?;
        }
        if self.has_audit() {
            let requests = audit::Audit::whole(self.audit_path()?).of_operator()?;
            std::fs::write(folder.join("operator-requests.txt"), audit::lines(&requests))?;
        }
        Ok(folder)
    }

    async fn logs(&self, namespace: &str, folder: &Path) -> Result<(), Failure> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        for pod in pods.list(&ListParams::default()).await?.items {
            let name = pod.name_any();
            // A pod in a service mesh has several containers.
            let mut containers = pod.spec.into_iter().flat_map(|spec| spec.containers);
            let node = containers.find(|one| one.name == "kvs").map(|one| one.name);
            for (previous, of) in [(false, "log"), (true, "previous.log")] {
                let (container, tail_lines) = (node.clone(), Some(5_000));
                let wanted = LogParams { container, previous, tail_lines, ..LogParams::default() };
                // Pods that never ran have no logs.
                if let Ok(text) = pods.logs(&name, &wanted).await {
                    std::fs::write(folder.join(format!("{name}.{of}")), text)?;
                }
            }
        }
        Ok(())
    }
}
