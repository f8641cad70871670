//! The tamper-evident audit log of this node.

use std::net::Ipv6Addr;

use kvs_client::{
    AcknowledgeRequest, AcknowledgedRewrite, AuditEntry, AuditHead, AuditPage, AuditPeer, Page,
};
use kvs_core::audit::{Entry, Event, Hash, KeyHash, KeyHasher, Outcome, SignedTreeHead, Subject};
use kvs_core::{Key, NodeId, RecordId, UnixMillis, UserId};
use kvs_runtime::audit::acknowledgement::{self, Rewrite};
use kvs_runtime::node::Node;
use kvs_storage::audit_log::{LogReader, ObservedLog, ProofError, PublicKey, hex};
use kvs_storage::local;
use kvs_storage::store::{Read, StoreError};

use crate::http::handler::json_body;
use crate::http::handler::query::{MAX_ITEMS, Query};
use crate::http::handler::response::{json, no_content};
use crate::http::openapi::describe::{Description, count, response_with, switch, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::{Error, cluster};

/// The largest integer that every JSON parser reads exactly.
const MAX_NUMBER: usize = (1 << 53) - 1;

/// The query parameters of the list.
struct EntryQuery {
    from: u64,
    limit: usize,
    key: Option<Key>,
    proofs: bool,
}

impl EntryQuery {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let parsed = Self {
            from: take_number(query, "from")?.unwrap_or(0),
            limit: query.take_limit()?,
            key: query.take("key").map(|key| Key::client(&key)).transpose()?,
            proofs: query.take_switch("proofs")?,
        };
        query.finish()?;
        Ok(parsed)
    }
}

/// `GET /api/audit`: entries, oldest first.
pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let wanted = EntryQuery::take(&mut call.query)?;
    let (head, key) = signed(&call.node)?;
    let node = call.node.clone();
    let size = head.head.size;
    let found = call.database().view(&call.caller, move |view| {
        let log = LogReader::open(view.read, &node.database().settings().data_dir)?;
        entries(view.read, &log, &wanted, (size, view.scan_keys))
    });
    let (entries, next) = found.await?;
    json(&AuditPage { head: view_head(&head, &key), entries, next })
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists entries of the node's tamper-evident audit log")
        .query("from", count(0, MAX_NUMBER), "The index of the first entry (default: the oldest).")
        .query("limit", count(1, MAX_ITEMS), "The maximum number of entries (default: 100).")
        .query("key", text(), "Return only entries about this key.")
        .query("proofs", switch(), "Include a proof for each entry that the head covers it.")
        .answers::<AuditPage>(200, "The entries, oldest first.")
        .refuses(&[404, 503])
}

/// `GET /api/audit/head`: the signed tree head, and what this node has seen of its peers' logs.
pub(crate) async fn head(mut call: Call) -> HandlerResult {
    let since = take_number(&mut call.query, "since")?;
    call.query.finish()?;
    let (head, key) = signed(&call.node)?;
    let size = head.head.size;
    if since.is_some_and(|since| since > size) {
        let reason = format!("must be at most {size}, the number of entries under the head");
        return Err(Problem::query("since", reason));
    }
    let node = call.node.clone();
    let proof = call.database().view(&call.caller, move |view| {
        let log = LogReader::open(view.read, &node.database().settings().data_dir)?;
        match since.map(|since| log.consistency(since, size)).transpose() {
            Ok(proof) => Ok(Ok(proof.flatten())),
            Err(ProofError::NoArchive(entry)) => Ok(Err(Problem::NoArchive(entry))),
            Err(ProofError::Store(error)) => Err(error),
        }
    });
    let proof = proof.await??.map(|proof| hashes(&proof));
    let peers = call.database().audit().peers();
    let silent = call.database().audit().silent();
    let view =
        |(node, seen): (&NodeId, &ObservedLog)| view_peer(*node, seen, silent.get(node).copied());
    let peers = peers.iter().map(view).collect();
    json(&AuditHead { proof, peers, ..view_head(&head, &key) })
}

