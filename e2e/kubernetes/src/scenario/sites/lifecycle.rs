//! The procedures of the manual, on two sites in two namespaces.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Patch, PatchParams};
use kvs_client::ClusterFile;
use kvs_operator_core::names::CLUSTER_FILE;
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio::try_join;

use super::{WITHIN, invite, kubectl, other_members, wait_for_links, wait_for_value};
use crate::failure::{Failure, expect};
use crate::manual::{Terminal, blocks};
use crate::scenario::{Outcome, copied, rotation};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;
use crate::{kubernetes, say};

/// The default, which the manual's first site has.
const REPLICAS: i32 = 3;
/// Makes this machine stand in for one that is reached with `ssh`. Its node listens only on the loopback interface.
const LINUX_MACHINE: &str = r#"
kvs() { HOME=$PWD command kvs "$@"; }
ssh() { "${@:2}"; }
sudo() { "$@" --bind-address 127.0.0.1; }
printf 'port: 0\npeer_port: 0\n' >config.yaml
kvs start"#;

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
    let terminal = Terminal::with_contexts(&[("iad", iad), ("fra", fra)]).await?;
    let first_site = blocks::FIRST_SITE.read()?;
    try_join!(terminal.run(&first_site), provide_load_balancer(fra))?;
    fra.kvs(&["put", "first", "1"]).await?;
    terminal.run(&blocks::SECOND_SITE.read()?).await?;
    let first = iad.kvs(&["get", "first"]).await?;
    expect(first.trim() == "1", || format!("the new site serves {first}"))?;
    wait_for_links([fra, iad], "True", "").await?;
    let rotated = rotate(fra, iad, &terminal).await?;
    copy_namespace(iad, copy).await?;
    let recovered = lose_disks(fra, iad).await?;
    leave(fra, iad, &terminal).await?;
    invite(fra, iad).await?;
    let refusal = forget(fra, iad).await?;
    let rejoined = rejoin(fra, iad, &terminal).await?;
    let invited = lose_site(fra, iad, &terminal).await?;
    join_linux_machine(fra, &terminal).await?;
    Ok(format!(
        "secret rotated in {rotated:.0?} without a failed request; a copy has no links; the first site had its data \
         back {recovered:.0?} after losing all disks; a site left, stayed out, and joined again by invitation; once \
         forgotten, it kept its data and reported {refusal}; it rejoined and merged in {rejoined:.0?}; the first \
         site was lost, and back by invitation in {invited:.0?}; a Linux machine joined as a third site",
    ))
}

/// Acts as the controller of load balancers; returns the address for other sites.
async fn provide_load_balancer(site: &Cluster) -> Result<String, Failure> {
    let hostname = format!("db-link.{}.svc", site.namespace);
    set_ingress(site, json!({ "hostname": hostname })).await?;
    Ok(format!("{hostname}:9081"))
}

async fn set_ingress(site: &Cluster, ingress: Value) -> Result<(), Failure> {
    let status = Patch::Merge(json!({ "status": { "loadBalancer": { "ingress": [ingress] } } }));
    until("there is a Service of the type LoadBalancer", WITHIN, async || {
        Ok(Some(
            site.of::<Service>().patch_status("db-link", &PatchParams::default(), &status).await?,
        ))
    })
    .await
    .map(drop)
}

