//! Why a step is blocked.

use std::fmt;

use kvs_types::release::OLDEST;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::observed::Ordinal;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlockedReason {
    /// There are disks, but not the Secret that they belong to.
    ClusterFileLost,
    /// The cluster has `join_only`, but not the Secret with this name.
    ClusterFileRequired(String),
    ClusterFileUnusable(String),
    /// The cluster had data, and no member has it any more. With the disks of nodes that left before.
    DataLost(Vec<Ordinal>),
    /// No node of this site has data, which has to come from another site.
    AwaitingLink,
    /// No node has data, and `join_only` forbids an empty store.
    JoinOnly {
        is_site: bool,
        has_backup: bool,
    },
    /// A person has made this node of a site leave.
    NodeLeft(Ordinal),
    /// A person has made all nodes of a site leave.
    SiteLeft,
    /// `spec.rotation` cannot reach the other sites.
    RotationRefused,
    /// Empty nodes wait for a disk that may have data.
    DiskUnexamined(Ordinal),
    /// The node on this disk has left, and there is no member for it to join.
    NoMemberServes(Ordinal),
    /// This node has this version, which the operator does not support.
    NodesTooOld(Ordinal, String),
    /// An unused disk may have data that the members never had.
    ForeignDisk(Ordinal),
    /// A node reaches nodes whose store was founded apart from its own.
    OtherStore(Ordinal),
    InvalidConfig(String),
    /// It is being deleted, or its controller has not processed the last change.
    StatefulSetPending,
    PodMissing(Ordinal),
    PodRefused(Ordinal, String),
    PodTerminating(Ordinal),
    PodNotReady(Ordinal, Option<String>),
    Fenced(Ordinal),
    /// The pod's template does not support fencing.
    OldTemplate(Ordinal),
    MemberUnreachable(Ordinal),
    MemberSyncing(Ordinal),
    /// It has not reloaded the cluster's secrets.
    StaleSecrets(Ordinal),
    /// They have not synced since the later one became ready.
    NotSynced(Ordinal, Ordinal),
    CanaryNotPromoted(String),
    /// Clients may not have received the address and the CAs that restarted pods need.
    ClientsUpdating,
    /// The Secret with this name has no certificate, so a restarted pod would not start.
    CertificateMissing(String),
    MemberLeaving(Ordinal),
    /// Services may still route clients to it.
    MemberDraining(Ordinal),
    /// Only a user can decide that it is lost.
    MemberDown(Ordinal, Option<Uuid>),
    /// A node in `spec.forget` is alive.
    MemberAlive(Uuid),
    /// A disk that is to be replaced is in use.
    DiskInUse(Ordinal),
    /// Not every node confirms yet that a member is gone.
    RemovalUnconfirmed(Ordinal),
    /// A disk is to be replaced, but no reachable node has data.
    NoDataElsewhere(Ordinal),
    /// A disk holds writes that may exist nowhere else.
    RescueFile(Ordinal),
    /// In Kubernetes' words.
    DisruptionBudget(String),
    /// Several budgets select a pod, which Kubernetes then never evicts. These are the other ones.
    ConflictingBudgets(Ordinal, Vec<String>),
    StepFailed(String),
    /// A new pod would use a disk that is being deleted.
    DiskTerminating(Ordinal),
    /// The disk was deleted, and will be gone once its pod ends.
    DiskDeleted(Ordinal),
    Restoring,
    RestoreFailing(String),
    NoNodeReachable,
}

