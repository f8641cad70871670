//! `kvs cluster status`.

use std::time::Duration;

use clap::Args;
use kvs_client::{
    Client, ClusterStatus, ErrorCode, Health, Membership, PeerStatus, Phase, StreamState,
};
use kvs_system::config::Environment;

use crate::format::counted;
use crate::output::{self, Table};
use crate::remote::Remote;
use crate::site::report;
use crate::{CommandResult, Failure, format, problems};

/// Nodes count no more tombstones than this.
const MAX_TOMBSTONE_COUNT: u64 = 10_000;
/// The limit of the alert `KvsDiverging`, in milliseconds.
const OUT_OF_SYNC: u64 = 300_000;
/// How long a node that has answered `/health` may take for its status.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Show the cluster's nodes and their replication lag, as seen by one node.
///
/// Lines that begin with ! are that node's current problems, each with its code and the next step.
///
/// STATE shows whether a node is reachable. PHASE is uninitialized, bootstrapping (copying all data), syncing or
/// serving. LAG counts the node's writes that have not been replicated here. SYNCED is when both nodes last had the
/// same data. CLOCK is how far the node's clock is ahead of this one. NOTE explains why the two nodes do not replicate,
/// or what is wrong with the network. `kvs site list --help` explains the columns for sites.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster status
  kvs cluster status --server http://127.0.0.1:8082 --json")]
pub struct Status {
    #[command(flatten)]
    remote: Remote,
}

impl Status {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.member_client(environment).await?;
        // A node that waits for its cluster file, or whose replication hangs, has no status, but still reports its problems.
        let health = match client.health().await {
            Err(error) if error.status().is_none() => return Err(error.into()),
            health => health.ok(),
        };
        let status = match tokio::time::timeout(TIMEOUT, client.cluster()).await {
            Ok(Err(error))
                if error.code() == Some(ErrorCode::SwitchedOff)
                    && let Some(health) = &health =>
            {
                standalone(&client, health).await
            }
            Ok(status) => status.map_err(Failure::from),
            Err(_late) => Err(Failure::new("the node does not return the status of its cluster")),
        };
        if self.remote.json {
            return output::json(&status?);
        }
        status.iter().flat_map(summary).try_for_each(output::line)?;
        problems::print(None, &problems::texts(health.as_ref(), status.as_ref().ok()))?;
        let status = status?;
        output::line("")?;
        if status.site.is_some() {
            report::print_tables(&status)?;
            output::line("")?;
        }
        table(&status).print()
    }
}

/// The status of a node that does not replicate. Its cluster is nil, as in the response to an upgrade.
async fn standalone(client: &Client, health: &Health) -> Result<ClusterStatus, Failure> {
    let own = client.members().await?.members.into_iter().next();
    let own = own.ok_or_else(|| Failure::new("the node does not list itself as a member"))?;
    let (format, life) = (health.format.unwrap_or(1), "serving".to_owned());
    Ok(ClusterStatus {
        node: own.id,
        name: own.name,
        life,
        format,
        newest_format: format,
        ..ClusterStatus::default()
    })
}

fn summary(status: &ClusterStatus) -> Vec<String> {
    let ClusterStatus { cluster, name, node, .. } = status;
    if cluster.is_nil() {
        return vec![format!(
            "{name} ({node}) is standalone: it replicates with no other node until you run `kvs cluster invite`"
        )];
    }
    let is_alone = !status.peers.iter().any(PeerStatus::is_joined);
    let records = status.records.map(|count| format!(", {}", counted(count, "record")));
    let digest = status.root.as_ref().map(|root| format!(", digest {root}"));
    let mut lines = vec![
        format!("Cluster {cluster}, as seen by {name} ({node})"),
        format!(
            "{name} is {}{}{}",
            own_phase(status),
            records.unwrap_or_default(),
            digest.unwrap_or_default()
        ),
        match status.held {
            0 => {
                format!("{name} has not synced with all other members yet")
            }
            _ if is_alone => format!("{name} is the only member"),
            _ => format!("{name} synced with all other members {}", ago(status.held_age)),
        },
        tombstones(status, is_alone),
    ];
    if status.format < status.newest_format {
        lines.push(format!(
            "the cluster writes format {}; once all nodes run this release, `kvs cluster upgrade` raises it to {}",
            status.format, status.newest_format
        ));
    }
    if !status.has_left() {
        lines.extend(report::secrets(status));
    }
    lines
}

