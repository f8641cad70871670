//! What a file of [SOPS](https://getsops.io) shows without its key.

mod scalars;

use kvs_system::text::escaped;
use serde_json::{Map, Value};

pub use self::scalars::{restore_strings, rounded_numbers};
use super::{Syntax, members};

/// The beginning of each encrypted value.
pub const ENCRYPTED: &str = "ENC[AES256_GCM,";
/// The marks around a value of several lines in an INI file.
const LONG_QUOTE: &str = r#"""""#;

/// Each of the formats has a section `sops` with an encrypted `mac`.
pub fn is_encrypted(text: &str) -> bool {
    let mut names = text.match_indices(ENCRYPTED).filter_map(|(at, _)| text.get(..at));
    names.any(|before| {
        before.trim_end_matches([' ', '\r', '\n', '"', '\'', ':', '=']).ends_with("mac")
    }) && text.contains("sops")
}

/// Whether a text is a file of SOPS, or one of its values, as Kustomize makes them of the lines of a `.env` file.
pub fn is_ciphertext(text: &str) -> bool {
    text.trim_start_matches('"').starts_with(ENCRYPTED) || is_encrypted(text)
}

/// A name for an encrypted file by which SOPS finds its format. It knows only the last extension, so a name such as
/// `production.env.enc` needs another.
pub fn name_with_format(name: &str, text: &str) -> String {
    let has_line = |start| text.lines().any(|line| line.starts_with(start));
    let extension = match members(text.trim()) {
        _ if matches!(
            name.rsplit_once('.'),
            Some((_, "yaml" | "yml" | "json" | "env" | "ini"))
        ) =>
        {
            ""
        }
        Some(all) if all.iter().all(|(name, _)| name == "data" || name == "sops") => "",
        Some(_) => ".json",
        None if has_line("sops_mac=") => ".env",
        None if has_line("[sops]") => ".ini",
        None => ".yaml",
    };
    format!("{name}{extension}")
}

/// The place of a plain value that the file's own rule would have encrypted, such as `line 3`. In doubt there is none.
///
/// As in SOPS, the extension selects the format, and a file of any other format is wrapped in JSON.
pub fn plain_value(name: &str, text: &str) -> Option<String> {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("env") => in_lines(variables(text)),
        Some("ini") => in_lines(ini_entries(text)),
        Some("yaml" | "yml") => {
            let json = Syntax::convert_documents(text, text.len()).ok()?;
            in_documents(serde_json::from_str(json.get()).ok()?)
        }
        _ => in_documents(vec![serde_json::from_str(text).ok()?]),
    }
}

/// SOPS leaves empty values as they are.
fn is_plain(value: &str) -> bool {
    !value.is_empty() && !value.contains(ENCRYPTED)
}

fn in_documents(mut documents: Vec<Map<String, Value>>) -> Option<String> {
    let metadata: Vec<_> = documents.iter_mut().filter_map(|it| it.remove("sops")).collect();
    let metadata = metadata.first()?;
    let rule = Rule::of(|setting| metadata.get(setting)?.as_str())?;
    documents.iter().flatten().find_map(|(name, value)| in_field(&[name], value, &rule))
}

fn in_field(path: &[&str], value: &Value, rule: &Rule<'_>) -> Option<String> {
    match value {
        Value::Object(members) => members
            .iter()
            .find_map(|(name, value)| in_field(&[path, &[name.as_str()]].concat(), value, rule)),
        Value::Array(items) => items.iter().find_map(|item| in_field(path, item, rule)),
        Value::Null => None,
        Value::String(text) if !is_plain(text) => None,
        _ => rule.encrypts(path).then(|| format!("field {}", escaped(&path.join(".")))),
    }
}

struct Line<'a> {
    number: usize,
    /// The section, if there is one, and the name.
    path: Vec<&'a str>,
    value: &'a str,
}

/// The result has no name, since what precedes `=` can be a part of a password.
fn in_lines<'a>(lines: impl Iterator<Item = Line<'a>>) -> Option<String> {
    let (metadata, lines): (Vec<_>, Vec<_>) =
        lines.partition(|line| matches!(line.path[..], ["sops", _]));
    let rule = Rule::of(|setting| {
        metadata.iter().find(|line| line.path == ["sops", setting]).map(|line| line.value)
    })?;
    let line = lines.iter().find(|line| is_plain(line.value) && rule.encrypts(&line.path))?;
    Some(format!("line {}", line.number))
}

