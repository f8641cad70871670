//! What `kvs site list` and `kvs cluster status` print about sites, their links and their secrets.

use std::collections::BTreeMap;

use kvs_client::{ClusterStatus, SiteStatus};

use crate::format::or_dash;
use crate::output::{self, Table};
use crate::{CommandResult, format};

pub(crate) fn print_tables(status: &ClusterStatus) -> CommandResult {
    sites(status).print()?;
    if status.links.is_empty() {
        return Ok(());
    }
    output::line("")?;
    links(status).print()
}

fn sites(status: &ClusterStatus) -> Table {
    let mut table = Table::new(["SITE", "CONNECTION", "REACHABLE", "LAG", "LINKED TO"]);
    for site in &status.sites {
        table.row([
            site.name.clone(),
            if site.is_local() { "this site".to_owned() } else { site.connection.clone() },
            format!("{} of {}", site.reachable, site.members),
            or_dash(site.lag.map(|lag| format::duration(lag / 1_000))),
            format::names(&site.linked_to),
        ]);
    }
    table
}

fn links(status: &ClusterStatus) -> Table {
    let mut table =
        Table::new(["LINK TO", "STATE", "ADDRESS", "GATEWAY", "REMOTE GATEWAY", "LAST ERROR"]);
    for link in &status.links {
        table.row([
            or_dash(link.site.clone()),
            if link.up { "up" } else { "down" }.to_owned(),
            link.address.clone().unwrap_or_else(|| "incoming".to_owned()),
            status.called(link.gateway),
            or_dash(link.remote_gateway.map(|id| status.called(id))),
            link.error.clone().unwrap_or_default(),
        ]);
    }
    table
}

pub fn unusual_lag(site: &SiteStatus) -> Option<String> {
    site.unusual_lag().map(|lag| format::duration(lag / 1_000))
}

/// During a rotation: which members have which secrets.
pub(crate) fn secrets(status: &ClusterStatus) -> Vec<String> {
    let peers = status.other_members().map(|peer| (peer.id, &peer.secrets));
    let mut holders = BTreeMap::<_, Vec<String>>::new();
    for (id, secrets) in peers.chain([(status.node, &status.secrets)]) {
        holders.entry(secrets).or_default().push(status.called(id));
    }
    if holders.keys().map(|secrets| secrets.len()).sum::<usize>() <= 1 {
        return Vec::new();
    }
    let is_uniform = holders.len() == 1;
    let line = |(secrets, names): (&Vec<String>, Vec<String>)| {
        let names = if is_uniform { "all members".to_owned() } else { names.join(", ") };
        let secrets =
            if secrets.is_empty() { "not reported yet".to_owned() } else { secrets.join(", ") };
        format!("Secrets of {names}: {secrets}")
    };
    holders.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    fn status(own: &[&str], remote: &[&str], lag: u64) -> ClusterStatus {
        let status = json!({
            "cluster": Uuid::nil(), "node": Uuid::nil(), "name": "one", "life": "serving", "now": 9, "held": 8,
            "held_age": 1, "horizon": 0, "dead_waiting": 0, "clock_ahead": 0, "secrets": own,
            "sites": [{"name": "iad", "connection": "direct", "members": 1, "reachable": 1, "lag": lag}],
            "peers": [{
                "id": Uuid::max(), "name": "two", "standing": "joined", "reachable": true, "stream": "open",
                "versions_behind": 0, "secrets": remote,
            }],
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn secrets_are_shown_only_during_a_rotation() {
        assert!(secrets(&status(&["a"], &["a"], 0)).is_empty());
        assert_eq!(secrets(&status(&["a", "b"], &["a", "b"], 0)), ["Secrets of all members: a, b"]);
        let halfway = secrets(&status(&["a", "b"], &["a"], 0));
        assert_eq!(halfway, ["Secrets of two: a", "Secrets of one: a, b"]);
    }

    #[test]
    fn a_lag_of_more_than_a_minute_is_reported() {
        let is_reported = |lag| unusual_lag(&status(&[], &[], lag).sites[0]).is_some();
        assert_eq!([60_000, 60_001].map(is_reported), [false, true]);
    }
}
