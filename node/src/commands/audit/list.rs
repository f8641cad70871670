//! `kvs audit list`: merges the logs of all members by time. One node fetches them all, since it may be the only one that
//! the command can reach.

use std::collections::VecDeque;

use clap::Args;
use futures_util::future::join_all;
use kvs_cli::output::{self, Table};
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, format};
use kvs_client::{AuditEntry, AuditOptions, AuditPage, Client};
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use serde::Serialize;
use uuid::Uuid;

/// Entries in one request.
const PAGE: usize = 1000;
const HEADING: [&str; 9] =
    ["ENTRY", "TIME", "EVENT", "WHAT", "WHO", "OUTCOME", "NODE", "USER", "CHANGE"];

/// List the entries in the logs of all members, oldest first.
///
/// If a member does not answer, the command lists the entries of the others, names that member, and exits with 1. So
/// it does if no log has the last change of --key any more.
#[derive(Debug, Args)]
pub(super) struct List {
    /// List only entries about this key
    #[arg(long)]
    key: Option<String>,

    /// List only the log of the member with this name or ID
    #[arg(long, value_name = "NODE")]
    node: Option<String>,

    /// First entry to list. Each log counts for itself, so this lists only that of --node, or of the node that answers
    #[arg(long, value_name = "SEQUENCE")]
    from: Option<u64>,

    /// Maximum number of entries [default: all]
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,

    #[command(flatten)]
    remote: Remote,
}

/// The log of one member, while it is read.
#[derive(Default)]
struct Log {
    node: Uuid,
    name: String,
    /// The request for its next page, if there is one.
    next: Option<AuditOptions>,
    /// Its size at the first page. A busy node's log could grow faster than it is read.
    size: Option<u64>,
    entries: VecDeque<AuditEntry>,
    absent: u64,
    /// The last change of the key, until an entry of this log has it.
    awaited: Option<Uuid>,
    has_failed: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    node: Uuid,
    node_name: &'a str,
    #[serde(flatten)]
    entry: &'a AuditEntry,
}

impl List {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.node_client(environment)?;
        let mut logs = self.open(&client).await?;
        let printed = self.print(&client, &mut logs).await;
        for Log { name, absent, .. } in logs.iter().filter(|log| log.absent > 0) {
            output::notice(format_args!(
                "{absent} of the entries of {name} are not listed, since their archives were deleted or moved"
            ));
        }
        // Logs of former members and deleted archives never return, so they fail only a list that they leave without its answer.
        let is_whole = self.node.is_none() && self.from.is_none() && self.limit.is_none();
        let lacks_answer =
            is_whole && printed.is_ok() && logs.iter().all(|log| log.awaited.is_some());
        match logs.iter().filter(|log| log.has_failed).count() {
            0 if lacks_answer => Err(Failure::new(
                "the list is incomplete: no log of a present member has the last change of this key",
            )),
            0 => printed,
            failed => Err(Failure::new(format!(
                "the list is incomplete: it lacks entries of {}",
                format::counted(failed, "member")
            ))),
        }
    }

    /// Reads the first page of one log, which names the members that have the others.
    async fn open(&self, client: &Client) -> Result<Vec<Log>, Failure> {
        let options = AuditOptions {
            node: self.node.clone(),
            from: self.from,
            limit: Some(self.limit.unwrap_or(PAGE).clamp(1, PAGE)),
            key: self.key.clone(),
            proofs: false,
        };
        let page = client.audit(&options).await?;
        let own = page.head.node;
        // Each request names its member, since a load balancer may pass it to another node. Release 0.5 refuses that.
        let log = |node: Uuid| Log {
            node,
            name: page.members.get(&node).cloned().unwrap_or_else(|| node.to_string()),
            next: Some(AuditOptions {
                node: (!page.members.is_empty()).then(|| node.to_string()),
                ..options.clone()
            }),
            awaited: page.last_change,
            ..Log::default()
        };
        let mut logs = vec![log(own)];
        if self.node.is_none() && self.from.is_none() {
            logs.extend(page.members.keys().copied().filter(|node| *node != own).map(log));
            note_former_members(&page);
            if page.members.is_empty() {
                logs.extend(peers_of_earlier_release(client).await?);
            }
        } else if self.node.is_none() && page.members.len() > 1 {
            let name = &logs[0].name;
            output::notice(format_args!(
                "--from lists only the log of {name}; --node chooses another"
            ));
        }
        logs[0].add(page);
        Ok(logs)
    }

    async fn print(&self, client: &Client, logs: &mut [Log]) -> CommandResult {
        let mut table = Table::new(HEADING);
        for count in 1..=self.limit.unwrap_or(usize::MAX) {
            join_all(logs.iter_mut().map(|log| log.fill(client))).await;
            let unread = logs.iter_mut().filter(|log| !log.entries.is_empty());
            let Some(log) = unread.min_by_key(|log| log.entries[0].time) else { break };
            let Some(entry) = log.entries.pop_front() else { break };
            if self.remote.json {
                output::json(&Line { node: log.node, node_name: &log.name, entry: &entry })?;
                continue;
            }
            table.row(cells(entry, &log.name));
            if count.is_multiple_of(PAGE) {
                table.print_page()?;
            }
        }
        if self.remote.json { Ok(()) } else { table.print_page() }
    }
}

