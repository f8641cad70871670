//! CEL rules of all kinds but `KvsCluster`, evaluated by `kube-cel`.

use std::sync::LazyLock;

use kube_cel::{CompiledSchema, ValidationError};
use serde_json::{Value, json};

use super::*;

/// The schema of each kind. Generating the schemas and compiling their rules takes far longer than a check.
static SCHEMAS: LazyLock<BTreeMap<String, Value>> = LazyLock::new(|| {
    let schemas = definitions().map(|definition| {
        let schema = json!(definition.spec.versions[0].schema)["openAPIV3Schema"].take();
        (definition.spec.names.kind, schema)
    });
    schemas.into()
});

static RULES: LazyLock<BTreeMap<&str, CompiledSchema>> = LazyLock::new(|| {
    SCHEMAS.iter().map(|(kind, schema)| (kind.as_str(), kube_cel::compile_schema(schema))).collect()
});

pub(super) fn schema(kind: &str) -> &'static Value {
    &SCHEMAS[kind]
}

/// The rules that the object violates, after defaulting.
pub(super) fn violations(kind: &str, object: &Value, old: Option<&Value>) -> Vec<ValidationError> {
    let errors = kube_cel::validate_compiled(&RULES[kind], object, old).err();
    errors.map_or_default(kube_cel::ValidationErrors::into_vec)
}

fn object(name: &str, spec: &Value) -> Value {
    json!({ "metadata": { "name": name }, "spec": spec })
}

/// The messages of those rules.
pub(super) fn refused(kind: &str, object: &Value, old: Option<&Value>) -> Vec<String> {
    violations(kind, object, old).into_iter().map(|error| error.message).collect()
}

/// Checks that a spec is valid, or violates one rule with this message.
fn check(kind: &str, spec: &Value, old: Option<&Value>, says: Option<&str>) {
    let (new, old) = (object("a", spec), old.map(|old| object("a", old)));
    let messages = refused(kind, &new, old.as_ref());
    match says {
        Some(says) => {
            assert!(messages.len() == 1 && messages[0].contains(says), "{spec}: {messages:?}");
        }
        None => assert_eq!(messages, Vec::<String>::new(), "{spec}"),
    }
}

#[test]
fn backup_spec_is_immutable() {
    let of = |cluster: &str| json!({ "cluster": cluster });
    check("KvsBackup", &of("db"), None, None);
    check("KvsBackup", &of("db"), Some(&of("db")), None);
    check("KvsBackup", &of("other"), Some(&of("db")), Some("create another KvsBackup"));
}

fn nightly(schedule: &str) -> Value {
    json!({ "cluster": "db", "schedule": schedule })
}

#[test]
fn schedule_rule_matches_the_nodes_parser() {
    for good in [
        "0 3 * * *",
        "*/5 * * * *",
        "0,30 1-5/2 1,15 jan-Mar MON",
        "59 23 31 12 7",
        "00 03 01 01 0",
        "  0   3 * * *  ",
        "1-5,7 * * * *",
        "CRON_TZ=America/Port-au-Prince 0 3 * * *",
    ] {
        assert!(kvs_config::Schedule::with_zone(good).is_ok(), "{good}");
        check("KvsBackupSchedule", &nightly(good), None, None);
    }
    for bad in [
        "0 3 * *",
        "0 3 * * * *",
        "60 3 * * *",
        "0 24 * * *",
        "0 3 0 * *",
        "0 3 32 * *",
        "0 3 * 13 *",
        "0 3 * 0 *",
        "0 3 * * 8",
        "0 3 * * monday",
        "@daily xxxxx",
        "*/0 3 * * *",
        "0,, 3 * * *",
        "CRON_TZ= 0 3 * * *",
        "a b c d e",
    ] {
        assert!(kvs_config::Schedule::with_zone(bad).is_err(), "{bad}");
        check("KvsBackupSchedule", &nightly(bad), None, Some("five cron fields in UTC"));
    }
}

