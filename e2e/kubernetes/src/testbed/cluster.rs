//! A `KvsCluster` in a scenario.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams};
use kube::{Error, ResourceExt as _};
use kvs_operator_core::crd::KvsCluster;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Agent, Testbed};
use crate::failure::{Failure, expect};
use crate::kubernetes::{self, Scheme};
use crate::wait::until;

/// One `KvsCluster`.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) testbed: Testbed,
    pub(crate) namespace: String,
    pub(crate) name: String,
    scheme: Scheme,
}

impl Cluster {
    /// A cluster, which need not exist yet.
    pub(crate) fn new(testbed: &Testbed, namespace: &str, name: &str) -> Self {
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        Self { testbed: testbed.clone(), namespace, name, scheme: Scheme::Tls }
    }

    /// The same cluster, with URLs for plain HTTP.
    pub(crate) fn over_plain_http(&self) -> Self {
        Self { scheme: Scheme::PlainHttp, ..self.clone() }
    }

    /// Starts an agent, creates the cluster `db` with three nodes, and waits until it has settled.
    pub(crate) async fn start_with_agent(
        testbed: &Testbed,
        namespace: &str,
        within: Duration,
    ) -> Result<(Self, Agent), Failure> {
        let agent = Agent::start(testbed, namespace).await?;
        let cluster = Self::new(testbed, namespace, "db");
        cluster.make(json!({})).await?;
        cluster.wait_until_settled(3, within).await?;
        Ok((cluster, agent))
    }

