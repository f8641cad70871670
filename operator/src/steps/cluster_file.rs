//! The Secret with the cluster file: created once, owned like the disks, and rotated in steps.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Api, Patch, PatchParams, PostParams};
use kube::{Client, Error, ResourceExt as _};
use kvs_client::{ClusterFile, RotateKeys, RotatedKeys};
use kvs_operator_core::build::{Metadata, ResourceBuilder};
use kvs_operator_core::names::{CLUSTER_FILE, ROTATION};
use kvs_operator_core::observed::Rotation;
use kvs_operator_core::plan::KeyringChange;
use serde_json::json;

use super::StepError;
use crate::nodes::{AUTH_DISABLED, ApiError};
use crate::observe::{self, Snapshot};

fn secrets(client: &Client, builder: &ResourceBuilder<'_>) -> Api<Secret> {
    Api::namespaced(client.clone(), &builder.names.namespace)
}

/// Sets the owner of the Secret according to `storage.retain`, if the Secret has not changed since.
pub async fn set_owner(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    observed: &ObjectMeta,
) -> Result<(), Error> {
    let has = observed.owner_references.as_deref().unwrap_or_default();
    let Some(owners) = builder.identity_secret_owners(has) else { return Ok(()) };
    let (uid, version) = (&observed.uid, &observed.resource_version);
    let patch = Patch::Merge(json!({
        "metadata": { "uid": uid, "resourceVersion": version, "ownerReferences": owners },
    }));
    let params = PatchParams::default();
    secrets(client, builder).patch(&builder.identity_secret_name(), &params, &patch).await.map(drop)
}

/// Creates the Secret. Fails if there is one.
pub(super) async fn create(client: &Client, builder: &ResourceBuilder<'_>) -> Result<(), Error> {
    let file = ClusterFile::new(rand::random(), rand::random(), rand::random());
    let mut secret = Secret::default();
    secret.metadata.name = Some(builder.identity_secret_name());
    let Metadata { labels, mut annotations } = builder.unowned_metadata();
    annotations.insert(ROTATION.to_owned(), builder.initial_rotation());
    (secret.metadata.labels, secret.metadata.annotations) = (Some(labels), Some(annotations));
    secret.metadata.owner_references = builder.identity_secret_owners(&[]);
    secret.data = Some(BTreeMap::from([(CLUSTER_FILE.to_owned(), bytes(&file))]));
    secrets(client, builder).create(&PostParams::default(), &secret).await.map(drop)
}

fn bytes(file: &ClusterFile) -> ByteString {
    ByteString(file.to_text().into_bytes())
}

/// Changes the secrets and records the progress, in one write that fails if the Secret has changed.
pub(super) async fn change_keyring(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    (uid, version): (&str, &str),
    change: &KeyringChange,
) -> Result<(), StepError> {
    let secrets = secrets(client, builder);
    let secret = secrets.get(&builder.identity_secret_name()).await?;
    let mut file = observe::cluster_file(&secret).map_err(StepError::ClusterFile)?;
    let note = secret.annotations().get(ROTATION).map(|note| Rotation::read(note));
    let note =
        changed(&mut file, note.unwrap_or_default(), change).map_err(StepError::ClusterFile)?;
    let patch = Patch::Merge(json!({
        "metadata": {
            "uid": uid, "resourceVersion": version, "annotations": { ROTATION: note.to_string() },
        },
        "data": { CLUSTER_FILE: bytes(&file) },
    }));
    secrets.patch(&builder.identity_secret_name(), &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Changes the file; returns the new state of the rotation.
fn changed(
    file: &mut ClusterFile,
    note: Rotation,
    change: &KeyringChange,
) -> Result<Rotation, String> {
    let failed = |error: &dyn std::fmt::Display| error.to_string();
    match change {
        KeyringChange::AddSecret { rotation } => {
            file.add_secret(rand::random()).map_err(|error| failed(&error))?;
            return Ok(Rotation { number: *rotation, secret: file.fingerprints().pop() });
        }
        KeyringChange::PromoteSecret { secret } => {
            let at = file.fingerprints().iter().position(|one| one == secret);
            let at = at.ok_or_else(|| format!("it has no secret {secret}"))?;
            file.promote(at).map_err(|error| failed(&error))?;
        }
        KeyringChange::DropOldSecrets => {
            for at in (1..file.secrets().len()).rev() {
                file.drop_secret(at).map_err(|error| failed(&error))?;
            }
        }
        KeyringChange::Finish { rotation } => {
            return Ok(Rotation { number: *rotation, secret: None });
        }
    }
    Ok(note)
}

/// Makes the cluster create a new key for tokens, unless authentication is disabled. After a crash before the
/// result is recorded, another one is created, which does no harm.
pub(super) async fn rotate_token_key(snapshot: &Snapshot) -> Result<(), StepError> {
    let mut members = snapshot.observed.members.iter();
    let found = members.find(|(_, member)| member.is_serving());
    let (ordinal, member) = found.ok_or(StepError::NoAddress(0))?;
    let (nodes, ip) = (snapshot.nodes.as_ref(), snapshot.addresses.get(ordinal));
    let (nodes, ip) = nodes.zip(ip).ok_or(StepError::NoAddress(*ordinal))?;
    let request = RotateKeys { revoke_old: false };
    let made = nodes.api(*ip, member.node).post::<RotatedKeys>("/api/keys", Some(&request)).await;
    match made {
        Err(ApiError::Problem(problem)) if problem.kind == AUTH_DISABLED => Ok(()),
        other => Ok(other.map(drop)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rotation_step_keeps_a_known_secret() {
        let mut file = ClusterFile::new([1; 16], [2; 32], [3; 32]);
        let old = file.fingerprints();
        let note =
            changed(&mut file, Rotation::default(), &KeyringChange::AddSecret { rotation: 4 });
        let note = note.unwrap();
        let new = note.secret.clone().unwrap();
        assert_eq!((note.number, file.fingerprints()), (4, vec![old[0].clone(), new.clone()]));
        let used = changed(&mut file, note, &KeyringChange::PromoteSecret { secret: new.clone() })
            .unwrap();
        assert_eq!(file.fingerprints(), [new.clone(), old[0].clone()]);
        let dropped = changed(&mut file, used.clone(), &KeyringChange::DropOldSecrets).unwrap();
        assert_eq!((&dropped, file.fingerprints()), (&used, vec![new.clone()]));
        let over = changed(&mut file, dropped, &KeyringChange::Finish { rotation: 4 }).unwrap();
        assert_eq!((over.to_string().as_str(), file.fingerprints()), ("4", vec![new]));
        let ignore_not_found = KeyringChange::PromoteSecret { secret: old[0].clone() };
        assert!(changed(&mut file, over, &ignore_not_found).unwrap_err().contains(&old[0]));
    }
}
