//! Reads what this store has, so that `kvs_core::store_merge` can decide about each record of the other one.

use kvs_core::erasure::Erasures;
use kvs_core::id::NodeTag;
use kvs_core::members::Member;
use kvs_core::record_kind::RecordKind;
use kvs_core::rules;
use kvs_core::seen::Seen;
use kvs_core::store_merge::access::{opens, reveals};
use kvs_core::store_merge::provenance::{Provenance, merge_again};
use kvs_core::store_merge::{
    Kept, MergeBatch, MergeContext, MergeStep, Offer, Withheld, is_merged,
};
use kvs_core::wire::VersionError;
use kvs_core::{Body, Key, Meta, RecordId, Timestamp, UnixMillis, Version, VersionId};
use kvs_runtime::database::edges::EdgeRecord;
use kvs_storage::records::View;
use kvs_storage::store::{Column, StoreError, rows};

use crate::operations::values::new_version_id;

/// A decoded [`Offer`].
pub(super) struct Offered {
    record: RecordId,
    version: Version,
    earlier: Vec<VersionId>,
    governing: Option<(RecordId, Version)>,
}

impl Offered {
    pub(super) fn decode(offer: Offer) -> Result<Self, VersionError> {
        let (record, version) = offer.current.decode()?;
        let governing = offer.governing.map(|governing| governing.decode()).transpose()?;
        Ok(Self { record, version, earlier: offer.earlier, governing })
    }
}

/// What becomes of one record.
pub(super) struct Planned {
    pub(super) record: RecordId,
    pub(super) step: MergeStep,
    /// To be saved once the step is carried out.
    pub(super) provenance: Option<Provenance>,
    /// Whether this store may have deleted the record that is added, and purged its tombstone.
    pub(super) may_be_purged: bool,
}

pub(super) struct Planner {
    batch: MergeBatch,
    /// What this store had seen when it gave up the other one.
    receipt: Seen,
    /// Whether the two stores were once one.
    was_member: bool,
    erasures: Erasures,
    purge_horizon: Timestamp,
    latest_date: UnixMillis,
    is_dry_run: bool,
}

impl Planner {
    pub(super) fn new(
        view: &View<'_>,
        batch: MergeBatch,
        purge_horizon: Timestamp,
        latest_date: UnixMillis,
        is_dry_run: bool,
    ) -> Result<Self, StoreError> {
        let record = batch.member.as_ref().and_then(|member| member.receipt().ok());
        let found = record.map(|record| view.row(&record)).transpose()?.flatten();
        let receipt = found.and_then(|(_, version)| {
            let Body::Value(value) = version.body else { return None };
            serde_json::from_slice(&value.bytes().ok()?).ok()
        });
        let record = batch.member.as_ref().and_then(|member| Member::record(member.node).ok());
        Ok(Self {
            was_member: record.map(|record| view.row(&record)).transpose()?.flatten().is_some(),
            batch,
            receipt: receipt.unwrap_or_default(),
            erasures: view.erasures()?,
            purge_horizon,
            latest_date,
            is_dry_run,
        })
    }

    pub(super) fn plan(
        &self,
        view: &View<'_>,
        offers: Vec<Offered>,
    ) -> Result<Vec<Planned>, StoreError> {
        // The sender knows both cluster files, and has left out the tokens and signing keys if they differ.
        let has_same_cluster_file = true;
        let merged = offers
            .into_iter()
            .filter(|offered| is_merged(&offered.record, &offered.version, has_same_cluster_file));
        merged.map(|offered| self.step(view, &offered)).collect()
    }

