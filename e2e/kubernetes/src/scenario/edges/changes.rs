//! Everyday changes of the invitation and of the hub, which the edges of the chart follow without a command.

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::WITHIN;
use super::chart::{self, EDGES, INVITATION, SOON, kubectl, until_all_answer};
use crate::failure::{Failure, check_steps, expect};
use crate::kubernetes;
use crate::scenario::Outcome;
use crate::testbed::{Agent, Authority, Cluster, Testbed};
use crate::wait::until;

const NARROW: &str = "--hub https://hub:8080 --pull config/web --pull flags";
const FILES: &str =
    "--edge-ca-file /etc/kvs/connection/ca.crt --edge-url-file /etc/kvs/connection/url";
/// The Secret of a `KvsUser`.
const USER_SECRET: &str = "reader-kvs";
const WEB: &str = "/kv/config/web/a?raw";
const API: &str = "/kv/config/api/a?raw";

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let agent = Agent::start(testbed, namespace).await?;
    let hub = chart::start_hub(testbed, namespace).await?;
    for key in ["config/web/a", "config/api/a", "flags/a"] {
        put(&hub, key, "first").await?;
    }
    let user = json!({
        "cluster": "hub", "scopes": ["read:config"], "token": { "secretName": USER_SECRET },
    });
    let user = kubernetes::resource("KvsUser", "reader", &user);
    kubernetes::apply_object(&testbed.client, namespace, &user).await?;
    chart::invite(&hub, NARROW).await?;
    chart::install(&hub, &["--set", &format!("hub.connectionSecret={USER_SECRET}")]).await?;
    until_all_answer(&hub, &agent, "/kv/flags/a?raw", (200, "first")).await?;
    check_steps([
        ("a token for the hub", read_with_tokens(&hub, &agent).await),
        ("an empty invitation", start_with_empty_invitation(&hub, &agent).await),
        ("changed prefixes", change_prefixes(&hub, &agent).await),
        ("another certificate and a new authority", change_authority(&hub, &agent).await),
    ])?;
    Ok("the edges ignored tokens for the hub, and followed their prefixes, the owner's certificate and a new authority"
        .to_owned())
}

/// Writes a string. The hub may be starting.
async fn put(hub: &Cluster, key: &str, text: &str) -> Result<(), Failure> {
    let value = json!(text).to_string();
    let write = async || hub.kvs(&["put", key, &value]).await.map(Some);
    until("the hub accepts a write", WITHIN, write).await.map(drop)
}

/// Waits until a key of the user's Secret has a value that the test accepts.
async fn user_secret(
    hub: &Cluster,
    key: &str,
    accepts: impl Fn(&str) -> bool,
) -> Result<String, Failure> {
    let read = async || {
        let data = hub.of::<Secret>().get(USER_SECRET).await?.data.unwrap_or_default();
        let value = data.get(key).map(|value| String::from_utf8_lossy(&value.0).into_owned());
        Ok(value.filter(|value| accepts(value)))
    };
    Ok(until(&format!("the Secret of the KvsUser has its {key}"), WITHIN, read).await?.0)
}

async fn read_with_tokens(hub: &Cluster, agent: &Agent) -> Result<(), Failure> {
    let url = "http://config:8080/kv/config/web/a";
    let reach = async || Ok((agent.ask("GET", url, None, None).await?.status == 200).then_some(()));
    until("the Service of the edges answers", SOON, reach).await?;
    let of_user = user_secret(hub, "token", |_| true).await?;
    for (kind, token) in [("KvsUser", of_user), ("ServiceAccount", agent.bound_token("kvs").await?)]
    {
        let read = agent.ask("GET", url, None, Some(&token)).await?;
        expect(read.status == 200, || format!("a read with the token of a {kind} got {read:?}"))?;
        let write = agent.ask("PUT", url, Some("1"), Some(&token)).await?;
        expect(write.status == 403 && write.body.contains("hub"), || {
            format!("a write with the token of a {kind} got {write:?}")
        })?;
    }
    Ok(())
}

async fn start_with_empty_invitation(hub: &Cluster, agent: &Agent) -> Result<(), Failure> {
    chart::store(hub, INVITATION, "").await?;
    let machines = chart::edge_pods(hub).await?.len();
    kubectl(hub, &["delete", "pods", "-l", EDGES]).await?;
    let count = async || Ok((chart::edge_pods(hub).await?.len() == machines).then_some(()));
    until("each machine has a new pod", SOON, count).await?;
    // These pods are not ready without the hub, and the Service leads to them nevertheless.
    let flag = "http://config:8080/kv/flags/a?raw";
    let read = async || chart::expect_value(agent, flag, r#""first""#).await.map(Some);
    until("the edge of this machine serves its data", SOON, read).await?;
    let report = async || {
        let status =
            kubectl(hub, &["exec", "daemonset/config", "--", "kvs", "edge", "status"]).await;
        let status = status.unwrap_or_else(|failure| failure.to_string());
        expect(status.contains("cannot use the invitation"), || {
            format!("the edge reports {status}")
        })
        .map(Some)
    };
    until("an edge names the invitation", SOON, report).await.map(drop)
}

async fn change_prefixes(hub: &Cluster, agent: &Agent) -> Result<(), Failure> {
    let flag = "http://config:8080/kv/flags/a";
    let locate = async || {
        let history = agent.ask("GET", &format!("{flag}/_history"), None, None).await?;
        let history: Value = serde_json::from_str(&history.body)?;
        Ok(history["items"][0]["uuid"].as_str().map(|uuid| format!("{flag}?revision={uuid}")))
    };
    let (revision, _) = until("the Service lists the history of a key", SOON, locate).await?;
    chart::invite(hub, "--hub https://hub:8080 --pull config").await?;
    until_all_answer(hub, agent, API, (200, "first")).await?;
    put(hub, "config/web/a", "widened").await?;
    until_all_answer(hub, agent, WEB, (200, "widened")).await?;
    until_all_answer(hub, agent, "/kv/flags/a", (404, "")).await?;
    let old = agent.ask("GET", &revision, None, None).await?;
    expect(old.status == 404, || format!("the history of a dropped key has {old:?}"))?;

    chart::invite(hub, NARROW).await?;
    until_all_answer(hub, agent, API, (404, "")).await?;
    until_all_answer(hub, agent, "/kv/flags/a?raw", (200, "first")).await?;
    put(hub, "config/web/a", "narrowed").await?;
    until_all_answer(hub, agent, WEB, (200, "narrowed")).await
}

async fn change_authority(hub: &Cluster, agent: &Agent) -> Result<(), Failure> {
    chart::invite(hub, &format!("{NARROW} {FILES}")).await?;
    let authority = Authority::switch_to_new(hub).await?;
    user_secret(hub, "ca.crt", |pem| pem.trim() == authority.trim()).await?;
    put(hub, "config/web/a", "switched").await?;
    until_all_answer(hub, agent, WEB, (200, "switched")).await?;

    let authority = Authority::replace_for(hub).await?;
    // Open connections would hide the change.
    kubectl(hub, &["delete", "pod", "hub-0"]).await?;
    user_secret(hub, "ca.crt", |pem| pem.trim() == authority.trim()).await?;
    put(hub, "config/web/a", "renewed").await?;
    until_all_answer(hub, agent, WEB, (200, "renewed")).await
}
