//! CEL rules of `KvsCluster`, evaluated by `kube-cel`.

use serde_json::{Value, json};

use super::*;

mod kinds;
mod kubernetes;
mod stored;

fn schema() -> &'static Value {
    kinds::schema("KvsCluster")
}

fn cluster(name: &str, spec: Value) -> Value {
    let mut object =
        json!({ "metadata": { "name": name }, "spec": { "storage": { "size": "1Gi" } } });
    let Value::Object(fields) = spec else { panic!() };
    for (field, value) in fields {
        object["spec"][field] = value;
    }
    object
}

fn refused(object: &Value, old: Option<&Value>) -> Vec<String> {
    kinds::refused("KvsCluster", object, old)
}

fn check(spec: Value, says: &str) {
    let messages = refused(&cluster("db", spec), None);
    assert!(messages.len() == 1 && messages[0].contains(says), "{says}: {messages:?}");
}

fn check_change(from: Value, to: Value, says: Option<&str>) {
    let messages = refused(&cluster("db", to), Some(&cluster("db", from)));
    match says {
        Some(says) => assert!(messages.len() == 1 && messages[0].contains(says), "{messages:?}"),
        None => assert_eq!(messages, Vec::<String>::new()),
    }
}

#[test]
fn groups_and_quotas_are_validated() {
    for name in ["admin", "kvs-operator:released:1"] {
        check(json!({ "groups": [{ "name": name }] }), "choose another name");
    }
    for prefix in ["shop/", "/shop", "shop/*"] {
        check(json!({ "quotas": [{ "prefix": prefix, "maxKeys": 1 }] }), "write a prefix");
    }
    check(json!({ "quotas": [{ "prefix": "shop" }] }), "maxBytes, maxKeys or both");
    check(json!({ "ownerSite": "Fra" }), "the name of a site");
    let quotas = json!([{ "prefix": "/", "maxBytes": "1Gi" }, { "prefix": "a/b", "maxKeys": 0 }]);
    check_change(json!({}), json!({ "groups": [{ "name": "admins" }], "quotas": quotas }), None);
}

#[test]
fn zero_replicas_are_rejected() {
    check(json!({ "replicas": 0 }), "set spec.mode to Hibernated");
}

#[test]
fn a_cluster_cannot_grow_beyond_the_tested_size_but_a_larger_one_stays_valid() {
    let sized = |replicas: u32| json!({ "replicas": replicas });
    for (from, to) in [(3, 51), (60, 61)] {
        check_change(sized(from), sized(to), Some("cannot grow beyond 50"));
    }
    for (from, to) in [(3, 50), (100, 100), (100, 60)] {
        check_change(sized(from), sized(to), None);
    }
    assert_eq!(refused(&cluster("db", sized(100)), None), Vec::<String>::new());
}

#[test]
fn generated_definitions_are_committed() {
    for (name, text) in texts().unwrap() {
        crate::golden::check(&format!("crds/{name}.yaml"), &text);
    }
}

#[test]
fn definition_fits_into_an_annotation() {
    // `kubectl apply` stores it in an annotation, and all annotations together may have 256 KiB.
    for definition in definitions() {
        let text = serde_json::to_string(&definition).unwrap();
        assert!(text.len() < 160 << 10, "{:?}: {}", definition.metadata.name, text.len());
    }
}

#[test]
fn minimal_cluster_is_valid_and_gets_defaults() {
    let smallest = cluster("db", json!({}));
    assert_eq!(refused(&smallest, None), Vec::<String>::new());
    let read: KvsClusterSpec = serde_json::from_value(smallest["spec"].clone()).unwrap();
    let filled = kube_cel::apply_defaults(schema(), &smallest);
    let from_schema: KvsClusterSpec = serde_json::from_value(filled["spec"].clone()).unwrap();
    assert_eq!(read, from_schema);
    assert_eq!(read.replicas, 3);
}

#[test]
fn cluster_names_are_validated() {
    let of = |name: &str| refused(&cluster(name, json!({})), None);
    assert_eq!(of(&"a".repeat(40)), Vec::<String>::new());
    assert!(of(&"a".repeat(41))[0].contains("more than 40 characters"));
    for name in ["1db", "my.db", "db-"] {
        assert!(of(name)[0].contains("begin with a letter"), "{name}");
    }
}