impl BlockedReason {
    /// The `reason` of conditions and events.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::ClusterFileLost | Self::ClusterFileRequired(_) => "IdentityLost",
            Self::ClusterFileUnusable(_) => "IdentityUnusable",
            Self::DataLost(_) => "DataLost",
            Self::AwaitingLink => "AwaitingLink",
            Self::JoinOnly { .. } => "JoinOnly",
            Self::NodeLeft(_) => "NodeLeft",
            Self::SiteLeft => "SiteLeft",
            Self::RotationRefused => "RotationRefused",
            Self::DiskUnexamined(_) => "DiskUnexamined",
            Self::NoMemberServes(_) => "NoMemberServes",
            Self::NodesTooOld(..) => "NodesTooOld",
            Self::ForeignDisk(_) => "ForeignDisk",
            Self::OtherStore(_) => "OtherStore",
            Self::InvalidConfig(_) => "ConfigurationRefused",
            Self::StatefulSetPending => "StatefulSetUnsettled",
            Self::PodMissing(_) | Self::PodTerminating(_) | Self::PodNotReady(..) => "PodNotReady",
            Self::PodRefused(..) => "PodRefused",
            Self::Fenced(_) => "Fenced",
            Self::OldTemplate(_) => "OldTemplate",
            Self::MemberUnreachable(_) | Self::NoNodeReachable => "NoAnswer",
            Self::MemberSyncing(_) => "CatchingUp",
            Self::StaleSecrets(_) => "OldSecrets",
            Self::NotSynced(..) => "NotAgreed",
            Self::CanaryNotPromoted(_) => "Canary",
            Self::ClientsUpdating => "ClientsUpdating",
            Self::CertificateMissing(_) => "CertificateMissing",
            Self::MemberLeaving(_) => "Leaving",
            Self::MemberDraining(_) => "Draining",
            Self::MemberDown(..) => "MemberDead",
            Self::MemberAlive(_) => "MemberLives",
            Self::DiskInUse(_) => "MemberServes",
            Self::RemovalUnconfirmed(_) => "NoProof",
            Self::NoDataElsewhere(_) => "NoWitness",
            Self::RescueFile(_) => "RescueFile",
            Self::DisruptionBudget(_) => "DisruptionBudget",
            Self::ConflictingBudgets(..) => "DisruptionBudgets",
            Self::StepFailed(_) => "StepFailed",
            Self::DiskTerminating(_) => "DiskGoing",
            Self::DiskDeleted(_) => "DiskDeleted",
            Self::Restoring => "Restoring",
            Self::RestoreFailing(_) => "RestoreFails",
        }
    }

    /// Omits the texts of other programs, in which numbers change while the reason stays.
    #[must_use]
    pub fn without_details(mut self) -> Self {
        match &mut self {
            Self::ClusterFileUnusable(text)
            | Self::InvalidConfig(text)
            | Self::PodRefused(_, text)
            | Self::DisruptionBudget(text)
            | Self::StepFailed(text)
            | Self::RestoreFailing(text) => text.clear(),
            Self::PodNotReady(_, text) => *text = None,
            _ => {}
        }
        self
    }

    /// Whether it only resolves by an action of the user.
    pub const fn needs_user_action(&self) -> bool {
        matches!(
            self,
            Self::ClusterFileLost
                | Self::ClusterFileRequired(_)
                | Self::ClusterFileUnusable(_)
                | Self::JoinOnly { .. }
                | Self::DataLost(_)
                | Self::NodeLeft(_)
                | Self::SiteLeft
                | Self::RotationRefused
                | Self::NodesTooOld(..)
                | Self::ForeignDisk(_)
                | Self::InvalidConfig(_)
                | Self::CertificateMissing(_)
                | Self::Fenced(_)
                | Self::OldTemplate(_)
                | Self::MemberDown(..)
                | Self::MemberAlive(_)
                | Self::DiskInUse(_)
                | Self::NoDataElsewhere(_)
                | Self::RescueFile(_)
                | Self::ConflictingBudgets(..)
                | Self::StepFailed(_)
                | Self::DiskDeleted(_)
                | Self::RestoreFailing(_)
        )
    }
}

