//! Keys as variables of a `.env` file: `DB_HOST` for `db/host`.

use std::borrow::Cow;
use std::collections::HashMap;

use kvs_client::Value;
use kvs_system::text::readable;

/// The names that were written, with their keys: `DB_HOST` for `db/host`.
#[derive(Debug, Default)]
pub(super) struct Variables(HashMap<String, String>);

impl Variables {
    /// The line for a key, or why there is none.
    pub(super) fn line(&mut self, key: &str, value: &Value) -> Result<String, String> {
        let text = text(value).ok_or("its value is not text")?;
        let name = key.to_ascii_uppercase().replace(['/', '-', '.'], "_");
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if !name.chars().all(is_allowed) || !name.starts_with(|c: char| !c.is_ascii_digit()) {
            return Err(format!("{name:?} cannot be the name of a variable"));
        }
        if let Some(other) = self.0.insert(name.clone(), key.to_owned()) {
            return Err(format!("{other} is {name} already"));
        }
        Ok(format!("{name}={}\n", in_quotes(&text)))
    }
}

fn text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::Json(json) => Some(match serde_json::from_str::<String>(json.get()) {
            Ok(text) => text.into(),
            Err(_not_a_string) => kvs_types::json::compact(json.get()),
        }),
        Value::Bytes { data, .. } if data.is_empty() => Some("".into()),
        Value::Bytes { data, .. } => readable(data).map(Cow::Borrowed),
    }
}

/// Single quotes, in which nothing has a meaning, unless the value has some.
fn in_quotes(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_./:@%+,-".contains(c);
    if text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains(['\'', '\n', '\r', '\\']) {
        return format!("'{text}'");
    }
    let escape = |c: char| match c {
        '\n' => "\\n".to_owned(),
        '\r' => "\\r".to_owned(),
        '\\' | '"' | '$' => format!("\\{c}"),
        c => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}