/// The names of the reachable nodes that have another store, if there are any.
pub fn founded_apart(status: &ClusterStatus) -> Option<String> {
    let others = status.peers.iter().filter(|peer| peer.founded_apart);
    let names: Vec<String> = others.map(|peer| status.called(peer.id)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

pub(super) fn own_phase(status: &ClusterStatus) -> String {
    match (&status.departure, status.filled) {
        _ if status.has_left() => "not a member: it left".to_owned(),
        (Some(departure), _) => departure.clone(),
        (None, Some(share)) => format!("bootstrapping: {:.0} % of the data copied", share * 100.0),
        (None, None) => phase(&status.life).to_owned(),
    }
}

/// The API has names from earlier releases.
fn phase(life: &str) -> &str {
    match Phase::from_name(life) {
        Phase::Uninitialized => "uninitialized",
        Phase::Bootstrapping => "bootstrapping",
        Phase::Syncing => "syncing",
        _ => life,
    }
}

fn tombstones(status: &ClusterStatus, is_alone: bool) -> String {
    let count = match status.dead_waiting {
        count if count >= MAX_TOMBSTONE_COUNT => format!("{count} or more"),
        count => count.to_string(),
    };
    let is_blocked = status.dead_waiting > 0 && !is_alone;
    let blockers = if is_blocked { purge_blockers(status) } else { Vec::new() };
    let waits = if blockers.is_empty() { "" } else { "; purging waits for " };
    format!("Tombstones to purge: {count}{waits}{}", blockers.join(", "))
}

/// Some member is always the furthest behind, which matters only if it is out of sync. While a member is unreachable, the
/// others lack its writes, so any of them may be the furthest behind.
fn purge_blockers(status: &ClusterStatus) -> Vec<String> {
    let members = || status.peers.iter().filter(|peer| peer.is_joined());
    let is_out_of_sync = |peer: &PeerStatus| {
        status.horizon_held_by == Some(peer.id)
            && (peer.refusal.is_some() || peer.agreed_age.is_some_and(|age| age > OUT_OF_SYNC))
    };
    let is_any_away = members().any(|peer| !peer.reachable);
    members()
        .filter(|peer| if is_any_away { !peer.reachable } else { is_out_of_sync(peer) })
        .map(|peer| status.called(peer.id))
        .collect()
}

fn table(status: &ClusterStatus) -> Table {
    let mut table = Table::new(["NODE", "STATE", "PHASE", "LAG", "SYNCED", "CLOCK", "NOTE"]);
    let none = || "-".to_owned();
    let (name, phase) = (status.called(status.node), own_phase(status));
    table.row([name, "this node".to_owned(), phase, none(), none(), none(), String::new()]);
    for peer in &status.peers {
        table.row(row(status.called(peer.id), peer));
    }
    table
}

fn row(name: String, peer: &PeerStatus) -> [String; 7] {
    let none = || "-".to_owned();
    let is_gone = matches!(peer.membership(), Some(Membership::Left | Membership::Forgotten));
    let clock_offset = peer.clock_offset.filter(|_| peer.reachable);
    [
        name,
        state(peer),
        peer.life.as_deref().filter(|_| !is_gone).map_or_else(none, |life| phase(life).to_owned()),
        // The lag of remote members is known only for their whole site.
        if is_gone || peer.remote { none() } else { lag(peer) },
        peer.agreed_age.map_or_else(none, ago),
        clock_offset.map_or_else(none, |millis| format!("{millis:+} ms")),
        peer.refusal.clone().or(peer.note.clone()).filter(|_| !is_gone).unwrap_or_default(),
    ]
}

fn state(peer: &PeerStatus) -> String {
    let state = if peer.reachable { "up" } else { "unreachable" };
    match peer.standing.as_deref() {
        _ if peer.is_joined() => match peer.site.as_ref().filter(|_| peer.remote) {
            Some(site) => format!("{state}, at {site}"),
            None => state.to_owned(),
        },
        Some(standing) => standing.to_owned(),
        None => format!("{state}, not a member"),
    }
}

/// The writes of a peer that have not been replicated here, as far as this node knows.
pub fn lag(peer: &PeerStatus) -> String {
    let since = peer.complete_age.map(|age| format::duration(age / 1_000));
    let size = match peer.bytes_behind {
        0 => String::new(),
        bytes @ 1..1_024 => format!(" of {bytes} B or more"),
        bytes => format!(" of {} KiB or more", bytes / 1_024),
    };
    match (peer.versions_behind, peer.stream(), since) {
        (0, StreamState::Open, _) => "none".to_owned(),
        (0, _, Some(since)) => format!("unknown for {since}"),
        (0, _, None) => "unknown".to_owned(),
        (count, _, Some(since)) => format!("{}{size}, {since}", counted(count, "write")),
        (count, _, None) => format!("{}{size}", counted(count, "write")),
    }
}

fn ago(millis: u64) -> String {
    format!("{} ago", format::duration(millis / 1_000))
}

pub fn is_lag_known(peer: &PeerStatus) -> bool {
    peer.is_lag_known()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn peer(stream: &str, versions_behind: u64, complete_age: Option<u64>) -> PeerStatus {
        PeerStatus {
            id: Uuid::nil(),
            name: None,
            standing: Some("joined".to_owned()),
            reachable: false,
            life: None,
            newest_format: None,
            stream: stream.to_owned(),
            refusal: None,
            note: None,
            versions_behind,
            bytes_behind: versions_behind * 1_024,
            complete_age,
            compared: None,
            last_repair: None,
            agreed: None,
            agreed_age: None,
            clock_offset: None,
            founded_apart: false,
            site: None,
            remote: false,
            secrets: Vec::new(),
        }
    }

    #[test]
    fn only_refusals_of_members_are_noted() {
        let refused = PeerStatus { refusal: Some("why".to_owned()), ..peer("off", 0, None) };
        let left = PeerStatus { standing: Some("left".to_owned()), ..refused.clone() };
        assert_eq!(row(String::new(), &refused)[6], "why");
        assert_eq!(row(String::new(), &left)[6], "");
    }

    #[test]
    fn the_note_of_a_member_is_shown() {
        let noted = PeerStatus { note: Some("UDP".to_owned()), ..peer("open", 0, None) };
        assert_eq!(row(String::new(), &noted)[6], "UDP");
    }

    #[test]
    fn a_node_in_its_initial_sync_is_not_shown_as_synced() {
        let summary_with = |fields: &str| {
            let id = Uuid::max();
            let status = format!(
                r#"{{"cluster":"{id}","node":"{id}","name":"one","now":9,"held":0,"held_age":1,
                "horizon":0,"dead_waiting":0,"clock_ahead":0,"peers":[],{fields}}}"#
            );
            let status = serde_json::from_str(&status).unwrap();
            summary(&ClusterStatus { peers: vec![peer("off", 0, None)], ..status }).join("\n")
        };
        let stalled = summary_with(r#""life":"filling","filled":0.5,"waiting":"a member""#);
        assert!(stalled.contains("one has not synced with all other members yet"), "{stalled}");
    }

    #[test]
    fn purging_waits_only_for_members_that_are_away_or_out_of_sync() {
        let member = |id, name: &str| PeerStatus {
            id: Uuid::from_u128(id),
            name: Some(name.to_owned()),
            reachable: true,
            agreed_age: Some(9_000),
            ..peer("open", 0, None)
        };
        let line = |peers: [PeerStatus; 2]| {
            let (horizon_held_by, peers) = (Some(peers[0].id), peers.to_vec());
            let status = ClusterStatus {
                dead_waiting: 2,
                horizon_held_by,
                peers,
                ..ClusterStatus::default()
            };
            tombstones(&status, false)
        };
        let (last, other) = (|| member(1, "last"), || member(2, "other"));
        assert_eq!(line([last(), other()]), "Tombstones to purge: 2");
        let away = PeerStatus { reachable: false, ..other() };
        assert!(line([last(), away]).ends_with("2; purging waits for other"));
        let late = PeerStatus { agreed_age: Some(OUT_OF_SYNC + 1), ..last() };
        let refused = PeerStatus { refusal: Some("why".to_owned()), ..last() };
        for blocker in [late, refused] {
            assert!(line([blocker, other()]).ends_with("2; purging waits for last"));
        }
    }

    #[test]
    fn lag_is_none_only_while_the_stream_is_open() {
        assert_eq!(lag(&peer("open", 0, Some(900))), "none");
        assert_eq!(lag(&peer("open", 7, Some(2_000))), "7 writes of 7 KiB or more, 2s");
        assert_eq!(lag(&peer("off", 0, Some(61_000))), "unknown for 1m 1s");
        assert_eq!(lag(&peer("off", 0, None)), "unknown");
    }
}
