//! Earlier versions of a key: finds them by their id or by a time, and restores them.

use kvs_core::decide::Expiry;
use kvs_core::timekeeper::Now;
use kvs_core::{
    Absence, Condition, Key, RecordId, Right, UnixMillis, UserId, Version, VersionId, consul,
};
use kvs_runtime::database::Database;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::records::{Moment, View};
use kvs_storage::writer::Receipt;

use super::write::{Change, Intent, Purpose, commit};
use super::{Context, Error, denial};

/// A retained version of a key, which may be a tombstone.
pub(crate) async fn revision(
    context: &Context,
    key: Key,
    uuid: VersionId,
) -> Result<Version, Error> {
    let oldest = context.database().oldest_revision();
    let find = |key: Key| move |view: &View<'_>| view.revision(&key, uuid, oldest);
    if context.database().settings().revision_history_enabled
        && let Some(found) = context.view(find(key.clone())).await?
    {
        return Ok(found.version);
    }
    // It may have lost a conflict, which every node lists, also without a history.
    let of_key = key.clone();
    if let Some(lost) = context.view(move |view| view.lost_version(&of_key, uuid)).await? {
        return Ok(lost);
    }
    check_enabled(context)?;
    if !context.caller.is_unrestricted()
        && context.view_as(&Caller::local_admin(), find(key.clone())).await?.is_some()
    {
        denial::record_hidden(context, &key, Right::Read);
    }
    Err(Error::NoRevision(uuid))
}

pub(crate) fn check_enabled(context: &Context) -> Result<(), Error> {
    let is_enabled = context.database().settings().revision_history_enabled;
    is_enabled.then_some(()).ok_or(Error::SwitchedOff { switch: "revision_history_enabled" })
}

/// The names of authors may be e-mail addresses, so callers without credentials do not get them.
pub(crate) fn may_see_names(caller: &Caller) -> bool {
    caller.user().is_some() || caller.is_local_admin()
}

/// The name of an author, for a caller who may read what that user wrote.
pub(crate) fn author_name(
    database: &Database,
    caller: &Caller,
    author: Option<UserId>,
) -> Option<String> {
    let author = author.filter(|_| may_see_names(caller))?;
    Some(database.authenticator().directory().user_by_id(author, database.now())?.name.to_string())
}

/// Writes the value of an older version as a new version, with the expiry that it had.
pub(crate) async fn restore(
    context: &Context,
    key: Key,
    uuid: VersionId,
    condition: Condition,
) -> Result<Receipt, Error> {
    let version = revision(context, key.clone(), uuid).await?;
    if let Some(absence) = version.absence(context.database().now()) {
        let reason = format!("revision {uuid} has no value to restore: it is {absence}");
        return Err(Error::Content(reason));
    }
    let expiry = version.expires_at.map_or(Expiry::Never, Expiry::At);
    let intent = Intent::new(key, Change::Put(version.body, Some(expiry)), condition)
        .with_flags(consul::flags(version.uuid))
        .with_purpose(Purpose::Restore(version.owner));
    commit(context, &intent).await
}

/// Checks that this node can read the time `at`, which is a date unless it `is_timestamp`.
pub(crate) fn moment(
    context: &Context,
    at: UnixMillis,
    is_timestamp: bool,
) -> Result<Moment, Error> {
    check_enabled(context)?;
    let database = context.database();
    let now = database.times();
    let present = now.time.max(now.timestamp);
    if at > present {
        return Err(Error::PastUnknown(format!(
            "{} is in the future; this node's time is {}",
            utc(at),
            utc(present)
        )));
    }
    if !is_timestamp {
        check_dated(&context.node, at, now)?;
    }
    Ok(Moment { at, oldest: database.oldest_revision() })
}

/// Refuses a time at which timestamps were not dates. One that is yet to come can only be a timestamp.
fn check_dated(node: &Node, at: UnixMillis, now: Now) -> Result<(), Error> {
    let has_passed = at <= now.time.after(node.database().settings().max_clock_drift.into());
    if has_passed && node.is_misdated(at)? {
        return Err(Error::PastUnknown(format!(
            "writes around {} have wrong dates, because a clock was wrong; take a timestamp from the \
             history instead, and add `by_timestamp` (`kvs rollback --by-timestamp`)",
            utc(at)
        )));
    }
    Ok(())
}

/// The value that a key had.
pub(crate) async fn value_at(
    context: &Context,
    key: Key,
    moment: Moment,
) -> Result<Version, Error> {
    let record = RecordId::value(key.clone());
    match context.view(move |view| view.past(&record, moment)).await? {
        Ok(Some(version)) => {
            version.absence(moment.at).map_or(Ok(version), |absence| Err(Error::Absent(absence)))
        }
        Ok(None) => {
            denial::record_if_hidden(context, &key).await;
            Err(Error::Absent(Absence::NeverWritten))
        }
        Err(_unknown) => Err(Error::PastUnknown(describe_keys(&[key], moment))),
    }
}

/// The most unknown keys that an error names.
const NAMED_KEYS: usize = 10;

pub(crate) fn describe_keys(keys: &[Key], moment: Moment) -> String {
    let named: Vec<&str> = keys.iter().take(NAMED_KEYS).map(Key::as_str).collect();
    let more = if keys.len() > NAMED_KEYS { " and others" } else { "" };
    format!("this node does not know what {}{more} had at {}", named.join(", "), utc(moment.at))
}

pub(crate) fn describe_purged(complete_from: UnixMillis) -> String {
    format!(
        "this node no longer knows the keys that were deleted or expired before {}",
        utc(complete_from)
    )
}

fn utc(time: UnixMillis) -> String {
    kvs_system::format::utc(time.0)
}
