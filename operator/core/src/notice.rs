//! What was skipped or set aside. No step waits for it, but a user must learn of it: each notice is a condition
//! and an event of the `KvsCluster`, and a line of `kubectl kvs plan`.

use std::fmt;

use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::connection::has_one_scheme;
use crate::crd::{MAX_SUPPORTED_REPLICAS, MOVED_TO, TlsMode};
use crate::desired::DesiredState;
use crate::observed::{
    Membership, ObservedClaim, ObservedMember, ObservedState, Ordinal, StoreState,
};
use crate::status::time;

/// Type of the condition for [`Notice::FoundedApart`].
pub const FOUNDED_APART: &str = "FoundedApart";
/// Type of the condition for [`Notice::EdgeCopied`].
pub const EDGE_COPIED: &str = "EdgeCopied";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The names of the nodes of two stores that refuse each other.
    FoundedApart(Vec<String>, Vec<String>),
    /// The pods whose disks have kept stores or rescue files.
    StoreKept(Vec<String>),
    /// The uid of the namespace of an edge that is kept from its hub, since it is a copy.
    EdgeCopied(String),
    /// The backup that was not restored, since there were disks.
    RestoreSkipped(String),
    /// The disk that was not replaced, since its node served.
    ReplacementSkipped(Ordinal),
    /// The members that no pod runs, each with the name of its former pod where that is known.
    MemberWithoutPod(Vec<(Uuid, Option<String>)>),
    /// A node in `spec.forget` that is a member at another site.
    RemoteMember(Uuid),
    /// When `spec.rollout.override` expired.
    OverrideExpired(UnixMillis),
    /// The `ServiceMonitor` of `spec.monitoring` cannot be created.
    MonitoringSkipped,
    /// `spec.replicas` is above [`MAX_SUPPORTED_REPLICAS`].
    UnsupportedSize,
    /// The store has other sites, and this manifest would start an empty one if it were applied anew.
    MayStartEmpty,
    /// The release of this node has no certificates of the store's CA.
    TlsUnavailable(Ordinal),
    /// Clients use plain HTTP, which may only be the default of an earlier release.
    PlainHttp,
}

/// All notices, the most important first.
pub fn notices(desired: &DesiredState, observed: &ObservedState) -> Vec<Notice> {
    let all = [
        founded_apart,
        store_kept,
        edge_copied,
        restore_skipped,
        replacement_skipped,
        member_without_pod,
        remote_member,
        override_expired,
        monitoring_skipped,
        unsupported_size,
        may_start_empty,
        tls_unavailable,
        plain_http,
    ];
    all.iter().filter_map(|find| find(desired, observed)).collect()
}

fn founded_apart(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let apart = |member: &ObservedMember| -> Vec<String> {
        let peers = member.peers.iter().filter(|(_, peer)| peer.has_other_store());
        peers.map(|(node, peer)| peer.name.clone().unwrap_or_else(|| node.to_string())).collect()
    };
    let members = observed.members.values().filter(|member| member.is_member());
    let mut members = members.map(|member| (member, apart(member)));
    let (first, mut theirs) = members.find(|(_, theirs)| !theirs.is_empty())?;
    theirs.sort_unstable();
    let ours = observed.members.iter().filter(|(_, member)| first.counts_as_member(member.node));
    Some(Notice::FoundedApart(ours.map(|(at, _)| desired.names.pod(*at)).collect(), theirs))
}

fn store_kept(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let has_one = |(at, claim): &(&Ordinal, &ObservedClaim)| {
        observed.members.get(at).map_or(claim.rescue, |member| member.rescue)
    };
    let pods = observed.claims.iter().filter(has_one).map(|(at, _)| desired.names.pod(*at));
    Some(pods.collect::<Vec<_>>()).filter(|pods| !pods.is_empty()).map(Notice::StoreKept)
}

fn edge_copied(_: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    observed.copied_edge.clone().map(Notice::EdgeCopied)
}

fn restore_skipped(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let is_old =
        |claim: &ObservedClaim| claim.inherited && !claim.deleting && claim.restore.is_none();
    desired
        .backup
        .clone()
        .filter(|_| observed.claims.values().any(is_old))
        .map(Notice::RestoreSkipped)
}

fn replacement_skipped(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let replace = desired.replace.as_ref()?;
    let rejected = &observed.claims.get(&replace.ordinal)?.rejected_requests;
    rejected.contains(&replace.request).then_some(Notice::ReplacementSkipped(replace.ordinal))
}

fn member_without_pod(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let all = observed.members_without_pod().into_iter();
    let remaining = all.filter(|(node, _)| !desired.forget.contains(node));
    let members: Vec<_> = remaining.map(|(node, name)| (node, name.map(str::to_owned))).collect();
    (!members.is_empty()).then_some(Notice::MemberWithoutPod(members))
}

fn remote_member(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let serving = observed.members.values().filter(|member| member.is_serving());
    let peers = serving.flat_map(|member| &member.peers);
    let mut remote = peers.filter(|(_, peer)| peer.remote && peer.membership == Membership::Joined);
    remote
        .find(|(node, _)| desired.forget.contains(node))
        .map(|(node, _)| Notice::RemoteMember(*node))
}

fn override_expired(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let (_, expires) = desired.check_override?;
    (expires <= observed.now).then_some(Notice::OverrideExpired(expires))
}

fn monitoring_skipped(_: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    observed.lacks_monitor_kind.then_some(Notice::MonitoringSkipped)
}

