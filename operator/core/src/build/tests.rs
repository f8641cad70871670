use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::*;
use crate::crd::ADOPT;
use crate::desired::DesiredState;
use crate::observed::StoreState;
use crate::plan::DesiredStatefulSet;

mod backups;
mod metadata;
mod sites;

fn cluster(spec: Value) -> KvsCluster {
    let mut object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1",
        "kind": "KvsCluster",
        "metadata": { "name": "db", "namespace": "apps", "uid": "u" },
        "spec": { "storage": { "size": "1Gi" } },
    });
    merge(&mut object["spec"], spec);
    serde_json::from_value(object).unwrap()
}

fn environment() -> Environment {
    Environment {
        image: "kvs:1".into(),
        namespace: "kvs-system".into(),
        monitors: true,
        openshift: false,
    }
}

fn everything() -> Value {
    json!({
        "replicas": 2,
        "fenced": [1],
        "config": { "log_level": "debug", "limits": { "value_size": "2MiB" } },
        "tls": { "mode": "Secret", "secretName": "web" },
        "imagePullPolicy": "Never",
        "imagePullSecrets": [{ "name": "pull" }],
        "resources": { "requests": { "cpu": "1", "memory": "1Gi" } },
        "nodeSelector": { "disk": "fast" },
        "tolerations": [{ "key": "a", "operator": "Exists" }],
        "affinity": { "nodeAffinity": {} },
        "topologySpread": [{ "maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule" }],
        "priorityClassName": "high",
        "podLabels": { "team": "a" },
        "podAnnotations": { "note": "b" },
        "env": [{ "name": "RUST_BACKTRACE", "value": "1" }],
        "identitySecret": "mine",
        "caConfigMap": "kube-root-ca.crt",
        "bootstrap": { "fromBackup": {
            "target": "s3://backups/db", "name": "kvs-0190b6f24c1e-20261123T030000000Z",
            "endpoint": "https://s3.example.org", "region": "here", "secretName": "backup-key",
        } },
        "service": { "type": "LoadBalancer", "annotations": { "lb": "x" }, "perPod": true },
        "monitoring": true,
        "monitoringLabels": { "release": "prometheus" },
        "allowedClients": [{ "podSelector": { "matchLabels": { "app": "shop" } } }],
        "storage": { "storageClassName": "fast", "retain": "Delete" },
    })
}

/// Parses an object like Kubernetes and serializes it again. Misspelt fields, and fields newer than the
/// oldest supported release, are dropped.
fn read<T: DeserializeOwned + Serialize>(object: &Value) -> Value {
    serde_json::to_value(serde_json::from_value::<T>(object.clone()).unwrap()).unwrap()
}

fn typed(object: &Value) -> Value {
    match object["kind"].as_str().unwrap() {
        "StatefulSet" => read::<StatefulSet>(object),
        "Service" => read::<Service>(object),
        "ServiceAccount" => read::<ServiceAccount>(object),
        "ConfigMap" => read::<ConfigMap>(object),
        "NetworkPolicy" => read::<NetworkPolicy>(object),
        "PodDisruptionBudget" => read::<PodDisruptionBudget>(object),
        "Pod" => read::<Pod>(object),
        "PersistentVolumeClaim" => read::<PersistentVolumeClaim>(object),
        "ServiceMonitor" => object.clone(),
        kind => panic!("{kind}"),
    }
}

fn objects(spec: Value) -> Vec<Value> {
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
    let mut all = builder.supporting_objects(2);
    all.push(builder.config_map(&template.config));
    all.push(builder.template_map(&template));
    all.push(builder.live_config_map(&LiveConfig {
        settings: builder.live_settings(),
        ..LiveConfig::default()
    }));
    all.push(stateful_set(&builder, &wanted, &template, None));
    all.extend(builder.restore_pod("c"));
    all
}

#[test]
fn all_fields_exist_in_the_oldest_supported_release() {
    for spec in
        [json!({}), everything(), sites::joined(), json!({ "hub": { "secretName": "hub" } })]
    {
        for object in objects(spec) {
            assert_eq!(sorted(&typed(&object)), sorted(&object));
        }
    }
}

