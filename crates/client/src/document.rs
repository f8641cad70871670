//! Stored values as one tree that converts to any type. Unlike `serde_json::Value`, it keeps the digits of numbers, and
//! distinguishes text from JSON strings.

mod error;
pub(crate) mod forms;
mod nulls;
mod reader;
mod retry;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use bytes::Bytes;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

pub use self::error::DecodeError;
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
    /// A number or boolean that is the whole value of a key. It also fits a string, since imports store such text as JSON.
    Literal(String),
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
            return Ok(match Self::parse(json, MAX_DEPTH)? {
                Self::Bool(_) | Self::Number(_) => Self::Literal(json.get().to_owned()),
                other => other,
            });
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
        let (mut root, values) = (None, values.into_iter().collect::<BTreeMap<_, _>>());
        let has_keys_below = |name: &str| {
            let start = format!("{name}/");
            let next = values.range::<&str, _>(start.as_str()..).next();
            next.is_some_and(|(next, _)| next.starts_with(&start))
        };
        // A name sorts before those below it.
        for (name, value) in &values {
            let path: Vec<&str> = name.split_terminator('/').collect();
            let document = Self::of(value).map_err(|error| error.within(&path))?;
            if !has_keys_below(name) || document.members().is_some() {
                root.get_or_insert_with(Self::empty).insert(&path, document);
            }
        }
        Ok(root)
    }

    /// The document of defaults, in which a member such as `db/host` stands for nested objects.
    pub(crate) fn of_defaults(defaults: &impl Serialize) -> Result<Self, DecodeError> {
        let unfit = |_error| DecodeError::new("the defaults cannot be serialised as JSON");
        match Self::parse(&serde_json::value::to_raw_value(defaults).map_err(unfit)?, MAX_DEPTH)? {
            Self::Null => Ok(Self::empty()),
            Self::Object(members) => Ok(Self::expand(members)),
            other => Ok(other),
        }
    }

    pub(crate) const fn empty() -> Self {
        Self::Object(BTreeMap::new())
    }

    /// Merges objects at all levels, also those in text. Anything else is replaced.
    pub(crate) fn merge(&mut self, upper: Self) {
        // With nothing to merge, text stays as it is, since the type may want a string.
        if upper.members().is_none() || self.members().is_none_or(BTreeMap::is_empty) {
            *self = upper;
            return;
        }
        let mut members = std::mem::replace(self, Self::Null).into_members();
        for (name, member) in upper.into_members() {
            members.entry(name).or_insert(Self::Null).merge(member);
        }
        *self = Self::Object(members);
    }

    /// Whether two documents differ at most in which numbers and booleans have a key of their own.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Object(own), Self::Object(others)) => {
                own.keys().eq(others.keys())
                    && own.values().zip(others.values()).all(|(a, b)| a.is_like(b))
            }
            (Self::Literal(json), Self::Number(digits))
            | (Self::Number(digits), Self::Literal(json)) => json == digits,
            (Self::Literal(json), Self::Bool(value)) | (Self::Bool(value), Self::Literal(json)) => {
                json.parse() == Ok(*value)
            }
            _ => self == other,
        }
    }

    /// Those of an object, also of one in text.
    fn members(&self) -> Option<&BTreeMap<String, Self>> {
        match self {
            Self::Object(members) => Some(members),
            Self::Text(text) => text.parsed()?.members(),
            _ => None,
        }
    }

    fn into_members(self) -> BTreeMap<String, Self> {
        match self {
            Self::Object(members) => members,
            other => other.members().cloned().unwrap_or_default(),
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
}

impl Text {
    /// What the text means as JSON, unless that is a string or `null`.
    fn parsed(&self) -> Option<&Document> {
        let parse = || match self.text.trim_start_matches('\u{feff}').trim() {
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
            Self::Number(json) | Self::Literal(json) => serde_json::from_str::<&RawValue>(json)
                .map_err(serde::ser::Error::custom)?
                .serialize(serializer),
            Self::String(text) | Self::Text(Text { text, .. }) => text.serialize(serializer),
            Self::List(items) => items.serialize(serializer),
            Self::Object(members) => members.serialize(serializer),
            Self::Bytes(bytes) => serializer.serialize_bytes(bytes),
        }
    }
}
