//! Client of the agent, through the API server's proxy.

use std::time::Duration;

use http::header::TRANSFER_ENCODING;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{Api, DeleteParams, ListParams};
use kube::{Client, ResourceExt};
use kvs_testing::sessions::Report as SessionReport;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Testbed;
use crate::failure::{Failure, expect};
use crate::kubernetes::{self, Scheme};
use crate::load::{
    Answer, Ask, BindOrder, Check, Checked, Order, Report, SessionOrder, Trusting, Uploads,
};
use crate::wait::until;

/// Default name of the agent's pod.
const NAME: &str = "agent";
const PORT: u16 = 8082;
/// Minimum share of the requested load. The last responses are not awaited, and two cores are at their limit
/// while pods start.
const SHARE: f64 = 0.95;
/// The usual number of clients with sessions.
const SESSIONS: u64 = 8;

/// An agent in a namespace. It trusts the CAs that `ConfigMap`s deliver there: those of its clusters, and of an
/// [`Authority`](super::Authority).
#[derive(Clone)]
pub(crate) struct Agent {
    client: Client,
    namespace: String,
    name: String,
}

impl Agent {
    /// Starts an agent and waits until it is ready.
    pub(crate) async fn start(testbed: &Testbed, namespace: &str) -> Result<Self, Failure> {
        Self::start_as(testbed, namespace, NAME, None).await
    }

    /// Starts another agent on this machine.
    pub(crate) async fn on_machine(
        testbed: &Testbed,
        namespace: &str,
        name: &'static str,
        machine: &str,
    ) -> Result<Self, Failure> {
        Self::start_as(testbed, namespace, name, Some(machine)).await
    }

    /// Starts another agent on any machine.
    pub(crate) async fn beside(
        testbed: &Testbed,
        namespace: &str,
        name: &'static str,
    ) -> Result<Self, Failure> {
        Self::start_as(testbed, namespace, name, None).await
    }

