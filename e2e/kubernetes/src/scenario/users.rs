//! `KvsUser`: tokens with limited permissions that are renewed, and pods as users.

mod teams;

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use kvs_operator_core::crd::{KvsConfigMap, KvsUser};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Outcome, backups, config_map, examples, injected};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const USER: &str = include_str!("../../../../examples/kubernetes/user.yaml");
const ACCOUNT: &str = include_str!("../../../../examples/kubernetes/service-account.yaml");
const SECRET: &str = "cart-kvs";
const OTHER: &str = "clerk-kvs";
/// Path of the token in the examples' pods.
const TOKEN: &str = "/kvs/token";
/// Time until a user matches its spec.
const SOON: Duration = Duration::from_secs(20);
/// Time until changes by others are noticed.
const NOTICED: Duration = Duration::from_secs(80);

struct Guarded {
    cluster: Cluster,
    agent: Agent,
}

impl Guarded {
    /// Waits until a created cluster is ready.
    async fn new(cluster: Cluster) -> Result<Self, Failure> {
        let agent = Agent::start(&cluster.testbed, &cluster.namespace).await?;
        cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
        Ok(Self { cluster, agent })
    }

    /// Checks that the example's application can write with its token.
    async fn serves_pod(&self, name: &str) -> Result<(), Failure> {
        let Cluster { testbed, namespace, .. } = &self.cluster;
        let agent = Agent::in_pod(testbed, namespace, &|pod| pod.name_any() == name).await?;
        let url = format!("{}/kv/shop/from-its-pod", self.cluster.url());
        let wrote = agent.ask_as(TOKEN, "PUT", &url, Some("1")).await?;
        expect((200..300).contains(&wrote.status), || format!("the example's pod: {wrote:?}"))
    }

    /// HTTP status of a request with a token.
    async fn asks(&self, method: &str, path: &str, token: &str) -> Result<u16, Failure> {
        let url = format!("{}{path}", self.cluster.url());
        let body = (method == "PUT").then_some("1");
        Ok(self.agent.ask(method, &url, body, Some(token)).await?.status)
    }

    /// Checks that a token only permits access below `shop/`. The key belongs to its user, and a recreated
    /// user is another one.
    async fn is_for_the_shop(&self, token: &str, key: &str) -> Result<(), Failure> {
        let key = format!("/kv/shop/{key}");
        for (method, path, wanted) in [
            ("PUT", key.as_str(), 200..300),
            ("GET", &key, 200..300),
            ("PUT", "/kv/home/lamp", 403..404),
            ("PUT", "/kv/shopping/lamp", 403..404),
            ("DELETE", &key, 403..404),
            ("GET", "/api/users", 403..404),
        ] {
            let status = self.asks(method, path, token).await?;
            expect(wanted.contains(&status), || format!("{method} {path}: {status}"))?;
        }
        Ok(())
    }

