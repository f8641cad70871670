//! The API server accepts every example.

use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::Outcome;
use crate::failure::Failure;
use crate::kubernetes;
use crate::testbed::Testbed;

/// Examples, and the scenarios that use them.
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("smallest", include_str!("../../../../examples/kubernetes/smallest.yaml"), "create-cluster"),
    ("production", include_str!("../../../../examples/kubernetes/production.yaml"), "production"),
    ("tls", include_str!("../../../../examples/kubernetes/tls.yaml"), "rotation"),
    ("backup-s3", include_str!("../../../../examples/kubernetes/backup-s3.yaml"), "from-backup"),
    (
        "from-backup",
        include_str!("../../../../examples/kubernetes/from-backup.yaml"),
        "from-backup",
    ),
    (
        "application",
        include_str!("../../../../examples/kubernetes/application.yaml"),
        "service-account",
    ),
    ("apply-job", include_str!("../../../../examples/kubernetes/apply-job.yaml"), "deployments"),
    ("user", include_str!("../../../../examples/kubernetes/user.yaml"), "users"),
    (
        "service-account",
        include_str!("../../../../examples/kubernetes/service-account.yaml"),
        "mapped-account",
    ),
    ("config-map", include_str!("../../../../examples/kubernetes/config-map.yaml"), "config-map"),
    (
        "backup-volume",
        include_str!("../../../../examples/kubernetes/backup-volume.yaml"),
        "backups",
    ),
    (
        "from-backup-volume",
        include_str!("../../../../examples/kubernetes/from-backup-volume.yaml"),
        "backups",
    ),
    (
        "backup-upload",
        include_str!("../../../../examples/kubernetes/backup-upload.yaml"),
        "backups (only its claim)",
    ),
    (
        "backup-copy",
        include_str!("../../../../examples/kubernetes/backup-copy.yaml"),
        "none, for lack of an image with cp",
    ),
    ("backup", include_str!("../../../../examples/kubernetes/backup.yaml"), "backups"),
    (
        "backup-schedule",
        include_str!("../../../../examples/kubernetes/backup-schedule.yaml"),
        "backups",
    ),
];
/// Kinds of other projects.
const OTHERS: &[&str] = &["cert-manager.io/v1"];

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (mut taken, mut others) = (0, 0);
    for (name, manifest, _) in EXAMPLES {
        for object in kubernetes::objects(manifest)? {
            if OTHERS.iter().any(|version| object["apiVersion"] == *version) {
                others += 1;
                continue;
            }
            // Pods are only accepted if their ServiceAccount exists.
            if object["kind"] == "ServiceAccount" {
                kubernetes::apply_object(&testbed.client, namespace, &object).await?;
            }
            let tried = dry_run(testbed, namespace, &object).await;
            tried.map_err(|failure| Failure::new(format!("{name}: {failure}")))?;
            taken += 1;
        }
    }
    Ok(format!(
        "{taken} objects of {} examples pass a server-side dry run; {others} of kinds that are not \
         installed: not run",
        EXAMPLES.len()
    ))
}

/// The same, with the scenario of each file.
pub(super) async fn all(testbed: &Testbed, namespace: &str) -> Outcome {
    let taken = run(testbed, namespace).await?;
    let each = EXAMPLES.iter().map(|(name, _, scenario)| format!("{name}.yaml in {scenario}"));
    let each: Vec<_> = each.chain(["namespaced.yaml in helm".to_owned()]).collect();
    Ok(format!("{taken}; scenarios that use them: {}", each.join(", ")))
}

/// Applies the other objects of an example. An agent replaces each application.
pub(super) async fn apply_beside(
    testbed: &Testbed,
    namespace: &str,
    example: &str,
) -> Result<(), Failure> {
    for mut object in kubernetes::objects(example)? {
        if object["kind"] != "KvsCluster" {
            use_agent(testbed, &mut object);
            kubernetes::apply_object(&testbed.client, namespace, &object).await?;
        }
    }
    Ok(())
}

/// Replaces the application's program by an agent, and changes nothing else.
fn use_agent(testbed: &Testbed, object: &mut Value) {
    let pod = match object["kind"].as_str() {
        Some("Pod") => &mut object["spec"],
        Some("Deployment") => &mut object["spec"]["template"]["spec"],
        _ => return,
    };
    for container in pod["containers"].as_array_mut().into_iter().flatten() {
        container["image"] = json!(testbed.image("kvs-e2e"));
        container["command"] = json!(null);
        container["args"] = json!(["agent"]);
    }
}

async fn dry_run(testbed: &Testbed, namespace: &str, object: &Value) -> Result<(), Failure> {
    let (api, name) = kubernetes::place(&testbed.client, namespace, object);
    let params = PatchParams {
        dry_run: true,
        field_validation: Some(kube::api::ValidationDirective::Strict),
        ..PatchParams::apply("e2e-dry-run").force()
    };
    api.patch(&name, &params, &Patch::Apply(object)).await?;
    Ok(())
}
