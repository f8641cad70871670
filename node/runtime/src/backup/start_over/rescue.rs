//! Exports the writes that only this node may have, before it starts over. Unlike the backup of the whole store, people
//! can read this file, and `kvs import` takes it from any machine.

use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kvs_config::Settings;
use kvs_core::store_merge::access::reveals;
use kvs_core::{Body, Kind, Meta, RecordId, Timestamp, UnixMillis, Value, Version};
use kvs_storage::records::{self, MetaKeys};
use kvs_storage::store::{Column, Store, StoreError};
use kvs_system::draft::{Draft, PRIVATE, Survives};
use serde_json::json;
use thiserror::Error;

/// The export failed. The store is unchanged.
#[derive(Debug, Error)]
pub(super) enum RescueError {
    #[error("cannot write {path}", path = .path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Exports the values and deletes written after `replicated_up_to` to `rescue-TIME.ndjson` in the data directory.
/// Returns the file and the number of keys; nothing if there are none.
pub(super) fn write(
    store: &dyn Store,
    settings: &Settings,
    replicated_up_to: Timestamp,
    now: UnixMillis,
) -> Result<Option<(PathBuf, u64)>, RescueError> {
    let path = settings.data_dir.join(format!("rescue-{now}.ndjson"));
    let failed = |source| RescueError::Write { path: path.clone(), source };
    let draft = Draft::at(&settings.data_dir.join(".rescue.partial"), PRIVATE).map_err(failed)?;
    let mut file = BufWriter::new(draft.file());
    let mut count = 0;
    let metadata = MetaKeys::load(store)?;
    let mut rows = store.scan(Column::Data, &[], &[0xff]);
    while let Some((row_key, value)) = rows.next()? {
        let (_, version) = records::decode(row_key, value.to_vec())?;
        let Ok(record) = RecordId::decode(row_key) else { continue };
        let is_client_value = record.kind == Kind::Value && !record.key.is_system();
        if !is_client_value || version.timestamp <= replicated_up_to {
            continue;
        }
        // The cluster may lack the metadata that keeps others from reading the value.
        let is_private = metadata.governing_in(store, &record.key)?.is_some_and(|(_, governing)| {
            governing.timestamp > replicated_up_to
                && matches!(&governing.body, Body::Meta(meta) if reveals(meta, &Meta::default()))
        });
        if let Some(line) = line(record.key.as_str(), &version, is_private, now) {
            writeln!(file, "{line}").map_err(failed)?;
            count += 1;
        }
    }
    file.into_inner().map_err(|error| failed(error.into_error()))?;
    if count == 0 {
        return Ok(None);
    }
    draft.publish(&path, Survives::New).map_err(failed)?;
    Ok(Some((path, count)))
}

/// `rescued` keeps an import from replacing what was written later, and `private` from writing the value at all.
fn line(key: &str, version: &Version, is_private: bool, now: UnixMillis) -> Option<String> {
    let mut line = json!({
        "key": key,
        "uuid": version.uuid.uuid(),
        "timestamp": version.timestamp.millis().0,
        "rescued": true,
    });
    let (Body::Value(value), None) = (&version.body, version.absence(now)) else {
        line["deleted"] = true.into();
        return Some(line.to_string());
    };
    if is_private {
        line["private"] = true.into();
    }
    if let Some(at) = version.expires_at {
        line["expires"] = at.0.into();
    }
    let head = line.to_string();
    let bytes = value.bytes().ok()?;
    // The value is appended as text, so that it keeps its bytes.
    Some(format!("{},{}}}", head.strip_suffix('}')?, content(value, &bytes)))
}

fn content(value: &Value, bytes: &Bytes) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if value.content_type.is_json() => {
            format!("\"data\":{}", kvs_core::json::compact(text))
        }
        _ => format!(
            "\"content_type\":{},\"data_base64\":{}",
            json!(value.content_type.as_str()),
            json!(STANDARD.encode(bytes))
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kvs_core::{Command, ContentType, HybridClock, Key, VersionId};
    use kvs_storage::local;
    use kvs_storage::store::{Flush, MemoryStore};
    use kvs_storage::writer::{Applier, RevisionLimits, Write};
    use uuid::Uuid;

    use super::*;

    fn put(key: &str, content_type: ContentType, bytes: &'static [u8]) -> Write {
        let value = Value::plain(content_type, Bytes::from_static(bytes));
        let uuid = VersionId::new(Uuid::new_v4());
        let record = RecordId::value(Key::client(key).unwrap());
        Write { record, command: Command::put(Body::Value(value), uuid) }
    }

    #[test]
    fn values_and_deletes_that_were_not_replicated_are_exported_for_an_import() {
        let (store, dir) = (MemoryStore::default(), tempfile::tempdir().unwrap());
        let state = local::open(&store, Path::new("memory"), UnixMillis(1)).unwrap();
        let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
        let mut apply = |write: Write, now| {
            applier.apply(&store, [write], &[], UnixMillis(now), Flush::Later).unwrap();
        };
        apply(put("old", ContentType::JSON, b"1"), 10);
        apply(put("new/json", ContentType::JSON, br#"{"a" : 1e2}"#), 20);
        apply(put("new/bytes", ContentType::parse("image/png").unwrap(), b"\x89P"), 21);
        apply(put("new/deleted", ContentType::JSON, b"1"), 22);
        let uuid = VersionId::new(Uuid::new_v4());
        let deleted = RecordId::value(Key::client("new/deleted").unwrap());
        apply(Write { record: deleted, command: Command::delete(uuid) }, 23);

        let replicated_up_to = HybridClock::after(Timestamp::at(UnixMillis(15))).last();
        let settings = Settings { data_dir: dir.path().to_owned(), ..Settings::default() };
        let (path, count) =
            write(&store, &settings, replicated_up_to, UnixMillis(99)).unwrap().unwrap();
        assert_eq!((path.file_name().unwrap().to_str(), count), (Some("rescue-99.ndjson"), 3));
        assert_eq!(local::kept::list(dir.path()).len(), 1);
        let text = std::fs::read_to_string(&path).unwrap();
        let lines: Vec<serde_json::Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines[0]["key"], "new/bytes");
        assert_eq!(
            (&lines[0]["content_type"], &lines[0]["data_base64"]),
            (&json!("image/png"), &json!("iVA="))
        );
        assert_eq!((&lines[1]["key"], &lines[1]["deleted"]), (&json!("new/deleted"), &json!(true)));
        assert!(text.contains(r#""data":{"a":1e2}"#), "{text}");
        assert_eq!(write(&store, &settings, Timestamp::MAX, UnixMillis(100)).unwrap(), None);
    }
}
