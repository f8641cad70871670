//! The edges of two sites: the chart `kvs-edge` at the first, and a `KvsCluster` that also pushes at the second.

use serde_json::json;

use super::{CURRENT, WITHIN, expect_image, image};
use crate::failure::{Failure, expect};
use crate::scenario::edges::chart;
use crate::testbed::{Agent, Cluster};
use crate::wait::until;

const PULL: &str = "--hub http://db:8080 --pull settings --pull catalog";
const INVITATION: &str = "kiosk-hub";

pub(super) struct Edges<'a> {
    fra: &'a Cluster,
    /// Runs at `fra`, because only pods of that namespace may read from the chart's edges.
    agent: &'a Agent,
    pub(super) kiosk: Cluster,
}

impl<'a> Edges<'a> {
    pub(super) async fn start(
        [fra, iad]: [&'a Cluster; 2],
        agent: &'a Agent,
        charts: &str,
    ) -> Result<Self, Failure> {
        let kiosk = Cluster::new(&iad.testbed, &iad.namespace, "kiosk");
        let edges = Self { fra, agent, kiosk };
        chart::invite(fra, PULL).await?;
        chart::store_invitation(iad, INVITATION, &format!("kiosk --push sales {PULL}")).await?;
        edges.kiosk.make(json!({ "replicas": 1, "hub": { "secretName": INVITATION } })).await?;
        edges.install_chart(charts).await?;
        edges.kiosk.wait_until_settled(1, WITHIN).await?;
        expect_image(&edges.kiosk.pods().await?, &image(&iad.testbed, charts, "kvs"))?;
        Ok(edges)
    }

    /// Moves the chart's edges to the release of these charts. They keep their stores.
    pub(super) async fn install_chart(&self, charts: &str) -> Result<(), Failure> {
        let image = image(&self.fra.testbed, charts, "kvs");
        // The changelog's step, which the chart of the last release would refuse.
        let is_new = charts == CURRENT;
        let step: &[&str] = if is_new { &["--set", "sharePrivateKeys=false"] } else { &[] };
        chart::install_from(self.fra, charts, &image, step).await?;
        expect_image(&chart::edge_pods(self.fra).await?, &image)
    }

    pub(super) async fn count(&self) -> Result<usize, Failure> {
        Ok(chart::edge_pods(self.fra).await?.len() + 1)
    }

    /// Waits until every edge serves this value.
    pub(super) async fn wait_for_value(&self, key: &str, value: &str) -> Result<(), Failure> {
        let path = format!("/kv/{key}?raw");
        chart::until_all_answer(self.fra, self.agent, &path, (200, value)).await?;
        let url = self.at_kiosk(&path);
        let has_value = async || chart::expect_value(self.agent, &url, value).await.map(Some);
        until(&format!("{key} is {value} at the kiosk"), WITHIN, has_value).await.map(drop)
    }

    /// Writes a key at the kiosk.
    pub(super) async fn push(&self, key: &str, value: &str) -> Result<(), Failure> {
        let url = self.at_kiosk(&format!("/kv/{key}"));
        let answer = self.agent.ask("PUT", &url, Some(value), None).await?;
        expect(answer.status == 201, || format!("the kiosk does not create {key}: {answer:?}"))
    }

    fn at_kiosk(&self, path: &str) -> String {
        format!("http://kiosk.{}.svc:8080{path}", self.kiosk.namespace)
    }
}
