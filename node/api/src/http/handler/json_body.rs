//! Request bodies in JSON, on routes that do not store them.

use std::fmt;
use std::marker::PhantomData;

use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use kvs_core::json;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, MapAccess, Visitor};

use crate::http::request::body::SMALL_BODY;
use crate::http::{Call, Problem};
use crate::operations::Error;

pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";
/// The content type that curl sends by default.
const FORM: &str = "application/x-www-form-urlencoded";

/// The most values that are parsed. Each takes up to a hundred times the bytes of its text, and no valid request has so many.
const MAX_VALUES: usize = 100_000;

/// Whether a client has probably not set the content type. The body is then taken for JSON.
pub(crate) fn is_form(content_type: &str) -> bool {
    essence(content_type).eq_ignore_ascii_case(FORM)
}

/// A media type without its parameters.
pub(crate) fn essence(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

/// Refuses bodies whose content type is neither JSON nor one of `others`.
pub(crate) fn expect_json(
    call: &Call,
    others: &[&str],
    allowed: &'static str,
) -> Result<(), Problem> {
    refuse_encoded(call)?;
    let Some(text) = call.header(CONTENT_TYPE.as_str())? else { return Ok(()) };
    let is = |known: &&str| essence(text).eq_ignore_ascii_case(known);
    if is(&"application/json") || is_form(text) || others.iter().any(is) {
        return Ok(());
    }
    Err(Problem::MediaType { given: text.to_owned(), allowed })
}

/// Refuses compressed bodies, which would be stored as they are.
pub(crate) fn refuse_encoded(call: &Call) -> Result<(), Problem> {
    match call.header(CONTENT_ENCODING.as_str())? {
        None | Some("" | "identity") => Ok(()),
        Some(given) => {
            let given = given.to_owned();
            Err(Problem::MediaType { given, allowed: "it without Content-Encoding" })
        }
    }
}

/// Parses a JSON object.
pub(crate) fn read<T: DeserializeOwned>(call: &Call) -> Result<T, Problem> {
    expect_json(call, &[], "application/json")?;
    parse(call)
}

/// The same for a body that may be a merge patch.
pub(crate) fn read_patch<T: DeserializeOwned>(call: &Call) -> Result<T, Problem> {
    expect_json(call, &[MERGE_PATCH], "application/json or application/merge-patch+json")?;
    parse(call)
}

fn parse<T: DeserializeOwned>(call: &Call) -> Result<T, Problem> {
    json::check(&call.body, call.database().settings().limits.json_depth)?;
    check_values(&call.body)?;
    let Object(body) = serde_json::from_slice(&call.body).map_err(|error| {
        let named = wrong_member::<T>(&call.body);
        Error::Content(named.unwrap_or(format!("the body is invalid: {error}")))
    })?;
    Ok(body)
}

/// Refuses a text that would take much more memory than its length once it is parsed.
pub(crate) fn check_values(text: &[u8]) -> Result<(), Error> {
    if text.len() > MAX_VALUES && json::count_values(text) > MAX_VALUES {
        return Err(Error::Content(format!("the body has more than {MAX_VALUES} JSON values")));
    }
    Ok(())
}

/// The first member that is invalid by itself, and why. For a large body, finding it would take too much memory.
fn wrong_member<T: DeserializeOwned>(body: &[u8]) -> Option<String> {
    if body.len() > SMALL_BODY {
        return None;
    }
    let members: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(body).ok()?;
    members.into_iter().find_map(|(name, value)| {
        let alone = serde_json::Value::from_iter([(name.clone(), value)]);
        let error = serde_json::from_value::<T>(alone).err()?.to_string();
        // Missing members are not an error of this one.
        (!error.starts_with("missing field")).then(|| format!("{name}: {error}"))
    })
}

/// A `T` that is deserialized from objects only. Derived implementations accept arrays as well.
pub(crate) struct Object<T>(pub(crate) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Members<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Members<T> {
            type Value = Object<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Object<T>, A::Error> {
                T::deserialize(MapAccessDeserializer::new(members)).map(Object)
            }
        }

        from.deserialize_map(Members(PhantomData))
    }
}
