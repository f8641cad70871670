//! Finds a text in a value, by field or by line, and hides the same secrets as a difference.

use kvs_client::Value;
use serde::Serialize;

use super::fields::{Node, item_path, member_path};
use super::{HIDDEN, Reveal, excerpts, hides, syntax, to_json};

#[derive(Debug)]
pub struct Needle {
    text: String,
    ignores_case: bool,
}

#[derive(Debug, Serialize)]
pub struct Match {
    /// A field as jq writes it, or a line.
    pub place: String,
    pub excerpt: String,
}

impl Needle {
    pub fn new(text: &str, ignores_case: bool) -> Self {
        Self {
            text: if ignores_case { text.to_lowercase() } else { text.to_owned() },
            ignores_case,
        }
    }

    pub fn matches(&self, key: &str, value: &Value, reveal: Reveal) -> Vec<Match> {
        let (text, reveal, mut found) =
            (String::from_utf8_lossy(value.as_bytes()), reveal.within(key), Vec::new());
        // Escapes can spell the text differently.
        if self.find(&text).is_none() && !text.contains('\\') {
            return found;
        }
        let json = to_json(value, syntax(value), reveal);
        let document = json.as_deref().map(Node::parse);
        if let Some(document) = &document {
            self.in_fields("", document, reveal, &mut found);
        }
        // It may be in a comment, or span a name and its value.
        if found.is_empty() {
            let is_hidden = hides(&text, reveal)
                || document.is_some_and(|it| it.show(reveal) != it.show(Reveal::All));
            for (line, number) in
                text.lines().zip(1_usize..).filter(|(line, _)| self.find(line).is_some())
            {
                found.push(
                    self.at(format!("line {number}"), if is_hidden { HIDDEN } else { line.trim() }),
                );
            }
        }
        found
    }

    fn in_fields(&self, path: &str, node: &Node<'_>, reveal: Reveal, found: &mut Vec<Match>) {
        match node {
            Node::Object(members) => {
                let reveal = node.reveal(reveal);
                for (name, member) in members {
                    let (path, reveal, before) =
                        (member_path(path, name), reveal.within(name), found.len());
                    self.in_fields(&path, member, reveal, found);
                    if found.len() == before && self.find(name).is_some() {
                        found.push(self.at(path, &member.show(reveal)));
                    }
                }
            }
            Node::Array(items) => {
                let reveal = node.reveal(reveal);
                for (index, item) in items.iter().enumerate() {
                    self.in_fields(&item_path(path, index), item, reveal, found);
                }
            }
            Node::Leaf(json) => {
                if self
                    .find(serde_json::from_str::<String>(json).as_deref().unwrap_or(json))
                    .is_some()
                {
                    found.push(self.at(
                        if path.is_empty() { "." } else { path }.to_owned(),
                        &node.show(reveal),
                    ));
                }
            }
        }
    }

    fn at(&self, place: String, shown: &str) -> Match {
        Match { place, excerpt: excerpts::near(shown, self.find(shown).unwrap_or(0)) }
    }

    fn find(&self, text: &str) -> Option<usize> {
        if self.ignores_case { text.to_lowercase().find(&self.text) } else { text.find(&self.text) }
    }
}
