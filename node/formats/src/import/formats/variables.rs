//! Files of variables: `.env` and `.properties`.
//!
//! No library reads them here: those for `.env` replace `$NAME` by a variable of this machine, and java-properties refuses
//! characters beyond U+FFFF.

mod dialects;
mod references;

use std::ops::Range;

use kvs_system::text::TextReader;

pub(super) use self::dialects::{env_differences, properties_differences};
pub use self::references::{References, expand_references, referrers};
use super::super::records::MAX_LENGTH;
use super::lines::{Lines, too_long};
use super::{Content, Entry, Interrupted, Item, Items};
use crate::diagnostic::Diagnostic;

/// The white space of `.properties`.
const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// Reads `.env` as Docker Compose and python-dotenv do, but without replacing variables.
pub(super) fn env(text: TextReader<'_>) -> Items<'_> {
    let mut variables =
        Variables { lines: Lines::new(text), ahead: String::new(), parsed: 0, line: 1 };
    Box::new(std::iter::from_fn(move || variables.next().transpose()))
}

struct Variables<'a> {
    lines: Lines<'a>,
    /// The lines that were read for the next variable, each with a line feed: a value in quotes can have several.
    ahead: String,
    /// The length of those before the next variable.
    parsed: usize,
    /// The number of the next line, counted from 1.
    line: u64,
}

impl Variables<'_> {
    fn next(&mut self) -> Result<Option<Item>, Interrupted> {
        while self.parsed < self.ahead.len() || self.read_ahead(1)? {
            let entry = |it: Variable<'_>| Entry::new(self.line, it.name, Content::text(it.value));
            let assignment = assignment(&self.ahead[self.parsed..])
                .map(|(variable, length)| (variable.map(entry), length));
            // The closing mark may be in a later line. Twice as much is read each time, so that long values take no longer
            // than others.
            let length = self.ahead.len() - self.parsed;
            if let Err(Problem { is_unclosed: true, .. }) = &assignment
                && self.read_ahead(length)?
            {
                continue;
            }
            let rest = &self.ahead[self.parsed..];
            let (found, length) = match assignment {
                Ok((entry, length)) => (entry.map(Item::Entry), length),
                Err(problem) => {
                    let reason = problem.reason.at_line(self.line);
                    (Some(Item::Invalid(reason)), rest.find('\n').map_or(rest.len(), |at| at + 1))
                }
            };
            self.line += rest[..length].matches('\n').count() as u64;
            self.parsed += length;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Reads lines with so many bytes. Returns `false` at the end of the file, and if a variable would be too long.
    fn read_ahead(&mut self, length: usize) -> Result<bool, Interrupted> {
        self.ahead.drain(..std::mem::take(&mut self.parsed));
        let before = self.ahead.len();
        while self.ahead.len() < (before + length).min(MAX_LENGTH)
            && let Some(line) = self.lines.next()?
        {
            self.ahead.extend([&line, "\n"]);
        }
        Ok(self.ahead.len() > before)
    }
}

struct Variable<'a> {
    name: &'a str,
    value: String,
    /// What is between the quotation marks, or else between `=` and a comment.
    written: &'a str,
    quote: Option<char>,
}

/// The variables before the first error, each with its first line and the bytes of its lines.
fn all_variables(text: &str) -> impl Iterator<Item = (u64, Range<usize>, Variable<'_>)> {
    let (mut line, mut start) = (1, 0);
    let assignments = std::iter::from_fn(move || {
        let rest = Some(&text[start..]).filter(|rest| !rest.is_empty())?;
        let (variable, length) = assignment(rest).ok()?;
        let found = variable.map(|variable| (line, start..start + length, variable));
        line += rest[..length].matches('\n').count() as u64;
        start += length;
        Some(found)
    });
    assignments.flatten()
}

/// Converts the line breaks that [`Lines`] knows.
fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

struct Problem {
    reason: Diagnostic,
    /// Whether a later line may close a value in quotes.
    is_unclosed: bool,
}

impl From<Diagnostic> for Problem {
    fn from(reason: Diagnostic) -> Self {
        Self { reason, is_unclosed: false }
    }
}

