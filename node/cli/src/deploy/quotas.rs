//! Adds up what the stages of a rollout need of each quota. A node sees only one stage at a time. There is no I/O here.

use std::collections::BTreeMap;

use kvs_client::{Quota, VERSION_BYTES, Value};
use kvs_config::Settings;
use kvs_formats::diagnostic::Diagnostic;

use super::plan::{Change, Plan};
use super::target::name_below;
use crate::format;

/// A node stores smaller values as they are.
const MIN_COMPRESSED: usize = 512;

/// What some writes add to the use of a quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Growth {
    created: u64,
    deleted: u64,
    bytes: u64,
}

/// A reason for each quota that would refuse a stage. `has_dry_run` says whether the node checks a stage on its own.
pub(super) fn exceeded(
    plans: &[Plan<'_>],
    has_dry_run: impl Fn(&Plan<'_>) -> bool,
) -> Vec<Diagnostic> {
    let (mut growths, mut reasons) = (BTreeMap::<&str, Growth>::new(), BTreeMap::new());
    for plan in plans {
        for quota in &plan.state.quotas {
            let growth = growths.entry(&quota.prefix).or_default();
            growth.add_modes(plan, quota);
            let is_left_to_node = has_dry_run(plan) && *growth == Growth::default();
            if let Some(excess) = growth.add_changes(plan, quota).filter(|_| !is_left_to_node) {
                reasons.entry(&quota.prefix).or_insert_with(|| describe(plan, quota, &excess));
            }
        }
    }
    reasons.into_values().collect()
}

impl Growth {
    /// No quota refuses metadata, but it takes room before the values do.
    fn add_modes(&mut self, plan: &Plan<'_>, quota: &Quota) {
        let keys = plan.modes.iter().map(|change| change.key).filter(|key| covers(quota, key));
        self.bytes += keys.map(|key| version_bytes(key, 0)).sum::<u64>();
    }

    /// Describes the limit that refuses them, if one does.
    fn add_changes(&mut self, plan: &Plan<'_>, quota: &Quota) -> Option<String> {
        let changes = plan.changes.iter().filter(|change| covers(quota, change.key));
        let (puts, deletes): (Vec<_>, Vec<_>) = changes.partition(|it| it.after.is_some());
        let created = puts.iter().filter(|it| is_certainly_new(plan, it)).count() as u64;
        self.created += created;
        self.deleted += deletes.len() as u64;
        if quota.max_bytes.is_some() {
            self.bytes += puts.iter().map(|it| put_bytes(plan, it)).sum::<u64>();
        }
        let keys = self.created.saturating_sub(self.deleted);
        let of_keys = quota.max_keys.filter(|most| {
            created > 0 && quota.keys + self.created > most.saturating_add(self.deleted)
        });
        let of_bytes =
            quota.max_bytes.filter(|most| !puts.is_empty() && quota.bytes + self.bytes > *most);
        let of_keys = of_keys
            .map(|most| format!("has {} of {most} keys, and would get {keys} more", quota.keys));
        let of_bytes = of_bytes.map(|most| {
            format!("takes {} of {most} bytes, and would need {} more", quota.bytes, self.bytes)
        });
        // The node checks each stage before the first one is written, when it has none of the room that deletes will free.
        self.deleted = self.deleted.min(self.created);
        // No quota refuses a delete, but its tombstone takes room from later stages.
        self.bytes += deletes.iter().map(|it| version_bytes(it.key, 0)).sum::<u64>();
        of_keys.or(of_bytes)
    }
}

fn describe(plan: &Plan<'_>, quota: &Quota, excess: &str) -> Diagnostic {
    Diagnostic::new(format!(
        "this would exceed a quota: {} {excess} for the stages up to {}; free some room, or have an administrator raise the quota",
        format::prefix(&quota.prefix),
        plan.prefix()
    ))
}

fn covers(quota: &Quota, key: &str) -> bool {
    name_below(&quota.prefix, key).is_some()
}

/// A key that is hidden from the caller looks new too.
const fn is_certainly_new(plan: &Plan<'_>, change: &Change<'_>) -> bool {
    change.before.is_none() && !plan.is_partial
}

fn put_bytes(plan: &Plan<'_>, change: &Change<'_>) -> u64 {
    let level = plan.state.accepts.and_then(|node| node.compression_level);
    let level = level.unwrap_or_else(|| Settings::default().compression_level);
    let value = change.after.filter(|_| change.before.is_some() || is_certainly_new(plan, change));
    version_bytes(change.key, value.map_or(0, |value| stored_len(value, level)))
}

const fn version_bytes(key: &str, value: usize) -> u64 {
    (VERSION_BYTES + key.len() + value) as u64
}

fn stored_len(value: &Value, level: i32) -> usize {
    let bytes = value.as_bytes();
    let frame =
        (level > 0 && bytes.len() >= MIN_COMPRESSED).then(|| zstd::bulk::compress(bytes, level));
    frame.and_then(Result::ok).map_or(bytes.len(), |frame| frame.len().min(bytes.len()))
}
