//! The language of templates: that of Jinja, for plain text.

use std::env::VarError;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Kwargs, Serde, Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Output, State, UndefinedBehavior};
use serde::Serialize as _;
use serde_json::ser::PrettyFormatter;

use super::json::{Json, stored_text};
use crate::format;

/// The language without the functions that read keys and variables. A line with only a block leaves no line in the text.
pub(super) fn environment<'a>(undefined: UndefinedBehavior) -> Environment<'a> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(undefined);
    environment.set_debug(true);
    // The target is not known, so nothing is escaped.
    environment.set_auto_escape_callback(|_name| AutoEscape::None);
    let mut syntax = SyntaxConfig::builder();
    syntax.trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true);
    if let Ok(syntax) = syntax.build() {
        environment.set_syntax(syntax);
    }
    environment.set_formatter(write_value);
    environment.add_filter("tojson", to_json);
    environment.add_filter("fromjson", from_json);
    environment.add_filter("b64encode", encode_base64);
    environment.add_filter("b64decode", decode_base64);
    environment.add_filter("quote", quote);
    environment
}

/// Strings are written as they are, and other values as JSON.
fn write_value(
    out: &mut Output<'_>,
    _state: &mut State<'_, '_>,
    value: &Value,
) -> Result<(), Error> {
    match value.kind() {
        ValueKind::Undefined => Ok(()),
        ValueKind::Bytes => Err(invalid("the value is binary; use it with | b64encode".to_owned())),
        _ => Ok(out.write_str(&text(value)?.unwrap_or_default())?),
    }
}

fn json(value: &Value, indent: Option<usize>) -> Result<String, Error> {
    let mut text = Vec::new();
    let written = match indent {
        None => Json(value).serialize(&mut serde_json::Serializer::new(&mut text)),
        Some(width) => {
            let indent = vec![b' '; width];
            let format = PrettyFormatter::with_indent(&indent);
            Json(value).serialize(&mut serde_json::Serializer::with_formatter(&mut text, format))
        }
    };
    written.map_err(|error| invalid(format!("this cannot be written as JSON: {error}")))?;
    String::from_utf8(text).map_err(|error| invalid(error.to_string()))
}

/// Strings as they are, other values as JSON. `None` for an undefined one, whose use then is an error with its line.
fn text(value: &Value) -> Result<Option<String>, Error> {
    match value.as_str().or_else(|| stored_text(value)) {
        Some(text) => Ok(Some(text.to_owned())),
        None if value.is_undefined() => Ok(None),
        None => json(value, None).map(Some),
    }
}

/// Unlike the filter of the template language, this escapes only what JSON requires.
#[expect(clippy::needless_pass_by_value, reason = "filters get their options like this")]
fn to_json(value: &Value, indent: Option<usize>, options: Kwargs) -> Result<Value, Error> {
    let indent = indent.or(options.get("indent")?);
    options.assert_all_used()?;
    if value.is_undefined() { Ok(Value::UNDEFINED) } else { Ok(json(value, indent)?.into()) }
}

fn from_json(text: &str) -> Result<Value, Error> {
    let parsed = serde_json::from_str::<serde_json::Value>(text);
    let parsed = parsed.map_err(|error| invalid(format!("this is not JSON: {error}")))?;
    Ok(Value::from(Serde(parsed)))
}

/// A variable of this process. Unlike a key, a missing one is an error at once, since it cannot appear later.
pub(super) fn variable(name: &str, options: &Kwargs) -> Result<Value, Error> {
    let default = options.has("default").then(|| options.get("default")).transpose()?;
    options.assert_all_used()?;
    match kvs_system::config::variable(name) {
        Ok(text) => Ok(text.into()),
        Err(VarError::NotPresent) => default.ok_or_else(|| invalid(format!("the environment variable {name} is not set; set it, or use getenv('{name}', default=…)"))),
        Err(VarError::NotUnicode(_)) => Err(invalid(format!("the environment variable {name} is not in UTF-8"))),
    }
}

fn encode_base64(value: &Value) -> Result<Value, Error> {
    if value.kind() == ValueKind::Bytes {
        return Ok(STANDARD.encode(value.as_bytes().unwrap_or_default()).into());
    }
    Ok(text(value)?.map_or(Value::UNDEFINED, |text| STANDARD.encode(text).into()))
}

fn decode_base64(text: &str) -> Result<Value, Error> {
    let bytes = STANDARD.decode(text.trim());
    let bytes = bytes.map_err(|error| invalid(format!("this is not base64: {error}")))?;
    Ok(match String::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(binary) => Value::from_bytes(binary.into_bytes()),
    })
}

/// A word for a shell.
fn quote(value: &Value) -> Result<Value, Error> {
    Ok(text(value)?.map_or(Value::UNDEFINED, |text| format::shell_word(&text).into()))
}

pub(super) fn invalid(reason: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, reason)
}