#[test]
fn each_node_is_scraped_once() {
    let all = objects(everything());
    let of = |kind: &'static str| all.iter().filter(move |object| object["kind"] == kind);
    let monitor = of("ServiceMonitor").next().unwrap();
    let wanted = monitor["spec"]["selector"]["matchLabels"].as_object().unwrap();
    let matches = |object: &&Value| {
        wanted.iter().all(|(name, value)| object["metadata"]["labels"].get(name) == Some(value))
    };
    let name = |service: &Value| service["metadata"]["name"].clone();
    assert_eq!(of("Service").count(), 4);
    assert_eq!(of("Service").filter(matches).map(name).collect::<Vec<_>>(), ["db-peers"]);
}

#[test]
fn first_claim_matches_the_claim_template() {
    let (cluster, environment) = (cluster(everything()), environment());
    let builder = ResourceBuilder::new(&cluster, &environment);
    let claim = builder.first_claim(1 << 30);
    assert_eq!(sorted(&typed(&claim)), sorted(&claim));
    let template = builder.template(builder.config().unwrap());
    let wanted = DesiredStatefulSet {
        replicas: 1,
        partition: Some(1),
        template_hash: template.hash.clone(),
        size: 1 << 30,
        from: None,
    };
    let set = stateful_set(&builder, &wanted, &template, None);
    let made = &set["spec"]["volumeClaimTemplates"][0];
    assert_eq!(
        (&claim["spec"], &claim["metadata"]["labels"]),
        (&made["spec"], &made["metadata"]["labels"])
    );
    assert_eq!(claim["metadata"]["name"], "data-db-0");
    assert_eq!(claim["metadata"]["ownerReferences"], Value::Null);
}

#[test]
fn restore_pod_is_not_a_node_and_references_credentials() {
    let mut spec = everything();
    spec["env"] =
        json!([{ "name": "AWS_REGION", "value": "there" }, { "name": "A", "value": "b" }]);
    let (cluster, environment) = (cluster(spec), environment());
    let pod = ResourceBuilder::new(&cluster, &environment).restore_pod("uid-of-the-claim").unwrap();
    assert_eq!(pod["metadata"]["labels"]["app.kubernetes.io/component"], "restore");
    assert_eq!(pod["metadata"]["annotations"]["kvs.kalzu.dev/restore"], "uid-of-the-claim");
    assert_eq!(pod["spec"]["nodeSelector"]["disk"], "fast");
    let container = &pod["spec"]["containers"][0];
    let archive = "s3://backups/db/kvs-0190b6f24c1e-20261123T030000000Z.tar.zst";
    assert_eq!(container["args"][2], archive);
    let of = |name: &str| {
        let all = container["env"].as_array().unwrap();
        let found: Vec<_> = all.iter().filter(|one| one["name"] == name).collect();
        assert_eq!(found.len(), 1, "{name}");
        found[0].clone()
    };
    assert_eq!(of("AWS_SECRET_ACCESS_KEY")["valueFrom"]["secretKeyRef"]["name"], "backup-key");
    assert_eq!((&of("AWS_REGION")["value"], &of("A")["value"]), (&json!("here"), &json!("b")));
    assert_eq!(
        of("KVS_BACKUP_KEY")["valueFrom"]["secretKeyRef"],
        json!({ "name": "backup-key", "key": "age-key", "optional": true })
    );
    let holders = objects(everything()).into_iter().filter(|it| it.to_string().contains("age-key"));
    assert!(holders.map(|it| it["kind"].clone()).eq([json!("Pod")]), "nodes never get the key");
    assert_eq!(of("SSL_CERT_FILE")["value"], "/etc/kvs/authorities/ca.crt");
}

#[test]
fn objects_have_labels_and_owner() {
    for object in objects(everything()) {
        let metadata = &object["metadata"];
        assert_eq!(metadata["labels"]["app.kubernetes.io/managed-by"], "kvs-operator", "{object}");
        assert_eq!(metadata["ownerReferences"][0]["uid"], "u", "{object}");
    }
}

#[test]
fn generated_objects_are_committed() {
    let rendered = serde_saphyr::to_string(&objects(json!({}))).unwrap();
    crate::golden::check("operator/core/src/build/smallest.yaml", &rendered);
}

#[test]
fn nodes_accept_the_rendered_config() {
    let (cluster, environment) = (cluster(everything()), environment());
    let text = ResourceBuilder::new(&cluster, &environment).config().unwrap().text;
    assert!(text.contains("\"db-peers:8080\"") && text.contains("2MiB"), "{text}");
}

