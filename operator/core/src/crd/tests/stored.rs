//! Objects that the operators of earlier releases have stored, from `node/tests/released/*/resources`.

use std::fs;
use std::path::Path;

use serde::de::DeserializeOwned;

use super::kubernetes::out_of_bounds;
use super::*;
use crate::build::{Environment, ResourceBuilder, Template, stateful_set, with_hash};
use crate::compare::is_up_to_date;
use crate::desired::DesiredState;
use crate::plan::DesiredStatefulSet;

/// The objects of each release that has some.
fn releases() -> Vec<Vec<Value>> {
    let entries = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let read = |file| serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../node/tests/released");
    let folders = entries(&root).map(|release| release.join("resources"));
    let folders = folders.filter(|folder| folder.is_dir());
    let all: Vec<_> = folders.map(|folder| entries(&folder).map(read).collect()).collect();
    assert!(!all.is_empty());
    all
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    let found: Vec<_> = objects.iter().filter(|object| object["kind"] == kind).collect();
    assert!(!found.is_empty(), "there is no {kind}");
    found
}

fn check_kind<K: DeserializeOwned + Serialize>(objects: &[Value], kind: &str) {
    let schema = kinds::schema(kind);
    for stored in of_kind(objects, kind) {
        let name = &stored["metadata"]["name"];
        let read = json!(K::deserialize(stored).unwrap());
        let filled = |object| kube_cel::apply_defaults(schema, object);
        assert_eq!(filled(&read), filled(stored), "{kind} {name}");
        let mut errors = kinds::refused(kind, stored, None);
        errors.extend(kinds::refused(kind, stored, Some(stored)));
        out_of_bounds(schema, stored, "", &mut errors);
        assert_eq!(errors, Vec::<String>::new(), "{kind} {name}");
    }
}

#[test]
fn stored_resources_are_read_whole_and_stay_valid() {
    for objects in releases() {
        check_kind::<KvsCluster>(&objects, "KvsCluster");
        check_kind::<KvsUser>(&objects, "KvsUser");
        check_kind::<KvsConfigMap>(&objects, "KvsConfigMap");
        check_kind::<KvsBackup>(&objects, "KvsBackup");
        check_kind::<KvsBackupSchedule>(&objects, "KvsBackupSchedule");
    }
}

#[test]
fn a_stored_cluster_keeps_its_template_and_its_stateful_set() {
    let (image, namespace) = ("kvs:next".to_owned(), "kvs-system".to_owned());
    let environment = Environment { image, namespace, monitors: true, openshift: false };
    for objects in releases() {
        let find = |kind: &str, name: &str| {
            of_kind(&objects, kind).into_iter().find(|it| it["metadata"]["name"] == name).unwrap()
        };
        for stored in of_kind(&objects, "KvsCluster") {
            let cluster = KvsCluster::deserialize(stored).unwrap();
            let builder = ResourceBuilder::new(&cluster, &environment);
            let name = &builder.names.cluster;
            let kept = Template::read(find("ConfigMap", &builder.names.template()));
            let rendered = builder.template(builder.config().unwrap());
            let template = builder.active_template(rendered, kept).template;
            assert_eq!(stored["status"]["template"], template.hash, "{name}");

            let DesiredState { replicas, size, template_hash, .. } =
                DesiredState::new(&cluster, &template.hash);
            let partition = Some(replicas);
            let wanted =
                DesiredStatefulSet { replicas, partition, template_hash, size, from: None };
            let live = find("StatefulSet", name);
            let set = with_hash(stateful_set(&builder, &wanted, &template, Some(live)));
            assert!(is_up_to_date(&set, live), "{name}: {set}");
        }
    }
}
