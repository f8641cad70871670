//! Files that have several environments: as sections, as in Dynaconf or Rails, or as documents with profiles, as in Spring.

mod profiles;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use kvs_client::Value;
use kvs_system::text::{TextReader, escaped};
use serde_json::value::RawValue;

pub use self::profiles::ignored_by_merge;
use super::content::{members, object, quoted};
use super::{Format, Item, Syntax, document, variables, yaml};
use crate::diagnostic::Diagnostic;
use crate::import::KeyWrite;

/// The lines that separate the documents of a `.properties` file for Spring.
const SEPARATORS: [&str; 2] = ["#---", "!---"];
/// The most sections that an error names.
const NAMED: usize = 10;
/// The file is read once for each part.
const MAX_PARTS: usize = 100;
/// With this name anywhere in a file, its author has chosen what Dynaconf merges.
const DYNACONF_MERGE: &str = "dynaconf_merge";
const GLOBAL: &str = "global";

#[derive(Debug)]
pub struct Selection {
    /// Later ones override earlier ones.
    pub parts: Vec<Part>,
    pub notices: Vec<Diagnostic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// With the names that lead to it.
    Section(Vec<String>),
    /// With its lines, counted from 0.
    Document(Range<usize>),
}

/// A document of a file, and its first line.
type Document = (usize, String);

/// The parts that the names of sections or profiles select. `earlier` has the JSON of the layers before this file, whose
/// groups of profiles apply here too.
pub fn select(
    format: Format,
    text: &str,
    names: &[String],
    earlier: &[String],
    max_expansion: usize,
) -> Result<Selection, Diagnostic> {
    let documents = match Syntax::of_format(format) {
        Some(Syntax::Yaml) => {
            let all = yaml::read(text, yaml::Rules::Document, Some(max_expansion))?.into_iter();
            let start = |line| usize::try_from(line).unwrap_or(usize::MAX).saturating_sub(1);
            all.map(|(line, json)| (start(line), json.get().to_owned())).collect()
        }
        Some(Syntax::Json) => vec![(0, document::json_with_comments(text)?.get().to_owned())],
        Some(syntax) => vec![(0, syntax.convert(text, max_expansion)?.get().to_owned())],
        None if format == Format::Properties => properties(text)?,
        None => return Err("`select` needs JSON, YAML, TOML or a .properties file".into()),
    };
    let mut filled = documents.iter().map(|(_, json)| json).filter(|json| *json != "null");
    if let (Some(only), None) = (filled.next(), filled.next())
        && format != Format::Properties
        && !profiles::has_condition(only)
    {
        let parts = names.iter().map(|name| section(only, name)).collect::<Result<Vec<_>, _>>()?;
        let notices = partial_maps(only, &parts).filter(|_| !text.contains(DYNACONF_MERGE));
        let notices = notices.take(NAMED).map(|path| {
            let position = Syntax::of_format(format).and_then(|it| it.position(text, &path));
            let cause = format!(
                "{} is merged with the map of an earlier section here, but replaces it in Dynaconf; to confirm the merge, \
                 make each section a layer of its own",
                escaped(&path.join("."))
            );
            Diagnostic::new(cause).at_line(position.map_or(0, |it| it.line as u64))
        });
        let global = [GLOBAL.to_owned()];
        let omits_global = field(only, &global).is_some_and(|it| it.starts_with('{'))
            && field(only, &["default".to_owned()]).is_some()
            && !names.contains(&global[0]);
        let omitted = omits_global.then(|| {
            Diagnostic::new("the section global is not selected, but Dynaconf applies it last in every environment")
        });
        return Ok(Selection { notices: notices.chain(omitted).collect(), parts });
    }
    let ends = documents.iter().skip(1).map(|(start, _)| *start).chain([usize::MAX]);
    let all = documents.iter().zip(ends).zip(profiles::active(&documents, names, earlier)?);
    let active = all.filter(|(((_, json), _), is_active)| *is_active && json != "null");
    let parts: Vec<_> = active.map(|(((start, _), end), _)| Part::Document(*start..end)).collect();
    if parts.len() > MAX_PARTS {
        return Err(format!("`select` can take at most {MAX_PARTS} documents").into());
    }
    Ok(Selection { parts, notices: Vec::new() })
}

