//! Logs when a problem begins and when it ends, and reports a log that has stalled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use kvs_system::logging::{self, Relay};

use super::{Code, Facts, Problem, Severity, Stops, Subject};
use crate::node::Node;

/// The first check waits as well, so that a normal start logs no problem.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Causes do not identify a problem, since they have measurements.
type Current = BTreeMap<(Code, Subject), Vec<Problem>>;

pub(super) fn problems(_: &Facts<'_>) -> Vec<Problem> {
    let Some(dropped) = logging::relay().and_then(Relay::stall) else { return Vec::new() };
    vec![Problem::new(
        Code::LogStalled,
        format!(
            "this node cannot write its log: it keeps working, and has dropped {dropped} lines"
        ),
        "check the program that reads its output, or the disk of its log file",
    )]
}

pub(in crate::node) async fn log_changes(node: Arc<Node>) {
    let mut before = Current::new();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let mut now = Current::new();
        let problems = node.problems().await;
        // Replication may hang, and the next check tries again.
        let _ = super::remote::announce(&node, &problems).now_or_never();
        for problem in problems.0 {
            now.entry((problem.code, problem.subject.clone())).or_default().push(problem);
        }
        only_in(&before, &now).for_each(log_end);
        only_in(&now, &before).for_each(log_beginning);
        before = now;
    }
}

/// Among several problems with the same code and subject, such as two certificates, only the cause shows which is new.
fn only_in<'a>(these: &'a Current, others: &'a Current) -> impl Iterator<Item = &'a Problem> {
    these.iter().flat_map(move |(key, these)| {
        let others = others.get(key).map_or(&[][..], Vec::as_slice);
        these.iter().filter(move |one| these.len() > others.len() && !others.contains(one))
    })
}

fn log_beginning(problem: &Problem) {
    let Problem { cause, next_step, .. } = problem;
    let code = problem.code.name();
    match problem.code.severity() {
        // Replication also stops because of other machines, which is no error of this node.
        Severity::Critical if problem.code.stops() != Stops::Replication => {
            tracing::error!(code, cause, next_step, "a problem began");
        }
        Severity::Note => tracing::info!(code, cause, next_step, "a problem began"),
        _ => tracing::warn!(code, cause, next_step, "a problem began"),
    }
}

fn log_end(problem: &Problem) {
    tracing::info!(code = problem.code.name(), cause = problem.cause, "a problem ended");
}
