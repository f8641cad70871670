//! The size of regular expressions: their characters and classes, with repetitions written out.

use std::collections::BTreeSet;

use regex_syntax::hir::{Hir, HirKind};
use serde_json::Value;

/// The size of each search that a schema can ask for.
pub(crate) fn of_all(schema: &Value) -> Vec<usize> {
    let mut searches = BTreeSet::new();
    collect(schema, &mut searches);
    let size =
        |patterns: Vec<&str>| patterns.into_iter().map(of_text).fold(0, usize::saturating_add);
    searches.into_iter().map(size).collect()
}

/// Looks everywhere, since a reference can make a schema of any object.
fn collect<'a>(value: &'a Value, searches: &mut BTreeSet<Vec<&'a str>>) {
    searches.extend(value["pattern"].as_str().map(|pattern| vec![pattern]));
    let of_names = value["patternProperties"].as_object();
    searches.extend(of_names.map(|patterns| patterns.keys().map(String::as_str).collect()));
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect(item, searches)),
        Value::Object(members) => members.values().for_each(|member| collect(member, searches)),
        _ => {}
    }
}

/// An invalid expression is reported when the schema is compiled.
fn of_text(pattern: &str) -> usize {
    let parts = jsonschema_regex::split_leading_lookaheads(pattern)
        .unwrap_or_else(|| vec![pattern.to_owned()]);
    let parse = |part: &str| regex_syntax::parse(&jsonschema_regex::to_rust_regex(part).ok()?).ok();
    parts
        .iter()
        .map(|part| parse(part).as_ref().map_or(part.len(), of))
        .fold(0, usize::saturating_add)
}

fn of(expression: &Hir) -> usize {
    let parts = expression.kind().subs().iter().map(of).fold(0, usize::saturating_add);
    match expression.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(repeated) => {
            parts.saturating_mul(repeated.max.unwrap_or(repeated.min).max(1) as usize)
        }
        _ => parts.max(1),
    }
}
