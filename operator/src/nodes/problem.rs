//! What is wrong with a node, in its own words.

use kvs_client::{ClusterStatus, Duties, PeerStatus, Phase, ProblemCode, Severity, Stops};
use kvs_operator_core::observed::{Effect, NodeProblem};
use kvs_operator_core::text::truncate;

use super::NodeError;

/// Maximum length in bytes. The status has the text of every node.
pub(super) const MAX_LENGTH: usize = 600;

/// The codes of the problems for which a node leaves its clients to healthier nodes.
const DISK_FAULTS: [ProblemCode; 4] = [
    ProblemCode::DiskFull,
    ProblemCode::DiskFailing,
    ProblemCode::DiskHung,
    ProblemCode::StoreDamaged,
];

pub(super) fn no_answer(error: &NodeError) -> NodeProblem {
    match error {
        NodeError::Faulty(reported) => reported.clone(),
        _ => problem(Effect::NotServing, &error.to_string()),
    }
}

/// Why a node returns no status, if its list of problems explains that.
pub(super) fn without_status(duties: &Duties) -> Option<NodeProblem> {
    let problem = problem(Effect::NotServing, &fault(duties)?);
    Some(NodeProblem { degrades: true, disk_fault: has_disk_fault(duties), ..problem })
}

pub(super) fn of_node(status: &ClusterStatus, duties: &Duties) -> Option<NodeProblem> {
    let (fault, not_ready) = (fault(duties), not_ready(status, duties));
    let degrades = fault.is_some();
    let (effect, text) = match (not_ready, &duties.unwritable, fault) {
        (Some(why), _, Some(fault)) => (Effect::NotServing, format!("{why}; {fault}")),
        (Some(why), _, None) => (Effect::NotServing, why),
        (None, Some(why), _) => (Effect::RefusesWrites, why.clone()),
        (None, None, Some(fault)) => (Effect::Other, fault),
        (None, None, None) => (Effect::NotReplicating, not_replicating(status, duties)?),
    };
    Some(NodeProblem { degrades, disk_fault: has_disk_fault(duties), ..problem(effect, &text) })
}

/// A node that leaves is out of service on purpose, and a restart would cancel that.
fn has_disk_fault(duties: &Duties) -> bool {
    let mut all = duties.problems.iter().flatten();
    duties.departure.is_none() && all.any(|one| DISK_FAULTS.contains(&one.code()))
}

/// The worst of a node's own problems that a person has to solve.
fn fault(duties: &Duties) -> Option<String> {
    let all = duties.problems.as_ref().filter(|_| duties.departure.is_none())?;
    let lacks_peer = all.iter().any(|one| one.node.is_some());
    let needs_person = |one: &&kvs_client::NodeProblem| match one.code() {
        // Restarts and scaling cause the first two, and the others are a client's.
        // One team must not fail the health check of a cluster that all share.
        ProblemCode::Waiting
        | ProblemCode::CutOff
        | ProblemCode::CredentialExpiring
        | ProblemCode::CredentialExpired
        | ProblemCode::QuotaNearlyReached
        | ProblemCode::ShareUsedUp
        // A large store is not broken. The condition `BackedUp` reports that it has no backup.
        | ProblemCode::BackupSkipped => false,
        // The mirror pauses while half of the nodes restart.
        ProblemCode::MirrorFailing => !lacks_peer,
        _ => one.is_own() && one.severity() != Severity::Note,
    };
    all.iter().find(needs_person).map(ToString::to_string)
}

fn problem(effect: Effect, text: &str) -> NodeProblem {
    NodeProblem { effect, text: truncate(text, MAX_LENGTH), degrades: false, disk_fault: false }
}

/// A node that is ready before it has caught up counts too.
fn not_ready(status: &ClusterStatus, duties: &Duties) -> Option<String> {
    let waiting = status.waiting.as_ref().filter(|_| duties.departure.is_none());
    let waiting = waiting.map(|what| format!("it waits for {what}"));
    let syncing =
        || (status.phase() != Phase::Serving).then(|| "it has not caught up yet".to_owned());
    waiting.or_else(|| duties.not_ready.clone()).or_else(syncing)
}

