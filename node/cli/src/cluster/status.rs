//! `kvs cluster status`.

use clap::Args;
use kvs_client::full::{ClusterStatus, PeerStatus};
use kvs_system::config::Environment;

use crate::format::counted;
use crate::output::{self, Table};
use crate::remote::Remote;
use crate::site::report;
use crate::{CommandResult, format};

/// Nodes count no more tombstones than this.
const MAX_TOMBSTONE_COUNT: u64 = 10_000;
/// The clock difference that is reported, in milliseconds.
const MAX_CLOCK_DIFFERENCE: i64 = 1_000;

/// Show the nodes of the cluster and their replication lag, as seen by one node.
///
/// STATE: whether the node is reachable. PHASE: uninitialized, bootstrapping (copying all data), syncing or serving. LAG:
/// writes of the node that have not been replicated here. SYNCED: when both nodes last had the same data. CLOCK: how far
/// its clock is ahead of this node's. NOTE: why the two nodes do not replicate, or what is wrong with the network.
/// `kvs site list --help` explains the columns about sites.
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
        let status = self.remote.member_client(environment).await?.full().cluster().await?;
        if self.remote.json {
            return output::json(&status);
        }
        summary(&status).into_iter().try_for_each(output::line)?;
        output::line("")?;
        if status.site.is_some() {
            report::print_tables(&status)?;
            output::line("")?;
        }
        table(&status).print()
    }
}