#[test]
fn disk_size_cannot_shrink() {
    let sized = |size: &str| json!({ "storage": { "size": size } });
    check(sized("ten"), "write a number and a unit, such as 10Gi");
    check(sized("511Mi"), "less than 512Mi");
    check_change(sized("1Gi"), sized("1023Mi"), Some("cannot be less than the largest disk has"));
    check_change(sized("1Gi"), sized("1024Mi"), None);
    check_change(sized("1Gi"), sized("2Gi"), None);
}

/// Whether size and class can change while the largest disk has this capacity.
fn changes(capacity: &str, size: &str, class: Option<&str>) -> bool {
    let of = |size: &str, class: Option<&str>| {
        let mut object = cluster("db", json!({ "storage": { "size": size } }));
        object["status"] = json!({ "capacity": capacity });
        if let Some(class) = class {
            object["spec"]["storage"]["storageClassName"] = json!(class);
        }
        object
    };
    refused(&of(size, class), Some(&of("10Ti", Some("a")))).is_empty()
}

#[test]
fn failed_growth_can_be_reverted() {
    assert!(changes("10Gi", "10Gi", Some("a")) && changes("10Gi", "0.5Ti", Some("a")));
    assert!(!changes("10Gi", "9Gi", Some("a")));
    assert!(changes("0", "1Gi", Some("b")), "there is no disk yet");
    assert!(!changes("10Gi", "10Ti", Some("b")) && !changes("0", "10Ti", None));
}

#[test]
fn identity_and_storage_class_are_immutable() {
    let class = |name: &str| json!({ "storage": { "size": "1Gi", "storageClassName": name } });
    for to in [class("b"), json!({})] {
        check_change(class("a"), to, Some("storageClassName cannot change"));
    }
    check_change(json!({}), class("a"), Some("storageClassName cannot change"));
    let identity = |name: &str| json!({ "identitySecret": name });
    for to in [identity("b"), json!({})] {
        check_change(identity("a"), to, Some("identitySecret cannot change"));
    }
    check_change(identity("a"), identity("a"), None);
}

#[test]
fn rotation_excludes_identity_secret() {
    check(json!({ "identitySecret": "mine", "rotation": 1 }), "rotate the secret in that with");
    check_change(json!({ "rotation": 2 }), json!({ "rotation": 1 }), None);
}

#[test]
fn monitoring_labels_are_validated() {
    check(json!({ "monitoringLabels": { "app.kubernetes.io/name": "x" } }), "choose others");
}

fn of_backup(field: &str, value: &str) -> Value {
    let mut backup = json!({
        "target": "s3://backups/db", "name": "kvs-0190b6f24c1e-20261123T030000000Z",
        "endpoint": "https://s3.example.org:9000", "secretName": "backup-key",
    });
    backup[field] = json!(value);
    json!({ "bootstrap": { "fromBackup": backup }, "identitySecret": "db-identity" })
}

#[test]
fn backup_reference_is_validated() {
    for (field, value) in [
        ("region", "eu-central-1"),
        ("target", "s3://abc"),
        ("target", "s3://a.b-1/x/y"),
        ("endpoint", "https://[::1]/"),
    ] {
        assert_eq!(refused(&cluster("db", of_backup(field, value)), None), Vec::<String>::new());
    }
    for target in ["backups", "s3://ab", "s3://abc/", "s3://abc//x", "s3://ABC", "s3://abc/ x"] {
        check(of_backup("target", target), "write s3://bucket or s3://bucket/prefix");
    }
    for name in ["nightly", "kvs-0190b6f24c1e-20261123T030000000Z.tar.zst"] {
        check(of_backup("name", name), "from status.backup of a KvsBackup");
    }
    for endpoint in ["http://s3.example.org", "https://s3.example.org/x", "s3.example.org"] {
        check(of_backup("endpoint", endpoint), "must be https://host");
    }
    let mut alone = of_backup("region", "a");
    alone.as_object_mut().unwrap().remove("identitySecret");
    check(alone, "fromBackup needs spec.identitySecret");
}

