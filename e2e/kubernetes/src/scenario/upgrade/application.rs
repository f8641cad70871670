//! What uses the cluster during the upgrade: load, sessions and watchers with the token of a `KvsUser`, and a
//! `KvsConfigMap`. The last release creates both tokens that it uses.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::load::{Answer, Checked};
use crate::testbed::{Agent, Cluster};
use crate::wait::until;

const MANIFEST: &str = "
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata: {name: shop}
spec:
  cluster: db
  scopes: ['read:agent', 'write:agent', 'read:sessions', 'write:sessions', 'write:settings']
  token: {secretName: shop}
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata: {name: settings}
spec: {cluster: db, prefix: settings}
";
const SCHEMA: &str = r#"{"type": "string"}"#;
/// Writes per second, and as many reads. The clients with sessions add as much.
const LOAD: u32 = 100;
const SOON: Duration = Duration::from_secs(30);

pub(super) struct Application<'a> {
    cluster: &'a Cluster,
    agent: &'a Agent,
    url: String,
    token: String,
    root_token: String,
}

impl<'a> Application<'a> {
    pub(super) async fn start(cluster: &'a Cluster, agent: &'a Agent) -> Result<Self, Failure> {
        kubernetes::apply(&cluster.testbed.client, &cluster.namespace, MANIFEST).await?;
        let (token, _) = until("the user has a token", SOON, async || {
            Ok(cluster.of::<Secret>().get("shop").await?.data.unwrap_or_default().remove("token"))
        })
        .await?;
        let (token, root_token) = (String::from_utf8(token.0)?, cluster.root_token().await?);
        let url = format!("http://db.{}.svc:8080", cluster.namespace);
        agent.load_as(&token, &url, LOAD).await?;
        agent.start_sessions("db", Some(&token)).await?;
        Ok(Self { cluster, agent, url, token, root_token })
    }

    /// Checks that all pods have this image, that the token keeps its limits, that the schema holds, and that the
    /// `ConfigMap` follows a write.
    pub(super) async fn check(&self, stage: &str, image: &str) -> Result<(), Failure> {
        for pod in self.cluster.pods().await? {
            let containers = pod.spec.unwrap_or_default().containers;
            let has_image = containers.iter().any(|one| one.image.as_deref() == Some(image));
            expect(has_image, || format!("{stage}: a pod does not run {image}"))?;
        }
        self.check_schema(stage).await?;
        let refused = self.put(&self.url, "other", "1").await?;
        expect(refused.status == 403, || format!("{stage}: outside of its scopes: {refused:?}"))?;
        let written = self.put(&self.url, "settings/stage", &format!("{stage:?}")).await?;
        until(&format!("{stage}: the ConfigMap follows"), SOON, async || {
            let data =
                self.cluster.of::<ConfigMap>().get("settings").await?.data.unwrap_or_default();
            expect(data.values().eq([stage]), || format!("{data:?} after {written:?}")).map(Some)
        })
        .await?;
        let ready = ["wait", "--for=condition=Ready", "kvsuser/shop", "kvsconfigmap/settings"];
        let Cluster { testbed, namespace, .. } = self.cluster;
        testbed.kubectl(&[&["-n", namespace], &ready[..]].concat()).await.map(drop)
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

    /// Checks that every node has all acknowledged writes of the load.
    pub(super) async fn find_writes(&self) -> Result<Checked, Failure> {
        self.agent.find_as(&self.token, &self.cluster.addresses().await?, SOON).await
    }

    pub(super) async fn set_schema(&self) -> Result<(), Failure> {
        let url = format!("{}/kv/settings/_schema", self.url);
        let answer = self.agent.ask("PUT", &url, Some(SCHEMA), Some(&self.root_token)).await?;
        expect(answer.status < 300, || format!("the schema is refused: {answer:?}"))
    }

    async fn put(&self, node: &str, key: &str, value: &str) -> Result<Answer, Failure> {
        self.agent.ask("PUT", &format!("{node}/kv/{key}"), Some(value), Some(&self.token)).await
    }
}
