//! The charts, installed with Helm.

mod umbrella;

use std::path::Path;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams, ValidationDirective};
use serde_json::Value;
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::testbed::{Agent, Cluster, OPERATOR_NAMESPACE, Testbed};
use crate::wait::until;
use crate::{kubernetes, machine};

const WITHIN: Duration = Duration::from_mins(2);
/// Values of a small cluster.
pub(super) const SMALL: &str = "storage.size=1Gi,config.auth_enabled=false,config.digest_leaves=65536,config.block_cache=16MiB,\
                     config.write_buffer=16MiB";

/// The example's values for the operator's chart.
const EXAMPLE: &str = "examples/kubernetes/namespaced.yaml";
/// Valid values of the operator's chart, then of the cluster's.
const OPERATORS: &[&str] = &[
    "replicas=1,name=other,enabled=true",
    "watchNamespaces={a,b}",
    "crds.install=false,userRoles=false",
    "manifestNames=true",
    "log.json=true,log.filter=debug",
    "image.pullPolicy=Never,image.tag=x,nodeImage=y:z,imagePullSecrets[0].name=pull",
    "nodeSelector.disk=fast,priorityClassName=high,podLabels.team=a,podAnnotations.note=b",
    "tolerations[0].key=a,tolerations[0].operator=Exists",
    "monitoring.dashboard=true,monitoring.serviceMonitor=true,monitoring.prometheusRule=true,monitoring.labels.team=a",
    "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0]\
     .matchExpressions[0].key=disk,affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution\
     .nodeSelectorTerms[0].matchExpressions[0].operator=Exists",
    "image.repository=example.org/kvs-operator,global.region=here",
    "resources.requests.cpu=1,resources.limits.memory=1Gi",
];
const CLUSTERS: &[&str] = &[
    "name=other,enabled=true",
    "replicas=5,storage.size=20Gi,storage.storageClassName=fast,storage.retain=Delete",
    "mode=Paused,config.log_level=debug,config.limits.value_size=2MiB",
    "tls.mode=Secret,tls.secretName=web,tls.allowPlainHttp=true",
    "hub.secretName=hub,hub.key=shop.edge",
    "service.type=NodePort,service.perPod=true,networkPolicy=false,monitoring=true,monitoringLabels.release=prometheus",
    "allowedClients[0].podSelector.matchLabels.app=shop",
    "identitySecret=mine,caConfigMap=authority,bootstrap.fromBackup.target=s3://backups/db,\
     bootstrap.fromBackup.name=kvs-0190b6f24c1e-20261123T030000000Z,bootstrap.fromBackup.secretName=key",
    "identitySecret=mine,site.name=iad,site.join=true,site.links[0]=fra:9081,site.address=iad:9081,\
     site.allowedNetworks[0]=10.0.0.0/8,site.service.type=LoadBalancer,site.service.annotations.note=b,\
     site.service.loadBalancerClass=example.org/lb,site.service.nodePort=30981",
    "groups[0].name=shop,groups[0].scopes={read:shop},quotas[0].prefix=shop,quotas[0].maxBytes=1Gi,ownerSite=fra",
    "identitySecret=mine,storage.backupClaim=backups,bootstrap.fromBackup.claimName=backups,\
     bootstrap.fromBackup.target=/backups/db,bootstrap.fromBackup.name=kvs-0190b6f24c1e-20261123T030000000Z",
    "rollout.canary=1,rollout.timeoutMinutes=30,rotation=2",
    "resources.requests.memory=1Gi,resources.limits.cpu=2,nodeSelector.disk=fast,podLabels.team=a,podAnnotations.note=b",
    "labels.team=a,annotations.note=b,global.region=here",
    "inheritedMetadata.labels.team=a,inheritedMetadata.annotations.note=b",
    "image=example.org/kvs:1,imagePullPolicy=Always,imagePullSecrets[0].name=pull,priorityClassName=high",
    "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack,\
     tolerations[0].key=a,tolerations[0].operator=Exists,topologySpread[0].maxSkew=1,\
     topologySpread[0].topologyKey=rack,topologySpread[0].whenUnsatisfiable=DoNotSchedule",
    "env[0].name=RUST_BACKTRACE,env[0].value=full,service.annotations.note=b",
    "fenced={1},forget={0190b6f2-4c1e-7000-8000-000000000001}",
    "rollout.override.gate=Agreement,rollout.override.expires=2026-12-31T12:00:00Z",
    "identitySecret=mine,bootstrap.fromBackup.target=s3://backups/db,bootstrap.fromBackup.secretName=key,\
     bootstrap.fromBackup.name=kvs-0190b6f24c1e-20261123T030000000Z,\
     bootstrap.fromBackup.endpoint=https://s3.example.org,bootstrap.fromBackup.region=here",
];
/// Invalid values.
const WRONG: &[(&str, &str)] = &[
    ("kvs-operator", "replica=1"),
    ("kvs-operator", "image.pullPolicy=Sometimes"),
    ("kvs-operator", "watchNamespaces=a"),
    ("kvs-operator", "resources.claims[0].name=x"),
    ("kvs-cluster", "replicas=0"),
    ("kvs-cluster", "storage.class=fast"),
    ("kvs-cluster", "config.port=1"),
    ("kvs-cluster", "name=My.Db"),
];

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let rendered = permutations(testbed, namespace).await?;
    for (chart, values) in WRONG {
        let answer = template(chart, values).await;
        expect(answer.is_err(), || format!("{chart} accepts {values}"))?;
    }
    empty_maps(namespace).await?;
    testbed.scale_operator(0).await?;
    let done = umbrella::run(testbed, namespace).and_then(|()| life(testbed, namespace)).await;
    // Other scenarios need the shared operator.
    let _ = helm(&["uninstall", "kvs-operator", "-n", namespace, "--wait"]).await;
    testbed.scale_operator(2).await?;
    testbed.leader(Duration::from_mins(1)).await?;
    let seen = done?;
    let (right, wrong) = (1 + OPERATORS.len() + CLUSTERS.len(), WRONG.len());
    Ok(format!(
        "{seen}; {rendered} objects of {right} permutations pass, {wrong} invalid ones rejected"
    ))
}

