//! Values that Kubernetes would reject in rendered objects are rejected in the `KvsCluster`.

use kube_cel::KubeCelExt as _;
use kube_cel::cel::{Context, Program, Value as Cel};

use super::*;

fn matches(pattern: &str, text: &str) -> bool {
    let mut context = Context::default().with_all();
    context.add_variable_from_value("pattern", pattern.to_owned());
    context.add_variable_from_value("text", text.to_owned());
    let program = Program::compile("text.matches(pattern)").unwrap();
    program.execute(&context).unwrap() == Cel::Bool(true)
}

/// Adds the paths of fields that violate the schema, apart from its rules.
pub(super) fn out_of_bounds(schema: &Value, value: &Value, path: &str, found: &mut Vec<String>) {
    let bound = |name: &str| schema[name].as_f64();
    let length = |least: &str, most: &str, is: usize| {
        let is = u32::try_from(is).map_or(f64::MAX, f64::from);
        bound(least).is_none_or(|least| is >= least) && bound(most).is_none_or(|most| is <= most)
    };
    let pattern =
        |text: &str| schema["pattern"].as_str().is_none_or(|pattern| matches(pattern, text));
    let right = match value {
        Value::String(text) => {
            length("minLength", "maxLength", text.chars().count()) && pattern(text)
        }
        Value::Array(items) => length("minItems", "maxItems", items.len()),
        Value::Object(fields) => length("minProperties", "maxProperties", fields.len()),
        Value::Number(number) => {
            let number = number.as_f64().unwrap();
            bound("minimum").is_none_or(|least| number >= least)
                && bound("maximum").is_none_or(|most| number <= most)
        }
        Value::Null | Value::Bool(_) => true,
    };
    if !right || schema["enum"].as_array().is_some_and(|words| !words.contains(value)) {
        found.push(path.to_owned());
    }
    for (at, item) in value.as_array().into_iter().flatten().enumerate() {
        out_of_bounds(&schema["items"], item, &format!("{path}[{at}]"), found);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let of = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        out_of_bounds(of, field, &format!("{path}.{name}"), found);
    }
}

/// Paths of the invalid fields of a spec, as the API server reports them.
fn fields(spec: Value) -> Vec<String> {
    let (schema, object) = (schema(), cluster("db", spec));
    let mut found = Vec::new();
    out_of_bounds(&schema["properties"]["spec"], &object["spec"], "spec", &mut found);
    let violations = kinds::violations("KvsCluster", &object, None);
    found.extend(violations.into_iter().map(|error| error.field_path));
    found
}

fn accepted(spec: Value) {
    let text = spec.to_string();
    assert_eq!(fields(spec), Vec::<String>::new(), "{text}");
}

fn rejected_at(path: &str, spec: Value) {
    let text = spec.to_string();
    assert_eq!(fields(spec), [path], "{text}");
}

#[test]
fn labels_and_annotations_are_validated() {
    for of in ["podLabels", "nodeSelector", "monitoringLabels"] {
        accepted(
            json!({ of: { "team": "data-platform", "example.org/Cost_Center": "4.2", "empty": "" } }),
        );
        rejected_at(&format!("spec.{of}.team"), json!({ of: { "team": "data platform" } }));
        for name in ["data team", "", "a/b/c", "Example.org/team", "-team"] {
            rejected_at(&format!("spec.{of}"), json!({ of: { name: "x" } }));
        }
    }
    accepted(json!({ "podAnnotations": { "Example.org/note": "two words\nand lines" } }));
    rejected_at("spec.podAnnotations", json!({ "podAnnotations": { "a note": "x" } }));
    let service = |name: &str, kind: &str| json!({ "service": { "type": kind, "annotations": { name: "" } } });
    rejected_at("spec.service.annotations", service("a note", "ClusterIP"));
    let ranges = "service.beta.kubernetes.io/load-balancer-source-ranges";
    rejected_at("spec.service", service(ranges, "ClusterIP"));
    accepted(service(ranges, "LoadBalancer"));
    let armor = |container: &str| {
        let name = format!("container.apparmor.security.beta.kubernetes.io/{container}");
        json!({ "podAnnotations": { name: "runtime/default" } })
    };
    accepted(armor("kvs"));
    rejected_at("spec.podAnnotations", armor("db"));
}

