//! Last write wins: which of two versions of a record wins, on every node and in whatever order
//! they arrive. Their values are never combined. Metadata, users and groups apply this rule to each of their
//! [`fields`](crate::fields).
//!
//! Laws, each a property test below: `merge` is commutative, associative and idempotent, and the
//! winner is never older than either version.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::clock::{Timestamp, UnixMillis};
use crate::id::VersionId;

/// What decides between two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rank {
    pub timestamp: Timestamp,
    /// The time of the first start of the node that accepted the write.
    pub origin_started: UnixMillis,
    pub uuid: VersionId,
}

impl Ord for Rank {
    /// Later timestamp, then *earlier* origin (the oldest node wins), then greater UUID.
    fn cmp(&self, other: &Self) -> Ordering {
        self.timestamp
            .cmp(&other.timestamp)
            .then_with(|| other.origin_started.cmp(&self.origin_started))
            .then_with(|| self.uuid.cmp(&other.uuid))
    }
}

impl PartialOrd for Rank {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Why a version lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Superseded {
    Older,
    /// Same timestamp, but its node started later.
    YoungerOrigin,
    /// Same timestamp and age of the node, but a smaller UUID.
    Uuid,
}

impl Superseded {
    /// In the order in which they are checked.
    pub const ALL: [Self; 3] = [Self::Older, Self::YoungerOrigin, Self::Uuid];

    /// As in the API and the metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Older => "older",
            Self::YoungerOrigin => "younger-origin",
            Self::Uuid => "uuid",
        }
    }
}

impl fmt::Display for Superseded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum MergeOutcome {
    /// With the reason why the second lost.
    FirstWins(Superseded),
    /// With the reason why the first lost.
    SecondWins(Superseded),
    /// Both are the same version.
    Same,
}

pub fn merge(first: &Rank, second: &Rank) -> MergeOutcome {
    let reason = if first.timestamp != second.timestamp {
        Superseded::Older
    } else if first.origin_started != second.origin_started {
        Superseded::YoungerOrigin
    } else {
        Superseded::Uuid
    };
    match first.cmp(second) {
        Ordering::Greater => MergeOutcome::FirstWins(reason),
        Ordering::Less => MergeOutcome::SecondWins(reason),
        Ordering::Equal => MergeOutcome::Same,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use uuid::Uuid;

    use super::*;

    /// Few distinct values, so that ties of every depth are frequent.
    fn rank() -> impl Strategy<Value = Rank> {
        (0u64..4, 0u64..3, 0u128..4).prop_map(|(timestamp, started, uuid)| Rank {
            timestamp: Timestamp::from_bits(timestamp),
            origin_started: UnixMillis(started),
            uuid: VersionId::new(Uuid::from_u128(uuid)),
        })
    }

    fn winner(first: Rank, second: Rank) -> Rank {
        match merge(&first, &second) {
            MergeOutcome::FirstWins(_) | MergeOutcome::Same => first,
            MergeOutcome::SecondWins(_) => second,
        }
    }

    proptest! {
        #[test]
        fn commutative(a in rank(), b in rank()) {
            prop_assert_eq!(winner(a, b), winner(b, a));
        }

        #[test]
        fn associative(a in rank(), b in rank(), c in rank()) {
            prop_assert_eq!(winner(winner(a, b), c), winner(a, winner(b, c)));
        }

        #[test]
        fn idempotent(a in rank()) {
            prop_assert_eq!(merge(&a, &a), MergeOutcome::Same);
        }

        #[test]
        fn never_backwards(a in rank(), b in rank()) {
            prop_assert!(winner(a, b).timestamp >= a.timestamp.max(b.timestamp));
        }

        #[test]
        fn the_reason_names_the_first_difference(a in rank(), b in rank()) {
            let expected = if a.timestamp != b.timestamp {
                Superseded::Older
            } else if a.origin_started != b.origin_started {
                Superseded::YoungerOrigin
            } else {
                Superseded::Uuid
            };
            match merge(&a, &b) {
                MergeOutcome::Same => prop_assert_eq!(a, b),
                MergeOutcome::FirstWins(reason) | MergeOutcome::SecondWins(reason) => prop_assert_eq!(reason, expected),
            }
        }
    }

    #[test]
    fn the_oldest_node_wins_a_tie_of_timestamps() {
        let of = |started, uuid| Rank {
            timestamp: Timestamp::from_bits(9),
            origin_started: UnixMillis(started),
            uuid: VersionId::new(Uuid::from_u128(uuid)),
        };
        assert_eq!(merge(&of(1, 1), &of(2, 2)), MergeOutcome::FirstWins(Superseded::YoungerOrigin));
        assert_eq!(merge(&of(1, 1), &of(1, 2)), MergeOutcome::SecondWins(Superseded::Uuid));
    }
}