pub(crate) fn describe_head(operation: Description) -> Description {
    operation
        .summary("Returns the signed tree head of the node's audit log")
        .query(
            "since",
            count(0, MAX_NUMBER),
            "Include a proof that the log was only appended to since it had this size.",
        )
        .answers::<AuditHead>(200, "The tree head with its signature.")
        .refuses(&[404, 503])
}

/// `POST /api/audit/acknowledgements`.
pub(crate) async fn acknowledge(call: Call) -> HandlerResult {
    call.query.finish()?;
    let AcknowledgeRequest { node } = json_body::read(&call)?;
    cluster::acknowledge_rewrite(&call, &node).await?;
    Ok(no_content())
}

pub(crate) fn describe_acknowledge(operation: Description) -> Description {
    let about = "The node that gets the request must report `audit-rewritten` about the member, and reach it. All nodes keep \
                 their evidence, and report any later rewrite.";
    let done = "This node has ended its alarm, and the others do so within `sync_interval`.";
    operation
        .summary("Accepts the rewritten audit log of a member as it is now")
        .details(about)
        .takes_json::<AcknowledgeRequest>()
        .answers_with(204, response_with(done, &[]))
        .refuses(&[404, 409, 422, 503])
}

/// `GET /api/audit/acknowledgements`.
pub(crate) async fn rewrites(call: Call) -> HandlerResult {
    call.query.finish()?;
    let peers = call.database().audit().peers();
    let found = call.database().view(&call.caller, move |view| {
        let of_peer = |node| acknowledgement::rewrites(view.read, node);
        peers.into_keys().map(of_peer).collect::<Result<Vec<_>, _>>()
    });
    let items: Vec<_> = found.await?.iter().flatten().filter_map(view_rewrite).collect();
    json(&Page { items, next: None })
}

pub(crate) fn describe_rewrites(operation: Description) -> Description {
    operation
        .summary("Lists this node's evidence of rewritten audit logs that were acknowledged")
        .answers::<Page<AcknowledgedRewrite>>(200, "All of it, on one page.")
}

fn view_rewrite(Rewrite { log, acknowledgement }: &Rewrite) -> Option<AcknowledgedRewrite> {
    let alarm = log.alarm.as_ref()?;
    Some(AcknowledgedRewrite {
        node: log.head.head.node.uuid(),
        reason: alarm.why.to_string(),
        detected: alarm.at.0,
        acknowledged: acknowledgement.at.0,
        user: acknowledgement.user.map(UserId::uuid),
        via: acknowledgement.via.uuid(),
        before: view_head(&log.head, &log.key),
        after: view_head(&alarm.head, &alarm.key),
    })
}

fn signed(node: &Node) -> Result<(SignedTreeHead, PublicKey), Problem> {
    if !node.database().audit().is_on() {
        return Err(Error::SwitchedOff { switch: "tamper_logging_enabled" }.into());
    }
    node.database().audit().head().ok_or(Error::NotReady("the log has no signed head yet").into())
}

/// The entries that match, and where the next page starts. Reads at most `scan` entries.
fn entries(
    read: &dyn Read,
    log: &LogReader<'_>,
    wanted: &EntryQuery,
    (size, scan): (u64, usize),
) -> Result<(Vec<AuditEntry>, Option<u64>), StoreError> {
    let about = wanted.key.as_ref().map(|key| hashes_of(read, key)).transpose()?;
    let mut entries = Vec::new();
    let from = wanted.from.max(log.deleted());
    let end = size.min(from.saturating_add(scan as u64));
    for sequence in from..end {
        if entries.len() == wanted.limit {
            return Ok((entries, Some(sequence)));
        }
        let Some(row) = log.row(sequence)? else { continue };
        let entry = log.entry(sequence)?;
        let is_wanted = |entry: &Entry| {
            let is_about = |hash| about.as_ref().is_some_and(|about| about.contains(&hash));
            about.is_none() || entry.key.is_some_and(is_about)
        };
        let Some(entry) = entry.filter(is_wanted) else { continue };
        let proof = wanted.proofs.then(|| log.inclusion(sequence, size)).transpose()?.flatten();
        entries.push(view_entry(&entry, &row, proof.as_deref()));
    }
    Ok((entries, (end < size).then_some(end)))
}