fn unsupported_size(desired: &DesiredState, _: &ObservedState) -> Option<Notice> {
    (desired.replicas > MAX_SUPPORTED_REPLICAS).then_some(Notice::UnsupportedSize)
}

fn may_start_empty(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let is_safe = desired.join_only || desired.names.joined_site.is_some();
    (observed.store == StoreState::Shared && !is_safe).then_some(Notice::MayStartEmpty)
}

fn tls_unavailable(desired: &DesiredState, observed: &ObservedState) -> Option<Notice> {
    let mut members = observed.members.iter();
    let (at, _) = members.find(|(_, it)| it.version.as_deref().is_some_and(has_one_scheme))?;
    (desired.tls.mode == TlsMode::Auto).then_some(Notice::TlsUnavailable(*at))
}

fn plain_http(desired: &DesiredState, _: &ObservedState) -> Option<Notice> {
    let tls = &desired.tls;
    (tls.mode == TlsMode::Off && tls.allow_plain_http.is_none()).then_some(Notice::PlainHttp)
}

impl Notice {
    /// The type and the reason of its condition.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::FoundedApart(..) => FOUNDED_APART,
            Self::StoreKept(_) => "StoreKept",
            Self::EdgeCopied(_) => EDGE_COPIED,
            Self::RestoreSkipped(_) => "RestoreSkipped",
            Self::ReplacementSkipped(_) => "ReplacementSkipped",
            Self::MemberWithoutPod(_) => "MemberWithoutPod",
            Self::RemoteMember(_) => "RemoteMember",
            Self::OverrideExpired(_) => "OverrideExpired",
            Self::MonitoringSkipped => "MonitoringSkipped",
            Self::UnsupportedSize => "UnsupportedSize",
            Self::MayStartEmpty => "MayStartEmpty",
            Self::TlsUnavailable(_) => "TlsUnavailable",
            Self::PlainHttp => "PlainHttp",
        }
    }

    /// Whether clients may miss acknowledged writes, or fail to connect.
    pub const fn degrades(&self) -> bool {
        matches!(self, Self::FoundedApart(..) | Self::StoreKept(_) | Self::EdgeCopied(_))
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FoundedApart(one, other) => write!(
                f,
                "the store on {} and the store on {} were founded apart, so both serve but do not replicate: run `kvs \
                 cluster rejoin --yes` in each pod of the store that is to give way, then `kvs cluster merge` there",
                one.join(", "),
                other.join(", ")
            ),
            Self::StoreKept(pods) => write!(
                f,
                "a store that was set aside on the disk of {} may have writes that the cluster lacks: in that pod, `kvs \
                 cluster merge` merges it, and `kvs cluster kept --delete --yes` deletes it",
                pods.join(", ")
            ),
            Self::EdgeCopied(uid) => write!(
                f,
                "this edge comes from a backup or from another namespace, so it does not connect to its hub: if no \
                 other edge pushes with its invitation, annotate the KvsCluster with {MOVED_TO}={uid}"
            ),
            Self::RestoreSkipped(backup) => write!(
                f,
                "backup {backup} is not restored, because the cluster uses disks that existed before it: to restore \
                 the backup, create a KvsCluster with another name; or, unless the backup is on one of these disks, delete \
                 the KvsCluster and its claims, and create it again"
            ),
            Self::ReplacementSkipped(at) => write!(
                f,
                "disk {at} is not replaced, because its node served when that was requested: request it again if the \
                 disk is lost, or remove the annotation kvs.kalzu.dev/replace"
            ),
            Self::MemberWithoutPod(members) => {
                let describe = |(node, name): &(Uuid, Option<String>)| match name {
                    Some(name) => format!("{node} (formerly {name})"),
                    None => node.to_string(),
                };
                write!(
                    f,
                    "no pod runs member {}, and the cluster purges no tombstones without it: bring its disk back or, if \
                     that is lost, add its id to spec.forget",
                    members.iter().map(describe).collect::<Vec<_>>().join(" or ")
                )
            }
            Self::RemoteMember(node) => write!(
                f,
                "node {node} in spec.forget is not removed, because it belongs to another site: forget it there or, if \
                 that whole site is lost, run `kvs cluster remove --site NAME`"
            ),
            Self::OverrideExpired(at) => write!(
                f,
                "spec.rollout.override expired at {}, so all safety checks apply again: remove it, or set a later time",
                time(*at).0
            ),
            Self::MonitoringSkipped => f.write_str(
                "spec.monitoring has no effect, because the API server does not know the kind ServiceMonitor: install \
                 the Prometheus operator, or remove spec.monitoring",
            ),
            Self::UnsupportedSize => write!(
                f,
                "clusters with more than {MAX_SUPPORTED_REPLICAS} nodes are not tested: lower spec.replicas"
            ),
            Self::MayStartEmpty => f.write_str(
                "if this site is lost, its manifest would start an empty or restored store instead of copying the data of \
                 another site: set spec.config.join_only to true, which restarts no pod",
            ),
            Self::TlsUnavailable(at) => write!(
                f,
                "node {at} runs a release before 0.6, which serves plain HTTP although spec.tls.mode is Auto: TLS begins \
                 once all nodes run 0.6, so remove or change spec.image if it names an earlier release"
            ),
            Self::PlainHttp => f.write_str(
                "tokens and values cross the network unencrypted: set spec.tls to {mode: Auto, allowPlainHttp: true}, and \
                 allowPlainHttp to false once all clients use TLS; if a service mesh or a proxy encrypts them, set only \
                 spec.tls.allowPlainHttp to true",
            ),
        }
    }
}