#[test]
fn inherited_metadata_excludes_reserved_keys() {
    let labels = |name: &str| json!({ "inheritedMetadata": { "labels": { name: "x" } } });
    for name in ["team", "app.kubernetes.io/part-of", "example.org/cost-center"] {
        accepted(labels(name));
    }
    for name in [
        "app.kubernetes.io/instance",
        "kvs.kalzu.dev/x",
        "argocd.argoproj.io/instance",
        "kustomize.toolkit.fluxcd.io/name",
    ] {
        rejected_at("spec.inheritedMetadata.labels", labels(name));
    }
    let annotations = |name: &str| json!({ "inheritedMetadata": { "annotations": { name: "x" } } });
    accepted(annotations("argocd.argoproj.io/sync-options"));
    for name in ["argocd.argoproj.io/tracking-id", "meta.helm.sh/release-name"] {
        rejected_at("spec.inheritedMetadata.annotations", annotations(name));
    }
}

#[test]
fn environment_variables_are_validated() {
    let one = |name: &str, more: Value| {
        let mut variable = json!({ "name": name });
        variable.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        variable
    };
    let twice = [one("TZ", json!({ "value": "UTC" })), one("TZ", json!({ "value": "CET" }))];
    rejected_at("spec.env", json!({ "env": twice }));
    let env = |more: Value| json!({ "env": [one("A", more)] });
    let from = |name: &str, of: Value| env(json!({ "valueFrom": { name: of } }));
    for spec in [
        json!({ "env": [{ "name": "a.b-c d", "value": "" }] }),
        from("fieldRef", json!({ "fieldPath": "metadata.labels['example.org/team']" })),
        from("fieldRef", json!({ "apiVersion": "v1", "fieldPath": "status.podIPs" })),
        from("resourceFieldRef", json!({ "resource": "limits.cpu", "divisor": 1 })),
        from("configMapKeyRef", json!({ "name": "a.b", "key": "A_b.c", "optional": true })),
    ] {
        accepted(spec);
    }
    for (path, spec) in [
        ("spec.env[0].name", json!({ "env": [{ "name": "A=B" }] })),
        ("spec.env[0].name", json!({ "env": [{ "name": "" }] })),
        ("spec.env[0].valueFrom", env(json!({ "valueFrom": {} }))),
        (
            "spec.env[0]",
            env(
                json!({ "value": "a", "valueFrom": { "fieldRef": { "fieldPath": "metadata.uid" } } }),
            ),
        ),
        (
            "spec.env[0].valueFrom.fieldRef.fieldPath",
            from("fieldRef", json!({ "fieldPath": "metadata.labels" })),
        ),
        (
            "spec.env[0].valueFrom.resourceFieldRef.resource",
            from("resourceFieldRef", json!({ "resource": "cpu" })),
        ),
        (
            "spec.env[0].valueFrom.secretKeyRef.name",
            from("secretKeyRef", json!({ "name": "A", "key": "a" })),
        ),
        (
            "spec.env[0].valueFrom.configMapKeyRef.key",
            from("configMapKeyRef", json!({ "name": "a", "key": "a b" })),
        ),
    ] {
        rejected_at(path, spec);
    }
}

#[test]
fn object_names_are_validated() {
    let names: [fn(&str) -> Value; 7] = [
        |name| json!({ "identitySecret": name }),
        |name| json!({ "hub": { "secretName": name } }),
        |name| json!({ "caConfigMap": name }),
        |name| json!({ "priorityClassName": name }),
        |name| json!({ "tls": { "mode": "Secret", "secretName": name } }),
        |name| json!({ "storage": { "size": "1Gi", "storageClassName": name } }),
        |name| json!({ "imagePullSecrets": [{ "name": name }] }),
    ];
    for of in names {
        accepted(of("a-1.b"));
        for name in ["A", "a_b", "a/b", "a..b", "-a"] {
            assert_eq!(fields(of(name)).len(), 1, "{}", of(name));
        }
    }
}