/// To SOPS, quotation marks in a `.env` file have no meaning.
fn variables(text: &str) -> impl Iterator<Item = Line<'_>> {
    text.lines().zip(1..).filter(|(line, _)| !line.starts_with('#')).map(|(line, number)| {
        let (name, value) = line.split_once('=').unwrap_or(("", line.trim()));
        let path = name.strip_prefix("sops_").map_or_else(|| vec![name], |it| vec!["sops", it]);
        Line { number, path, value }
    })
}

/// Leaves out the entries whose names are quoted.
fn ini_entries(text: &str) -> impl Iterator<Item = Line<'_>> {
    let (mut section, mut is_in_value) = ("DEFAULT", false);
    text.lines().map(str::trim).zip(1..).filter_map(move |(line, number)| {
        if is_in_value || line.starts_with(['#', ';']) {
            is_in_value &= !line.contains(LONG_QUOTE);
            return None;
        }
        if let Some(heading) = line.strip_prefix('[') {
            section = heading.rsplit_once(']')?.0;
            return None;
        }
        is_in_value = line.rsplit_once(LONG_QUOTE).is_some_and(|(before, _)| {
            before.trim_end().ends_with('=') && line.matches(LONG_QUOTE).count() % 2 == 1
        });
        let (name, value) = line.split_once(['=', ':']).unwrap_or(("", line));
        let value = match value.trim().strip_prefix('`') {
            Some(quoted) => quoted.split('`').next()?,
            None => value.split(['#', ';']).next()?.trim().trim_matches(['"', '\'']),
        };
        let path = vec![section, name.trim()];
        (!line.starts_with(['`', '"'])).then_some(Line { number, path, value })
    })
}

/// Which fields are encrypted. A field matches if its name, or a name above it, has one of the words.
struct Rule<'a> {
    words: Vec<&'a str>,
    at_start: bool,
    at_end: bool,
    encrypts_matches: bool,
}

impl<'a> Rule<'a> {
    /// Returns `None` for a rule that is not understood here.
    fn of(metadata: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        for (kind, encrypts_matches) in [("encrypted", true), ("unencrypted", false)] {
            let setting = |name| metadata(&format!("{kind}_{name}")).filter(|it| !it.is_empty());
            if setting("comment_regex").is_some() {
                return None;
            }
            if let Some(regex) = setting("regex") {
                return Self::of_regex(regex, encrypts_matches);
            }
            if let Some(suffix) = setting("suffix") {
                return Some(Self::of_suffix(suffix, encrypts_matches));
            }
        }
        Some(Self::of_suffix("_unencrypted", false))
    }

    fn of_suffix(suffix: &'a str, encrypts_matches: bool) -> Self {
        Self { words: vec![suffix], at_start: false, at_end: true, encrypts_matches }
    }

    /// Understands a word or a group of words, such as `^(data|stringData)$`.
    fn of_regex(regex: &'a str, encrypts_matches: bool) -> Option<Self> {
        let (at_start, at_end) = (regex.starts_with('^'), regex.ends_with('$'));
        let inner = regex.trim_start_matches('^').trim_end_matches('$');
        let group = inner.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        let words = group.map_or_else(|| vec![inner], |group| group.split('|').collect());
        let is_literal = words.concat().chars().all(|c| c.is_alphanumeric() || "_-".contains(c));
        is_literal.then_some(Self { words, at_start, at_end, encrypts_matches })
    }

    fn encrypts(&self, path: &[&str]) -> bool {
        let has = |name: &str, word: &str| match (self.at_start, self.at_end) {
            (true, true) => name == word,
            (true, false) => name.starts_with(word),
            (false, true) => name.ends_with(word),
            (false, false) => name.contains(word),
        };
        let matches = path.iter().any(|name| self.words.iter().any(|word| has(name, word)));
        matches == self.encrypts_matches
    }
}
