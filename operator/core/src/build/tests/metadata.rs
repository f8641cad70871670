//! Inherited metadata, and duplicate list items.

use super::*;

fn inherits() -> Value {
    json!({
        "inheritedMetadata": {
            "labels": { "team": "data", "only": "all" }, "annotations": { "note": "all" },
        },
        "podLabels": { "team": "pods" },
        "podAnnotations": { "note": "pods" },
        "service": { "annotations": { "note": "service" } },
    })
}

#[test]
fn inherited_metadata_is_on_every_object() {
    let all = objects(inherits());
    for object in &all {
        let (metadata, kind) = (&object["metadata"], &object["kind"]);
        assert_eq!(
            (&metadata["labels"]["only"], &metadata["labels"]["team"]),
            (&json!("all"), &json!("data")),
            "{kind}"
        );
        assert!(metadata["annotations"]["note"].is_string(), "{kind}");
        assert_eq!(metadata["labels"]["app.kubernetes.io/managed-by"], "kvs-operator", "{kind}");
    }
    let set = all.iter().find(|object| object["kind"] == "StatefulSet").unwrap();
    // More specific fields take precedence.
    let pods = &set["spec"]["template"]["metadata"];
    assert_eq!((&pods["labels"]["team"], &pods["labels"]["only"]), (&json!("pods"), &json!("all")));
    assert_eq!(pods["annotations"]["note"], "pods");
    assert_eq!(pods["annotations"]["kubectl.kubernetes.io/default-container"], "kvs");
    let claims = &set["spec"]["volumeClaimTemplates"][0]["metadata"];
    assert_eq!(
        (&claims["labels"]["team"], &claims["annotations"]["note"]),
        (&json!("data"), &json!("all"))
    );
}

#[test]
fn argo_cd_ignores_objects_without_owner() {
    let (cluster, environment) = (cluster(json!({})), environment());
    let builder = ResourceBuilder::new(&cluster, &environment);
    let marks = builder.metadata_patch("Secret", "db-identity", "u");
    let first = builder.first_claim(1 << 30);
    for metadata in [&marks["metadata"], &first["metadata"]] {
        let annotations = &metadata["annotations"];
        assert_eq!(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
        assert_eq!(annotations["argocd.argoproj.io/compare-options"], "IgnoreExtraneous");
    }
    assert_eq!(first["metadata"]["annotations"][crate::names::RESTORE], "begun");
}

/// The `StatefulSet` for a spec; `there` is the existing one.
fn set(spec: Value, there: Option<&Value>) -> Value {
    let (cluster, environment) = (cluster(spec), environment());
    let builder = ResourceBuilder::new(&cluster, &environment);
    let template = builder.template(builder.config().unwrap());
    let wanted = DesiredStatefulSet {
        replicas: 2,
        partition: Some(2),
        template_hash: template.hash.clone(),
        size: 1 << 30,
        from: None,
    };
    stateful_set(&builder, &wanted, &template, there)
}

/// As rendered by an older operator, which set only labels on claims.
fn older(spec: Value) -> Value {
    let mut set = set(spec, None);
    let claim = &mut set["spec"]["volumeClaimTemplates"][0];
    claim["metadata"].as_object_mut().unwrap().remove("annotations");
    set
}

#[test]
fn existing_claim_template_is_kept() {
    let older = older(json!({}));
    assert_eq!(set(json!({}), Some(&older)), older, "an upgrade writes nothing");
    let claims = |set: &Value| set["spec"]["volumeClaimTemplates"].clone();
    assert_eq!(claims(&set(inherits(), Some(&older))), claims(&older));
}

#[test]
fn claim_template_hash_covers_only_user_choices() {
    let of = |set: &Value| claim_template_hash(&set["spec"]["volumeClaimTemplates"][0]);
    let desired = |spec: Value| DesiredState::new(&cluster(spec), "t").claim_template;
    let fast = json!({ "storage": { "storageClassName": "fast" } });
    assert_eq!(of(&older(json!({}))), desired(json!({})), "an upgrade changes nothing");
    assert_eq!(of(&older(fast.clone())), desired(fast.clone()));
    assert_eq!(of(&set(inherits(), None)), desired(inherits()));
    assert_ne!(desired(inherits()), desired(json!({})));
    assert_ne!(desired(fast), desired(json!({})));
}

#[test]
fn duplicate_list_items_are_dropped() {
    let constraint =
        json!({ "maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule" });
    let spec = json!({
        "caConfigMap": "authorities",
        "env": [
            { "name": "TZ", "value": "UTC" }, { "name": "SSL_CERT_FILE", "value": "/own" },
            { "name": "TZ", "value": "CET" },
        ],
        "imagePullSecrets": [{ "name": "pull" }, { "name": "other" }, { "name": "pull" }],
        "topologySpread": [constraint, constraint],
    });
    let set = set(spec, None);
    let pod = &set["spec"]["template"]["spec"];
    let env = pod["containers"][0]["env"].as_array().unwrap();
    let of = |name: &str| {
        let found: Vec<_> = env.iter().filter(|one| one["name"] == name).collect();
        assert_eq!(found.len(), 1, "{name}");
        found[0]["value"].clone()
    };
    assert_eq!(
        (of("TZ"), of("SSL_CERT_FILE")),
        (json!("UTC"), json!("/etc/kvs/authorities/ca.crt"))
    );
    assert_eq!(pod["imagePullSecrets"], json!([{ "name": "pull" }, { "name": "other" }]));
    assert_eq!(pod["topologySpreadConstraints"].as_array().unwrap().len(), 1);
}
