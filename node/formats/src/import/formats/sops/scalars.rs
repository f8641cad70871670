//! What `sops decrypt` changes about the scalars of a document.
//!
//! It omits quotation marks wherever its own parser needs none, as around a number that is too large for it, and it misprints
//! some texts of several lines. The ciphertext has the type and the length of each value.

use std::collections::BTreeSet;

use granit_parser::{Event, Parser, ScalarStyle, Span};

use super::super::content::quoted;
use super::super::yaml::is_text_for_all;
use super::ENCRYPTED;
use crate::diagnostic::Diagnostic;

const MISPRINTED: &str =
    "`sops decrypt` does not print this value as it was encrypted; keep it in a JSON file instead";

const ROUNDED: &str = "SOPS has rounded this number; if it is a password, enter it again in quotation marks with `sops edit`";
/// From here on, a double cannot hold every whole number.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;

/// Adds the quotation marks that are missing. A line is one of the decrypted text, as `sops edit` shows it.
pub fn restore_strings(ciphertext: &str, decrypted: &str) -> Result<String, Diagnostic> {
    let (mut result, mut copied) = (String::new(), 0);
    for (original, printed) in pairs(ciphertext, decrypted) {
        let Some(length) = string_length(&original.text) else { continue };
        let is_lost = printed.is_plain && printed.text == "null";
        if is_lost || printed.text.len() != length && printed.tag.as_deref() != Some("!!binary") {
            return Err(Diagnostic::new(MISPRINTED).at_line(printed.span.start.line() as u64));
        }
        let is_merge = printed.tag.as_deref() == Some("!!merge");
        if (is_merge || printed.is_plain && !is_text_for_all(&printed.text))
            && let Some(range) = printed.span.byte_range()
        {
            let tag = printed.span.tag_start().and_then(|it| it.byte_offset());
            result.extend([&decrypted[copied..tag.unwrap_or(range.start)], &quoted(&printed.text)]);
            copied = range.end;
        }
    }
    Ok(result + &decrypted[copied..])
}

/// Names the numbers of YAML or JSON that were too large for SOPS to keep all their digits, as a password may have been.
pub fn rounded_numbers(ciphertext: &str, decrypted: &str) -> Option<Diagnostic> {
    let rounded = pairs(ciphertext, decrypted).filter(|(original, printed)| {
        original.text.ends_with(",type:float]")
            && printed.text.parse().is_ok_and(|number: f64| number.abs() >= MAX_EXACT)
    });
    let lines: BTreeSet<_> = rounded.map(|(_, printed)| printed.span.start.line() as u64).collect();
    (!lines.is_empty()).then(|| Diagnostic::new(ROUNDED).at_lines(lines))
}

/// Each scalar of the ciphertext with the one that was printed for it. In a list, a comment is encrypted as an item.
fn pairs(ciphertext: &str, decrypted: &str) -> impl Iterator<Item = (Scalar, Scalar)> {
    scalars(ciphertext).filter(|it| !it.text.ends_with(",type:comment]")).zip(scalars(decrypted))
}

struct Scalar {
    text: String,
    is_plain: bool,
    tag: Option<String>,
    span: Span,
}

/// The names and values of all documents, without the section `sops`, which comes last in each.
fn scalars(text: &str) -> impl Iterator<Item = Scalar> {
    let mut is_metadata = false;
    Parser::new_from_str(text).map_while(Result::ok).filter_map(move |(event, span)| {
        is_metadata &= !matches!(event, Event::DocumentStart(..));
        let Event::Scalar(text, style, _, tag) = event else { return None };
        is_metadata |= text == "sops" && span.start.col() == 0;
        let (is_plain, tag) = (style == ScalarStyle::Plain, tag.map(|tag| tag.original()));
        (!is_metadata).then(|| Scalar { text: text.into_owned(), is_plain, tag, span })
    })
}

/// The bytes of an encrypted string. With AES-GCM, the ciphertext has as many.
fn string_length(value: &str) -> Option<usize> {
    let fields = value.strip_prefix(ENCRYPTED)?.strip_suffix(",type:str]")?;
    let base64 = fields.strip_prefix("data:")?.split(',').next()?;
    Some(base64.trim_end_matches('=').len() * 3 / 4)
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    fn restored(original: &str, kind: &str, printed: &str) -> Result<String, Diagnostic> {
        let cipher =
            |kind| format!("{ENCRYPTED}data:{},iv:a,tag:b,type:{kind}]", STANDARD.encode(original));
        let [comment, value] = ["comment", kind].map(cipher);
        let encrypted =
            format!("é:\n  - {comment}\n  - {value}\nsops:\n  mac: {}\n", cipher("str"));
        let around = |value: &str| format!("é:\n  # a\n  - {value}\n---\né:\n  - {value}\n");
        let text = restore_strings(&format!("{encrypted}---\n{encrypted}"), &around(printed))?;
        let value = text.lines().nth(2).unwrap().trim_start_matches("  - ");
        assert_eq!(text, around(value));
        Ok(value.to_owned())
    }

    #[test]
    fn only_a_string_that_could_be_misread_gets_quotation_marks() {
        for text in ["0x9f86d081884c7d659a2feaa0c55ad015", "52918e73061"] {
            assert_eq!(restored(text, "str", text), Ok(quoted(text)));
        }
        assert_eq!(restored("<<", "str", "!!merge <<"), Ok(quoted("<<")));
        for (text, kind) in [("plum7", "str"), ("83", "int"), ("true", "bool")] {
            assert_eq!(restored(text, kind, text).unwrap(), text);
        }
    }

    #[test]
    fn a_string_that_has_changed_is_refused() {
        for printed in ["null", "a"] {
            let refusal = Diagnostic::new(MISPRINTED).at_line(3);
            assert_eq!(restored("\ta\nb", "str", printed), Err(refusal));
        }
    }

    #[test]
    fn only_a_number_that_may_have_lost_digits_gets_a_notice() {
        let encrypted = "- a,type:float]\n- a,type:int]\n- a,type:float]";
        let notice = rounded_numbers(encrypted, "- 1.5\n- 9007199254740993\n- 5.2918e+77");
        assert_eq!(notice, Some(Diagnostic::new(ROUNDED).at_line(3)));
    }
}
