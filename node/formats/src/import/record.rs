//! The JSON of one record: a key, its value, and when it expires.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use kvs_client::Value;
use kvs_config::{Duration, QuantityError};
use kvs_system::text::escaped;
use kvs_types::{VersionId, flags};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use thiserror::Error;

use crate::diagnostic::{Diagnostic, json_reason};

/// Smaller numbers are seconds since 1970, up to the year 5138. As milliseconds they would be before March 1973, when
/// nothing was stored that could expire.
const MIN_MILLIS: f64 = 1e11;

const ONE_VALUE: &str =
    "give either `data`, or `content_type` together with `data_base64` or `text`";
const NOT_BASE64: &str = "`data_base64` is not base64 of the standard alphabet with padding";
const NOT_RESCUED: &str =
    "`rescued` needs a `timestamp`, and `deleted` is only for such a record without a value";
const WAS_PRIVATE: &str = "was private on its node, and an import sets no modes; use `kvs cluster merge`, or set the mode \
                           and remove `private` from the record";

#[derive(Debug)]
pub struct Record {
    pub key: String,
    pub value: Value,
    pub expiry: Expiry,
    /// The flags of Consul. `None` if the file does not have them: then those of the key do not matter.
    pub flags: Option<u64>,
    /// When the exported version was written, in Unix milliseconds.
    pub timestamp: Option<u64>,
    pub effect: Effect,
}

/// What importing a record does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Write,
    /// A record of a rescue file, which replaces only what was written before its timestamp.
    WriteIfNewer,
    /// The same for a delete. The value has no meaning.
    DeleteIfNewer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expiry {
    Never,
    /// This long after it is written.
    After(Duration),
    At {
        /// Unix milliseconds.
        millis: u64,
        /// Whether the record had a number that was taken as seconds.
        from_seconds: bool,
    },
}

#[derive(Debug, Error)]
pub enum RecordError {
    /// Invalid JSON, or an object with other fields.
    #[error("{}", json_reason(.0))]
    Json(#[from] serde_json::Error),
    #[error("key {}: {ONE_VALUE}", escaped(.0))]
    Value(String),
    #[error("key {}: {NOT_BASE64}", escaped(.0))]
    Base64(String),
    #[error("key {}: {NOT_RESCUED}", escaped(.0))]
    Rescued(String),
    #[error("key {} {WAS_PRIVATE}", escaped(.0))]
    Private(String),
    #[error("key {}: {source}", escaped(.key))]
    Expiry { key: String, source: ExpiryError },
}

#[derive(Debug, Error)]
pub enum ExpiryError {
    #[error("give either `ttl` or `expires`")]
    Both,
    #[error("`ttl`: {0}")]
    Ttl(#[from] QuantityError),
    #[error(
        "`expires` is {0}: write Unix milliseconds, or a time with its zone such as \
         2030-12-31T18:00:00Z"
    )]
    Expires(Json),
}

impl RecordError {
    /// The line within the record, counted from 0, and the column, counted from 1. A missing field has no column.
    pub fn position(&self) -> (u64, Option<usize>) {
        match self {
            Self::Json(error) if !error.is_data() => {
                (error.line().saturating_sub(1) as u64, Some(error.column()))
            }
            _ => (0, None),
        }
    }

