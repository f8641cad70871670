//! `KvsConfigMap`: a `ConfigMap` and a Secret that follow keys, and keys that follow a `ConfigMap`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use kvs_operator_core::crd::KvsConfigMap;
use serde_json::{Value, json};

use super::{Outcome, examples};
use crate::failure::{Failure, expect};
use crate::manual::Terminal;
use crate::testbed::{Agent, Authority, Cluster, Testbed};
use crate::wait::until;
use crate::{kubernetes, machine};

const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/config-map.yaml");
/// Time until the first content is there.
const SOON: Duration = Duration::from_secs(20);
/// Time until a changed key is in the object: changes are collected for a second.
const FOLLOWS: Duration = Duration::from_secs(2);
/// Time until an edited or deleted object is restored.
const BACK: Duration = Duration::from_secs(5);
/// Time until an edited source is noticed, which is polled.
const POLLED: Duration = Duration::from_secs(15);
/// More than two attempts of the operator.
const RETRIED: &str = "12s";
/// Time until a condition is reported.
const REPORTED: Duration = Duration::from_secs(30);

type Content = BTreeMap<String, String>;

struct Shop {
    cluster: Cluster,
    agent: Agent,
    token: String,
}

impl Shop {
    /// Pods are ready before every machine has learnt of it.
    async fn wait_for_service(&self) -> Result<(), Failure> {
        let health = format!("{}/readyz", self.cluster.url());
        until("the Service leads to a pod", SOON, async || {
            Ok((self.agent.ask("GET", &health, None, None).await?.status == 200).then_some(()))
        })
        .await
        .map(drop)
    }

    async fn ask(&self, method: &str, key: &str, value: Option<&str>) -> Result<String, Failure> {
        let url = format!("{}/kv/{key}", self.cluster.url());
        let answer = self.agent.ask(method, &url, value, Some(&self.token)).await?;
        expect((200..300).contains(&answer.status), || format!("{method} {key}: {answer:?}"))?;
        Ok(answer.body)
    }

    async fn put(&self, key: &str, value: &str) -> Result<(), Failure> {
        self.ask("PUT", key, Some(value)).await.map(drop)
    }

    /// Waits until a `ConfigMap` has exactly these values.
    async fn has(
        &self,
        name: &str,
        wanted: &[(&str, &str)],
        within: Duration,
    ) -> Result<Duration, Failure> {
        let wanted = content(wanted);
        let maps: Api<ConfigMap> = self.cluster.of();
        let ((), took) = until(&format!("ConfigMap {name} has {wanted:?}"), within, async || {
            let found = maps.get_opt(name).await?.and_then(|map| map.data).unwrap_or_default();
            expect(found == wanted, || format!("it has {found:?}"))?;
            Ok(Some(()))
        })
        .await?;
        Ok(took)
    }

    /// Waits until the Secret of the example has this token.
    async fn has_secret(&self, wanted: &str, within: Duration) -> Result<Duration, Failure> {
        let secrets: Api<Secret> = self.cluster.of();
        let ((), took) = until("the Secret has its value", within, async || {
            let data = secrets.get_opt("web-secrets").await?.and_then(|secret| secret.data);
            let found = data.unwrap_or_default().remove("PAYMENT_TOKEN").map(|value| value.0);
            Ok((found.as_deref() == Some(wanted.as_bytes())).then_some(()))
        })
        .await?;
        Ok(took)
    }
}

/// Creates a `KvsConfigMap`.
pub(super) async fn make(cluster: &Cluster, name: &str, fields: Value) -> Result<(), Failure> {
    let object = kubernetes::resource("KvsConfigMap", name, &fields);
    let Cluster { testbed, namespace, .. } = cluster;
    Ok(kubernetes::apply_object(&testbed.client, namespace, &object).await?)
}

/// Waits until a `KvsConfigMap` reports this reason with this text.
pub(super) async fn reports(
    cluster: &Cluster,
    name: &str,
    reason: &str,
    text: &str,
) -> Result<(), Failure> {
    let maps: Api<KvsConfigMap> = cluster.of();
    until(&format!("KvsConfigMap {name} reports {reason}"), REPORTED, async || {
        let status = maps.get(name).await?.status.unwrap_or_default();
        let found = status.conditions.first();
        let is_it = found.is_some_and(|one| one.reason == reason && one.message.contains(text));
        expect(is_it, || format!("{found:?}"))?;
        Ok(Some(()))
    })
    .await
    .map(drop)
}

