//! The value of a key in a file.

use std::fmt::Display;

use serde_json::value::RawValue;

use super::Syntax;

#[derive(Clone, Debug)]
pub enum Content {
    /// Numbers have the digits of the file.
    Json(Box<RawValue>),
    /// JSON with white space around it, which stays there.
    SpacedJson(String),
    /// YAML or TOML that is stored as it was written.
    Document(Syntax, String),
    Text(String),
    Bytes(Vec<u8>),
}

impl Content {
    /// A value from a format without types. It stays the same, byte for byte, and is JSON if it can be: `5432` and `1.10` are
    /// numbers, `01234` is text. With white space around it, only an object or array is JSON.
    pub fn untyped(bytes: impl Into<Vec<u8>>) -> Self {
        let text = match String::from_utf8(bytes.into()) {
            Ok(text) if !text.contains('\0') => text,
            Ok(text) => return Self::Bytes(text.into_bytes()),
            Err(error) => return Self::Bytes(error.into_bytes()),
        };
        match serde_json::from_str::<&RawValue>(&text) {
            Ok(_) if overflows(&text) => Self::Text(text),
            Ok(json) if json.get().len() == text.len() => Self::Json(json.to_owned()),
            Ok(json) if json.get().starts_with(['{', '[']) => Self::SpacedJson(text),
            _ => Self::Text(text),
        }
    }

    /// A value that is meant as text. It is JSON only if programs get the same text back from that: a JSON string would lose
    /// its quotation marks, and other JSON its line breaks and the white space around it.
    pub fn text(bytes: impl Into<Vec<u8>>) -> Self {
        match Self::untyped(bytes) {
            Self::Json(json)
                if json.get().starts_with('"') || json.get().contains(['\n', '\r']) =>
            {
                Self::Text(json.get().to_owned())
            }
            Self::SpacedJson(text) => Self::Text(text),
            other => other,
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Json(json) => json.get().as_bytes(),
            Self::SpacedJson(text) | Self::Document(_, text) | Self::Text(text) => text.as_bytes(),
            Self::Bytes(bytes) => bytes,
        }
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
            && self.as_bytes() == other.as_bytes()
    }
}

/// The members of a JSON object in their order, or `None` for other JSON.
pub fn members(json: &str) -> Option<Vec<(String, &RawValue)>> {
    kvs_types::json::members(json).ok()
}

/// A JSON object from names and their JSON.
pub(crate) fn object(members: impl IntoIterator<Item = (impl AsRef<str>, impl Display)>) -> String {
    let members =
        members.into_iter().map(|(name, json)| format!("{}:{json}", quoted(name.as_ref())));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// A JSON string.
pub fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// A number of YAML or TOML as JSON with the same digits. `None` if JSON has no such number.
pub(super) fn number(text: &str) -> Option<String> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    if let Some((radix, digits)) = [("0x", 16), ("0o", 8), ("0b", 2)]
        .into_iter()
        .find_map(|(prefix, radix)| Some((radix, digits.strip_prefix(prefix)?)))
    {
        let is_unsigned = digits.starts_with(|c: char| c.is_ascii_hexdigit());
        let number = u128::from_str_radix(digits, radix).ok().filter(|_| is_unsigned)?;
        return Some(format!("{sign}{number}"));
    }
    let (mantissa, exponent) = digits.split_at(digits.find(['e', 'E']).unwrap_or(digits.len()));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let point = if fraction.is_empty() { "" } else { "." };
    let whole = if whole.is_empty() && !fraction.is_empty() { "0" } else { whole };
    let json = format!("{sign}{whole}{point}{fraction}{exponent}");
    let is_number = digits.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && serde_json::from_str::<&RawValue>(&json).is_ok_and(|raw| raw.get().len() == json.len());
    (is_number && !overflows(&json)).then_some(json)
}

/// Programs read such a number as infinity, or fail. It is rather a password or a hash, such as `52918e73061`.
fn overflows(json: &str) -> bool {
    json.parse().is_ok_and(f64::is_infinite)
}
