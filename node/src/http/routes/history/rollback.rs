//! `/kv/{prefix}/_rollback`: writes the keys of a prefix again as they were at an earlier time, or in a backup.
//!
//! Each request does one page, and the node remembers nothing between them. A key that is as it should be is not
//! written, so a rollback can be repeated after any interruption. Metadata comes first, since it protects the values.

mod step;

use kvs_client::{RollbackAction, RollbackItem, RollbackPage};
use kvs_core::{Kind, Prefix, Right, Timestamp, UnixMillis};
use utoipa::openapi::path::OperationBuilder;

use self::step::{Planned, Step};
use super::past;
use crate::backup::BackupName;
use crate::http::cursor_cipher::CursorCipher;
use crate::http::handler::acks::{self, AckParameters, Acks};
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Describe as _, switch, text, text_like};
use crate::http::request::{auth, rate_limit};
use crate::http::write::{submit, submit_rule};
use crate::http::{Call, HandlerResult, Problem};
use crate::storage::local;
use crate::storage::records::{Comparison, RecordPosition, Source};
use crate::storage::writer::{Write, WriteError};

/// `GET`: the preview.
pub(crate) async fn preview(mut call: Call, prefix: Prefix) -> HandlerResult {
    let may_open = call.query.take_switch("allow_wider_access")?;
    let (differences, mut page) = compare(&mut call, prefix).await?;
    for difference in differences {
        page.items
            .push(Step::plan(&call, difference, UnixMillis(page.until), may_open).await?.item);
    }
    json(&page)
}