    fn step(&self, view: &View<'_>, offered: &Offered) -> Result<Planned, StoreError> {
        let Offered { record, version, earlier, .. } = offered;
        let saved = Provenance::record(record).ok().map(|at| view.row(&at)).transpose()?.flatten();
        let provenance = saved.and_then(|(_, saved)| Provenance::parse(&saved));
        let ours = view.row(record)?.map(|(_, ours)| match &provenance {
            Some(provenance) => provenance.redate(ours),
            None => ours,
        });
        let was_here = version.writes().all(|(node, timestamp)| {
            self.batch.remote_members.contains(&node)
                || self.receipt.covers(NodeTag::of(node), timestamp)
        });
        let had_up_to = if was_here { Timestamp::MAX } else { self.batch.replicated_up_to };
        let looks_later = ours.as_ref().is_some_and(|ours| version.rank() > ours.rank());
        let context = MergeContext {
            now: view.now,
            latest_date: self.latest_date,
            replicated_up_to: self.batch.replicated_up_to,
            purged_up_to: had_up_to.min(self.purge_horizon),
            is_replaced_there: ours.as_ref().is_some_and(|ours| earlier.contains(&ours.uuid)),
            is_replaced_here: looks_later && is_in_history(view, record, version.uuid)?,
            new_id: new_version_id(),
        };
        let is_undated = provenance.is_none() && !was_here;
        let (step, provenance) =
            merge_again(record, (ours.as_ref(), provenance.as_ref()), version, &context);
        // The delete of an erased value is purged long before its erasure.
        if matches!(step.body(), Some(Body::Value(_)))
            && self.erasures.covers(&record.key, &version.head())
        {
            let (record, step) = (record.clone(), MergeStep::Keep(Kept::Erased));
            return Ok(Planned { record, step, provenance: None, may_be_purged: false });
        }
        let withheld = match (step.body(), RecordKind::of(record)) {
            _ if step == MergeStep::Keep(Kept::Newer)
                && is_undated
                && version.timestamp > self.batch.replicated_up_to
                && may_be_from_old_merge(view, ours.as_ref())? =>
            {
                Some(Withheld::DateExpired)
            }
            _ if self.batch.may_open => None,
            (Some(body), RecordKind::Metadata) => {
                opens_own_keys(view, &record.key, body)?.then_some(Withheld::OpensKeys)
            }
            (Some(Body::Value(_)), RecordKind::Value) => {
                self.is_revealed(view, offered)?.then_some(Withheld::Revealed)
            }
            (Some(_), RecordKind::Edge | RecordKind::Enrolment | RecordKind::EdgeSecret) => {
                admits_devices(ours.as_ref(), version).then_some(Withheld::AdmitsDevices)
            }
            _ => None,
        };
        Ok(Planned {
            record: record.clone(),
            step: withheld.map_or(step, MergeStep::Withhold),
            provenance,
            may_be_purged: self.was_member
                && ours.is_none()
                && version.timestamp <= self.purge_horizon,
        })
    }

    /// Whether users could read a value here who cannot in its own store.
    fn is_revealed(&self, view: &View<'_>, offered: &Offered) -> Result<bool, StoreError> {
        let Some((record, version)) = offered.governing.clone() else { return Ok(false) };
        let Body::Meta(there) = version.body.clone() else { return Ok(false) };
        let (governor, mut here) = view.governing_metadata(&offered.record.key)?.unzip();
        // A real merge has written the metadata by now. Both keys are ancestors of the value, so the longer one is nearer.
        if self.is_dry_run
            && governor.is_none_or(|key| key.as_str().len() <= record.key.as_str().len())
        {
            let metadata = Offered { record, version, earlier: Vec::new(), governing: None };
            if let Some(Body::Meta(merged)) = self.step(view, &metadata)?.step.body() {
                here = Some(merged);
            }
        }
        Ok(reveals(&there, &here.unwrap_or_default()))
    }
}

fn may_be_from_old_merge(view: &View<'_>, ours: Option<&Version>) -> Result<bool, StoreError> {
    let old = ours.filter(|ours| Provenance::would_have_expired(ours, view.now));
    let mark = old.and_then(|old| Provenance::mark(old.timestamp).ok());
    Ok(mark.map(|mark| view.row(&mark)).transpose()?.flatten().is_some())
}

fn admits_devices(ours: Option<&Version>, theirs: &Version) -> bool {
    match (ours.and_then(rules::parse), rules::parse(theirs)) {
        (Some(EdgeRecord::Grant(_, ours)), Some(EdgeRecord::Grant(_, theirs))) => {
            !ours.include(&theirs)
        }
        _ => true,
    }
}

fn is_in_history(view: &View<'_>, record: &RecordId, id: VersionId) -> Result<bool, StoreError> {
    let (start, end) = rows::revisions_of(record);
    let mut revisions = view.read.scan(Column::Revisions, &start, &end);
    while let Some((row_key, _)) = revisions.next()? {
        if rows::read_revision_key(row_key)?.1.uuid == id {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether this store has values at or below `key` that `metadata` there would open.
fn opens_own_keys(view: &View<'_>, key: &Key, metadata: Body) -> Result<bool, StoreError> {
    let governing = |key: Option<Key>| -> Result<Meta, StoreError> {
        let found = key.map(|key| view.governing_metadata(&key)).transpose()?.flatten();
        Ok(found.map_or_default(|(_, meta)| meta))
    };
    let after =
        if let Body::Meta(meta) = metadata { meta } else { governing(key.ancestors().next())? };
    Ok(opens(&governing(Some(key.clone()))?, &after)
        && (view.current(key)?.is_ok() || view.has_values_below(key)?))
}
