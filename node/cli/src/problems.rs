//! How the status commands show the problems of a node.

use kvs_client::{ClusterStatus, Health};

use crate::{CommandResult, colour, output, release};

/// One text for each problem. A release that is too old is one too, since such a node may not list its others.
pub(crate) fn texts(health: Option<&Health>, status: Option<&ClusterStatus>) -> Vec<String> {
    let of_status = status.and_then(|status| status.problems.as_ref());
    let listed = match of_status.or_else(|| health?.problems.as_ref()) {
        Some(problems) => problems.iter().map(ToString::to_string).collect(),
        None => Vec::from_iter(health.and_then(|health| health.reason.clone())),
    };
    let too_old = health.and_then(|health| release::objection("the node", &health.version));
    too_old.into_iter().chain(listed).collect()
}

/// `node` is needed where the output is about several nodes.
pub(crate) fn print(node: Option<&str>, texts: &[String]) -> CommandResult {
    let node = node.map_or_default(|name| format!("{name}: "));
    texts
        .iter()
        .try_for_each(|text| output::report_in(colour::YELLOW, format_args!("! {node}{text}")))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_reason_is_shown_only_without_the_list_and_a_node_that_is_too_old_is_a_problem() {
        let health =
            json!({ "status": "ok", "mode": "normal", "version": "0.5.0", "reason": "it waits" });
        let mut health: Health = from_value(health).unwrap();
        let status = ClusterStatus::default();
        assert_eq!(texts(Some(&health), Some(&status)), ["it waits"]);
        let list =
            json!([{ "code": "new", "severity": "note", "cause": "why", "next_step": "wait" }]);
        health.problems = from_value(list).unwrap();
        assert_eq!(texts(Some(&health), Some(&status)), ["why [new]. Next step: wait"]);
        "0.2.0".clone_into(&mut health.version);
        assert!(texts(Some(&health), None)[0].starts_with("the node runs release 0.2.0, and"));
    }
}
