//! Checks several keys as the one document that a binding makes of them.

use std::collections::HashMap;

use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind as Kind;
use kvs_client::{DocumentForms, Value};
use serde_json::Value as Json;

use crate::budget::{self, Effort};
use crate::metered::Metered;
use crate::{Schema, Violation};

/// Their names are relative to the key of the document.
#[derive(Debug, Default)]
pub struct Keys<'a> {
    pub values: Vec<(&'a str, &'a Value)>,
    /// Keys that exist, but whose values, and the keys below them, could not be read. Anything is accepted there.
    pub unknown: Vec<&'a str>,
    /// Whether a value may take another form where the schema asks for that, as it does for a bound type.
    pub converts: bool,
}

impl Schema {
    /// Returns up to `limit` violations. As for one value, the check can take a second.
    pub fn check_keys(&self, keys: &Keys<'_>, limit: usize) -> Vec<Violation> {
        let placeholder = Value::bytes(kvs_client::JSON_CONTENT_TYPE, "{}");
        let unknown = keys.unknown.iter().map(|name| (*name, &placeholder));
        let DocumentForms { mut json, mut conversions } =
            match DocumentForms::assemble(unknown.chain(keys.values.iter().copied())) {
                Ok(forms) => forms,
                Err(error) => return vec![Violation::of_whole(&error)],
            };
        let unknown =
            keys.unknown.iter().map(|name| DocumentForms::pointer(name.split_terminator('/')));
        let unknown: Vec<_> = unknown.collect();
        let checked = budget::within(Effort::Full, self.regex_size, || {
            while keys.converts && self.convert(&mut json, &mut conversions) {}
            let errors = self.validator.iter_errors(Metered(&json));
            errors.filter_map(|error| self.violation(&error, &unknown)).take(limit).collect()
        });
        checked.unwrap_or_else(|exceeded| vec![Violation::of_whole(&exceeded)])
    }

    /// Converts the values that are of the wrong kind, and returns whether there were any. Each is converted only once.
    fn convert(&self, json: &mut Json, conversions: &mut HashMap<String, Json>) -> bool {
        let mut needed = Vec::new();
        for error in self.validator.iter_errors(Metered(&*json)) {
            let causes = self.discriminators.causes(&error).into_iter().filter(|it| is_of_kind(it));
            needed.extend(
                causes.filter_map(|it| conversions.remove_entry(it.instance_path().as_str())),
            );
        }
        let converts = !needed.is_empty();
        for (place, converted) in needed {
            if let Some(value) = json.pointer_mut(&place) {
                *value = converted;
            }
        }
        converts
    }

    /// `None` if the error has causes only at or below the `unknown` places.
    fn violation(&self, error: &ValidationError<'_>, unknown: &[String]) -> Option<Violation> {
        let is_known = |cause: &&ValidationError<'_>| {
            let mut rests =
                unknown.iter().filter_map(|it| cause.instance_path().as_str().strip_prefix(it));
            !rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let causes = self.discriminators.causes(error);
        let first = Violation::of(causes.iter().copied().find(is_known)?);
        let explained = causes.iter().all(is_known).then(|| self.discriminators.explain(error));
        Some(explained.flatten().unwrap_or(first))
    }
}

/// A number that is too small must not pass as a string, to which no minimum applies.
fn is_of_kind(error: &ValidationError<'_>) -> bool {
    matches!(error.kind(), Kind::Type { .. } | Kind::Enum { .. } | Kind::Constant { .. })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// As pydantic describes a model with an optional model.
    fn schema() -> Schema {
        let optional = |schema| json!({"anyOf": [schema, {"type": "null"}]});
        let db = json!({"type": "object", "required": ["port"], "properties": {
            "port": optional(json!({"type": "integer", "minimum": 10})),
            "name": {"type": "string"},
            "level": {"enum": ["1", "2"]},
            "weight": {"minimum": 10},
            "hosts": {"type": "array", "items": {"type": "string"}},
            "secrets": {"type": "object", "required": ["pin"], "properties": {"pin": {"type": "string"}}},
        }});
        let root = json!({"$defs": {"Db": db}, "required": ["db"], "properties": {"db": optional(json!({"$ref": "#/$defs/Db"}))}});
        Schema::compile(root.to_string().as_bytes()).unwrap()
    }

    /// Each entry is `name=text` or `name:json`, or the name of an unknown key. Returns the fields with violations.
    fn check(entries: &str, converts: bool) -> Vec<String> {
        let (mut values, mut unknown) = (Vec::new(), Vec::new());
        for entry in entries.split_whitespace() {
            match (entry.split_once('='), entry.split_once(':')) {
                (Some((name, text)), _) => {
                    values.push((name, Value::bytes("text/plain", text.to_owned())));
                }
                (_, Some((name, json))) => {
                    values.push((name, Value::bytes("application/json", json.to_owned())));
                }
                _ => unknown.push(entry),
            }
        }
        let values = values.iter().map(|(name, value)| (*name, value)).collect();
        let found = schema().check_keys(&Keys { values, unknown, converts }, 10).into_iter();
        found
            .map(|it| it.member.map_or(it.place.clone(), |name| format!("{}/{name}", it.place)))
            .collect()
    }

    #[test]
    fn keys_are_merged_and_converted_as_for_a_binding() {
        for (entries, expected) in [
            (r#"db:{"port":1} db/port:80"#, None),
            (r#"db/port=80 db/name:123 db/level:1 db/hosts=["a"]"#, None),
            (r#"db={"port":80}"#, None),
            ("", Some("/db")),
            ("db/name=a", Some("/db/port")),
            ("db/port=5", Some("/db/port")),
            ("db/port=many", Some("/db/port")),
            (r#"db/port:"80""#, Some("/db/port")),
            (r#"db:{"port":80,"name":123}"#, Some("/db/name")),
            ("db/port:80 db/weight:5", Some("/db/weight")),
            ("db/port:80 db/hosts=[1]", Some("/db/hosts/0")),
        ] {
            assert_eq!(check(entries, true), Vec::from_iter(expected), "{entries}");
        }
        assert_eq!(check("db/port:80 db/name:123", false), ["/db/name"]);
    }

    #[test]
    fn an_unknown_key_excuses_only_itself() {
        for (entries, expected) in [
            ("db/port:80 db/secrets", None),
            ("db/port:80 db/secrets/pin", None),
            ("db/port:80 db/secrets/pim", Some("/db/secrets/pin")),
            ("db/port:5 db/secrets/pin", Some("/db/port")),
            ("db/secrets db/por", Some("/db/port")),
        ] {
            assert_eq!(check(entries, true), Vec::from_iter(expected), "{entries}");
        }
    }
}
