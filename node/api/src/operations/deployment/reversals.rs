//! Finds and records the bad values of a rollback or an undo, which later deployments are compared with.
//!
//! They are those that it replaces, and those that the last apply has left in the same keys. The files still have the latter,
//! even if a person has tried a fix by hand in between. For the same reason, a rollback with a hold also covers the keys that
//! were taken back earlier, so that it can add the hold to a rollback or an undo that had none.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use kvs_client::{DeploymentKind, MAX_ATOMIC_KEYS, ReversalReport};
use kvs_core::bad_values::{Document, Facts, Mark};
use kvs_core::{Body, Condition, Key, RecordId, UnixMillis};
use kvs_storage::records::deployments::{
    DeploymentRecords, ReversalRecord, StoredEntry, StoredReversal,
};
use kvs_storage::records::{Moment, View};
use kvs_storage::store::StoreError;
use kvs_storage::writer::Write;

use super::deploy::Request;
use super::{delete_record, holds, write_record};
use crate::operations::write::{Change, Intent};
use crate::operations::{Context, Error};

/// The marks of one record. A key with more than its share keeps a random sample, since the digests are salted.
const MAX_MARKS: usize = 5 * MAX_ATOMIC_KEYS;
/// The reversals without a hold that a prefix remembers.
const REMEMBERED: usize = 10;
/// Each deployment is compared with all holds of its prefix.
const MAX_HOLDS: usize = 20;

/// What a deployment has to do with rollbacks and undos.
pub(super) struct Reversals {
    /// Newest first.
    earlier: Vec<StoredReversal>,
    /// Empty for a rollback or an undo.
    pub(super) report: ReversalReport,
    /// The bad values of a rollback or an undo.
    marks: BTreeMap<String, Vec<Mark>>,
    salt: u64,
}

/// What [`Reversals::read`] needs of a request.
pub(super) struct Inquiry {
    prefix: Key,
    kind: DeploymentKind,
    holds: bool,
    /// Older revisions are hidden.
    oldest: UnixMillis,
    salt: u64,
}

impl Reversals {
    /// `list` has the earlier deployments, newest first.
    pub(super) fn read(
        view: &View<'_>,
        inquiry: &Inquiry,
        intents: &[Intent],
        list: &[StoredEntry],
    ) -> Result<Self, Error> {
        let earlier = view.reversals(&inquiry.prefix)?;
        if inquiry.holds && earlier.iter().filter(|it| it.is_held).count() >= MAX_HOLDS {
            return Err(Error::Content(format!(
                "the prefix has {MAX_HOLDS} holds, the most that is allowed; first lift one"
            )));
        }
        let (report, marks) = match inquiry.kind {
            DeploymentKind::Rollback | DeploymentKind::Undo => {
                (ReversalReport::default(), inquiry.marks(view, intents, list)?)
            }
            _ => (holds::judge(view, &earlier, intents)?, BTreeMap::new()),
        };
        Ok(Self { earlier, report, marks, salt: inquiry.salt })
    }

    pub(super) fn records(
        &self,
        context: &Context,
        request: &Request,
    ) -> Result<Vec<Write>, Error> {
        let (names, fields) = (DeploymentRecords::of(&request.prefix), &request.fields);
        // Only a request that names one of these kinds says that the files have the values of all its other keys.
        if matches!(fields.kind, Some(DeploymentKind::Apply | DeploymentKind::Commit)) {
            return Ok(holds::ending(&names, &self.report.ended)?);
        }
        if self.marks.is_empty() {
            return Ok(Vec::new());
        }
        let record = ReversalRecord {
            id: fields.id.clone(),
            kind: request.kind,
            author: context.caller.user(),
            author_name: context.caller.authenticated().map(|user| user.name.to_string()),
            salt: self.salt,
            marks: self.marks.clone(),
        };
        let put = |name| write_record(context, name, &record, Condition::Always);
        let mut writes = vec![put(names.reversal(&fields.id)?)?];
        if fields.hold {
            writes.push(put(names.hold(&fields.id)?)?);
        }
        for outdated in self.earlier.iter().filter(|it| !it.is_held).skip(REMEMBERED - 1) {
            writes.push(delete_record(names.reversal(&outdated.record.id)?));
        }
        Ok(writes)
    }
}

