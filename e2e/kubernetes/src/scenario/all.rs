//! All scenarios, the most important first.

use super::Scenario;
use super::{
    accounts, backups, broken, config_map, copied, create, deployments, disaster, drain, edges,
    examples, expansion, fence, full, gitops, helm, identity, idle, injected, invalid_manifests,
    ipv6, lost, memory, oidc, one_secret, operators, orphaned, pages, pause, plan, policies,
    production, quota, rbac, resize, restore, reviews, rolling, rotation, scale, scripts, sessions,
    sites, upgrade, users, versions,
};
use crate::requirement::Requirement;

pub(super) static ALL: &[Scenario] = &[
    Scenario {
        name: "create-cluster",
        criteria: "examples/kubernetes/smallest.yaml to three nodes in sync that all serve a key: 20 s, and 45 s \
                   without an operator once the objects exist; a pod reads over TLS with only its KvsUser's Secret, \
                   and plain HTTP is refused",
        gate: true,
        requires: &[],
        run: |testbed, namespace| Box::pin(create::run(testbed, namespace)),
    },
    Scenario {
        name: "idle-operator",
        criteria: "five minutes (one in the gate) with one settled cluster and one under 200 writes/s: the operator \
                   writes only its lease, and reads less than once a second; restarting it causes no write; edited or \
                   deleted objects are restored within 5 s",
        gate: true,
        requires: &[Requirement::AuditLog],
        run: |testbed, namespace| Box::pin(idle::run(testbed, namespace)),
    },
    Scenario {
        name: "rolling-update",
        criteria: "image and configuration changed under 500 writes/s and 500 reads/s (200 of each in the gate): no \
                   failed request, no acknowledged write lost, never two members down, also while another machine is \
                   drained",
        gate: true,
        requires: &[],
        run: |testbed, namespace| Box::pin(rolling::run(testbed, namespace)),
    },
    Scenario {
        name: "sessions",
        criteria: "image changed while clients open a new connection through the Service for each request: each reads \
                   its own writes on any pod, and watchers resume on any pod without a missed change or a reset; no \
                   failed request",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(sessions::run(testbed, namespace)),
    },
    Scenario {
        name: "resize",
        criteria: "3→5→3, and 3→2→3 mid-way, under writes: no acknowledged write lost, claims deleted only after \
                   proof",
        gate: true,
        requires: &[],
        run: |testbed, namespace| Box::pin(resize::run(testbed, namespace)),
    },
    Scenario {
        name: "all-pods-deleted",
        criteria: "all pods deleted at once: converged again within 30 s, no acknowledged write lost",
        gate: true,
        requires: &[],
        run: |testbed, namespace| Box::pin(disaster::all_pods(testbed, namespace)),
    },
    Scenario {
        name: "invalid-manifests",
        criteria: "at least 40 invalid manifests, each rejected by the API server with a message that contains the \
                   fix",
        gate: true,
        requires: &[],
        run: |testbed, namespace| Box::pin(invalid_manifests::run(testbed, namespace)),
    },
    Scenario {
        name: "examples",
        criteria: "the API server accepts every example unchanged, and a scenario uses each of them",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(examples::all(testbed, namespace)),
    },
    Scenario {
        name: "quickstart",
        criteria: "`make kubernetes` on a cluster of its own, with a KUBECONFIG that stays untouched: the commands \
                   that it prints and those of docs/start/quickstart-kubernetes.md work, and running it again keeps the data",
        gate: false,
        requires: &[Requirement::LocalCluster],
        run: |_testbed, _namespace| Box::pin(scripts::run("quickstart-test")),
    },
    Scenario {
        name: "install-pages",
        criteria: "the commands of docs/operate/install-kubernetes.md and of the charts' pages, on a second Kubernetes: a \
                   cluster keeps serving without the operator, and each newly installed operator starts a new one",
        gate: false,
        requires: &[Requirement::Helm, Requirement::Machines],
        run: |testbed, namespace| Box::pin(pages::install::run(testbed, namespace)),
    },
    Scenario {
        name: "edges-page",
        criteria: "the commands of docs/operate/edges-kubernetes.md: a pod reads from the edge on its machine, and a KvsCluster \
                   pulls and pushes",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(pages::edges::run(testbed, namespace)),
    },
    Scenario {
        name: "production",
        criteria: "examples/kubernetes/production.yaml with five nodes on three machines: a change under load waits \
                   after one pod and is promoted; its ServiceMonitor is restored after an edit and a deletion; every \
                   read-only command of `kubectl kvs` is used, and none shows a Secret",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(production::run(testbed, namespace)),
    },
    Scenario {
        name: "hibernate",
        criteria: "hibernate, then 3→2, then resume: no acknowledged write and no disk lost; hibernate, then lose a \
                   disk and add nodes, then resume without the machine that has the data: no node serves before it is \
                   back",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(resize::hibernate(testbed, namespace)),
    },
    Scenario {
        name: "retain-delete",
        criteria: "storage.retain: Delete: disks and identity are deleted with the KvsCluster",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(resize::retain_delete(testbed, namespace)),
    },
    Scenario {
        name: "killed-resize",
        criteria: "3→5→3 under writes with the operator killed by SIGKILL 20 times at random, and the status erased \
                   during a step: no acknowledged write lost, claims deleted only after proof, no failed request",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(resize::killed(testbed, namespace)),
    },
    Scenario {
        name: "fence",
        criteria: "a node fenced and released, and a live setting changed, under load: no other pod restarted, no \
                   failed request",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(fence::run(testbed, namespace)),
    },
    Scenario {
        name: "pause",
        criteria: "mode: Paused: a deleted object is not recreated and a change not applied, also by another \
                   operator; both happen once the mode is Running again, no failed request",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(pause::run(testbed, namespace)),
    },
    Scenario {
        name: "volume-expansion",
        criteria: "disks grow without a restart, and new ones have the new size; the scenario acts as the storage \
                   driver",
        gate: false,
        requires: &[Requirement::VolumeExpansion],
        run: |testbed, namespace| Box::pin(expansion::run(testbed, namespace)),
    },
    Scenario {
        name: "full-disks",
        criteria: "full disks: writes are rejected with the cause, reads continue, all pods are ready; a lower \
                   reserve is rolled out; larger disks solve it without a restart, no acknowledged write lost",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(full::run(testbed, namespace)),
    },
    Scenario {
        name: "identity-lost",
        criteria: "the Secret with the cluster file deleted, also of a hibernated cluster: reported within 60 s, \
                   nothing starts, no other one is created; the cluster recovers once it is restored",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(identity::run(testbed, namespace)),
    },
    Scenario {
        name: "disk-lost",
        criteria: "a claim deleted with its pod; then a machine lost for good, a fix rolled out to the others by \
                   rollout.override, and the member replaced; then a disk wiped: a new member syncs within 30 s of \
                   the loss of a disk, no acknowledged write lost",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(disaster::disk(testbed, namespace)),
    },
    Scenario {
        name: "scale-up-without-member",
        criteria: "3→1, keys changed and deleted, and 1→3 while the only member is down: the nodes that left serve \
                   nothing, and join once the member is back; no acknowledged write lost",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(lost::scale_up_without_member(testbed, namespace)),
    },
    Scenario {
        name: "data-lost",
        criteria: "3→1, and the only disk lost: reported, and no node serves before `kubectl kvs start-empty`; a \
                   KvsConfigMap's Secret keeps its values; `kvs import` works in a pod; 1→3: the retired disks keep \
                   their stores, which are reported and merged",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(lost::run(testbed, namespace)),
    },
    Scenario {
        name: "recreate-resources",
        criteria: "KvsCluster, KvsUser and KvsConfigMap deleted and created again: the old token ends as the cluster \
                   starts, the KvsUser takes its user back, and an adopted Secret is never deleted; pending pods count \
                   as an outage; a backup on a data disk does not count as BackedUp, and is restored from there",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(users::recreate_resources(testbed, namespace)),
    },
    Scenario {
        name: "network-partition",
        criteria: "a machine cut off for two minutes under writes: converged within 30 s of its return",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(disaster::network_partition(testbed, namespace)),
    },
    Scenario {
        name: "recreate-cluster",
        criteria: "the KvsCluster deleted and recreated: it uses its old disks and identity",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(disaster::recreate_cluster(testbed, namespace)),
    },
    Scenario {
        name: "broken-change",
        criteria: "an image that does not start or exits at once, a configuration that the operator rejects, and one \
                   that only nodes reject: Degraded reports the cause within 60 s, the other nodes serve, an old pod \
                   that restarts does not change, and reverting solves it; on new clusters, Degraded also reports a \
                   wrong storage class, an invalid certificate and a missing Secret",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(broken::run(testbed, namespace)),
    },
    Scenario {
        name: "two-operators",
        criteria: "leader killed: another operator restores a deleted object within 20 s; leader stopped: within 3 s",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(operators::run(testbed, namespace)),
    },
    Scenario {
        name: "frozen-operator",
        criteria: "leader frozen for 60 s during a rollout: another one completes it, and none of the first one's \
                   stale writes succeeds",
        gate: false,
        requires: &[Requirement::Machines, Requirement::AuditLog],
        run: |testbed, namespace| Box::pin(operators::frozen(testbed, namespace)),
    },
    Scenario {
        name: "network-policies",
        criteria: "NetworkPolicies select exactly the intended pods, and their ports are those of the pods: clients \
                   may connect from anywhere, unless `allowedClients` lists them",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(policies::run(testbed, namespace)),
    },
    Scenario {
        name: "plan",
        criteria: "`kubectl kvs plan` keeps the replicas of `kubectl scale` and removes a field that the manifest has \
                   dropped, as `kubectl apply` does on the client and on the server",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(plan::run(testbed, namespace)),
    },
    Scenario {
        name: "drain",
        criteria: "every machine drained in turn under load: the pod waits for its disk, the others serve, converged \
                   30 s after the machine is back; no failed request",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(drain::run(testbed, namespace)),
    },
    Scenario {
        name: "drain-movable-disks",
        criteria: "every pod evicted in turn under load, with disks that move with their pods: it starts on another \
                   machine, converged within 30 s; no failed request",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(drain::movable_disks(testbed, namespace)),
    },
    Scenario {
        name: "rotation",
        criteria: "the cluster's secret, the signing key for tokens and the TLS certificate replaced under load: no \
                   failed request, no restart",
        gate: false,
        requires: &[Requirement::Cli, Requirement::Plugin],
        run: |testbed, namespace| Box::pin(rotation::run(testbed, namespace)),
    },
    Scenario {
        name: "operator-scale",
        criteria: "200 hibernated clusters and 10 running ones: settled within 90 s, operator below 64 MiB, \
                   restarting it causes no write",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(scale::run(testbed, namespace)),
    },
    Scenario {
        name: "config-map-scale",
        criteria: "the operator starts with 1,000 new KvsConfigMaps, and then with 1,000 settled ones: it stays within its \
                   default limit of memory, issues a token within 30 s, and writes none of them again",
        gate: false,
        requires: &[Requirement::AuditLog],
        run: |testbed, namespace| Box::pin(scale::config_maps::run(testbed, namespace)),
    },
    Scenario {
        name: "helm",
        criteria: "an operator for one namespace from its chart; a cluster installed, upgraded, uninstalled and \
                   reinstalled, also as another release: it keeps its data; permutations of values render and pass a \
                   server-side dry run; \
                   all charts install as subcharts with the versions of Flux, and a new version restarts no pod",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(helm::run(testbed, namespace)),
    },
    Scenario {
        name: "upgrade",
        criteria: "charts, operator and nodes of the last release upgraded under load, with sessions, watchers, a \
                   KvsUser and a KvsConfigMap, in a service mesh, with a quota that fits exactly, and with another \
                   cluster applied from git: the operator requests new CRDs, pods do not change until `kubectl kvs \
                   adopt` and can return, a schema holds throughout; its clients move to TLS, and plain HTTP is refused, while \
                   a program of the last release keeps watching; no failed request, no write lost, no \
                   change missed; uninstalled and reinstalled, with CRDs, data and identity kept",
        gate: false,
        requires: &[Requirement::Helm, Requirement::Plugin, Requirement::LastRelease],
        run: |testbed, namespace| Box::pin(upgrade::run(testbed, namespace)),
    },
    Scenario {
        name: "upgrade-sites",
        criteria: "two sites of the last release have edges, a KvsUser, KvsConfigMaps, watchers and load; their \
                   operators, nodes and edges are upgraded in turn, confirm a deployment, and return; after each step, \
                   the first tokens work at both sites, and writes cross the link both ways and reach the edges; no \
                   request to a site fails, no write is lost, and no change is missed",
        gate: false,
        requires: &[
            Requirement::Helm,
            Requirement::Plugin,
            Requirement::Cli,
            Requirement::LastRelease,
        ],
        run: |testbed, namespace| Box::pin(upgrade::sites::run(testbed, namespace)),
    },
    Scenario {
        name: "orphaned-pods",
        criteria: "the StatefulSet deleted without its pods, the KvsCluster deleted without its objects and \
                   recreated: no pod restarted; `kubectl rollout restart`: no failed request; a deletion in the \
                   foreground keeps disks and identity",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(orphaned::run(testbed, namespace)),
    },
    Scenario {
        name: "copied-namespace",
        criteria: "a namespace copied with disks and Secret: two clusters that accept writes and never connect to \
                   each other",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(copied::run(testbed, namespace)),
    },
    Scenario {
        name: "gitops",
        criteria: "a KvsCluster applied every second from git: created, changed, other edits reverted, deleted, \
                   without a warning; nothing that Argo CD would prune",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(gitops::run(testbed, namespace)),
    },
    Scenario {
        name: "mesh",
        criteria: "pods with the containers of a service mesh, and plain HTTP: a cluster created, changed, scaled and deleted without \
                   a warning, no failed request; `kubectl exec` and `kubectl kvs` use the node's container",
        gate: false,
        requires: &[Requirement::AdmissionPolicies, Requirement::Plugin],
        run: |testbed, namespace| Box::pin(injected::mesh(testbed, namespace)),
    },
    Scenario {
        name: "admission-policies",
        criteria: "policies that rewrite images and resource amounts of pods and StatefulSet templates, and reject \
                   objects without a label: settled, no pod restarted for it",
        gate: false,
        requires: &[Requirement::AdmissionPolicies],
        run: |testbed, namespace| Box::pin(injected::registry(testbed, namespace)),
    },
    Scenario {
        name: "quota",
        criteria: "a namespace with too small a quota, and a second disruption budget: both reported in Kubernetes' \
                   words, and the cluster continues once they are fixed, no failed request",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(quota::run(testbed, namespace)),
    },
    Scenario {
        name: "ipv6",
        criteria: "a Kubernetes cluster with IPv6 only and its own domain: a cluster created and scaled under load, \
                   no failed request",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(ipv6::run(testbed, namespace)),
    },
    Scenario {
        name: "sites",
        criteria: "two Kubernetes clusters with equal pod networks: a cluster becomes a site, another joins by \
                   invitation, and both are updated and scaled during a partition: no failed request with sessions, \
                   nothing lost, every conflict listed; one KvsUser and KvsConfigMap manifest works at both, and of two \
                   owners, one waits and says why",
        gate: false,
        requires: &[Requirement::Machines],
        run: |testbed, namespace| Box::pin(sites::partition::run(testbed, namespace)),
    },
    Scenario {
        name: "edges",
        criteria: "pods read from the edge on their machine while the hub is stopped, also after that edge is \
                   restarted, and see changes when the hub is back; a KvsCluster waits for its invitation, and pushes \
                   what it accepted during the outage; a copy of it serves without the hub",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(edges::run(testbed, namespace)),
    },
    Scenario {
        name: "edge-changes",
        criteria: "the edges of the chart read with a token for the hub, follow wider, narrower and dropped prefixes, \
                   start with an empty invitation, and follow the owner's certificate and a new authority at the hub",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(edges::changes::run(testbed, namespace)),
    },
    Scenario {
        name: "edge-updates",
        criteria: "an update that the hub refuses stops at the first machine, which keeps serving; with a limit of two, a \
                   dead machine and one with Windows stop no update; new prefixes make no edge unready while the hub is away",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(edges::updates::run(testbed, namespace)),
    },
    Scenario {
        name: "site-lifecycle",
        criteria: "two sites rotate their secret; a copy has no links; a site that lost all disks copies the data \
                   again; a site that has left stays out; a forgotten site is refused, keeps its data, and \
                   comes back with one rejoin and one merge; a lost site is invited again; a Linux machine joins as a site",
        gate: false,
        requires: &[Requirement::Machines, Requirement::Plugin, Requirement::Cli],
        run: |testbed, namespace| Box::pin(sites::lifecycle::run(testbed, namespace)),
    },
    Scenario {
        name: "mapped-account",
        criteria: "a KvsUser for the ServiceAccount of a pod permits writes below its prefix and nowhere else",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(users::account(testbed, namespace)),
    },
    Scenario {
        name: "users",
        criteria: "a KvsUser's token is only for its prefix, is renewed after its Secret or its user is deleted, and \
                   is revoked with the KvsUser; users and Secrets of others do not change; \
                   declared groups and quotas, and the labels of a Secret, follow the manifest",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(users::run(testbed, namespace)),
    },
    Scenario {
        name: "reinstalled-users",
        criteria: "KvsUsers deleted and applied again: their access ends, and then they own their keys again; \
                   a missed deletion ends it too",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(users::reinstall(testbed, namespace)),
    },
    Scenario {
        name: "one-secret",
        criteria: "`kvs` needs only the Secret of a KvsUser, mounted or with envFrom; a running command follows when the \
                   cluster gets its owner's certificate, and when the authority is renewed",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(one_secret::run(testbed, namespace)),
    },
    Scenario {
        name: "site-users",
        criteria: "a KvsUser deleted at the first site: the application at the second one keeps working; applied again at \
                   either site, it owns its keys; \
                   deleted at sites that are apart, its access ends when they meet",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(sites::first::deletes_user(testbed, namespace)),
    },
    Scenario {
        name: "first-site-lost",
        criteria: "the status advises join_only; the first site lost with disks and Secret, and its manifest applied again: \
                   it serves nothing until it has copied the data",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(sites::first::is_lost(testbed, namespace)),
    },
    Scenario {
        name: "memory-limit",
        criteria: "a node with default settings and a limit of 256Mi imports and exports 200 MB, and gets 4 and 12 \
                   batches of 16 MB at once, without a restart; a cache above the limit is reported",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(memory::run(testbed, namespace)),
    },
    Scenario {
        name: "oidc",
        criteria: "`kubectl kvs` refreshes an expired token of the kubeconfig, and kubectl still works afterwards",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(oidc::run(testbed, namespace)),
    },
    Scenario {
        name: "deployments",
        criteria: "examples/kubernetes/gitops gives a cluster, a team with a quota and its configuration; a binding sees no \
                   mixed state in 50 changes while the operator is killed; a rollback is reverted with an event, or holds \
                   until the files are corrected; an invalid change writes nothing, and fails the \
                   waits of kubectl and Helm; a Secret with a mode; an undecrypted or ambiguous password is \
                   refused; a Job with stages; more entries than a deployment takes; a reinstalled KvsConfigMap \
                   replaces its own keys",
        gate: false,
        requires: &[Requirement::Helm],
        run: |testbed, namespace| Box::pin(deployments::run(testbed, namespace)),
    },
    Scenario {
        name: "config-map",
        criteria: "examples/kubernetes/config-map.yaml: a changed key is in the ConfigMap within 2 s; edited and \
                   deleted objects are restored within 5 s, also a Secret; objects of others, colliding names, and secret \
                   or private keys for a ConfigMap are reported and change nothing; while the cluster is hibernated, the last content stays; keys follow \
                   a ConfigMap; a refusal has one status and one event",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(config_map::run(testbed, namespace)),
    },
    Scenario {
        name: "backups",
        criteria: "KvsBackups with the operator killed or stopped as each is created: each backup is made once or \
                   reported as failed; a schedule makes one at a time and keeps the specified number; \
                   the cluster shows its last backup and a target that fails; a download; backups on a volume start a cluster, also with join_only",
        gate: false,
        requires: &[Requirement::Plugin],
        run: |testbed, namespace| Box::pin(backups::run(testbed, namespace)),
    },
    Scenario {
        name: "from-backup",
        criteria: "a cluster lost with all disks is restored from its backup in S3, with the operator killed \
                   meanwhile: nothing of the backup lost, nothing later; a missing backup and a skipped restore are \
                   reported; \
                   a restore needs no secretName",
        gate: false,
        requires: &[Requirement::S3],
        run: |testbed, namespace| Box::pin(restore::run(testbed, namespace)),
    },
    Scenario {
        name: "service-account",
        criteria: "a pod's token, verified with the API server's keys, permits writes below its prefix and is \
                   rejected elsewhere",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(accounts::run(testbed, namespace)),
    },
    Scenario {
        name: "token-review",
        criteria: "with TokenReview, a pod's token permits writes, and is rejected within two minutes of the pod's \
                   end",
        gate: false,
        requires: &[],
        run: |testbed, namespace| Box::pin(reviews::run(testbed, namespace)),
    },
    Scenario {
        name: "install",
        criteria: "install.yaml and the operator's chart of the last release are upgraded, moved to Helm and removed \
                   with the documented commands, with Helm 3 and 4 and as Argo CD does: no second set of roles is left",
        gate: false,
        requires: &[Requirement::Helm, Requirement::OtherVersions],
        run: |_testbed, _namespace| Box::pin(scripts::run("install-test")),
    },
    Scenario {
        name: "versions",
        criteria: "API servers and controller managers 1.33 to 1.36 accept what the operator applies, and reject \
                   invalid manifests with the same messages",
        gate: false,
        requires: &[Requirement::OtherVersions],
        run: |testbed, namespace| Box::pin(versions::run(testbed, namespace)),
    },
    Scenario {
        // Last, since it checks the requests of all others.
        name: "rbac",
        criteria: "every permission used is granted, every one granted is used, and Secrets are never listed",
        gate: false,
        requires: &[Requirement::AuditLog],
        run: |testbed, _namespace| Box::pin(async { rbac::run(testbed) }),
    },
];
