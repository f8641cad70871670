//! Keeps decrypted values out of keys that previews would show, or that other users could read. There is no I/O here.

use std::collections::BTreeMap;

use kvs_types::metadata::{Class, Permission};
use kvs_types::secret::{SEGMENT, is_marked};

use super::manifest;
use super::target::{Stage, name_below};

/// A reason for each encrypted file with such a key. Anyone who can push a branch could otherwise read it with the token of
/// a pull request. Only the modes of the manifest count, which a plan can check without seeing those of the node.
pub(super) fn exposed(stage: &Stage) -> impl Iterator<Item = String> {
    let values = stage
        .values
        .iter()
        .flat_map(|(key, value)| value.sources.iter().map(move |it| (&it.file, Some(key))));
    let files = values.chain(stage.skipped.iter().map(|file| (file, None)));
    let reasons = files.filter_map(|(file, key)| {
        let reason = exposure(stage, file.secret.as_ref()?).or_else(|| exposure(stage, key?))?;
        Some((&file.path, reason))
    });
    reasons
        .collect::<BTreeMap<_, _>>()
        .into_iter()
        .map(|(file, reason)| format!("file {file}: {reason}"))
}

fn exposure(stage: &Stage, key: &str) -> Option<String> {
    let mut above = key.match_indices('/').filter_map(|(end, _)| key.get(..end)).chain([key]);
    let Some(folder) = above.find(|above| is_marked(above)) else {
        return Some(format!(
            "its key {key} lacks the segment `{SEGMENT}`; a layer can add that with `as`"
        ));
    };
    let needs_mode = match stage.mode_of(key) {
        Some((_, mode)) if !mode.allows(Class::Others, Permission::Read) => return None,
        Some((open, _)) if is_marked(open) => open,
        _ => folder,
    };
    let name = name_below(&stage.prefix, needs_mode).filter(|name| !name.is_empty()).unwrap_or(".");
    Some(format!(
        "other users could read {key}; write `modes: {{{name}: cdwr---r----}}` in {}",
        manifest::NAME
    ))
}
