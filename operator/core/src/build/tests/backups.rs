//! The claim for backups, and the sources of a restore.

use super::*;

fn template(spec: Value, stored: Option<Template>) -> Template {
    let (cluster, environment) = (cluster(spec), environment());
    let builder = ResourceBuilder::new(&cluster, &environment);
    builder.active_template(builder.template(builder.config().unwrap()), stored).template
}

fn restore_pod(mut backup: Value) -> Value {
    backup["name"] = json!("kvs-1");
    let spec = json!({ "bootstrap": { "fromBackup": backup }, "podLabels": { "team": "a" } });
    let pod = ResourceBuilder::new(&cluster(spec), &environment()).restore_pod("uid").unwrap();
    assert_eq!(typed(&pod), pod);
    pod
}

fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    list.as_array().unwrap().iter().find(|one| one["name"] == name).unwrap_or(&Value::Null)
}

#[test]
fn adding_a_backup_claim_mounts_it_as_the_default_target() {
    let mut spec = json!({ "storage": { "backupClaim": "nfs" } });
    let Template { pod, config, .. } = template(spec.clone(), Some(template(json!({}), None)));
    let volume = named(&pod["spec"]["volumes"], "backups");
    assert_eq!(volume["persistentVolumeClaim"], json!({ "claimName": "nfs" }));
    let mount = named(&pod["spec"]["containers"][0]["volumeMounts"], "backups");
    assert_eq!(*mount, json!({ "name": "backups", "mountPath": "/backups" }));
    assert!(config.text.contains(r#""backup_target": "/backups/db""#), "{}", config.text);
    spec["config"] = json!({ "backup_target": "/backups/other" });
    assert!(template(spec, None).config.text.contains("/backups/other"));
}

#[test]
fn a_restore_only_reads_its_claim_and_has_room_to_inspect_a_download() {
    let pod = restore_pod(json!({ "target": "/backups/old", "claimName": "nfs" }));
    let container = &pod["spec"]["containers"][0];
    let volume = named(&pod["spec"]["volumes"], "backups");
    assert_eq!(volume["persistentVolumeClaim"]["claimName"], "nfs");
    assert_eq!(container["args"][2], "/backups/old/kvs-1.tar.zst");
    assert_eq!(named(&container["volumeMounts"], "backups")["readOnly"], true);
    assert_eq!(named(&container["env"], "TMPDIR")["value"], "/data");
}

#[test]
fn a_restore_reads_the_folder_of_backups_on_the_disk_of_a_former_node() {
    let pod = restore_pod(json!({ "target": "/data/kvs/backups", "claimName": "data-old-2" }));
    let container = &pod["spec"]["containers"][0];
    assert_eq!(container["args"][2], "/backups/kvs/backups/kvs-1.tar.zst");
    let mount = json!({ "name": "backups", "mountPath": "/backups", "readOnly": true });
    assert_eq!(*named(&container["volumeMounts"], "backups"), mount);
}

#[test]
fn a_restore_can_use_the_role_of_the_nodes() {
    let mut backup = json!({ "target": "s3://abc", "endpoint": "https://s3.example.org" });
    let pod = restore_pod(backup.clone());
    assert!(!pod.to_string().contains("secretKeyRef"));
    assert_eq!(pod["spec"]["serviceAccountName"], "db");
    assert_eq!(pod["metadata"]["labels"]["team"], "a");
    let env = &pod["spec"]["containers"][0]["env"];
    assert!(named(env, "AWS_ENDPOINT_URL").is_null(), "it would also be used for STS");
    assert_eq!(named(env, "AWS_ENDPOINT_URL_S3")["value"], backup["endpoint"]);

    backup["secretName"] = json!("only-an-age-key");
    let env = &restore_pod(backup)["spec"]["containers"][0]["env"];
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        assert_eq!(named(env, name)["valueFrom"]["secretKeyRef"]["optional"], true);
    }
}
