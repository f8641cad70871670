//! Answers the [requests of edges](kvs_edge::message).

use std::collections::HashSet;
use std::time::Duration;

use kvs_core::{Command, Condition, ContentType, Key, Timestamp, Version};
use kvs_edge::digest::{Digest, ScanLimit};
use kvs_edge::is_within;
use kvs_edge::message::{Changes, Differences, Entry, MAX_KEYS, Outcome, Push, Range, Response};
use kvs_edge::status::Direction;
use kvs_runtime::database::edges::EdgeRecord;
use kvs_storage::records::Operation;
use kvs_storage::records::mirrored::{self, RowRange};

use super::InvitedCaller;
use super::access::Logged;
use crate::operations::room::Room;
use crate::operations::write::{self, Change, Checked, Intent, Purpose, check_writable};
use crate::operations::{Error, values};

/// An answer ends with the value that makes its values reach this size.
pub(crate) const ANSWER_BYTES: usize = 256 << 10;

/// How long a comparison waits for its turn.
const LONGEST_QUEUE: Duration = Duration::from_secs(20);

pub(crate) async fn compare(
    edge: &InvitedCaller<'_>,
    range: &Range,
    digest: Digest,
) -> Result<Differences, Error> {
    let (reader, rows) =
        (edge.reader(&edge.check(&range.prefix).await?), RowRange::try_from(range)?);
    let turns = &edge.context.database().pools().comparisons;
    let _turn = turns
        .take_within(edge.context.caller.subject(), 1, LONGEST_QUEUE)
        .await
        .ok_or(Error::HubBusy)?;
    let now = edge.context.database().safe_time();
    let role = edge.context.node.role_in(range, Direction::Pull);
    let comparing = edge.context.database().view_and_note(&reader, move |view| {
        Ok(view.fingerprints(&rows, &role, ScanLimit::HUB, now)?.differences(&digest))
    });
    let (differences, shown) = comparing.await?;
    edge.check(&range.prefix).await?;
    edge.context.session.merge(&shown);
    Ok(differences)
}

pub(crate) async fn read(
    edge: &InvitedCaller<'_>,
    keys: &[String],
    room: Room,
) -> Result<Response, Error> {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for key in keys.iter().take(MAX_KEYS) {
        tokio::task::consume_budget().await;
        let entry = edge.entry(&Key::client(key)?).await?;
        edge.check(key).await?;
        bytes += entry.size();
        entries.push(edge.context.node.pass_on(entry).await?);
        if !room.cover(bytes) || bytes >= ANSWER_BYTES {
            break;
        }
    }
    Ok(Response::Read(entries))
}

pub(crate) async fn write(
    edge: &InvitedCaller<'_>,
    Push { entries, ticket }: Push,
) -> Result<Response, Error> {
    let context = edge.context;
    check_writable(&context.node)?;
    if entries.len() > MAX_KEYS {
        return Err(Error::Content(format!("at most {MAX_KEYS} keys can be written at once")));
    }
    context.count_items(0, entries.len())?;
    let _turn = edge.turn().await;
    let reported = edge.last_report(None).map_or_default(|last| last.at);
    let receipt = match ticket.as_ref().map(|ticket| edge.receipt().next(ticket, reported)) {
        Some(None) => return Ok(Response::Outdated),
        Some(Some(receipt)) => Some(EdgeRecord::Receipt(edge.user, receipt).to_write()?),
        None => None,
    };
    let (mut outcomes, mut writes) = (Vec::new(), Vec::new());
    // The receipts of a lone node account for all pushes.
    let guard = ticket.filter(|it| !it.gaps.is_empty() && context.node.complete_up_to().is_some());
    for entry in entries {
        let key = edge.check(&entry.key).await?;
        if !edge.pushes(key.as_str()) {
            return Err(Error::NotGranted(format!("this edge is not assigned to push {key}")));
        }
        context.node.check_not_pulled(|prefix| is_within(key.as_str(), prefix))?;
        if let Some(ticket) = &guard
            && ticket.guards(&edge.entry(&key).await?, &entry)
        {
            outcomes.push(Outcome::Guarded);
            continue;
        }
        outcomes.push(match prepare(edge, &key, entry).await {
            Ok(None) => Outcome::Unchanged,
            Ok(Some(write)) => {
                writes.push(write);
                Outcome::Written
            }
            Err(error) if error.is_of_node() => return Err(error),
            Err(error) => Outcome::Refused(error.to_string()),
        });
    }
    let has_receipt = receipt.is_some();
    // Only the delete of a key that is gone already is rejected.
    write::submit_after(context, receipt, writes).await?;
    let now = context.database().writer().last_timestamp().millis();
    Ok(if has_receipt { Response::Received(outcomes, now) } else { Response::Write(outcomes) })
}

