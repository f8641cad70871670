//! Errors for files that are not text, with what to do.

use std::io;
use std::str::Utf8Error;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8};
use thiserror::Error;

use super::escaped;

/// In characters. Some languages have no spaces.
const MAX_WORD: usize = 20;

/// Why a file, or a line of it, cannot be read as text.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TextError {
    /// The line has another encoding.
    #[error(
        "line {line} is not UTF-8 but probably {encoding}, in which it has \"{}\": save it as \
         UTF-8, or convert it with `iconv -f {encoding} -t UTF-8`", escaped(.word)
    )]
    Encoding {
        /// Counted from 1.
        line: u64,
        /// The name, which `iconv` accepts too.
        encoding: &'static str,
        /// The first word with other characters than ASCII, to check the guess.
        word: String,
    },
    /// The bytes are invalid in the encoding of the file.
    #[error("line {line} has an incomplete character: it is not valid {encoding}")]
    Malformed {
        /// Counted from 1.
        line: u64,
        /// UTF-8 or UTF-16.
        encoding: &'static str,
    },
    /// A binary file, such as an image.
    #[error("line {line} is not text: it has the byte 0x{byte:02x}")]
    Binary {
        /// Counted from 1.
        line: u64,
        /// A byte that texts do not have.
        byte: u8,
    },
    /// The file has a compression that is not supported.
    #[error("it is {kind}: unpack it first, for example with `{unpack}`")]
    Packed {
        /// The format.
        kind: &'static str,
        /// A command that unpacks it.
        unpack: &'static str,
    },
    #[error("it is UTF-32: save it as UTF-8, or convert it with `iconv -f UTF-32 -t UTF-8`")]
    Utf32,
    #[error("its gzip data is damaged or incomplete")]
    Gzip,
    #[error("it has more than 256 MiB of text")]
    TooLarge,
}

impl TextError {
    /// Finds the reason why bytes are not UTF-8. `from` is the encoding of the file that they were decoded from.
    pub(super) fn of(bytes: &[u8], error: Utf8Error, line: u64, from: &'static Encoding) -> Self {
        let (valid, rest) = bytes.split_at(error.valid_up_to());
        let is_break = |byte: &u8| *byte == b'\n';
        let line_at = |at| line + bytes[..at].iter().filter(|byte| is_break(byte)).count() as u64;
        let line = line_at(valid.len());
        if from != UTF_8 {
            return Self::Malformed { line, encoding: from.name() };
        }
        if let Some(at) = bytes.iter().position(|byte| is_binary(*byte)) {
            return Self::Binary { line: line_at(at), byte: bytes[at] };
        }
        let begin = valid.iter().rposition(is_break).map_or(0, |at| at + 1);
        let end = rest.iter().position(is_break).map_or(bytes.len(), |at| valid.len() + at);
        // The last character is truncated, after complete ones.
        let is_truncated = error.error_len().is_none() && !valid[begin..].is_ascii();
        if is_truncated {
            return Self::Malformed { line, encoding: from.name() };
        }
        let encoding = guess(&bytes[begin..end]);
        let (text, _had_errors) = encoding.decode_without_bom_handling(&bytes[begin..end]);
        Self::Encoding { line, encoding: encoding.name(), word: foreign_word(&text) }
    }
}

/// Whether texts never have this control character. Some have escape sequences and page breaks.
fn is_binary(byte: u8) -> bool {
    byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r' | 0x0c | 0x1b)
}

fn guess(bytes: &[u8]) -> &'static Encoding {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    detector.guess(None, Utf8Detection::Deny)
}

/// The first word with other characters than ASCII, shortened.
fn foreign_word(text: &str) -> String {
    let is_part = |c: char| c.is_alphanumeric() || !c.is_ascii();
    let word = text.split(|c| !is_part(c)).find(|word| !word.is_ascii()).unwrap_or_default();
    word.chars().take(MAX_WORD).collect()
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}