impl Inquiry {
    pub(super) fn of(context: &Context, request: &Request) -> Self {
        Self {
            prefix: request.prefix.clone(),
            kind: request.kind,
            holds: request.fields.hold,
            oldest: context.database().oldest_revision(),
            salt: rand::random(),
        }
    }

    /// Fails only for a hold that would not keep its promise. Nothing else may stand in the way of a rollback.
    fn marks(
        &self,
        view: &View<'_>,
        intents: &[Intent],
        list: &[StoredEntry],
    ) -> Result<BTreeMap<String, Vec<Mark>>, Error> {
        let applied = list.iter().find(|stored| stored.intent.kind == DeploymentKind::Apply);
        let (keys, mut marks) = (self.keys(view, intents, applied)?, BTreeMap::new());
        let share = MAX_MARKS / keys.len().max(1);
        for (key, intent) in keys {
            let present = present_facts(view, &key, self.salt)?;
            let planned = intent.map(|intent| planned_facts(intent, self.salt)).transpose()?;
            let good = planned.as_ref().unwrap_or(&present);
            let mut found = present.marks(good);
            if let Some(applied) = applied {
                found.extend(self.applied_marks(view, &key, applied, good)?);
            }
            if !found.is_empty() {
                marks.insert(key.to_string(), found.into_iter().take(share).collect());
            }
        }
        if self.holds && marks.is_empty() {
            return Err(Error::Content(
                "there is nothing to hold: this takes no value out, neither now nor compared with the last apply".to_owned(),
            ));
        }
        Ok(marks)
    }

    /// The keys that may have had bad values, each with its write.
    fn keys<'a>(
        &self,
        view: &View<'_>,
        intents: &'a [Intent],
        applied: Option<&StoredEntry>,
    ) -> Result<HashMap<Key, Option<&'a Intent>>, Error> {
        let mut keys: HashMap<_, _> =
            intents.iter().map(|intent| (intent.key.clone(), Some(intent))).collect();
        // An undo leaves direct writes to other keys alone, and so must its hold.
        let is_whole = self.holds && self.kind == DeploymentKind::Rollback;
        if let Some(applied) = applied.filter(|_| is_whole) {
            for (key, _) in view.keys_changed_since(&self.prefix, applied)? {
                keys.entry(key).or_default();
            }
        }
        if keys.len() > MAX_MARKS {
            return Err(Error::Content(format!(
                "a hold can cover {MAX_MARKS} keys, and more have changed since the last apply"
            )));
        }
        Ok(keys)
    }

    fn applied_marks(
        &self,
        view: &View<'_>,
        key: &Key,
        applied: &StoredEntry,
        good: &Facts,
    ) -> Result<BTreeSet<Mark>, Error> {
        let moment = Moment { at: applied.at, oldest: self.oldest };
        match view.past(&RecordId::value(key.clone()), moment)? {
            Ok(then) => Ok(facts(then.as_ref().map(|it| &it.body), self.salt)?.marks(good)),
            Err(_unknown) if self.holds => Err(Error::PastUnknown(format!(
                "this node no longer knows what {key} had after the last apply, {}, so a hold could not keep that out; \
                 try another node, or go on without a hold and stop the applies yourself",
                applied.entry.id
            ))),
            Err(_unknown) => Ok(BTreeSet::new()),
        }
    }
}

/// This does not check permissions.
pub(super) fn present_facts(view: &View<'_>, key: &Key, salt: u64) -> Result<Facts, StoreError> {
    let version = view.row(&RecordId::value(key.clone()))?.map(|(_, version)| version);
    facts(version.as_ref().filter(|it| it.absence(view.now).is_none()).map(|it| &it.body), salt)
}

pub(super) fn planned_facts(intent: &Intent, salt: u64) -> Result<Facts, StoreError> {
    facts(if let Change::Put(body, _) = &intent.change { Some(body) } else { None }, salt)
}

fn facts(body: Option<&Body>, salt: u64) -> Result<Facts, StoreError> {
    let Some(Body::Value(value)) = body else { return Ok(Facts::of(None, salt)) };
    let bytes = value.bytes().map_err(|error| StoreError::Damaged(error.to_string()))?;
    let is_json = value.content_type.is_json();
    Ok(Facts::of(
        Some(if is_json { Document::Json(&bytes) } else { Document::Other(&bytes) }),
        salt,
    ))
}