    /// Waits for a valid token in a Secret that differs from this one.
    async fn token(
        &self,
        secret: &str,
        within: Duration,
        not: &str,
    ) -> Result<(String, Duration), Failure> {
        until(&format!("the Secret {secret} has a valid token"), within, async || {
            let secrets: Api<Secret> = self.cluster.of();
            let Some(found) = secrets.get_opt(secret).await? else { return Ok(None) };
            let data = found.data.unwrap_or_default();
            let token =
                data.get("token").map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned());
            let Some(token) = token.filter(|token| token != not) else { return Ok(None) };
            let status = self.asks("GET", "/api/whoami", &token).await?;
            Ok((status == 200).then_some(token))
        })
        .await
    }

    /// Waits until the `KvsUser` reports this reason.
    async fn wait_for_condition(&self, name: &str, reason: &str) -> Result<(), Failure> {
        let users: Api<KvsUser> = self.cluster.of();
        let what = format!("KvsUser {name} reports {reason}");
        until(&what, SOON, async || {
            let status = users.get(name).await?.status.unwrap_or_default();
            let found = status.conditions.first().map(|one| one.reason.clone());
            expect(found.as_deref() == Some(reason), || format!("{found:?}"))?;
            Ok(Some(()))
        })
        .await
        .map(drop)
    }
}

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    teams::create(&cluster).await?;
    let guarded = Guarded::new(cluster).await?;
    teams::follow_the_manifest(&guarded).await?;
    let cluster = &guarded.cluster;
    examples::apply_beside(testbed, namespace, USER).await?;
    let (first, took) = guarded.token(SECRET, SOON, "").await?;
    guarded.is_for_the_shop(&first, "lamp").await?;
    guarded.serves_pod("cart").await?;
    guarded.wait_for_condition("cart", "AsAsked").await?;

    secret_has_own_metadata(&guarded, &first).await?;

    // Deleted Secrets and users are recreated.
    let other = json!({ "scopes": ["read:shop", "write:shop"], "token": { "secretName": OTHER } });
    beside(&guarded, "clerk", other).await?;
    let (clerk, _) = guarded.token(OTHER, SOON, "").await?;
    let secrets: Api<Secret> = cluster.of();
    secrets.delete(SECRET, &DeleteParams::default()).await?;
    let root = cluster.root_token().await?;
    let status = guarded.asks("DELETE", "/api/users/clerk", &root).await?;
    expect(status == 204, || format!("the user is not deleted: {status}"))?;
    let began = Instant::now();
    let (second, secret) = guarded.token(SECRET, NOTICED, &first).await?;
    let (anew, _) = guarded.token(OTHER, NOTICED, &clerk).await?;
    let user = began.elapsed();
    guarded.is_for_the_shop(&second, "lamp").await?;
    guarded.is_for_the_shop(&anew, "chair").await?;

    // Foreign users and Secrets are not changed.
    beside(&guarded, "root-too", json!({ "userName": "cart" })).await?;
    guarded.wait_for_condition("root-too", "UserTaken").await?;
    beside(&guarded, "thief", json!({ "token": { "secretName": SECRET } })).await?;
    guarded.wait_for_condition("thief", "SecretTaken").await?;
    // This cluster has no audience for ServiceAccounts.
    beside(&guarded, "pod", json!({ "serviceAccount": { "name": "default" } })).await?;
    guarded.wait_for_condition("pod", "TokensUnverifiable").await?;
    guarded.is_for_the_shop(&second, "lamp").await?;

    let users: Api<KvsUser> = cluster.of();
    let wider = Patch::Merge(json!({ "spec": { "scopes": ["read"] } }));
    users.patch("cart", &PatchParams::default(), &wider).await?;
    until("the token has the new permissions", SOON, async || {
        let wrote = guarded.asks("PUT", "/kv/shop/lamp", &second).await?;
        Ok((wrote == 403).then_some(()))
    })
    .await?;
    users.delete("cart", &DeleteParams::default()).await?;
    until("the KvsUser and its token are gone", SOON, async || {
        let gone = users.get_opt("cart").await?.is_none();
        Ok((gone && guarded.asks("GET", "/api/whoami", &second).await? == 401).then_some(()))
    })
    .await?;
    for other in ["thief", "clerk", "pod"] {
        users.delete(other, &DeleteParams::default()).await?;
    }
    cluster.delete().await?;
    users.delete("root-too", &DeleteParams::default()).await?;
    until("no KvsUser outlives its cluster", SOON, async || {
        let left = users.list(&kube::api::ListParams::default()).await?.items;
        Ok(left.is_empty().then_some(()))
    })
    .await?;
    Ok(format!(
        "groups and quotas as declared; a token in {took:.1?}, only for its prefix; another one {secret:.0?} after its Secret was deleted, \
         and {user:.0?} after a user was; users and Secrets of others unchanged; revoked with its KvsUser"
    ))
}

/// Labels and annotations follow the spec, and the token stays.
async fn secret_has_own_metadata(guarded: &Guarded, token: &str) -> Result<(), Failure> {
    const NAME: &str = "example.org/copy";
    let (users, secrets): (Api<KvsUser>, Api<Secret>) =
        (guarded.cluster.of(), guarded.cluster.of());
    for wanted in [Some("a"), Some("b"), None] {
        let fields = json!({ "labels": { NAME: wanted }, "annotations": { NAME: wanted } });
        let patch = Patch::Merge(json!({ "spec": { "token": fields } }));
        users.patch("cart", &PatchParams::default(), &patch).await?;
        until(&format!("the Secret has {wanted:?}"), SOON, async || {
            let secret = secrets.get(SECRET).await?;
            let found = [secret.labels(), secret.annotations()].map(|all| all.get(NAME));
            Ok((found.map(|it| it.map(String::as_str)) == [wanted; 2]).then_some(()))
        })
        .await?;
    }
    let (now, _) = guarded.token(SECRET, SOON, "").await?;
    expect(now == token, || "a label has replaced the token".into())
}