#[test]
fn bootstrap_is_immutable() {
    let (one, other) = (of_backup("region", "a"), of_backup("region", "b"));
    let without = json!({ "identitySecret": "db-identity" });
    check_change(one.clone(), one.clone(), None);
    for (from, to) in [(&one, &other), (&one, &without), (&without, &one)] {
        check_change(from.clone(), to.clone(), Some("spec.bootstrap cannot change"));
    }
}

#[test]
fn canaries_cannot_exceed_replicas() {
    let of = |canary: i32| json!({ "replicas": 2, "rollout": { "canary": canary } });
    check(of(3), "canary must not exceed spec.replicas");
    assert_eq!(refused(&cluster("db", of(2)), None), Vec::<String>::new());
}

#[test]
fn fenced_ordinals_must_exist() {
    let of = |fenced: Value| json!({ "replicas": 2, "fenced": fenced });
    check(of(json!([2])), "from 0 to spec.replicas - 1");
    for right in [json!([]), json!([0]), json!([1, 0])] {
        assert_eq!(refused(&cluster("db", of(right)), None), Vec::<String>::new());
    }
}

#[test]
fn tls_secret_is_required_only_in_its_mode() {
    check(json!({ "tls": { "mode": "Secret" } }), "secretName must name a Secret");
    check(json!({ "tls": { "secretName": "web" } }), "no effect unless spec.tls.mode is Secret");
}

#[test]
fn plain_http_ends_only_on_request() {
    let off = || json!({ "tls": { "mode": "Off" } });
    check_change(off(), json!({}), Some("the clients of this cluster use plain HTTP"));
    for allowed in [true, false] {
        check_change(off(), json!({ "tls": { "allowPlainHttp": allowed } }), None);
    }
    check_change(json!({}), off(), None);
    check(json!({ "tls": { "mode": "Off", "allowPlainHttp": false } }), "clients need plain HTTP");
}

#[test]
fn reserved_keys_are_rejected() {
    let label = json!({ "app.kubernetes.io/name": "x" });
    check(json!({ "podLabels": label }), "the operator's own");
    check(json!({ "podAnnotations": { "kvs.kalzu.dev/x": "y" } }), "the operator's own");
    check(
        json!({ "service": { "annotations": { "kvs.kalzu.dev/x": "y" } } }),
        "the operator's own",
    );
    check(json!({ "env": [{ "name": "KVS__PORT", "value": "1" }] }), "below spec.config");
    check(json!({ "image": "kvs: 1" }), "a space or line break");
}

#[test]
fn quantities_are_validated() {
    let requests = json!({ "cpu": 2, "memory": "1Gi", "ephemeral-storage": "1e9" });
    let right = cluster("db", json!({ "resources": { "requests": requests } }));
    assert_eq!(refused(&right, None), Vec::<String>::new());
    check(json!({ "resources": { "requests": { "memory": "lots" } } }), "such as 500m or 1Gi");
    check(json!({ "resources": { "limits": { "cpu": "two" } } }), "such as 500m or 1Gi");
}

#[test]
fn limits_with_a_mistaken_unit_are_rejected() {
    for name in ["memory", "ephemeral-storage"] {
        let limited =
            |size: Value| json!({ "resources": { "limits": { name: size, "cpu": "500m" } } });
        for wrong in [json!("512m"), json!("0.5"), json!(512)] {
            check(limited(wrong), "such as 512Mi");
        }
        for right in [json!("512Mi"), json!("512M"), json!("1288490188800m"), json!(0)] {
            check_change(json!({}), limited(right), None);
        }
    }
}

#[test]
fn a_new_object_has_a_status_that_deployment_tools_wait_for() {
    for kind in ["KvsCluster", "KvsUser", "KvsConfigMap"] {
        let new = kube_cel::apply_defaults(kinds::schema(kind), &json!({}));
        assert_eq!(new["status"]["observedGeneration"], 0, "{kind}");
    }
}

#[test]
fn settings_have_the_default_that_server_side_apply_needs() {
    assert_eq!(schema()["properties"]["spec"]["properties"]["config"]["default"], json!({}));
}

