//! The stages of a manifest, and those that a command selects.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Component, Path, PathBuf};

use kvs_client::ANY_EDGE;
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_saphyr::Spanned;

use super::{Invalid, NAME, Text, convert, groups_by_key, parse_name};
use crate::deploy::delivery::Share;
use crate::deploy::target::{Mode, name_below, parse_prefix};

/// A stage can name only as many users as a roll call accepts.
const MAX_USERS: usize = 100;
/// The file is read once for each.
const MAX_SELECTED: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StageEntry {
    pub(crate) name: Option<String>,
    pub(crate) prefix: String,
    /// Later ones override earlier ones.
    pub(crate) from: Vec<LayerEntry>,
    pub(crate) instances: BTreeMap<String, Share>,
    /// These take precedence over the same fields of the manifest.
    pub(crate) groups: BTreeMap<String, String>,
    pub(crate) document_schema: Option<PathBuf>,
}

/// The default is the whole folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LayerEntry {
    /// A folder or file below the folder of the manifest.
    pub(crate) path: PathBuf,
    /// The name that it has below the prefix.
    pub(crate) alias: Option<String>,
    /// The sections or profiles that are taken from the file. Without any, it is read whole.
    pub(crate) select: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StageFields {
    name: Option<Text>,
    prefix: Text,
    from: Option<Vec<Spanned<LayerForm>>>,
    #[serde(default, deserialize_with = "super::entries")]
    instances: Vec<(Text, Text)>,
    #[serde(default, deserialize_with = "super::entries")]
    groups: Vec<(Text, Text)>,
    document_schema: Option<PathBuf>,
}

enum LayerForm {
    Path(String),
    /// A path that YAML takes for a number or a boolean, such as `1.10` or `no`. Only the file has its spelling.
    Scalar,
    Fields(LayerFields),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LayerFields {
    path: String,
    r#as: Option<String>,
    select: Option<Names>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a name or a list of names; put a number in quotation marks")]
enum Names {
    One(String),
    Several(Vec<String>),
}

impl StageEntry {
    pub(crate) fn whole_folder(prefix: String) -> Self {
        Self { prefix, from: vec![LayerEntry::default()], ..Self::default() }
    }

    fn overlaps(&self, prefix: &str) -> bool {
        name_below(&self.prefix, prefix).or(name_below(prefix, &self.prefix)).is_some()
    }

    fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.prefix)
    }
}

/// `source` is the text of the manifest.
pub(super) fn entries(
    stages: Vec<StageFields>,
    modes: &BTreeMap<String, Mode>,
    merges: bool,
    source: &str,
) -> Result<Vec<StageEntry>, Invalid> {
    let mut entries: Vec<StageEntry> = Vec::new();
    for StageFields { name, prefix, from, instances, groups, document_schema } in stages {
        let unique = |name: &str| {
            let is_new = entries.iter().all(|other| other.name.as_deref() != Some(name));
            is_new.then(|| name.to_owned()).ok_or_else(|| "another stage has this name".to_owned())
        };
        let name = name.map(|name| convert(&name, unique)).transpose()?;
        let prefix = convert(&prefix, |text| {
            let prefix = parse_prefix(text)?;
            match entries
                .iter()
                .find(|other| other.overlaps(&prefix) && (name.is_none() || other.name.is_none()))
            {
                Some(other) => Err(format!(
                    "it overlaps the stage {}, and each key can belong to only one; if they are for different stores, give \
                     each a `name`",
                    other.prefix
                )),
                None => Ok(prefix),
            }
        })?;
        let mut entry = StageEntry {
            name,
            instances: shares(&instances)?,
            groups: groups_by_key(&groups, modes)?,
            document_schema,
            ..StageEntry::whole_folder(prefix)
        };
        if let Some(layers) = from {
            entry.from = layers
                .into_iter()
                .map(|form| layer(form, merges, source))
                .collect::<Result<_, _>>()?;
        }
        entries.push(entry);
    }
    Ok(entries)
}

fn shares(entries: &[(Text, Text)]) -> Result<BTreeMap<String, Share>, Invalid> {
    let user = |name: &str| match name {
        _ if entries.len() > MAX_USERS => {
            Err(format!("a stage can name at most {MAX_USERS} users"))
        }
        "" | "*" | ANY_EDGE => Err("name one user, such as shop or edge:till".to_owned()),
        name => Ok(name.to_owned()),
    };
    let share = |text: &str| text.parse().map_err(str::to_owned);
    entries.iter().map(|(name, text)| Ok((convert(name, user)?, convert(text, share)?))).collect()
}

