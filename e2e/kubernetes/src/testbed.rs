//! Environment of the scenarios: API server, operator, images, and an agent in each namespace.

mod agent;
mod authority;
mod bucket;
mod cluster;
mod gather;
mod program;

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config, Error};
use serde_json::json;

pub(crate) use self::agent::Agent;
pub(crate) use self::authority::Authority;
pub(crate) use self::bucket::Bucket;
pub(crate) use self::cluster::Cluster;
pub(crate) use self::program::{Delivery, Program};

use crate::audit::Audit;
use crate::failure::{Failure, expect};
use crate::wait::until;
use crate::{Run, kubernetes, machine, say};

/// Namespace of the operator.
pub(crate) const OPERATOR_NAMESPACE: &str = "kvs-system";
/// Name of its Deployment and its lease, and prefix of its pods.
pub(crate) const OPERATOR: &str = "kvs-operator";
/// The manifest that installs it.
const INSTALL: &str = include_str!("../../../install.yaml");
/// CRDs of the Prometheus operator, which is not installed.
const MONITORING: &str = include_str!("../fixtures/monitoring.yaml");
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Exit code after SIGKILL.
const KILLED: i32 = 137;
/// Time until the kubelet restarts a container that ended for the first time.
const STARTED_AGAIN: Duration = Duration::from_secs(30);

/// Status of the first container.
fn first_container(pod: &Pod) -> Option<ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first().cloned()
}

/// Environment of the scenarios.
#[derive(Clone)]
pub(crate) struct Testbed {
    pub(crate) client: Client,
    /// `None`: that of the environment.
    kubeconfig: Option<PathBuf>,
    registry: String,
    tag: String,
    audit: Option<PathBuf>,
    machines: Option<PathBuf>,
    s3: Option<String>,
    versions: Option<PathBuf>,
    released_charts: Option<String>,
    archives: Vec<PathBuf>,
    out: PathBuf,
    gate: bool,
}

impl Testbed {
    /// Connects to the cluster of KUBECONFIG.
    pub(crate) async fn new(run: &Run) -> Result<Self, Failure> {
        let client = Client::try_default().await?;
        Ok(Self {
            client,
            kubeconfig: None,
            registry: run.registry.clone(),
            tag: run.tag.clone(),
            audit: run.audit.clone(),
            machines: run.machines.clone(),
            s3: run.s3.clone(),
            versions: run.versions.clone(),
            released_charts: run.released_charts.clone(),
            archives: run.archives.clone(),
            out: run.out.clone(),
            gate: run.selection.gate,
        })
    }

    /// Name of one of our images.
    pub(crate) fn image(&self, name: &str) -> String {
        format!("{}{name}:{}", self.registry, self.tag)
    }

    /// The node's image under another tag, which pods treat as another image.
    pub(crate) fn next_image(&self) -> String {
        format!("{}kvs:next", self.registry)
    }

    /// Name of an image of the last release.
    pub(crate) fn released_image(&self, name: &str) -> String {
        format!("{}{name}:released", self.registry)
    }

    /// Folder with the charts of the last release.
    pub(crate) fn released_charts(&self) -> Option<&str> {
        self.released_charts.as_deref()
    }

