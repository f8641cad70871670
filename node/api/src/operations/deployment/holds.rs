//! Compares deployments with earlier rollbacks and undos, and keeps out the values of those that have a hold.
//!
//! The node decides this, so that it binds every program that deploys. Rollbacks, undos and direct writes are never
//! refused and end no hold: they are what a person does in an emergency.

use std::collections::BTreeMap;

use kvs_client::{DeploymentKind, Page, Reversal, ReversalReport};
use kvs_core::bad_values::Mark;
use kvs_core::{Key, Prefix, Right, UserId};
use kvs_storage::records::View;
use kvs_storage::records::deployments::{DeploymentRecords, StoredReversal};
use kvs_storage::store::StoreError;
use kvs_storage::writer::Write;
use kvs_system::format::{shell_word, utc};

use super::reversals::{planned_facts, present_facts};
use super::{check_may_manage, checked_prefix, delete_record, read};
use crate::operations::write::{Atomic, Intent};
use crate::operations::{Context, Error, history};

/// See [`ReversalReport`]. `earlier` is sorted newest first. This does not check permissions.
pub(super) fn judge<'a>(
    view: &View<'_>,
    earlier: &[StoredReversal],
    intents: impl IntoIterator<Item = &'a Intent>,
) -> Result<ReversalReport, Error> {
    let planned: BTreeMap<_, _> = intents.into_iter().map(|it| (it.key.as_str(), it)).collect();
    let mut report = ReversalReport::default();
    for stored in earlier {
        let (mut returning, mut stays) = (Vec::new(), false);
        for (key, marks) in &stored.record.marks {
            let intent = planned.get(key.as_str()).copied();
            if intent.is_some() || stored.is_held {
                match fate(view, &Key::client(key)?, intent, (marks, stored.record.salt))? {
                    Fate::Returns => returning.push(key.clone()),
                    Fate::Stays => stays = true,
                    Fate::Absent => {}
                }
            }
        }
        if !returning.is_empty() {
            report.reversed.push(describe(view, stored, returning));
        } else if stored.is_held && !stays {
            report.ended.push(stored.record.id.clone());
        }
    }
    Ok(report)
}

/// What a deployment does with the bad values of a key.
enum Fate {
    Returns,
    /// A person has brought them back already, so a refusal would protect nothing.
    Stays,
    Absent,
}

fn fate(
    view: &View<'_>,
    key: &Key,
    intent: Option<&Intent>,
    (marks, salt): (&[Mark], u64),
) -> Result<Fate, StoreError> {
    let present = present_facts(view, key, salt)?;
    let planned = intent.map(|intent| planned_facts(intent, salt)).transpose()?;
    let after = planned.as_ref().unwrap_or(&present);
    let left = || marks.iter().copied().filter(|mark| after.has(*mark));
    if left().any(|mark| !present.has(mark)) {
        return Ok(Fate::Returns);
    }
    Ok(if left().next().is_some() { Fate::Stays } else { Fate::Absent })
}

/// A refusal for each key that a hold keeps out.
pub(super) fn refusals(prefix: &Key, report: &ReversalReport) -> Vec<(String, Error)> {
    let mut reasons = BTreeMap::new();
    for hold in report.reversed.iter().filter(|it| it.held) {
        let Reversal { id, kind, timestamp, author, author_name, keys, .. } = hold;
        let kind = if *kind == DeploymentKind::Undo { "undo" } else { "rollback" };
        let name = author_name.clone().or(author.map(|author| author.to_string()));
        let by = name.map_or_default(|name| format!(" by {name}"));
        for key in keys {
            reasons.entry(key.clone()).or_insert_with(|| {
                format!(
                    "{key} would get back what the {kind} {id}{by} at {} holds out; correct the value, or run: kvs \
                     deployment lift {} {id}",
                    utc(*timestamp),
                    shell_word(prefix.as_str())
                )
            });
        }
    }
    reasons.into_iter().map(|(key, reason)| (key, Error::Held(reason))).collect()
}

/// What these changes would mean, for a caller who may only read. Such a caller cannot request a dry run.
pub(crate) async fn report(
    context: &Context,
    prefix: Prefix,
    items: Atomic,
) -> Result<ReversalReport, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read])?;
    read(context, move |view| {
        let mut earlier = visible(view, &prefix)?;
        // The answer would otherwise confirm guesses of the values of hidden keys.
        let mut incomplete = Vec::new();
        for stored in &mut earlier {
            let (readable, record) = (readable_keys(view, stored)?, &mut stored.record);
            incomplete.extend((readable.len() < record.marks.len()).then(|| record.id.clone()));
            record.marks.retain(|key, _| readable.binary_search(key).is_ok());
        }
        let mut report = judge(view, &earlier, items.intents())?;
        report.ended.retain(|id| !incomplete.contains(id));
        Ok(report)
    })
    .await
}

/// The reversals of a prefix as the caller may see them, newest first.
pub(super) fn list(view: &View<'_>, prefix: &Key) -> Result<Vec<Reversal>, Error> {
    let described = |stored| Ok(describe(view, stored, readable_keys(view, stored)?));
    visible(view, prefix)?.iter().map(described).collect()
}

/// Ends the hold with this id, or else all holds of the prefix, and returns them.
pub(crate) async fn lift(
    context: &Context,
    prefix: Prefix,
    id: Option<String>,
) -> Result<Page<Reversal>, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read, Right::Write])?;
    check_may_manage(context, &prefix).await?;
    let names = DeploymentRecords::of(&prefix);
    let mut holds = read(context, move |view| list(view, &prefix)).await?;
    holds.retain(|it| it.held && id.as_ref().is_none_or(|id| *id == it.id));
    if !holds.is_empty() {
        let deletes = ending(&names, holds.iter().map(|hold| &hold.id))?;
        Atomic::new(Vec::new())?.commit(context, &deletes).await?;
    }
    let items = holds.into_iter().map(|hold| Reversal { held: false, ..hold }).collect();
    Ok(Page { items, next: None })
}

/// The writes that end these holds.
pub(super) fn ending<'a>(
    names: &DeploymentRecords,
    ids: impl IntoIterator<Item = &'a String>,
) -> Result<Vec<Write>, StoreError> {
    ids.into_iter().map(|id| names.hold(id).map(delete_record)).collect()
}

fn visible(view: &View<'_>, prefix: &Key) -> Result<Vec<StoredReversal>, StoreError> {
    if view.may_read_metadata(prefix)? { view.reversals(prefix) } else { Ok(Vec::new()) }
}

/// In their order.
fn readable_keys(view: &View<'_>, stored: &StoredReversal) -> Result<Vec<String>, Error> {
    let mut keys = Vec::new();
    for key in stored.record.marks.keys() {
        keys.extend(view.readable_acl(&Key::client(key)?)?.map(|_| key.clone()));
    }
    Ok(keys)
}

fn describe(view: &View<'_>, stored: &StoredReversal, keys: Vec<String>) -> Reversal {
    let StoredReversal { record, at, is_held } = stored;
    Reversal {
        id: record.id.clone(),
        kind: record.kind,
        timestamp: at.0,
        author: record.author.map(UserId::uuid),
        author_name: record.author_name.clone().filter(|_| history::may_see_names(view.caller)),
        held: *is_held,
        keys,
    }
}