async fn prepare(
    edge: &InvitedCaller<'_>,
    key: &Key,
    wanted: Entry,
) -> Result<Option<Checked>, Error> {
    let (database, current) = (edge.context.database(), edge.entry(key).await?);
    let build =
        |kind: &str, bytes| values::build(database.settings(), ContentType::parse(kind)?, bytes);
    let intent = |change| Intent::new(key.clone(), change, Condition::Always);
    let intent = match mirrored::command(&current, &wanted, database.safe_time(), build)? {
        None => return Ok(None),
        Some(Command::Put { body, expiry, uuid, .. }) => {
            Intent { id: uuid, ..intent(Change::Put(body, Some(expiry))) }
        }
        Some(_delete) => intent(Change::Delete),
    };
    let write =
        write::prepare(edge.context, &intent.with_purpose(Purpose::Push(edge.user))).await?;
    Ok(Some(match wanted.readers_to_set(&current) {
        Some(readers) => write.owned_by(readers.owner().unwrap_or(edge.user)),
        None => write,
    }))
}

/// What the edge may know of the `logged` changes, each with its value at the time of the read. The read before was at
/// `since`. The caller adds the position in the log.
pub(crate) async fn changes(
    edge: &InvitedCaller<'_>,
    prefixes: &[String],
    logged: &[(&Logged, Option<&Version>)],
    since: Timestamp,
) -> Result<Changes, Error> {
    let cut_off = edge.context.node.cut_off_for();
    let mut changes = Changes { is_cut_off: cut_off.is_some(), ..Changes::default() };
    let (mut listed, stale) = (HashSet::new(), edge.context.node.stale_prefixes());
    for prefix in prefixes {
        if let Err(refusal) = edge.check(prefix).await {
            changes.refused.push((prefix.clone(), format!("the hub answers: {refusal}")));
            continue;
        }
        let age = stale.age_of(prefix).max(cut_off).filter(|_| !edge.pushes(prefix));
        changes.stale.extend(age.map(|age| (prefix.clone(), age.as_secs())));
        // The last change of a key counts, such as its expiry after its write.
        let within = logged.iter().rev().filter(|(it, _)| is_within(it.key.as_str(), prefix));
        for &(change, version) in within {
            match change.operation {
                Operation::Conflict => {}
                Operation::Metadata => changes.metadata.push(prefix.clone()),
                _ if !listed.insert(&change.key) => {}
                _ => match edge.entry_after(change, version).await? {
                    // The edge finds the key by a comparison, and so learns no name that it did not have.
                    None if edge.has_lost(change, since).await? => {
                        changes.metadata.push(prefix.clone());
                    }
                    None => {}
                    Some(entry) if edge.pushes(&entry.key) => {
                        changes.echoes.push((entry.key.clone(), entry.hash()));
                    }
                    Some(entry) => changes.entries.push(edge.context.node.pass_on(entry).await?),
                },
            }
        }
    }
    let pulled = prefixes.iter().filter(|prefix| edge.pulls(prefix));
    let pulled: Vec<Key> = pulled.filter_map(|prefix| Key::client(prefix).ok()).collect();
    changes.privacy = edge.context.node.privacy_stamp(&pulled).await?;
    changes.entries.reverse();
    changes.metadata.dedup();
    Ok(changes)
}