/// Only members of the same site count.
fn not_replicating(status: &ClusterStatus, duties: &Duties) -> Option<String> {
    let describe = |peer: &PeerStatus| {
        let mut all = duties.problems.iter().flatten();
        let found = all.find(|one| one.node == Some(peer.id) && one.stops() != Stops::Nothing);
        found.map(|one| one.cause.clone())
    };
    let members = status.other_members();
    let all: Vec<String> = members.filter(|peer| !peer.remote).filter_map(describe).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use uuid::Uuid;

    use super::*;

    fn with<T: serde::de::DeserializeOwned>(mut base: Value, more: &Value) -> T {
        base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(base).unwrap()
    }

    fn peer(name: &str, standing: &str) -> Value {
        json!({
            "id": Uuid::from_u128(name.bytes().map(u128::from).sum()), "name": name, "standing": standing,
            "reachable": true, "stream": "off", "versions_behind": 0,
        })
    }

    #[test]
    fn only_own_problems_that_restarts_and_scaling_do_not_cause_degrade() {
        use Effect::{NotReplicating, Other};
        let other: PeerStatus = with(peer("db-1", "joined"), &json!({}));
        let own = |code: &str, severity: &str| json!({ "code": code, "severity": severity, "cause": code, "next_step": "act" });
        let about_other = json!({ "node": other.id, "stops": "replication" });
        let away: Value = with(own("peer-unreachable", "warning"), &about_other);
        let site: Value = with(own("site-unreachable", "critical"), &json!({ "site": "iad" }));
        let status = ClusterStatus {
            life: "serving".into(),
            peers: vec![other],
            ..ClusterStatus::default()
        };
        let mirror = own("mirror-failing", "warning");
        for (problems, departure, expected) in [
            (json!([site, own("waiting", "warning"), own("draining", "note")]), None, None),
            (json!([own("credential-expiring", "warning")]), None, None),
            (json!([own("credential-expired", "warning")]), None, None),
            (
                json!([own("quota-nearly-reached", "warning"), own("share-used-up", "warning")]),
                None,
                None,
            ),
            (json!([own("left", "warning")]), Some("left"), None),
            (
                json!([own("cut-off", "critical"), away, mirror]),
                None,
                Some((NotReplicating, false)),
            ),
            (json!([mirror]), None, Some((Other, true))),
            (json!([own("backup-failed", "warning")]), None, Some((Other, true))),
            (json!([own("backup-skipped", "warning")]), None, None),
            (json!([away, own("of-a-later-release", "warning")]), None, Some((Other, true))),
        ] {
            let idle = json!({ "node": Uuid::nil(), "version": "1", "draining": false });
            let duties = with(idle, &json!({ "problems": problems, "departure": departure }));
            let found = of_node(&status, &duties).map(|found| (found.effect, found.degrades));
            assert_eq!(found, expected, "{problems}");
        }
    }

    #[test]
    fn a_disk_fault_is_recognized_with_and_without_a_status() {
        for (code, departure, expected) in [
            ("disk-hung", None, true),
            ("disk-full", Some("leaving"), false),
            ("disk-nearly-full", None, false),
        ] {
            let problems =
                json!([{ "code": code, "severity": "critical", "cause": "", "next_step": "" }]);
            let idle = json!({ "node": Uuid::nil(), "version": "1", "draining": false });
            let duties = with(idle, &json!({ "problems": problems, "departure": departure }));
            for found in [of_node(&ClusterStatus::default(), &duties), without_status(&duties)] {
                assert_eq!(found.is_some_and(|found| found.disk_fault), expected, "{code}");
            }
        }
    }

    #[test]
    fn the_most_serious_problem_is_passed_on() {
        use Effect::{NotReplicating, NotServing, RefusesWrites};
        let healthy = json!({
            "cluster": Uuid::nil(), "node": Uuid::nil(), "name": "db-0", "life": "serving", "now": 1, "held": 0,
            "held_age": 0, "horizon": 0, "dead_waiting": 0, "clock_ahead": 0, "peers": [],
        });
        let idle = json!({ "node": Uuid::nil(), "version": "1", "draining": false });
        let all = [("db-1", "joined"), ("db-2", "joined"), ("db-3", "left"), ("db-4", "joined")]
            .map(|(name, standing)| peer(name, standing));
        let about = |at: usize, cause: &str| {
            json!({
                "code": "peer-unreachable", "severity": "warning", "cause": cause, "next_step": "",
                "node": all[at]["id"], "stops": "replication",
            })
        };
        let peers = json!({ "peers": all });
        let listed = json!({ "problems": [
            about(0, "it cannot reach db-1"),
            about(1, "it does not replicate with db-2: its clock is ahead"),
            about(2, "it cannot reach db-3"),
        ] });
        let cut = "it cannot reach db-1; it does not replicate with db-2: its clock is ahead";
        let empty = json!({ "life": "unborn", "waiting": "a member" });
        let both = json!({ "not_ready": "it is draining", "unwritable": "the disk is full" });
        for (status, duties, expected) in [
            (&json!({}), &json!({}), None),
            (&peers, &listed, Some((NotReplicating, cut))),
            (&peers, &json!({ "unwritable": "full" }), Some((RefusesWrites, "full"))),
            (&peers, &both, Some((NotServing, "it is draining"))),
            (&empty, &json!({}), Some((NotServing, "it waits for a member"))),
            (
                &json!({ "life": "filling" }),
                &json!({}),
                Some((NotServing, "it has not caught up yet")),
            ),
        ] {
            let found = of_node(&with(healthy.clone(), status), &with(idle.clone(), duties));
            assert_eq!(found, expected.map(|(effect, text)| problem(effect, text)));
        }
    }
}
