//! Generates the settings of Argo CD from its health check, and runs that in Lua on statuses of the operator.

use std::process::Command;

use kvs_operator_core::crd::{self, KvsBackupStatus, KvsCluster};
use kvs_operator_core::observed::{
    NodePhase, ObservedMember, ObservedSites, ObservedState, ObservedStatefulSet,
};
use kvs_operator_core::plan::{BlockedReason, BlockedStep, OperationKind, Plan};
use kvs_operator_core::ready::{ReadyCondition, awaiting_owner};
use kvs_operator_core::status::{self, StatusInput};
use kvs_operator_core::{backup, config_map, observed, schedule, user};
use kvs_types::UnixMillis;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{check, read, run, yaml};

const SCRIPT: &str = "../packaging/argocd/health.lua";
const NOW: UnixMillis = UnixMillis(1_700_000_000_000);

#[test]
fn generated_settings_of_argo_cd_cover_every_kind() {
    let keys = crd::definitions().map(|one| {
        format!("resource.customizations.health.{}_{}", one.spec.group, one.spec.names.kind)
    });
    let script = read(SCRIPT);
    let mut lines = vec![format!("    {}: &health |", keys[0])];
    lines.extend(script.lines().map(|line| format!("      {line}").trim_end().to_owned()));
    lines.extend(keys[1..].iter().map(|key| format!("    {key}: *health")));
    let patch = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n    name: argocd-cm\ndata:";
    for (name, head, at) in
        [("argocd-cm", patch, "/data"), ("values", "configs:\n  cm:", "/configs/cm")]
    {
        let (file, lines) = (format!("../packaging/argocd/{name}.yaml"), lines.join("\n"));
        check(
            &file,
            &format!("# Made by `make manifests` from health.lua. Do not edit.\n{head}\n{lines}\n"),
        );
        let settings = yaml(&file);
        assert!(keys.iter().all(|key| settings.pointer(at).unwrap()[key] == script), "{file}");
    }
}

#[test]
#[ignore = "needs Lua"]
fn new_objects_are_progressing() {
    for definition in crd::definitions() {
        let new = object(&definition.spec.names.kind, &json!({}));
        let schema = json!(definition.spec.versions[0].schema)["openAPIV3Schema"].take();
        let stored = kube_cel::apply_defaults(&schema, &new);
        // Without this field, Helm and Flux would not wait for the condition.
        let has_conditions = schema.pointer("/properties/status/properties/conditions").is_some();
        assert_eq!(stored["status"]["observedGeneration"] == 0, has_conditions, "{stored}");
        for object in [stored, new] {
            assert!(health(&object).starts_with("Progressing: "), "{object}");
        }
    }
}

#[test]
#[ignore = "needs Lua"]
fn health_of_clusters() {
    let (up, down, kind) = (one_node(), ObservedState::default(), OperationKind::Rollout);
    let blocked = |reason| {
        let blocked = vec![BlockedStep { kind, step: "restart pod 0".into(), reason }];
        Plan { kind: Some(kind), blocked, ..Plan::default() }
    };
    let mut failing = one_node();
    failing.pods.get_mut(&0).unwrap().ready = observed::Readiness::Never;
    failing.pods.get_mut(&0).unwrap().problem = Some("Unschedulable".into());
    for (mode, observed, plan, expected) in [
        ("Running", &up, Plan::default(), "Healthy: Settled"),
        ("Running", &down, Plan::default(), "Progressing: no node is running"),
        ("Running", &up, blocked(BlockedReason::PodTerminating(0)), "Progressing: restart pod 0"),
        ("Running", &up, blocked(BlockedReason::ClusterFileLost), "Degraded"),
        ("Running", &up, blocked(BlockedReason::CanaryNotPromoted("t".into())), "Suspended"),
        ("Running", &failing, Plan::default(), "Degraded: pod 0 does not start: Unschedulable"),
        ("Paused", &up, Plan::default(), "Suspended: Paused"),
        ("Paused", &failing, Plan::default(), "Degraded"),
        ("Hibernated", &up, Plan::default(), "Progressing: pods are still stopping"),
        ("Hibernated", &down, Plan::default(), "Suspended: Hibernated"),
    ] {
        let spec = json!({ "mode": mode, "replicas": 1, "storage": { "size": "1Gi" } });
        let object = object("KvsCluster", &spec);
        let cluster: KvsCluster = typed(&object);
        check_health(&object, status_of(&cluster, observed, &plan), expected);
        let unobserved = status::unobserved(&cluster, "forbidden", NOW);
        check_health(&object, unobserved, "Degraded: the operator cannot observe");
    }
}

