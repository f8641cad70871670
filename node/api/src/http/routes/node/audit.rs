//! The tamper-evident audit logs of this node and of the other members.

use kvs_client::{AcknowledgeRequest, AcknowledgedRewrite, AuditHead, AuditPage, AuditPeer, Page};
use kvs_core::{Key, NodeId, UnixMillis, UserId};
use kvs_runtime::audit::acknowledgement::{self, Rewrite};
use kvs_runtime::audit::page::{EntryQuery, view_head, view_proof};
use kvs_runtime::cluster::audit_entries;
use kvs_storage::audit_log::{LogReader, ObservedLog, ProofError};

use crate::http::handler::json_body;
use crate::http::handler::query::{MAX_ITEMS, Query};
use crate::http::handler::response::{json, no_content};
use crate::http::openapi::describe::{Description, count, response_with, switch, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::{audit, cluster};

/// The largest integer that every JSON parser reads exactly.
const MAX_NUMBER: usize = (1 << 53) - 1;

/// `GET /api/audit`: entries of one member's log, oldest first.
pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let query = &mut call.query;
    let wanted = EntryQuery {
        from: take_number(query, "from")?.unwrap_or(0),
        limit: query.take_limit()?,
        key: query
            .take("key")
            .map(|key| Key::client(&key).map(|key| key.to_string()))
            .transpose()?,
        proofs: query.take_switch("proofs")?,
    };
    let member = query.take("node");
    query.finish()?;
    json(&audit::page(&call, member.as_deref(), wanted).await?)
}

pub(crate) fn describe_list(operation: Description) -> Description {
    let about = "Each member has a log of its own, with the writes that it has accepted. To find all changes of a key, repeat \
                 the request with `node` for each of the `members`. Behind a load balancer, send `node` with every `from`.";
    operation
        .summary("Lists entries of a member's tamper-evident audit log")
        .details(about)
        .query("node", text(), "The id or name of the member (default: the node that answers).")
        .query("from", count(0, MAX_NUMBER), "The index of the first entry (default: the oldest).")
        .query("limit", count(1, MAX_ITEMS), "The maximum number of entries (default: 100).")
        .query("key", text(), "Return only entries about this key.")
        .query("proofs", switch(), "Include a proof for each entry that the head covers it.")
        .answers::<AuditPage>(200, "The entries, oldest first.")
        .refuses(&[404, 409, 503])
}

/// `GET /api/audit/head`: the signed tree head, and what this node has seen of its peers' logs.
pub(crate) async fn head(mut call: Call) -> HandlerResult {
    let since = take_number(&mut call.query, "since")?;
    call.query.finish()?;
    let (head, key) = audit_entries::signed_head(call.database())?;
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
    let proof = proof.await??.map(|proof| view_proof(&proof));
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

fn take_number(query: &mut Query, name: &'static str) -> Result<Option<u64>, Problem> {
    let Some(text) = query.take(name) else { return Ok(None) };
    match text.parse() {
        Ok(number) if number <= MAX_NUMBER as u64 => Ok(Some(number)),
        _ => Err(Problem::query(name, format!("must be a whole number from 0 to {MAX_NUMBER}"))),
    }
}

fn view_peer(node: NodeId, seen: &ObservedLog, silent: Option<UnixMillis>) -> AuditPeer {
    let head = &seen.head.head;
    let rewritten = seen.alarm.as_ref().map(|alarm| alarm.why.to_string());
    let silent_since = silent.map(|since| since.0);
    AuditPeer { node: node.uuid(), size: head.size, time: head.time.0, rewritten, silent_since }
}