    /// Creates an empty folder on this machine.
    pub(crate) fn folder(&self, name: &str) -> Result<PathBuf, Failure> {
        let folder = self.out.join("work").join(name);
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        std::fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    /// Image of an S3 server
    pub(crate) fn s3(&self) -> Option<&str> {
        self.s3.as_deref()
    }

    /// Command that starts API servers of other releases.
    pub(crate) fn versions(&self) -> Option<&Path> {
        self.versions.as_deref()
    }

    /// The same environment with another API server, without access to machines.
    pub(crate) async fn elsewhere(&self, kubeconfig: &Path) -> Result<Self, Failure> {
        let file = Kubeconfig::read_from(kubeconfig)?;
        let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await?;
        let (client, kubeconfig) = (Client::try_from(config)?, Some(kubeconfig.to_owned()));
        Ok(Self {
            client,
            kubeconfig,
            audit: None,
            machines: None,
            s3: None,
            versions: None,
            ..self.clone()
        })
    }

    /// Runs `kubectl` for this API server.
    pub(crate) async fn kubectl(&self, arguments: &[&str]) -> Result<String, Failure> {
        let variable =
            self.kubeconfig.as_ref().map(|path| format!("KUBECONFIG={}", path.display()));
        machine::run(
            Path::new("env"),
            &[variable.as_deref().as_slice(), &["kubectl"], arguments].concat(),
        )
        .await
    }

    /// Installs the operator and waits for a leader.
    pub(crate) async fn install(&self) -> Result<(), Failure> {
        self.define_monitors().await?;
        let took = self.apply_operator().await?;
        self.scale_operator(2).await?;
        let (leader, waited) = self.leader(Duration::from_secs(90)).await?;
        say(&format!("operator installed in {took:.1?}, {leader} leads after {waited:.1?}"));
        Ok(())
    }

    /// Installs the CRDs of the Prometheus operator unless they exist: existing ones are more complete. The
    /// operator checks for them when it starts to lead, and then every two minutes.
    async fn define_monitors(&self) -> Result<(), Failure> {
        for object in kubernetes::objects(MONITORING)? {
            let (api, name) = kubernetes::place(&self.client, "", &object);
            if api.get_opt(&name).await?.is_none() {
                kubernetes::apply_object(&self.client, "", &object).await?;
            }
        }
        until("the kinds of Prometheus' operator are known", Duration::from_secs(30), async || {
            let known = self.client.list_api_group_resources("monitoring.coreos.com/v1").await?;
            let is_known = |kind: &str| known.resources.iter().any(|one| one.kind == kind);
            Ok((is_known("ServiceMonitor") && is_known("PrometheusRule")).then_some(()))
        })
        .await?;
        Ok(())
    }

    /// Applies the operator's manifest without waiting.
    pub(crate) async fn apply_operator(&self) -> Result<Duration, Failure> {
        let manifest = INSTALL
            .replace(&format!("kvs-operator:{VERSION}"), &self.image("kvs-operator"))
            .replace(&format!(" kvs:{VERSION}"), &format!(" {}", self.image("kvs")));
        let ((), took) = until("the operator is installed", Duration::from_mins(1), async || {
            kubernetes::apply(&self.client, OPERATOR_NAMESPACE, &manifest).await.map(Some)
        })
        .await?;
        Ok(took)
    }

    /// Scales the operator, and waits until the pods are ready or gone.
    pub(crate) async fn scale_operator(&self, replicas: i32) -> Result<Duration, Failure> {
        let all: Api<Deployment> = Api::namespaced(self.client.clone(), OPERATOR_NAMESPACE);
        let patch = Patch::Merge(json!({ "spec": { "replicas": replicas } }));
        all.patch(OPERATOR, &PatchParams::default(), &patch).await?;
        let ((), took) = until("the operator is scaled", Duration::from_mins(1), async || {
            let status = all.get(OPERATOR).await?.status.unwrap_or_default();
            let (all, ready) = (status.replicas.unwrap_or(0), status.ready_replicas.unwrap_or(0));
            Ok((all == replicas && ready == replicas).then_some(()))
        })
        .await?;
        Ok(took)
    }

    /// Waits for a leader.
    pub(crate) async fn leader(&self, within: Duration) -> Result<(String, Duration), Failure> {
        until("an operator leads", within, async || Ok(self.holder().await?)).await
    }

    /// Kills the leader, if possible by SIGKILL, so that its lease must expire. Its pod is deleted, or it would lead
    /// again. It is stopped before: a process that can act on the SIGTERM that comes first, or is started again by then,
    /// releases the lease. Returns the time until another one leads.
    pub(crate) async fn kill_leader(&self) -> Result<Duration, Failure> {
        if self.has_machines() {
            let (leader, _) = self.leader(Duration::from_secs(30)).await?;
            self.signal("STOP", &leader).await?;
        }
        self.stop_leader(Some(0)).await
    }

    /// Kills the leader by SIGKILL, and waits until its container is restarted: the pod still holds the
    /// lease, so that it leads again at once.
    pub(crate) async fn crash_leader(&self) -> Result<(), Failure> {
        let (leader, _) = self.leader(Duration::from_secs(30)).await?;
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), OPERATOR_NAMESPACE);
        let before = first_container(&pods.get(&leader).await?).map_or(0, |one| one.restart_count);
        self.signal("KILL", &leader).await?;
        let (ended, _) = until("the operator is started again", STARTED_AGAIN, async || {
            let now = first_container(&pods.get(&leader).await?).filter(|one| {
                let runs = one.state.as_ref().is_some_and(|state| state.running.is_some());
                runs && one.restart_count > before
            });
            Ok(now.map(|one| one.last_state.and_then(|last| last.terminated)))
        })
        .await?;
        let code = ended.map(|ended| ended.exit_code);
        expect(code == Some(KILLED), || {
            format!("{leader} exited with {code:?}, although it was killed")
        })
    }

    /// Describes what [`Testbed::kill_leader`] does.
    pub(crate) const fn describe_kill(&self) -> &'static str {
        if self.has_machines() { "killed by SIGKILL" } else { "deleted without grace" }
    }

    /// Deletes the leader's pod with this grace period; returns the time until another one leads.
    pub(crate) async fn stop_leader(&self, grace: Option<u32>) -> Result<Duration, Failure> {
        let (leader, _) = self.leader(Duration::from_secs(30)).await?;
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), OPERATOR_NAMESPACE);
        let delete = DeleteParams { grace_period_seconds: grace, ..DeleteParams::default() };
        pods.delete(&leader, &delete).await?;
        let (_, took) = until("another operator leads", Duration::from_mins(1), async || {
            Ok(self.holder().await?.filter(|holder| *holder != leader))
        })
        .await?;
        Ok(took)
    }

    /// Holder of the operator's lease.
    pub(crate) async fn holder(&self) -> Result<Option<String>, Error> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), OPERATOR_NAMESPACE);
        let lease = leases.get_opt(OPERATOR).await?;
        Ok(lease.and_then(|lease| lease.spec?.holder_identity).filter(|holder| !holder.is_empty()))
    }

    /// The audit log from now on.
    pub(crate) fn audit(&self) -> Result<Audit, Failure> {
        Audit::from_now(self.audit_path()?)
    }

    /// Path of the audit log.
    pub(crate) fn audit_path(&self) -> Result<&Path, Failure> {
        let missing = || Failure::new("this cluster's audit log cannot be read from here");
        self.audit.as_deref().ok_or_else(missing)
    }

    /// Whether this is a run of the gate, which should be short.
    pub(crate) const fn is_gate(&self) -> bool {
        self.gate
    }

    /// Whether the API server's audit log can be read.
    pub(crate) const fn has_audit(&self) -> bool {
        self.audit.is_some()
    }

    /// Whether the machines of the cluster can be reached.
    pub(crate) const fn has_machines(&self) -> bool {
        self.machines.is_some()
    }

    /// Sends a signal to the processes of a pod.
    pub(crate) async fn signal(&self, signal: &str, pod: &str) -> Result<(), Failure> {
        machine::run(self.script()?, &["signal", signal, pod]).await.map(drop)
    }

    /// Enlarges a disk of the class `small`, as its driver would.
    pub(crate) async fn enlarge(&self, volume: &str, size: &str) -> Result<(), Failure> {
        machine::run(self.script()?, &["enlarge", volume, size]).await.map(drop)
    }

    /// Erases a disk that is not in use.
    pub(crate) async fn wipe(&self, volume: &str) -> Result<(), Failure> {
        machine::run(self.script()?, &["wipe", volume]).await.map(drop)
    }

    /// Copies a disk to another one; neither may be in use.
    pub(crate) async fn copy_disk(&self, from: &str, to: &str) -> Result<(), Failure> {
        machine::run(self.script()?, &["copy", from, to]).await.map(drop)
    }

    /// Runs `scenario` while there is a second Kubernetes with one machine, an operator and this namespace.
    /// `variable` selects it for `e2e/cluster`.
    pub(crate) async fn with_second<T>(
        &self,
        variable: &str,
        namespace: &str,
        scenario: impl AsyncFnOnce(&Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let script = self.script()?.display().to_string();
        let run = async |arguments: &[&str]| {
            machine::run(Path::new("env"), &[&[variable, &script], arguments].concat()).await
        };
        let done = Box::pin(async {
            let mut second = self.elsewhere(Path::new(run(&["up", "1"]).await?.trim())).await?;
            second.out.push("second");
            for archive in self.archives()? {
                run(&["load", &archive]).await?;
            }
            second.apply_operator().await?;
            kubernetes::create_namespace(&second.client, namespace).await?;
            let done = scenario(&second).await;
            if done.is_err() {
                second.save_evidence(namespace).await;
            }
            done
        })
        .await;
        run(&["down"]).await?;
        done
    }

    /// Paths of all image archives.
    pub(crate) fn archives(&self) -> Result<Vec<String>, Failure> {
        expect(!self.archives.is_empty(), || "no image archives are available".into())?;
        Ok(self.archives.iter().map(|one| one.display().to_string()).collect())
    }

    /// Path of `e2e/cluster/cluster`.
    pub(crate) fn script(&self) -> Result<&Path, Failure> {
        let missing = || Failure::new("the machines of this cluster cannot be reached");
        self.machines.as_deref().ok_or_else(missing)
    }

    /// Runs a command in the network namespace of a machine.
    pub(crate) async fn on_machine(
        &self,
        number: &str,
        command: &[&str],
    ) -> Result<String, Failure> {
        machine::run(self.script()?, &[&["nsenter", number], command].concat()).await
    }

    /// Issuer of the API server's tokens.
    pub(crate) async fn issuer(&self) -> Result<String, Failure> {
        let request = http::Request::get("/.well-known/openid-configuration").body(Vec::new())?;
        let configuration: serde_json::Value = self.client.request(request).await?;
        let missing = || Failure::new("the API server reports no issuer");
        configuration["issuer"].as_str().map(str::to_owned).ok_or_else(missing)
    }

    /// The API server's version.
    pub(crate) async fn version(&self) -> Result<String, Failure> {
        Ok(self.client.apiserver_version().await?.git_version)
    }
}