    /// A token of its ServiceAccount for this audience, valid as long as its pod exists.
    pub(crate) async fn bound_token(&self, audience: &str) -> Result<String, Failure> {
        let Self { namespace, name, .. } = self;
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        let bound = json!({
            "apiVersion": "v1", "kind": "Pod", "name": name, "uid": pods.get(name).await?.uid(),
        });
        let request = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": { "audiences": [audience], "expirationSeconds": 600, "boundObjectRef": bound },
        });
        let uri = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default/token");
        let request = http::Request::post(uri).body(serde_json::to_vec(&request)?)?;
        let made: Value = self.client.request(request).await?;
        let none = || Failure::new("the API server returned no token");
        made["status"]["token"].as_str().map(str::to_owned).ok_or_else(none)
    }

    /// Deletes its pod and waits until it is gone.
    pub(crate) async fn delete(&self) -> Result<(), Failure> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        pods.delete(&self.name, &DeleteParams::default()).await?;
        until("the agent is gone", Duration::from_mins(1), async || {
            Ok(pods.get_opt(&self.name).await?.is_none().then_some(()))
        })
        .await?;
        Ok(())
    }

    async fn start_as(
        testbed: &Testbed,
        namespace: &str,
        name: &'static str,
        machine: Option<&str>,
    ) -> Result<Self, Failure> {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": name },
            "spec": {
                "nodeName": machine,
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "terminationGracePeriodSeconds": 1,
                "securityContext": {
                    "runAsNonRoot": true, "runAsUser": 65_532, "runAsGroup": 65_532,
                    "fsGroup": 65_532,
                    "seccompProfile": { "type": "RuntimeDefault" },
                },
                "containers": [{
                    "name": NAME, "image": testbed.image("kvs-e2e"), "args": ["agent"],
                    "readinessProbe": { "httpGet": { "path": "/livez", "port": PORT }, "periodSeconds": 1 },
                    "securityContext": {
                        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                        "capabilities": { "drop": ["ALL"] },
                    },
                }],
            },
        });
        kubernetes::apply_object(&testbed.client, namespace, &pod).await?;
        Self::in_pod(testbed, namespace, &|pod| pod.name_any() == name).await
    }

    /// Waits for the agent in an existing pod.
    pub(crate) async fn in_pod(
        testbed: &Testbed,
        namespace: &str,
        is_it: &(dyn Fn(&Pod) -> bool + Sync),
    ) -> Result<Self, Failure> {
        let pods: Api<Pod> = Api::namespaced(testbed.client.clone(), namespace);
        let (name, _) = until("the agent is ready", Duration::from_mins(1), async || {
            let all = pods.list(&ListParams::default()).await?.items;
            let ready = all.iter().find(|pod| is_it(pod) && kubernetes::is_ready(pod));
            Ok(ready.map(ResourceExt::name_any))
        })
        .await?;
        let agent = Self { client: testbed.client.clone(), namespace: namespace.to_owned(), name };
        let live = agent.path("livez");
        until("the agent answers", Duration::from_secs(20), async || {
            let request = http::Request::get(&live).body(Vec::new())?;
            Ok(Some(agent.client.request_text(request).await?))
        })
        .await?;
        Ok(agent)
    }

    fn path(&self, path: &str) -> String {
        let Self { namespace, name, .. } = self;
        format!("/api/v1/namespaces/{namespace}/pods/{name}:{PORT}/proxy/{path}")
    }

    async fn order<T: DeserializeOwned>(
        &self,
        path: &str,
        order: &impl Serialize,
    ) -> Result<T, Failure> {
        let authorities = self.authorities().await?;
        self.post(path, serde_json::to_vec(&Trusting { authorities, order })?).await
    }

    async fn authorities(&self) -> Result<String, Failure> {
        let maps: Api<ConfigMap> = Api::namespaced(self.client.clone(), &self.namespace);
        let maps = maps.list(&ListParams::default()).await?.into_iter();
        Ok(maps.filter_map(|map| map.data?.remove("ca.crt")).collect::<Vec<_>>().join("\n"))
    }

    /// Sends an order that has no parameters, and therefore no body for the agent to await.
    async fn command<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.post(path, Vec::new()).await
    }

    /// The proxy reads a body of known length once more after it has forwarded it. If the response has begun by then,
    /// the proxy cuts it off (<https://go.dev/issue/40747>). A chunked body is finished before the agent can respond.
    async fn post<T: DeserializeOwned>(&self, path: &str, body: Vec<u8>) -> Result<T, Failure> {
        let request = http::Request::post(self.path(path)).header(TRANSFER_ENCODING, "chunked");
        Ok(self.client.request(request.body(body)?).await?)
    }

    /// Starts load on a cluster.
    pub(crate) async fn load(&self, cluster: &str, writes: u32, reads: u32) -> Result<(), Failure> {
        self.load_at(Scheme::Tls.service(&self.namespace, cluster), writes, reads).await
    }

    /// Starts load on this address. Keys begin with the agent's name.
    pub(crate) async fn load_at(
        &self,
        url: String,
        writes: u32,
        reads: u32,
    ) -> Result<(), Failure> {
        self.begin(Order { url, prefix: self.name.clone(), writes, reads, token: None }).await
    }

    /// Starts load on this address with a token.
    pub(crate) async fn load_as(&self, token: &str, url: &str, each: u32) -> Result<(), Failure> {
        let (url, prefix, token) = (url.to_owned(), self.name.clone(), Some(token.to_owned()));
        self.begin(Order { url, prefix, writes: each, reads: each, token }).await
    }

    async fn begin(&self, order: Order) -> Result<(), Failure> {
        self.wait_until_reachable(&order.url).await?;
        self.order::<Value>("start", &order).await.map(drop)
    }

    /// A new Service refuses connections until kube-proxy has heard of its pods, which can be after they are ready.
    async fn wait_until_reachable(&self, url: &str) -> Result<(), Failure> {
        let responds = async || {
            let answer = self.ask("GET", &format!("{url}/livez"), None, None).await?;
            expect(answer.status != 0, || answer.body.clone()).map(Some)
        };
        until("the agent reaches the cluster", Duration::from_secs(30), responds).await.map(drop)
    }

    /// Starts clients with sessions, and watchers.
    pub(crate) async fn start_sessions(
        &self,
        cluster: &str,
        token: Option<&str>,
    ) -> Result<(), Failure> {
        self.start_sessions_of(SESSIONS, Scheme::Tls.service(&self.namespace, cluster), token).await
    }

    /// Does the same with this number of clients, at this address.
    pub(crate) async fn start_sessions_of(
        &self,
        clients: u64,
        url: String,
        token: Option<&str>,
    ) -> Result<(), Failure> {
        self.wait_until_reachable(&url).await?;
        let order = SessionOrder {
            url,
            agent: self.name.clone(),
            clients,
            token: token.map(str::to_owned),
        };
        self.order::<Value>("sessions/start", &order).await.map(drop)
    }

    /// Stops them, and fails unless all requests succeeded and nothing was missed.
    pub(crate) async fn stop_sessions(&self) -> Result<SessionReport, Failure> {
        let report: SessionReport = self.command("sessions/stop").await?;
        report.check().map_err(Failure::new)?;
        expect(report.failed == 0, || format!("failed requests: {}", report.failures.join("; ")))?;
        Ok(report)
    }

    pub(crate) async fn bind(&self, order: &BindOrder) -> Result<(), Failure> {
        self.order::<serde_json::Value>("binding/start", order).await.map(drop)
    }

    /// The states of the binding after its first one.
    pub(crate) async fn bound_states(&self) -> Result<Vec<serde_json::Value>, Failure> {
        self.command("binding/states").await
    }

    /// Number of acknowledged writes so far.
    pub(crate) async fn written(&self) -> Result<u64, Failure> {
        let request = http::Request::get(self.path("report")).body(Vec::new())?;
        Ok(self.client.request::<Report>(request).await?.written)
    }

    /// Stops the load and returns its report.
    pub(crate) async fn end(&self) -> Result<Report, Failure> {
        self.command("stop").await
    }

    /// Stops the load; fails if a request failed, or if there were fewer than requested, which would prove
    /// little.
    pub(crate) async fn stop_without_failures(&self) -> Result<Report, Failure> {
        let report = self.end().await?;
        expect(report.failed == 0 && report.written > 0, || {
            let all = report.written + report.read + report.failed;
            let failures = report.failures.join("; ");
            format!("{} of {all} requests failed: {failures}", report.failed)
        })?;
        let [writes, reads] = report.ordered;
        reached("writes", report.written, writes, report.seconds)?;
        reached("reads", report.read, reads, report.seconds)?;
        Ok(report)
    }

    /// Checks that each of these nodes has all acknowledged writes.
    pub(crate) async fn find(&self, at: &[String], within: Duration) -> Result<Checked, Failure> {
        self.look(Check { at: at.to_vec(), token: None }, within).await
    }

    /// The same with a token.
    pub(crate) async fn find_as(
        &self,
        token: &str,
        at: &[String],
        within: Duration,
    ) -> Result<Checked, Failure> {
        self.look(Check { at: at.to_vec(), token: Some(token.to_owned()) }, within).await
    }

    async fn look(&self, check: Check, within: Duration) -> Result<Checked, Failure> {
        let what = "every acknowledged write is on every node";
        let (found, _) = until(what, within, async || {
            let checked: Checked = self.order("check", &check).await?;
            expect(checked.wrong == 0, || {
                let examples = checked.examples.join("; ");
                format!("{} errors in {} keys: {examples}", checked.wrong, checked.keys)
            })?;
            Ok(Some(checked))
        })
        .await?;
        Ok(found)
    }

    /// Returns the status of each upload, and 0 for a broken connection.
    pub(crate) async fn upload(&self, uploads: &Uploads) -> Result<Vec<u16>, Failure> {
        self.wait_until_reachable(&uploads.url).await?;
        self.order("upload", uploads).await
    }

    /// Sends a request from within the cluster.
    pub(crate) async fn ask(
        &self,
        method: &str,
        url: &str,
        body: Option<&str>,
        token: Option<&str>,
    ) -> Result<Answer, Failure> {
        let (body, token) = (body.map(str::to_owned), token.map(str::to_owned));
        let (method, url) = (method.into(), url.into());
        self.order("ask", &Ask { method, url, body, token, token_file: None }).await
    }

    /// Sends a request with nothing but what the agent's pod has mounted: this file, and the `ca.crt` beside it.
    pub(crate) async fn ask_as(
        &self,
        token_file: &str,
        method: &str,
        url: &str,
        body: Option<&str>,
    ) -> Result<Answer, Failure> {
        let (method, url, body) = (method.into(), url.into(), body.map(str::to_owned));
        let token_file = Some(token_file.to_owned());
        self.order("ask", &Ask { method, url, body, token: None, token_file }).await
    }
}

/// Fails if there was less than [`SHARE`] of the requested load.
fn reached(what: &str, count: u64, ordered: u32, seconds: f64) -> Result<(), Failure> {
    let rate = f64::from(u32::try_from(count)?) / seconds;
    expect(rate >= SHARE * f64::from(ordered), || {
        format!("{rate:.0} {what} a second, not the requested {ordered}")
    })
}
