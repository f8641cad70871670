//! References such as `${HOST}` in a `.env` file. Only its own variables count, never those of the machine.

use std::collections::HashMap;
use std::iter;

use super::{Variable, all_variables, unquote, with_line_feeds};
use crate::diagnostic::Diagnostic;

const UNKNOWN: &str = "it refers to a variable that no earlier line sets, and those of the machine are never used; set it, \
                       add a default as in ${NAME:-DEFAULT}, or use single quotes";
const UNSUPPORTED: &str =
    "only ${NAME} and ${NAME:-DEFAULT} are replaced; use single quotes if this is no reference";

/// What a manifest says about references.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum References {
    /// References stay as they are written, and cause a notice.
    #[default]
    Unstated,
    Kept,
    Expanded,
}

/// A part of a value as it is written.
pub(super) enum Piece<'a> {
    Text(&'a str),
    /// The name in `$NAME`.
    Bare(&'a str),
    /// What is between `${` and `}`.
    Braced(&'a str),
}

/// Within single quotes, there are no references. `$$` is a piece of its own.
pub(super) fn pieces<'a>(variable: &Variable<'a>) -> impl Iterator<Item = Piece<'a>> + use<'a> {
    let quote = variable.quote;
    let mut rest = if quote.is_some() { variable.written } else { variable.written.trim() };
    iter::from_fn(move || {
        let text = |length: usize| (Piece::Text(&rest[..length]), length);
        let (piece, length) = match rest.as_bytes() {
            [] => return None,
            _ if quote == Some('\'') => text(rest.len()),
            [b'\\', b'\\' | b'$', ..] if quote.is_some() => text(2),
            [b'\\', b'"', ..] | [b'$', b'$', ..] => text(2),
            [b'$', b'{', ..] => rest
                .find('}')
                .map_or_else(|| text(rest.len()), |end| (Piece::Braced(&rest[2..end]), end + 1)),
            [b'$', b'_' | b'a'..=b'z' | b'A'..=b'Z', ..] => {
                let name = rest[1..].split(|c| !is_in_name(c)).next().unwrap_or_default();
                (Piece::Bare(name), name.len() + 1)
            }
            [_, others @ ..] => {
                text(1 + others.iter().take_while(|byte| !matches!(byte, b'$' | b'\\')).count())
            }
        };
        rest = &rest[length..];
        Some(piece)
    })
}

const fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Rewrites a file without its references, which may add `max_expansion` bytes. Each variable keeps its line.
///
/// `$NAME` stays unless an earlier line sets that variable, since passwords have dollar signs.
pub fn expand_references(text: &str, max_expansion: usize) -> Result<String, Diagnostic> {
    let text = with_line_feeds(text);
    let mut known = Known { values: HashMap::new(), left: max_expansion };
    let (mut result, mut copied) = (String::new(), 0);
    for (line, range, variable) in all_variables(&text) {
        let value = known.expand(&variable).map_err(|it| Diagnostic::new(it).at_line(line))?;
        if value != variable.value {
            let escaped = value.replace('\\', r"\\").replace('"', "\\\"");
            let escaped = escaped.replace('\n', r"\n").replace('\r', r"\r");
            result.extend([&text[copied..range.start], variable.name, "=\"", &escaped, "\""]);
            result.extend(text[range.clone()].matches('\n'));
            copied = range.end;
        }
        known.values.insert(variable.name, value);
    }
    Ok(result + &text[copied..])
}

/// The name of each variable that refers to another, with the name of that one.
pub fn referrers(text: &str) -> Vec<(String, String)> {
    let text = with_line_feeds(text);
    let all = all_variables(&text).flat_map(|(_, _, variable)| {
        let name = variable.name;
        pieces(&variable).filter_map(move |piece| match piece {
            Piece::Text(_) => None,
            Piece::Bare(other) | Piece::Braced(other) => {
                Some((name.to_owned(), other.split(":-").next()?.to_owned()))
            }
        })
    });
    all.collect()
}

struct Known<'a> {
    values: HashMap<&'a str, String>,
    /// The bytes that references may still add.
    left: usize,
}

impl Known<'_> {
    fn expand(&mut self, variable: &Variable<'_>) -> Result<String, &'static str> {
        let unescaped = |text: &str| {
            let unquoted =
                variable.quote.and_then(|it| Some(unquote(&format!("{text}{it}"), it)?.0));
            unquoted.unwrap_or_else(|| text.to_owned())
        };
        let mut value = String::new();
        for piece in pieces(variable) {
            let replacement = match piece {
                Piece::Text(text) => {
                    value += &unescaped(text);
                    continue;
                }
                Piece::Bare(name) => {
                    self.values.get(name).cloned().unwrap_or_else(|| format!("${name}"))
                }
                Piece::Braced(reference) => self.resolve(reference, unescaped)?,
            };
            let left = self.left.checked_sub(replacement.len());
            self.left = left.ok_or("the references expand to much more than the file")?;
            value += &replacement;
        }
        Ok(value)
    }

    /// As in Docker Compose and shells, the default also replaces an empty value.
    fn resolve(
        &self,
        reference: &str,
        unescaped: impl Fn(&str) -> String,
    ) -> Result<String, &'static str> {
        let (name, default) = reference.split_once(":-").unzip();
        let name = name.unwrap_or(reference);
        let value = self.values.get(name);
        if reference.contains('$') || value.is_none() && !name.chars().all(is_in_name) {
            return Err(UNSUPPORTED);
        }
        let value = value.filter(|value| default.is_none() || !value.is_empty());
        value.cloned().or_else(|| default.map(unescaped)).ok_or(UNKNOWN)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values(text: &str) -> Vec<(u64, String)> {
        all_variables(text).map(|(line, _, variable)| (line, variable.value)).collect()
    }

    #[test]
    fn references_to_earlier_variables_are_replaced_and_passwords_stay() {
        for (written, value) in [
            ("${A}/$A # ${X}", "a\"\\n/a\"\\n"),
            ("\"\\t${B}\n\\${B}\"", "\t<a\"\\n>\n${B}"),
            ("${EMPTY:-1}${PATH:-2}${EMPTY}", "12"),
            ("'${A}'", "${A}"),
            ("pa$word$$A${", "pa$word$$A${"),
        ] {
            let text = format!("A='a\"\\n'\r\nEMPTY=\nexport B=<${{A}}>\nC={written}\nZ=1");
            let last = text.lines().count() as u64;
            let expanded = values(&expand_references(&text, 100).unwrap());
            assert_eq!(expanded[3..], [(4, value.to_owned()), (last, "1".to_owned())]);
        }
    }

    #[test]
    fn other_references_are_refused() {
        for (written, cause) in [
            ("${PATH}", UNKNOWN),
            ("${LATER}", UNKNOWN),
            ("${A:?unset}", UNSUPPORTED),
            ("${X:-${A}}", UNSUPPORTED),
            ("$A$A$A", "the references expand to much more than the file"),
        ] {
            let error = expand_references(&format!("A=12345\nB={written}\nLATER=1"), 10);
            assert_eq!(error, Err(Diagnostic::new(cause).at_line(2)));
        }
    }

    proptest! {
        #[test]
        fn a_file_without_references_keeps_its_values(
            text in r#"(B=["']?(x|é|\\|\\n|\$|\$\$|\{|\n| |#|'|"){0,6}["']?\n){1,3}"#,
        ) {
            prop_assert_eq!(expand_references(&text, 100), Ok(text));
        }
    }
}