impl fmt::Display for BlockedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterFileLost => f.write_str(
                "the cluster has disks, but the Secret with its cluster file is missing: restore the Secret; \
                 with another one the disks cannot be used",
            ),
            Self::ClusterFileRequired(secret) => write!(
                f,
                "spec.config.join_only forbids a new store, and Secret {secret} with the cluster file of the existing one is \
                 missing: create it from your copy or from that of another site; to start a new store, remove the setting"
            ),
            Self::JoinOnly { is_site, has_backup } => join_only(f, *is_site, *has_backup),
            Self::ClusterFileUnusable(why) => {
                write!(f, "the Secret with the cluster file cannot be used: {why}")
            }
            Self::DataLost(retired) => data_lost(f, retired),
            Self::AwaitingLink => f.write_str(
                "no node of this site has data, so they wait for a link to another site: see the condition Linked; \
                 restore a backup only if all sites are lost",
            ),
            Self::NodeLeft(at) => write!(
                f,
                "node {at} has left the store, and stays out: to bring it back, run `kvs cluster rejoin --yes` in its pod"
            ),
            Self::SiteLeft => f.write_str(
                "all nodes of this site have left the store, and their disks are kept: delete the KvsCluster and its \
                 claims; `kubectl kvs invite` at another site lets it join again",
            ),
            Self::RotationRefused => f.write_str(
                "spec.rotation would lock the other sites out: set it to 0, and rotate the secret at all sites with \
                 `kvs cluster rotate`",
            ),
            Self::DiskUnexamined(at) => write!(
                f,
                "disk {at} may have data, and its node does not answer: get pod {at} running or, if the disk is not \
                 needed, delete its claim and its pod"
            ),
            Self::NoMemberServes(at) => {
                write!(f, "node {at} has left the cluster, and joins again only once a member serves")
            }
            Self::NodesTooOld(at, version) => write!(
                f,
                "node {at} runs {version}, and this operator needs {OLDEST} or later: set spec.image of the KvsCluster \
                 to each later release in turn until all nodes run {OLDEST}, or upgrade them with the operator of {OLDEST}"
            ),
            Self::ForeignDisk(at) => write!(
                f,
                "disk {at} may have data that the current members never had: raise spec.replicas to examine it, or \
                 delete the claim yourself"
            ),
            Self::OtherStore(at) => write!(f, "node {at} and other nodes have different stores"),
            Self::InvalidConfig(why) => write!(f, "spec.config is invalid: {why}"),
            Self::StatefulSetPending => f.write_str("Kubernetes has not processed the last change yet"),
            Self::PodMissing(at) => write!(f, "pod {at} does not exist yet"),
            Self::PodRefused(at, why) => write!(f, "pod {at} is refused: {why}"),
            Self::PodTerminating(at) => write!(f, "pod {at} is terminating"),
            Self::PodNotReady(at, None) => write!(f, "pod {at} is not ready"),
            Self::PodNotReady(at, Some(why)) => write!(f, "pod {at} is not ready: {why}"),
            Self::Fenced(at) => {
                write!(f, "node {at} is fenced: remove it from spec.fenced to start it")
            }
            Self::OldTemplate(at) => write!(
                f,
                "pod {at} has a template of an older operator, whose nodes cannot be fenced: remove it from \
                 spec.fenced, or update the pods with `kubectl kvs adopt`"
            ),
            Self::MemberUnreachable(at) => write!(f, "node {at} does not answer on its peer port"),
            Self::MemberSyncing(at) => write!(f, "node {at} is still syncing"),
            Self::StaleSecrets(at) => write!(
                f,
                "node {at} has not reloaded the cluster's secrets yet, which Kubernetes delivers within two minutes"
            ),
            Self::NotSynced(one, other) => {
                write!(f, "nodes {one} and {other} have not synced since the last of them started")
            }
            Self::CanaryNotPromoted(template) => write!(
                f,
                "the canaries have template {template}: release it to all pods with `kubectl kvs promote`, or revert \
                 the change"
            ),
            Self::ClientsUpdating => f.write_str(
                "clients need the address and the CAs for the new spec.tls first, which reach their pods within three minutes",
            ),
            Self::CertificateMissing(secret) => write!(
                f,
                "Secret {secret}, which spec.tls.secretName names, is missing or has no certificate in tls.crt: provide \
                 one, or revert the change"
            ),
            Self::MemberLeaving(at) => write!(f, "node {at} is leaving: others still lack some of its data"),
            Self::MemberDraining(at) => write!(f, "node {at} is drained; clients may still be routed to it"),
            Self::MemberDown(at, node) => {
                let id = node.map_or_default(|node| format!(" ({node})"));
                write!(
                    f,
                    "member {at}{id} does not answer: bring it back or, if it is lost, add its id to spec.forget"
                )
            }
            Self::MemberAlive(node) => write!(
                f,
                "node {node} in spec.forget is alive, or was when it was added: remove it from spec.forget, and add it \
                 again if it is lost"
            ),
            Self::DiskInUse(at) => write!(f, "pod {at} is ready, so its disk is not replaced"),
            Self::RemovalUnconfirmed(at) => write!(f, "not every node confirms yet that member {at} has left"),
            Self::NoDataElsewhere(at) => write!(
                f,
                "no node that answers has any data: bring disk {at} back or, if it is lost, delete its claim and its \
                 pod yourself"
            ),
            Self::RescueFile(at) => write!(
                f,
                "disk {at} has a kept store or a rescue file with writes that its node set aside: check whether \
                 they are still needed, and delete the claim yourself"
            ),
            Self::DisruptionBudget(why) => write!(f, "no disruption is allowed now: {why}"),
            Self::ConflictingBudgets(at, names) => write!(
                f,
                "PodDisruptionBudget {} also selects pod {at}, and Kubernetes evicts no pod that several budgets select: \
                 exclude the pods of this cluster, which has a budget of its own",
                names.join(" and ")
            ),
            Self::StepFailed(why) => f.write_str(why),
            Self::DiskTerminating(at) => write!(f, "disk {at} is being deleted"),
            Self::DiskDeleted(at) => write!(
                f,
                "the claim of disk {at} was deleted, and the disk is lost once its pod ends: delete pod {at} yourself \
                 when the other nodes have its data"
            ),
            Self::Restoring => f.write_str("the backup is being restored"),
            Self::RestoreFailing(why) => write!(f, "the backup cannot be restored: {why}"),
            Self::NoNodeReachable => f.write_str("no node answers on its peer port"),
        }
    }
}