#[test]
fn schedule_cannot_move_to_another_cluster() {
    let other = json!({ "cluster": "other", "schedule": "0 3 * * *" });
    let says = Some("Create another KvsBackupSchedule");
    check("KvsBackupSchedule", &other, Some(&nightly("0 3 * * *")), says);
    check("KvsBackupSchedule", &nightly("0 4 * * *"), Some(&nightly("0 3 * * *")), None);
    let of = |name: &str| refused("KvsBackupSchedule", &object(name, &nightly("0 3 * * *")), None);
    assert_eq!(of(&"a".repeat(52)), Vec::<String>::new());
    assert!(of(&"a".repeat(53))[0].contains("more than 52 characters"));
}

fn cart(fields: Value) -> Value {
    let mut spec = json!({ "cluster": "db" });
    let Value::Object(fields) = fields else { panic!() };
    for (name, value) in fields {
        spec[name] = value;
    }
    spec
}

#[test]
fn scope_rule_matches_the_nodes_parser() {
    for good in [
        "*",
        "read",
        "write",
        "delete",
        "read:a",
        "write:home/room",
        "delete:a b",
        "admin:*",
        "admin:users:*",
        "admin:users:create",
        "admin:groups:delete",
        "admin:tokens:revoke",
        "admin:resources:*",
        "admin:resources:read",
        "admin:resources:update:home",
        "admin:cluster:update",
        "admin:backups:download",
        "admin:audit:read",
    ] {
        assert!(good.parse::<kvs_types::Scope>().is_ok(), "{good}");
        check("KvsUser", &cart(json!({ "scopes": ["read", good] })), None, None);
    }
    for bad in [
        "Read",
        "fly",
        "read:",
        "admin",
        "admin:",
        "admin:users",
        "admin:users:revoke",
        "*:a",
        "admin:tokens:update",
        "admin:cluster:create",
        "admin:audit:update",
        "admin:users:create:a",
        " read",
        "read ",
    ] {
        assert!(bad.parse::<kvs_types::Scope>().is_err(), "{bad}");
        let says = Some("spec.scopes are read, write or delete");
        check("KvsUser", &cart(json!({ "scopes": [bad] })), None, says);
    }
}

#[test]
fn user_identity_is_immutable() {
    let named = |name: &str| cart(json!({ "userName": name }));
    let account = |name: &str| cart(json!({ "serviceAccount": { "name": name } }));
    let of = |cluster: &str| json!({ "cluster": cluster });
    check("KvsUser", &of("b"), Some(&of("a")), Some("spec.cluster cannot change"));
    for to in [named("b"), cart(json!({}))] {
        check("KvsUser", &to, Some(&named("a")), Some("spec.userName cannot change"));
    }
    check("KvsUser", &named("a"), Some(&cart(json!({}))), Some("spec.userName cannot change"));
    for to in [account("b"), cart(json!({}))] {
        check("KvsUser", &to, Some(&account("a")), Some("spec.serviceAccount cannot change"));
    }
    check("KvsUser", &account("a"), Some(&account("a")), None);
}

#[test]
fn service_account_excludes_name_and_token() {
    let both = json!({ "userName": "a", "serviceAccount": { "name": "a" } });
    check("KvsUser", &cart(both), None, Some("exclude each other"));
    let both = json!({ "token": { "secretName": "a" }, "serviceAccount": { "name": "a" } });
    check("KvsUser", &cart(both), None, Some("has no effect with spec.serviceAccount"));
}

#[test]
fn user_name_rule_matches_the_nodes_parser() {
    for good in [
        "a",
        "corp:ann@example.org",
        "a+b_c.d-e",
        "auth0|123456",
        "gh:repo:octo-org/octo-repo:environment:prod",
        "/staff",
        "corp:Vertrieb Süd",
    ] {
        assert!(good.parse::<kvs_types::name::Name>().is_ok(), "{good}");
        check("KvsUser", &cart(json!({ "userName": good })), None, None);
        check("KvsUser", &cart(json!({ "groups": [good] })), None, None);
    }
    for bad in [" a", "a ", "a  b", "ä", "a\tb"] {
        assert!(bad.parse::<kvs_types::name::Name>().is_err(), "{bad}");
        check("KvsUser", &cart(json!({ "userName": bad })), None, Some("visible ASCII characters"));
        check("KvsUser", &cart(json!({ "groups": [bad] })), None, Some("names of groups"));
    }
    check("KvsUser", &cart(json!({ "userName": "root" })), None, Some("own first user"));
    let of = |name: &str, spec: Value| refused("KvsUser", &object(name, &spec), None);
    assert!(of("root", cart(json!({})))[0].contains("own first user"));
    assert_eq!(of("root", cart(json!({ "userName": "ann" }))), Vec::<String>::new());
    assert_eq!(of(&"a".repeat(63), cart(json!({}))), Vec::<String>::new());
    assert!(of(&"a".repeat(64), cart(json!({})))[0].contains("more than 63 characters"));
}

