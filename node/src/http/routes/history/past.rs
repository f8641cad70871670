//! `?at=`: reads of an earlier time.

use kvs_core::timekeeper::Now;
use kvs_core::{Absence, Format, Key, Prefix, RecordId, UnixMillis, Version};
use utoipa::openapi::path::OperationBuilder;

use crate::database::Database;
use crate::http::openapi::describe::{Describe as _, switch, text_like};
use crate::http::routes::history;
use crate::http::{Call, Problem, denial};
use crate::storage::records::{Gaps, Moment, View};
use crate::storage::store::StoreError;

/// A time in the OpenAPI document. RFC 3339 is accepted, too.
pub(crate) const TIME: &str = "^[0-9]{1,15}$";
pub(crate) const BY_TIMESTAMP: &str = "The time is the timestamp of a version. This is required for times at which a wrong clock misdated writes.";
/// The most unknown keys that an error names.
const NAMED_KEYS: usize = 10;

/// Takes a parameter with a time that has passed.
pub(crate) fn take_moment(call: &mut Call, name: &'static str) -> Result<Option<Moment>, Problem> {
    let is_timestamp = call.query.take_switch("by_timestamp")?;
    let Some(at) = call.query.take_time(name)? else { return Ok(None) };
    history::check_enabled(call)?;
    let database = call.node.database();
    if database.writer().format() < Format::Four {
        return Err(Problem::NeedsUpgrade("reads of the past"));
    }
    let now = database.times();
    let present = now.time.max(now.timestamp);
    if at > present {
        return Err(Problem::PastUnknown(format!(
            "{} is in the future; this node's time is {}",
            utc(at),
            utc(present)
        )));
    }
    if !is_timestamp {
        check_dated(database, at, now)?;
    }
    Ok(Some(Moment { at, oldest: database.oldest_revision() }))
}

/// Refuses a time at which timestamps were not dates. One that is yet to come can only be a timestamp.
fn check_dated(database: &Database, at: UnixMillis, now: Now) -> Result<(), Problem> {
    let has_passed = at <= now.time.after(database.settings().max_clock_drift.into());
    if has_passed && database.clock().with_keeper(|keeper, _| keeper.is_misdated(at)) {
        return Err(Problem::PastUnknown(format!(
            "writes around {} have wrong dates, because a clock was wrong; take a timestamp from the \
             history instead, and add `by_timestamp` (`kvs rollback --by-timestamp`)",
            utc(at)
        )));
    }
    Ok(())
}

/// The value that a key had.
pub(crate) async fn value(call: &Call, key: Key, moment: Moment) -> Result<Version, Problem> {
    let record = RecordId::value(key.clone());
    match call.view(move |view| view.past(&record, moment)).await? {
        Ok(Some(version)) => {
            version.absence(moment.at).map_or(Ok(version), |absence| Err(Problem::Absent(absence)))
        }
        Ok(None) => {
            denial::record_if_hidden(call, &key).await;
            Err(Problem::Absent(Absence::NeverWritten))
        }
        Err(_unknown) => Err(Problem::PastUnknown(describe_keys(&[key], moment))),
    }
}

/// The time that a list, tree or export is of.
#[derive(Clone, Copy)]
pub(crate) struct ListTime {
    /// Nothing for the present.
    moment: Option<Moment>,
    skips_unknown: bool,
}

impl ListTime {
    pub(crate) fn take(call: &mut Call) -> Result<Self, Problem> {
        Ok(Self {
            moment: take_moment(call, "at")?,
            skips_unknown: call.query.take_switch("skip_unknown")?,
        })
    }

    /// As [`Call::view`], for the values of a prefix at this time.
    pub(crate) async fn view<T: Send + 'static>(
        self,
        call: &Call,
        prefix: Prefix,
        read: impl FnOnce(&View<'_>, &Prefix) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Problem> {
        let Some(moment) = self.moment else {
            return Ok(call.view(move |view| read(view, &prefix)).await?);
        };
        let (found, gaps) =
            call.view(move |view| view.at(&prefix, moment, |past| read(past, &prefix))).await?;
        if self.skips_unknown || gaps == Gaps::default() {
            return Ok(found);
        }
        let missing =
            gaps.complete_from.map_or_else(|| describe_keys(&gaps.keys, moment), describe_purged);
        Err(Problem::PastUnknown(format!("{missing}; `skip_unknown` returns the other keys")))
    }
}

fn describe_keys(keys: &[Key], moment: Moment) -> String {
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
    kvs_cli::format::utc(time.0)
}

pub(crate) fn describe_value(operation: OperationBuilder) -> OperationBuilder {
    let about = "Read as of this time, in Unix milliseconds or RFC 3339. 409 names the keys that this node cannot know.";
    operation
        .query("at", text_like(TIME), about)
        .query("by_timestamp", switch(), BY_TIMESTAMP)
        .refuses(&[404, 409])
}

pub(crate) fn describe_list(operation: OperationBuilder) -> OperationBuilder {
    let about = "With `at`, leave out the keys that this node cannot know. `GET _rollback` names all of them.";
    describe_value(operation).query("skip_unknown", switch(), about)
}