/// Removes the last entries of maps. The cluster is paused, so it has no pods.
async fn empty_maps(namespace: &str) -> Result<(), Failure> {
    let empty =
        r#"config={"limits":{}},podLabels={},resources={"limits":{}},service={"annotations":{}}"#;
    let filled = r#"config.limits.value_size="2MiB",podLabels.a="b",resources.limits.cpu=1,service.annotations.a="b""#;
    let upgrade = ["upgrade", "--install", "maps", "charts/kvs-cluster", "--set=mode=Paused"];
    for values in [filled, empty] {
        helm(&[&upgrade[..], &["-n", namespace, "--wait", "--set-json", values]].concat()).await?;
    }
    helm(&["uninstall", "maps", "-n", namespace, "--wait"]).await?;
    Ok(())
}

/// Runs Helm.
pub(super) async fn helm(arguments: &[&str]) -> Result<String, Failure> {
    machine::run(Path::new("helm"), arguments).await
}

async fn template(chart: &str, values: &str) -> Result<String, Failure> {
    helm(&["template", "db", &format!("charts/{chart}"), "-n", OPERATOR_NAMESPACE, "--set", values])
        .await
}

async fn permutations(testbed: &Testbed, namespace: &str) -> Result<usize, Failure> {
    let example = [
        "template",
        "kvs-operator",
        "charts/kvs-operator",
        "-n",
        OPERATOR_NAMESPACE,
        "-f",
        EXAMPLE,
    ];
    let mut count = 0;
    for object in kubernetes::objects(&helm(&example).await?)? {
        dry_run(testbed, namespace, object).await?;
        count += 1;
    }
    for (chart, all) in [("kvs-operator", OPERATORS), ("kvs-cluster", CLUSTERS)] {
        helm(&["lint", "--strict", &format!("charts/{chart}"), "--set", "replicas=1"]).await?;
        for values in all {
            for object in kubernetes::objects(&template(chart, values).await?)? {
                dry_run(testbed, namespace, object)
                    .await
                    .map_err(|failure| Failure::new(format!("{chart} with {values}: {failure}")))?;
                count += 1;
            }
        }
    }
    Ok(count)
}

async fn dry_run(testbed: &Testbed, namespace: &str, mut object: Value) -> Result<(), Failure> {
    // Namespaces in the values need not exist.
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("namespace");
    }
    let (api, name) = kubernetes::place(&testbed.client, namespace, &object);
    let params = PatchParams { dry_run: true, ..PatchParams::apply("helm-dry-run").force() };
    let params = params.validation(ValidationDirective::Strict);
    api.patch(&name, &params, &Patch::Apply(&object)).await?;
    Ok(())
}

