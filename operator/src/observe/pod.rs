//! Observes a pod.

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition, Volume};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, ListParams};
use kube::{Client, Error, ResourceExt as _};
use kvs_operator_core::connection::{Certificate, ClientPort};
use kvs_operator_core::names::{ALLOW_PLAIN_HTTP, CONTAINER, Names, RESTORE, TLS_VOLUME};
use kvs_operator_core::observed::{ObservedPod, ObservedRestorePod, Outcome, Readiness};
use kvs_types::UnixMillis;

use crate::context;

/// Conditions that change within this time of the start are still the initial ones.
const STARTUP_GRACE: u64 = 3_000;
/// How long scheduling usually takes at most, including the provisioning of a disk.
const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(20);
/// The first restarts may be due to a disk that is still attached to the previous pod.
const MAX_CRASHES: i32 = 2;
const MAX_LENGTH: usize = 400;
/// Waiting reasons of every normal start.
const NORMAL_WAITS: &[&str] = &["ContainerCreating", "PodInitializing"];

pub(super) fn observe(pod: &Pod, names: &Names) -> ObservedPod {
    ObservedPod {
        uid: pod.uid().unwrap_or_default(),
        resource_version: pod.resource_version().unwrap_or_default(),
        revision: pod.labels().get("controller-revision-hash").cloned().unwrap_or_default(),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        ready: readiness(pod),
        problem: problem(pod),
        scheduled: pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()),
        supports_live_config: mounts(pod, &names.live()),
        client_port: client_port(pod),
    }
}

/// The scheme of the probes would not tell, since service meshes rewrite them.
fn client_port(pod: &Pod) -> ClientPort {
    let volume = volumes(pod).iter().find(|volume| volume.name == TLS_VOLUME);
    let secret = volume.and_then(|volume| volume.secret.as_ref()?.secret_name.clone());
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut variables = containers.flat_map(|container| container.env.iter().flatten());
    let allowed = variables.find(|variable| variable.name == ALLOW_PLAIN_HTTP);
    // The templates of earlier operators lack the variable.
    let allows_plain = allowed.map_or(secret.is_none(), |it| it.value.as_deref() == Some("true"));
    ClientPort { certificate: secret.map_or_default(Certificate::Given), allows_plain }
}

fn volumes(pod: &Pod) -> &[Volume] {
    pod.spec.as_ref().and_then(|spec| spec.volumes.as_deref()).unwrap_or_default()
}

pub fn mounts(pod: &Pod, map: &str) -> bool {
    let mut config_maps = volumes(pod).iter().filter_map(|volume| volume.config_map.as_ref());
    config_maps.any(|mounted| mounted.name == map)
}

pub(super) fn mounts_secret(pod: &Pod, secret: &str) -> bool {
    let mut secrets = volumes(pod).iter().filter_map(|volume| volume.secret.as_ref());
    secrets.any(|mounted| mounted.secret_name.as_deref() == Some(secret))
}

pub(super) fn address(pod: &Pod) -> Option<IpAddr> {
    pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
}

fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a PodCondition> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == kind)
}

fn readiness(pod: &Pod) -> Readiness {
    let Some(ready) = condition(pod, "Ready") else { return Readiness::Never };
    let since = ready.last_transition_time.as_ref().map_or_default(millis);
    if ready.status == "True" {
        return Readiness::Since(since);
    }
    let start = pod.status.as_ref().and_then(|status| status.start_time.as_ref()).map(millis);
    match start {
        Some(start) if since.0 > start.0.saturating_add(STARTUP_GRACE) => Readiness::Lost(since),
        _ => Readiness::Never,
    }
}

fn millis(time: &Time) -> UnixMillis {
    UnixMillis(u64::try_from(time.0.as_millisecond()).unwrap_or_default())
}

/// Init containers first.
fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let status = pod.status.as_ref();
    let before = status.and_then(|status| status.init_container_statuses.as_deref());
    let others = status.and_then(|status| status.container_statuses.as_deref());
    before.unwrap_or_default().iter().chain(others.unwrap_or_default())
}

pub(super) fn node(pod: &Pod) -> Option<&ContainerStatus> {
    containers(pod).find(|container| container.name == CONTAINER)
}

