//! Upgrades the charts, CRDs, operator and nodes of the last release, returns to its nodes, upgrades them again, and moves
//! their clients to TLS.

mod application;
mod edges;
pub(super) mod sites;
mod tls;

use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Client, Resource, ResourceExt};
use kvs_operator_core::crd::{KvsBackup, KvsBackupSchedule, KvsCluster, KvsConfigMap, KvsUser};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use self::application::{Application, Load, SECRET};
use super::Outcome;
use super::gitops::Git;
use super::helm::{SMALL, helm, uninstalled};
use super::injected::{join_mesh, removed};
use super::quota::quota;
use super::rolling::{change, never_two_down, replaced};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Delivery, Program, Testbed};
use crate::wait::until;

const CURRENT: &str = "charts";
const KINDS: [&str; 5] =
    ["kvsclusters", "kvsusers", "kvsbackups", "kvsbackupschedules", "kvsconfigmaps"];
/// A field of the spec that is removed from the CRD of the last release, so that it is outdated even if this release
/// adds no field. It has no default, and is one of the first few, which `CrdsOlder` names.
const NEW_FIELD: &str = "config.audit_max_size";
const WITHIN: Duration = Duration::from_mins(2);
const LOAD: Load = Load { rate: 100, sessions: 8 };

/// What the operator's chart does with the CRDs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Crds {
    Install,
    Keep,
}

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let scenario = async |old: &str| upgrade_and_reinstall(testbed, namespace, old).await;
    from_last_release(testbed, namespace, scenario).await
}

/// Runs a scenario without the shared operator and its CRDs, and passes it the charts of the last release.
async fn from_last_release(
    testbed: &Testbed,
    namespace: &str,
    scenario: impl AsyncFnOnce(&str) -> Outcome,
) -> Outcome {
    let old = testbed.released_charts().ok_or_else(|| Failure::new("there are no old charts"))?;
    let done = match without_kinds(testbed, namespace).await {
        Ok(()) => Box::pin(scenario(old)).await,
        Err(failure) => Err(failure),
    };
    if done.is_err() {
        // The logs of the scenario's operator disappear with it.
        testbed.save_evidence(namespace).await;
    }
    // Other scenarios need the current CRDs and the shared operator.
    let _ = helm(&["uninstall", "kvs-operator", "-n", namespace, "--wait"]).await;
    testbed.install().await?;
    done
}

/// Deletes the CRDs, unless clusters of others exist.
async fn without_kinds(testbed: &Testbed, namespace: &str) -> Result<(), Failure> {
    let namespaces: Api<Namespace> = Api::all(testbed.client.clone());
    let ours = ListParams::default().labels("kvs-e2e=scenario");
    for other in namespaces.list(&ours).await?.items.iter().map(ResourceExt::name_any) {
        if other != namespace {
            kubernetes::delete_namespace(&testbed.client, &other).await;
        }
    }
    until("there is no object of our kinds", WITHIN, async || {
        let left = left(&testbed.client).await?;
        expect(left.is_empty(), || format!("there are {}", left.join(", ")))?;
        Ok(Some(()))
    })
    .await?;
    testbed.scale_operator(0).await?;
    let all = definitions(testbed);
    for kind in KINDS {
        all.delete(&full(kind), &DeleteParams::default()).await?;
    }
    until("the CRDs are gone", WITHIN, async || Ok((known(testbed).await? == 0).then_some(())))
        .await?;
    Ok(())
}

/// Objects of our kinds in all namespaces.
async fn left(client: &Client) -> Result<Vec<String>, Failure> {
    let mut names = all::<KvsCluster>(client).await?;
    names.extend(all::<KvsUser>(client).await?);
    names.extend(all::<KvsConfigMap>(client).await?);
    names.extend(all::<KvsBackup>(client).await?);
    names.extend(all::<KvsBackupSchedule>(client).await?);
    Ok(names)
}

async fn all<K>(client: &Client) -> Result<Vec<String>, Failure>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let found = Api::<K>::all(client.clone()).list(&ListParams::default()).await?.items;
    let name = |one: &K| format!("{}/{}", one.namespace().unwrap_or_default(), one.name_any());
    Ok(found.iter().map(name).collect())
}

fn definitions(testbed: &Testbed) -> Api<DynamicObject> {
    kubernetes::api(&testbed.client, "", "apiextensions.k8s.io/v1", "CustomResourceDefinition")
}

fn full(kind: &str) -> String {
    format!("{kind}.kvs.kalzu.dev")
}

/// Number of installed CRDs.
async fn known(testbed: &Testbed) -> Result<usize, Failure> {
    let mut known = 0;
    for kind in KINDS {
        known += usize::from(definitions(testbed).get_opt(&full(kind)).await?.is_some());
    }
    Ok(known)
}

