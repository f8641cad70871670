//! Files that are stored as they are, each as one value, and the mistakes that no parser reports.

use std::collections::HashSet;

use kvs_system::text::{TextReader, escaped};
use serde_json::value::RawValue;

use super::{Content, Format, comments, document, yaml};
use crate::diagnostic::Diagnostic;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
const LFS_POINTER: &str = "version https://git-lfs.github.com/spec/";

/// The language of a document that has fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    Json,
    Yaml,
    Toml,
}

impl Syntax {
    /// The syntax that the extension of a file stands for.
    pub fn of_name(name: &str) -> Option<Self> {
        Self::of_format(Format::of_extension(name.rsplit_once('.')?.1)?)
    }

    pub const fn of_format(format: Format) -> Option<Self> {
        match format {
            Format::Json => Some(Self::Json),
            Format::Yaml => Some(Self::Yaml),
            Format::Toml => Some(Self::Toml),
            _ => None,
        }
    }

    /// Also accepts parameters, suffixes such as `+yaml`, and older names such as `text/x-yaml`.
    pub fn of_content_type(content_type: &str) -> Option<Self> {
        let essence = content_type.split(';').next()?.trim().to_ascii_lowercase();
        match essence.rsplit(['/', '+']).next()?.trim_start_matches("x-") {
            "json" => Some(Self::Json),
            "yaml" => Some(Self::Yaml),
            "toml" => Some(Self::Toml),
            _ => None,
        }
    }

    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Yaml => "application/yaml",
            Self::Toml => "application/toml",
        }
    }

    /// Converts one document. The aliases of YAML may add `max_expansion` bytes.
    pub fn convert(self, text: &str, max_expansion: usize) -> Result<Box<RawValue>, Diagnostic> {
        match self {
            Self::Json => document::json(text),
            Self::Yaml => document::yaml(text, Some(max_expansion)),
            Self::Toml => document::toml(text),
        }
    }

    /// Converts YAML with any number of documents to an array of them.
    pub fn convert_documents(
        text: &str,
        max_expansion: usize,
    ) -> Result<Box<RawValue>, Diagnostic> {
        let documents = yaml::read(text, yaml::Rules::Document, Some(max_expansion))?;
        let documents: Vec<_> = documents.iter().map(|(_, json)| json).collect();
        serde_json::value::to_raw_value(&documents).map_err(|error| Diagnostic::from(&error))
    }

    /// Unlike [`Self::convert`], this accepts YAML with tags and with any number of documents.
    fn check(self, text: &str, max_expansion: Option<usize>) -> Result<(), Diagnostic> {
        match self {
            Self::Json => document::json(text)
                .map(drop)
                .map_err(|error| comments::first_extension(text).unwrap_or(error)),
            Self::Yaml => yaml::read(text, yaml::Rules::Stored, max_expansion).map(drop),
            Self::Toml => document::toml(text).map(drop),
        }
    }
}

impl Content {
    /// The value of a file in a folder. It has the bytes of the file without a byte-order mark, except that JSON, YAML and
    /// TOML are converted to UTF-8. The aliases of YAML may add only `max_expansion` bytes.
    pub fn of_file(
        name: &str,
        bytes: &[u8],
        max_expansion: Option<usize>,
    ) -> Result<Self, Diagnostic> {
        let Some(syntax) = Syntax::of_name(name) else {
            let bytes = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes);
            let fault = checkout_fault(&String::from_utf8_lossy(bytes));
            return fault.map_or_else(|| Ok(Self::untyped(bytes)), Err);
        };
        if kvs_system::text::is_gzip(bytes) {
            return Err("it is compressed with gzip, but its name does not end with .gz".into());
        }
        let text = TextReader::new(bytes).and_then(TextReader::read_to_text)?;
        checkout_fault(&text).map_or(Ok(()), Err)?;
        syntax.check(&text, max_expansion)?;
        Ok(match (syntax, Self::untyped(text)) {
            (Syntax::Json, Self::Text(text)) => Self::SpacedJson(text),
            (_, Self::Text(text)) => Self::Document(syntax, text),
            (_, json) => json,
        })
    }
}

/// Finds what Git leaves in place of the content of a file. The text may be only the start of the file.
pub fn checkout_fault(text: &str) -> Option<Diagnostic> {
    if text.starts_with(LFS_POINTER) {
        return Some("it is a pointer of Git LFS, not the content; run `git lfs pull`".into());
    }
    let mut lines = text.lines().zip(1_u64..);
    let (_, first) = lines.find(|(line, _)| line.starts_with("<<<<<<< "))?;
    (lines.any(|(line, _)| line == "=======")
        && lines.any(|(line, _)| line.starts_with(">>>>>>> ")))
    .then(|| Diagnostic::new("a merge conflict begins here; resolve it").at_line(first))
}

/// Describes the first name that occurs twice in one object. That is valid JSON, but programs disagree about its meaning.
/// The text may be only the start of the file.
pub fn first_repeated_name(json: &str) -> Option<Diagnostic> {
    // Arrays have a set too, which stays empty.
    let mut open: Vec<HashSet<String>> = Vec::new();
    let (mut string, mut last, mut is_escaped, mut line) = (None, "", false, 1_u64);
    for (at, byte) in json.bytes().enumerate() {
        match (string, byte) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some(_), b'\\') => is_escaped = true,
            (Some(begin), b'"') => (string, last) = (None, json.get(begin..=at)?),
            (None, b'"') => string = Some(at),
            (None, b'\n') => line += 1,
            (None, b'{' | b'[') => open.push(HashSet::new()),
            (None, b'}' | b']') => drop(open.pop()),
            (None, b':') => {
                let name = serde_json::from_str(std::mem::take(&mut last)).ok()?;
                if let Some(name) = open.last_mut()?.replace(name) {
                    let cause = format!("the name {} occurs twice in its object", escaped(&name));
                    return Some(Diagnostic::new(cause).at_line(line));
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn valid_yaml_is_stored_although_json_cannot_express_it() {
        for text in ["a: 1\n---\nb: 2\n", "a: !Ref b\nc: !If [d]\n", "# nothing\n", ""] {
            let content = Content::of_file("a.YML", text.as_bytes(), None);
            assert_eq!(content, Ok(Content::Document(Syntax::Yaml, text.to_owned())));
        }
    }

    #[test]
    fn only_all_three_markers_are_a_conflict() {
        assert_eq!(checkout_fault("Title\n=======\n<<<<<<< a\n>>>>>>> b\n"), None);
        let conflict = checkout_fault("a\r\n<<<<<<< HEAD\r\nb\r\n=======\r\nc\r\n>>>>>>> main\r\n");
        assert!(conflict.unwrap().to_string().starts_with("line 2"));
    }

    #[test]
    fn a_name_is_repeated_only_within_one_object() {
        assert_eq!(first_repeated_name(r#"{"a":{"a":"a"},"b":[{"a":"\":"},{"a":1}]}"#), None);
        let repeated =
            first_repeated_name("{\"a\":{\"b\":1},\n\"\\u0061\":2}").unwrap().to_string();
        assert!(repeated.starts_with("line 2: the name a "), "{repeated}");
    }

    proptest! {
        #[test]
        fn a_file_is_refused_or_keeps_its_bytes(text in "[a1é\"\\\\:=,{}\\[\\] \n-]{0,16}") {
            first_repeated_name(&text);
            for name in ["a", "a.json", "a.yaml", "a.toml"] {
                if let Ok(content) = Content::of_file(name, text.as_bytes(), None) {
                    prop_assert_eq!(content.as_bytes(), text.as_bytes());
                }
            }
        }
    }
}