/// Whether the node's container is still in its normal start.
pub(super) fn is_starting(pod: &Pod) -> bool {
    let waits = |node| waits_for(node).is_some_and(|reason| NORMAL_WAITS.contains(&reason));
    node(pod).is_none_or(waits)
}

fn waits_for(container: &ContainerStatus) -> Option<&str> {
    container.state.as_ref()?.waiting.as_ref()?.reason.as_deref()
}

/// Why a pod does not start: from the node, another container, the kubelet, or the scheduler.
fn problem(pod: &Pod) -> Option<String> {
    let other = |container: &ContainerStatus| {
        Some(format!("container {}: {}", container.name, of_container(container)?))
    };
    let mut others = containers(pod).filter(|container| container.name != CONTAINER);
    let own = node(pod).and_then(of_container);
    own.or_else(|| others.find_map(other)).or_else(|| unscheduled(pod))
}

fn of_container(container: &ContainerStatus) -> Option<String> {
    let last = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    let reason = waits_for(container);
    // Between two crashes a container runs for a moment.
    let crashes = (container.restart_count > MAX_CRASHES && !container.ready).then_some("Crashes");
    let reason = reason.filter(|reason| !NORMAL_WAITS.contains(reason)).or(crashes)?;
    if last.is_some_and(|last| last.reason.as_deref() == Some("OOMKilled")) {
        return Some(out_of_memory(container));
    }
    let message = last.and_then(|last| last.message.as_deref());
    let message = message.or_else(|| waiting.and_then(|waiting| waiting.message.as_deref()));
    let message: String = message.unwrap_or_default().trim().chars().take(MAX_LENGTH).collect();
    Some(if message.is_empty() { reason.to_owned() } else { format!("{reason}: {message}") })
}

/// The last lines of its log say nothing about it.
fn out_of_memory(container: &ContainerStatus) -> String {
    let limits = container.resources.as_ref().and_then(|resources| resources.limits.as_ref());
    let limit = limits.and_then(|limits| limits.get("memory"));
    let limit = limit.map_or_default(|limit| format!(" of {}", limit.0));
    let advice = match &*container.name {
        CONTAINER => {
            ": raise it in spec.resources, or in the namespace's LimitRange if it comes from there"
        }
        _ => "",
    };
    format!("OOMKilled: it needs more memory than its limit{limit}{advice}")
}

fn unscheduled(pod: &Pod) -> Option<String> {
    let scheduled = condition(pod, "PodScheduled").filter(|one| one.status == "False")?;
    let since = scheduled.last_transition_time.as_ref().map_or_default(millis);
    if context::now() < since.after(SCHEDULING_TIMEOUT) {
        return None;
    }
    let message = scheduled.message.as_deref().unwrap_or_default();
    Some(format!("{}: {message}", scheduled.reason.as_deref().unwrap_or("Unscheduled")))
}

pub(super) async fn find_restore_pod(
    client: &Client,
    names: &Names,
) -> Result<Option<ObservedRestorePod>, Error> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &names.namespace);
    let labels =
        format!("app.kubernetes.io/component=restore,app.kubernetes.io/instance={}", names.cluster);
    let found = pods.list(&ListParams::default().labels(&labels)).await?.items;
    Ok(found
        .iter()
        .find(|pod| pod.name_any() == names.restore_pod())
        .map(|pod| observe_restore_pod(pod, names)))
}

fn observe_restore_pod(pod: &Pod, names: &Names) -> ObservedRestorePod {
    let ObservedPod { uid, resource_version, terminating, problem, .. } = observe(pod, names);
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let state = node(pod).and_then(|container| container.state.as_ref());
    let ended = state.and_then(|state| state.terminated.as_ref());
    let outcome = match phase {
        Some("Succeeded") => Some(Outcome::Succeeded),
        Some("Failed") => Some(Outcome::Failed),
        // An injected container, and so the pod, may never end.
        _ => ended.filter(|ended| ended.exit_code == 0).map(|_ended| Outcome::Succeeded),
    };
    let claim = pod.annotations().get(RESTORE).cloned().unwrap_or_default();
    ObservedRestorePod { uid, resource_version, claim, terminating, outcome, problem }
}

#[cfg(test)]
mod tests {
    use std::slice;

    use serde_json::{Value, json};

    use super::*;

