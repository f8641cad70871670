//! Finds the references of a schema that name other files.

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// Keywords whose values are data, in which `$ref` is an ordinary name.
const DATA: [&str; 4] = ["const", "default", "enum", "examples"];
/// Keywords whose members have names that the author chose, such as `default`.
const NAMED: [&str; 6] =
    ["$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"];

pub(super) fn is_absolute(uri: &str) -> bool {
    uri.split(['/', '#']).next().is_some_and(|first| first.contains(':'))
}

/// Replaces the path in each relative reference, unless it is the id of a part of this schema.
pub(super) fn replace_paths<E>(
    schema: &mut Map<String, Value>,
    id_keyword: &str,
    mut replace: impl FnMut(&str) -> Result<String, E>,
) -> Result<(), E> {
    let own = schema.get(id_keyword).and_then(Value::as_str).map(str::to_owned);
    let ids = texts_of(schema, id_keyword).into_iter().filter(|id| Some(&**id) != own.as_ref());
    let ids: Vec<_> = ids.map(|id| format!("/{id}")).collect();
    for reference in texts_of(schema, "$ref") {
        let (path, fragment) = reference.split_at(reference.find('#').unwrap_or(reference.len()));
        let is_relative = !path.is_empty() && !path.starts_with('/') && !is_absolute(path);
        let ending = format!("/{path}");
        if is_relative && !ids.iter().any(|id| id.ends_with(&ending)) {
            *reference = replace(&percent_decode_str(path).decode_utf8_lossy())? + fragment;
        }
    }
    Ok(())
}

/// Also looks into unknown keywords, since a fragment such as `#/components/port` can point there.
fn texts_of<'a>(schema: &'a mut Map<String, Value>, keyword: &str) -> Vec<&'a mut String> {
    let below = |value: &'a mut Value| match value {
        Value::Object(schema) => texts_of(schema, keyword),
        _ => Vec::new(),
    };
    let texts = schema.iter_mut().flat_map(|(name, value)| match value {
        _ if DATA.contains(&name.as_str()) => Vec::new(),
        Value::String(text) => Vec::from_iter((name == keyword).then_some(text)),
        Value::Array(items) => items.iter_mut().flat_map(below).collect(),
        Value::Object(members) => {
            if NAMED.contains(&name.as_str()) {
                members.values_mut().flat_map(below).collect()
            } else {
                texts_of(members, keyword)
            }
        }
        _ => Vec::new(),
    });
    texts.collect()
}
