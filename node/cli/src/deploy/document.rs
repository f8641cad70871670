//! Checks all keys of a stage as the one document that a binding of its prefix gets.

use std::path::Path;

use kvs_formats::diagnostic::Diagnostic;
use kvs_schema::{Keys, Schema, Violation};
use kvs_system::text::escaped;

use super::review::LISTED;
use super::target::{FileValue, Stage, below, name_below};
use super::violations::{field_of, locate};

/// `file` is that of the schema. Secrets that were not decrypted count as present and valid.
pub(super) fn violations(stage: &Stage, schema: &Schema, file: &Path) -> Vec<Diagnostic> {
    let prefix = &stage.prefix;
    let values =
        stage.values.iter().filter_map(|(key, it)| Some((name_below(prefix, key)?, &it.value)));
    let unknown = stage.skipped.iter().filter_map(|it| name_below(prefix, it.secret.as_ref()?));
    let keys = Keys { values: values.collect(), unknown: unknown.collect(), converts: true };
    let subject =
        stage.name.as_ref().map_or_else(|| prefix.clone(), |name| format!("{prefix} ({name})"));
    let describe = |violation: Violation| {
        let cause = format!("the document of {subject} violates {} {violation}", file.display());
        placed(Diagnostic::new(escaped(&cause).to_string()), stage, &violation)
    };
    schema.check_keys(&keys, LISTED).into_iter().map(describe).collect()
}

fn placed(diagnostic: Diagnostic, stage: &Stage, violation: &Violation) -> Diagnostic {
    let field = field_of(violation);
    let Some((key, entry, within)) = origin(stage, &field) else { return diagnostic };
    match locate(key, &[entry], within) {
        Some((file, line)) => diagnostic.in_file(file).at_line(line as u64),
        None => diagnostic.in_file(&entry.file),
    }
}

/// The key that has a field of the document, with the path of the field within its value. A missing field has a neighbour,
/// unless it is at the top.
fn origin<'a>(
    stage: &'a Stage,
    field: &'a [String],
) -> Option<(&'a str, &'a FileValue, &'a [String])> {
    let key_of = |path: &[String]| below(&stage.prefix, &path.join("/"));
    let first_below = |path: &[String]| {
        let above = key_of(path);
        let found = stage.values.iter().find(|(key, _)| name_below(&above, key).is_some());
        found.filter(|_| !path.is_empty()).map(|(key, entry)| (key.as_str(), entry, &[][..]))
    };
    let nearest_above = || {
        (0..=field.len()).rev().map(|depth| field.split_at(depth)).find_map(|(path, within)| {
            let (key, entry) = stage.values.get_key_value(&key_of(path))?;
            Some((key.as_str(), entry, within))
        })
    };
    first_below(field).or_else(nearest_above).or_else(|| first_below(field.split_last()?.1))
}