    fn container(name: &str, state: &Value, restarts: i32) -> Value {
        json!({
            "name": name, "image": "", "imageID": "", "ready": false, "restartCount": restarts, "state": state,
        })
    }

    /// The problem of a pod with these init containers and containers.
    fn problem_of(first: &[Value], others: &[Value]) -> Option<String> {
        let status = json!({ "initContainerStatuses": first, "containerStatuses": others });
        problem(&serde_json::from_value(json!({ "status": status })).unwrap())
    }

    #[test]
    fn the_port_for_clients_is_read_from_the_templates_of_all_operators() {
        let port = |env: Value, volumes: Value| {
            let spec = json!({ "containers": [{ "name": "kvs", "env": env }], "volumes": volumes });
            let found = client_port(&serde_json::from_value(json!({ "spec": spec })).unwrap());
            (found.certificate, found.allows_plain)
        };
        let allow = |value: &str| json!([{ "name": ALLOW_PLAIN_HTTP, "value": value }]);
        let web = || json!([{ "name": "tls", "secret": { "secretName": "web" } }]);
        assert_eq!(port(json!([]), json!([])), (Certificate::Own, true));
        assert_eq!(port(allow("false"), json!([])), (Certificate::Own, false));
        assert_eq!(port(json!([]), web()), (Certificate::Given("web".into()), false));
        assert_eq!(port(allow("true"), web()), (Certificate::Given("web".into()), true));
    }

    #[test]
    fn waiting_for_injected_containers_is_normal() {
        let (runs, initializes) =
            (json!({ "running": {} }), json!({ "waiting": { "reason": "PodInitializing" } }));
        let creates = json!({ "waiting": { "reason": "ContainerCreating" } });
        let waits = [container("kvs", &initializes, 0), container("proxy", &initializes, 0)];
        assert_eq!(problem_of(&[container("mesh-init", &runs, 0)], &waits), None);
        assert_eq!(problem_of(&[container("mesh-init", &initializes, 0)], &waits), None);
        assert_eq!(problem_of(&[], &[container("kvs", &creates, 0)]), None);
    }

    #[test]
    fn crashing_sidecar_is_reported_after_the_nodes_container() {
        let crashes =
            json!({ "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 40s" } });
        let (proxy, runs) = (container("proxy", &crashes, 4), json!({ "running": {} }));
        let named = "container proxy: CrashLoopBackOff: back-off 40s";
        let initializes = json!({ "waiting": { "reason": "PodInitializing" } });
        // As a native sidecar, and as a normal container.
        let native = problem_of(slice::from_ref(&proxy), &[container("kvs", &initializes, 0)]);
        assert_eq!(native.as_deref(), Some(named));
        let beside = problem_of(&[], &[proxy.clone(), container("kvs", &runs, 0)]);
        assert_eq!(beside.as_deref(), Some(named));
        let both = problem_of(&[proxy], &[container("kvs", &crashes, 4)]);
        assert_eq!(both.as_deref(), Some("CrashLoopBackOff: back-off 40s"));
    }

    #[test]
    fn container_killed_for_memory_is_reported_with_its_limit() {
        let waits =
            json!({ "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 40s" } });
        let mut killed = container("kvs", &waits, 3);
        killed["resources"] = json!({ "limits": { "memory": "24Mi" } });
        killed["lastState"] = json!({
            "terminated": { "exitCode": 137, "reason": "OOMKilled", "message": "INFO ready" },
        });
        let problem = problem_of(&[], &[killed]).unwrap();
        assert!(problem.contains("its limit of 24Mi: raise it in spec.resources"), "{problem}");
        assert!(!problem.contains("INFO"), "{problem}");
    }

    #[test]
    fn restore_succeeds_despite_a_running_sidecar() {
        let outcome = |code: i32| {
            let container = |name: &str, state| {
                json!({
                    "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state,
                })
            };
            let own = container("kvs", json!({ "terminated": { "exitCode": code } }));
            let status = json!({
                "phase": "Running", "containerStatuses": [own, container("proxy", json!({ "running": {} }))],
            });
            let pod = serde_json::from_value(json!({ "status": status })).unwrap();
            observe_restore_pod(&pod, &Names::new("db", "apps")).outcome
        };
        assert_eq!((outcome(0), outcome(1)), (Some(Outcome::Succeeded), None));
    }
}
