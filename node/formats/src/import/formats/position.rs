//! Finds the line of a field in a document, for messages.

use std::collections::{HashMap, HashSet};

use granit_parser::{Event, Parser};
use serde_json::value::RawValue;
use toml::de::{DeTable, DeValue};

use super::{Syntax, members, without_comments};

/// How far a path leads into a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// That of the last name that was found, counted from 1.
    pub line: usize,
    /// The number of names that were found.
    pub depth: usize,
    /// Whether the document has the field or a list above it, so that it replaces what an earlier layer has there.
    pub decides: bool,
}

/// A member of a map, or an item of a list.
struct Child<T> {
    node: T,
    line: usize,
    is_item: bool,
}

impl Syntax {
    /// The items of lists are named by their indexes.
    pub fn position(self, text: &str, path: &[String]) -> Option<Position> {
        let text = &*if self == Self::Json { without_comments(text) } else { text.into() };
        let line_at =
            |offset: usize| text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
        Some(match self {
            Self::Json => follow(text.trim(), path, |json, name| {
                let is_item = json.starts_with('[');
                let node = if is_item {
                    *serde_json::from_str::<Vec<&RawValue>>(json)
                        .ok()?
                        .get(name.parse::<usize>().ok()?)?
                } else {
                    members(json)?.into_iter().find(|(other, _)| other == name)?.1
                };
                Some(Child {
                    node: node.get(),
                    line: line_at(node.get().as_ptr().addr() - text.as_ptr().addr()),
                    is_item,
                })
            }),
            Self::Toml => follow(
                &DeValue::Table(DeTable::parse(text).ok()?.into_inner()),
                path,
                |value, name| {
                    let node = if value.is_array() {
                        value.get(name.parse::<usize>().ok()?)
                    } else {
                        value.get(name)
                    }?;
                    Some(Child {
                        node: node.get_ref(),
                        line: line_at(node.span().start),
                        is_item: value.is_array(),
                    })
                },
            ),
            Self::Yaml => {
                let outline = Outline::of(text);
                let root = outline.0.iter().position(|node| !node.children.is_empty()).unwrap_or(0);
                follow(root, path, |node, name| outline.child(node, name))
            }
        })
    }
}

fn follow<T>(
    mut node: T,
    path: &[String],
    child: impl Fn(T, &str) -> Option<Child<T>>,
) -> Position {
    let mut position = Position { line: 1, depth: 0, decides: false };
    for name in path {
        let Some(found) = child(node, name) else { return position };
        node = found.node;
        position = Position {
            line: found.line,
            depth: position.depth + 1,
            decides: position.decides || found.is_item,
        };
    }
    Position { decides: true, ..position }
}

/// The nodes of YAML, which refer to each other by their indexes.
struct Outline(Vec<Node>);

struct Node {
    line: usize,
    /// That of a scalar.
    text: String,
    is_list: bool,
    /// In a map, names and values alternate.
    children: Vec<usize>,
}

impl Outline {
    fn of(text: &str) -> Self {
        let (mut nodes, mut open, mut anchors) =
            (Vec::<Node>::new(), Vec::<usize>::new(), HashMap::new());
        for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
            let parent = open.last().copied();
            let mut add = |anchor, text, is_list| {
                anchors.insert(anchor, nodes.len());
                nodes.push(Node { line: span.start.line(), text, is_list, children: Vec::new() });
                Some(nodes.len() - 1)
            };
            let child = match event {
                Event::Scalar(text, _, anchor, _) => add(anchor, text.into_owned(), false),
                Event::SequenceStart(_, anchor, _) => {
                    add(anchor, String::new(), true).inspect(|at| open.push(*at))
                }
                Event::MappingStart(_, anchor, _) => {
                    add(anchor, String::new(), false).inspect(|at| open.push(*at))
                }
                Event::SequenceEnd | Event::MappingEnd => open.pop().and(None),
                Event::Alias(anchor) => anchors.get(&anchor).copied(),
                _ => None,
            };
            if let Some(parent) = parent.and_then(|at| nodes.get_mut(at)) {
                parent.children.extend(child);
            }
        }
        Self(nodes)
    }

    fn child(&self, parent: usize, name: &str) -> Option<Child<usize>> {
        if let Node { is_list: true, children, .. } = self.0.get(parent)? {
            let node = *children.get(name.parse::<usize>().ok()?)?;
            return Some(Child { node, line: self.0.get(node)?.line, is_item: true });
        }
        // The map itself comes first, and then those that `<<` merges into it.
        let (mut pending, mut visited) = (vec![parent], HashSet::new());
        while let Some(at) = pending.pop() {
            let Some(map) = self.0.get(at).filter(|_| visited.insert(at)) else { continue };
            if map.is_list {
                pending.extend(map.children.iter().rev());
                continue;
            }
            for &[key, node] in map.children.as_chunks().0 {
                match self.0.get(key)? {
                    key if key.text == name => {
                        return Some(Child { node, line: key.line, is_item: false });
                    }
                    key if key.text == "<<" => pending.push(node),
                    _ => {}
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn position(syntax: Syntax, text: &str, path: &str) -> Option<(usize, bool)> {
        let path: Vec<_> = path.split('/').map(str::to_owned).collect();
        syntax.position(text, &path).map(|found| (found.line, found.decides))
    }

    #[test]
    fn a_field_has_its_line_in_each_syntax() {
        for (syntax, text) in [
            (Syntax::Yaml, "# Shop\ndb:\n  port: 1\n  hosts:\n  - {name: a}\n"),
            (
                Syntax::Json,
                "{\r\n\t\"db\": {\r\n\"port\": 1,\r\n\"hosts\": [\r\n{\"name\": \"a\"}]}}",
            ),
            (Syntax::Toml, "# Shop\n[db]\nport = 1\nhosts = [\n{name = 'a'}]\n"),
        ] {
            let found = ["db/port", "db/hosts/0/name", "db/hosts/0/other", "db/other"]
                .map(|path| position(syntax, text, path));
            assert_eq!(
                found,
                [(3, true), (5, true), (5, true), (2, false)].map(Some),
                "{syntax:?}"
            );
        }
    }

    #[test]
    fn a_field_from_an_anchor_has_the_line_there() {
        let text = "base: &base\n  a: 1\n  b: 2\ndb:\n  <<: [*base]\n  b: 3\ncopy: *base\n";
        let lines =
            ["db/a", "db/b", "copy/b"].map(|path| position(Syntax::Yaml, text, path).unwrap().0);
        assert_eq!(lines, [2, 6, 3]);
    }

    proptest! {
        #[test]
        fn any_text_gives_one_of_its_lines(text in "(a|é|\"a\"|: |=|&a |\\*a|<<|- |[{}\\[\\], \n]){0,12}", path in "[a0](/[a0]){0,2}") {
            for syntax in [Syntax::Json, Syntax::Yaml, Syntax::Toml] {
                prop_assert!(position(syntax, &text, &path).is_none_or(|(line, _)| line <= text.split('\n').count() + 1));
            }
        }
    }
}