/// The later procedures open new links, which need the new secret.
async fn rotate(fra: &Cluster, iad: &Cluster, terminal: &Terminal) -> Result<Duration, Failure> {
    say("rotating the secret");
    let (agent, began) = (Agent::start(&fra.testbed, &fra.namespace).await?, Instant::now());
    let (token, url) = (fra.root_token().await?, fra.url());
    agent.load_as(&token, &url, 20).await?;
    terminal.run(&blocks::ROTATE_AT_SITES.read()?).await?;
    for step in ["step add", "step promote 2", "step drop 2"] {
        terminal.run(&blocks::ROTATE_AT_SITES.quoted(step)?).await?;
        for site in [fra, iad] {
            rotation::update_volumes(site).await?;
        }
        let secrets = json!(ClusterFile::load(&terminal.path(CLUSTER_FILE))?.fingerprints());
        until("all members have the new file", WITHIN, async || {
            let status = agent.ask("GET", &format!("{url}/cluster"), None, Some(&token)).await?;
            let status: Value = serde_json::from_str(&status.body)?;
            let ready =
                other_members(&status).chain([&status]).filter(|one| one["secrets"] == secrets);
            expect(i32::try_from(ready.count())? == 2 * REPLICAS, || status.to_string()).map(Some)
        })
        .await?;
    }
    agent.stop_without_failures().await?;
    agent.find_as(&token, &iad.addresses().await?, WITHIN).await?;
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

async fn leave(fra: &Cluster, iad: &Cluster, terminal: &Terminal) -> Result<(), Failure> {
    say("making a site leave");
    let before = iad.uids().await?;
    iad.kvs(&["put", "last", "1"]).await?;
    terminal.run(&blocks::REMOVE_SITE.read()?).await?;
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
    let forget = async || fra.kvs(&["cluster", "remove", "--site", "iad", "--yes"]).await.map(Some);
    until("the site is forgotten", WITHIN, forget).await?;
    set_mode(iad, "Running", REPLICAS).await?;
    let (refusal, _) = iad.wait_for_condition("Linked", "False", "removed", WITHIN).await?;
    wait_for_value(iad, "first", "1").await?;
    Ok(refusal)
}

async fn rejoin(fra: &Cluster, iad: &Cluster, terminal: &Terminal) -> Result<Duration, Failure> {
    say("making the forgotten site rejoin");
    iad.kvs(&["put", "apart", "1"]).await?;
    let began = Instant::now();
    terminal.run(&blocks::REJOIN_SITE.read()?).await?;
    wait_for_value(fra, "apart", "1").await?;
    let took = began.elapsed();
    iad.wait_for_condition("Degraded", "True", "StoreKept", WITHIN).await?;
    for pod in ["db-0", "db-1", "db-2"] {
        iad.kvs_in(pod, &["cluster", "merge"]).await?;
        iad.kvs_in(pod, &["cluster", "kept", "--delete", "--yes"]).await?;
    }
    iad.wait_for_condition("Degraded", "False", "", WITHIN).await?;
    iad.wait_until_settled(REPLICAS, WITHIN).await?;
    wait_for_links([fra, iad], "True", "").await?;
    Ok(took)
}

/// The first site loses its `KvsCluster` too. The remaining site has no address, so it has to dial the new one.
async fn lose_site(fra: &Cluster, iad: &Cluster, terminal: &Terminal) -> Result<Duration, Failure> {
    say("losing a site, and inviting it again");
    kubectl(fra, &["delete", "kvs,pvc,secret", "--all", "--cascade=foreground"]).await?;
    iad.wait_for_condition("Linked", "False", "LinkDown", WITHIN).await?;
    let began = Instant::now();
    terminal.run(&blocks::INVITE_LOST_SITE.read()?).await?;
    let address = provide_load_balancer(fra).await?;
    iad.change_spec(json!({ "site": { "links": [address] } })).await?;
    for site in [fra, iad] {
        site.wait_until_settled(REPLICAS, WITHIN).await?;
    }
    wait_for_links([fra, iad], "True", "").await?;
    wait_for_value(fra, "apart", "1").await?;
    Ok(began.elapsed())
}

async fn join_linux_machine(fra: &Cluster, terminal: &Terminal) -> Result<(), Failure> {
    say("joining a Linux machine");
    // This machine has a route to pods, but none to Services.
    let pod = fra.of::<Pod>().get("db-0").await?.status.unwrap_or_default();
    set_ingress(fra, json!({ "ip": pod.pod_ip, "ipMode": "Proxy" })).await?;
    terminal.shell(LINUX_MACHINE).await?;
    let joined = async {
        terminal.run(&blocks::INVITE_LINUX.read()?).await?;
        let first = terminal.shell("kvs get first --local config.yaml").await?;
        expect(first.trim() == "1", || format!("the machine serves {first}"))?;
        terminal.shell("kvs put lab 1 --local config.yaml").await?;
        wait_for_value(fra, "lab", "1").await
    };
    let joined = joined.await;
    let stopped = terminal.shell("kvs stop").await;
    joined.and(stopped.map(drop))
}

async fn set_mode(site: &Cluster, mode: &str, pods: i32) -> Result<Duration, Failure> {
    site.change_spec(json!({ "mode": mode })).await?;
    site.wait_until_settled(pods, WITHIN).await
}