/// Deletes `KvsUser`s and applies them again, as the reinstallation of a chart does.
pub(super) async fn reinstall(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    let kubernetes = json!({ "audience": "kvs", "issuer": testbed.issuer().await? });
    cluster.make(json!({ "config": { "auth_enabled": true, "kubernetes": kubernetes } })).await?;
    let guarded = Guarded::new(cluster).await?;
    let scopes = ["read:shop", "write:shop"];
    let of_pod = token_of(testbed, namespace, "default", "kvs").await?;
    let mut tokens = vec![of_pod.clone()];
    for name in ["cart", "cart", "renamed"] {
        let user = json!({ "userName": "shop/cart 1", "scopes": scopes, "token": { "secretName": SECRET } });
        beside(&guarded, name, user).await?;
        beside(
            &guarded,
            "pod",
            json!({ "serviceAccount": { "name": "default" }, "scopes": scopes }),
        )
        .await?;
        guarded.wait_for_condition("pod", "AsAsked").await?;
        guarded.wait_for_condition(name, "AsAsked").await?;
        let (token, _) = guarded.token(SECRET, SOON, "").await?;
        // Only the same users may write these keys again.
        guarded.is_for_the_shop(&token, "lamp").await?;
        guarded.is_for_the_shop(&of_pod, "chair").await?;
        tokens.push(token);
        testbed.kubectl(&["-n", namespace, "delete", "kvsusers", "--all", "--timeout=1m"]).await?;
        until("the access has ended", SOON, async || {
            for token in &tokens {
                let status = guarded.asks("GET", "/kv/shop/lamp", token).await?;
                expect([401, 403].contains(&status), || format!("a read gets {status}"))?;
            }
            Ok(Some(()))
        })
        .await?;
    }
    delete_in_unlucky_orders(&guarded, &of_pod).await?;
    Ok("a token and a ServiceAccount lose their access with their KvsUsers, and own their keys again when these return, \
        also under another name; a second KvsUser keeps the access; a missed deletion ends it too"
        .into())
}

/// Deletes the first of two `KvsUser`s of a ServiceAccount, and then the second one without its finalizer.
async fn delete_in_unlucky_orders(guarded: &Guarded, token: &str) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = &guarded.cluster;
    let apply = async |name: &str, adopt: bool| {
        let scopes = ["read:shop", "write:shop"];
        beside(
            guarded,
            name,
            json!({ "serviceAccount": { "name": "default" }, "scopes": scopes, "adopt": adopt }),
        )
        .await?;
        guarded.wait_for_condition(name, "AsAsked").await
    };
    let delete = async |name: &str| {
        testbed.kubectl(&["-n", namespace, "delete", "kvsuser", name, "--timeout=1m"]).await
    };
    apply("pod", false).await?;
    apply("second", true).await?;
    delete("pod").await?;
    guarded.is_for_the_shop(token, "chair").await?;

    // The operator does not put the finalizer back while the spec is invalid.
    let invalid =
        json!({ "metadata": { "finalizers": null }, "spec": { "scopes": ["read:a//b"] } });
    guarded
        .cluster
        .of::<KvsUser>()
        .patch("second", &PatchParams::default(), &Patch::Merge(invalid))
        .await?;
    delete("second").await?;
    until("the access has ended", NOTICED, async || {
        Ok((guarded.asks("PUT", "/kv/shop/chair", token).await? == 403).then_some(()))
    })
    .await
    .map(drop)
}

