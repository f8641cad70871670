//! The procedures of the manual, on two sites in two namespaces.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kvs_client::ClusterFile;
use kvs_operator_core::names::CLUSTER_FILE;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{WITHIN, apply, invite, kubectl, other_members, wait_for_links, wait_for_value};
use crate::failure::{Failure, expect};
use crate::scenario::{Outcome, copied};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;
use crate::{kubernetes, machine, say};

const REPLICAS: i32 = 2;

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let [second, copy] = ["iad", "copy"].map(|name| format!("{namespace}-{name}"));
    kubernetes::create_namespace(&testbed.client, &second).await?;
    let [fra, iad] = [namespace, &second].map(|namespace| Cluster::new(testbed, namespace, "db"));
    let done = Box::pin(procedures(&fra, &iad, &copy)).await;
    for namespace in [second, copy] {
        if done.is_err() {
            testbed.save_evidence(&namespace).await;
        }
        kubernetes::delete_namespace(&testbed.client, &namespace).await;
    }
    done
}

async fn procedures(fra: &Cluster, iad: &Cluster, copy: &str) -> Outcome {
    let address = format!("db-link.{}.svc:9081", fra.namespace);
    let site = json!({ "name": "fra", "service": { "type": "ClusterIP" }, "address": address });
    fra.make(json!({ "replicas": REPLICAS, "site": site })).await?;
    fra.wait_until_settled(REPLICAS, WITHIN).await?;
    fra.kvs(&["put", "first", "1"]).await?;
    invite(fra, iad).await?;
    let rotated = rotate(fra, iad).await?;
    copy_namespace(iad, copy).await?;
    let recovered = lose_disks(fra, iad).await?;
    leave(fra, iad).await?;
    invite(fra, iad).await?;
    let refusal = forget(fra, iad).await?;
    let rejoined = rejoin(fra, iad).await?;
    Ok(format!(
        "secret rotated in {rotated:.0?} without a failed request; a copy has no links; the first site had its data \
         back {recovered:.0?} after losing all disks; a site left, stayed out, and joined again by invitation; once \
         forgotten, it kept its data and reported {refusal}; it rejoined and merged in {rejoined:.0?}",
    ))
}

/// The later procedures open new links, which need the new secret.
async fn rotate(fra: &Cluster, iad: &Cluster) -> Result<Duration, Failure> {
    say("rotating the secret");
    let (agent, began) = (Agent::start(&fra.testbed, &fra.namespace).await?, Instant::now());
    agent.load("db", 20, 20).await?;
    let file = fra.testbed.folder("site-secret")?.join(CLUSTER_FILE);
    let mut data = fra.of::<Secret>().get("db-identity").await?.data.unwrap_or_default();
    fs::write(&file, data.remove(CLUSTER_FILE).unwrap_or_default().0)?;
    fs::set_permissions(&file, Permissions::from_mode(0o600))?;
    let path = file.display().to_string();
    for step in [&["add"][..], &["promote", "2"], &["drop", "2"]] {
        machine::run(Path::new("kvs"), &[&["cluster", "rotate", &path], step].concat()).await?;
        for (site, secret) in [(fra, "db-identity"), (iad, "db-identity.iad")] {
            let create = [
                "create",
                "secret",
                "generic",
                secret,
                "--from-file",
                &path,
                "--dry-run=client",
                "-oyaml",
            ];
            apply(site, &kubectl(site, &create).await?).await?;
            // A change of a pod makes its kubelet update the files at once.
            kubectl(site, &["annotate", "pods", "--all", &format!("{}=done", step[0])]).await?;
        }
        let secrets = json!(ClusterFile::load(&file)?.fingerprints());
        let url = format!("http://db.{}.svc:8080/cluster", fra.namespace);
        until("all members have the new file", WITHIN, async || {
            let status: Value =
                serde_json::from_str(&agent.ask("GET", &url, None, None).await?.body)?;
            let ready =
                other_members(&status).chain([&status]).filter(|one| one["secrets"] == secrets);
            expect(i32::try_from(ready.count())? == 2 * REPLICAS, || status.to_string()).map(Some)
        })
        .await?;
    }
    agent.stop_without_failures().await?;
    agent.find(&iad.addresses().await?, WITHIN).await?;
    Ok(began.elapsed())
}

