//! All scenarios, the most important first.

use super::{Requirement, Scenario};
use super::{
    accounts, backups, broken, config_map, copied, disaster, drain, examples, fence, full, gitops,
    growth, helm, identity, injected, ipv6, lost, manual, nothing, operators, pause, policies,
    production, quota, refusals, resize, restore, reviews, rights, rolling, rotation, scale,
    sessions, silence, taken, upgrade, users, versions,
};

const fn scenario(
    name: &'static str,
    criteria: &'static str,
    gate: bool,
    what: Requirement,
) -> Scenario {
    Scenario { name, criteria, gate, what }
}

pub(super) static ALL: &[Scenario] = &[
    scenario(
        "from-nothing",
        "examples/kubernetes/smallest.yaml to three nodes in sync that all serve a key: 20 s, and 45 s without an \
         operator once the objects exist",
        true,
        Requirement::Runs(|testbed, namespace| Box::pin(nothing::run(testbed, namespace))),
    ),
    scenario(
        "silence",
        "five minutes with one settled cluster and one under 200 writes/s: the operator writes only its lease, and \
         reads less than once a second; restarting it causes no write; edited or deleted objects are restored \
         within 5 s",
        true,
        Requirement::Listens(|testbed, namespace| Box::pin(silence::run(testbed, namespace))),
    ),
    scenario(
        "rolling-update",
        "image and configuration changed under 500 writes/s and 500 reads/s (200 of each in the gate): no failed \
         request, no acknowledged write lost, never two members down, also while another machine is drained",
        true,
        Requirement::Runs(|testbed, namespace| Box::pin(rolling::run(testbed, namespace))),
    ),
    scenario(
        "sessions",
        "image changed while clients open a new connection through the Service for each request: each reads its own \
         writes on any pod, and watchers resume on any pod without a missed change or a reset; no failed request",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(sessions::run(testbed, namespace))),
    ),
    scenario(
        "resize",
        "3→5→3, and 3→2→3 mid-way, under writes: no acknowledged write lost, claims deleted only after proof",
        true,
        Requirement::Runs(|testbed, namespace| Box::pin(resize::run(testbed, namespace))),
    ),
    scenario(
        "all-pods-deleted",
        "all pods deleted at once: converged again within 30 s, no acknowledged write lost",
        true,
        Requirement::Runs(|testbed, namespace| Box::pin(disaster::all_pods(testbed, namespace))),
    ),
    scenario(
        "refusals",
        "at least 40 invalid manifests, each rejected by the API server with a message that contains the fix",
        true,
        Requirement::Runs(|testbed, namespace| Box::pin(refusals::run(testbed, namespace))),
    ),
    scenario(
        "examples",
        "the API server accepts every example unchanged, and a scenario uses each of them",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(examples::all(testbed, namespace))),
    ),
    scenario(
        "manual",
        "the commands of docs/quickstart-kubernetes.md, from a manifest to a value that is read",
        false,
        Requirement::NeedsPlugin(|testbed, namespace| Box::pin(manual::run(testbed, namespace))),
    ),
    scenario(
        "production",
        "examples/kubernetes/production.yaml with five nodes on three machines: a change under load waits after one \
         pod and is promoted; its ServiceMonitor is restored after an edit and a deletion; every read-only command \
         of `kubectl kvs` is used, and none shows a Secret",
        false,
        Requirement::NeedsPlugin(|testbed, namespace| {
            Box::pin(production::run(testbed, namespace))
        }),
    ),
    scenario(
        "hibernate",
        "hibernate, then 3→2, then resume: no acknowledged write and no disk lost; hibernate, then lose a disk and \
         add nodes, then resume without the machine that has the data: no node serves before it is back",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(resize::hibernate(testbed, namespace))),
    ),
    scenario(
        "nothing-retained",
        "storage.retain: Delete: disks and identity are deleted with the KvsCluster",
        false,
        Requirement::Runs(|testbed, namespace| {
            Box::pin(resize::nothing_retained(testbed, namespace))
        }),
    ),
    scenario(
        "killed-resize",
        "3→5→3 under writes with the operator killed by SIGKILL 20 times at random, and the status erased during a \
         step: no acknowledged write lost, claims deleted only after proof, no failed request",
        false,
        Requirement::CutsMachines(|testbed, namespace| {
            Box::pin(resize::killed(testbed, namespace))
        }),
    ),
    scenario(
        "fence",
        "a node fenced and released, and a live setting changed, under load: no other pod restarted, no failed \
         request",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(fence::run(testbed, namespace))),
    ),
    scenario(
        "pause",
        "mode: Paused: a deleted object is not recreated and a change not applied, also by another operator; both \
         happen once the mode is Running again, no failed request",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(pause::run(testbed, namespace))),
    ),
    scenario(
        "growth",
        "disks grow without a restart, and new ones have the new size; the scenario acts as the storage driver",
        false,
        Requirement::AsksForLargerDisks(|testbed, namespace| {
            Box::pin(growth::run(testbed, namespace))
        }),
    ),
    scenario(
        "full-disks",
        "full disks: writes are rejected with the cause, reads continue; larger disks solve it without a restart, \
         no acknowledged write lost",
        false,
        Requirement::EnlargesDisks(|testbed, namespace| Box::pin(full::run(testbed, namespace))),
    ),
    scenario(
        "identity-lost",
        "the Secret with the cluster file deleted, also of a hibernated cluster: reported within 60 s, nothing \
         starts, no other one is created; the cluster recovers once it is restored",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(identity::run(testbed, namespace))),
    ),
    scenario(
        "disk-lost",
        "a claim deleted with its pod; then a machine lost for good, a fix rolled out to the others by \
         rollout.override, and the member replaced; then a disk wiped: a new member syncs within 30 s of the loss \
         of a disk, no acknowledged write lost",
        false,
        Requirement::NeedsPlugin(|testbed, namespace| Box::pin(disaster::disk(testbed, namespace))),
    ),
    scenario(
        "retired",
        "3→1, keys changed and deleted, and 1→3 while the only member is down: the nodes that left serve nothing, and \
         join once the member is back; no acknowledged write lost",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(lost::retired(testbed, namespace))),
    ),
    scenario(
        "data-lost",
        "3→1, and the only disk lost: reported, and no node serves before `kubectl kvs start-empty`; a KvsConfigMap's \
         Secret keeps its values; `kvs import` works in a pod; 1→3: the retired disks keep their stores, which are \
         reported and merged",
        false,
        Requirement::NeedsPlugin(|testbed, namespace| Box::pin(lost::run(testbed, namespace))),
    ),
    scenario(
        "deleted-all",
        "KvsCluster, KvsUser and KvsConfigMap deleted and created again: the KvsUser takes its user back, and an \
         adopted Secret is never deleted",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(users::deleted_all(testbed, namespace))),
    ),
    scenario(
        "cut-off",
        "a machine cut off for two minutes under writes: converged within 30 s of its return",
        false,
        Requirement::CutsMachines(|testbed, namespace| {
            Box::pin(disaster::cut_off(testbed, namespace))
        }),
    ),
    scenario(
        "made-again",
        "the KvsCluster deleted and recreated: it uses its old disks and identity",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(disaster::made_again(testbed, namespace))),
    ),
    scenario(
        "broken-change",
        "an image that does not start or exits at once, a configuration that the operator rejects, and one that \
         only nodes reject: Degraded reports the cause within 60 s, the other nodes serve, an old pod that restarts \
         does not change, and reverting solves it; on new clusters, Degraded also reports a wrong storage class, an \
         invalid certificate and a missing Secret",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(broken::run(testbed, namespace))),
    ),
    scenario(
        "two-operators",
        "leader killed: another operator restores a deleted object within 20 s; leader stopped: within 3 s",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(operators::run(testbed, namespace))),
    ),
    scenario(
        "frozen-operator",
        "leader frozen for 60 s during a rollout: another one completes it, and none of the first one's stale \
         writes succeeds",
        false,
        Requirement::CutsMachines(|testbed, namespace| {
            Box::pin(operators::frozen(testbed, namespace))
        }),
    ),
    scenario(
        "policies",
        "NetworkPolicies select exactly the intended pods, and their ports are those of the pods: clients may \
         connect from anywhere",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(policies::run(testbed, namespace))),
    ),
    scenario(
        "drain",
        "every machine drained in turn under load: the pod waits for its disk, the others serve, converged 30 s \
         after the machine is back; no failed request",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(drain::run(testbed, namespace))),
    ),
    scenario(
        "drain-floating",
        "every pod evicted in turn under load, with disks that move with their pods: it starts on another machine, \
         converged within 30 s; no failed request",
        false,
        Requirement::MovesDisks(|testbed, namespace| Box::pin(drain::floating(testbed, namespace))),
    ),
    scenario(
        "rotation",
        "the cluster's secret, the signing key for tokens and the TLS certificate replaced under load: no failed \
         request, no restart",
        false,
        Requirement::NeedsProgram(|testbed, namespace| Box::pin(rotation::run(testbed, namespace))),
    ),
    scenario(
        "operator-scale",
        "200 hibernated clusters and 10 running ones: settled within 90 s, operator below 64 MiB, restarting it \
         causes no write",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(scale::run(testbed, namespace))),
    ),
    scenario(
        "helm",
        "an operator for one namespace from its chart; a cluster installed, upgraded, uninstalled and reinstalled, \
         also as another release: it keeps its data; permutations of values render and pass a server-side dry run",
        false,
        Requirement::NeedsHelm(|testbed, namespace| Box::pin(helm::run(testbed, namespace))),
    ),
    scenario(
        "upgrade",
        "upgrade from the first release's charts to the current ones under load, and then of the CRDs, which the \
         operator requests, in a service mesh, with a quota that fits exactly, and with another cluster applied from \
         git: running pods do not change until `kubectl kvs adopt`, no failed request, no acknowledged write lost; \
         uninstalled and reinstalled, with CRDs, data and identity kept",
        false,
        Requirement::NeedsHelm(|testbed, namespace| Box::pin(upgrade::run(testbed, namespace))),
    ),
    scenario(
        "taken-away",
        "the StatefulSet deleted without its pods, the KvsCluster deleted without its objects and recreated: no pod \
         restarted; `kubectl rollout restart`: no failed request; a deletion in the foreground keeps disks and \
         identity",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(taken::run(testbed, namespace))),
    ),
    scenario(
        "copied-namespace",
        "a namespace copied with disks and Secret: two clusters that accept writes and never connect to each other",
        false,
        Requirement::CutsMachines(|testbed, namespace| Box::pin(copied::run(testbed, namespace))),
    ),
    scenario(
        "gitops",
        "a KvsCluster applied every second from git: created, changed, other edits reverted, deleted, without a \
         warning; nothing that Argo CD would prune",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(gitops::run(testbed, namespace))),
    ),
    scenario(
        "mesh",
        "pods with the containers of a service mesh: a cluster created, changed, scaled and deleted without a \
         warning, no failed request",
        false,
        Requirement::NeedsPolicies(|testbed, namespace| {
            Box::pin(injected::mesh(testbed, namespace))
        }),
    ),
    scenario(
        "registry",
        "policies that rewrite images and resource amounts of pods and StatefulSet templates, and reject objects \
         without a label: settled, no pod restarted for it",
        false,
        Requirement::NeedsPolicies(|testbed, namespace| {
            Box::pin(injected::registry(testbed, namespace))
        }),
    ),
    scenario(
        "quota",
        "a namespace with too small a quota, and a second disruption budget: both reported in Kubernetes' words, \
         and the cluster continues once they are fixed, no failed request",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(quota::run(testbed, namespace))),
    ),
    scenario(
        "ipv6",
        "a Kubernetes cluster with IPv6 only and its own domain: a cluster created and scaled under load, no failed \
         request",
        false,
        Requirement::CutsMachines(|testbed, namespace| Box::pin(ipv6::run(testbed, namespace))),
    ),
    scenario(
        "mapped-account",
        "a KvsUser for the ServiceAccount of a pod permits writes below its prefix and nowhere else",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(users::account(testbed, namespace))),
    ),
    scenario(
        "users",
        "a KvsUser's token is only for its prefix, is renewed after its Secret or its user is deleted, and is \
         revoked with the KvsUser; users and Secrets of others do not change",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(users::run(testbed, namespace))),
    ),
    scenario(
        "config-map",
        "examples/kubernetes/config-map.yaml: a changed key is in the ConfigMap within 2 s; edited and deleted objects \
         are restored within 5 s, also a Secret; objects of others and colliding names are reported and change \
         nothing; while the cluster is hibernated, the last content stays; keys follow a ConfigMap",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(config_map::run(testbed, namespace))),
    ),
    scenario(
        "backups",
        "KvsBackups with the operator killed or stopped as each is created: each backup is made once or reported as \
         failed; a schedule makes one at a time and keeps the specified number",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(backups::run(testbed, namespace))),
    ),
    scenario(
        "from-backup",
        "a cluster lost with all disks is restored from its backup in S3, with the operator killed meanwhile: \
         nothing of the backup lost, nothing later; a missing backup and a skipped restore are reported",
        false,
        Requirement::NeedsBucket(|testbed, namespace| Box::pin(restore::run(testbed, namespace))),
    ),
    scenario(
        "service-account",
        "a pod's token, verified with the API server's keys, permits writes below its prefix and is rejected \
         elsewhere",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(accounts::run(testbed, namespace))),
    ),
    scenario(
        "token-review",
        "with TokenReview, a pod's token permits writes, and is rejected within two minutes of the pod's end",
        false,
        Requirement::Runs(|testbed, namespace| Box::pin(reviews::run(testbed, namespace))),
    ),
    scenario(
        "versions",
        "API servers and controller managers 1.33 to 1.36 accept what the operator applies, and reject invalid \
         manifests with the same messages",
        false,
        Requirement::NeedsVersions(|testbed, namespace| {
            Box::pin(versions::run(testbed, namespace))
        }),
    ),
    scenario(
        // Last, since it checks the requests of all others.
        "rights",
        "every permission used is granted, every one granted is used, and Secrets are never listed",
        false,
        Requirement::ReadsAudit(|testbed, _namespace| Box::pin(async { rights::run(testbed) })),
    ),
];