fn content(pairs: &[(&str, &str)]) -> Content {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let authority = Authority::new(testbed, namespace, "authority").await?;
    authority.issue(testbed, namespace, "db-tls", &[format!("db.{namespace}.svc")]).await?;
    let cluster = Cluster::new(testbed, namespace, "db");
    let tls = json!({ "mode": "Secret", "secretName": "db-tls" });
    let spec = json!({ "replicas": 2, "config": { "auth_enabled": true }, "tls": tls });
    cluster.make(spec).await?;
    let agent = Agent::start(testbed, namespace).await?;
    cluster.wait_until_settled(2, Duration::from_secs(90)).await?;
    let token = cluster.root_token().await?;
    let shop = Shop { cluster, agent, token };
    shop.wait_for_service().await?;
    a_refusal_is_written_once(&shop.cluster).await?;
    let follows = object_follows_keys(&shop).await?;
    let back = object_comes_back(&shop).await?;
    refusals_are_reported(&shop).await?;
    secrets_stay_out_of_config_maps(&shop).await?;
    other_type_is_reported(&shop).await?;
    size_is_reported(&shop.cluster).await?;
    let polled = keys_follow_object(&shop).await?;
    content_stays_without_cluster(&shop).await?;
    objects_go_with_their_owner(&shop).await?;
    Ok(format!(
        "a changed key is in the ConfigMap after {follows:.1?}; edited and deleted objects are restored after at most \
         {back:.1?}; a changed source is in the keys after {polled:.1?}; objects of others, secrets, colliding names and a \
         hibernated cluster change nothing and are reported"
    ))
}

