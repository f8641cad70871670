//! `?at=`: reads of an earlier time.

use std::sync::Arc;

use kvs_core::{Kind, Prefix};
use kvs_storage::records::{Gaps, Moment, View};
use kvs_storage::store::StoreError;

use crate::http::openapi::describe::{Description, switch, text_like};
use crate::http::{Call, Problem};
use crate::operations::room::Room;
use crate::operations::{Error, history};

/// A time in the OpenAPI document. RFC 3339 is accepted, too.
pub(crate) const TIME: &str = "^[0-9]{1,15}$";
pub(crate) const BY_TIMESTAMP: &str = "The time is the timestamp of a version. This is required for times at which a wrong clock misdated writes.";

/// Takes a parameter with a time that has passed.
pub(crate) fn take_moment(call: &mut Call, name: &'static str) -> Result<Option<Moment>, Problem> {
    let is_timestamp = call.query.take_switch("by_timestamp")?;
    let Some(at) = call.query.take_time(name)? else { return Ok(None) };
    Ok(Some(history::moment(call, at, is_timestamp)?))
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

    /// As [`Call::list`], for a response with the values of a prefix at this time.
    pub(crate) async fn list(
        self,
        call: &Call,
        prefix: Prefix,
        write: impl Fn(&View<'_>, &Prefix, &Room) -> Result<Vec<u8>, StoreError> + Send + Sync + 'static,
    ) -> Result<(Room, Vec<u8>), Problem> {
        let (room, shared) = (call.room(), Arc::new((prefix, write)));
        let writing = room.fill(|room| {
            let (prefix, _) = &*shared;
            let shared = shared.clone();
            let write = move |view: &View<'_>| {
                let (prefix, write) = &*shared;
                write(view, prefix, &room)
            };
            async move {
                if self.moment.is_some() {
                    return self.view(call, prefix.clone(), move |view, _| write(view)).await;
                }
                let range = prefix.range_with_own(Kind::Value);
                Ok(call.list(range, write).await?)
            }
        });
        let body = writing.await?;
        Ok((room, body))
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
        let missing = gaps
            .complete_from
            .map_or_else(|| history::describe_keys(&gaps.keys, moment), history::describe_purged);
        Err(Error::PastUnknown(format!("{missing}; `skip_unknown` returns the other keys")).into())
    }
}

pub(crate) fn describe_value(operation: Description) -> Description {
    let about = "Read as of this time, in Unix milliseconds or RFC 3339. 409 names the keys that this node cannot know.";
    operation
        .query("at", text_like(TIME), about)
        .query("by_timestamp", switch(), BY_TIMESTAMP)
        .refuses(&[404, 409])
}

pub(crate) fn describe_list(operation: Description) -> Description {
    let about = "With `at`, leave out the keys that this node cannot know. `GET _rollback` names all of them.";
    describe_value(operation).query("skip_unknown", switch(), about)
}
