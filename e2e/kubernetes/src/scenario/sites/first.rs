//! What happens at the first site does not harm the second one. Both have one node, in two namespaces.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Secret, Service};
use serde_json::{Value, json};

use super::{
    WITHIN, apply, invite, kubectl, wait_for_links, wait_for_value, with_second_namespace,
};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::scenario::Outcome;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const USER: &str = "
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata: {name: cart}
spec: {cluster: db, scopes: ['read:shop', 'write:shop'], token: {secretName: cart}}
";
const NODE_PORT: i32 = 30_981;
/// Time until a change of accounts is at the other site.
const SOON: Duration = Duration::from_secs(20);

pub(in crate::scenario) async fn deletes_user(testbed: &Testbed, namespace: &str) -> Outcome {
    with_sites(testbed, namespace, async |fra, iad| {
        let agent = Agent::start(testbed, namespace).await?;
        let url = format!("{}/kv/shop/lamp", iad.url());
        let write_gets = async |token: &str, status: u16, when: &str| {
            until(&format!("{when}, a write gets {status}"), SOON, async || {
                let answer = agent.ask("PUT", &url, Some("1"), Some(token)).await?;
                expect(answer.status == status, || format!("{answer:?}")).map(Some)
            })
            .await
        };
        let (of_fra, of_iad) = (apply_user(fra).await?, apply_user(iad).await?);
        write_gets(&of_iad, 201, "at first").await?;
        delete_user(fra).await?;
        write_gets(&of_fra, 401, "with the token of the deleted KvsUser").await?;
        write_gets(&of_iad, 200, "with the token of the other site").await?;
        delete_user(iad).await?;
        write_gets(&of_iad, 401, "without any KvsUser").await?;
        for site in [iad, fra] {
            write_gets(&apply_user(site).await?, 200, "with a KvsUser that was applied again").await?;
        }
        write_gets(&of_fra, 401, "with a token from before").await?;
        declare_group(fra, iad).await?;
        delete_apart(fra, iad).await?;
        Ok("deleting a KvsUser revokes only the token of its site; applied again at either site, it owns its key; \
            deleted at two sites that are apart, its access ends when they meet; only the owner writes groups".into())
    })
    .await
}

/// The site that joined gets the group first, and has to wait for the other one.
async fn declare_group(fra: &Cluster, iad: &Cluster) -> Result<(), Failure> {
    let spec = json!({ "groups": [{ "name": "staff", "scopes": ["read:staff"] }] });
    iad.change_spec(spec.clone()).await?;
    iad.wait_for_condition("Ready", "False", "AwaitingOwner", SOON).await?;
    fra.change_spec(spec).await?;
    iad.wait_for_condition("Ready", "True", "", SOON).await.map(drop)
}

/// Each site deletes its `KvsUser` while the other is stopped, so neither knows that it is the last.
async fn delete_apart(fra: &Cluster, iad: &Cluster) -> Result<(), Failure> {
    let set_mode = async |site: &Cluster, mode: &str, replicas: i32| {
        site.change_spec(json!({ "mode": mode })).await?;
        site.wait_until_settled(replicas, WITHIN).await
    };
    let has_scopes =
        async || Ok::<_, Failure>(iad.kvs(&["user", "show", "cart"]).await?.contains("write:shop"));
    set_mode(iad, "Hibernated", 0).await?;
    // Well before the regular reconciliation of a `KvsUser`, which comes after a minute.
    kubectl(iad, &["wait", "--for=condition=Ready=false", "kvsuser/cart", "--timeout=10s"]).await?;
    delete_user(fra).await?;
    set_mode(fra, "Hibernated", 0).await?;
    set_mode(iad, "Running", 1).await?;
    delete_user(iad).await?;
    expect(has_scopes().await?, || "the claim of the stopped site was ignored".into())?;
    set_mode(fra, "Running", 1).await?;
    until("the user has lost its scopes", WITHIN, async || Ok((!has_scopes().await?).then_some(())))
        .await
        .map(drop)
}

