//! In a settled cluster the operator writes nothing, and reverts changes by others.

use std::time::Duration;

use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams, PropagationPolicy};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Outcome;
use crate::audit::{self, Request};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// How long the operator's requests are observed.
const OBSERVATION: Duration = Duration::from_mins(5);
const OBSERVATION_IN_GATE: Duration = Duration::from_mins(1);
/// Time until an object is restored.
const BACK: Duration = Duration::from_secs(5);
/// The operator's objects: version and kind.
const CHILDREN: &[(&str, &str)] = &[
    ("v1", "Service"),
    ("v1", "ConfigMap"),
    ("v1", "ServiceAccount"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("apps/v1", "StatefulSet"),
];
/// A label of all objects.
const LABEL: &str = "/metadata/labels/app.kubernetes.io~1managed-by";
/// Further edits: kind, path and value.
const EDITS: &[(&str, &str, &str)] = &[
    ("db", "/spec/selector/app.kubernetes.io~1instance", r#""nobody""#),
    ("db", "/spec/ports/0/targetPort", "1"),
    ("db", "/spec/maxUnavailable", "3"),
    ("db", "/spec/ingress", "[{}]"),
    ("db", "/spec/replicas", "2"),
    ("db", "/spec/updateStrategy/rollingUpdate/partition", "1"),
    ("db-peers", "/spec/ports/1/targetPort", "1"),
    ("db-template", "/data/pod.json", r#""{}""#),
];

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    // One cluster under writes and one without.
    let idle = Cluster::new(testbed, namespace, "idle");
    cluster.make(json!({})).await?;
    idle.make(json!({})).await?;
    cluster.wait_until_settled(3, Duration::from_secs(90)).await?;
    idle.wait_until_settled(3, Duration::from_secs(90)).await?;
    // Its keys do not change, but others of the cluster do.
    let copy = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsConfigMap",
        "metadata": { "name": "copy" }, "spec": { "cluster": "db", "prefix": "idle" },
    });
    kubernetes::apply_object(&testbed.client, namespace, &copy).await?;
    // Objects of earlier scenarios are gone by then.
    sleep(Duration::from_secs(15)).await;
    let time = if testbed.is_gate() { OBSERVATION_IN_GATE } else { OBSERVATION };
    agent.load("db", 200, 0).await?;
    let rate = listen(testbed, time).await?;
    let report = agent.stop_without_failures().await?;
    let after = restarted(testbed).await?;
    let Back { edits, children, slowest } = children_come_back(&cluster).await?;
    cluster.wait_until_settled(3, Duration::from_mins(1)).await?;
    Ok(format!(
        "{time:?} with one cluster settled and one under {} writes: {rate:.2} reads/s, no write; {after} \
         reads and no write after a restart; {edits} edits of {children} objects reverted, and each of these recreated, \
         the slowest after {slowest:.1?}",
        report.written,
    ))
}

/// Checks that nothing is written; returns the number of reads per second.
async fn listen(testbed: &Testbed, time: Duration) -> Result<f64, Failure> {
    let from = testbed.audit()?;
    sleep(time).await;
    let requests = from.of_operator()?;
    let reads = silent(&requests)?;
    let rate = f64::from(u32::try_from(reads).unwrap_or(u32::MAX)) / time.as_secs_f64();
    expect(rate < 1.0, || format!("{rate:.2} reads/s:\n{}", audit::lines(&requests)))?;
    Ok(rate)
}

/// Number of reads; fails if anything but the lease is written.
fn silent(requests: &[Request]) -> Result<usize, Failure> {
    let (writes, reads): (Vec<Request>, Vec<Request>) =
        requests.iter().cloned().partition(Request::writes);
    let writes: Vec<Request> = writes.into_iter().filter(|request| !request.is_lease()).collect();
    expect(writes.is_empty(), || format!("it wrote:\n{}", audit::lines(&writes)))?;
    Ok(reads.len())
}

