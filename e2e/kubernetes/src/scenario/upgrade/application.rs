//! What uses the cluster during the upgrade: load, sessions and watchers with the token of a `KvsUser`, and a
//! `KvsConfigMap`. The last release creates both tokens that it uses.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use super::{WITHIN, expect_image};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::load::{Answer, Checked};
use crate::testbed::{Agent, Cluster};
use crate::wait::until;

/// Each agent writes below its name, which is `agent` or that of its site.
const MANIFEST: &str = "
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata: {name: shop}
spec:
  cluster: db
  scopes: ['read:agent', 'write:agent', 'read:sessions', 'write:sessions', 'read:settings', 'write:settings',
    'read:fra', 'write:fra', 'read:iad', 'write:iad', 'read:catalog', 'read:sales']
  token: {secretName: shop}
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata: {name: settings}
spec: {cluster: db, prefix: settings}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: flags}
data: {beta: 'on'}
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata: {name: flags}
spec: {cluster: db, prefix: flags, source: configMap}
";
pub(super) const SECRET: &str = "shop";
const SCHEMA: &str = r#"{"type": "string"}"#;
const SOON: Duration = Duration::from_mins(1);

#[derive(Clone, Copy)]
pub(super) struct Load {
    /// Writes per second, and as many reads.
    pub(super) rate: u32,
    /// The number of clients with sessions, each of which adds about 12 of both.
    pub(super) sessions: u64,
}

pub(super) struct Application<'a> {
    cluster: &'a Cluster,
    agent: &'a Agent,
    load: Load,
    token: String,
    root_token: String,
}

impl<'a> Application<'a> {
    pub(super) async fn start(
        cluster: &'a Cluster,
        agent: &'a Agent,
        load: Load,
    ) -> Result<Self, Failure> {
        kubernetes::apply(&cluster.testbed.client, &cluster.namespace, MANIFEST).await?;
        let (token, _) = until("the user has a token", SOON, async || {
            Ok(cluster.of::<Secret>().get(SECRET).await?.data.unwrap_or_default().remove("token"))
        })
        .await?;
        let (token, root_token) = (String::from_utf8(token.0)?, cluster.root_token().await?);
        Self { cluster, agent, load, token, root_token }.start_clients().await
    }

    /// Starts the stopped clients again with their first token, at the URLs of this cluster.
    pub(super) async fn move_to(self, cluster: &'a Cluster) -> Result<Self, Failure> {
        Self { cluster, ..self }.start_clients().await
    }

    async fn start_clients(self) -> Result<Self, Failure> {
        let (url, Load { rate, sessions }) = (self.cluster.url(), self.load);
        self.agent.load_as(&self.token, &url, rate).await?;
        self.agent.start_sessions_of(sessions, url, Some(&self.token)).await?;
        Ok(self)
    }

    pub(super) async fn expect_tls_required(&self) -> Result<(), Failure> {
        self.cluster.expect_tls_required(self.agent, &self.token).await
    }

    /// Checks that all pods have this image, that the token keeps its limits, that the schema holds, and that the
    /// `ConfigMap` follows a write.
    pub(super) async fn check(&self, stage: &str, image: &str) -> Result<(), Failure> {
        expect_image(&self.cluster.pods().await?, image)
            .map_err(|failure| Failure::new(format!("{stage}: {failure}")))?;
        self.check_schema(stage).await?;
        let refused = self.put(&self.cluster.url(), "other", "1").await?;
        expect(refused.status == 403, || format!("{stage}: outside of its scopes: {refused:?}"))?;
        let written =
            self.put(&self.cluster.url(), "settings/stage", &format!("{stage:?}")).await?;
        expect(matches!(written.status, 200..300), || {
            format!("{stage}: a write gets {written:?}")
        })?;
        self.wait_for_config_map(stage).await?;
        let ready = [
            "wait",
            "--for=condition=Ready",
            "kvsuser/shop",
            "kvsconfigmap/settings",
            "kvsconfigmap/flags",
        ];
        let Cluster { testbed, namespace, .. } = self.cluster;
        testbed.kubectl(&[&["-n", namespace], &ready[..]].concat()).await.map(drop)
    }

