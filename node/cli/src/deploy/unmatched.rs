//! Finds the modes and schemas of a manifest that apply to no key, and so protect nothing.

use kvs_schema::KeyPattern;
use kvs_types::Key;

use super::manifest::{self, Manifest};
use super::reporter::Reporter;
use super::review;
use super::target::{FileValue, Stage, below, name_below};
use crate::fault::Fault;

/// Whether a mode or schema, given by its whole key or pattern, applies to a key.
type Applies = fn(&str, &str) -> bool;

/// Refuses those that miss a key only by an extension or name a field within a value, and reports the others.
pub(super) fn check(
    manifest: &Manifest,
    stages: &[Stage],
    reporter: &Reporter,
) -> Result<(), Fault> {
    let modes = manifest.modes.keys().map(|name| judge("mode", name, is_covered, stages, reporter));
    let schemas =
        manifest.schemas.keys().map(|name| judge("schema", name, is_matched, stages, reporter));
    let rules = manifest
        .modes
        .keys()
        .map(|name| ("mode", name))
        .chain(manifest.schemas.keys().map(|name| ("schema", name)));
    let mut reasons: Vec<_> = rules
        .filter_map(|(kind, name)| stages.iter().find_map(|it| of_field(kind, name, it)))
        .collect();
    // Earlier releases have accepted such a manifest.
    if !manifest.merges {
        reasons.drain(..).for_each(|reason| reporter.notice(reason));
    }
    reasons.extend(modes.chain(schemas).flatten());
    review::refuse(reasons, "Correct the manifest.")
}

/// Why a rule does not protect the field that it names.
fn of_field(kind: &str, name: &str, stage: &Stage) -> Option<String> {
    let rule = below(&stage.prefix, name);
    let has_field = |(end, _): (usize, &str)| {
        let (key, path) = rule.split_at(end);
        let document: serde_json::Value =
            serde_json::from_slice(stage.values.get(key)?.value.as_bytes()).ok()?;
        path.split('/').skip(1).try_fold(&document, |above, name| above.get(name)).map(|_| key)
    };
    let key = rule.match_indices('/').find_map(has_field)?;
    Some(format!(
        "{}: {name} is a field within the key {key}, so its {kind} would not protect it; move it to a file of its own, or \
         give the whole key a {kind}",
        manifest::NAME
    ))
}

/// Returns the reason to refuse the rule, or gives a notice if it is only unused.
fn judge(
    kind: &str,
    name: &str,
    applies: Applies,
    stages: &[Stage],
    reporter: &Reporter,
) -> Option<String> {
    let find = |name: &str, shorten: fn(&str) -> &str| {
        stages.iter().find_map(|stage| {
            let rule = below(&stage.prefix, name);
            let documents = stage.values.values().filter_map(FileValue::document);
            stage
                .values
                .keys()
                .map(String::as_str)
                .chain(documents)
                .chain(stage.skipped.iter().filter_map(|file| file.secret.as_deref()))
                .find(|key| applies(&rule, shorten(key)))
        })
    };
    // The keys within a file that was not decrypted are unknown.
    let may_apply = |stage: &Stage| {
        stage
            .skipped
            .iter()
            .flat_map(|file| &file.secret)
            .any(|key| is_covered(key, &below(&stage.prefix, name)))
    };
    if find(name, whole).is_some() || stages.iter().any(may_apply) {
        return None;
    }
    let shown = if name.is_empty() { "." } else { name };
    let problem = format!("{}: the {kind} of {shown} applies to no key", manifest::NAME);
    let Some(key) = find(stem(name), whole).or_else(|| find(name, stem)) else {
        reporter.notice(problem);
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
