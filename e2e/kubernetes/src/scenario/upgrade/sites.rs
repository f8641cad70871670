//! Upgrades two sites of the last release with their operators and edges, and returns all of them to that release.
//!
//! Each site is a namespace with an operator of its own. They share the CRDs, which belong to the operator of `fra`, so
//! that one is upgraded first and returns last. In both directions, one site moves before its edges and the other after.

use kube::api::ListParams;
use serde_json::json;
use tokio::time::Instant;
use tokio::try_join;

use super::application::{Application, Load};
use super::edges::Edges;
use super::{
    CURRENT, Crds, WITHIN, adopt, expect_image, from_last_release, image, operator_with, release,
};
use crate::failure::{Failure, expect};
use crate::manual::Terminal;
use crate::say;
use crate::scenario::sites::{invite, wait_for_links, with_second_namespace};
use crate::scenario::{Outcome, rolling};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const REPLICAS: i32 = 2;
/// The load at each site. It is low because the nodes of the last release are debug builds.
const LOAD: Load = Load { rate: 20, sessions: 2 };
/// The keys below `catalog` that the deployment writes, and their values.
const CATALOG: [(&str, &str); 2] = [("tea", "3"), ("coffee", "4")];
/// Deploys from this machine, since the pods have no way to receive files.
const APPLY: &str = r#"
KVS_TOKEN=$(kubectl exec db-0 -c kvs -- kvs token create --root)
export KVS_TOKEN
exec 3< <(exec kubectl port-forward --address 127.0.0.1 pod/db-0 :8080)
trap "kill $! || true" EXIT
read -r -t 60 _ _ address _ <&3
kvs apply catalog.yaml --under catalog --split --yes --wait --server "http://$address" >report ||
  { cat report >&2; exit 1; }
cat report"#;

struct Site<'a> {
    name: &'static str,
    cluster: &'a Cluster,
    application: Application<'a>,
    /// The image that its nodes must have.
    image: String,
}

/// Both sites and their edges.
struct Store<'a> {
    fra: Site<'a>,
    iad: Site<'a>,
    edges: Edges<'a>,
    /// The keys and values that the kiosk has acknowledged, one for each step.
    pushed: Vec<(String, String)>,
}

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    from_last_release(testbed, namespace, async |old| {
        let scenario = async |fra: &Cluster, iad: &Cluster| upgrade_and_return(fra, iad, old).await;
        with_second_namespace(testbed, namespace, scenario).await
    })
    .await
}

async fn upgrade_and_return(fra: &Cluster, iad: &Cluster, old: &str) -> Outcome {
    // The nodes of the last release have no certificate, and the sites return to them.
    let (fra, iad) = (&fra.over_plain_http(), &iad.over_plain_http());
    let at_fra = Agent::beside(&fra.testbed, &fra.namespace, "fra").await?;
    let at_iad = Agent::beside(&iad.testbed, &iad.namespace, "iad").await?;
    install_operator(fra, old, Crds::Install).await?;
    install_operator(iad, old, Crds::Keep).await?;
    install_first_site(fra, old).await?;
    invite(fra, iad).await?;
    let mut store = Store {
        edges: Edges::start([fra, iad], &at_fra, old).await?,
        fra: Site::start("fra", fra, &at_fra).await?,
        iad: Site::start("iad", iad, &at_iad).await?,
        pushed: Vec::new(),
    };
    store.fra.application.set_schema().await?;
    store.check("the last release is installed").await?;

    let began = Instant::now();
    Box::pin(store.upgrade()).await?;
    let upgraded = began.elapsed();
    let confirmed = store.deploy().await?;
    let began = Instant::now();
    Box::pin(store.return_to(old)).await?;
    let returned = began.elapsed();

    let (of_fra, of_iad) = try_join!(store.fra.application.stop(), store.iad.application.stop())?;
    let keys = store.find_writes().await?;
    Ok(format!(
        "operators, nodes and edges were upgraded in {upgraded:.0?} and returned in {returned:.0?}; {confirmed} \
         confirmed a deployment; at fra, {of_fra}; at iad, {of_iad}; {keys} keys are on every node"
    ))
}

