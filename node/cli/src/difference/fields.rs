//! Compares JSON by path.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use kvs_formats::import::{members, quoted};
use serde_json::value::RawValue;

use super::secrets::{is_secret_option, looks_secret};
use super::{Change, Comparison, HIDDEN, Reveal, excerpts};

/// What is nested deeper is compared as text. Each level is parsed again, so this also bounds the time.
const MAX_DEPTH: usize = 32;

/// JSON without its formatting. Numbers keep their digits: as floats, two long ids could be equal.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Node<'a> {
    Object(BTreeMap<String, Node<'a>>),
    Array(Vec<Node<'a>>),
    Leaf(Cow<'a, str>),
}

impl<'a> Node<'a> {
    pub(super) fn parse(json: &'a RawValue) -> Self {
        Self::at_depth(json.get(), 0)
    }

    fn at_depth(json: &'a str, depth: usize) -> Self {
        let child = |json: &'a RawValue| Self::at_depth(json.get(), depth + 1);
        let parsed = match json.bytes().next() {
            Some(b'{') if depth < MAX_DEPTH => members(json).map(|members| {
                Self::Object(members.into_iter().map(|(name, json)| (name, child(json))).collect())
            }),
            Some(b'[') if depth < MAX_DEPTH => serde_json::from_str::<Vec<&RawValue>>(json)
                .ok()
                .map(|items| Self::Array(items.into_iter().map(child).collect())),
            Some(b'"') if json.contains('\\') => serde_json::from_str::<String>(json)
                .ok()
                .map(|text| Self::Leaf(quoted(&text).into())),
            _ => None,
        };
        parsed.unwrap_or_else(|| Self::Leaf(kvs_types::json::compact(json)))
    }

    /// Compact JSON, without what must not be revealed.
    pub(super) fn show(&self, reveal: Reveal) -> String {
        self.show_with(reveal, HIDDEN)
    }

    pub(super) fn show_with(&self, reveal: Reveal, mask: &str) -> String {
        match self {
            _ if reveal == Reveal::Nothing => mask.to_owned(),
            Self::Object(members) => {
                let reveal = self.reveal(reveal);
                let member = |(name, node): (&String, &Self)| {
                    format!("{}:{}", quoted(name), node.show_with(reveal.within(name), mask))
                };
                format!("{{{}}}", members.iter().map(member).collect::<Vec<_>>().join(","))
            }
            Self::Array(items) => {
                let reveal = self.reveal(reveal);
                let items: Vec<_> = items.iter().map(|item| item.show_with(reveal, mask)).collect();
                format!("[{}]", items.join(","))
            }
            Self::Leaf(_) if self.reveal(reveal) == Reveal::Nothing => mask.to_owned(),
            Self::Leaf(json) => json.to_string(),
        }
    }

    /// What may be revealed of this node. In `{"name": "DB_PASSWORD", "value": …}`, the name of the secret is a value.
    pub(super) fn reveal(&self, reveal: Reveal) -> Reveal {
        match self {
            Self::Object(members) if matches!(members.get("kind"), Some(Self::Leaf(kind)) if kind == r#""Secret""#) => {
                reveal.within("Secret")
            }
            Self::Object(members) if members.contains_key("value") => match members.get("name") {
                Some(Self::Leaf(name)) => reveal.within(name),
                _ => reveal,
            },
            Self::Array(items)
                if reveal == Reveal::ExceptSecrets && items.iter().any(Self::is_secret_option) =>
            {
                Reveal::Nothing
            }
            Self::Leaf(json) => reveal.in_line(json),
            _ => reveal,
        }
    }

    pub(super) fn has_secret(&self) -> bool {
        self.reveal(Reveal::ExceptSecrets) == Reveal::Nothing
            || match self {
                Self::Object(members) => {
                    members.iter().any(|(name, node)| looks_secret(name) || node.has_secret())
                }
                Self::Array(items) => items.iter().any(Self::has_secret),
                Self::Leaf(_) => false,
            }
    }

    fn is_secret_option(&self) -> bool {
        matches!(self, Self::Leaf(json) if json.strip_prefix('"').is_some_and(is_secret_option))
    }
}

impl Comparison {
    pub(super) fn nodes(
        &mut self,
        path: &str,
        old: Option<&Node<'_>>,
        new: Option<&Node<'_>>,
        reveal: Reveal,
    ) {
        match (old, new) {
            _ if old == new => {}
            (Some(before @ Node::Object(old)), Some(after @ Node::Object(new))) => {
                let reveal = after.reveal(before.reveal(reveal));
                for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                    let (old, new) = (old.get(name), new.get(name));
                    if old != new {
                        self.nodes(&member_path(path, name), old, new, reveal.within(name));
                    }
                }
            }
            (Some(before @ Node::Array(old)), Some(after @ Node::Array(new))) => {
                let reveal = after.reveal(before.reveal(reveal));
                for [old, new] in self.unequal_pairs(old, new) {
                    let index = new.or(old).map_or(0, |(at, _)| at);
                    let path = item_path(path, index);
                    self.nodes(&path, old.map(|(_, node)| node), new.map(|(_, node)| node), reveal);
                }
            }
            _ => self.add(|extent| {
                let sides = [old.map(|node| node.show(reveal)), new.map(|node| node.show(reveal))];
                let [old, new] = excerpts::of_sides(sides, false, extent);
                Change::Field { path: path.to_owned(), old, new }
            }),
        }
    }
}

pub(super) fn item_path(path: &str, index: usize) -> String {
    format!("{}[{index}]", if path.is_empty() { "." } else { path })
}

pub(super) fn member_path(path: &str, name: &str) -> String {
    let is_plain =
        !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-".contains(c));
    let name = if is_plain { excerpts::start(name) } else { excerpts::start(&quoted(name)) };
    format!("{path}.{name}")
}