#[test]
fn resources_are_validated() {
    let of = |requests: Value, limits: Value| json!({ "resources": { "requests": requests, "limits": limits } });
    accepted(of(
        json!({ "cpu": "500m", "memory": "1Gi" }),
        json!({ "cpu": 1, "memory": "1024Mi" }),
    ));
    accepted(of(json!({ "example.org/disk": 1 }), json!({ "example.org/disk": "1" })));
    rejected_at("spec.resources", of(json!({ "memory": "2Gi" }), json!({ "memory": "1Gi" })));
    rejected_at("spec.resources", of(json!({ "hugepages-2Mi": "2Mi", "cpu": 1 }), json!({})));
    rejected_at("spec.resources.limits", of(json!({}), json!({ "ram": "1Gi" })));
    rejected_at("spec.resources.requests.cpu", of(json!({ "cpu": "-1" }), json!({})));
}

#[test]
fn scheduling_rules_are_validated() {
    let toleration = |one: Value| json!({ "tolerations": [one] });
    accepted(toleration(json!({ "operator": "Exists" })));
    accepted(toleration(
        json!({ "key": "a", "value": "b", "effect": "NoExecute", "tolerationSeconds": 5 }),
    ));
    for (path, one) in [
        ("spec.tolerations[0]", json!({ "value": "b" })),
        ("spec.tolerations[0]", json!({ "key": "a", "operator": "Exists", "value": "b" })),
        ("spec.tolerations[0]", json!({ "key": "a", "tolerationSeconds": 5 })),
        ("spec.tolerations[0].effect", json!({ "key": "a", "effect": "NoRun" })),
        ("spec.tolerations[0].operator", json!({ "key": "a", "operator": "In" })),
        ("spec.tolerations[0].key", json!({ "key": "a b" })),
    ] {
        rejected_at(path, toleration(one));
    }
    let spread = |one: Value| {
        let mut constraint =
            json!({ "topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway" });
        constraint.as_object_mut().unwrap().extend(one.as_object().unwrap().clone());
        constraint
    };
    let other = spread(json!({ "whenUnsatisfiable": "DoNotSchedule", "minDomains": 2 }));
    accepted(json!({ "topologySpread": [spread(json!({})), other] }));
    rejected_at(
        "spec.topologySpread",
        json!({ "topologySpread": [spread(json!({})), spread(json!({ "maxSkew": 2 }))] }),
    );
    for (path, one) in [
        ("spec.topologySpread[0].maxSkew", json!({ "maxSkew": 0 })),
        ("spec.topologySpread[0].whenUnsatisfiable", json!({ "whenUnsatisfiable": "Never" })),
        ("spec.topologySpread[0]", json!({ "minDomains": 2 })),
        (
            "spec.topologySpread[0]",
            json!({
                "matchLabelKeys": ["a"], "labelSelector": { "matchLabels": { "a": "b" } },
            }),
        ),
    ] {
        rejected_at(path, json!({ "topologySpread": [spread(one)] }));
    }
}

