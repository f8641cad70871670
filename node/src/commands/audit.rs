//! `kvs audit`.

mod list;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use kvs_cli::output;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, block_on, format};
use kvs_client::{AcknowledgedRewrite, AuditHead};
use kvs_core::audit::{SignedTreeHead, TreeHead};
use kvs_core::{NodeId, UnixMillis};
use kvs_runtime::audit::verify::{self, Report, VerifyOptions, WitnessedHead};
use kvs_storage::audit_log::{bytes_of, from_hex, hex};
use kvs_system::config::Environment;
use serde::Serialize;
use serde_json::json;

use self::list::List;

/// Read and verify the tamper-evident audit logs of the nodes.
///
/// With `tamper_logging_enabled`, a node logs every change in the same write as the change itself, and signs the log
/// every second. Other nodes keep its signatures, so it cannot rewrite its log unnoticed.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs audit list --key home/room/lamp          who changed the key, and when
  kvs audit head                               the latest signature, and those of other nodes
  kvs audit verify data                        every entry in a data directory, or in a copy of it
  kvs audit verify data1 --heads data2         also against the signatures that another node kept")]
pub(super) struct Audit {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    List(List),
    Head(Head),
    Verify(Verify),
    Acknowledge(Acknowledge),
}

/// Show the log's latest signed head, and the heads that this node keeps for other nodes.
#[derive(Debug, Args)]
struct Head {
    #[command(flatten)]
    remote: Remote,
}

/// Verify the log in a data directory, a copy of one, or an archive.
///
/// Checks the hashes, order and signatures of all entries, and reports the first entry that was changed. No node has to
/// be running. A node could sign a forged log with its own key, which --heads detects with the signatures that other
/// nodes kept.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs audit verify data
  kvs audit verify data1 --heads data2 --heads data3
  kvs audit verify /evidence/data1 --heads head.json       from `kvs audit head --json`
  kvs audit verify data/audit/00000000000000000000.kvsaudit --heads head.json")]
struct Verify {
    /// Data directory, or archive of a log
    #[arg(value_name = "PATH")]
    path: PathBuf,

    /// Signatures that other nodes kept: a node's data directory, or the output of `kvs audit head --json`
    #[arg(long, value_name = "PATH")]
    heads: Vec<PathBuf>,

    /// Verify only the entries in the store, without archives
    #[arg(long)]
    without_archives: bool,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Acknowledge a member's rewritten log, which clears the problem `audit-rewritten` on all nodes.
///
/// Examine the log first, and then run this command on a node that reports the problem. The member's log is accepted as
/// it is now, so a later rewrite is reported again. The nodes keep their evidence, which `kvs audit head` shows. The
/// command requires the scope admin:cluster:update, and is recorded in the audit log.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs audit acknowledge node3")]
struct Acknowledge {
    /// Name or ID of the member whose log was rewritten
    #[arg(value_name = "NODE")]
    member: String,

    #[command(flatten)]
    remote: Remote,
}

impl Audit {
    pub(super) fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::List(list) => block_on(list.run(environment)),
            Action::Head(head) => block_on(head.run(environment)),
            Action::Verify(verify) => verify.run(),
            Action::Acknowledge(acknowledge) => block_on(acknowledge.run(environment)),
        }
    }
}

