//! Validation rules of the kinds beside `KvsCluster`.

use serde_json::{Value, json};

use super::table::InvalidManifest;
use super::{answer, changed, expect_message};
use crate::failure::Failure;
use crate::kubernetes::resource;
use crate::testbed::Testbed;

const BACKUP: &str = "KvsBackup";
const SCHEDULE: &str = "KvsBackupSchedule";
const USER: &str = "KvsUser";
const CONFIG_MAP: &str = "KvsConfigMap";

/// Kind, invalid fields beside `cluster: db`, and part of the message.
type Refused = (&'static str, &'static str, &'static str);

static SPECS: &[Refused] = &[
    (BACKUP, "cluster: ''", "should be at least 1 chars long"),
    (BACKUP, "target: s3://a", "unknown field \"spec.target\""),
    (SCHEDULE, "{}", "spec.schedule: Required value"),
    (SCHEDULE, "schedule: 0 3 * *", "must be five cron fields in UTC"),
    (SCHEDULE, "schedule: '60 3 * * *'", "minute 0-59"),
    (SCHEDULE, "schedule: '@daily    '", "must be five cron fields in UTC"),
    (SCHEDULE, "{schedule: 0 3 * * *, keep: 0}", "greater than or equal to 1"),
    (USER, "scopes: [fly]", "spec.scopes are read, write or delete"),
    (USER, "scopes: ['read:']", "as write:home/room"),
    (USER, "scopes: [read, read]", "Duplicate value"),
    (USER, "groups: ['a  b']", "spec.groups are names of groups"),
    (USER, "userName: a  b", "must be visible ASCII characters"),
    (USER, "userName: root", "root is the cluster's own first user"),
    (USER, "{userName: a, serviceAccount: {name: a}}", "exclude each other"),
    (USER, "{token: {secretName: a}, serviceAccount: {name: a}}", "Omit one of them"),
    (USER, "token: {secretName: A}", "must be a Secret's name"),
    (USER, "token: {secretName: a, ttl: 9m}", "must be 10m or more"),
    (USER, "token: {}", "spec.token.secretName: Required value"),
    (CONFIG_MAP, "{}", "spec.prefix: Required value"),
    (CONFIG_MAP, "prefix: /shop", "spec.prefix must be a key, such as shop/config"),
    (CONFIG_MAP, "prefix: shop/_ls", "spec.prefix must be a key, such as shop/config"),
    (CONFIG_MAP, "{prefix: a, kind: Pod}", "spec.kind: Unsupported value"),
    (CONFIG_MAP, "{prefix: a, source: file}", "spec.source: Unsupported value"),
    (CONFIG_MAP, "{prefix: a, name: A}", "spec.name must be the name of a ConfigMap or Secret"),
    (CONFIG_MAP, "{prefix: a, secretType: b}", "spec.secretType is for kind: Secret"),
    (CONFIG_MAP, "{prefix: a, items: [{key: b}]}", "spec.items[0].name: Required value"),
    (CONFIG_MAP, "{prefix: a, items: [{key: b, name: b/c}]}", "spec.items[0].name"),
    (CONFIG_MAP, "{prefix: a, items: [{key: /b, name: b}]}", "spec.items[0].key"),
    (
        CONFIG_MAP,
        "{prefix: a, items: [{key: b, name: d}, {key: c, name: d}]}",
        "spec.items[1]: Duplicate value",
    ),
    (CONFIG_MAP, "{prefix: a, labels: {a: b c}}", "spec.labels.a"),
    (CONFIG_MAP, "{prefix: a, labels: {kvs.kalzu.dev/a: b}}", "are the operator's own"),
    (
        CONFIG_MAP,
        "{prefix: a, source: configMap, labels: {a: b}}",
        "have no effect with source: configMap",
    ),
];

static NAMES: &[Refused] = &[
    (
        SCHEDULE,
        "abcdefghijklmnopqrstuvwxyz-abcdefghijklmnopqrstuvwxyz",
        "has more than 52 characters; choose a shorter one",
    ),
    (
        USER,
        "abcdefghijklmnopqrstuvwxyz-abcdefghijklmnopqrstuvwxyz-abcdefghij",
        "has more than 63 characters; choose a shorter one",
    ),
    (USER, "root", "root is the cluster's own first user"),
];

/// Kind, spec before and after, and part of the message.
static CHANGES: &[(&str, &str, &str, &str)] = &[
    (BACKUP, "{}", "cluster: other", "create another KvsBackup"),
    (
        SCHEDULE,
        "schedule: 0 3 * * *",
        "{schedule: 0 3 * * *, cluster: other}",
        "Create another KvsBackupSchedule",
    ),
    (USER, "{}", "cluster: other", "spec.cluster cannot change"),
    (USER, "userName: a", "userName: b", "spec.userName cannot change"),
    (USER, "{}", "serviceAccount: {name: a}", "spec.serviceAccount cannot change"),
    (USER, "token: {secretName: a}", "{}", "spec.token.secretName cannot change"),
    (
        CONFIG_MAP,
        "prefix: a",
        "{prefix: a, kind: Secret}",
        "spec.kind and spec.source cannot change",
    ),
    (CONFIG_MAP, "prefix: a", "{prefix: a, name: b}", "spec.name cannot change"),
    (
        CONFIG_MAP,
        "{prefix: a, source: configMap}",
        "{prefix: b, source: configMap}",
        "the keys written so far would stay",
    ),
];

/// Tries all; returns their number.
pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Result<usize, Failure> {
    for (kind, spec, words) in SPECS {
        let object = resource(kind, "wrong", &serde_saphyr::from_str(spec)?);
        let answered = answer(testbed, "POST", &path(namespace, kind), &object).await;
        expect_message(answered, &InvalidManifest { what: spec, expected: words })?;
    }
    for (kind, name, words) in NAMES {
        let spec = json!({ "schedule": "0 3 * * *" });
        let spec = if *kind == SCHEDULE { spec } else { json!({}) };
        let answered =
            answer(testbed, "POST", &path(namespace, kind), &resource(kind, name, &spec)).await;
        expect_message(answered, &InvalidManifest { what: name, expected: words })?;
    }
    for (kind, from, to, words) in CHANGES {
        let read = |text: &str| -> Result<Value, Failure> {
            Ok(resource(kind, "changing", &serde_saphyr::from_str(text)?))
        };
        let answered = changed(testbed, namespace, &read(from)?, &read(to)?).await?;
        expect_message(answered, &InvalidManifest { what: to, expected: words })?;
    }
    Ok(SPECS.len() + NAMES.len() + CHANGES.len())
}

fn path(namespace: &str, kind: &str) -> String {
    format!("{namespace}/{}s", kind.to_lowercase())
}