fn summary(status: &ClusterStatus) -> Vec<String> {
    let ClusterStatus { cluster, name, node, .. } = status;
    let is_alone = !status.peers.iter().any(is_joined);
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
            // Earlier releases report a time during the initial sync too.
            held if held == 0 || status.filled.is_some() => {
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
    lines.extend(report::summary(status));
    if let Some(waiting) = &status.waiting {
        lines.push(format!("! {name} waits for {waiting}"));
    }
    if status.cut_off {
        lines.push(format!(
            "! {name} is cut off: it reaches no other member, so its data may be out of date"
        ));
    }
    if status.clock_ahead > MAX_CLOCK_DIFFERENCE {
        lines.push(format!("! the clock of {name} is {} ms ahead", status.clock_ahead));
    }
    if let Some(twin) = &status.twin {
        lines.push(format!(
            "! {twin} has the same node id as {name}: stop one of the two, and run \
             `kvs reset-identity` for it"
        ));
    }
    if let Some(others) = founded_apart(status) {
        lines.push(format!(
            "! the store of {others} was founded apart from this one: both keep their data, and do not \
             replicate. To make them one, run `kvs cluster rejoin` on each node of one store, and then \
             `kvs cluster kept --merge` there. To keep them separate, correct `seed_nodes`"
        ));
    }
    if !status.kept_stores.is_empty() {
        lines.push(format!(
            "! {name} has started over, and keeps its earlier store, which may have writes that the \
             cluster lacks: see `kvs cluster kept`"
        ));
    }
    if status.audit_fills_disk {
        lines.push(format!(
            "! archives of the audit log are filling the disk of {name}, and a full disk stops writes: set \
             `audit_max_size` to a size that fits, which deletes the oldest ones, or move them elsewhere"
        ));
    }
    if status.departure.as_deref() == Some("left") {
        lines.push(format!("! {name} serves no data until `kvs cluster rejoin`"));
    }
    lines
}

/// The names of the reachable nodes that have another store, if there are any.
pub(super) fn founded_apart(status: &ClusterStatus) -> Option<String> {
    let others = status.peers.iter().filter(|peer| peer.founded_apart);
    let names: Vec<String> = others.map(|peer| status.called(peer.id)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

pub(super) fn own_phase(status: &ClusterStatus) -> String {
    match (&status.departure, status.filled) {
        (Some(departure), _) if departure == "left" => "not a member: it left".to_owned(),
        (Some(departure), _) => departure.clone(),
        (None, Some(share)) => format!("bootstrapping: {:.0} % of the data copied", share * 100.0),
        (None, None) => phase(&status.life).to_owned(),
    }
}

/// The API has names from earlier releases.
fn phase(life: &str) -> &str {
    match life {
        "unborn" => "uninitialized",
        "filling" => "bootstrapping",
        "catching-up" => "syncing",
        life => life,
    }
}

fn tombstones(status: &ClusterStatus, is_alone: bool) -> String {
    let count = match status.dead_waiting {
        count if count >= MAX_TOMBSTONE_COUNT => format!("{count} or more"),
        count => count.to_string(),
    };
    let is_blocked = status.dead_waiting > 0 && !is_alone;
    let blocked_by = status.horizon_held_by.filter(|_| is_blocked);
    let blocked_by = blocked_by.map(|id| format!("; purging waits for {}", status.called(id)));
    format!("Tombstones to purge: {count}{}", blocked_by.unwrap_or_default())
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
    let is_gone = matches!(peer.standing.as_deref(), Some("left" | "forgotten"));
    let clock_offset = peer.clock_offset.filter(|_| peer.reachable);
    [
        name,
        state(peer),
        peer.life.as_deref().map_or_else(none, |life| phase(life).to_owned()),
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
        Some("joined") => match peer.site.as_ref().filter(|_| peer.remote) {
            Some(site) => format!("{state}, at {site}"),
            None => state.to_owned(),
        },
        Some(standing) => standing.to_owned(),
        None => format!("{state}, not a member"),
    }
}

/// Whether a peer is a member now: it has neither left nor been forgotten.
pub fn is_joined(peer: &PeerStatus) -> bool {
    peer.standing.as_deref() == Some("joined")
}

/// The writes of a peer that have not been replicated here, as far as this node knows.
pub fn lag(peer: &PeerStatus) -> String {
    let since = peer.complete_age.map(|age| format::duration(age / 1_000));
    let size = match peer.bytes_behind {
        0 => String::new(),
        bytes @ 1..1_024 => format!(" of {bytes} B or more"),
        bytes => format!(" of {} KiB or more", bytes / 1_024),
    };
    match (peer.versions_behind, peer.stream.as_str(), since) {
        (0, "open", _) => "none".to_owned(),
        (0, _, Some(since)) => format!("unknown for {since}"),
        (0, _, None) => "unknown".to_owned(),
        (count, _, Some(since)) => format!("{}{size}, {since}", counted(count, "write")),
        (count, _, None) => format!("{}{size}", counted(count, "write")),
    }
}

fn ago(millis: u64) -> String {
    format!("{} ago", format::duration(millis / 1_000))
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
    fn the_summary_shows_what_is_wrong_with_the_node() {
        let summary_with = |fields: &str| {
            let id = Uuid::nil();
            let status = format!(
                r#"{{"cluster":"{id}","node":"{id}","name":"one","now":9,"held":8,"held_age":1,
                "horizon":0,"dead_waiting":0,"clock_ahead":0,"peers":[],{fields}}}"#
            );
            let status = serde_json::from_str(&status).unwrap();
            summary(&ClusterStatus { peers: vec![peer("off", 0, None)], ..status }).join("\n")
        };
        let stalled = summary_with(r#""life":"filling","filled":0.5,"waiting":"a member""#);
        assert!(stalled.contains("one has not synced with all other members yet"), "{stalled}");
        assert!(stalled.contains("! one waits for a member"), "{stalled}");
        let cut_off = summary_with(r#""life":"serving","cut_off":true"#);
        assert!(cut_off.contains("! one is cut off"), "{cut_off}");
        let filling = summary_with(r#""life":"serving","audit_fills_disk":true"#);
        assert!(filling.contains("are filling the disk of one"), "{filling}");
    }

    #[test]
    fn lag_is_none_only_while_the_stream_is_open() {
        assert_eq!(lag(&peer("open", 0, Some(900))), "none");
        assert_eq!(lag(&peer("open", 7, Some(2_000))), "7 writes of 7 KiB or more, 2s");
        assert_eq!(lag(&peer("off", 0, Some(61_000))), "unknown for 1m 1s");
        assert_eq!(lag(&peer("off", 0, None)), "unknown");
    }
}
