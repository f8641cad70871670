//! Writes the keys of a prefix again as they were at an earlier time, or in a backup.
//!
//! Each request does one page, and the node remembers nothing between them. A key that is as it should be is not
//! written, so a rollback can be repeated after any interruption. Metadata comes first, since it protects the values.

mod step;

use kvs_client::{RollbackAction, RollbackItem, RollbackPage};
use kvs_core::{Kind, Prefix, Right, Timestamp, UnixMillis};
use kvs_runtime::backup::BackupName;
use kvs_storage::local;
use kvs_storage::records::{Comparison, Moment, RecordPosition, Source};

use self::step::Step;
use super::acks::{AckParameters, Acks};
use super::cursor_cipher::CursorCipher;
use super::write::{check_writable, submit};
use super::{Context, Error, history, scopes};

/// One page of a rollback, which returns either to a `moment` or to a `backup`.
pub(crate) struct RollbackRequest {
    pub(crate) prefix: Prefix,
    pub(crate) moment: Option<Moment>,
    pub(crate) backup: Option<String>,
    pub(crate) from: RecordPosition,
    /// Keys that were written later stay as they are. The first page sets it.
    pub(crate) until: Option<UnixMillis>,
    /// Whether metadata may return by which more users can read a key.
    pub(crate) may_open: bool,
}

pub(crate) async fn preview(
    context: &Context,
    request: RollbackRequest,
) -> Result<RollbackPage, Error> {
    let may_open = request.may_open;
    let (differences, mut page) = compare(context, request).await?;
    for difference in differences {
        let step = Step::plan(context, difference, UnixMillis(page.until), may_open).await?;
        page.items.push(step.item);
    }
    Ok(page)
}

/// Returns the page, and the copies that its writes have to wait for.
pub(crate) async fn execute(
    context: &Context,
    request: RollbackRequest,
    acks: AckParameters,
) -> Result<(RollbackPage, Acks), Error> {
    let may_open = request.may_open;
    let (differences, mut page) = compare(context, request).await?;
    if differences.len() > 1 {
        context.count_items(0, differences.len() - 1)?;
    }
    // As on its own route, a default does not apply to metadata, which may be the one that refuses all writes.
    let values: Vec<_> = differences
        .iter()
        .map(|found| &found.record)
        .filter(|record| record.kind == Kind::Value)
        .map(|record| &record.key)
        .collect();
    let acks = Acks::check(context, acks, values.into_iter()).await?;
    let (mut indexes, mut writes) = (Vec::new(), Vec::new());
    for difference in differences {
        let record = difference.record.clone();
        if record.kind == Kind::Meta {
            context.session.note_rules();
        }
        let Step { mut item, write } =
            Step::plan(context, difference, UnixMillis(page.until), may_open).await?;
        match write {
            Some(Ok(write)) if record.kind == Kind::Value => {
                indexes.push(page.items.len());
                writes.push(write);
            }
            // Metadata decides what is allowed below it, and what is inherited there, so it is written at once.
            Some(Ok(write)) => {
                note_result(&mut item, submit(context, vec![write]).await? == [true]);
            }
            Some(Err(refusal)) => drop(context.record_denial(refusal, Some(&record.key))),
            None => {}
        }
        page.items.push(item);
    }
    for (index, is_written) in indexes.into_iter().zip(submit(context, writes).await?) {
        note_result(&mut page.items[index], is_written);
    }
    Ok((page, acks))
}

fn note_result(item: &mut RollbackItem, is_written: bool) {
    if !is_written {
        (item.action, item.reason) = (RollbackAction::Changed, None);
    }
}

/// Reads the records of a page, and returns them with a result that has no items yet.
async fn compare(
    context: &Context,
    request: RollbackRequest,
) -> Result<(Vec<Comparison>, RollbackPage), Error> {
    let RollbackRequest { prefix, moment, backup, from, until, .. } = request;
    // An empty result would look as if nothing had changed.
    scopes::check_reads_within(&context.caller, &prefix)?;
    context.node.check_returned(|awaited| prefix.overlaps(awaited))?;
    let source = match (moment, backup) {
        (Some(moment), None) => Source::History(moment),
        (None, Some(name)) => open_backup(context, name).await?,
        _ => return Err(Error::Content("give either the parameter `to` or `backup`".to_owned())),
    };
    let notes = notes(context, &source).await?;
    let until = if let Some(until) = until { until } else { begin(context).await? };
    let limits = &context.database().settings().limits;
    let (limit, bytes) = (limits.batch_items, limits.batch_size.as_len());
    let reading = context.view(move |view| {
        Ok((view.differences(&prefix, &source, &from, limit, bytes)?, view.complete_from(&prefix)?))
    });
    let (found, complete_from) = reading.await?;
    let warning = moment
        .filter(|moment| moment.at < complete_from)
        .map(|_| history::describe_purged(complete_from));
    let next = found.next.map(|next| CursorCipher::of(context).write(&next));
    Ok((found.items, RollbackPage { items: Vec::new(), until: until.0, warning, notes, next }))
}

/// What a person should know before confirming.
async fn notes(context: &Context, source: &Source) -> Result<Vec<String>, Error> {
    let mut notes = Vec::new();
    let away = unreached_members(context).await?;
    if away > 0 {
        notes.push(format!("this node does not reach {away} of the members, and cannot roll back writes that only they have; check again once they are back"));
    }
    if let Source::Backup(backup, _) = source.clone() {
        let reading =
            context.view(move |view| Ok([local::identity(view.read)?, local::identity(&*backup)?]));
        let [own, other] =
            reading.await?.map(|identity| identity.map(|identity| *identity.digest_key.bytes()));
        // The key of the digest tree stays with the data, also in a restore.
        if own != other {
            notes.push("the backup is of another store".to_owned());
        }
    }
    Ok(notes)
}

pub(super) async fn unreached_members(context: &Context) -> Result<usize, Error> {
    let Some(cluster) = context.node.cluster() else { return Ok(0) };
    let status = cluster.engine.status().await.ok_or(Error::Stopping)?;
    let is_reached = |id| {
        id == context.database().identity().node
            || status.peers.iter().any(|peer| peer.node == id && peer.reachable)
    };
    Ok(status.members.joined().filter(|member| !is_reached(member.node)).count())
}

/// Returns a time that separates the writes so far from all further ones of this node.
async fn begin(context: &Context) -> Result<UnixMillis, Error> {
    let database = context.database();
    let present = database.times().timestamp;
    if check_writable(&context.node).is_ok() {
        database.writer().advance_clock(Timestamp::at(UnixMillis(present.0 + 1)).before()).await?;
    }
    Ok(present)
}

async fn open_backup(context: &Context, name: String) -> Result<Source, Error> {
    if !context.caller.is_unrestricted() {
        scopes::check_admin_right(&context.caller, Right::ReadBackups)?;
    } else if !context.caller.is_local_admin() && !context.client.is_local() {
        return Err(Error::NotLocal);
    }
    let name = BackupName::of_any(&name).ok_or(Error::NoBackup(name))?;
    let opened =
        context.node.backups().open(context.database(), name).await.ok_or(Error::Unpacking)?;
    opened.map_err(|reason| Error::Content(format!("the backup cannot be used: {reason}")))
}
