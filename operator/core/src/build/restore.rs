//! First claim and restore pod of a cluster that starts from a backup.
//!
//! An init container would run at every start, and fill a disk that is lost later with old data.

use serde_json::{Value, json};

use super::pod::{claimed, mount, secret};
use super::{ResourceBuilder, claim, dedup_by, merge, to_json};
use crate::crd::FromBackup;
use crate::names::{BACKUP_DIRECTORY, CLUSTER_FILE, DATA_DIRECTORY, RESTORE};
use crate::observed::RestoreState;

impl ResourceBuilder<'_> {
    /// The first claim, as the `StatefulSet` would create it, with the annotation that starts the restore. It
    /// has no owner; the controller of the `StatefulSet` sets one where disks are to be deleted with it.
    pub fn first_claim(&self, size: u64) -> Value {
        let mut claim = claim::claim(&self.names, &self.cluster.spec, size);
        claim["metadata"]["name"] = json!(self.names.claim(0));
        claim["metadata"]["namespace"] = json!(self.names.namespace);
        claim["metadata"]["annotations"][RESTORE] = json!(RestoreState::Begun.name());
        claim
    }

    /// The pod that restores the backup onto the claim with this uid; `None` without `spec.bootstrap`. It
    /// retries until it is deleted.
    pub fn restore_pod(&self, claim: &str) -> Option<Value> {
        let backup = &self.cluster.spec.bootstrap.as_ref()?.from_backup;
        let mut pod = json!({
            "metadata": { "labels": self.cluster.spec.pod_labels, "annotations": { RESTORE: claim } },
            "spec": {
                "restartPolicy": "OnFailure",
                "serviceAccountName": self.names.cluster,
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "terminationGracePeriodSeconds": 1,
                "securityContext": self.security_context(),
                "containers": [self.restore_container(backup)],
                "volumes": self.restore_volumes(backup),
            },
        });
        merge(&mut pod, self.scheduling());
        let mut object = self.object("v1", "Pod", &self.names.restore_pod(), pod);
        merge(&mut object["metadata"]["labels"], to_json(&self.names.labels()));
        // Not a node: neither budget nor Services select it.
        object["metadata"]["labels"]["app.kubernetes.io/component"] = json!("restore");
        Some(object)
    }

    fn restore_container(&self, backup: &FromBackup) -> Value {
        let mut container = self.base_container();
        let mut mounts = vec![
            json!({ "name": "data", "mountPath": DATA_DIRECTORY }),
            mount("identity", "/etc/kvs/identity"),
        ];
        mounts.extend(self.ca_bundle().map(|(_, mount, _)| mount));
        mounts.extend(backup.claim_name.as_ref().map(|_| mount("backups", BACKUP_DIRECTORY)));
        let target = backup.target.trim_end_matches('/');
        // The disk of a former node cannot be where that node had it, since the new disk is there.
        let prefix = match target.strip_prefix(DATA_DIRECTORY) {
            Some(folder) => format!("{BACKUP_DIRECTORY}{folder}"),
            None => target.to_owned(),
        };
        merge(
            &mut container,
            json!({
                "args": [
                    // The command also finds an encrypted archive by this name.
                    "backup", "restore", format!("{prefix}/{}.tar.zst", backup.name),
                    "--data-dir", "/data/kvs",
                    "--cluster", format!("/etc/kvs/identity/{CLUSTER_FILE}"),
                    "--node-id", self.names.pod(0),
                ],
                "env": self.restore_env(backup),
                "volumeMounts": mounts,
            }),
        );
        container
    }

    /// S3 credentials and endpoint, and the key of the backup. They take precedence over `spec.env`, which applies, too.
    fn restore_env(&self, backup: &FromBackup) -> Vec<Value> {
        // Each restart of the container reads the Secret again, so correcting it resumes the restore.
        let key = |name: &str, key: &str| {
            let from =
                json!({ "name": backup.secret_name.as_ref()?, "key": key, "optional": true });
            Some(json!({ "name": name, "valueFrom": { "secretKeyRef": from } }))
        };
        let optional = |name: &str, value: &Option<String>| {
            value.as_ref().map(|value| json!({ "name": name, "value": value }))
        };
        // An archive without its manifest, such as a download, is first unpacked into a temporary folder.
        let mut all = vec![json!({ "name": "TMPDIR", "value": DATA_DIRECTORY })];
        all.extend(key("AWS_ACCESS_KEY_ID", "id"));
        all.extend(key("AWS_SECRET_ACCESS_KEY", "secret"));
        all.extend(key("KVS_BACKUP_KEY", "age-key"));
        // With `AWS_ENDPOINT_URL`, the request for a role would go there, too.
        all.extend(optional("AWS_ENDPOINT_URL_S3", &backup.endpoint));
        all.extend(optional("AWS_REGION", &backup.region));
        all.extend(self.ca_bundle().map(|(variable, _, _)| variable));
        dedup_by(all.into_iter().chain(self.cluster.spec.env.iter().map(to_json)), &["name"])
    }

    fn restore_volumes(&self, backup: &FromBackup) -> Vec<Value> {
        let mut volumes = vec![
            claimed("data", &self.names.claim(0)),
            secret("identity", &self.identity_secret_name()),
        ];
        volumes.extend(self.ca_bundle().map(|(_, _, volume)| volume));
        volumes.extend(backup.claim_name.as_ref().map(|claim| claimed("backups", claim)));
        volumes
    }
}
