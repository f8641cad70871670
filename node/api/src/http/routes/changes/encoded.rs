//! The JSON of a change. All watchers share it, and each adds its own cursor.

use std::sync::OnceLock;

use bytes::Bytes;
use kvs_core::{Body, Head, Rank, RecordId, Version};
use kvs_storage::records::{Change, Entry, Operation, View};
use kvs_storage::store::StoreError;

use super::ValueFormat;
use crate::http::routes::history::conflicts;
use crate::http::routes::keys::listing::rendered::{RenderedValue, quoted};

/// A change as a [`kvs_client::Change`] with its `order`, or a conflict as a [`kvs_client::Conflict`].
pub(crate) struct Encoded {
    /// For a change, up to the members of its value. For a conflict, all of it.
    start: String,
    value: Option<Box<StoredValue>>,
}

/// A value, which is encoded when it is first needed in a form.
struct StoredValue {
    entry: Entry,
    len: usize,
    json: OnceLock<Result<Bytes, StoreError>>,
    base64: OnceLock<Result<Bytes, StoreError>>,
    lines: OnceLock<Result<Bytes, StoreError>>,
}

impl Encoded {
    /// Encodes a change that was read from the same view, which therefore has exactly its version. A value that has
    /// expired is left out, as in all other responses.
    pub(crate) fn read<P>(
        view: &View<'_>,
        change: &Change<P>,
        with_value: bool,
    ) -> Result<Self, StoreError> {
        if let Some(conflict) = &change.conflict {
            // A plain struct, whose serialization cannot fail.
            let start =
                serde_json::to_string(&conflicts::item(view, conflict)?).unwrap_or_default();
            return Ok(Self { start, value: None });
        }
        let has_value =
            change.operation == Operation::Put && change.head.absence(view.now).is_none();
        let row = if with_value && has_value {
            view.row(&RecordId::value(change.key.clone()))?
        } else {
            None
        };
        let value = row.map(|(_, version)| {
            let len = if let Body::Value(value) = &version.body { value.len() } else { 0 };
            let entry = Entry { key: change.key.clone(), version };
            let [json, base64, lines] = [(); 3].map(|()| OnceLock::new());
            Box::new(StoredValue { entry, len, json, base64, lines })
        });
        Ok(Self { start: members(change), value })
    }

    /// About how large it is.
    pub(crate) fn bytes(&self) -> usize {
        self.start.len() + self.value.as_ref().map_or(0, |value| value.len)
    }

    pub(super) const fn has_value(&self) -> bool {
        self.value.is_some()
    }

    /// The version of the change, if its value was read.
    pub(crate) fn version(&self) -> Option<&Version> {
        self.value.as_ref().map(|value| &value.entry.version)
    }

    /// What precedes the value. For a conflict, that is all.
    pub(crate) fn start(&self) -> &str {
        &self.start
    }

    /// The members with the value, as `_tree` has them, and a comma. Empty if there is no value, or none is wanted.
    pub(super) fn value(&self, format: Option<ValueFormat>) -> Result<Bytes, StoreError> {
        let Some((value, format)) = self.value.as_ref().zip(format) else {
            return Ok(Bytes::new());
        };
        let is_json = format == ValueFormat::Json;
        let cell = if is_json { &value.json } else { &value.base64 };
        let render = if is_json { RenderedValue::of } else { RenderedValue::bytes_of };
        let encode = || -> Result<Bytes, StoreError> {
            Ok(match render(&value.entry)? {
                RenderedValue::Json(json) => [&b"\"data\":"[..], &json[..], b","].concat().into(),
                RenderedValue::Fields(fields) => (fields + ",").into(),
            })
        };
        cell.get_or_init(encode).clone()
    }

    /// The same within a server-sent event. Its data can have several lines, but no carriage return.
    pub(crate) fn value_in_event(&self, format: Option<ValueFormat>) -> Result<Bytes, StoreError> {
        let text = self.value(format)?;
        let value = self.value.as_ref().filter(|_| format == Some(ValueFormat::Json));
        let Some(value) = value else { return Ok(text) };
        let encode = || {
            if text.contains(&b'\r') {
                return self.value(Some(ValueFormat::Bytes));
            }
            let lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').collect();
            Ok(if lines.len() == 1 { text.clone() } else { lines.join(&b"\ndata: "[..]).into() })
        };
        value.lines.get_or_init(encode).clone()
    }

    /// What follows the value. The base64 of a cursor needs no escapes.
    pub(crate) fn end(cursor: &str) -> [&str; 3] {
        ["\"cursor\":\"", cursor, "\"}"]
    }
}

fn members<P>(change: &Change<P>) -> String {
    let head = &change.head;
    format!(
        r#"{{"op":"{}","key":{},"uuid":"{}","timestamp":{},"origin":"{}","expires":{},"order":"{}","#,
        change.operation.name(),
        quoted(change.key.as_str()),
        head.uuid.uuid(),
        head.timestamp.millis().0,
        head.origin.node.uuid(),
        head.expires_at.map_or_else(|| "null".to_owned(), |at| at.0.to_string()),
        order(head),
    )
}

/// A text that sorts like the versions of a key win. A client that changed nodes may get older changes after later ones.
fn order(head: &Head) -> String {
    let Rank { timestamp, origin_started, uuid } = head.rank();
    let timestamp = timestamp.bits();
    let older_first = !origin_started.0;
    // Merging an earlier write of a field keeps the timestamp and gives any id, but the result must sort last.
    let of_fields = head.fields.as_ref().map(|writes| (u128::MAX << 67) | writes.progress());
    let id = of_fields.unwrap_or(uuid.uuid().as_u128());
    format!("{timestamp:016x}{older_first:016x}{id:032x}")
}

#[cfg(test)]
mod tests {
    use kvs_core::decide::WriteContext;
    use kvs_core::fields::{Edited, Field};
    use kvs_core::version_vector::VersionVector;
    use kvs_core::{
        Command, Decision, Key, Meta, NodeId, Origin, UnixMillis, VersionId, decide, merged,
    };
    use uuid::Uuid;

    use super::*;

    /// A version of metadata whose only write is of one field, on a node of its own.
    fn written(field: Field, millis: u64) -> Version {
        let context = WriteContext {
            user: None,
            now: UnixMillis(millis),
            safe_time: UnixMillis(millis),
            timestamp: kvs_core::Timestamp::at(UnixMillis(millis)),
            origin: Origin { node: NodeId::new(Uuid::new_v4()), first_started: UnixMillis(0) },
            purge_horizon: kvs_core::Timestamp::MIN,
            known: &VersionVector::new(),
        };
        let put = Command::put(Body::Meta(Meta::default()), VersionId::new(Uuid::new_v4()));
        match decide(None, put.editing(Edited::of(vec![field])), &context) {
            Decision::Commit { version, .. } => version,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn metadata_sorts_later_whenever_an_earlier_write_of_another_field_is_merged() {
        let record = RecordId::meta(Key::client("a").unwrap());
        let mut current = written(Field::Ttl, 900);
        for millis in 1..30 {
            let next = merged(&record, &current, &written(Field::Mode, millis));
            assert!(order(&next.head()) > order(&current.head()));
            current = next;
        }
    }
}
