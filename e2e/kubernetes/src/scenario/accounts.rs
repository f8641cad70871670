//! Pods authenticate with their ServiceAccount tokens.

use std::time::Duration;

use kube::ResourceExt as _;
use serde_json::json;

use super::{Outcome, examples, users};
use crate::failure::{Failure, expect};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/application.yaml");
/// Path of the token in the example's application.
const TOKEN: &str = "/var/run/kvs/token";
const WITHIN: Duration = Duration::from_secs(90);

/// An application's token permits writes only below its prefix.
pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (issuer, cluster) = (testbed.issuer().await?, Cluster::new(testbed, namespace, "db"));
    cluster
        .create_from(EXAMPLE, json!({ "config": { "kubernetes": { "issuer": issuer } } }))
        .await?;
    examples::apply_beside(testbed, namespace, EXAMPLE).await?;
    let orders =
        Agent::in_pod(testbed, namespace, &|pod| pod.name_any().starts_with("orders-")).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let url = format!("{}/kv", cluster.url());
    let (below, beside) = (format!("{url}/orders/a"), format!("{url}/other/a"));
    let unknown = orders.ask_as(TOKEN, "GET", &below, None).await?;
    expect(unknown.status == 401 && unknown.body.contains("identity-unmapped"), || {
        format!("before the user exists: {unknown:?}")
    })?;
    // As described in the example.
    let user = format!("system:serviceaccount:{namespace}:orders");
    let scopes = ["--scope", "read:orders", "--scope", "write:orders"];
    cluster.kvs(&[&["user", "create", &user][..], &scopes].concat()).await?;
    until("the pod writes below its prefix", Duration::from_secs(10), async || {
        let written = orders.ask_as(TOKEN, "PUT", &below, Some("1")).await?;
        expect((200..300).contains(&written.status), || format!("{written:?}"))?;
        Ok::<_, Failure>(Some(()))
    })
    .await?;
    let refused = orders.ask_as(TOKEN, "PUT", &beside, Some("1")).await?;
    expect(refused.status == 403, || format!("beside its prefix: {refused:?}"))?;
    let other = users::token_of(testbed, namespace, "orders", &issuer).await?;
    let wrong = orders.ask("PUT", &below, Some("1"), Some(&other)).await?;
    expect(wrong.status == 401, || format!("a token for another audience: {wrong:?}"))?;
    Ok("application.yaml: token verified with the API server's keys; writes below its prefix accepted, 403 outside of \
        it, 401 before the user existed and with a token for another audience"
        .into())
}