/// Deletes all custom resources as `kubectl delete all --all` does, the cluster first, and creates them again.
pub(super) async fn recreate_resources(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    let spec = json!({ "config": { "auth_enabled": true } });
    cluster.make(spec.clone()).await?;
    let guarded = Guarded::new(cluster).await?;
    let cluster = &guarded.cluster;
    let mine = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "mine" } });
    kubernetes::apply_object(&testbed.client, namespace, &mine).await?;
    let uid = cluster.of::<Secret>().get("mine").await?.uid();
    cluster.kvs(&["put", "app/password", "1"]).await?;
    let apply = async |former: &str| {
        let user =
            json!({ "scopes": ["read:shop", "write:shop"], "token": { "secretName": SECRET } });
        beside(&guarded, "cart", user).await?;
        let adopts = json!({ "prefix": "app", "kind": "Secret", "adopt": true });
        config_map::make(cluster, "mine", adopts).await?;
        guarded.wait_for_condition("cart", "AsAsked").await?;
        config_map::reports(cluster, "mine", "InSync", "").await?;
        let (token, took) = guarded.token(SECRET, SOON, former).await?;
        // Only the same user may write this key again.
        guarded.is_for_the_shop(&token, "lamp").await?;
        Ok::<_, Failure>((token, took))
    };
    let (first, _) = apply("").await?;

    injected::removed(cluster).await?;
    cluster.of::<KvsConfigMap>().delete("mine", &DeleteParams::default()).await?;
    cluster.of::<KvsUser>().delete("cart", &DeleteParams::default()).await?;
    until("the KvsUser's Secret is gone", SOON, async || {
        Ok(cluster.of::<Secret>().get_opt(SECRET).await?.is_none().then_some(()))
    })
    .await?;
    cluster.make(spec).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    // The new Service has another address, and the cluster's DNS caches the former one for 30 s.
    let health = format!("{}/readyz", cluster.url());
    until("the new Service answers", Duration::from_mins(1), async || {
        Ok((guarded.agent.ask("GET", &health, None, None).await?.status == 200).then_some(()))
    })
    .await?;
    until("the token of the deleted KvsUser is rejected", SOON, async || {
        Ok((guarded.asks("GET", "/kv/shop/lamp", &first).await? == 401).then_some(()))
    })
    .await?;
    let (_, took) = apply(&first).await?;
    let now = cluster.of::<Secret>().get("mine").await?.uid();
    expect(now == uid, || "the adopted Secret was deleted".into())?;
    let restored = backups::on_disk::run(cluster).await?;
    Ok(format!(
        "the deleted KvsUser had no access when its cluster returned; the same user has a new token after {took:.1?}; \
         the adopted Secret stayed; {restored}"
    ))
}

/// Creates a `KvsUser`.
async fn beside(guarded: &Guarded, name: &str, fields: Value) -> Result<(), Failure> {
    let object = kubernetes::resource("KvsUser", name, &fields);
    let cluster = &guarded.cluster;
    Ok(kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &object).await?)
}

/// A ServiceAccount token for an audience.
pub(super) async fn token_of(
    testbed: &Testbed,
    namespace: &str,
    account: &str,
    audience: &str,
) -> Result<String, Failure> {
    let request = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
        "spec": { "audiences": [audience], "expirationSeconds": 600 },
    });
    let uri = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
    let request = http::Request::post(uri)
        .header("content-type", "application/json")
        .body(serde_json::to_vec(&request)?)?;
    let answer: Value = testbed.client.request(request).await?;
    let token = answer["status"]["token"].as_str();
    token.map(str::to_owned).ok_or_else(|| Failure::new("the API server returned no token"))
}

pub(super) async fn account(testbed: &Testbed, namespace: &str) -> Outcome {
    let (issuer, cluster) = (testbed.issuer().await?, Cluster::new(testbed, namespace, "db"));
    cluster
        .create_from(ACCOUNT, json!({ "config": { "kubernetes": { "issuer": issuer } } }))
        .await?;
    let mistaken = Cluster::new(testbed, namespace, "mistaken");
    let kubernetes = json!({ "audience": "kvs", "issuer": "https://issuer.example.org" });
    let config = json!({ "auth_enabled": true, "kubernetes": kubernetes });
    mistaken.make(json!({ "replicas": 1, "config": config })).await?;
    let guarded = Guarded::new(cluster).await?;
    examples::apply_beside(testbed, namespace, ACCOUNT).await?;
    guarded.wait_for_condition("checkout", "AsAsked").await?;
    let token = token_of(testbed, namespace, "checkout", "kvs").await?;
    let ((), took) = until("the token of the ServiceAccount is accepted", SOON, async || {
        Ok((guarded.asks("GET", "/api/whoami", &token).await? == 200).then_some(()))
    })
    .await?;
    guarded.is_for_the_shop(&token, "lamp").await?;
    guarded.serves_pod("checkout").await?;
    let other = token_of(testbed, namespace, "default", "kvs").await?;
    let status = guarded.asks("GET", "/kv/shop/lamp", &other).await?;
    expect(status == 401, || format!("the status for another ServiceAccount is {status}"))?;
    mistaken.wait_until_settled(1, Duration::from_secs(90)).await?;
    let account = json!({ "cluster": "mistaken", "serviceAccount": { "name": "checkout" } });
    beside(&guarded, "mistaken", account).await?;
    guarded.wait_for_condition("mistaken", "TokensUnverifiable").await?;
    let user = mistaken.of::<KvsUser>().get("mistaken").await?;
    let message = user.status.and_then(|status| status.message).unwrap_or_default();
    expect(message.contains(&issuer), || format!("the right issuer is not named: {message}"))?;
    Ok(format!(
        "accepted after {took:.1?}, verified with the API server's keys; permits writes below shop/, rejected \
         elsewhere; another account is rejected; a wrong issuer is reported"
    ))
}
