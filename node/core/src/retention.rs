//! Prefixes that keep every version for a period, also those of keys that were deleted and purged.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::UnixMillis;
use crate::key::{Prefix, RecordId};
use crate::rules::{self, RuleKind};
use crate::version::Version;

/// The value of a record of [`RuleKind::Retention`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetentionRule {
    /// Empty for the root.
    pub prefix: String,
    pub period: Duration,
}

/// What one node retains, by prefix. The rules are replicated, but each node has followed them for another time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retentions(BTreeMap<String, Retention>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Zero from the deletion of the rule until its versions are deleted.
    pub period: Duration,
    /// The node has a trace of every record of the prefix that existed from here on.
    pub complete_from: UnixMillis,
}

impl Retentions {
    /// Follows a new version of a rule.
    pub fn update(&mut self, record: &RecordId, version: &Version, now: UnixMillis) {
        if let Some(RetentionRule { prefix, period }) = rules::parse(version) {
            self.0.entry(prefix).or_insert(Retention { period, complete_from: now }).period =
                period;
            return;
        }
        for (prefix, retention) in &mut self.0 {
            if RuleKind::Retention.record(prefix).as_ref() == Ok(record) {
                retention.period = Duration::ZERO;
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (Prefix, Retention)> {
        let prefix = |path: &str| path.parse().map_or(Prefix::Root, Prefix::Under);
        self.0.iter().map(move |(path, retention)| (prefix(path), *retention))
    }

    /// The longest period at or above a path. If there is none, a record has only the revisions that its row lists.
    pub fn period(&self, path: &str) -> Option<Duration> {
        self.above(path).map(|retention| retention.period).max()
    }

    pub fn retains(&self, path: &str) -> bool {
        self.period(path).is_some_and(|period| !period.is_zero())
    }

    /// From when on the node has a trace of every record at and below a path.
    pub fn complete_from(&self, path: &str, purge_horizon: UnixMillis) -> UnixMillis {
        self.above(path).map(|retention| retention.complete_from).fold(purge_horizon, Ord::min)
    }

    /// Notes that the node drops versions of a path that existed up to this time.
    pub fn note_dropped(&mut self, path: &str, up_to: UnixMillis) {
        for prefix in at_and_above(path) {
            if let Some(retention) = self.0.get_mut(prefix) {
                retention.complete_from = retention.complete_from.max(up_to);
            }
        }
    }

    /// Forgets a prefix without a rule, once its versions are deleted.
    pub fn remove_ended(&mut self, prefix: &Prefix) {
        self.0.retain(|path, retention| path != prefix.as_str() || !retention.period.is_zero());
    }

    fn above(&self, path: &str) -> impl Iterator<Item = &Retention> {
        at_and_above(path)
            .take_while(|_| !self.0.is_empty())
            .filter_map(|prefix| self.0.get(prefix))
    }
}

fn at_and_above(path: &str) -> impl Iterator<Item = &str> {
    [path, ""].into_iter().chain(path.match_indices('/').map(|(at, _)| &path[..at]))
}
