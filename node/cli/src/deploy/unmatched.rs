//! Finds the modes and schemas of a manifest that apply to no key, and so protect nothing.

use kvs_schema::KeyPattern;
use kvs_types::Key;

use super::manifest::{self, Manifest};
use super::review;
use super::target::{FileValue, Stage, below, name_below};
use crate::{CommandResult, output};

/// Whether a mode or schema, given by its whole key or pattern, applies to a key.
type Applies = fn(&str, &str) -> bool;

/// Refuses those that miss a key only by an extension, and reports the others.
pub(super) fn check(manifest: &Manifest, stages: &[Stage]) -> CommandResult {
    let modes = manifest.modes.keys().map(|name| judge("mode", name, is_covered, stages));
    let schemas = manifest.schemas.keys().map(|name| judge("schema", name, is_matched, stages));
    review::refuse(modes.chain(schemas).flatten().collect(), "Correct the manifest.")
}

/// Returns the reason to refuse the rule, or prints a notice if it is only unused.
fn judge(kind: &str, name: &str, applies: Applies, stages: &[Stage]) -> Option<String> {
    let find = |name: &str, shorten: fn(&str) -> &str| {
        stages.iter().find_map(|stage| {
            let rule = below(&stage.prefix, name);
            let documents = stage.values.values().filter_map(FileValue::document);
            stage
                .values
                .keys()
                .map(String::as_str)
                .chain(documents)
                .find(|key| applies(&rule, shorten(key)))
        })
    };
    if find(name, whole).is_some() {
        return None;
    }
    let shown = if name.is_empty() { "." } else { name };
    let problem = format!("{}: the {kind} of {shown} applies to no key", manifest::NAME);
    let Some(key) = find(stem(name), whole).or_else(|| find(name, stem)) else {
        output::notice(problem);
        return None;
    };
    Some(format!(
        "{problem}, but there is {key}; keys lose their extensions only with `parse` or `merge`"
    ))
}

fn is_covered(above: &str, key: &str) -> bool {
    name_below(above, key).is_some()
}

fn is_matched(pattern: &str, key: &str) -> bool {
    let keys = Key::client(pattern).map(KeyPattern);
    keys.is_ok_and(|keys| Key::client(key).is_ok_and(|key| keys.matches(&key)))
}

const fn whole(name: &str) -> &str {
    name
}

fn stem(name: &str) -> &str {
    let split = name.rsplit_once('.').filter(|(_, extension)| !extension.contains('/'));
    split.map_or(name, |(stem, _)| stem)
}
