//! Where the programs that a file may be written for read it otherwise than KVS.
//!
//! `e2e/interop/readers` checks these rules against Helm, Spring, PyYAML, python-dotenv and node-config.

use std::collections::{BTreeMap, BTreeSet};

use super::variables::References;
use super::{Format, variables, yaml};
use crate::diagnostic::{Diagnostic, Remedy};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    OldBoolean,
    Letter,
    NumberAsText,
    TextAsNumber,
    FinalPoint,
    Date,
    Name,
    Tag,
    MergeOrder,
    LineBreak,
    OpenBlock,
    Indicator,
    TrailingSpace,
    EscapedBreak,
    Reference,
    Dollar,
    Backslash,
    Space,
    Latin1,
    ShortList,
    Documents,
    Json,
    Cipher,
    Dynaconf,
}

/// What Dynaconf acts on. The last ones begin a value.
const DYNACONF: [&str; 6] =
    ["dynaconf_merge", "dynaconf_include", "@merge ", "@format ", "@jinja ", "@get "];

/// Each difference with its line.
pub(super) type Found = Vec<(Difference, u64)>;

/// One notice for each cause, with all of its lines. The text may be only the start of the file, and its errors are left to
/// the parser.
pub fn differences(format: Format, text: &str, references: References) -> Vec<Diagnostic> {
    let mut found = match format {
        Format::Yaml => yaml::differences(text),
        Format::Env => variables::env_differences(text, references),
        Format::Properties => variables::properties_differences(text),
        _ => Vec::new(),
    };
    if matches!(format, Format::Yaml | Format::Toml | Format::Json) {
        let directives = text.lines().zip(1..).filter(|(line, _)| is_for_dynaconf(line));
        found.extend(directives.map(|(_, line)| (Difference::Dynaconf, line)));
    }
    if matches!(format, Format::Yaml | Format::Properties) {
        let encrypted = text.lines().zip(1..).filter(|(line, _)| has_cipher(line));
        found.extend(encrypted.map(|(_, line)| (Difference::Cipher, line)));
    }
    let mut lines: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (difference, line) in found {
        lines.entry(difference).or_default().insert(line);
    }
    let notice = |(difference, lines): (Difference, _)| {
        let remedy = match difference {
            Difference::Reference => Some(Remedy::Expand),
            Difference::Documents => Some(Remedy::Select),
            _ => None,
        };
        Diagnostic::new(difference.cause()).at_lines(lines).with_remedy(remedy)
    };
    lines.into_iter().map(notice).collect()
}

fn is_for_dynaconf(line: &str) -> bool {
    let mut pieces = line.split(['"', '\'']).map(str::trim_start);
    pieces.any(|piece| DYNACONF.iter().any(|it| piece.starts_with(it)))
}

fn has_cipher(line: &str) -> bool {
    line.split_once("{cipher}").is_some_and(|(before, _)| !before.contains('#'))
}

impl Difference {
    const fn cause(self) -> &'static str {
        match self {
            Self::OldBoolean => {
                "yes, no, on and off are text here, but booleans in YAML 1.1; write true or false, or add quotation marks"
            }
            Self::Letter => {
                "y and n are text here, but booleans for Helm; write true or false, or add quotation marks"
            }
            Self::NumberAsText => {
                "this is text here, but other readers of YAML see a number, such as one with a leading zero, an underscore \
                 or a colon; write a plain decimal number, or add quotation marks"
            }
            Self::TextAsNumber => {
                "this is a number here, but text for other readers of YAML, which differ about exponents and prefixes; write \
                 a plain decimal number, or add quotation marks"
            }
            Self::FinalPoint => {
                "a number that ends with a point is an integer here, but not for Spring or PyYAML; remove the point, or add a \
                 zero"
            }
            Self::Date => "a date is text here, but not for PyYAML; add quotation marks",
            Self::Name => {
                "the name is text here, but other readers of YAML see a boolean, a number, a date or null; add quotation marks"
            }
            Self::Tag => "readers of YAML differ about a value with this tag; remove the tag",
            Self::MergeOrder => {
                "this `<<` overrides nothing here, but other readers of YAML let it override what precedes it; write one \
                 `<<`, at the start of its map"
            }
            Self::LineBreak => {
                "U+0085, U+2028 and U+2029 are characters here, but line breaks in YAML 1.1; write an escape within double \
                 quotes"
            }
            Self::OpenBlock => {
                "this block ends with a line break here, but not for other readers of YAML, because the file has none at its \
                 end; add one, or write `|-` or `>-`"
            }
            Self::Indicator => {
                "within brackets, Helm reads a `?` before a word or a `:` after it differently; add a space or quotation marks"
            }
            Self::TrailingSpace => {
                "the space at the end of a quoted line is dropped here, but kept by node-config; remove it"
            }
            Self::EscapedBreak => {
                "an empty line after a backslash is a line break here, but node-config drops it; write \\n instead"
            }
            Self::Reference => {
                "a reference to a variable stays as it is here, but Docker Compose or python-dotenv replaces it"
            }
            Self::Dollar => {
                "a dollar sign stays as it is here, but not for Docker Compose; if that is meant, use single quotes"
            }
            Self::Backslash => {
                "python-dotenv reads a backslash in this value differently; use the other kind of quotation marks"
            }
            Self::Space => {
                "python-dotenv reads an unusual space in this value differently; remove it, or add quotation marks"
            }
            Self::Latin1 => {
                "the text is UTF-8 here, but Latin-1 for Spring; write what is not ASCII as \\u escapes"
            }
            Self::ShortList => {
                "a name that ends with [] is one key here, but a list for Spring; number the items"
            }
            Self::Documents => "this is a comment here, but begins another document for Spring",
            Self::Json => {
                "this is a map, a list or null here, but text for Spring; to keep the text, move it into a YAML file, within \
                 single quotes"
            }
            Self::Cipher => {
                "programs get the ciphertext of a {cipher} value, which a Spring Cloud Config Server would decrypt; unless \
                 they have the key, deploy the decrypted value as a secret"
            }
            Self::Dynaconf => {
                "this is an ordinary value here, but an instruction for Dynaconf; write the value that it stands for"
            }
        }
    }
}

#[cfg(test)]
mod tests;