/// Values of an operator for this namespace, with the images under test.
fn operator_values(testbed: &Testbed, namespace: &str) -> String {
    let image = testbed.image("kvs-operator");
    let (repository, tag) = image.rsplit_once(':').unwrap_or((&image, "latest"));
    format!(
        "watchNamespaces={{{namespace}}},image.repository={repository},image.tag={tag},nodeImage={},\
         podLabels.from=chart",
        testbed.image("kvs"),
    )
}

/// Installs an operator and a cluster from their charts, upgrades, uninstalls and reinstalls them.
async fn life(testbed: &Testbed, namespace: &str) -> Result<String, Failure> {
    let (cluster, agent) =
        (Cluster::new(testbed, namespace, "db"), Agent::start(testbed, namespace).await?);
    let here = operator_values(testbed, namespace);
    let operator =
        ["install", "kvs-operator", "charts/kvs-operator", "-n", namespace, "-f", EXAMPLE];
    helm(&[&operator[..], &["--set", &here]].concat()).await?;
    let install = ["install", "db", "charts/kvs-cluster", "-n", namespace, "--set", SMALL];
    helm(&install).await?;
    let installed = cluster.wait_until_settled(3, WITHIN).await?;
    agent.load("db", 100, 100).await?;
    let more = format!("{SMALL},config.revisions=5");
    let (before, began) = (cluster.uids().await?, Instant::now());
    helm(&["upgrade", "db", "charts/kvs-cluster", "-n", namespace, "--set", &more, "--wait"])
        .await?;
    let (after, upgraded) = (cluster.uids().await?, began.elapsed());
    expect(after.len() == 3 && after.iter().all(|pod| !before.contains(pod)), || {
        "Helm has not waited for the rollout".to_owned()
    })?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let report = agent.stop_without_failures().await?;
    uninstalled(&cluster, "db").await?;
    helm(&install).await?;
    let back = cluster.wait_until_settled(3, WITHIN).await?;
    uninstalled(&cluster, "db").await?;
    let named = format!("{SMALL},name=db");
    helm(&["install", "other", "charts/kvs-cluster", "-n", namespace, "--set", &named]).await?;
    let other = cluster.wait_until_settled(3, WITHIN).await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    uninstalled(&cluster, "other").await?;
    Ok(format!(
        "installed in {installed:.0?}, upgraded in {upgraded:.0?} under {} writes of which none \
         failed, back after an uninstall in {back:.0?} and as another release in {other:.0?} with {} keys",
        report.written, found.keys,
    ))
}

/// Uninstalls the release: pods are deleted, disks and identity stay.
pub(super) async fn uninstalled(cluster: &Cluster, release: &str) -> Result<(), Failure> {
    helm(&["uninstall", release, "-n", &cluster.namespace]).await?;
    until("its pods are gone", WITHIN, async || Ok(cluster.pods().await?.is_empty().then_some(())))
        .await?;
    let (disks, identity) =
        (cluster.claims().await?.len(), cluster.of::<Secret>().get_opt("db-identity").await?);
    expect(disks == 3 && identity.is_some(), || {
        format!("{disks} disks are left, identity: {}", identity.is_some())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPERATOR: &str = include_str!("../../../../charts/kvs-operator/values.schema.json");
    const CLUSTER: &str = include_str!("../../../../charts/kvs-cluster/values.schema.json");
    /// Fields whose content is defined by Kubernetes or the nodes.
    const WHOLE: &[&str] = &["affinity", "config"];

    /// Leaf values of a schema.
    fn values(schema: &Value, path: &str) -> Vec<String> {
        let below = schema["properties"].as_object().filter(|_| !WHOLE.contains(&path));
        let Some(below) = below else { return vec![path.to_owned()] };
        let named = |name: &String| {
            if path.is_empty() { name.clone() } else { format!("{path}.{name}") }
        };
        below.iter().flat_map(|(name, schema)| values(schema, &named(name))).collect()
    }

    /// Whether a permutation sets this value or a part of it.
    fn sets(permutation: &str, value: &str) -> bool {
        let parts = permutation.split(',').filter_map(|part| part.trim().strip_prefix(value));
        parts.into_iter().any(|rest| rest.starts_with(['=', '.', '[']))
    }

    #[test]
    fn every_chart_value_is_in_a_permutation() {
        for (schema, permutations) in [(OPERATOR, OPERATORS), (CLUSTER, CLUSTERS)] {
            let schema = serde_json::from_str(schema).unwrap();
            let mut absent = values(&schema, "");
            assert!(absent.len() > 20);
            absent.retain(|value| !permutations.iter().any(|one| sets(one, value)));
            assert_eq!(absent, Vec::<String>::new());
        }
    }
}
