//! Whether the pods of a cluster can mount the claim of `spec.storage.backupClaim`.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

/// Why pods must not get the claim with this name. With `ReadWriteOnce`, they would either not start, or all run on
/// one machine.
pub fn problem(name: &str, found: Option<&PersistentVolumeClaim>, replicas: i32) -> Option<String> {
    let is_shared = |claim: &PersistentVolumeClaim| {
        let mut modes = claim.spec.iter().flat_map(|spec| spec.access_modes.iter().flatten());
        modes.any(|mode| mode == "ReadWriteMany")
    };
    let fault = match found {
        None => "does not exist: create it",
        Some(claim) if claim.metadata.deletion_timestamp.is_some() => {
            "is being deleted: name another one"
        }
        Some(claim) if replicas > 1 && !is_shared(claim) => {
            "lacks the access mode ReadWriteMany, which several nodes need: name another one"
        }
        Some(_) => return None,
    };
    Some(format!("PersistentVolumeClaim {name} {fault}, or remove spec.storage.backupClaim"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_claim_must_exist_and_suit_the_number_of_nodes() {
        let check = |mode: &str, deleted: Option<&str>, replicas| {
            let claim = json!({ "metadata": { "deletionTimestamp": deleted }, "spec": { "accessModes": [mode] } });
            problem("nfs", Some(&serde_json::from_value(claim).unwrap()), replicas)
        };
        assert_eq!(
            (check("ReadWriteMany", None, 3), check("ReadWriteOnce", None, 1)),
            (None, None)
        );
        assert!(check("ReadWriteOnce", None, 2).unwrap().contains("lacks the access mode"));
        assert!(
            check("ReadWriteMany", Some("2026-01-01T00:00:00Z"), 3).unwrap().contains("deleted")
        );
        assert!(problem("nfs", None, 1).unwrap().contains("nfs does not exist"));
    }
}