/// The paths of the maps that lack a field which the same map has in an earlier section.
fn partial_maps(json: &str, sections: &[Part]) -> impl Iterator<Item = Vec<String>> + use<> {
    let (mut earlier, mut found) = (HashMap::new(), Vec::new());
    for section in sections.iter().map(Part::path) {
        for (name, map) in field(json, section).and_then(members).into_iter().flatten() {
            let Some(own) = members(map.get()) else { continue };
            let own: HashSet<_> = own.into_iter().map(|(name, _)| name).collect();
            if earlier.get(&name).is_some_and(|all| !own.is_superset(all)) {
                found.push([section, std::slice::from_ref(&name)].concat());
            }
            earlier.insert(name, own);
        }
    }
    found.into_iter()
}

fn section(json: &str, name: &str) -> Result<Part, Diagnostic> {
    let path: Vec<_> = name.split('/').map(str::to_owned).collect();
    match field(json, &path) {
        Some(found) if found.starts_with('{') || found == "null" => Ok(Part::Section(path)),
        Some(_) => Err(format!("{} is a value, and not a section", escaped(name)).into()),
        None => {
            let sections = members(json).into_iter().flatten();
            let sections = sections.filter(|(_, json)| json.get().starts_with('{')).take(NAMED);
            let known: Vec<_> = sections.map(|(name, _)| name).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            let cause = format!("there is no section {name}; it has {known}");
            Err(escaped(&cause).to_string().into())
        }
    }
}

fn field<'a>(json: &'a str, path: &[String]) -> Option<&'a str> {
    path.iter().try_fold(json, |above, name| {
        Some(members(above)?.into_iter().find(|(other, _)| other == name)?.1.get())
    })
}

/// Each document as an object with its entries. Invalid ones are reported when their document is read.
fn properties(text: &str) -> Result<Vec<Document>, Diagnostic> {
    let separators = text.lines().enumerate().filter(|(_, it)| SEPARATORS.contains(&it.trim_end()));
    let starts: Vec<_> = [0].into_iter().chain(separators.map(|(at, _)| at)).collect();
    let mut entries = vec![Vec::new(); starts.len()];
    for item in variables::properties(TextReader::new(text.as_bytes())?) {
        if let Item::Entry(entry) = item.map_err(|interrupted| interrupted.error)? {
            let value = quoted(&String::from_utf8_lossy(entry.content.as_bytes()));
            let index = starts.partition_point(|start| (*start as u64) < entry.line);
            entries[index.saturating_sub(1)].push((entry.name, value));
        }
    }
    Ok(starts.into_iter().zip(entries.into_iter().map(object)).collect())
}

impl Part {
    /// The text from which the part is read. Its lines keep their numbers.
    pub fn text<'a>(&self, file: &'a str) -> Cow<'a, str> {
        let Self::Document(lines) = self else { return file.into() };
        let own = file.split_inclusive('\n').take(lines.end).skip(lines.start);
        let own = own.map(|line| if SEPARATORS.contains(&line.trim_end()) { "\n" } else { line });
        std::iter::repeat_n("\n", lines.start).chain(own).collect()
    }

    /// The names above the part in that text.
    pub fn path(&self) -> &[String] {
        if let Self::Section(path) = self { path } else { &[] }
    }

    /// What the part has of an entry of that text. A condition has done its work, and Spring would apply it again.
    pub fn narrow(&self, mut write: KeyWrite) -> Option<KeyWrite> {
        let name = write.record.key.rsplit('/').next().unwrap_or_default();
        if write.line > 0 {
            return (!profiles::is_condition(name)).then_some(write);
        }
        let json = str::from_utf8(write.record.value.as_bytes()).ok()?;
        let json = match self {
            Self::Section(path) => field(json, path).filter(|json| *json != "null")?.to_owned(),
            Self::Document(_) => profiles::without_condition(json, "")?,
        };
        write.record.value = Value::Json(RawValue::from_string(json).ok()?);
        Some(write)
    }
}