#[test]
fn token_ttl_and_secret_are_validated() {
    let with = |name: &str, ttl: &str| cart(json!({ "token": { "secretName": name, "ttl": ttl } }));
    for good in ["10m", "9999m", "1h", "24h", "7d", "30d"] {
        check("KvsUser", &with("a", good), None, None);
    }
    for bad in ["9m", "90s", "0h", "1w", "1.5h", "24"] {
        check("KvsUser", &with("a", bad), None, Some("10m or more"));
    }
    for bad in ["-a", "A", "a_b", "a/"] {
        check("KvsUser", &with(bad, "1h"), None, Some("must be a Secret's name"));
    }
    let moved = Some("secretName cannot change");
    check("KvsUser", &with("b", "1h"), Some(&with("a", "1h")), moved);
    check("KvsUser", &cart(json!({})), Some(&with("a", "1h")), moved);
    check("KvsUser", &with("a", "2h"), Some(&with("a", "1h")), None);
    check("KvsUser", &with("a", "2h"), Some(&cart(json!({}))), None);
}

fn copy(fields: Value) -> Value {
    let mut spec = cart(fields);
    if spec["prefix"].is_null() {
        spec["prefix"] = json!("shop");
    }
    spec
}

#[test]
fn prefix_rule_matches_the_nodes_parser() {
    let deepest = vec!["a"; 64].join("/");
    for good in ["a", "shop/web", "a b/ä.b/..a", "a/b_", &deepest] {
        assert!(kvs_types::Key::client(good).is_ok(), "{good}");
        check("KvsConfigMap", &copy(json!({ "prefix": good })), None, None);
    }
    let deeper = format!("{deepest}/a");
    for bad in ["/a", "a/", "a//b", "_a", "a/_b", ".", "a/..", "a/./b", "a\nb", "a\u{85}b", &deeper]
    {
        assert!(kvs_types::Key::client(bad).is_err(), "{bad}");
        let says = Some("spec.prefix must be a key");
        check("KvsConfigMap", &copy(json!({ "prefix": bad })), None, says);
    }
}

#[test]
fn a_source_can_get_another_name_and_become_files() {
    let [text, files] =
        ["configMap", "files"].map(|source| copy(json!({ "source": source, "name": "a" })));
    check("KvsConfigMap", &copy(json!({ "source": "configMap", "name": "b" })), Some(&text), None);
    check(
        "KvsConfigMap",
        &copy(json!({ "source": "files", "name": "b", "apply": {} })),
        Some(&text),
        None,
    );
    check("KvsConfigMap", &text, Some(&files), Some("except from configMap to files"));
    check(
        "KvsConfigMap",
        &copy(json!({ "source": "files", "prefix": "b" })),
        Some(&files),
        Some("would stay"),
    );
    check(
        "KvsConfigMap",
        &copy(json!({ "source": "configMap", "apply": {} })),
        None,
        Some("is for source: files"),
    );
}

#[test]
fn the_object_of_a_config_map_is_immutable() {
    let none = copy(json!({}));
    let (secret, typed) =
        (json!({ "kind": "Secret" }), json!({ "kind": "Secret", "secretType": "a" }));
    let reads = json!({ "source": "configMap" });
    for (from, to, says) in [
        (&none, copy(secret.clone()), "spec.kind and spec.source cannot change"),
        (&none, copy(reads.clone()), "spec.kind and spec.source cannot change"),
        (&none, copy(json!({ "name": "b" })), "spec.name cannot change"),
        (&copy(secret), copy(typed), "spec.secretType cannot change"),
        (&copy(reads), copy(json!({ "source": "configMap", "prefix": "b" })), "would stay"),
    ] {
        check("KvsConfigMap", &to, Some(from), Some(says));
    }
    let moved = json!({ "cluster": "other", "prefix": "b", "labels": { "team": "a" } });
    check("KvsConfigMap", &copy(moved), Some(&none), None);
}

