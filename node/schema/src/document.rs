//! Reads JSON, YAML and TOML as the data that a schema describes.

use kvs_formats::import::Syntax;
use serde_json::Value;

use crate::budget;

/// Refuses repeated members. Only the last would be checked, while some readers take the first.
pub(crate) fn parse_json(bytes: &[u8]) -> Result<Value, String> {
    let value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let (mut colons, mut is_in_string, mut rest) = (0, false, bytes.iter());
    while let Some(byte) = rest.next() {
        match byte {
            b'\\' => _ = rest.next(),
            b'"' => is_in_string = !is_in_string,
            b':' if !is_in_string => colons += 1,
            _ => {}
        }
    }
    if colons == count_members(&value) {
        Ok(value)
    } else {
        Err("an object has two members of one name".to_owned())
    }
}

fn count_members(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(count_members).sum(),
        Value::Object(members) => members.values().map(|member| 1 + count_members(member)).sum(),
        _ => 0,
    }
}

pub(crate) fn parse_as(syntax: Syntax, bytes: &[u8]) -> Result<Value, String> {
    if syntax == Syntax::Json {
        return parse_json(bytes);
    }
    // These parsers cannot be stopped after a few steps, so they are never part of a quick check.
    budget::check_time();
    let text = str::from_utf8(bytes).map_err(|error| {
        let line = bytes.iter().take(error.valid_up_to()).filter(|byte| **byte == b'\n').count();
        format!("line {}: the text is not UTF-8", line + 1)
    })?;
    let json = syntax.to_json_bounded(text, budget::check_time)?;
    serde_json::from_str(json.get()).map_err(|error| {
        // The position is in the converted text, which the user has never seen.
        let error = error.to_string();
        error.split(" at line ").next().unwrap_or_default().to_owned()
    })
}
