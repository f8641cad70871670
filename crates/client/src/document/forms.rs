//! The document of a binding as JSON, for a check without the bound type.

use std::collections::HashMap;

use serde_json::Value as Json;

use super::{DecodeError, Document};
use crate::Value;

/// What a binding offers to its type.
#[derive(Debug)]
pub struct DocumentForms {
    /// What a type gets if it asks for nothing in particular. Bytes are a string.
    pub json: Json,
    /// By JSON Pointer, what a type gets instead if it asks for that kind: parsed text, or a literal as a string.
    pub conversions: HashMap<String, Json>,
}

impl DocumentForms {
    /// The names of the values are relative to the bound key.
    pub fn assemble<'a>(
        values: impl IntoIterator<Item = (&'a str, &'a Value)>,
    ) -> Result<Self, DecodeError> {
        let document = Document::assemble(values)?.unwrap_or(Document::empty());
        let mut conversions = HashMap::new();
        Ok(Self { json: to_json(&document, &mut Vec::new(), &mut conversions), conversions })
    }

    /// The JSON Pointer of a field.
    pub fn pointer<'a>(path: impl IntoIterator<Item = &'a str>) -> String {
        path.into_iter()
            .flat_map(|name| ["/".into(), name.replace('~', "~0").replace('/', "~1")])
            .collect()
    }
}

fn to_json<'a>(
    document: &'a Document,
    path: &mut Vec<&'a str>,
    conversions: &mut HashMap<String, Json>,
) -> Json {
    // Lists have no conversions within them, since each is a part of one value.
    let plain = |document| to_json(document, &mut Vec::new(), &mut HashMap::new());
    let (json, conversion) = match document {
        Document::Null => (Json::Null, None),
        Document::Bool(value) => ((*value).into(), None),
        Document::Number(digits) => (literal(digits), None),
        Document::String(text) => (text.as_str().into(), None),
        Document::List(items) => (items.iter().map(plain).collect(), None),
        Document::Object(members) => {
            let member = |(name, member): (&'a String, _)| {
                path.push(name);
                let json = to_json(member, path, conversions);
                path.pop();
                (name.clone(), json)
            };
            (Json::Object(members.iter().map(member).collect()), None)
        }
        Document::Text(text) => (text.text.as_str().into(), text.parsed().map(plain)),
        Document::Literal(json) => (literal(json), Some(json.as_str().into())),
        Document::Bytes(bytes) => (String::from_utf8_lossy(bytes).into(), None),
    };
    conversions.extend(conversion.map(|json| (DocumentForms::pointer(path.iter().copied()), json)));
    json
}

/// A number that is out of range fits no numeric type.
fn literal(json: &str) -> Json {
    json.parse().unwrap_or_else(|_out_of_range| json.into())
}