/// Each error of the node has another request ID.
async fn a_refusal_is_written_once(cluster: &Cluster) -> Result<(), Failure> {
    let terminal = Terminal::open(cluster).await?;
    for pod in ["db-0", "db-1"] {
        cluster.kvs_in(pod, &["quota", "set", "small", "--keys", "1"]).await?;
    }
    terminal.shell("kubectl create configmap small --from-literal=a=1 --from-literal=b=1").await?;
    make(cluster, "small", json!({ "prefix": "small", "source": "configMap" })).await?;
    reports(cluster, "small", "Refused", "quota").await?;
    let watch = format!(
        "timeout {RETRIED} kubectl get kvsconfigmap small --watch-only -o name || (($? == 124))"
    );
    let changes = terminal.shell(&watch).await?.lines().count();
    expect(changes == 0, || format!("the status has changed {changes} times in {RETRIED}"))?;

    terminal.shell(r#"kubectl patch configmap small -p '{"data": {"b": null}}'"#).await?;
    reports(cluster, "small", "InSync", "").await?;
    let list = "kubectl get events --field-selector involvedObject.name=small --sort-by=.eventTime \
                -o jsonpath='{range .items[*]}{.reason}{.series.count} {end}'";
    let events = terminal.shell(list).await?;
    expect(events.trim() == "Refused Deployed", || format!("the events are {events}"))?;
    terminal.shell("kubectl delete kvsconfigmap small").await.map(drop)
}

async fn object_follows_keys(shop: &Shop) -> Result<Duration, Failure> {
    shop.put("shop/config/theme", r#""dark""#).await?;
    shop.put("shop/config/db/options", r#"{"pool": 5}"#).await?;
    shop.put("shop/secrets/payment/token", r#""hunter2""#).await?;
    examples::apply_beside(&shop.cluster.testbed, &shop.cluster.namespace, EXAMPLE).await?;
    shop.has("web", &[("theme", "dark"), ("db.options", r#"{"pool": 5}"#)], SOON).await?;
    shop.has_secret("hunter2", SOON).await?;
    reports(&shop.cluster, "web", "InSync", "").await?;
    // The pod of the example can mount the object.
    Agent::in_pod(&shop.cluster.testbed, &shop.cluster.namespace, &|pod| pod.name_any() == "web")
        .await?;
    shop.put("shop/config/theme", r#""light""#).await?;
    let changed = shop.has("web", &[("theme", "light"), ("db.options", r#"{"pool": 5}"#)], FOLLOWS);
    let changed = changed.await?;
    shop.ask("DELETE", "shop/config/db/options", None).await?;
    let deleted = shop.has("web", &[("theme", "light")], FOLLOWS).await?;
    shop.put("shop/secrets/payment/token", r#""hunter3""#).await?;
    Ok(changed.max(deleted).max(shop.has_secret("hunter3", FOLLOWS).await?))
}

async fn object_comes_back(shop: &Shop) -> Result<Duration, Failure> {
    let maps: Api<ConfigMap> = shop.cluster.of();
    let edit = Patch::Merge(json!({ "data": { "theme": "none", "more": "x" } }));
    maps.patch("web", &PatchParams::default(), &edit).await?;
    let edited = shop.has("web", &[("theme", "light")], BACK).await?;
    maps.delete("web", &DeleteParams::default()).await?;
    let deleted = shop.has("web", &[("theme", "light")], BACK).await?;
    let secrets: Api<Secret> = shop.cluster.of();
    secrets.delete("web-secrets", &DeleteParams::default()).await?;
    Ok(edited.max(deleted).max(shop.has_secret("hunter3", BACK).await?))
}

async fn refusals_are_reported(shop: &Shop) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = &shop.cluster;
    let foreign = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "foreign" }, "data": { "whose": "mine" },
    });
    kubernetes::apply_object(&testbed.client, namespace, &foreign).await?;
    make(&shop.cluster, "foreign", json!({ "prefix": "shop/config" })).await?;
    reports(&shop.cluster, "foreign", "ObjectTaken", "spec.adopt").await?;
    shop.has("foreign", &[("whose", "mine")], Duration::ZERO).await?;
    make(&shop.cluster, "foreign", json!({ "prefix": "shop/config", "adopt": true })).await?;
    shop.has("foreign", &[("theme", "light")], SOON).await?;
    shop.put("shop/config/a.b", "1").await?;
    shop.put("shop/config/a/b", "2").await?;
    reports(&shop.cluster, "web", "NamesCollide", "shop/config/a.b and shop/config/a/b").await?;
    shop.ask("DELETE", "shop/config/a/b", None).await?;
    shop.has("web", &[("theme", "light"), ("a.b", "1")], SOON).await?;
    reports(&shop.cluster, "web", "InSync", "").await
}

async fn secrets_stay_out_of_config_maps(shop: &Shop) -> Result<(), Failure> {
    const REFUSED: &str = "SecretInConfigMap";
    let cluster = &shop.cluster;
    make(cluster, "leaky", json!({ "prefix": "shop" })).await?;
    reports(cluster, "leaky", REFUSED, "secrets/payment/token").await?;
    let is_absent = cluster.of::<ConfigMap>().get_opt("leaky").await?.is_none();
    expect(is_absent, || "a ConfigMap was created for a secret".into())?;

    shop.put("bank/name", "1").await?;
    shop.put("bank/pin", "1").await?;
    make(cluster, "leaky", json!({ "prefix": "bank" })).await?;
    shop.has("leaky", &[("name", "1"), ("pin", "1")], SOON).await?;
    for pod in ["db-0", "db-1"] {
        cluster.kvs_in(pod, &["chmod", "cdwr--------", "bank/pin"]).await?;
    }
    shop.put("bank/pin", "2").await?;
    reports(cluster, "leaky", REFUSED, "earlier copies of them: pin").await?;
    shop.has("leaky", &[("name", "1"), ("pin", "1")], Duration::ZERO).await?;

    let open = json!({ "prefix": "bank", "items": [{ "key": "name", "name": "name" }] });
    make(cluster, "leaky", open).await?;
    shop.has("leaky", &[("name", "1")], SOON).await?;
    cluster.of::<KvsConfigMap>().delete("leaky", &DeleteParams::default()).await?;
    Ok(())
}

async fn other_type_is_reported(shop: &Shop) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = &shop.cluster;
    let opaque = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "typed" } });
    kubernetes::apply_object(&testbed.client, namespace, &opaque).await?;
    let spec = json!({ "prefix": "shop/secrets", "kind": "Secret", "secretType": "example.org/a", "adopt": true });
    make(&shop.cluster, "typed", spec).await?;
    reports(&shop.cluster, "typed", "TypeMismatch", "Opaque").await?;
    shop.cluster.of::<KvsConfigMap>().delete("typed", &DeleteParams::default()).await?;
    Ok(())
}

/// The values are small, but their names exceed the 1.5 MiB that etcd accepts.
async fn size_is_reported(cluster: &Cluster) -> Result<(), Failure> {
    let line =
        |number| json!({ "key": format!("large/{number:0250}"), "data": 1 }).to_string() + "\n";
    let file = cluster.testbed.folder("config-map")?.join("large.ndjson");
    std::fs::write(&file, (0..7_000).map(line).collect::<String>())?;
    let script =
        r#"kubectl -n "$2" exec -i db-0 -- kvs import --local /etc/kvs/config/config.yaml <"$1""#;
    let file = file.display().to_string();
    machine::run(Path::new("sh"), &["-c", script, "sh", &file, &cluster.namespace]).await?;
    make(cluster, "large", json!({ "prefix": "large" })).await?;
    reports(cluster, "large", "TooLarge", "too large for the API server").await?;
    cluster.of::<KvsConfigMap>().delete("large", &DeleteParams::default()).await?;
    Ok(())
}

async fn keys_follow_object(shop: &Shop) -> Result<Duration, Failure> {
    let Cluster { testbed, namespace, .. } = &shop.cluster;
    let source = |value: &str| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": "flags" }, "data": { "beta": value },
        })
    };
    make(&shop.cluster, "flags", json!({ "prefix": "flags", "source": "configMap" })).await?;
    reports(&shop.cluster, "flags", "ObjectAbsent", "no ConfigMap flags").await?;
    kubernetes::apply_object(&testbed.client, namespace, &source("on")).await?;
    let becomes = async |value: &str| {
        until(&format!("the key is {value}"), POLLED, async || {
            let found = shop.ask("GET", "flags/beta?raw", None).await?;
            Ok((found == value).then_some(()))
        })
        .await
    };
    becomes(r#""on""#).await?;
    kubernetes::apply_object(&testbed.client, namespace, &source("off")).await?;
    let ((), took) = becomes(r#""off""#).await?;
    // Keys of others are reverted.
    shop.put("flags/beta", r#""maybe""#).await?;
    becomes(r#""off""#).await?;
    Ok(took)
}

async fn content_stays_without_cluster(shop: &Shop) -> Result<(), Failure> {
    shop.cluster.change_spec(json!({ "mode": "Hibernated" })).await?;
    shop.cluster.wait_until_settled(0, Duration::from_mins(1)).await?;
    reports(&shop.cluster, "web", "ClusterUnreachable", "no node of db answers").await?;
    shop.has("web", &[("theme", "light"), ("a.b", "1")], Duration::ZERO).await?;
    shop.cluster.change_spec(json!({ "mode": "Running" })).await?;
    shop.cluster.wait_until_settled(2, Duration::from_mins(1)).await?;
    shop.wait_for_service().await?;
    shop.put("shop/config/theme", r#""dark""#).await?;
    for name in ["web", "foreign"] {
        shop.has(name, &[("theme", "dark"), ("a.b", "1")], SOON).await?;
    }
    reports(&shop.cluster, "web", "InSync", "").await
}

async fn objects_go_with_their_owner(shop: &Shop) -> Result<(), Failure> {
    let all: Api<KvsConfigMap> = shop.cluster.of();
    for name in ["web", "web-secrets", "foreign", "flags"] {
        all.delete(name, &DeleteParams::default()).await?;
    }
    let (maps, secrets): (Api<ConfigMap>, Api<Secret>) = (shop.cluster.of(), shop.cluster.of());
    until("the objects are deleted", SOON, async || {
        let left =
            maps.get_opt("web").await?.is_some() || secrets.get_opt("web-secrets").await?.is_some();
        Ok((!left).then_some(()))
    })
    .await?;
    shop.has("foreign", &[("theme", "dark"), ("a.b", "1")], Duration::ZERO).await?;
    let kept = maps.get_opt("flags").await?.is_some();
    expect(kept, || "a ConfigMap that was only read is deleted".into())?;
    expect(shop.ask("GET", "flags/beta?raw", None).await? == r#""off""#, || {
        "keys were deleted with their KvsConfigMap".into()
    })
}
