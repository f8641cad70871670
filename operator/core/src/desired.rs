//! Desired state, as far as it decides the next step.

use std::collections::BTreeSet;

use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::build::{claim, claim_template_hash};
use crate::crd::{KvsCluster, Mode, PROMOTE, REPLACE, Retain, START_EMPTY, SafetyCheck, Tls};
use crate::names::Names;
use crate::observed::Ordinal;
use crate::quantity;

/// A request to replace a lost disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskReplacement {
    pub ordinal: Ordinal,
    /// The uid of the claim to replace.
    pub claim: String,
    /// The whole request. Each request has another value.
    pub request: String,
}

impl DiskReplacement {
    /// Parses the annotation `ORDINAL/UID/ANYTHING`. Commas separate requests in the claim's annotation, so
    /// there are none in one.
    fn read(text: &str) -> Option<Self> {
        let (ordinal, request) = text.split_once('/')?;
        let claim = request.split('/').next()?.to_owned();
        Some(Self { ordinal: ordinal.parse().ok()?, claim, request: request.replace(',', " ") })
    }
}

/// What a `KvsCluster` asks for.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredState {
    pub names: Names,
    /// Whether `spec.site` is set.
    pub is_site: bool,
    /// Whether `spec.config.join_only` forbids an empty store, and the start of a restore.
    pub join_only: bool,
    pub replicas: u32,
    pub mode: Mode,
    pub tls: Tls,
    pub forget: BTreeSet<Uuid>,
    /// Nodes to fence.
    pub fenced: BTreeSet<Ordinal>,
    /// Of each disk, in bytes.
    pub size: u64,
    /// `None`: the default class.
    pub class: Option<String>,
    /// Hash of everything in the claim template but its size, by [`crate::build::claim_template_hash`].
    pub claim_template: String,
    pub retain: Retain,
    /// Pods that get a change before it is promoted; `None` once it is.
    pub canary: Option<u32>,
    /// The check that `rollout.override` skips, and until when.
    pub check_override: Option<(SafetyCheck, UnixMillis)>,
    pub replace: Option<DiskReplacement>,
    /// The empty node by which a user has accepted the loss of all data.
    pub start_empty: Option<Uuid>,
    /// The number of the last rotation that is asked for.
    pub rotation: u32,
    /// Name of the backup to start from.
    pub backup: Option<String>,
    /// Hash of the active pod template.
    pub template_hash: String,
    /// Whether `spec.image` is set. Otherwise a new template has the image of this release.
    pub pins_image: bool,
}

impl DesiredState {
    /// With the hash of the active pod template.
    pub fn new(cluster: &KvsCluster, template_hash: &str) -> Self {
        let spec = &cluster.spec;
        let check_override = spec.rollout.check_override.as_ref();
        let names = Names::of(cluster);
        Self {
            claim_template: claim_template_hash(&claim(&names, spec, 0)),
            class: spec.storage.storage_class_name.clone(),
            names,
            is_site: spec.site.is_some(),
            join_only: spec.config.is_join_only(),
            replicas: count(spec.replicas),
            mode: spec.mode,
            tls: spec.tls.clone(),
            forget: spec.forget.iter().filter_map(|id| id.parse().ok()).collect(),
            fenced: spec.fenced.iter().copied().map(count).collect(),
            size: quantity::bytes(&spec.storage.size).unwrap_or_default(),
            retain: spec.storage.retain,
            canary: spec.rollout.canary.map(count).filter(|_| !is_promoted(cluster, template_hash)),
            check_override: check_override.map(|one| (one.gate, millis(one.expires.0))),
            replace: annotation(cluster, REPLACE).and_then(DiskReplacement::read),
            start_empty: annotation(cluster, START_EMPTY).and_then(|node| node.parse().ok()),
            rotation: count(spec.rotation),
            backup: spec.bootstrap.as_ref().map(|begins| begins.from_backup.name.clone()),
            template_hash: template_hash.to_owned(),
            pins_image: spec.image.is_some(),
        }
    }

    /// Whether `rollout.override` skips this check now.
    pub fn skips_check(&self, gate: SafetyCheck, now: UnixMillis) -> bool {
        self.check_override.is_some_and(|(without, until)| {
            let covers = without == gate || without == SafetyCheck::Readiness;
            covers && now < until
        })
    }
}

fn count(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}

fn millis(time: jiff::Timestamp) -> UnixMillis {
    UnixMillis(u64::try_from(time.as_millisecond()).unwrap_or_default())
}

pub(crate) fn annotation<'a>(cluster: &'a KvsCluster, name: &str) -> Option<&'a str> {
    cluster.metadata.annotations.as_ref()?.get(name).map(String::as_str)
}

fn is_promoted(cluster: &KvsCluster, template_hash: &str) -> bool {
    annotation(cluster, PROMOTE) == Some(template_hash)
}