#[test]
#[ignore = "needs Lua"]
fn health_of_clusters_with_groups() {
    let spec =
        json!({ "replicas": 1, "storage": { "size": "1Gi" }, "groups": [{ "name": "shop" }] });
    let object = object("KvsCluster", &spec);
    for (reason, expected) in [
        ("ClusterUnreachable", "Progressing"),
        ("Refused", "Degraded"),
        ("InvalidScope", "Degraded"),
    ] {
        let mut access = status::AccessReport::default();
        let group = crd::Declared { kind: crd::DeclaredKind::Group, name: "shop".into() };
        access.teams.insert(group, Err(ReadyCondition::not_ready(reason, "")));
        let mut status = status_of(&typed(&object), &one_node(), &Plan::default());
        access.add_to(&mut status, &typed(&object), NOW);
        check_health(&object, status, expected);
    }
}

#[test]
#[ignore = "needs Lua"]
fn health_of_backups_and_schedules() {
    let running = backup::started(&KvsBackupStatus::default(), "b");
    let made =
        backup::FinishedBackup { name: "b".into(), size: 1, is_encrypted: false, done: None };
    let of_schedule = |cron, suspend, backups: &[_], expected| {
        let spec = json!({ "cluster": "db", "schedule": cron, "suspend": suspend });
        let object = object("KvsBackupSchedule", &spec);
        check_health(&object, schedule::decide(&typed(&object), backups, NOW).status, expected);
    };
    of_schedule("0 3 * * *", true, &[], "Suspended");
    of_schedule("0 99 * * *", false, &[], "Degraded: spec.schedule");
    for (status, expected, in_schedule) in [
        (backup::find_finished(&running, &[made], NOW), "Healthy: Succeeded", "Healthy"),
        (backup::failed(&running, "no bucket".into(), NOW), "Degraded: no bucket", "Degraded"),
        // It has no time of creation, so it is overdue.
        (backup::rejected("busy"), "Progressing: busy", "Degraded"),
        (running, "Progressing: Running", "Healthy"),
    ] {
        let mut object = object("KvsBackup", &json!({ "cluster": "db" }));
        object["metadata"]["ownerReferences"] = json!([{ "uid": object["metadata"]["uid"] }]);
        object["status"] = json!(status);
        assert_eq!(health(&object), expected);
        of_schedule("0 3 * * *", false, &[typed(&object)], in_schedule);
    }
}

#[test]
#[ignore = "needs Lua"]
fn health_of_users() {
    let object = object("KvsUser", &json!({ "cluster": "db" }));
    let user::UserDecision::Report(absent) = user::without_cluster(&typed(&object)) else {
        panic!()
    };
    for (ready, expected) in [
        (ReadyCondition::ready("AsAsked"), "Healthy"),
        (absent, "Progressing"),
        (awaiting_owner(None, "create the user"), "Progressing"),
        (ReadyCondition::not_ready("ClusterUnreachable", "timeout"), "Progressing: timeout"),
        (ReadyCondition::not_ready("GroupAbsent", "no group"), "Progressing: no group"),
        (ReadyCondition::not_ready("Refused", "too long"), "Degraded: too long"),
    ] {
        check_health(&object, user::status(&typed(&object), &ready, None, NOW), expected);
    }
}