fn join_only(f: &mut fmt::Formatter<'_>, is_site: bool, has_backup: bool) -> fmt::Result {
    let remedy = if is_site {
        "the nodes copy the data once a link to another site works, so check that its spec.site.links has the current \
         address of this one, or add its address here"
    } else {
        "bring a disk back, or delete the KvsCluster and its claims, and create it with spec.bootstrap.fromBackup"
    };
    let otherwise = if has_backup {
        "a backup is restored only into a new KvsCluster without claims and without the setting"
    } else {
        "to start a new store, remove the setting"
    };
    write!(
        f,
        "no node has data, and spec.config.join_only forbids an empty store: {remedy}; {otherwise}"
    )
}

fn data_lost(f: &mut fmt::Formatter<'_>, retired: &[Ordinal]) -> fmt::Result {
    f.write_str(
        "all keys, users and tokens are gone, because the disks of all members were lost or emptied: bring a disk \
         back; or delete the KvsCluster and its claims, and create it with spec.bootstrap.fromBackup; or accept the \
         loss with `kubectl kvs start-empty`",
    )?;
    if retired.is_empty() {
        return Ok(());
    }
    let disks: Vec<String> = retired.iter().map(|at| format!("disk {at}")).collect();
    write!(
        f,
        "; older data is on {} from before a scale-down: to merge it, keep the claims, start empty and scale up",
        disks.join(" and ")
    )
}
