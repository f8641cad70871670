//! The changelog's steps from plain HTTP to TLS, for a cluster of the last release whose pods run this one.

use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use super::WITHIN;
use super::application::{Application, SECRET};
use crate::failure::{Failure, expect};
use crate::scenario::rolling;
use crate::testbed::Cluster;
use crate::wait::until;

/// Tells clients to use TLS, which restarts nothing. The Secret gets a new token with its new address, but the application
/// goes on with its first one, as a pod with `envFrom` does.
pub(super) async fn offer(cluster: &Cluster) -> Result<(), Failure> {
    cluster.wait_for_condition("PlainHttp", "True", "", WITHIN).await?;
    let (pods, url) = (cluster.uids().await?, delivered(cluster, "url").await?);
    expect(url == cluster.over_plain_http().url(), || format!("the upgrade has delivered {url}"))?;
    cluster.change_spec(json!({ "tls": { "mode": "Auto", "allowPlainHttp": true } })).await?;
    until("the Secret of the KvsUser has the URL for TLS", WITHIN, async || {
        Ok((delivered(cluster, "url").await? == cluster.url()).then_some(()))
    })
    .await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    expect(cluster.uids().await? == pods, || "offering TLS has restarted pods".into())
}

/// Refuses plain HTTP, which restarts the pods once their clients have had the time to notice their new Secrets.
pub(super) async fn require(
    cluster: &Cluster,
    application: &Application<'_>,
) -> Result<(), Failure> {
    let rollout = rolling::change(cluster, json!({ "tls": { "allowPlainHttp": false } }));
    cluster.without_delay_for_clients(Box::pin(rollout)).await?;
    application.expect_tls_required().await
}

async fn delivered(cluster: &Cluster, key: &str) -> Result<String, Failure> {
    let mut data = cluster.of::<Secret>().get(SECRET).await?.data.unwrap_or_default();
    Ok(String::from_utf8(data.remove(key).unwrap_or_default().0)?)
}
