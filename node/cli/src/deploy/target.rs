//! What the prefixes of a rollout are to have. It comes from a folder or from a plan file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_client::Value;
use kvs_config::Duration;
use kvs_formats::import::Part;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::verdict::Shares;
use crate::import::caveat::Caveat;
use crate::import::folder::SourceFile;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Target {
    /// The Git commit of the files.
    pub(super) commit: Option<String>,
    /// The first line of the message of that commit.
    pub(super) subject: Option<String>,
    pub(super) retention: Retention,
    /// In the order in which they are applied.
    pub(super) stages: Vec<Stage>,
    #[serde(skip)]
    pub(super) caveat: Option<Caveat>,
    #[serde(skip)]
    pub(super) skips_secrets: bool,
}

impl Target {
    pub(super) fn has_instances(&self) -> bool {
        self.stages.iter().any(|stage| !stage.instances.is_empty())
    }
}

/// A complete prefix. All keys and patterns begin with it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Stage {
    #[serde(default)]
    pub(super) name: Option<String>,
    /// The names of the stages that have the same prefix in other stores.
    #[serde(skip)]
    pub(super) twins: Vec<String>,
    pub(super) prefix: String,
    pub(super) values: BTreeMap<String, FileValue>,
    pub(super) schemas: BTreeMap<String, Box<RawValue>>,
    pub(super) modes: BTreeMap<String, Mode>,
    /// The names of the groups of some of those keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) groups: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Shares::is_empty")]
    pub(super) instances: Shares,
    /// The files that `--skip-secrets` has left out.
    #[serde(skip)]
    pub(super) skipped: Vec<Arc<SourceFile>>,
    /// The paths of the files that are hidden or look like leftovers, by the keys that they would have.
    #[serde(skip)]
    pub(super) left_out: BTreeMap<String, String>,
    /// The files of SOPS that are stored as they are, although the manifest does not ask for that.
    #[serde(skip)]
    pub(super) undecrypted: BTreeSet<String>,
}

impl Stage {
    /// The nearest mode at or above a key, with the key that it is for.
    pub(super) fn mode_of(&self, key: &str) -> Option<(&str, kvs_types::Mode)> {
        let nearest = self.modes.iter().rfind(|(above, _)| name_below(above, key).is_some());
        nearest.map(|(above, mode)| (above.as_str(), mode.0))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "EncodedValue", into = "EncodedValue")]
pub(super) struct FileValue {
    /// The file that messages about the value name.
    pub(super) file: String,
    pub(super) value: Value,
    /// What it was made of, in the order of the layers. A plan file does not have this.
    pub(super) sources: Vec<Source>,
}

#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) file: Arc<SourceFile>,
    /// See [`crate::import::folder::FileValue::line`].
    pub(super) line: u64,
    /// The index of its layer.
    pub(super) layer: usize,
    /// What that layer has selected from the file.
    pub(super) part: Option<Part>,
}

impl FileValue {
    /// The key of the parsed document that it is, or is a part of.
    pub(super) fn document(&self) -> Option<&str> {
        self.sources.last()?.file.document.as_ref().map(|(_, key)| key.as_str())
    }
}

/// A value in a plan file. JSON is in base64 too, which keeps the white space around it.
#[derive(Serialize, Deserialize)]
struct EncodedValue {
    file: String,
    content_type: String,
    data_base64: String,
}

impl From<FileValue> for EncodedValue {
    fn from(FileValue { file, value, .. }: FileValue) -> Self {
        Self {
            file,
            content_type: value.content_type().to_owned(),
            data_base64: STANDARD.encode(value.as_bytes()),
        }
    }
}

impl TryFrom<EncodedValue> for FileValue {
    type Error = base64::DecodeError;

    fn try_from(
        EncodedValue { file, content_type, data_base64 }: EncodedValue,
    ) -> Result<Self, Self::Error> {
        Ok(Self {
            file,
            value: Value::bytes(content_type, STANDARD.decode(data_base64)?),
            sources: Vec::new(),
        })
    }
}

/// For how long the prefixes keep every version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Retention {
    /// For [`Retention::DEFAULT`], unless a prefix has a period already.
    #[default]
    Default,
    /// As the administrator has set it, if at all.
    Unchanged,
    Period(Duration),
}

impl Retention {
    pub(super) const DEFAULT: Duration = Duration::days(30);
}

/// A mode that is read and written as its twelve letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Mode(pub(super) kvs_types::Mode);

impl TryFrom<String> for Mode {
    type Error = kvs_types::metadata::ModeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl From<Mode> for String {
    fn from(Mode(mode): Mode) -> Self {
        mode.to_string()
    }
}

/// Checks a prefix as a person writes it, and returns it without the slashes around it.
pub(crate) fn parse_prefix(text: &str) -> Result<String, String> {
    match text.trim_matches('/') {
        "" => Err("a deployment needs a prefix such as shop, and cannot cover all keys".to_owned()),
        prefix if prefix.contains('*') => Err("a prefix cannot be a pattern with *".to_owned()),
        prefix => match kvs_types::Key::client(prefix) {
            Ok(_) => Ok(prefix.to_owned()),
            Err(error) => Err(error.to_string()),
        },
    }
}

/// The key with this name below a prefix. An empty name stands for the prefix itself.
pub(crate) fn below(prefix: &str, name: &str) -> String {
    let separator = if prefix.is_empty() || name.is_empty() { "" } else { "/" };
    format!("{prefix}{separator}{name}")
}

/// The inverse of [`below`]. It is `None` for a key that is neither at nor below the prefix.
pub(crate) fn name_below<'a>(prefix: &str, key: &'a str) -> Option<&'a str> {
    match key.strip_prefix(prefix)? {
        rest if rest.is_empty() || prefix.is_empty() => Some(rest),
        rest => rest.strip_prefix('/'),
    }
}
