//! YAML as JSON, by the core schema of YAML 1.2. Numbers keep their digits.
//!
//! What JSON has no type for, such as `01234`, `1_000`, `.inf` and dates, stays text, as do `yes` and `no`.

mod dialects;

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{Event, Options, Parser, ScalarStyle, Span, Tag};
use kvs_system::text::escaped;
use serde_json::value::RawValue;

pub(super) use self::dialects::{differences, is_text_for_all};
use super::content::{members, number, object, quoted};
use crate::diagnostic::Diagnostic;

/// How many times its own length the aliases of a text may add, each with the most bytes that this factor allows. Without
/// a limit, aliases of aliases could expand to any size. 64 MiB is the largest value that a node can be configured to accept.
const MAX_GROWTH: [(usize, usize); 2] = [(4_096, 64 << 20), (16, usize::MAX)];

/// Line breaks for kubectl, which follows YAML 1.1, but not for the parser here.
const SEPARATORS: [char; 2] = ['\u{2028}', '\u{2029}'];

const NOT_A_NAME: &str = "a list or map cannot be a name in JSON";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Rules {
    /// What JSON cannot express is refused.
    #[default]
    Document,
    /// As kubectl, which ignores unknown tags and lets names repeat. Every scalar but `null` is text: all values of ConfigMaps
    /// are, and kubectl prints some that look like numbers without quotes, such as `123e4567`.
    Manifest,
    /// For a text that is only checked. Tags are left to the program that reads it.
    Stored,
}

/// Returns each document with the line where it begins. Aliases add at most `max_expansion` bytes.
pub(super) fn read(
    text: &str,
    rules: Rules,
    max_expansion: Option<usize>,
) -> Result<Vec<(u64, Box<RawValue>)>, Diagnostic> {
    read_with(text, rules, max_expansion, || ())
}

/// As [`read`]. Calls `checkpoint` at the end of each list and map, which can take time for all that it contains.
pub(super) fn read_with(
    text: &str,
    rules: Rules,
    max_expansion: Option<usize>,
    checkpoint: fn(),
) -> Result<Vec<(u64, Box<RawValue>)>, Diagnostic> {
    let mut builder = Builder::new(text, rules, max_expansion);
    builder.read(text, |_, event, _| {
        if matches!(event, Event::SequenceEnd | Event::MappingEnd) {
            checkpoint();
        }
    })?;
    Ok(builder.documents)
}

/// Whether a text has only comments and separators. As a document, that would be `null`.
pub fn is_empty_yaml(text: &str) -> bool {
    text.lines()
        .all(|line| matches!(line.split('#').next().map(str::trim), Some("" | "---" | "...")))
}

/// Removes the indentation after [`SEPARATORS`] from a scalar that begins in this column.
fn unindented(text: &str, style: ScalarStyle, column: usize) -> String {
    let mut lines = text.split_inclusive(SEPARATORS);
    let first = lines.next();
    let others = lines.map(|line| match style {
        // There, kubectl writes them as escapes.
        ScalarStyle::DoubleQuoted => line,
        ScalarStyle::Plain | ScalarStyle::SingleQuoted => line.trim_start_matches(' '),
        _ => &line[line.bytes().take(column).take_while(|byte| *byte == b' ').count()..],
    });
    first.into_iter().chain(others).collect()
}

#[derive(Default)]
struct Builder {
    rules: Rules,
    documents: Vec<(u64, Box<RawValue>)>,
    /// The collections that are not complete, the innermost last.
    open: Vec<Collection>,
    /// The JSON of nodes with an anchor, by its id.
    anchors: HashMap<usize, String>,
    /// The bytes that anchors and aliases may still repeat, in all documents.
    left: usize,
    /// The line where the current document begins.
    line: u64,
    /// The lines of each `<<` that follows another one, or one of its own names.
    late_merges: Vec<u64>,
}

struct Collection {
    anchor: usize,
    items: Items,
}

enum Items {
    List(Vec<String>),
    Map {
        members: Vec<(String, String)>,
        /// The position of each name in `members`.
        names: HashMap<String, usize>,
        /// The members of `<<`, which do not replace others.
        merged: Vec<(String, String)>,
        /// The name whose value comes next.
        name: Option<Name>,
    },
}

enum Name {
    Member(String),
    /// With its line.
    Merge(u64),
}