#[test]
fn affinity_selectors_are_validated() {
    let machine = |term: Value| {
        let required = json!({ "nodeSelectorTerms": [term] });
        json!({ "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": required } } })
    };
    let expression = |operator: &str, values: Value| {
        machine(
            json!({ "matchExpressions": [{ "key": "disk", "operator": operator, "values": values }] }),
        )
    };
    let required = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms";
    accepted(expression("In", json!(["fast"])));
    accepted(expression("Gt", json!(["5"])));
    accepted(machine(
        json!({ "matchFields": [{ "key": "metadata.name", "operator": "In", "values": ["a"] }] }),
    ));
    for (operator, values) in [
        ("In", json!([])),
        ("Exists", json!(["a"])),
        ("Gt", json!(["1", "2"])),
        ("Is", json!(["a"])),
    ] {
        rejected_at(&format!("{required}[0].matchExpressions[0]"), expression(operator, values));
    }
    let mut none = machine(json!({}));
    let terms =
        "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    *none.pointer_mut(terms).unwrap() = json!([]);
    rejected_at(required, none);
    let beside = |weight: i32, key: &str, labels: Value| {
        let term = json!({ "topologyKey": key, "labelSelector": { "matchLabels": labels } });
        let preferred = json!([{ "weight": weight, "podAffinityTerm": term }]);
        json!({ "affinity": { "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": preferred } } })
    };
    let preferred =
        "spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0]";
    accepted(beside(100, "kubernetes.io/hostname", json!({ "app": "shop" })));
    rejected_at(&format!("{preferred}.weight"), beside(101, "zone", json!({})));
    rejected_at(&format!("{preferred}.podAffinityTerm.topologyKey"), beside(1, "", json!({})));
    let labels = format!("{preferred}.podAffinityTerm.labelSelector.matchLabels");
    rejected_at(&format!("{labels}.app"), beside(1, "zone", json!({ "app": "web shop" })));
    rejected_at(&labels, beside(1, "zone", json!({ "web app": "shop" })));
}

#[test]
fn allowed_clients_are_validated() {
    let client = |one: Value| json!({ "allowedClients": [one] });
    let block = |cidr: &str, except: Value| {
        client(json!({ "ipBlock": { "cidr": cidr, "except": except } }))
    };
    accepted(client(
        json!({ "podSelector": {}, "namespaceSelector": { "matchLabels": { "a": "b" } } }),
    ));
    accepted(block("10.0.0.0/8", json!(["10.1.0.0/16"])));
    accepted(block("2001:db8::/32", json!([])));
    rejected_at("spec.allowedClients[0]", client(json!({})));
    let both = json!({ "podSelector": {}, "ipBlock": { "cidr": "10.0.0.0/8" } });
    rejected_at("spec.allowedClients[0]", client(both));
    rejected_at("spec.allowedClients[0].ipBlock.cidr", block("10.0.0.0", json!([])));
    for except in ["11.0.0.0/16", "10.0.0.0/8", "10.1.0.0"] {
        rejected_at("spec.allowedClients[0].ipBlock", block("10.0.0.0/8", json!([except])));
    }
}

#[test]
fn override_expiry_is_validated() {
    let until = |expires: &str| json!({ "rollout": { "override": { "gate": "Agreement", "expires": expires } } });
    accepted(until("2026-01-31T12:00:00Z"));
    rejected_at("spec.rollout.override.expires", until("9999-12-31T23:59:59Z"));
}

#[test]
fn a_backup_is_restored_from_a_bucket_or_from_a_folder_of_a_claim() {
    let on_claim = |target: &str| {
        let mut spec = of_backup("target", target);
        spec["bootstrap"]["fromBackup"]["claimName"] = json!("nfs");
        spec
    };
    for target in ["/backups", "/backups/db", "/backups/a.b/c", "/data/kvs/backups"] {
        assert_eq!(refused(&cluster("db", on_claim(target)), None), Vec::<String>::new());
    }
    for target in ["/database", "/backups2", "/backups/../data"] {
        check(on_claim(target), "or a folder below /backups");
    }
    let mut misnamed = on_claim("/backups");
    misnamed["bootstrap"]["fromBackup"]["claimName"] = json!("A b");
    check(misnamed, "claimName must be a claim's name");
    let storage = json!({ "size": "1Gi", "backupClaim": "A b" });
    check(json!({ "storage": storage }), "backupClaim must be a claim's name");
    check(on_claim("s3://abc"), "claimName is required for a folder");
    check(of_backup("target", "/backups/db"), "claimName is required for a folder");
}
