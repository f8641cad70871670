//! Two Kubernetes clusters with equal pod networks. The second one dials a `NodePort` of the first through a proxy.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use k8s_openapi::api::core::v1::Service;
use kvs_load::proxy::{Line, Proxy};
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio::try_join;

use super::{WITHIN, invite, other_members, resources, wait_for_links, wait_for_value};
use crate::failure::{Failure, expect};
use crate::say;
use crate::scenario::{Outcome, rolling};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// This machine, in the machine network that `e2e/cluster` creates for the second Kubernetes.
const PROXY: &str = "10.90.0.254:0";
/// Writes and reads per second at each site, beside those of the clients with sessions.
const RATE: u32 = 20;
/// Number of keys that both sites write during the partition.
const CONFLICTS: usize = 20;

/// A site with its clients.
struct Site {
    cluster: Cluster,
    agent: Agent,
    token: String,
}

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "config": { "auth_enabled": true } })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let token = cluster.root_token().await?;
    let fra = Site { cluster, agent: Agent::beside(testbed, namespace, "fra").await?, token };
    let scenario = async |second: &Testbed| {
        let (cluster, token) = (Cluster::new(second, namespace, "db"), fra.token.clone());
        let iad = Site { cluster, agent: Agent::beside(second, namespace, "iad").await?, token };
        Box::pin(join_and_cut(&fra, &iad)).await
    };
    testbed.with_second("SITE=2", namespace, scenario).await
}

async fn join_and_cut(fra: &Site, iad: &Site) -> Outcome {
    let both = [&fra.cluster, &iad.cluster];
    fra.start_clients().await?;
    let site = json!({ "site": { "name": "fra", "service": { "type": "NodePort" } } });
    let became = rolling::change(&fra.cluster, site).await?;
    let target = node_port(&fra.cluster).await?;
    let proxy = Proxy::start_at(PROXY.parse()?, vec![target], Line::default())?;
    fra.cluster.change_spec(json!({ "site": { "address": proxy.address() } })).await?;
    let joined = invite(&fra.cluster, &iad.cluster).await?;
    iad.start_clients().await?;
    iad.ask("PUT", "safe?sites=2", Some("1"), 201).await?;
    resources::apply_at_both(&fra.cluster, &iad.cluster, &iad.agent).await?;

    say("cutting the link");
    proxy.black_hole();
    let cut = Instant::now();
    wait_for_links(both, "False", "LinkDown").await?;
    let status = iad.cluster.plugin(&["status", "db"]).await?;
    let is_shown =
        |line: &str| line.contains(" Down ") && line.contains(&proxy.address().to_string());
    expect(status.lines().any(is_shown), || format!("the status lacks the link: {status}"))?;
    for number in 0..CONFLICTS {
        for (site, value) in [(fra, "1"), (iad, "2")] {
            site.ask("PUT", &format!("both/{number}"), Some(value), 201).await?;
        }
    }
    try_join!(fra.update_and_scale(4), iad.update_and_scale(2))?;

    say("repairing the link");
    proxy.repair();
    let (cut, repair) = (cut.elapsed(), Instant::now());
    wait_for_links(both, "True", "").await?;
    wait_for_value(&fra.cluster, "both/0", "2").await?;
    try_join!(fra.wait_for_conflicts(), iad.wait_for_conflicts())?;
    let repair = repair.elapsed();
    let (at_fra, at_iad) = try_join!(fra.stop_clients(), iad.stop_clients())?;
    wait_until_equal([fra, iad], 6).await?;
    resources::change_owner(&fra.cluster, &iad.cluster).await?;
    resources::delete_at_one(&fra.cluster, &iad.cluster).await?;
    Ok(format!(
        "fra became a site in {became:.0?}, iad joined in {joined:.0?}; both were updated and scaled during a partition \
         of {cut:.0?}; {repair:.0?} later, both listed all {CONFLICTS} conflicts; {at_fra} and {at_iad} requests, none \
         failed; all 6 nodes have the same data, with every acknowledged write",
    ))
}

async fn node_port(cluster: &Cluster) -> Result<SocketAddr, Failure> {
    let service = cluster.of::<Service>().get("db-link").await?;
    let port = service.spec.and_then(|spec| spec.ports?.first()?.node_port);
    let machine = cluster.pods().await?.pop().and_then(|pod| pod.status?.host_ip);
    let address = machine.zip(port).map(|(machine, port)| format!("{machine}:{port}"));
    Ok(address.ok_or_else(|| Failure::new("the Service for links has no NodePort"))?.parse()?)
}

/// An agent reaches only the nodes of its site. Equal roots show that the others have its writes, too.
async fn wait_until_equal(sites: [&Site; 2], members: usize) -> Result<(), Failure> {
    until("all nodes have the same data", WITHIN, async || {
        let mut roots = BTreeSet::new();
        for Site { cluster, agent, token } in sites {
            for node in cluster.addresses().await? {
                let answer =
                    agent.ask("GET", &format!("{node}/cluster"), None, Some(token)).await?;
                let status: Value = serde_json::from_str(&answer.body)?;
                let is_complete =
                    status["root"].is_string() && other_members(&status).count() + 1 == members;
                expect(is_complete, || format!("{node} reports {status}"))?;
                roots.insert(status["root"].to_string());
            }
        }
        expect(roots.len() == 1, || format!("the roots are {roots:?}")).map(Some)
    })
    .await?;
    for Site { cluster, agent, token } in sites {
        agent.find_as(token, &cluster.addresses().await?, WITHIN).await?;
    }
    Ok(())
}

impl Site {
    async fn start_clients(&self) -> Result<(), Failure> {
        self.agent.load_as(&self.token, &self.cluster.url(), RATE).await?;
        self.agent.start_sessions("db", Some(&self.token)).await
    }

    /// Returns the number of requests, of which none may have failed.
    async fn stop_clients(&self) -> Result<u64, Failure> {
        let sessions = self.agent.stop_sessions().await?;
        expect(sessions.read > 0, || "no client with a session has read anything".to_owned())?;
        let load = self.agent.stop_without_failures().await?;
        Ok(sessions.written + sessions.read + load.written + load.read)
    }

    async fn ask(
        &self,
        method: &str,
        key: &str,
        body: Option<&str>,
        status: u16,
    ) -> Result<String, Failure> {
        let url = format!("{}/kv/{key}", self.cluster.url());
        let answer = self.agent.ask(method, &url, body, Some(&self.token)).await?;
        expect(answer.status == status, || format!("{method} {key}: {answer:?}"))?;
        Ok(answer.body)
    }

    async fn update_and_scale(&self, replicas: i32) -> Result<(), Failure> {
        let cluster = &self.cluster;
        rolling::change(cluster, json!({ "image": cluster.testbed.next_image() })).await?;
        cluster.change_spec(json!({ "replicas": replicas })).await?;
        cluster.wait_until_settled(replicas, WITHIN).await?;
        cluster.wait_for_condition("Degraded", "False", "", WITHIN).await.map(drop)
    }

    async fn wait_for_conflicts(&self) -> Result<(), Failure> {
        until("every conflict is listed", WITHIN, async || {
            let listed = self.ask("GET", "both/_conflicts", None, 200).await?;
            let has_all =
                (0..CONFLICTS).all(|number| listed.contains(&format!("\"both/{number}\"")));
            expect(has_all, || format!("the list is {listed}")).map(Some)
        })
        .await
        .map(drop)
    }
}