/// Returns its token.
async fn apply_user(site: &Cluster) -> Result<String, Failure> {
    apply(site, USER).await?;
    kubectl(site, &["wait", "--for=condition=Ready", "kvsuser/cart", "--timeout=1m"]).await?;
    let mut data = site.of::<Secret>().get("cart").await?.data.unwrap_or_default();
    Ok(String::from_utf8(data.remove("token").unwrap_or_default().0)?)
}

async fn delete_user(site: &Cluster) -> Result<(), Failure> {
    kubectl(site, &["delete", "kvsuser/cart", "--cascade=foreground", "--timeout=1m"])
        .await
        .map(drop)
}

pub(in crate::scenario) async fn is_lost(testbed: &Testbed, namespace: &str) -> Outcome {
    with_sites(testbed, namespace, async |fra, iad| {
        fra.kvs(&["put", "first", "1"]).await?;
        wait_for_value(iad, "first", "1").await?;
        fra.wait_for_condition("MayStartEmpty", "True", "spec.config.join_only", SOON).await?;
        let (mut spec, pods) = (first_spec(fra), fra.uids().await?);
        spec["config"]["join_only"] = json!(true);
        let service = json!({ "type": "LoadBalancer", "loadBalancerClass": "example.org/lb", "nodePort": NODE_PORT });
        spec["site"]["service"] = service;
        fra.make(spec.clone()).await?;
        fra.wait_until_settled(1, WITHIN).await?;
        let status = fra.get().await?.status.unwrap_or_default();
        let is_quiet = status.message.is_none() && fra.uids().await? == pods;
        expect(is_quiet, || format!("the pod was restarted, or the advice stays: {status:?}"))?;
        let link = json!(fra.of::<Service>().get("db-link").await?.spec);
        let is_as_asked = link["loadBalancerClass"] == "example.org/lb" && link["ports"][0]["nodePort"] == NODE_PORT;
        expect(is_as_asked, || format!("the link's Service is {link}"))?;

        // The second site is stopped, so that the first one has to wait.
        iad.change_spec(json!({ "mode": "Hibernated" })).await?;
        iad.wait_until_settled(0, WITHIN).await?;
        kubectl(fra, &["delete", "kvs,pvc,secret", "--all", "--cascade=foreground"]).await?;
        fra.make(spec).await?;
        fra.wait_for_condition("Degraded", "True", "IdentityLost", WITHIN).await?;
        let data = iad.of::<Secret>().get("db-identity.iad").await?.data;
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "db-identity" }, "data": data });
        kubernetes::apply_object(&testbed.client, namespace, &secret).await?;
        fra.wait_for_condition("Degraded", "True", "JoinOnly", WITHIN).await?;
        until("the empty node answers", WITHIN, async || {
            let members = fra.get().await?.status.unwrap_or_default().members;
            Ok(members.into_iter().find_map(|member| member.node))
        })
        .await?;
        expect(fra.kvs(&["put", "first", "2"]).await.is_err(), || "the empty site accepts a write".into())?;
        iad.change_spec(json!({ "mode": "Running" })).await?;
        let took = fra.wait_until_settled(1, WITHIN).await?;
        wait_for_value(fra, "first", "1").await?;
        wait_for_links([fra, iad], "True", "").await?;
        Ok(format!(
            "join_only is advised, and restarts no pod; the manifest of the lost site waits for the cluster file and a \
             link, and has the data {took:.0?} after the other site starts"
        ))
    })
    .await
}

fn first_spec(fra: &Cluster) -> Value {
    let address = format!("db-link.{}.svc:9081", fra.namespace);
    let site = json!({ "name": "fra", "service": { "type": "ClusterIP" }, "address": address });
    json!({ "replicas": 1, "site": site, "config": { "auth_enabled": true } })
}

async fn with_sites(
    testbed: &Testbed,
    namespace: &str,
    scenario: impl AsyncFnOnce(&Cluster, &Cluster) -> Outcome,
) -> Outcome {
    with_second_namespace(testbed, namespace, async |fra, iad| {
        fra.make(first_spec(fra)).await?;
        fra.wait_until_settled(1, WITHIN).await?;
        invite(fra, iad).await?;
        scenario(fra, iad).await
    })
    .await
}