#[test]
#[ignore = "needs Lua"]
fn health_of_config_maps() {
    for source in ["cluster", "configMap", "files"] {
        let spec = json!({ "cluster": "db", "prefix": "app", "source": source });
        let object = object("KvsConfigMap", &spec);
        let map = typed(&object);
        let copied = |keys| config_map::Copied { keys, changed: true }.ready(&map);
        for (ready, expected) in [
            (copied(1), "Healthy"),
            (copied(0), "Progressing: db has no keys"),
            (ReadyCondition::not_ready("ClusterAbsent", "no db"), "Progressing: no db"),
            (config_map::check_size(&map, usize::MAX).unwrap_err(), "Degraded: the values"),
        ] {
            check_health(&object, config_map::status(&map, &ready, None, NOW), expected);
        }
    }
}

/// Also checks that the status does not count for the next spec.
#[track_caller]
fn check_health(object: &Value, status: impl Serialize, expected: &str) {
    let mut object = object.clone();
    object["status"] = json!(status);
    let found = health(&object);
    assert!(found.starts_with(expected), "{found}, and not {expected}: {object}");
    object["metadata"]["generation"] = json!(2);
    assert_eq!(health(&object), "Progressing: the operator has not seen this spec yet");
}

/// Runs the script without the libraries, which Argo CD does not load either.
fn health(object: &Value) -> String {
    let program = format!(
        "getmetatable('').__index = nil
         local health = setfenv(function() {} end, {{ ipairs = ipairs, obj = {} }})()
         io.write(health.status, ': ', health.message)",
        read(SCRIPT),
        lua(object)
    );
    run(Command::new("lua5.1").args(["-e", &program])).unwrap()
}

fn lua(value: &Value) -> String {
    let entries: Vec<String> = match value {
        Value::Null => return "nil".to_owned(),
        Value::Array(items) => items.iter().map(lua).collect(),
        Value::Object(all) => {
            all.iter().map(|(name, one)| format!("[{name:?}]={}", lua(one))).collect()
        }
        scalar => return scalar.to_string(),
    };
    format!("{{{}}}", entries.join(","))
}

fn object(kind: &str, spec: &Value) -> Value {
    let metadata = json!({ "name": "db", "namespace": "apps", "uid": "u", "generation": 1 });
    json!({ "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

fn typed<K: DeserializeOwned>(object: &Value) -> K {
    K::deserialize(object).unwrap()
}

fn status_of(cluster: &KvsCluster, observed: &ObservedState, plan: &Plan) -> crd::KvsClusterStatus {
    let input = StatusInput {
        cluster,
        observed,
        plan,
        template_hash: "t",
        newer: None,
        problem: None,
        missing_fields: None,
    };
    status::status(&input)
}

fn one_node() -> ObservedState {
    let text = String::new;
    let set = ObservedStatefulSet {
        uid: text(),
        resource_version: text(),
        replicas: 1,
        partition: Some(1),
        template_hash: "t".into(),
        size: 1 << 30,
        claim_template: text(),
        current: text(),
        update: text(),
        generation_observed: true,
        deleting: false,
    };
    let pod = observed::ObservedPod {
        uid: text(),
        resource_version: text(),
        revision: text(),
        terminating: false,
        ready: observed::Readiness::Since(UnixMillis(0)),
        problem: None,
        scheduled: true,
        supports_live_config: true,
        client_port: kvs_operator_core::connection::ClientPort::default(),
    };
    let member = ObservedMember {
        node: uuid::Uuid::max(),
        version: None,
        phase: NodePhase::Serving,
        draining: false,
        departure: None,
        now: NOW,
        peers: [].into(),
        secrets: Vec::new(),
        rescue: false,
        uptime: None,
        sites: ObservedSites::default(),
    };
    let (pods, members) = ([(0, pod)].into(), [(0, member)].into());
    ObservedState { now: NOW, set: Some(set), pods, members, ..ObservedState::default() }
}