#[test]
fn fields_of_config_maps_that_exclude_each_other_are_refused() {
    for (fields, says) in [
        (json!({ "source": "configMap", "labels": { "a": "b" } }), "have no effect"),
        (json!({ "secretType": "a" }), "is for kind: Secret"),
        (json!({ "name": "A" }), "spec.name must be the name"),
        (json!({ "labels": { "a b": "c" } }), "the name of a label"),
        (json!({ "labels": { "app.kubernetes.io/managed-by": "me" } }), "operator's own"),
        (json!({ "annotations": { "a b": "c" } }), "the name of an annotation"),
        (json!({ "annotations": { "kvs.kalzu.dev/hash": "c" } }), "operator's own"),
    ] {
        check("KvsConfigMap", &copy(fields), None, Some(says));
    }
}

#[test]
fn schema_defaults_match_the_types() {
    let filled =
        kube_cel::apply_defaults(schema("KvsBackupSchedule"), &object("a", &nightly("0 3 * * *")));
    let from_schema: KvsBackupScheduleSpec =
        serde_json::from_value(filled["spec"].clone()).unwrap();
    let read = serde_json::from_value(nightly("0 3 * * *")).unwrap();
    assert_eq!(from_schema, read);
    assert_eq!((read.keep, read.suspend), (7, false));
    let spec = cart(json!({ "token": { "secretName": "a" } }));
    let filled = kube_cel::apply_defaults(schema("KvsUser"), &object("a", &spec));
    let from_schema: KvsUserSpec = serde_json::from_value(filled["spec"].clone()).unwrap();
    assert_eq!(from_schema, serde_json::from_value(spec).unwrap());
    let spec = copy(json!({}));
    let filled = kube_cel::apply_defaults(schema("KvsConfigMap"), &object("a", &spec));
    let from_schema: KvsConfigMapSpec = serde_json::from_value(filled["spec"].clone()).unwrap();
    assert_eq!(from_schema, serde_json::from_value(spec).unwrap());
}

#[test]
fn the_owner_is_the_name_of_a_site() {
    for (site, says) in [("eu-1", None), ("EU", Some("name of a site"))] {
        let mut spec = json!({ "cluster": "db", "ownerSite": site });
        check("KvsUser", &spec, None, says);
        spec["prefix"] = json!("a");
        check("KvsConfigMap", &spec, None, says);
    }
}

#[test]
fn the_secret_of_a_user_takes_valid_names_that_are_not_the_operators() {
    for field in ["labels", "annotations"] {
        for (name, says) in [
            ("example.org/copy", None),
            ("a b", Some("at most 63 letters")),
            ("kvs.kalzu.dev/token-id", Some("the operator's own")),
        ] {
            let token = json!({ "secretName": "a", field: { name: "1" } });
            check("KvsUser", &cart(json!({ "token": token })), None, says);
        }
    }
}

#[test]
fn every_rule_has_a_test() {
    let rules = |kind: &str| schema(kind).to_string().matches("\"rule\":").count();
    let kinds = ["KvsBackup", "KvsBackupSchedule", "KvsUser", "KvsConfigMap"];
    assert_eq!(kinds.map(rules), [1, 3, 19, 14]);
}

#[test]
fn every_field_and_enum_value_is_described() {
    fn walk(schema: &Value, path: &str) {
        for (name, of) in schema["properties"].as_object().into_iter().flatten() {
            let path = format!("{path}.{name}");
            let description = of["description"].as_str().unwrap_or_else(|| panic!("{path}"));
            for word in of["enum"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                assert!(description.contains(word), "the description of {path} lacks {word}");
            }
            walk(of, &path);
        }
        if schema["items"].is_object() {
            walk(&schema["items"], &format!("{path}[]"));
        }
    }
    for kind in ["KvsCluster", "KvsBackup", "KvsBackupSchedule", "KvsUser", "KvsConfigMap"] {
        walk(&schema(kind)["properties"]["spec"], "spec");
    }
}