    /// The key that follows a `ConfigMap`, with the id of its version.
    pub(super) async fn flags(&self) -> Result<String, Failure> {
        let answer = self
            .agent
            .ask(
                "GET",
                &format!("{}/kv/flags/beta", self.cluster.url()),
                None,
                Some(&self.root_token),
            )
            .await?;
        expect(answer.status == 200, || format!("the flag is {answer:?}")).map(|()| answer.body)
    }

    /// Changes that `ConfigMap`, and waits until all nodes have confirmed it as a deployment.
    pub(super) async fn deploy_flags(&self) -> Result<(), Failure> {
        let Cluster { testbed, namespace, .. } = self.cluster;
        testbed
            .kubectl(&[
                "-n",
                namespace,
                "patch",
                "configmap/flags",
                "-p",
                r#"{"data":{"beta":"off"}}"#,
            ])
            .await?;
        testbed
            .kubectl(&["-n", namespace, "wait", "--for=condition=Delivered", "kvsconfigmap/flags"])
            .await
            .map(drop)
    }

    pub(super) async fn wait_for_config_map(&self, stage: &str) -> Result<(), Failure> {
        let follows = async || {
            let data =
                self.cluster.of::<ConfigMap>().get("settings").await?.data.unwrap_or_default();
            expect(data.values().eq([stage]), || format!("it has {data:?}")).map(Some)
        };
        let what = format!("{stage}: the ConfigMap in {} follows", self.cluster.namespace);
        until(&what, SOON, follows).await.map(drop)
    }

    /// Waits until the user's first token reads this value on a node.
    pub(super) async fn wait_for_value(
        &self,
        node: &str,
        key: &str,
        value: &str,
    ) -> Result<(), Failure> {
        let url = format!("{node}/kv/{key}?raw");
        let has_value = async || {
            let answer = self.agent.ask("GET", &url, None, Some(&self.token)).await?;
            expect(answer.body.trim() == value, || format!("{answer:?}")).map(Some)
        };
        until(&format!("{url} returns {value}"), WITHIN, has_value).await.map(drop)
    }

    async fn check_schema(&self, stage: &str) -> Result<(), Failure> {
        until(&format!("{stage}: every node enforces the schema"), SOON, async || {
            for node in self.cluster.addresses().await? {
                let answer = self.put(&node, "settings/stage", "1").await?;
                expect(answer.body.contains("violates"), || format!("{answer:?}"))?;
            }
            Ok(Some(()))
        })
        .await
        .map(drop)
    }

    /// Stops all clients, and describes what they did. Fails if a request failed or a watcher missed a change.
    pub(super) async fn stop(&self) -> Result<String, Failure> {
        let sessions = self.agent.stop_sessions().await?;
        expect(sessions.events > 0, || "the watchers got no changes".into())?;
        let load = self.agent.stop_without_failures().await?;
        Ok(format!(
            "none of {} writes and {} reads failed, and watchers got {} changes and missed none",
            load.written + sessions.written,
            load.read + sessions.read,
            sessions.events,
        ))
    }

    /// Checks that each of these nodes has all acknowledged writes of the load.
    pub(super) async fn find_writes(&self, nodes: &[String]) -> Result<Checked, Failure> {
        self.agent.find_as(&self.token, nodes, SOON).await
    }

    pub(super) async fn set_schema(&self) -> Result<(), Failure> {
        let url = format!("{}/kv/settings/_schema", self.cluster.url());
        let answer = self.agent.ask("PUT", &url, Some(SCHEMA), Some(&self.root_token)).await?;
        expect(answer.status < 300, || format!("the schema is refused: {answer:?}"))
    }

    async fn put(&self, node: &str, key: &str, value: &str) -> Result<Answer, Failure> {
        self.agent.ask("PUT", &format!("{node}/kv/{key}"), Some(value), Some(&self.token)).await
    }
}