impl Builder {
    fn new(text: &str, rules: Rules, max_expansion: Option<usize>) -> Self {
        let [small, large] =
            MAX_GROWTH.map(|(factor, most)| text.len().saturating_mul(factor).min(most));
        let left = small.max(large).min(max_expansion.unwrap_or(usize::MAX));
        Self { rules, left, ..Self::default() }
    }

    /// `observe` gets each event with its place, before that is handled.
    fn read(
        &mut self,
        text: &str,
        mut observe: impl FnMut(&mut Self, &Event<'_>, Span),
    ) -> Result<(), Diagnostic> {
        let mut options = Options::default();
        options.emit_comments = false;
        for event in Parser::new_from_str_with_options(text, options) {
            let (mut event, span) = event.map_err(|error| {
                let (line, column) = (error.marker().line(), error.marker().col() + 1);
                Diagnostic::new(format!("not YAML: {}", error.info()))
                    .at_line(line as u64)
                    .at_column(column)
            })?;
            if let Event::Scalar(text, style, ..) = &mut event
                && self.rules == Rules::Manifest
                && text.contains(SEPARATORS)
            {
                *text = unindented(text, *style, span.start.col()).into();
            }
            let line = span.start.line();
            observe(self, &event, span);
            self.handle(event, line).map_err(|reason| reason.at_line(line as u64))?;
        }
        Ok(())
    }

    fn handle(&mut self, event: Event<'_>, line: usize) -> Result<(), Diagnostic> {
        match event {
            Event::DocumentStart(..) => {
                self.line = line as u64;
                self.anchors.clear();
                Ok(())
            }
            Event::Scalar(text, style, anchor, tag) => {
                if let Some(name) = self.awaited_name() {
                    let is_merge = style == ScalarStyle::Plain && text == "<<";
                    *name = Some(if is_merge {
                        Name::Merge(line as u64)
                    } else {
                        Name::Member(text.to_string())
                    });
                    if anchor == 0 {
                        return Ok(());
                    }
                    return self.keep(anchor, &self.scalar(&text, style, tag.as_deref())?);
                }
                self.push(self.scalar(&text, style, tag.as_deref())?, anchor)
            }
            Event::Alias(id) => {
                let json = self.anchors.get(&id).ok_or("this alias is within its own anchor")?;
                let json = json.clone();
                self.repeat(json.len())?;
                let Some(name) = self.awaited_name() else { return self.push(json, 0) };
                if json.starts_with(['[', '{']) {
                    return Err(NOT_A_NAME.into());
                }
                *name = Some(Name::Member(serde_json::from_str(&json).unwrap_or(json)));
                Ok(())
            }
            Event::SequenceStart(_, anchor, tag) => {
                self.open(anchor, tag.as_deref(), Items::List(Vec::new()))
            }
            Event::MappingStart(_, anchor, tag) => {
                let (members, names, merged) = (Vec::new(), HashMap::new(), Vec::new());
                let items = Items::Map { members, names, merged, name: None };
                self.open(anchor, tag.as_deref(), items)
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(Collection { anchor, items }) = self.open.pop() else { return Ok(()) };
                self.push(items.into_json(), anchor)
            }
            _ => Ok(()),
        }
    }

    /// The place for a name, if the next node is one.
    fn awaited_name(&mut self) -> Option<&mut Option<Name>> {
        match &mut self.open.last_mut()?.items {
            Items::Map { name, .. } if name.is_none() => Some(name),
            _ => None,
        }
    }

    fn open(&mut self, anchor: usize, tag: Option<&Tag>, items: Items) -> Result<(), Diagnostic> {
        if self.awaited_name().is_some() {
            return Err(NOT_A_NAME.into());
        }
        match tag.map(|tag| (tag.core_suffix(), tag)) {
            Some((None, tag)) if self.rules == Rules::Document => return Err(unsupported(tag)),
            _ => {}
        }
        self.open.push(Collection { anchor, items });
        Ok(())
    }

    fn repeat(&mut self, length: usize) -> Result<(), Diagnostic> {
        let left = self.left.checked_sub(length);
        self.left = left.ok_or("the aliases expand to much more than the file")?;
        Ok(())
    }

    /// Keeps a node for the aliases of its anchor.
    fn keep(&mut self, anchor: usize, json: &str) -> Result<(), Diagnostic> {
        self.repeat(json.len())?;
        self.anchors.insert(anchor, json.to_owned());
        Ok(())
    }

    fn scalar(
        &self,
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
    ) -> Result<String, Diagnostic> {
        match (self.rules, tag) {
            (Rules::Document, _) => scalar(text, style, tag),
            (Rules::Manifest, Some(tag)) if tag.original() == "!!binary" => binary(text),
            (Rules::Manifest, None) if style == ScalarStyle::Plain && plain(text) == "null" => {
                Ok("null".to_owned())
            }
            (Rules::Manifest | Rules::Stored, _) => Ok(quoted(text)),
        }
    }

    /// Adds a complete node to the innermost collection, or as a document.
    fn push(&mut self, json: String, anchor: usize) -> Result<(), Diagnostic> {
        if anchor != 0 {
            self.keep(anchor, &json)?;
        }
        match self.open.last_mut().map(|collection| &mut collection.items) {
            None => {
                let json = RawValue::from_string(json).map_err(|error| Diagnostic::from(&error))?;
                self.documents.push((self.line, json));
                Ok(())
            }
            Some(Items::List(items)) => {
                items.push(json);
                Ok(())
            }
            Some(Items::Map { members, names, merged, name }) => match name.take() {
                Some(Name::Member(name)) => {
                    let is_repeated = names.insert(name.clone(), members.len()).is_some();
                    if is_repeated && self.rules != Rules::Manifest {
                        return Err(
                            format!("the name {} occurs twice in its map", escaped(&name)).into()
                        );
                    }
                    members.push((name, json));
                    Ok(())
                }
                Some(Name::Merge(line)) => {
                    let is_second = !merged.is_empty();
                    merge(&json, merged)?;
                    if is_second || merged.iter().any(|(name, _)| names.contains_key(name)) {
                        self.late_merges.push(line);
                    }
                    Ok(())
                }
                None => Err("a name is missing".into()),
            },
        }
    }
}

/// Adds the members of a map, or of each map in a list.
fn merge(json: &str, merged: &mut Vec<(String, String)>) -> Result<(), Diagnostic> {
    let maps = match serde_json::from_str::<Vec<&RawValue>>(json) {
        Ok(maps) => maps.into_iter().map(RawValue::get).collect(),
        Err(_) => vec![json],
    };
    for map in maps {
        let members = members(map).ok_or("`<<` needs a map, or a list of maps")?;
        merged.extend(members.into_iter().map(|(name, value)| (name, value.get().to_owned())));
    }
    Ok(())
}

impl Items {
    fn into_json(self) -> String {
        match self {
            Self::List(items) => format!("[{}]", items.join(",")),
            Self::Map { mut members, mut names, merged, .. } => {
                for (name, value) in merged {
                    if !names.contains_key(&name) {
                        names.insert(name.clone(), members.len());
                        members.push((name, value));
                    }
                }
                object(members)
            }
        }
    }
}

fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<String, Diagnostic> {
    let type_name = tag.map(|tag| (tag.core_suffix(), tag));
    match type_name {
        None if style == ScalarStyle::Plain => Ok(plain(text)),
        None | Some((Some("str"), _)) => Ok(quoted(text)),
        Some((Some(_), _)) => Ok(plain(text)),
        // `!` alone means that the text has no other type.
        Some((None, tag)) if tag.original() == "!" => Ok(quoted(text)),
        Some((None, tag)) => Err(unsupported(tag)),
    }
}

fn binary(base64: &str) -> Result<String, Diagnostic> {
    let bytes = STANDARD.decode(base64.split_ascii_whitespace().collect::<String>()).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    Ok(quoted(&text.ok_or("the value of !!binary is not text in base64")?))
}

/// A password that begins with `!` and has no quotation marks is read as a tag.
fn unsupported(tag: &Tag) -> Diagnostic {
    Diagnostic::new("a tag has no meaning in JSON; remove or quote it").with_value(tag.original())
}

fn plain(text: &str) -> String {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => "null".to_owned(),
        "true" | "True" | "TRUE" => "true".to_owned(),
        "false" | "False" | "FALSE" => "false".to_owned(),
        // Binary numbers belong to TOML.
        _ if text.contains("0b") => quoted(text),
        _ => number(text).unwrap_or_else(|| quoted(text)),
    }
}