impl Log {
    /// Reads pages until there is an entry, or the log ends.
    async fn fill(&mut self, client: &Client) {
        while self.entries.is_empty()
            && let Some(options) = &self.next
        {
            match client.audit(options).await {
                Ok(page) => self.add(page),
                Err(error) => self.fail(&Failure::from(error).to_string()),
            }
        }
    }

    fn add(&mut self, page: AuditPage) {
        let size = *self.size.get_or_insert(page.head.size);
        let rest = self.next.take().zip(page.next.filter(|next| *next < size));
        self.next = rest.map(|(options, from)| AuditOptions { from: Some(from), ..options });
        self.awaited.take_if(|id| page.entries.iter().any(|entry| entry.uuid == Some(*id)));
        self.entries.extend(page.entries);
        self.absent += page.absent;
    }

    fn fail(&mut self, reason: &str) {
        output::notice(format_args!("the log of {} cannot be read: {reason}", self.name));
        (self.next, self.has_failed) = (None, true);
    }
}

/// These cause no failure, since no later attempt could list them.
fn note_former_members(page: &AuditPage) {
    let mut names: Vec<&str> = page.former_members.values().map(String::as_str).collect();
    names.sort_unstable();
    names.dedup();
    if !names.is_empty() {
        output::notice(format_args!(
            "the logs of former members are not listed: {}",
            names.join(", ")
        ));
    }
}

/// A node of release 0.5 cannot ask its peers, and its log alone must not pass for the whole list.
async fn peers_of_earlier_release(client: &Client) -> Result<Vec<Log>, Failure> {
    // Its head names only the peers at its site that it has checked.
    output::notice("the node runs a release before 0.6, and lists only its own log");
    let mut logs = Vec::new();
    for peer in client.audit_head(None).await?.peers {
        let mut log = Log { name: peer.node.to_string(), ..Log::default() };
        log.fail("send the command to that member, or to one that is upgraded");
        logs.push(log);
    }
    Ok(logs)
}

fn cells(entry: AuditEntry, node: &str) -> [String; 9] {
    let uuid = entry.uuid.map(format::id);
    let count = entry.count.map(|count| count.to_string());
    let change = entry.account.zip(entry.change);
    let change = change.map_or_default(|(account, change)| format!("{account}: {change}"));
    [
        entry.sequence.to_string(),
        format::utc(entry.time),
        entry.event,
        uuid.or(entry.right).or(count).unwrap_or_default(),
        entry.subject,
        entry.outcome,
        escaped(node).to_string(),
        escaped(entry.user.as_deref().unwrap_or("-")).to_string(),
        escaped(&change).to_string(),
    ]
}