impl<'a> Site<'a> {
    async fn start(
        name: &'static str,
        cluster: &'a Cluster,
        agent: &'a Agent,
    ) -> Result<Self, Failure> {
        let application = Application::start(cluster, agent, LOAD).await?;
        Ok(Self { name, cluster, application, image: cluster.testbed.released_image("kvs") })
    }

    async fn upgrade_nodes(&mut self) -> Result<(), Failure> {
        self.image = self.cluster.testbed.image("kvs");
        adopt(self.cluster).await.map(drop)
    }

    async fn return_nodes(&mut self) -> Result<(), Failure> {
        self.image = self.cluster.testbed.released_image("kvs");
        rolling::change(self.cluster, json!({ "image": self.image })).await.map(drop)
    }
}

impl Store<'_> {
    async fn upgrade(&mut self) -> Result<(), Failure> {
        let (fra, iad) = (self.fra.cluster, self.iad.cluster);
        replace_operator(fra, CURRENT, Crds::Install).await?;
        install_first_site(fra, CURRENT).await?;
        self.check("the operator of fra is upgraded").await?;
        self.edges.install_chart(CURRENT).await?;
        self.check("the edges of fra are upgraded").await?;
        self.fra.upgrade_nodes().await?;
        self.check("the nodes of fra are upgraded").await?;

        replace_operator(iad, CURRENT, Crds::Keep).await?;
        self.check("the operator of iad is upgraded").await?;
        self.iad.upgrade_nodes().await?;
        self.check("the nodes of iad are upgraded").await?;
        adopt(&self.edges.kiosk).await?;
        expect_image(&self.edges.kiosk.pods().await?, &self.iad.image)?;
        self.check("the edge of iad is upgraded").await
    }

    /// Makes a deployment, and returns the numbers of nodes and edges that confirmed it.
    async fn deploy(&self) -> Result<String, Failure> {
        let terminal = Terminal::open(self.fra.cluster).await?;
        let lines = CATALOG.map(|(name, value)| format!("{name}: {value}\n"));
        std::fs::write(terminal.path("catalog.yaml"), lines.concat())?;
        let report = terminal.shell(APPLY).await?;
        let (nodes, edges) = (2 * REPLICAS, self.edges.count().await?);
        let all = format!("delivered: {nodes}/{nodes} nodes, {edges}/{edges} edges");
        expect(report.contains(&all), || format!("`kvs apply` does not report {all:?}: {report}"))?;
        self.find_deployment().await?;
        Ok(format!("{nodes} nodes and {edges} edges"))
    }

    async fn return_to(&mut self, old: &str) -> Result<(), Failure> {
        let (fra, iad) = (self.fra.cluster, self.iad.cluster);
        let released = iad.testbed.released_image("kvs");
        rolling::change(&self.edges.kiosk, json!({ "image": released })).await?;
        expect_image(&self.edges.kiosk.pods().await?, &released)?;
        self.check("the edge of iad has returned").await?;
        self.iad.return_nodes().await?;
        self.check("the nodes of iad have returned").await?;
        replace_operator(iad, old, Crds::Keep).await?;
        self.check("the operator of iad has returned").await?;

        self.fra.return_nodes().await?;
        self.check("the nodes of fra have returned").await?;
        self.edges.install_chart(old).await?;
        self.check("the edges of fra have returned").await?;
        install_first_site(fra, old).await?;
        replace_operator(fra, old, Crds::Install).await?;
        self.check("the operator of fra has returned").await
    }

    async fn check(&mut self, step: &str) -> Result<(), Failure> {
        say(&format!("checking now that {step}"));
        let checked = Box::pin(self.exchange_writes(step)).await;
        checked.map_err(|failure| Failure::new(format!("{step}, but a check fails: {failure}")))
    }

    /// Follows a write of each site to all nodes, edges and `ConfigMap`s, and one of the kiosk to all nodes.
    async fn exchange_writes(&mut self, step: &str) -> Result<(), Failure> {
        wait_for_links([self.fra.cluster, self.iad.cluster], "True", "").await?;
        for (site, other) in [(&self.fra, &self.iad), (&self.iad, &self.fra)] {
            let stage = format!("{step} (written at {})", site.name);
            site.application.check(&stage, &site.image).await?;
            let value = json!(stage).to_string();
            self.wait_for_value("settings/stage", &value).await?;
            self.edges.wait_for_value("settings/stage", &value).await?;
            other.application.wait_for_config_map(&stage).await?;
        }
        let (key, value) = (format!("sales/{}", self.pushed.len()), json!(step).to_string());
        self.edges.push(&key, &value).await?;
        self.wait_for_value(&key, &value).await?;
        self.pushed.push((key, value));
        Ok(())
    }

    /// Checks that all nodes have all acknowledged writes, and returns the number of keys of the load.
    async fn find_writes(&self) -> Result<u64, Failure> {
        self.find_deployment().await?;
        for (key, value) in &self.pushed {
            self.wait_for_value(key, value).await?;
        }
        let nodes = self.nodes().await?;
        let of_fra = self.fra.application.find_writes(&nodes).await?;
        let of_iad = self.iad.application.find_writes(&nodes).await?;
        Ok(of_fra.keys + of_iad.keys)
    }

    async fn find_deployment(&self) -> Result<(), Failure> {
        for (name, value) in CATALOG {
            let key = format!("catalog/{name}");
            self.wait_for_value(&key, value).await?;
            self.edges.wait_for_value(&key, value).await?;
        }
        Ok(())
    }

    /// Waits until the first token of each site reads this value on the nodes of both.
    async fn wait_for_value(&self, key: &str, value: &str) -> Result<(), Failure> {
        for node in self.nodes().await? {
            self.fra.application.wait_for_value(&node, key, value).await?;
            self.iad.application.wait_for_value(&node, key, value).await?;
        }
        Ok(())
    }

    async fn nodes(&self) -> Result<Vec<String>, Failure> {
        let all =
            [self.fra.cluster.addresses().await?, self.iad.cluster.addresses().await?].concat();
        expect(i32::try_from(all.len())? == 2 * REPLICAS, || format!("the nodes are {all:?}"))?;
        Ok(all)
    }
}

