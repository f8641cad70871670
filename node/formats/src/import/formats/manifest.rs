//! Manifests of ConfigMaps and Secrets, in YAML or JSON.

use std::collections::HashSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_system::text::escaped;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::content::members;
use super::{Content, Entry, Found, yaml};

/// The most characters in the name of an object of Kubernetes. It is repeated in each of its keys.
const MAX_NAME: usize = 253;

#[derive(Deserialize)]
struct Manifest<'a> {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    metadata: Metadata,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
    #[serde(borrow, rename = "binaryData")]
    binary_data: Option<&'a RawValue>,
    #[serde(borrow, rename = "stringData")]
    string_data: Option<&'a RawValue>,
    /// Of a list, as `kubectl get` prints it.
    #[serde(borrow, default)]
    items: Vec<&'a RawValue>,
}

#[derive(Default, Deserialize)]
struct Metadata {
    #[serde(default)]
    name: String,
}

/// Reads JSON too, since it is YAML. With several manifests, keys begin with the name of theirs.
pub(super) fn read(text: &str) -> Result<Vec<Found>, String> {
    let documents = yaml::read(text)?;
    let mut manifests = Vec::new();
    for (line, json) in &documents {
        let manifest = parse(*line, json)?;
        if manifest.items.is_empty() {
            manifests.push(manifest);
        } else {
            for item in manifest.items {
                manifests.push(parse(*line, item)?);
            }
        }
    }
    let has_data = |manifest: &&Manifest<'_>| ["ConfigMap", "Secret"].contains(&&*manifest.kind);
    let is_single = manifests.iter().filter(has_data).count() == 1;
    let mut found = Vec::new();
    for manifest in &manifests {
        let name = &manifest.metadata.name;
        let folder = if is_single { String::new() } else { format!("{name}/") };
        if has_data(&manifest) && name.len() > MAX_NAME {
            let (kind, length) = (&manifest.kind, name.len());
            found.push(Found::Invalid(format!(
                "the name of a {kind} has {length} bytes; at most {MAX_NAME} are allowed"
            )));
        } else if has_data(&manifest) {
            manifest.read(&folder, &mut found);
        } else {
            let name = format!("{} {name}", manifest.kind);
            found.push(Found::LeftOut { name, kind: "other manifest" });
        }
    }
    Ok(found)
}

fn parse(line: u64, json: &RawValue) -> Result<Manifest<'_>, String> {
    let manifest = serde_json::from_str(json.get());
    manifest.map_err(|error| format!("line {line}: not a manifest: {error}"))
}

impl Manifest<'_> {
    fn read(&self, folder: &str, found: &mut Vec<Found>) {
        let is_secret = self.kind == "Secret";
        // In a Secret, `stringData` takes precedence over `data`.
        let texts = self.string_data.and_then(|data| members(data.get())).unwrap_or_default();
        let replaced: HashSet<_> = texts.into_iter().map(|(name, _)| name).collect();
        let fields = [(self.data, is_secret), (self.binary_data, true), (self.string_data, false)];
        for (index, (field, is_base64)) in fields.into_iter().enumerate() {
            for (name, value) in field.and_then(|data| members(data.get())).unwrap_or_default() {
                if index < 2 && replaced.contains(&name) {
                    continue;
                }
                found.push(match content(value, is_base64) {
                    Some(content) => {
                        Found::Entry(Entry::new(0, format!("{folder}{name}"), content))
                    }
                    None => Found::Invalid(format!(
                        "{}: its value is not {}",
                        escaped(&name),
                        if is_base64 { "base64" } else { "a string; put it in quotes" }
                    )),
                });
            }
        }
    }
}

fn content(value: &RawValue, is_base64: bool) -> Option<Content> {
    let text: String = serde_json::from_str(value.get()).ok()?;
    if !is_base64 {
        return Some(Content::untyped(text));
    }
    // Long values are wrapped in YAML.
    let text: String = text.chars().filter(|c| !c.is_ascii_whitespace()).collect();
    STANDARD.decode(text).ok().map(Content::untyped)
}