/// `POST`.
pub(crate) async fn execute(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = AckParameters::take(&mut call)?;
    let may_open = call.query.take_switch("allow_wider_access")?;
    let (differences, mut page) = compare(&mut call, prefix).await?;
    if differences.len() > 1 {
        rate_limit::take_batch(&call, 0, differences.len() - 1)?;
    }
    // As on its own route, a default does not apply to metadata, which may be the one that refuses all writes.
    let values: Vec<_> = differences
        .iter()
        .map(|found| &found.record)
        .filter(|record| record.kind == Kind::Value)
        .map(|record| &record.key)
        .collect();
    let acks = Acks::check(&call, acks, values.into_iter()).await?;
    let attempts = call.node.database().attempts();
    let (mut indexes, mut writes) = (Vec::new(), Vec::new());
    for difference in differences {
        let record = difference.record.clone();
        if record.kind == Kind::Meta {
            call.session.note_rules();
        }
        let Step { mut item, command } =
            Step::plan(&call, difference, UnixMillis(page.until), may_open).await?;
        match command {
            Some(Ok(Planned::Value(write))) => {
                indexes.push(page.items.len());
                writes.push(write);
            }
            // Metadata decides what is allowed below it, and what is inherited there, so it is written at once.
            Some(Ok(Planned::Metadata(command))) => {
                let written = submit_rule(&call, &attempts, Write { record, command }).await?;
                written.unwrap_or_else(|_rejected| mark_changed(&mut item));
            }
            Some(Err(refusal)) => drop(call.record_denial(refusal, Some(&record.key))),
            None => {}
        }
        page.items.push(item);
    }
    for (index, result) in indexes.into_iter().zip(submit(&call, &attempts, writes).await?) {
        match result {
            Ok(_) => {}
            Err(WriteError::Rejected(_)) => mark_changed(&mut page.items[index]),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(acks.wait(&call, json(&page)?).await)
}

fn mark_changed(item: &mut RollbackItem) {
    (item.action, item.reason) = (RollbackAction::Changed, None);
}

/// Reads the records of a page, and returns them with a response that has no items yet.
async fn compare(
    call: &mut Call,
    prefix: Prefix,
) -> Result<(Vec<Comparison>, RollbackPage), Problem> {
    // An empty result would look as if nothing had changed.
    auth::check_reads_within(&call.caller, &prefix)?;
    let (moment, backup) = (past::take_moment(call, "to")?, call.query.take("backup"));
    let first = if call.query.take_switch("metadata")? { Kind::Meta } else { Kind::Value };
    let cursors = CursorCipher::of(call);
    let from = call
        .query
        .take("after")
        .map_or(Ok(RecordPosition::first(first)), |text| cursors.read(&text))?;
    let until = call.query.take_time("until")?;
    call.query.finish()?;
    let source = match (moment, backup) {
        (Some(moment), None) => Source::History(moment),
        (None, Some(name)) => open_backup(call, name).await?,
        _ => return Err(Problem::Content("give either the parameter `to` or `backup`".to_owned())),
    };
    let notes = notes(call, &source).await?;
    let until = if let Some(until) = until { until } else { begin(call).await? };
    let limits = &call.node.database().settings().limits;
    let (limit, bytes) = (limits.batch_items, limits.batch_size.as_len());
    let reading = call.view(move |view| {
        Ok((view.differences(&prefix, &source, &from, limit, bytes)?, view.complete_from(&prefix)?))
    });
    let (found, complete_from) = reading.await?;
    let warning = moment
        .filter(|moment| moment.at < complete_from)
        .map(|_| past::describe_purged(complete_from));
    let next = found.next.map(|next| cursors.write(&next));
    Ok((found.items, RollbackPage { items: Vec::new(), until: until.0, warning, notes, next }))
}

/// What a person should know before confirming.
async fn notes(call: &Call, source: &Source) -> Result<Vec<String>, Problem> {
    let mut notes = Vec::new();
    if let Some(cluster) = call.node.cluster() {
        let status = cluster.engine.status().await.ok_or(Problem::Stopping)?;
        let is_reached = |id| {
            id == call.node.database().identity().node
                || status.peers.iter().any(|peer| peer.node == id && peer.reachable)
        };
        let away = status.members.joined().filter(|member| !is_reached(member.node)).count();
        if away > 0 {
            notes.push(format!("this node does not reach {away} of the members, and cannot roll back writes that only they have; check again once they are back"));
        }
    }
    if let Source::Backup(backup, _) = source.clone() {
        let reading =
            call.view(move |view| Ok([local::identity(view.read)?, local::identity(&*backup)?]));
        let [own, other] =
            reading.await?.map(|identity| identity.map(|identity| *identity.digest_key.bytes()));
        // The key of the digest tree stays with the data, also in a restore.
        if own != other {
            notes.push("the backup is of another store".to_owned());
        }
    }
    Ok(notes)
}

/// Returns a time that separates the writes so far from all further ones of this node.
async fn begin(call: &Call) -> Result<UnixMillis, Problem> {
    let database = call.node.database();
    let present = database.times().timestamp;
    if crate::http::request::check_writable(&call.node).is_ok() {
        database.writer().advance_clock(Timestamp::at(UnixMillis(present.0 + 1)).before()).await?;
    }
    Ok(present)
}

async fn open_backup(call: &Call, name: String) -> Result<Source, Problem> {
    if !call.caller.is_unrestricted() {
        auth::check_admin_right(&call.caller, Right::ReadBackups)?;
    } else if !call.caller.is_local_admin() && !call.client.is_local() {
        return Err(Problem::NotLocal);
    }
    let name = BackupName::parse(&name).ok_or(Problem::NoBackup(name))?;
    let opened =
        call.node.backups().open(call.node.database(), name).await.ok_or(Problem::Unpacking)?;
    opened.map_err(|reason| Problem::Content(format!("the backup cannot be used: {reason}")))
}

pub(crate) fn describe_preview(operation: OperationBuilder) -> OperationBuilder {
    let backup = "Return to this backup of the node's backup storage instead. It requires `admin:backups:read`.";
    operation
        .summary(Some("Lists what a rollback of a prefix would do"))
        .query("to", text_like(past::TIME), "The time to return to, in Unix milliseconds or RFC 3339.")
        .query("by_timestamp", switch(), past::BY_TIMESTAMP)
        .query("backup", text(), backup)
        .query("metadata", switch(), "Also roll back owners, groups, modes and defaults.")
        .query("until", text_like(past::TIME), "Leave keys alone that were written after this time: the `until` of the first response.")
.query("allow_wider_access", switch(), "Also roll back metadata by which more users can read a key.")
        .query("after", text(), "Continue after this cursor, the `next` of the previous response.")
        .answers::<RollbackPage>(200, "A page of the keys that differ. The work is complete once `next` is null.")
        .refuses(&[404, 409, 422])
}

pub(crate) fn describe_execute(operation: OperationBuilder) -> OperationBuilder {
    acks::describe(describe_preview(operation))
        .summary(Some("Rolls a key and all keys below it back to an earlier time, or to a backup"))
        .description(Some("Writes new versions, with the caller's permissions on each key. The request can be repeated after any error."))
}