#[test]
fn allowing_tls_beside_plain_http_restarts_no_pod_and_adds_no_setting() {
    let environment = environment();
    let template = |tls: Value| {
        let cluster = cluster(json!({ "tls": tls }));
        let builder = ResourceBuilder::new(&cluster, &environment);
        builder.template(builder.config().unwrap())
    };
    let (off, default) = (template(json!({ "mode": "Off" })), template(json!({})));
    assert_eq!(template(json!({ "allowPlainHttp": true })).pod, off.pod);
    assert_ne!(default.pod, off.pod);
    assert_eq!(default.config, off.config);
}

#[test]
fn live_settings_do_not_change_the_pod_template() {
    let environment = environment();
    let template = |spec: Value| {
        let cluster = cluster(spec);
        let builder = ResourceBuilder::new(&cluster, &environment);
        builder.template(builder.config().unwrap())
    };
    let live = json!({ "fenced": [0], "config": { "log_level": "debug", "rate_limit": 5 } });
    assert_eq!(template(live), template(json!({})));
    let other = template(json!({ "config": { "log_level": "debug", "revisions": 5 } }));
    assert_ne!(other.spec_hash, template(json!({})).spec_hash);
    assert!(!other.config.text.contains("log_level"), "{}", other.config.text);
}

#[test]
fn nodes_accept_the_live_config() {
    let (cluster, environment) = (cluster(everything()), environment());
    let builder = ResourceBuilder::new(&cluster, &environment);
    for store in [StoreState::New, StoreState::Unknown, StoreState::Initialized] {
        let written = LiveConfig { store, ..LiveConfig::default() };
        let map = builder.live_config_map(&written);
        assert_eq!(LiveConfig::read(&map, &builder.names), written);
        let joins = map["data"]["live.yaml"].as_str().unwrap().contains(r#""join_only": true"#);
        assert_eq!(joins, store != StoreState::New, "{store:?}");
    }
    let (settings, store) = (builder.live_settings(), StoreState::Initialized);
    let written = LiveConfig { settings, fenced: [1].into(), store, ..LiveConfig::default() };
    let map = builder.live_config_map(&written);
    assert_eq!(LiveConfig::read(&map, &builder.names), written);
    let (main, name) = (builder.config().unwrap().text, std::path::Path::new("file"));
    let live = map["data"]["live.yaml"].as_str().map(|live| (name, live));
    let files = kvs_config::Files { main: Some((name, &main)), live };
    let taken = kvs_config::load(files, std::iter::empty(), std::iter::empty()).unwrap().settings;
    assert_eq!(taken.log_level, kvs_config::LogLevel::Debug);
    assert_eq!(taken.fenced, ["db-1"]);
    assert_eq!(taken.limits.value_size, kvs_config::Size::mib(2));
}

#[test]
fn invalid_settings_are_rejected_with_the_nodes_error() {
    for (config, says) in [
        (json!({ "port": 1 }), "port is managed by the operator"),
        (json!({ "revisions": 300 }), "300"),
        (json!({ "revision": 3 }), "revisions"),
        (json!({ "log_level": "loud" }), "loud"),
    ] {
        let (cluster, environment) = (cluster(json!({ "config": config })), environment());
        let refused =
            ResourceBuilder::new(&cluster, &environment).config().unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
}

#[test]
fn newer_template_waits_for_adoption_or_a_spec_change() {
    let (cluster_then, environment) = (cluster(json!({})), environment());
    let then = ResourceBuilder::new(&cluster_then, &environment);
    let kept = then.template(then.config().unwrap());
    let stored = Template::read(&then.template_map(&kept)).unwrap();
    assert_eq!(stored, kept);
    let mut now = kept.clone();
    now.pod["spec"]["new"] = json!(true);
    now.hash = hash(&now.pod);
    let still = then.active_template(now.clone(), Some(kept.clone()));
    assert_eq!((still.template, still.newer.clone()), (kept.clone(), Some(now.hash.clone())));
    let mut adopting = cluster_then.clone();
    adopting.metadata.annotations = Some([(ADOPT.to_owned(), now.hash.clone())].into());
    let adopted = ResourceBuilder::new(&adopting, &environment)
        .active_template(now.clone(), Some(kept.clone()));
    assert_eq!((adopted.template, adopted.newer), (now.clone(), None));
    let cluster_other = cluster(json!({ "image": "kvs:other" }));
    let other = ResourceBuilder::new(&cluster_other, &environment);
    let rendered = other.template(other.config().unwrap());
    assert_eq!(other.active_template(rendered.clone(), Some(kept)).template, rendered);
}

#[test]
fn only_openshift_assigns_the_user_of_pods() {
    for (openshift, namespace, user) in [
        (false, "apps", json!(65_532)),
        (true, "apps", Value::Null),
        (true, "default", json!(65_532)),
    ] {
        let (mut cluster, environment) =
            (cluster(everything()), Environment { openshift, ..environment() });
        cluster.metadata.namespace = Some(namespace.into());
        let builder = ResourceBuilder::new(&cluster, &environment);
        for pod in [builder.pod(&builder.config().unwrap()), builder.restore_pod("c").unwrap()] {
            let context = &pod["spec"]["securityContext"];
            assert_eq!(["runAsUser", "runAsGroup", "fsGroup"].map(|id| &context[id]), [&user; 3]);
            assert_eq!(context["runAsNonRoot"], true);
        }
    }
}

#[test]
fn a_template_that_names_its_namespace_stays_unless_copied_to_another() {
    let (cluster, environment) = (cluster(json!({})), environment());
    let here = ResourceBuilder::new(&cluster, &environment);
    let text = here.config().unwrap().text.replace("db-peers:", "db-peers.apps.svc:");
    let kept = here.template(Config { text, name: "db-config-1".into() });
    assert_eq!(kept.config.seeds(), ["db-peers.apps.svc:8080"]);
    let rendered = here.template(here.config().unwrap());
    assert_eq!(here.active_template(rendered, Some(kept.clone())).template, kept);
    let mut copied = cluster.clone();
    copied.metadata.namespace = Some("staging".into());
    let there = ResourceBuilder::new(&copied, &environment);
    let rendered = there.template(there.config().unwrap());
    assert_eq!(there.active_template(rendered.clone(), Some(kept)).template, rendered);
}

/// A template of an older operator, without the live `ConfigMap`.
fn without_live(builder: &ResourceBuilder<'_>) -> Template {
    let mut kept = builder.template(builder.config().unwrap());
    let volumes = kept.pod["spec"]["volumes"].as_array_mut().unwrap();
    volumes.retain(|volume| volume["name"] != "live");
    (kept.hash, kept.spec_hash) = (hash(&kept.pod), builder.spec_hash_with_live_settings());
    kept
}

#[test]
fn without_live_config_each_setting_needs_a_restart() {
    let (then, environment) =
        (cluster(json!({ "config": { "log_level": "debug" } })), environment());
    let builder = ResourceBuilder::new(&then, &environment);
    let kept = without_live(&builder);
    let active_template = |cluster: &KvsCluster| {
        let builder = ResourceBuilder::new(cluster, &environment);
        builder.active_template(builder.template(builder.config().unwrap()), Some(kept.clone()))
    };
    // A newer operator restarts no pod.
    assert_eq!(active_template(&then).template, kept);
    let louder = cluster(json!({ "config": { "log_level": "trace" } }));
    assert_ne!(active_template(&louder).template, kept);
}

#[test]
fn scaling_does_not_change_the_template() {
    let environment = environment();
    let hash_of = |spec| {
        let cluster = cluster(spec);
        let builder = ResourceBuilder::new(&cluster, &environment);
        builder.template(builder.config().unwrap()).spec_hash
    };
    assert_eq!(hash_of(json!({})), hash_of(json!({ "replicas": 5, "mode": "Hibernated" })));
    let quotas = json!([{ "prefix": "shop", "maxKeys": 1 }]);
    let teams = json!({ "groups": [{ "name": "shop" }], "quotas": quotas, "ownerSite": "fra" });
    assert_eq!(hash_of(json!({})), hash_of(teams));
    assert_ne!(hash_of(json!({})), hash_of(json!({ "image": "kvs:2" })));
}

#[test]
fn network_policy_allows_authentication_requests() {
    let issuer = json!([{ "issuer": "https://a", "audience": "kvs", "prefix": "a:" }]);
    for (config, token, out) in [
        (json!({}), false, false),
        (json!({ "kubernetes": null, "oidc": [] }), false, false),
        (json!({ "kubernetes": { "audience": "kvs" } }), true, false),
        (json!({ "oidc": issuer }), false, true),
        (json!({ "backup_target": "s3://bucket/p" }), false, true),
        (json!({ "backup_target": "/backups" }), false, false),
    ] {
        let (cluster, environment) = (cluster(json!({ "config": config })), environment());
        let builder = ResourceBuilder::new(&cluster, &environment);
        let pod = builder.pod(&builder.config().unwrap());
        assert_eq!(pod["spec"]["automountServiceAccountToken"], token, "{config}");
        let policy = network::policy(&builder);
        let anywhere = json!({ "ports": [{ "protocol": "TCP" }] });
        let egress = policy["spec"]["egress"].as_array().unwrap();
        assert_eq!(egress.contains(&anywhere), out, "{config}");
        assert_eq!(policy["spec"]["egress"].to_string().contains("6443"), token, "{config}");
    }
}

#[test]
fn network_policy_lets_the_operator_read_keys() {
    let environment = environment();
    for (allowed, ports) in [(json!([]), 1), (json!([{ "podSelector": {} }]), 2)] {
        let cluster = cluster(json!({ "allowedClients": allowed }));
        let policy = network::policy(&ResourceBuilder::new(&cluster, &environment));
        let rule = &policy["spec"]["ingress"][2];
        assert!(rule["from"].to_string().contains("kvs-operator"), "{rule}");
        assert_eq!(rule["ports"].as_array().unwrap().len(), ports, "{rule}");
    }
}

#[test]
fn network_policy_keeps_other_operators() {
    let cluster = cluster(json!({}));
    let policy_of = |namespace: &str, live: &Value| {
        let environment = Environment { namespace: namespace.into(), ..environment() };
        let mut policy = network::policy(&ResourceBuilder::new(&cluster, &environment));
        keep_other_operators(&mut policy, live);
        policy
    };
    let alone = policy_of("b", &Value::Null);
    let both = policy_of("a", &alone);
    assert_ne!(both, alone);
    assert_eq!(policy_of("b", &both), both);
    let operators = both["spec"]["ingress"][2]["from"].as_array().unwrap();
    assert_eq!(operators.len(), 2);
    // Peers that others added are removed.
    let mut edited = both.clone();
    edited["spec"]["ingress"][2]["from"].as_array_mut().unwrap().push(json!({ "podSelector": {} }));
    assert_eq!(policy_of("b", &edited), both);
}

#[test]
fn identity_is_owned_only_if_disks_are_deleted() {
    let environment = environment();
    let owners = |spec: Value, has: Value| {
        let (cluster, has): (_, Vec<_>) = (cluster(spec), serde_json::from_value(has).unwrap());
        let owners = ResourceBuilder::new(&cluster, &environment).identity_secret_owners(&has);
        owners.map(|owners| owners.into_iter().map(|owner| owner.uid).collect::<Vec<_>>())
    };
    let owner = |kind: &str, uid: &str| json!({ "apiVersion": "v1", "kind": kind, "name": "db", "uid": uid });
    let (own, former) = (owner("KvsCluster", "u"), owner("KvsCluster", "before"));
    let (keeps, goes) = (json!({}), json!({ "storage": { "retain": "Delete" } }));
    assert_eq!(owners(keeps.clone(), json!([])), None);
    assert_eq!(owners(goes.clone(), json!([own])), None);
    // `retain` was changed.
    assert_eq!(owners(keeps.clone(), json!([own])), Some(vec![]));
    assert_eq!(owners(goes.clone(), json!([])), Some(vec!["u".into()]));
    // An earlier cluster with this name, and owners of other kinds.
    assert_eq!(owners(goes, json!([former])), Some(vec!["u".into()]));
    let theirs = owner("Vault", "v");
    assert_eq!(owners(keeps, json!([theirs, former])), Some(vec!["v".into()]));
    let brought = json!({ "identitySecret": "mine", "storage": { "retain": "Delete" } });
    assert_eq!(owners(brought, json!([])), None);
}

#[test]
fn an_edge_that_has_moved_gets_the_invitation_under_the_name_of_its_new_namespace() {
    let (mut edge, environment) =
        (cluster(json!({ "hub": { "secretName": "hub" } })), environment());
    let mut stored = None;
    for namespace in ["apps", "moved"] {
        edge.metadata.namespace = Some(namespace.into());
        let builder = ResourceBuilder::new(&edge, &environment);
        let active = builder.active_template(builder.template(builder.config().unwrap()), stored);
        assert!(active.template.pod.to_string().contains(&format!("{namespace}.edge")));
        stored = Some(active.template);
    }
}
