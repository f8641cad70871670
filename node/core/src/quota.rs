//! The space that a prefix takes, and the rule that limits it.

use std::ops::{AddAssign, Sub};

use serde::{Deserialize, Serialize};

/// What some rows take, or by how much that changes. Sizes are those of the stored rows, whose values are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Those with a value.
    pub keys: i64,
    /// Of current values and metadata.
    pub bytes: i64,
    /// Of older versions, tombstones and expired values.
    pub history: i64,
}

impl Usage {
    pub const fn all_bytes(self) -> i64 {
        self.bytes + self.history
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.history += other.history;
    }
}

impl Sub for Usage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            keys: self.keys - other.keys,
            bytes: self.bytes - other.bytes,
            history: self.history - other.history,
        }
    }
}

/// A number of a [`Usage`] as it is reported. Until a prefix is counted, its deletes can make it negative.
pub fn unsigned(amount: i64) -> u64 {
    amount.try_into().unwrap_or(0)
}

/// The value of a record of [`RuleKind::Quota`](crate::rules::RuleKind::Quota).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaRule {
    /// Empty for the root.
    pub prefix: String,
    pub max_bytes: Option<u64>,
    pub max_keys: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Bytes(u64),
    Keys(u64),
}

impl Limit {
    /// The part of a usage that it limits, and the most that it allows.
    fn compare(self, usage: Usage) -> (u64, u64) {
        match self {
            Self::Bytes(most) => (unsigned(usage.all_bytes()), most),
            Self::Keys(most) => (unsigned(usage.keys), most),
        }
    }

    pub fn percent_used(self, usage: Usage) -> u64 {
        let (used, most) = self.compare(usage);
        used.saturating_mul(100).checked_div(most).unwrap_or(100)
    }
}

impl QuotaRule {
    pub fn limits(&self) -> impl Iterator<Item = Limit> + use<> {
        self.max_bytes.map(Limit::Bytes).into_iter().chain(self.max_keys.map(Limit::Keys))
    }

    /// The limit that refuses a growth. One that is exceeded already still allows whatever adds nothing to it.
    pub fn exceeded(&self, used: Usage, growth: Usage) -> Option<Limit> {
        self.limits().find(|limit| {
            let ((used, most), (added, _)) = (limit.compare(used), limit.compare(growth));
            added > 0 && used + added > most
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_counts_history_and_refuses_only_what_adds_to_it() {
        let rule = QuotaRule { prefix: String::new(), max_bytes: Some(100), max_keys: Some(2) };
        let used = Usage { keys: 3, bytes: 30, history: 60 };
        let exceeded = |keys, bytes| rule.exceeded(used, Usage { keys, bytes, history: 0 });
        assert_eq!(exceeded(0, 10), None);
        assert_eq!(exceeded(0, 11), Some(Limit::Bytes(100)));
        assert_eq!(exceeded(1, 1), Some(Limit::Keys(2)));
    }
}