async fn copy_namespace(iad: &Cluster, to: &str) -> Result<(), Failure> {
    say("copying a site");
    copied::copy_data(iad, to).await?;
    iad.kvs(&["put", "original", "1"]).await?;
    let copy = copied::start_copy(iad, to).await?;
    copy.wait_until_settled(REPLICAS, WITHIN).await?;
    copy.wait_for_condition("Linked", "False", "Copied", WITHIN).await?;
    wait_for_value(&copy, "first", "1").await?;
    let links = copy.get().await?.status.unwrap_or_default().links;
    let is_apart = links.is_empty() && copy.kvs(&["get", "original"]).await.is_err();
    expect(is_apart, || format!("the copy has a later write, or the links {links:?}"))?;
    copy.delete().await
}

/// The first site founded the store, and has no address to dial.
async fn lose_disks(fra: &Cluster, iad: &Cluster) -> Result<Duration, Failure> {
    say("deleting the disks of a site");
    set_mode(fra, "Hibernated", 0).await?;
    kubectl(fra, &["delete", "pvc", "--all"]).await?;
    let took = set_mode(fra, "Running", REPLICAS).await?;
    wait_for_value(fra, "first", "1").await?;
    let lost =
        async || Ok::<_, Failure>(fra.get().await?.status.unwrap_or_default().members_without_pod);
    let nodes: Vec<String> = lost().await?.into_iter().map(|member| member.node).collect();
    expect(i32::try_from(nodes.len())? == REPLICAS, || format!("{nodes:?} are reported as lost"))?;
    fra.change_spec(json!({ "forget": nodes })).await?;
    until("they are forgotten", WITHIN, async || Ok(lost().await?.is_empty().then_some(())))
        .await?;
    wait_for_links([fra, iad], "True", "").await?;
    Ok(took)
}

async fn leave(fra: &Cluster, iad: &Cluster) -> Result<(), Failure> {
    say("making a site leave");
    let before = iad.uids().await?;
    iad.kvs(&["put", "last", "1"]).await?;
    iad.kvs(&["site", "leave", "--yes"]).await?;
    wait_for_value(fra, "last", "1").await?;
    iad.wait_for_condition("Degraded", "True", "SiteLeft", WITHIN).await?;
    fra.wait_for_condition("Linked", "False", "NoOtherSite", WITHIN).await?;
    expect(iad.uids().await? == before, || "pods were restarted".to_owned())?;
    kubectl(iad, &["delete", "kvs,pvc", "--all", "--cascade=foreground"]).await.map(drop)
}

async fn forget(fra: &Cluster, iad: &Cluster) -> Outcome {
    say("forgetting a site");
    set_mode(iad, "Hibernated", 0).await?;
    fra.wait_for_condition("Linked", "False", "LinkDown", WITHIN).await?;
    let forget = async || fra.kvs(&["site", "forget", "iad", "--yes"]).await.map(Some);
    until("the site is forgotten", WITHIN, forget).await?;
    set_mode(iad, "Running", REPLICAS).await?;
    let (refusal, _) = iad.wait_for_condition("Linked", "False", "removed", WITHIN).await?;
    wait_for_value(iad, "first", "1").await?;
    Ok(refusal)
}

async fn rejoin(fra: &Cluster, iad: &Cluster) -> Result<Duration, Failure> {
    say("making the forgotten site rejoin");
    iad.kvs(&["put", "apart", "1"]).await?;
    let began = Instant::now();
    iad.kvs(&["cluster", "rejoin", "--yes"]).await?;
    iad.kvs(&["cluster", "merge"]).await?;
    wait_for_value(fra, "apart", "1").await?;
    let took = began.elapsed();
    iad.wait_for_condition("Degraded", "True", "StoreKept", WITHIN).await?;
    for pod in ["db-0", "db-1"] {
        iad.kvs_in(pod, &["cluster", "merge"]).await?;
        iad.kvs_in(pod, &["cluster", "kept", "--delete", "--yes"]).await?;
    }
    iad.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    iad.wait_until_settled(REPLICAS, WITHIN).await?;
    wait_for_links([fra, iad], "True", "").await?;
    Ok(took)
}

async fn set_mode(site: &Cluster, mode: &str, pods: i32) -> Result<Duration, Failure> {
    site.change_spec(json!({ "mode": mode })).await?;
    site.wait_until_settled(pods, WITHIN).await
}