/// Parses a line, or several if a value in quotes has line breaks. Returns the variable, if there is one, and the length of
/// the lines.
fn assignment(text: &str) -> Result<(Option<Variable<'_>>, usize), Problem> {
    let (line, after) = text.split_once('\n').unwrap_or((text, ""));
    let length = text.len() - after.len();
    let line = line.trim();
    if line.is_empty() || line.starts_with('#') {
        return Ok((None, length));
    }
    let exported = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
    let line = exported.unwrap_or(line).trim_start();
    let name = line.split_once('=').map(|(name, _)| name.trim());
    // Without its text: after a forgotten quotation mark, it can be a part of a secret.
    let name = name.ok_or_else(|| Diagnostic::new("there is no `=` and so no value"))?;
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '/' | '[' | ']');
    if name.is_empty() || !name.chars().all(is_part) {
        return Err(Diagnostic::new("what is before `=` is not the name of a variable").into());
    }
    let value = text.split_once('=').map_or("", |(_, value)| value);
    let trimmed = value.trim_start_matches([' ', '\t']);
    let Some(quote) = trimmed.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
        let written = without_comment(value.split('\n').next().unwrap_or_default());
        let value = written.trim().to_owned();
        return Ok((Some(Variable { name, value, written, quote: None }), length));
    };
    let unclosed = || Problem {
        reason: Diagnostic::new(format!("its value has no closing {quote}")).of_key(name),
        is_unclosed: true,
    };
    let (value, rest) = unquote(&trimmed[1..], quote).ok_or_else(unclosed)?;
    let (trailing, after) = rest.split_once('\n').unwrap_or((rest, ""));
    let trailing = trailing.trim();
    if !trailing.is_empty() && !trailing.starts_with('#') {
        return Err(Diagnostic::new(format!("there is text after the closing {quote}"))
            .of_key(name)
            .into());
    }
    let written = &trimmed[1..trimmed.len() - rest.len() - 1];
    Ok((Some(Variable { name, value, written, quote: Some(quote) }), text.len() - after.len()))
}

/// A comment begins with `#` after a space: `#fff` and `pass#word` are values.
fn without_comment(value: &str) -> &str {
    let comment = value.match_indices('#').find(|(at, _)| value[..*at].ends_with([' ', '\t']));
    &value[..comment.map_or(value.len(), |(at, _)| at)]
}

/// The value before the closing quotation mark, and the rest after it. Only double quotes have escapes besides that of the
/// mark itself.
fn unquote(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut value, mut characters) = (String::new(), text.char_indices());
    while let Some((at, c)) = characters.next() {
        // This is how shells, and so `kvs env`, write the mark within single quotes.
        if quote == '\'' && text[at..].starts_with(r"'\''") {
            value.push(quote);
            characters.nth(2);
            continue;
        }
        if c == quote {
            return Some((value, &text[at + 1..]));
        }
        if c != '\\' {
            value.push(c);
            continue;
        }
        match (characters.next()?.1, quote) {
            ('n', '"') => value.push('\n'),
            ('r', '"') => value.push('\r'),
            ('t', '"') => value.push('\t'),
            ('a', '"') => value.push('\u{7}'),
            ('b', '"') => value.push('\u{8}'),
            ('v', '"') => value.push('\u{b}'),
            ('f', '"') => value.push('\u{c}'),
            (c @ ('\\' | '$'), '"') => value.push(c),
            (c, _) if c == quote => value.push(c),
            (c, _) => value.extend(['\\', c]),
        }
    }
    None
}

/// Reads `.properties` by the rules of `java.util.Properties.load`.
pub(super) fn properties(text: TextReader<'_>) -> Items<'_> {
    let mut lines = Lines::new(text);
    Box::new(std::iter::from_fn(move || next_property(&mut lines).transpose()))
}

fn next_property(lines: &mut Lines<'_>) -> Result<Option<Item>, Interrupted> {
    let (mut line, mut logical) = (0, String::new());
    while let Some(next) = lines.next()? {
        let next = next.trim_start_matches(BLANKS);
        if logical.is_empty() {
            if next.is_empty() || next.starts_with(['#', '!']) {
                continue;
            }
            line = lines.number();
        }
        if !continues(next) {
            logical.push_str(next);
            break;
        }
        logical.push_str(&next[..next.len() - 1]);
        if logical.len() > MAX_LENGTH {
            return Err(Interrupted { line, error: too_long(line) });
        }
    }
    if logical.is_empty() {
        return Ok(None);
    }
    Ok(Some(match property(&logical) {
        Ok((name, value)) => Item::Entry(Entry::new(line, name, Content::text(value))),
        Err(reason) => Item::Invalid(reason.at_line(line)),
    }))
}

/// Whether a line ends with a backslash that is not escaped itself.
fn continues(line: &str) -> bool {
    (line.len() - line.trim_end_matches('\\').len()) % 2 == 1
}

fn property(line: &str) -> Result<(String, String), Diagnostic> {
    let mut is_escaped = false;
    let ends_name = |c: char| {
        let ends = !is_escaped && (BLANKS.contains(&c) || matches!(c, '=' | ':'));
        is_escaped = c == '\\' && !is_escaped;
        ends
    };
    let (name, rest) = line.split_at(line.find(ends_name).unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS);
    Ok((unescape(name)?, unescape(value)?))
}

fn is_hex(digits: &str) -> bool {
    digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn unescape(text: &str) -> Result<String, Diagnostic> {
    // UTF-16, since a character beyond U+FFFF has two escapes.
    let mut units = Vec::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let c = match (c, if c == '\\' { rest.next() } else { None }) {
            (_, Some('n')) => '\n',
            (_, Some('t')) => '\t',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\u{c}',
            (_, Some('u')) => {
                let digits: String = rest.by_ref().take(4).collect();
                let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| is_hex(&digits));
                let malformed =
                    || Diagnostic::new("\\u is not followed by four digits").with_value(&digits);
                units.push(unit.ok_or_else(malformed)?);
                continue;
            }
            (_, Some(other)) => other,
            (c, None) => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).map_err(|_error| "half of a character in \\u escapes".into())
}