/// Installs or upgrades the chart of `fra`. The upgrade sets `join_only`, which would have kept the site from creating the store.
async fn install_first_site(fra: &Cluster, charts: &str) -> Result<(), Failure> {
    let (namespace, issuer) = (&fra.namespace, fra.testbed.issuer().await?);
    let site = format!(
        "replicas={REPLICAS},site.name=fra,site.service.type=ClusterIP,site.address=db-link.{namespace}.svc:9081,\
         config.kubernetes.audience=kvs,config.kubernetes.issuer={issuer}"
    );
    let mut values = vec![site.as_str()];
    values.extend((charts == CURRENT).then_some("config.join_only=true"));
    release(namespace, charts, &values).await?;
    fra.wait_until_settled(REPLICAS, WITHIN).await.map(drop)
}

/// Installs an operator for this site alone, and waits until its predecessor is gone.
async fn install_operator(site: &Cluster, charts: &str, crds: Crds) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = site;
    let values = format!("watchNamespaces={{{namespace}}},userRoles=false,replicas=1");
    operator_with(testbed, namespace, charts, crds, &[&values]).await?;
    let operators = ListParams::default().labels("app.kubernetes.io/name=kvs-operator");
    let image = image(testbed, charts, "kvs-operator");
    let is_alone =
        async || expect_image(&site.of().list(&operators).await?.items, &image).map(Some);
    until("no other operator is left", WITHIN, is_alone).await.map(drop)
}

/// Checks that another operator takes the site over without restarting its nodes.
async fn replace_operator(site: &Cluster, charts: &str, crds: Crds) -> Result<(), Failure> {
    let pods = site.uids().await?;
    install_operator(site, charts, crds).await?;
    // After this change, which does not concern pods, only a status of the new operator counts as settled.
    let minutes = if charts == CURRENT { 31 } else { 32 };
    site.change_spec(json!({ "rollout": { "timeoutMinutes": minutes } })).await?;
    site.wait_until_settled(REPLICAS, WITHIN).await?;
    expect(site.uids().await? == pods, || {
        format!("the operator of {charts} has restarted nodes in {}", site.namespace)
    })
}
