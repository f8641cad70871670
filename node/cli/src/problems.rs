//! How the status commands show the problems of a node.

use kvs_client::{ClusterStatus, Health};

use crate::{CommandResult, colour, output};

/// One text for each problem. Nodes before 0.3 have no list, but report the worst problems in other fields.
pub(crate) fn texts(health: Option<&Health>, status: Option<&ClusterStatus>) -> Vec<String> {
    let of_status = status.and_then(|status| status.problems.as_ref());
    if let Some(problems) = of_status.or_else(|| health?.problems.as_ref()) {
        return problems.iter().map(ToString::to_string).collect();
    }
    let reason = health.and_then(|health| health.reason.clone());
    reason.into_iter().chain(status.into_iter().flat_map(of_earlier_release)).collect()
}

fn of_earlier_release(status: &ClusterStatus) -> impl Iterator<Item = String> {
    let is_split = status.peers.iter().any(|peer| peer.founded_apart);
    [
        (is_split, "another node's store was founded apart: see `kvs cluster rejoin --help`"),
        (
            status.sites.iter().any(|site| !site.is_connected()),
            "a site is not connected: see `kvs site list`",
        ),
        (!status.kept_stores.is_empty(), "it keeps an earlier store: see `kvs cluster kept`"),
        (
            status.audit_fills_disk,
            "archives of the audit log are filling the disk: set `audit_max_size`",
        ),
    ]
    .into_iter()
    .filter(|(applies, _)| *applies)
    .map(|(_, text)| text.to_owned())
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
    fn other_fields_are_shown_only_for_a_node_without_the_list() {
        let health =
            json!({ "status": "ok", "mode": "normal", "version": "0.2.0", "reason": "it waits" });
        let mut health: Health = from_value(health).unwrap();
        let status = ClusterStatus { audit_fills_disk: true, ..ClusterStatus::default() };
        let shown = texts(Some(&health), Some(&status)).join("\n");
        assert!(shown.starts_with("it waits\narchives of the audit log"), "{shown}");
        let list =
            json!([{ "code": "new", "severity": "note", "cause": "why", "next_step": "wait" }]);
        health.problems = from_value(list).unwrap();
        assert_eq!(texts(Some(&health), Some(&status)), ["why [new]. Next step: wait"]);
    }
}