impl Head {
    async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.node_client(environment)?;
        let head = client.audit_head(None).await?;
        let acknowledged = client.acknowledged_rewrites().await?;
        if self.remote.json {
            return output::json(&HeadWithEvidence { head, acknowledged });
        }
        let AuditHead { node, size, root, key, .. } = &head;
        output::line(format_args!("node       {node}"))?;
        output::line(format_args!("entries    {size}"))?;
        output::line(format_args!("signed     {}", format::utc(head.time)))?;
        output::line(format_args!("root       {root}"))?;
        output::line(format_args!("key        {key}"))?;
        for peer in &head.peers {
            let state = match (&peer.rewritten, peer.silent_since) {
                (Some(reason), _) => format!("changed its past: {reason}"),
                (None, Some(since)) => format!("no proof of its log since {}", format::utc(since)),
                (None, None) => "consistent".to_owned(),
            };
            let (node, size) = (peer.node, peer.size);
            output::line(format_args!("peer       {node}, {size} entries: {state}"))?;
        }
        for AcknowledgedRewrite { node, reason, detected, acknowledged, .. } in acknowledged {
            let [detected, acknowledged] = [detected, acknowledged].map(format::utc);
            output::line(format_args!(
                "rewrite    {node}, found {detected}, acknowledged {acknowledged}: {reason}"
            ))?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
struct HeadWithEvidence {
    #[serde(flatten)]
    head: AuditHead,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    acknowledged: Vec<AcknowledgedRewrite>,
}

impl Acknowledge {
    async fn run(self, environment: &Environment) -> CommandResult {
        let Self { member, remote } = self;
        remote.node_client(environment)?.acknowledge_rewrite(&member).await?;
        if remote.json {
            return output::json(&json!({ "acknowledged": member }));
        }
        output::line(format_args!(
            "the audit log of {member} is accepted as it is now; the other nodes follow at their next check"
        ))
    }
}

impl Verify {
    fn run(self) -> CommandResult {
        let report = self.verify()?;
        if self.json { print_json(&report) } else { print_report(&report, self.heads.len()) }
    }

    fn verify(&self) -> Result<Report, Failure> {
        let node = verify::owner(&self.path)?;
        let mut kept = Vec::new();
        for path in &self.heads {
            let mut heads = if path.is_dir() {
                verify::witnessed_by(path, node)?
            } else {
                vec![read_head(path)?]
            };
            heads.retain(|kept| kept.head.head.node == node);
            if heads.is_empty() {
                let path = path.display();
                return Err(Failure::new(format!("no head of node {node} is in {path}")));
            }
            kept.extend(heads);
        }
        let order = VerifyOptions { heads: kept, without_archives: self.without_archives };
        let verify = if self.path.is_file() { verify::archive } else { verify::directory };
        Ok(verify(&self.path, &order)?)
    }
}

/// Reads the output of `kvs audit head --json`.
fn read_head(path: &Path) -> Result<WitnessedHead, Failure> {
    let invalid = |reason: String| Failure::new(format!("{}: {reason}", path.display()));
    let text = std::fs::read(path).map_err(|error| invalid(error.to_string()))?;
    let head: AuditHead = serde_json::from_slice(&text)
        .map_err(|error| invalid(format!("not the output of `kvs audit head --json`: {error}")))?;
    parse_head(path, &head)
        .ok_or_else(|| invalid("its root, key or signature is malformed".to_owned()))
}

fn parse_head(path: &Path, head: &AuditHead) -> Option<WitnessedHead> {
    let (signature, key) = (bytes_of(&head.signature)?, from_hex(&head.key)?);
    let head = TreeHead {
        cluster: head.cluster,
        node: NodeId::new(head.node),
        size: head.size,
        root: from_hex(&head.root)?,
        time: UnixMillis(head.time),
    };
    let witness = path.display().to_string();
    Some(WitnessedHead { witness, head: SignedTreeHead { head, signature }, key })
}

fn print_report(report: &Report, heads: usize) -> CommandResult {
    let (node, first) = (report.node, report.first);
    let (size, signed) = (report.summary.size, report.summary.signed);
    let count = size - first;
    output::line(format_args!("the log of node {node} is unchanged: {count} entries verified"))?;
    let (deleted, absent) = (report.deleted, first.saturating_sub(report.deleted));
    if absent > 0 {
        output::line(format_args!("the {absent} entries before them are not here"))?;
    }
    if deleted > 0 {
        output::line(format_args!(
            "the node deleted its first {deleted} entries, by audit_retention or audit_max_size"
        ))?;
    }
    let unsigned = size.saturating_sub(signed.max(first));
    if unsigned > 0 {
        output::line(format_args!("the last {unsigned} entries are not signed yet"))?;
    }
    let elsewhere = heads.saturating_sub(report.witnessed);
    if elsewhere > 0 {
        output::line(format_args!(
            "{elsewhere} of {heads} heads end outside these entries, so only their keys were compared: they do not \
             prove that the node has not rewritten the entries"
        ))?;
    }
    output::line(format_args!("root  {}", hex(&report.summary.root)))?;
    match &report.key {
        Some(key) => output::line(format_args!("key   {}", hex(key))),
        None => Ok(()),
    }
}

fn print_json(report: &Report) -> CommandResult {
    output::json(&json!({
        "node": report.node,
        "first": report.first,
        "deleted": report.deleted,
        "size": report.summary.size,
        "signed": report.summary.signed,
        "heads": report.witnessed,
        "root": hex(&report.summary.root),
        "key": report.key.as_ref().map(|key| hex(key)),
    }))
}