/// Number of reads after a restart of the operators.
async fn restarted(testbed: &Testbed) -> Result<usize, Failure> {
    testbed.scale_operator(0).await?;
    let from = testbed.audit()?;
    testbed.scale_operator(2).await?;
    testbed.leader(Duration::from_mins(1)).await?;
    sleep(Duration::from_secs(15)).await;
    silent(&from.of_operator()?)
}

/// Restored objects.
#[derive(Default)]
struct Back {
    edits: usize,
    children: usize,
    slowest: Duration,
}

/// Edits and deletes every object, one after the other.
async fn children_come_back(cluster: &Cluster) -> Result<Back, Failure> {
    let ours = ListParams::default().labels(&format!(
        "app.kubernetes.io/managed-by=kvs-operator,app.kubernetes.io/instance={}",
        cluster.name
    ));
    let mut back = Back::default();
    for (version, kind) in CHILDREN {
        let api = kubernetes::api(&cluster.testbed.client, &cluster.namespace, version, kind);
        for child in api.list(&ours).await?.items {
            for (at, to) in edits(&child)? {
                let mended = mended(&api, kind, &child.name_any(), at, &to).await?;
                (back.edits, back.slowest) = (back.edits + 1, back.slowest.max(mended));
            }
            back.slowest = back.slowest.max(made_again(&api, kind, &child).await?);
            back.children += 1;
        }
    }
    let wanted = back.children + EDITS.len();
    expect(back.edits == wanted, || format!("{} edits, not {wanted}", back.edits))?;
    Ok(back)
}

/// Edits that apply to this object: a label, and those of [`EDITS`] for its kind.
fn edits(child: &DynamicObject) -> Result<Vec<(&'static str, Value)>, Failure> {
    let object = serde_json::to_value(child)?;
    let mut all = vec![(LABEL, json!("nobody"))];
    for (name, at, to) in EDITS {
        if child.name_any() == *name && object.pointer(at).is_some() {
            all.push((at, serde_json::from_str(to)?));
        }
    }
    Ok(all)
}

/// Applies an edit; returns the time until it is reverted.
async fn mended(
    api: &Api<DynamicObject>,
    kind: &str,
    name: &str,
    at: &str,
    to: &Value,
) -> Result<Duration, Failure> {
    // Tried again if a controller changes the object's status meanwhile.
    let (before, _) = until(&format!("{kind} {name} is edited at {at}"), BACK, async || {
        let mut edited = serde_json::to_value(api.get(name).await?)?;
        let place =
            edited.pointer_mut(at).ok_or_else(|| Failure::new(format!("no {at} in {name}")))?;
        let before = std::mem::replace(place, to.clone());
        let edited = serde_json::from_value(edited)?;
        let written = api.replace(name, &PostParams::default(), &edited).await?;
        let written = serde_json::to_value(written)?;
        expect(written.pointer(at) == Some(to), || format!("{kind} {name} was not edited"))?;
        Ok(Some(before))
    })
    .await?;
    let what = format!("{kind} {name} is restored at {at}");
    let ((), took) = until(&what, BACK, async || {
        let now = serde_json::to_value(api.get(name).await?)?;
        let found = now.pointer(at).cloned().unwrap_or_default();
        expect(found == before, || format!("it is {found}"))?;
        Ok(Some(()))
    })
    .await?;
    Ok(took)
}

/// Deletes an object; returns the time until it is recreated.
async fn made_again(
    api: &Api<DynamicObject>,
    kind: &str,
    child: &DynamicObject,
) -> Result<Duration, Failure> {
    let (name, orphan) = (child.name_any(), Some(PropagationPolicy::Orphan));
    let orphan = DeleteParams { propagation_policy: orphan, ..DeleteParams::default() };
    api.delete(&name, &orphan).await?;
    let ((), took) = until(&format!("{kind} {name} is recreated"), BACK, async || {
        let now = api.get_opt(&name).await?;
        Ok(now.filter(|now| now.uid() != child.uid()).map(drop))
    })
    .await?;
    Ok(took)
}