    /// Creates the cluster, with small nodes and without authentication unless the spec says otherwise.
    pub(crate) async fn make(&self, spec: Value) -> Result<(), Failure> {
        let mut object = json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": self.name },
            "spec": { "config": { "auth_enabled": false } },
        });
        merge(&mut object["spec"], small());
        merge(&mut object["spec"], spec);
        Ok(kubernetes::apply_object(&self.testbed.client, &self.namespace, &object).await?)
    }

    /// Creates the cluster of an example with small nodes, and these changes.
    pub(crate) async fn create_from(&self, example: &str, place: Value) -> Result<(), Failure> {
        let mut objects = kubernetes::objects(example)?.into_iter();
        let ours = |one: &Value| {
            one["kind"] == "KvsCluster" && one["metadata"]["name"] == json!(self.name)
        };
        let object = objects.find(ours);
        let mut object = object.ok_or_else(|| Failure::new("the example has no such cluster"))?;
        merge(&mut object["spec"], small());
        merge(&mut object["spec"], place);
        Ok(kubernetes::apply_object(&self.testbed.client, &self.namespace, &object).await?)
    }

    fn api(&self) -> Api<KvsCluster> {
        Api::namespaced(self.testbed.client.clone(), &self.namespace)
    }

    /// The current object.
    pub(crate) async fn get(&self) -> Result<KvsCluster, Error> {
        self.api().get(&self.name).await
    }

    /// Patches the object.
    pub(crate) async fn change(&self, change: Value) -> Result<(), Failure> {
        let patch = Patch::Merge(change);
        self.api().patch(&self.name, &PatchParams::default(), &patch).await?;
        Ok(())
    }

    /// Patches the spec.
    pub(crate) async fn change_spec(&self, spec: Value) -> Result<(), Failure> {
        self.change(json!({ "spec": spec })).await
    }

    /// Before the operator gives pods another certificate or ends plain HTTP, it waits minutes for kubelets to update the
    /// Secrets of clients. This makes it skip that wait while `doing` runs, since scenarios hurry the kubelets along.
    pub(crate) async fn without_delay_for_clients<T>(
        &self,
        doing: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let (maps, name) = (self.of::<ConfigMap>(), format!("{}-connection", self.name));
        let patch =
            Patch::Merge(json!({ "metadata": { "annotations": { "kvs.kalzu.dev/since": "0" } } }));
        let backdating = async {
            loop {
                maps.patch(&name, &PatchParams::default(), &patch).await?;
                sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            fault = backdating => fault,
            done = doing => done,
        }
    }

    /// Deletes the object.
    pub(crate) async fn delete(&self) -> Result<(), Failure> {
        self.delete_with(&DeleteParams::default()).await
    }

    /// Deletes the object with these parameters.
    pub(crate) async fn delete_with(&self, how: &DeleteParams) -> Result<(), Failure> {
        self.api().delete(&self.name, how).await?;
        Ok(())
    }

    /// Its pods, sorted by name.
    pub(crate) async fn pods(&self) -> Result<Vec<Pod>, Error> {
        kubernetes::pods(&self.testbed.client, &self.namespace, &self.name).await
    }

    /// Objects of a kind in its namespace.
    pub(crate) fn of<K>(&self) -> Api<K>
    where
        K: kube::Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>,
    {
        Api::namespaced(self.testbed.client.clone(), &self.namespace)
    }

    /// Label selector of all its objects.
    pub(crate) fn label(&self) -> String {
        format!("app.kubernetes.io/instance={}", self.name)
    }

    /// Its claims.
    pub(crate) async fn claims(&self) -> Result<Vec<PersistentVolumeClaim>, Error> {
        Ok(self.of().list(&ListParams::default().labels(&self.label())).await?.items)
    }

    /// The URL of its Service.
    pub(crate) fn url(&self) -> String {
        self.scheme.service(&self.namespace, &self.name)
    }

    /// URLs of its nodes.
    pub(crate) async fn addresses(&self) -> Result<Vec<String>, Error> {
        Ok(self.scheme.addresses(&self.pods().await?))
    }

    /// Erases the status, as a restore from a backup does, if the object has this version.
    pub(crate) async fn erase_status(&self, version: &str) -> Result<(), Failure> {
        let of = json!({ "resourceVersion": version });
        let patch = Patch::Merge(json!({ "metadata": of, "status": null }));
        self.api().patch_status(&self.name, &PatchParams::default(), &patch).await?;
        Ok(())
    }

    /// Runs `kvs` in the first pod.
    pub(crate) async fn kvs(&self, arguments: &[&str]) -> Result<String, Failure> {
        self.kvs_in(&format!("{}-0", self.name), arguments).await
    }

    /// Runs `kvs` in a pod.
    pub(crate) async fn kvs_in(&self, pod: &str, arguments: &[&str]) -> Result<String, Failure> {
        let exec = ["-n", &self.namespace, "exec", pod, "-c", "kvs", "--", "kvs"];
        let local = ["--local", "/etc/kvs/config/config.yaml"];
        self.testbed.kubectl(&[&exec[..], arguments, &local].concat()).await
    }

    /// Runs `kubectl kvs` in its namespace.
    pub(crate) async fn plugin(&self, arguments: &[&str]) -> Result<String, Failure> {
        let place = ["kvs", "-n", &self.namespace];
        self.testbed.kubectl(&[&place[..], arguments].concat()).await
    }

    /// Creates a token with all permissions.
    pub(crate) async fn root_token(&self) -> Result<String, Failure> {
        Ok(self.kvs(&["token", "create", "--root"]).await?.trim().to_owned())
    }

    /// Names of the backups on the disk of a node.
    pub(crate) async fn backups_of(&self, pod: &str) -> Result<Vec<String>, Failure> {
        let output = self.kvs_in(pod, &["backup", "list", "--json"]).await?;
        let name = |line: &str| Ok(serde_json::from_str::<Value>(line)?["name"].clone());
        let names: Vec<Value> = output.lines().map(name).collect::<Result<_, Failure>>()?;
        Ok(names.iter().filter_map(|name| name.as_str().map(str::to_owned)).collect())
    }

    /// The uids of its pods.
    pub(crate) async fn uids(&self) -> Result<Vec<String>, Failure> {
        Ok(self.pods().await?.into_iter().filter_map(|pod| pod.metadata.uid).collect())
    }

    /// Deletes a pod.
    pub(crate) async fn delete_pod(&self, pod: &Pod) -> Result<(), Failure> {
        self.of::<Pod>().delete(&pod.name_any(), &DeleteParams::default()).await?;
        Ok(())
    }

    /// Waits until the cluster is settled with this number of nodes that serve and are in sync, or none.
    pub(crate) async fn wait_until_settled(
        &self,
        replicas: i32,
        within: Duration,
    ) -> Result<Duration, Failure> {
        let what = format!("{} is settled with {replicas}", self.name);
        let ((), took) = until(&what, within, async || {
            let cluster = self.get().await?;
            let status = cluster.status.unwrap_or_default();
            let pods = self.pods().await?;
            let ready = pods.iter().filter(|pod| kubernetes::is_ready(pod)).count();
            let holds = |kind: &str, wanted: &str| {
                let mut all = status.conditions.iter();
                all.any(|one| one.type_ == kind && one.status == wanted)
            };
            let settled = status.observed_generation == cluster.metadata.generation
                && (status.replicas, status.ready_replicas) == (replicas, replicas)
                && i32::try_from(ready) == Ok(replicas)
                && pods.len() == ready
                && (replicas == 0 || holds("Converged", "True"))
                && holds("Progressing", "False");
            if settled {
                return Ok(Some(()));
            }
            let message = status.message.unwrap_or_default();
            Err(Failure::new(format!("{} of {replicas} ready; {message}", status.ready_replicas)))
        })
        .await?;
        Ok(took)
    }

    /// Waits until every serving node is in sync with all others as of a time after `since`. The condition
    /// alone may refer to an earlier sync.
    pub(crate) async fn wait_until_synced(
        &self,
        since: Instant,
        agent: &Agent,
        token: Option<&str>,
        within: Duration,
    ) -> Result<(), Failure> {
        until("every node is in sync with all others", within, async || {
            let all = self.addresses().await?;
            for node in &all {
                let passed = since.elapsed();
                let response = agent.ask("GET", &format!("{node}/cluster"), None, token).await?;
                let response = serde_json::from_str(&response.body)?;
                expect_synced(&response, all.len().saturating_sub(1), passed)?;
            }
            Ok(Some(()))
        })
        .await
        .map(drop)
    }

    /// Checks that no node serves a request with this token over plain HTTP.
    pub(crate) async fn expect_tls_required(
        &self,
        agent: &Agent,
        token: &str,
    ) -> Result<(), Failure> {
        let plain = self.over_plain_http();
        for node in plain.addresses().await?.into_iter().chain([plain.url()]) {
            let answer = agent.ask("GET", &format!("{node}/api/whoami"), None, Some(token)).await?;
            expect(answer.status >= 400 && answer.body.contains("tls-required"), || {
                format!("a token over plain HTTP gets {answer:?} from {node}")
            })?;
        }
        Ok(())
    }

    /// Waits for a condition; returns its reason and message.
    pub(crate) async fn wait_for_condition(
        &self,
        kind: &str,
        status: &str,
        text: &str,
        within: Duration,
    ) -> Result<(String, Duration), Failure> {
        let what = format!("{} reports {kind}={status} with {text:?}", self.name);
        until(&what, within, async || {
            let all = self.get().await?.status.unwrap_or_default().conditions;
            let found = all.into_iter().find(|one| one.type_ == kind);
            let Some(found) = found else { return Ok(None) };
            let found_text = format!("{}: {}", found.reason, found.message);
            if found.status == status && found_text.contains(text) {
                return Ok(Some(found_text));
            }
            Err(Failure::new(format!("{}={}, {found_text}", found.type_, found.status)))
        })
        .await
    }
}

/// Checks that a node serves and has synced within this time with this number of members.
fn expect_synced(status: &Value, others: usize, within: Duration) -> Result<(), Failure> {
    let peers = status["peers"].as_array().map_or_default(Vec::as_slice);
    let members: Vec<_> = peers.iter().filter(|peer| peer["standing"] == "joined").collect();
    let lately = |peer: &&Value| {
        let age = peer["agreed_age"].as_u64().map(Duration::from_millis);
        age.is_some_and(|age| age < within)
    };
    let all = members.len() == others && members.iter().all(lately);
    expect(status["life"] == "serving" && all, || format!("its status is {status}"))
}

/// Settings of small nodes.
fn small() -> Value {
    json!({
        "storage": { "size": "1Gi" },
        "config": { "digest_leaves": 65_536, "block_cache": "16MiB", "write_buffer": "16MiB" },
    })
}

/// Merges objects recursively; other values replace the old ones, and null removes them.
fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, value) in from {
                if value.is_null() {
                    into.remove(&name);
                } else {
                    merge(into.entry(name).or_insert_with(|| json!({})), value);
                }
            }
        }
        (into, from) => *into = from,
    }
}
