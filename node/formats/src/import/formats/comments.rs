//! JSON with comments and trailing commas, as .NET and node-config read it.

use std::borrow::Cow;
use std::ops::Range;

use jsonc_parser::tokens::Token;
use jsonc_parser::{Scanner, ScannerOptions};

use crate::diagnostic::{Diagnostic, Remedy};

/// Replaces comments and trailing commas by spaces, so that all else keeps its line and column. The text may be only the start
/// of a file, and its errors are left to the parser of JSON.
pub fn without_comments(text: &str) -> Cow<'_, str> {
    let (mut result, mut copied) = (String::new(), 0);
    for range in extensions(text) {
        result += &text[copied..range.start];
        copied = range.end;
        result.extend(text[range].bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
    }
    if copied == 0 { text.into() } else { (result + &text[copied..]).into() }
}

/// Describes the first comment or trailing comma, for a file that is stored as it is written.
pub(super) fn first_extension(text: &str) -> Option<Diagnostic> {
    let (before, rest) = text.split_at(extensions(text).first()?.start);
    let kind = if rest.starts_with(',') { "trailing commas" } else { "comments" };
    let cause = format!("JSON has no {kind}, so programs could not read files such as this one");
    let line = before.split('\n').count() as u64;
    Some(Diagnostic::new(cause).at_line(line).with_remedy(Remedy::Parse))
}

/// The comments and trailing commas, in their order.
fn extensions(text: &str) -> Vec<Range<usize>> {
    let mut scanner = Scanner::new(text, &ScannerOptions::default());
    let (mut found, mut comma, mut is_after_value) = (Vec::new(), None, false);
    while let Ok(Some(token)) = scanner.scan() {
        let range = scanner.token_start()..scanner.token_end();
        match token {
            Token::CommentLine(_) | Token::CommentBlock(_) => {
                found.push(range);
                continue;
            }
            Token::Comma => comma = is_after_value.then_some(range),
            Token::CloseBrace | Token::CloseBracket => found.extend(comma.take()),
            _ => comma = None,
        }
        is_after_value =
            !matches!(token, Token::Comma | Token::Colon | Token::OpenBrace | Token::OpenBracket);
    }
    found.sort_by_key(|range| range.start);
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    #[test]
    fn other_mistakes_remain() {
        for text in ["[,]", "[1,,]", "{\"a\":,}", "[1/**/2]", "[1] /*", "[1] # a", "{a:1,}", "1,"] {
            assert!(without_comments(text).parse::<Value>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn comments_and_trailing_commas_change_neither_values_nor_lines(
            string in r#"[a/*,\]"\\é]{0,6}"#,
            gaps in prop::collection::vec(r#"| |//[a"*/é,]{0,4}\r?\n|/\*[a"/é,\]\n]{0,4}\*/"#, 11),
        ) {
            let string = Value::from(string).to_string();
            let tokens = ["{", &string, ":", "[", "1.10", ",", "]", ",", "}"];
            let text: String = gaps.iter().zip(tokens.iter().chain(&["", ""])).flat_map(|(gap, it)| [gap, *it]).collect();
            let json = without_comments(&text);
            prop_assert_eq!(kvs_types::json::compact(&json), format!("{{{string}:[1.10]}}"));
            prop_assert!(json.match_indices('\n').eq(text.match_indices('\n')));
        }
    }
}