/// Whether the CRD has the newer field.
async fn has_new_field(testbed: &Testbed) -> Result<bool, Failure> {
    let definition = definitions(testbed).get(&full("kvsclusters")).await?;
    Ok(definition.data.pointer(&new_field_pointer()).is_some())
}

/// Changes the CRD in the name of Helm, whose next upgrade would conflict with another field manager.
async fn remove_new_field(testbed: &Testbed) -> Result<(), Failure> {
    let (all, name, pointer) = (definitions(testbed), full("kvsclusters"), new_field_pointer());
    let mut definition = all.get(&name).await?;
    let (parent, field) = pointer.rsplit_once('/').unwrap_or_default();
    let fields = definition.data.pointer_mut(parent).and_then(Value::as_object_mut);
    let removed = fields.and_then(|fields| fields.remove(field));
    expect(removed.is_some(), || format!("the old CRD has no {NEW_FIELD}"))?;
    definition.metadata.managed_fields = None;
    all.patch(&name, &PatchParams::apply("helm").force(), &Patch::Apply(&definition)).await?;
    Ok(())
}

fn new_field_pointer() -> String {
    let schema = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties";
    format!("{schema}/{}", NEW_FIELD.replace('.', "/properties/"))
}

/// Installs the operator of these charts for all namespaces. The pod always changes: an operator checks the CRDs when
/// it starts to lead, and then every two minutes.
async fn operator(
    testbed: &Testbed,
    namespace: &str,
    charts: &str,
    crds: Crds,
) -> Result<(), Failure> {
    operator_with(testbed, namespace, charts, crds, &[]).await
}

/// Does the same with further values of the chart.
async fn operator_with(
    testbed: &Testbed,
    namespace: &str,
    charts: &str,
    crds: Crds,
    further: &[&str],
) -> Result<(), Failure> {
    let definitions = crds == Crds::Install;
    let [image, nodes] = ["kvs-operator", "kvs"].map(|name| image(testbed, charts, name));
    let (repository, tag) = image.rsplit_once(':').unwrap_or((&image, "latest"));
    let values = format!(
        "image.repository={repository},image.tag={tag},nodeImage={nodes},\
         crds.install={definitions},podAnnotations.definitions=d-{definitions}"
    );
    let values = [&[values.as_str()], further].concat().join(",");
    let chart = format!("{charts}/kvs-operator");
    let upgrade = ["upgrade", "--install", "kvs-operator", &chart, "-n", namespace, "--wait"];
    helm(&[&upgrade[..], &["--set", &values]].concat()).await.map(drop)
}

async fn release(namespace: &str, charts: &str, further: &[&str]) -> Result<(), Failure> {
    let chart = format!("{charts}/kvs-cluster");
    let values = [&[SMALL, "config.auth_enabled=true"], further].concat().join(",");
    until("the kinds are known to Helm", Duration::from_secs(20), async || {
        let upgrade = ["upgrade", "--install", "db", &chart, "-n", namespace, "--set", &values];
        helm(&upgrade).await.map(Some)
    })
    .await
    .map(drop)
}

/// The name of an image in the release of these charts.
fn image(testbed: &Testbed, charts: &str, name: &str) -> String {
    if charts == CURRENT { testbed.image(name) } else { testbed.released_image(name) }
}

fn expect_image(pods: &[Pod], image: &str) -> Result<(), Failure> {
    expect(!pods.is_empty(), || format!("no pod runs {image}"))?;
    pods.iter().try_for_each(|pod| {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let has_image = containers.any(|one| one.image.as_deref() == Some(image));
        expect(has_image, || format!("{} does not run {image}", pod.name_any()))
    })
}

/// Adopts the pod template of a new operator, and checks that it restarts all pods one at a time.
async fn adopt(cluster: &Cluster) -> Result<Duration, Failure> {
    cluster.wait_for_condition("UpdateAvailable", "True", "", WITHIN).await?;
    let (pods, began) = (cluster.uids().await?, Instant::now());
    cluster.plugin(&["adopt", &cluster.name]).await?;
    never_two_down(cluster, pods.len(), replaced(cluster, &pods)).await?;
    Ok(began.elapsed())
}

