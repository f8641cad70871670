//! The kinds of records, and the one table of how a full disk, a merge of stores and a concurrent write treat each.

use crate::key::{Key, Kind, RecordId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    Value,
    Metadata,
    /// A user, a group or a membership.
    Account,
    /// A token or a signing key.
    Credential,
    Revocation,
    /// A schema, a retention period or a quota.
    Rule,
    /// What the administrators of a hub have decided about an edge.
    Edge,
    Enrolment,
    /// The secret with which an edge logs in.
    EdgeSecret,
    /// Certificates that the records of edges refer to.
    EdgeAuthority,
    /// The current deployment of a prefix.
    Deployment,
    /// What nodes write about their own store, such as members, receipts, reports, conflicts and earlier deployments.
    Bookkeeping,
    /// That of a later release.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policies {
    pub full_disk: OnFullDisk,
    pub merge: InMerge,
    pub conflicts: Conflicts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFullDisk {
    /// Only versions that free space are written.
    Refused,
    /// It may use half of the reserve, like a delete. There can be millions, which must leave space for revocations.
    Limited,
    /// Without these, tokens could not be revoked and members could not leave.
    Accepted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InMerge {
    Merged,
    /// It is valid only with the cluster file that it was made with.
    WithClusterFile,
    /// It refers to versions that a merge writes anew, so a person is told to repeat it.
    Listed,
    Omitted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflicts {
    OfVersions,
    OfFields,
    Unlisted,
}

impl RecordKind {
    pub const fn policies(self) -> Policies {
        use Conflicts::{OfFields, OfVersions, Unlisted};
        use InMerge::{Listed, Merged, Omitted, WithClusterFile};
        use OnFullDisk::{Accepted, Limited, Refused};
        let (full_disk, merge, conflicts) = match self {
            Self::Value => (Refused, Merged, OfVersions),
            Self::Metadata => (Limited, Merged, OfFields),
            Self::Account => (Accepted, Merged, OfFields),
            Self::Revocation | Self::Rule => (Accepted, Merged, Unlisted),
            Self::Edge => (Accepted, WithClusterFile, OfVersions),
            Self::Credential | Self::Enrolment | Self::EdgeSecret | Self::EdgeAuthority => {
                (Accepted, WithClusterFile, Unlisted)
            }
            Self::Deployment => (Accepted, Listed, Unlisted),
            Self::Bookkeeping | Self::Unknown => (Accepted, Omitted, Unlisted),
        };
        Policies { full_disk, merge, conflicts }
    }

    pub fn of(record: &RecordId) -> Self {
        match record.kind {
            Kind::Meta => Self::Metadata,
            Kind::Value => Self::of_key(&record.key),
        }
    }

    /// The kind of the record that has the key's value.
    pub fn of_key(key: &Key) -> Self {
        if !key.is_system() {
            return Self::Value;
        }
        let mut segments = key.as_str().split('/').skip(1);
        match [(); 3].map(|()| segments.next().unwrap_or_default()) {
            ["users" | "groups" | "memberships", ..] => Self::Account,
            ["tokens" | "keys", ..] => Self::Credential,
            ["revoked", ..] => Self::Revocation,
            ["schemas" | "retention" | "quotas", ..] => Self::Rule,
            ["edges", "authorities", _] => Self::EdgeAuthority,
            ["edges", user, ""] if user != "own" => Self::Edge,
            ["edges", _, "enrolment"] => Self::Enrolment,
            ["edges", _, "secret"] => Self::EdgeSecret,
            ["deployments", "current", _] => Self::Deployment,
            [
                "cluster" | "members" | "nodes" | "receipts" | "conflicts" | "erasures" | "merged"
                | "withdrawn" | "acknowledged" | "edges" | "deployments",
                ..,
            ] => Self::Bookkeeping,
            _ => Self::Unknown,
        }
    }
}

/// Whether a record only tells how instances or edges are doing. Callers who may only read cause such writes as often as they
/// like, so these are no changes that the audit log records.
pub fn is_status(key: &Key) -> bool {
    if !key.is_system() {
        return false;
    }
    let mut segments = key.as_str().split('/').skip(1);
    match [(); 3].map(|()| segments.next().unwrap_or_default()) {
        ["edges", "own" | "authorities", _] => false,
        ["deployments", "calls" | "tallies", _]
        | ["edges", _, "report" | "displaced" | "receipt"] => true,
        // The report of one machine of a shared edge has the hash of its name.
        ["edges", _, name] => name.len() == 32 && name.bytes().all(|it| it.is_ascii_hexdigit()),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roll_calls_and_reports_are_a_status_and_decisions_are_not() {
        let is = |path: &str| is_status(&Key::system(&format!("_system/{path}")).unwrap());
        let hash = "0a".repeat(16);
        for path in ["deployments/tallies/1/2", "edges/1/report", &format!("edges/1/{hash}")] {
            assert!(is(path), "{path}");
        }
        let authority = format!("edges/authorities/{hash}");
        for path in ["deployments/current/a", "edges/1", "edges/1/secret", &authority] {
            assert!(!is(path), "{path}");
        }
        assert!(!is_status(&Key::client("shop/deployments/calls/1").unwrap()));
    }

    #[test]
    fn receipts_and_the_state_of_mirrors_are_never_merged() {
        let merge = |path| {
            RecordKind::of_key(&Key::system(&format!("_system/{path}")).unwrap()).policies().merge
        };
        for path in [
            "edges/own",
            "edges/own/routes",
            "edges/1/receipt",
            "edges/1/report",
            "deployments/receipts/a/1",
            "receipts/1",
            "later",
        ] {
            assert_eq!(merge(path), InMerge::Omitted, "{path}");
        }
        assert_eq!(merge("edges/1"), InMerge::WithClusterFile);
    }
}
