//! What a layer tells its own program about other layers: Spring's conditions and imports, and references to variables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::{ignored_by_merge, quoted, referrers};
use kvs_system::text::{self, escaped};

use super::layers::Values;
use super::target::FileValue;

/// The JSON of each value that may have settings of Spring. An entry of a `.properties` file becomes a map with one field.
pub(super) fn for_spring(layers: &[Values]) -> impl Iterator<Item = (&FileValue, String)> {
    layers.iter().flatten().filter_map(|(key, entry)| {
        let (name, text) = (key.rsplit('/').next()?, str::from_utf8(entry.value.as_bytes()).ok()?);
        match entry.document() {
            Some(_) => text.contains("spring").then(|| (entry, text.to_owned())),
            None => name
                .starts_with("spring.")
                .then(|| (entry, format!("{{{}:{}}}", quoted(name), quoted(text)))),
        }
    })
}

/// Notices about the settings by which Spring would choose other layers.
pub(super) fn ignored(layers: &[Values]) -> impl Iterator<Item = Diagnostic> {
    for_spring(layers).flat_map(|(entry, json)| {
        ignored_by_merge(&json).into_iter().map(|notice| notice.in_file(&entry.file))
    })
}

/// Notices about references to a variable that a later layer changes. Next.js and Symfony would use that later value.
pub(super) fn outdated_references(layers: &[Values]) -> Vec<Diagnostic> {
    let last: BTreeMap<_, _> = layers.iter().flatten().collect();
    let mut notices = Vec::new();
    for layer in layers {
        let changed = layer.iter().filter(|(key, entry)| {
            entry.document().is_none() && last[key].value.as_bytes() != entry.value.as_bytes()
        });
        let files: BTreeSet<_> = changed
            .filter_map(|(key, entry)| Some((&entry.file, key.rsplit_once('/')?.0)))
            .collect();
        for (file, folder) in files {
            // A pipe cannot be read twice.
            let content = Path::new(file).is_file().then(|| text::read(Path::new(file)).ok());
            let versions = |name: &str| {
                let key = format!("{folder}/{name}");
                layer.get(&key).zip(last.get(&key).copied())
            };
            for (name, other) in referrers(&content.flatten().unwrap_or_default()) {
                if let Some(((own, deployed), (old, new))) = versions(&name).zip(versions(&other))
                    && own.file == deployed.file
                    && old.value.as_bytes() != new.value.as_bytes()
                {
                    let cause = format!(
                        "{name} has the {other} of this file, although {} overrides that; set {name} there too",
                        new.file
                    );
                    let line = own.sources.last().map_or(0, |source| source.line);
                    let notice = Diagnostic::new(escaped(&cause).to_string());
                    notices.push(notice.in_file(file).at_line(line));
                }
            }
        }
    }
    notices
}