/// The stages with these names or prefixes, or else all, in the order of the manifest.
pub(crate) fn select(
    stages: &[StageEntry],
    wanted: &[String],
    share_a_store: bool,
) -> Result<Vec<StageEntry>, Diagnostic> {
    let is_named = |stage: &StageEntry, text: &String| stage.name.as_ref() == Some(text);
    // A name must not also select another stage by its prefix.
    let is_meant = |stage: &StageEntry, text: &String| {
        is_named(stage, text)
            || stage.prefix == text.trim_matches('/') && !stages.iter().any(|it| is_named(it, text))
    };
    if let Some(unknown) =
        wanted.iter().find(|text| !stages.iter().any(|stage| is_meant(stage, text)))
    {
        let known: Vec<_> = stages.iter().map(StageEntry::label).collect();
        return Err(
            format!("there is no stage {unknown}; the stages are {}", known.join(", ")).into()
        );
    }
    let mut selected: Vec<StageEntry> = Vec::new();
    for stage in stages
        .iter()
        .filter(|stage| wanted.is_empty() || wanted.iter().any(|text| is_meant(stage, text)))
    {
        if let Some(other) =
            selected.iter().find(|other| share_a_store && other.overlaps(&stage.prefix))
        {
            let [first, second] = [other, stage].map(StageEntry::label);
            let cause =
                format!("the stages {first} and {second} overlap, so they need different stores");
            return Err(Diagnostic::new(cause).with_remedy(Remedy::Stage));
        }
        selected.push(stage.clone());
    }
    Ok(selected)
}

fn layer(form: Spanned<LayerForm>, merges: bool, source: &str) -> Result<LayerEntry, Invalid> {
    let Spanned { value, referenced, defined, .. } = form;
    let (path, alias, select) = match value {
        LayerForm::Path(path) => (path, None, None),
        LayerForm::Scalar => {
            let [start, length] = [defined.span().offset(), defined.span().len()]
                .map(|it| usize::try_from(it).unwrap_or(0));
            (source.chars().skip(start).take(length).collect(), None, None)
        }
        LayerForm::Fields(LayerFields { path, r#as, select }) => (path, r#as, select),
    };
    let text = |value| Spanned::new(value, referenced, defined);
    let alias = alias.map(|alias| convert(&text(alias), parse_name)).transpose()?;
    let invalid = |reason: &str| Invalid { line: referenced.line(), reason: reason.to_owned() };
    let select = match select {
        None => Vec::new(),
        Some(_) if !merges => return Err(invalid("`select` needs `merge: true`")),
        Some(Names::One(name)) => vec![name],
        Some(Names::Several(names)) if (1..=MAX_SELECTED).contains(&names.len()) => names,
        Some(Names::Several(_)) => {
            return Err(invalid(&format!(
                "`select` needs the name of 1 to {MAX_SELECTED} sections or profiles"
            )));
        }
    };
    Ok(LayerEntry { path: convert(&text(path), parse_path)?, alias, select })
}

fn parse_path(text: &str) -> Result<PathBuf, String> {
    let parts = Path::new(text).components().filter(|part| *part != Component::CurDir);
    let is_below = parts.clone().all(|part| matches!(part, Component::Normal(_)));
    is_below
        .then(|| parts.collect())
        .ok_or_else(|| format!("write a path below the folder of {NAME}"))
}

/// An untagged enum would lose the reason why neither form fits.
impl<'de> Deserialize<'de> for LayerForm {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(LayerVisitor)
    }
}

struct LayerVisitor;

impl<'de> Visitor<'de> for LayerVisitor {
    type Value = LayerForm;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a path, or a mapping with `path`, and `as` or `select`")
    }

    fn visit_str<E: Error>(self, path: &str) -> Result<LayerForm, E> {
        Ok(LayerForm::Path(path.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<LayerForm, A::Error> {
        LayerFields::deserialize(MapAccessDeserializer::new(map)).map(LayerForm::Fields)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<LayerForm, E> {
        Ok(LayerForm::Scalar)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<LayerForm, E> {
        Ok(LayerForm::Scalar)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<LayerForm, E> {
        Ok(LayerForm::Scalar)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<LayerForm, E> {
        Ok(LayerForm::Scalar)
    }
}
