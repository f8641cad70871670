//! Stored values as one tree that converts to any type. Unlike `serde_json::Value`, it keeps the digits of numbers, and
//! distinguishes text from JSON strings.

mod error;
mod reader;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

pub use self::error::DecodeError;
use self::error::Suspect;
use self::reader::Reader;
use crate::{JSON_CONTENT_TYPE, Value};

/// The nesting that one value may have, as in `serde_json`. It limits the recursion of all functions here.
const MAX_DEPTH: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Document {
    Null,
    Bool(bool),
    Number(String),
    String(String),
    List(Vec<Self>),
    Object(BTreeMap<String, Self>),
    Text(Text),
    Bytes(Bytes),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Text {
    text: String,
    /// Set when a type first asks for something other than a string.
    parsed: OnceLock<Option<Box<Document>>>,
}

impl Document {
    pub(crate) fn of(value: &Value) -> Result<Self, DecodeError> {
        let as_json = || serde_json::from_slice::<&RawValue>(value.as_bytes()).ok();
        if let Some(json) = (value.content_type() == JSON_CONTENT_TYPE).then(as_json).flatten() {
            return Self::parse(json, MAX_DEPTH);
        }
        Ok(match value.as_text() {
            Some(text) => Self::text(text),
            None => Self::Bytes(Bytes::copy_from_slice(value.as_bytes())),
        })
    }

    /// Nests values by the segments of their names. The empty name is the base, and deeper names win. `None` without values.
    pub(crate) fn assemble<'a>(
        values: impl IntoIterator<Item = (&'a str, &'a Value)>,
    ) -> Result<Option<Self>, DecodeError> {
        let (mut root, mut leaves) = (None, BTreeSet::new());
        // A name sorts before those below it.
        for (name, value) in values.into_iter().collect::<BTreeMap<_, _>>() {
            let path: Vec<&str> = name.split_terminator('/').collect();
            let mut above = (0..path.len()).map(|depth| &path[..depth]);
            if let Some(leaf) = above.find(|above| leaves.contains(*above)) {
                let reason = "the key has keys below it, so its own value must be a JSON object";
                return Err(DecodeError::new(reason).within(leaf));
            }
            let document = Self::of(value).map_err(|error| error.within(&path))?;
            if !matches!(document, Self::Object(_)) {
                leaves.insert(path.clone());
            }
            root.get_or_insert_with(Self::empty).insert(&path, document);
        }
        Ok(root)
    }

    /// The document of defaults, in which a member such as `db/host` stands for nested objects.
    pub(crate) fn of_defaults(defaults: &impl Serialize) -> Result<Self, DecodeError> {
        let unfit = |_error| DecodeError::new("the defaults cannot be serialised as JSON");
        match Self::of(&Value::json(defaults).map_err(unfit)?)? {
            Self::Null => Ok(Self::empty()),
            Self::Object(members) => Ok(Self::expand(members)),
            other => Ok(other),
        }
    }

    pub(crate) const fn empty() -> Self {
        Self::Object(BTreeMap::new())
    }

    /// Merges objects at all levels. Anything else is replaced.
    pub(crate) fn merge(&mut self, upper: Self) {
        match (self, upper) {
            (Self::Object(members), Self::Object(upper)) => {
                for (name, member) in upper {
                    members.entry(name).or_insert(Self::Null).merge(member);
                }
            }
            (lower, upper) => *lower = upper,
        }
    }

    /// Serde buffers the members of flattened structs, and of enums that are untagged or internally tagged, before it knows
    /// their types. So text in them is offered as a string first, and parsed for another attempt if it is refused.
    pub(crate) fn convert<T: DeserializeOwned>(mut self) -> Result<T, DecodeError> {
        let mut guessed: Option<DecodeError> = None;
        loop {
            let error = match Reader(&self).read(T::deserialize) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            let Some(part) = self.part(error.path()) else { return Err(error) };
            if !part.parse_texts(error.suspect()) {
                let located = part.locate(error);
                // A wrong guess may have caused this error.
                return Err(guessed.filter(|guess| guess.encloses(&located)).unwrap_or(located));
            }
            if error.suspect() == Suspect::AnyText {
                guessed = Some(error);
            }
        }
    }

    fn text(text: &str) -> Self {
        Self::Text(Text { text: text.to_owned(), parsed: OnceLock::new() })
    }

    fn parse(json: &RawValue, depth: usize) -> Result<Self, DecodeError> {
        let text = json.get();
        let invalid = |_error| DecodeError::new("a string is not valid Unicode");
        let member = |json| match depth.checked_sub(1) {
            Some(depth) => Self::parse(json, depth),
            None => Err(DecodeError::new(format!("the value has more than {MAX_DEPTH} levels"))),
        };
        Ok(match text.as_bytes().first() {
            Some(b'{') => {
                let members: BTreeMap<String, _> = serde_json::from_str(text).map_err(invalid)?;
                let members = members.into_iter().map(|(name, json)| Ok((name, member(json)?)));
                Self::Object(members.collect::<Result<_, DecodeError>>()?)
            }
            Some(b'[') => {
                let items: Vec<_> = serde_json::from_str(text).map_err(invalid)?;
                Self::List(items.into_iter().map(member).collect::<Result<_, _>>()?)
            }
            Some(b'"') => Self::String(serde_json::from_str(text).map_err(invalid)?),
            Some(b't') => Self::Bool(true),
            Some(b'f') => Self::Bool(false),
            Some(b'n') => Self::Null,
            _ => Self::Number(text.to_owned()),
        })
    }

    fn expand(members: BTreeMap<String, Self>) -> Self {
        let mut root = Self::empty();
        for (name, member) in members {
            let path: Vec<&str> = name.split('/').collect();
            // A name such as `/api` cannot be that of a key.
            let path = if path.contains(&"") { vec![name.as_str()] } else { path };
            root.insert(&path, member);
        }
        root
    }

    fn insert(&mut self, path: &[&str], document: Self) {
        let nest = |inner, name: &&str| Self::Object(BTreeMap::from([((*name).to_owned(), inner)]));
        self.merge(path.iter().rev().fold(document, nest));
    }

    fn part(&mut self, path: &[String]) -> Option<&mut Self> {
        let Some((name, rest)) = path.split_first() else { return Some(self) };
        match self {
            Self::Object(members) => members.get_mut(name)?.part(rest),
            Self::List(items) => items.get_mut(name.parse::<usize>().ok()?)?.part(rest),
            _ => None,
        }
    }

    /// Completes the path of an error in this part, at which serde has buffered the string that was refused.
    fn locate(&self, error: DecodeError) -> DecodeError {
        let Suspect::TextAt(_) = error.suspect() else { return error };
        let path = self.path_of(error.suspect()).unwrap_or_default();
        error.below(path.into_iter().rev())
    }

    /// The names on the way to a string, the innermost first.
    fn path_of(&self, suspect: Suspect) -> Option<Vec<String>> {
        let within = |name: &dyn ToString, part: &Self| {
            Some([part.path_of(suspect)?, vec![name.to_string()]].concat())
        };
        match self {
            Self::Object(members) => members.iter().find_map(|(name, part)| within(name, part)),
            Self::List(items) => items.iter().enumerate().find_map(|(at, part)| within(&at, part)),
            // All empty strings have the same address.
            Self::String(text) | Self::Text(Text { text, .. }) if !text.is_empty() => {
                suspect.includes(text).then(Vec::new)
            }
            _ => None,
        }
    }

    /// Replaces the suspected texts with what they mean as JSON. Returns whether there was any.
    fn parse_texts(&mut self, suspect: Suspect) -> bool {
        let parse = |found, part: &mut Self| part.parse_texts(suspect) | found;
        match self {
            Self::Object(members) => members.values_mut().fold(false, parse),
            Self::List(items) => items.iter_mut().fold(false, parse),
            Self::Text(text) if suspect.includes(&text.text) => {
                text.parsed().cloned().map(|parsed| *self = parsed).is_some()
            }
            _ => false,
        }
    }
}

impl Text {
    /// What the text means as JSON, unless that is a string or `null`.
    fn parsed(&self) -> Option<&Document> {
        let parse = || match self.text.trim() {
            word if word.eq_ignore_ascii_case("true") => Some(Document::Bool(true)),
            word if word.eq_ignore_ascii_case("false") => Some(Document::Bool(false)),
            json if json.starts_with(['"', 'n']) => None,
            json => Document::parse(serde_json::from_str(json).ok()?, MAX_DEPTH).ok(),
        };
        self.parsed.get_or_init(|| parse().map(Box::new)).as_deref()
    }
}

impl Serialize for Document {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => value.serialize(serializer),
            Self::Number(digits) => serde_json::from_str::<&RawValue>(digits)
                .map_err(serde::ser::Error::custom)?
                .serialize(serializer),
            Self::String(text) | Self::Text(Text { text, .. }) => text.serialize(serializer),
            Self::List(items) => items.serialize(serializer),
            Self::Object(members) => members.serialize(serializer),
            Self::Bytes(bytes) => serializer.serialize_bytes(bytes),
        }
    }
}