/// The hashes of a key in the log: one for its value and one for its metadata.
fn hashes_of(read: &dyn Read, key: &Key) -> Result<Vec<KeyHash>, StoreError> {
    let Some(identity) = local::identity(read)? else { return Ok(Vec::new()) };
    let records = [RecordId::value(key.clone()), RecordId::meta(key.clone())];
    let hasher = KeyHasher::new(identity.digest_key.bytes());
    Ok(records.iter().map(|record| hasher.hash(record)).collect())
}

fn take_number(query: &mut Query, name: &'static str) -> Result<Option<u64>, Problem> {
    let Some(text) = query.take(name) else { return Ok(None) };
    match text.parse() {
        Ok(number) if number <= MAX_NUMBER as u64 => Ok(Some(number)),
        _ => Err(Problem::query(name, format!("must be a whole number from 0 to {MAX_NUMBER}"))),
    }
}

fn view_head(SignedTreeHead { head, signature }: &SignedTreeHead, key: &PublicKey) -> AuditHead {
    AuditHead {
        cluster: head.cluster,
        node: head.node.uuid(),
        size: head.size,
        root: hex(&head.root),
        time: head.time.0,
        signature: hex(signature),
        key: hex(key),
        proof: None,
        peers: Vec::new(),
    }
}

fn view_peer(node: NodeId, seen: &ObservedLog, silent: Option<UnixMillis>) -> AuditPeer {
    let head = &seen.head.head;
    let rewritten = seen.alarm.as_ref().map(|alarm| alarm.why.to_string());
    let silent_since = silent.map(|since| since.0);
    AuditPeer { node: node.uuid(), size: head.size, time: head.time.0, rewritten, silent_since }
}

fn view_entry(entry: &Entry, row: &[u8], proof: Option<&[Hash]>) -> AuditEntry {
    let (hash, bytes) = row.split_at_checked(32).unwrap_or_default();
    let (event, uuid, right, count) = match entry.event {
        Event::Write(version) => ("write", Some(version.uuid()), None, None),
        Event::Delete(version) => ("delete", Some(version.uuid()), None, None),
        Event::Metadata(version) => ("metadata", Some(version.uuid()), None, None),
        Event::AccountApplied(version) => ("account-applied", Some(version.uuid()), None, None),
        Event::TokenUse(token) => ("token-use", Some(token.uuid()), None, None),
        Event::PeerRewrote(node) => ("peer-rewrote", Some(node.uuid()), None, None),
        Event::Denial(right) => ("denial", None, Some(right.to_string()), None),
        Event::Admin(right) => ("admin", None, Some(right.to_string()), None),
        Event::LoginFailures(count) => ("login-failures", None, None, Some(count)),
        Event::Started => ("started", None, None, None),
    };
    AuditEntry {
        sequence: entry.sequence,
        time: entry.time.0,
        event: event.to_owned(),
        uuid,
        right,
        count,
        subject: subject(entry.subject),
        key: entry.key.map(|key| hex(&key.0)),
        outcome: outcome(entry.outcome).to_owned(),
        hash: hex(hash),
        bytes: hex(bytes),
        proof: proof.map(hashes),
    }
}

fn subject(subject: Subject) -> String {
    match subject {
        Subject::Anonymous => "anonymous".to_owned(),
        Subject::Socket => "socket".to_owned(),
        Subject::Node => "node".to_owned(),
        Subject::User(user) => format!("user:{user}"),
        Subject::Peer(node) => format!("peer:{node}"),
        Subject::Address(address) => format!("address:{}", Ipv6Addr::from(address).to_canonical()),
    }
}

const fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Done => "done",
        Outcome::Refused => "refused",
        Outcome::Failed => "failed",
    }
}

fn hashes(proof: &[Hash]) -> Vec<String> {
    proof.iter().map(|hash| hex(hash)).collect()
}