    /// For a record that begins in this line.
    pub(super) fn diagnostic(&self, line: u64) -> Diagnostic {
        let (below, column) = self.position();
        let diagnostic = match self {
            Self::Json(error) => error.into(),
            Self::Value(key) => Diagnostic::new(ONE_VALUE).of_key(key),
            Self::Base64(key) => Diagnostic::new(NOT_BASE64).of_key(key),
            Self::Rescued(key) => Diagnostic::new(NOT_RESCUED).of_key(key),
            Self::Private(key) => Diagnostic::new(format!("it {WAS_PRIVATE}")).of_key(key),
            Self::Expiry { key, source } => Diagnostic::new(source.to_string()).of_key(key),
        };
        diagnostic.at_line(line + below).at_column(column.unwrap_or_default())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    key: String,
    #[serde(default, deserialize_with = "present")]
    data: Option<Box<RawValue>>,
    content_type: Option<String>,
    data_base64: Option<String>,
    text: Option<String>,
    ttl: Option<Json>,
    expires: Option<Json>,
    /// The exported version. An import creates new ones, and keeps only the flags in its id.
    uuid: Option<Json>,
    timestamp: Option<Json>,
    #[serde(default)]
    rescued: bool,
    /// Only with `rescued`.
    #[serde(default)]
    deleted: bool,
    #[serde(default)]
    private: bool,
}

/// Distinguishes `null`, which is a value, from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(deserializer).map(Some)
}

impl Record {
    pub fn parse(json: &str) -> Result<Self, RecordError> {
        let fields: Fields = serde_json::from_str(json)?;
        let Fields { key, uuid, timestamp, rescued, deleted, .. } = fields;
        if fields.private {
            return Err(RecordError::Private(key));
        }
        let version: Option<VersionId> = uuid.and_then(|uuid| uuid.as_str()?.parse().ok());
        let flags = version.map(flags::flags);
        let timestamp = timestamp.as_ref().and_then(Json::as_u64);
        let effect = match (rescued, deleted, timestamp) {
            (false, false, _) => Effect::Write,
            (true, false, Some(_)) => Effect::WriteIfNewer,
            (true, true, Some(_)) => Effect::DeleteIfNewer,
            _ => return Err(RecordError::Rescued(key)),
        };
        let value = match (fields.data, fields.content_type, fields.data_base64, fields.text) {
            (None, None, None, None) if deleted => Value::bytes("text/plain", ""),
            _ if deleted => return Err(RecordError::Rescued(key)),
            (Some(json), None, None, None) => on_one_line(Value::Json(json)),
            (None, Some(content_type), None, Some(text)) => Value::bytes(content_type, text),
            (None, Some(content_type), Some(base64), None) => match STANDARD.decode(base64) {
                Ok(bytes) => Value::bytes(content_type, bytes),
                Err(_error) => return Err(RecordError::Base64(key)),
            },
            _ => return Err(RecordError::Value(key)),
        };
        match Expiry::parse(fields.ttl.as_ref(), fields.expires) {
            Ok(expiry) => Ok(Self { key, value, expiry, flags, timestamp, effect }),
            Err(source) => Err(RecordError::Expiry { key, source }),
        }
    }
}

impl Expiry {
    fn parse(ttl: Option<&Json>, expires: Option<Json>) -> Result<Self, ExpiryError> {
        match (ttl, expires) {
            (None, None) => Ok(Self::Never),
            (Some(ttl), None) => Ok(Self::After(text(ttl).parse()?)),
            (None, Some(expires)) => Self::at(&expires).ok_or(ExpiryError::Expires(expires)),
            (Some(_), Some(_)) => Err(ExpiryError::Both),
        }
    }

    fn at(expires: &Json) -> Option<Self> {
        let text = text(expires);
        let (time, from_seconds) = match text.parse::<f64>() {
            Ok(seconds) if seconds < MIN_MILLIS => {
                (Timestamp::from_millisecond(round(seconds * 1e3)?).ok()?, true)
            }
            Ok(millis) => (Timestamp::from_millisecond(round(millis)?).ok()?, false),
            Err(_not_a_number) => (text.parse().ok()?, false),
        };
        let millis = u64::try_from(time.as_millisecond()).ok()?;
        Some(Self::At { millis, from_seconds })
    }
}