async fn upgrade_and_reinstall(testbed: &Testbed, namespace: &str, old: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    let agent = Agent::start(testbed, namespace).await?;
    // As in a company with a service mesh, quotas and clusters in git. Six nodes, the agent, the watching program, two
    // operators, and one more while they are replaced.
    let in_mesh = join_mesh(testbed, namespace).await?;
    quota(&cluster, &json!({ "pods": "11" })).await?;
    operator(testbed, namespace, old, Crds::Install).await?;
    release(namespace, old, &[]).await?;
    let in_git = Cluster::new(testbed, namespace, "in-git");
    let git = Git::begin(&in_git);
    cluster.wait_until_settled(3, WITHIN).await?;
    in_git.wait_until_settled(3, WITHIN).await?;
    let (pods, pods_in_git) = (cluster.uids().await?, in_git.uids().await?);
    let generation = async || Ok::<_, Failure>(in_git.get().await?.metadata.generation);
    let before = generation().await?.unwrap_or_default();
    let (old_nodes, new_nodes) = (testbed.released_image("kvs"), testbed.image("kvs"));
    let plain = cluster.over_plain_http();
    let application = Application::start(&plain, &agent, LOAD).await?;
    application.set_schema().await?;
    // This program is never upgraded or restarted.
    let (arguments, mount) =
        (["watch", "settings", "--values", "--after", "start"], Delivery::Mount(SECRET));
    let watch = Program::start(&cluster, ("watch", &old_nodes), &arguments, mount).await?;
    let check = async |application: &Application<'_>, stage: &str, image: &str| {
        application.check(stage, image).await?;
        watch.wait_for_output(stage).await.map(drop)
    };
    check(&application, "installed", &old_nodes).await?;
    let flags = application.flags().await?;

    // A newer operator has a newer default image, and reports outdated CRDs.
    remove_new_field(testbed).await?;
    operator(testbed, namespace, CURRENT, Crds::Keep).await?;
    expect(!has_new_field(testbed).await?, || {
        "CRDs were updated although that was disabled".into()
    })?;
    let dropped = format!("KvsCluster.spec.{NEW_FIELD}");
    let (_, reported) = cluster.wait_for_condition("Degraded", "True", "CrdsOlder", WITHIN).await?;
    cluster.wait_for_condition("Degraded", "True", &dropped, WITHIN).await?;
    operator(testbed, namespace, CURRENT, Crds::Install).await?;
    expect(has_new_field(testbed).await?, || "the upgrade did not update the CRDs".into())?;
    // An operator that checked too early checks again after two minutes.
    cluster.wait_for_condition("Degraded", "False", "", Duration::from_mins(3)).await?;
    cluster.wait_for_condition("UpdateAvailable", "True", "kubectl kvs adopt", WITHIN).await?;
    release(namespace, CURRENT, &[]).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    expect(cluster.uids().await? == pods && in_git.uids().await? == pods_in_git, || {
        "the operator's upgrade restarted pods".into()
    })?;
    // The new CRDs may add defaults once.
    let edits = generation().await?.unwrap_or_default() - before;
    expect(edits <= 1, || format!("the spec in git was changed {edits} times by the upgrade"))?;
    check(&application, "operator upgraded", &old_nodes).await?;
    expect(application.flags().await? == flags, || "the operator's upgrade changed a key".into())?;
    application.deploy_flags().await?;
    drop(git);
    removed(&in_git).await?;
    let adopted = adopt(&cluster).await?;
    check(&application, "adopted", &new_nodes).await?;
    let returned = change(&cluster, json!({ "image": old_nodes })).await?;
    check(&application, "returned", &old_nodes).await?;
    change(&cluster, json!({ "image": null })).await?;
    testbed.kubectl(&["-n", namespace, "exec", "db-0", "--", "kvs", "cluster", "upgrade"]).await?;
    check(&application, "upgraded again", &new_nodes).await?;

    tls::offer(&cluster).await?;
    check(&application, "TLS is offered", &new_nodes).await?;
    let plain_requests = application.stop().await?;
    let application = application.move_to(&cluster).await?;
    Box::pin(tls::require(&cluster, &application)).await?;
    check(&application, "plain HTTP is refused", &new_nodes).await?;
    let requests = application.stop().await?;
    application.find_writes(&cluster.addresses().await?).await?;

    // Uninstalls everything but CRDs, disks and identity, and reinstalls it.
    uninstalled(&cluster, "db").await?;
    helm(&["uninstall", "kvs-operator", "-n", namespace, "--wait"]).await?;
    expect(known(testbed).await? == KINDS.len(), || "CRDs were deleted with the operator".into())?;
    operator(testbed, namespace, CURRENT, Crds::Install).await?;
    release(namespace, CURRENT, &[]).await?;
    let back = cluster.wait_until_settled(3, WITHIN).await?;
    let found = application.find_writes(&cluster.addresses().await?).await?;
    application.check("reinstalled", &new_nodes).await?;
    uninstalled(&cluster, "db").await?;
    Ok(format!(
        "CrdsOlder reported after {reported:.0?}, until the CRDs were updated; no pod restarted by the new operator; \
         adopted in {adopted:.0?}, returned in {returned:.0?}, upgraded again; over plain HTTP, {plain_requests}; \
         over TLS, while plain HTTP was turned off, {requests}; one `kvs watch` of the last release saw every stage; \
         all uninstalled and reinstalled, settled in {back:.0?} \
         with {} keys on every node; another cluster applied from git every second; a quota of exactly these pods, {}",
        found.keys,
        if in_mesh { "each in a service mesh" } else { "without a service mesh" },
    ))
}