#[test]
fn every_rule_has_a_test() {
    // A new rule changes this number, as a reminder to test it. Rules of settings derive from the node's own
    // patterns.
    let mut schema = schema().clone();
    schema["properties"]["spec"]["properties"]["config"].take();
    assert_eq!(schema.to_string().matches("\"rule\":").count(), 123);
}

#[test]
fn units_of_settings_are_validated() {
    let size =
        "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB";
    let duration =
        "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d";
    for (wrong, says) in [
        (json!({ "block_cache": "big" }), size),
        (json!({ "limits": { "value_size": "1 MiB" } }), size),
        (json!({ "drain_timeout": "10" }), duration),
        (json!({ "drain_timeout": "10 s" }), duration),
    ] {
        check(json!({ "config": wrong }), says);
    }
    let right = json!({ "block_cache": "64MiB", "drain_timeout": "10s" });
    assert_eq!(refused(&cluster("db", json!({ "config": right })), None), Vec::<String>::new());
}

#[test]
fn forget_requires_node_ids() {
    check(json!({ "forget": ["db-2"] }), "`kubectl kvs members` lists them");
    let right = json!({ "forget": ["0190b6f2-4c1e-7000-8000-000000000001"] });
    assert_eq!(refused(&cluster("db", right), None), Vec::<String>::new());
}

#[test]
fn config_schema_omits_managed_settings() {
    let config = &schema()["properties"]["spec"]["properties"]["config"]["properties"];
    assert_eq!(config["log_level"]["enum"][0], "error");
    assert_eq!(config["revisions"]["type"], "integer");
    assert_eq!(config["limits"]["properties"]["value_size"]["type"], "string");
    assert!(config.get("port").is_none() && config.get("cluster_file").is_none());
}

#[test]
fn the_name_addresses_and_networks_of_a_site_are_validated() {
    let site = |field: &str, value: Value| {
        let mut site = json!({ "name": "fra" });
        site[field] = value;
        json!({ "site": site })
    };
    check(site("name", json!("FRA")), "name of a site");
    check(site("join", json!(true)), "needs spec.identitySecret");
    check(site("allowedNetworks", json!(["10.0.0.1"])), "prefix");
    for (name, says) in [("a b", "name of an annotation"), ("kvs.kalzu.dev/a", "operator")] {
        check(site("service", json!({ "type": "NodePort", "annotations": { name: "x" } })), says);
    }
    check(site("service", json!({ "type": "NodePort", "loadBalancerClass": "lb" })), "needs type");
    check(site("service", json!({ "type": "ClusterIP", "nodePort": 30_981 })), "needs type");
    for wrong in ["iad", "iad:0", "iad:65536", "https://iad:9081", "fd00::1:9081"] {
        check(site("links", json!([wrong])), "a host and a port");
        check(site("address", json!(wrong)), "a host and a port");
    }
    check_change(
        json!({}),
        site("links", json!(["a.b:1", "10.0.0.1:65535", "[fd00::1]:9081"])),
        None,
    );
}

#[test]
fn a_site_keeps_its_name_its_role_and_its_secret() {
    let site = |name: &str, join: bool| json!({ "identitySecret": "s", "site": { "name": name, "join": join } });
    check_change(site("fra", false), site("iad", false), Some("name cannot change"));
    check_change(site("iad", true), site("iad", false), Some("join cannot change"));
    check_change(json!({ "identitySecret": "s" }), site("iad", true), Some("join cannot change"));
    let rotated = |rotation: u32| json!({ "rotation": rotation, "site": { "name": "fra" } });
    check_change(json!({ "rotation": 1 }), rotated(1), None);
    check_change(rotated(1), rotated(2), Some("lock the other sites out"));
    check_change(rotated(0), json!({}), None);
    let mut linked = cluster("db", rotated(0));
    linked["status"] =
        json!({ "otherSites": [{ "name": "iad", "members": 1, "connected": true }] });
    assert!(refused(&cluster("db", json!({})), Some(&linked))[0].contains("cannot be removed"));
}

#[test]
fn an_edge_needs_a_valid_key_and_cannot_be_a_site() {
    check(json!({ "hub": { "secretName": "hub", "key": "a/b" } }), "must be a key of a Secret");
    check(
        json!({ "hub": { "secretName": "hub" }, "site": { "name": "fra" } }),
        "exclude each other",
    );
}