/// The text of a JSON string, or other JSON as it is.
fn text(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

/// `None` if the number is too large for a double to be exact.
#[expect(clippy::cast_possible_truncation, reason = "checked to be within 2^53")]
fn round(number: f64) -> Option<i64> {
    (number.abs() < 9e15).then_some(number.round() as i64)
}

/// Removes the white space of JSON with line breaks. Other JSON stays the same, byte for byte.
pub fn on_one_line(value: Value) -> Value {
    match value {
        Value::Json(json) if json.get().contains('\n') || json.get().contains('\r') => {
            let compact = kvs_types::json::compact(json.get()).into_owned();
            Value::Json(RawValue::from_string(compact).unwrap_or(json))
        }
        value => value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expiry(fields: &str) -> Result<Expiry, String> {
        let text = format!(r#"{{"key":"k","data":1,{fields}}}"#);
        Record::parse(&text).map(|record| record.expiry).map_err(|error| error.to_string())
    }

    fn at(millis: u64) -> Expiry {
        Expiry::At { millis, from_seconds: false }
    }

    #[test]
    fn an_expiry_has_the_formats_of_people_and_programs() {
        let minutes = kvs_config::Duration::minutes(15);
        assert_eq!(expiry(r#""ttl":null,"expires":null"#), Ok(Expiry::Never));
        assert_eq!(expiry(r#""ttl":"15m""#), Ok(Expiry::After(minutes)));
        assert_eq!(expiry(r#""expires":4102444800123"#), Ok(at(4_102_444_800_123)));
        let zoned = r#""expires":"2100-01-01T01:00:00.123+01:00""#;
        assert_eq!(expiry(zoned), Ok(at(4_102_444_800_123)));
        for seconds in ["4102444800.5", r#""4102444800.5""#] {
            let expected = Expiry::At { millis: 4_102_444_800_500, from_seconds: true };
            assert_eq!(expiry(&format!(r#""expires":{seconds}"#)), Ok(expected));
        }
    }

    #[test]
    fn an_ambiguous_expiry_is_refused_with_what_to_write() {
        for (fields, message) in [
            (r#""ttl":900"#, "key k: `ttl`: 900 has no unit"),
            (r#""ttl":"1 hour""#, "30s"),
            (r#""ttl":"1h","expires":4102444800123"#, "either `ttl` or `expires`"),
            (r#""expires":"2100-01-01T00:00:00""#, "with its zone"),
            (r#""expires":"tomorrow""#, "`expires` is \"tomorrow\""),
            (r#""expires":4102444800123456"#, "Unix milliseconds"),
            (r#""expires":-5"#, "Unix milliseconds"),
            (r#""expires":true"#, "Unix milliseconds"),
        ] {
            let error = expiry(fields).unwrap_err();
            assert!(error.contains(message), "{fields}: {error}");
        }
    }

    #[test]
    fn unknown_fields_are_refused_by_name_and_those_of_an_export_are_not() {
        let error = expiry(r#""flags":0"#).unwrap_err();
        let expected = "unknown field `flags`, expected one of `key`, `data`";
        assert!(error.starts_with(expected) && !error.contains("column"), "{error}");
        assert_eq!(expiry(r#""uuid":"x","timestamp":1"#), Ok(Expiry::Never));
    }

    #[test]
    fn a_value_of_several_lines_is_stored_on_one_and_any_other_as_it_is() {
        let data = |text: &str| match Record::parse(text).unwrap().value {
            Value::Json(json) => json.get().to_owned(),
            bytes @ Value::Bytes { .. } => panic!("{bytes:?}"),
        };
        assert_eq!(data("{\"key\":\"k\",\"data\":{\r\n  \"a\": \"b c\"\r\n}}"), r#"{"a":"b c"}"#);
        assert_eq!(data(r#"{"key":"k","data":{ "a": 1.0 }}"#), r#"{ "a": 1.0 }"#);
        assert_eq!(data(r#"{"key":"k","data":null}"#), "null");
    }

    #[test]
    fn keys_in_messages_are_escaped() {
        let error = Record::parse(r#"{"key":"\u001b[2J\n"}"#).unwrap_err().to_string();
        assert!(error.starts_with(r"key \u{1b}[2J\n: give"), "{error}");
    }
}
