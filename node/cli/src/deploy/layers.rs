//! Combines the layers of a stage. There is no I/O here.

use std::collections::{BTreeMap, BTreeSet};

use kvs_client::Value;
use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::layers::{merge, split, unsplittable_name};
use serde_json::value::RawValue;

use super::target::{FileValue, name_below};

pub(super) type Values = BTreeMap<String, FileValue>;

/// Each key has the value of its last layer. Adds a note for each override that has no effect.
pub(super) fn replacing(layers: Vec<Values>, notes: &mut BTreeSet<Diagnostic>) -> Values {
    let mut values = Values::new();
    for layer in layers {
        for (key, later) in &layer {
            // In a split document, a field is either a value or has fields.
            let above =
                key.match_indices('/').filter_map(|(end, _)| values.get_key_value(key.get(..end)?));
            let others = above
                .filter(|(_, earlier)| !is_map(earlier))
                .chain(keys_below(&values, key).filter(|_| !is_map(later)));
            let replaced = others.filter(|(_, earlier)| {
                later.document().is_some() && earlier.document() == later.document()
            });
            for key in replaced.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
                values.remove(&key);
            }
        }
        notes.extend(ineffective(&values, &layer, |earlier| Some(&earlier.file)));
        values.extend(layer);
    }
    values
}

/// Documents with the same key are merged by field, and then split if that is wanted. Other values are replaced.
pub(super) fn merging(layers: Vec<Values>, splits: bool) -> Result<Values, Diagnostic> {
    let mut stacks: BTreeMap<String, Vec<FileValue>> = BTreeMap::new();
    for layer in layers {
        if let Some(reason) = ineffective(&stacks, &layer, |stack| Some(&stack.last()?.file)).next()
        {
            return Err(reason);
        }
        for (key, value) in layer {
            let stack = stacks.entry(key).or_default();
            stack.retain(|earlier| earlier.document().is_some() && value.document().is_some());
            stack.push(value);
        }
    }
    let mut values = Values::new();
    for (key, stack) in stacks {
        for (key, value) in merged(key, stack, splits)? {
            if let Some(other) = values.get(&key) {
                let cause = format!("{} gives the same key", other.file);
                return Err(Diagnostic::new(cause).in_file(value.file).of_key(key));
            }
            values.insert(key, value);
        }
    }
    Ok(values)
}

fn merged(
    key: String,
    mut stack: Vec<FileValue>,
    splits: bool,
) -> Result<Vec<(String, FileValue)>, Diagnostic> {
    let Some(FileValue { file, .. }) = stack.last().filter(|last| last.document().is_some()) else {
        return Ok(Vec::from_iter(stack.pop().map(|value| (key, value))));
    };
    let texts: Vec<&str> =
        stack.iter().filter_map(|it| str::from_utf8(it.value.as_bytes()).ok()).collect();
    let Some(json) =
        merge(&texts).map_err(|error| Diagnostic::new(error.to_string()).in_file(file))?
    else {
        return Ok(Vec::new());
    };
    let sources: Vec<_> = stack.iter().flat_map(|it| it.sources.clone()).collect();
    let part = |(key, json): (String, &str)| {
        let json = RawValue::from_string(json.to_owned())
            .map_err(|error| Diagnostic::new(error.to_string()).in_file(file))?;
        Ok((
            key,
            FileValue { file: file.clone(), value: Value::Json(json), sources: sources.clone() },
        ))
    };
    let parts = if splits { split(key, &json) } else { vec![(key, &*json)] };
    parts.into_iter().map(part).collect()
}

/// Describes the maps that have stayed whole although their documents were split.
pub(super) fn unsplit_maps(values: &Values) -> impl Iterator<Item = String> {
    values.iter().filter(|(_, entry)| entry.document().is_some() && is_map(entry)).filter_map(
        |(key, entry)| {
            let name = unsplittable_name(key, str::from_utf8(entry.value.as_bytes()).ok()?)?;
            Some(format!(
                "{key} is not split, since the name {name:?} cannot be a segment of a key"
            ))
        },
    )
}

/// Describes each document of a layer that sets a field for which an earlier layer has a key. Readers prefer that key.
fn ineffective<'a, T>(
    earlier: &'a BTreeMap<String, T>,
    layer: &'a Values,
    file_of: fn(&T) -> Option<&String>,
) -> impl Iterator<Item = Diagnostic> {
    layer.iter().filter(|(_, later)| later.document().is_some()).filter_map(move |(key, later)| {
        let mut deeper = keys_below(earlier, key).filter(|(deeper, _)| !layer.contains_key(*deeper)).peekable();
        deeper.peek()?;
        let document = serde_json::from_slice(later.value.as_bytes()).ok()?;
        let (deeper, value) = deeper.find(|(deeper, _)| name_below(key, deeper).is_some_and(|path| sets(&document, path)))?;
        let cause = format!(
            "it cannot override {deeper}, which is a key of its own from {}; use the same name and format in both layers",
            file_of(value)?
        );
        Some(Diagnostic::new(cause).in_file(&later.file))
    })
}

/// Whether a document has the field with this path, or something other than a map above it.
fn sets(document: &serde_json::Value, path: &str) -> bool {
    path.split('/')
        .try_fold(
            document,
            |above, name| if above.is_object() { above.get(name) } else { Some(above) },
        )
        .is_some()
}

fn keys_below<'a, T>(
    values: &'a BTreeMap<String, T>,
    key: &str,
) -> impl Iterator<Item = (&'a String, &'a T)> + use<'a, T> {
    // `0` is the character after the slash.
    values.range(format!("{key}/")..format!("{key}0"))
}

fn is_map(entry: &FileValue) -> bool {
    entry.value.as_bytes().starts_with(b"{")
}
