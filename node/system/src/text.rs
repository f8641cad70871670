//! Reads text files: UTF-8 or UTF-16, with or without a byte-order mark, plain or compressed with gzip.
//!
//! Other files are refused with their probable encoding and a command to convert them. They are not converted here, since a wrong
//! guess would store wrong characters.

mod error;
mod utf16;

#[cfg(test)]
mod tests;

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::read::MultiGzDecoder;

pub use self::error::TextError;
use self::utf16::Utf16;

/// The maximum length of a decoded text: four times the largest value that a node can be configured to accept. Without a limit, a
/// few kilobytes of gzip could unpack to gigabytes.
const MAX_LENGTH: u64 = 256 << 20;

/// The length of the longest signature that is recognised.
const SIGNATURE_LENGTH: usize = 10;

/// Reads a text file, in place of [`std::fs::read_to_string`].
///
/// # Errors
///
/// The file cannot be read, or is not text; the error then contains a [`TextError`].
pub fn read(path: &Path) -> io::Result<String> {
    read_all(TextReader::new(File::open(path)?)?, MAX_LENGTH)
}

/// Decodes the bytes of a text file.
///
/// # Errors
///
/// As [`read`].
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    read_all(TextReader::new(bytes)?, MAX_LENGTH)
}

/// Decodes a PEM file so that each part begins a line, or a parser would skip it. In joined files, a part can follow a
/// byte-order mark, an indentation, or the end of the last part.
pub fn pem(bytes: &[u8]) -> String {
    // The comments between the parts may have any encoding.
    let text = decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into());
    let text = text.replace('\u{feff}', "").replace("----------BEGIN", "-----\n-----BEGIN");
    text.split_inclusive('\n').map(|line| line.trim_start_matches([' ', '\t'])).collect()
}

fn read_all(mut reader: TextReader<'_>, max_length: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    reader.by_ref().take(max_length + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_length {
        return Err(TextError::TooLarge.into());
    }
    String::from_utf8(bytes).map_err(|error| {
        TextError::of(error.as_bytes(), error.utf8_error(), 1, reader.encoding).into()
    })
}

/// Reads a text of any length as UTF-8, with limited memory.
///
/// Other encodings than UTF-8 and UTF-16 are passed unchanged, and refused by [`TextReader::text`]. One invalid line then does not
/// affect the others.
pub struct TextReader<'a> {
    bytes: Box<dyn BufRead + 'a>,
    encoding: &'static Encoding,
}

impl<'a> TextReader<'a> {
    /// Reads the start of a file or stream to detect its encoding.
    ///
    /// # Errors
    ///
    /// The source cannot be read, or is not text.
    pub fn new(source: impl Read + 'a) -> io::Result<Self> {
        let (start, source) = peek(source)?;
        if !is_gzip(&start) {
            return Self::of(&start, source);
        }
        let (start, source) = peek(Gunzip(MultiGzDecoder::new(BufReader::new(source))))?;
        Self::of(&start, source)
    }

    fn of(start: &[u8], source: impl Read + 'a) -> io::Result<Self> {
        let (encoding, mark) = detect_encoding(start)?;
        let mut source = BufReader::new(source);
        io::copy(&mut source.by_ref().take(mark), &mut io::sink())?;
        let bytes: Box<dyn BufRead + 'a> = if encoding == UTF_8 {
            Box::new(source)
        } else {
            Box::new(Utf16::new(source, encoding))
        };
        Ok(Self { bytes, encoding })
    }

    /// Returns the next bytes, up to `length`, which can be read again.
    pub fn peek(&mut self, length: usize) -> Vec<u8> {
        let mut start = Vec::new();
        let mut bytes = std::mem::replace(&mut self.bytes, Box::new(io::empty()));
        let read = bytes.by_ref().take(length as u64).read_to_end(&mut start);
        // An error belongs behind the bytes that were read before it.
        self.bytes = match read {
            Ok(_) => Box::new(Cursor::new(start.clone()).chain(bytes)),
            Err(error) => {
                let rest = BufReader::new(Failed(Some(error)));
                Box::new(Cursor::new(start.clone()).chain(rest))
            }
        };
        start
    }

    /// Reads the whole text.
    ///
    /// # Errors
    ///
    /// As [`read`].
    pub fn read_to_text(self) -> io::Result<String> {
        read_all(self, MAX_LENGTH)
    }

    /// Converts bytes of this reader to text. `line` is the number of their first line, for errors.
    pub fn text<'b>(&self, bytes: &'b [u8], line: u64) -> Result<&'b str, TextError> {
        std::str::from_utf8(bytes).map_err(|error| TextError::of(bytes, error, line, self.encoding))
    }
}

impl Read for TextReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.bytes.read(into)
    }
}

impl BufRead for TextReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.bytes.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.bytes.consume(count);
    }
}

impl fmt::Debug for TextReader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TextReader").field("encoding", &self.encoding).finish_non_exhaustive()
    }
}

/// A source that ended with an error.
struct Failed(Option<io::Error>);

impl Read for Failed {
    fn read(&mut self, _into: &mut [u8]) -> io::Result<usize> {
        self.0.take().map_or(Ok(0), Err)
    }
}

/// Recognises the two magic bytes of RFC 1952, and its only method, deflate.
pub fn is_gzip(start: &[u8]) -> bool {
    start.starts_with(&[0x1f, 0x8b, 8])
}

/// Detects the encoding of a text by its first bytes. Also returns the length of the byte-order mark, 0 without one.
fn detect_encoding(start: &[u8]) -> Result<(&'static Encoding, u64), TextError> {
    if let Some((kind, unpack)) = packed(start) {
        return Err(TextError::Packed { kind, unpack });
    }
    // JSON and YAML nearly always begin with an ASCII character. The zeros around it show the size of characters, as in
    // RFC 4627, section 3.
    match *start {
        [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..=255, 0, 0, 0, ..]
        | [0, 0, 0, 1..=255, ..] => Err(TextError::Utf32),
        [0xef, 0xbb, 0xbf, ..] => Ok((UTF_8, 3)),
        [0xff, 0xfe, ..] => Ok((UTF_16LE, 2)),
        [0xfe, 0xff, ..] => Ok((UTF_16BE, 2)),
        [1..=255, 0, ..] => Ok((UTF_16LE, 0)),
        [0, 1..=255, ..] => Ok((UTF_16BE, 0)),
        _ => Ok((UTF_8, 0)),
    }
}

/// The format of a compressed file, and a command that unpacks it.
fn packed(start: &[u8]) -> Option<(&'static str, &'static str)> {
    match start {
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(("compressed with zstd", "zstd -dc")),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(("compressed with xz", "xz -dc")),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', b'S', b'Y'] => {
            Some(("compressed with bzip2", "bzip2 -dc"))
        }
        [b'P', b'K', 3, 4, ..] => Some(("a ZIP archive or an office document", "unzip -p")),
        start if is_gzip(start) => Some(("compressed with gzip twice", "zcat")),
        _ => None,
    }
}

/// Returns the first bytes of a source, and a source that still has them.
fn peek(mut source: impl Read) -> io::Result<(Vec<u8>, impl Read)> {
    let mut start = Vec::with_capacity(SIGNATURE_LENGTH);
    source.by_ref().take(SIGNATURE_LENGTH as u64).read_to_end(&mut start)?;
    Ok((start.clone(), Cursor::new(start).chain(source)))
}

/// Unpacks gzip, and reports invalid data as such.
struct Gunzip<R>(MultiGzDecoder<R>);

impl<R: BufRead> Read for Gunzip<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput
            | io::ErrorKind::InvalidData
            | io::ErrorKind::UnexpectedEof => TextError::Gzip.into(),
            _ => error,
        })
    }
}

/// Bytes as text, whatever their content type. `None` if they are not UTF-8, are empty or have control characters.
pub fn readable(data: &[u8]) -> Option<&str> {
    let is_readable = |c: char| !c.is_control() || matches!(c, '\t' | '\r' | '\n');
    std::str::from_utf8(data).ok().filter(|text| !text.is_empty() && text.chars().all(is_readable))
}

/// Escapes control characters and characters that reorder text, such as `\u{1b}`, so that a message can contain any text.
pub fn escaped(text: &str) -> impl fmt::Display {
    escaped_except(text, "")
}

/// As [`escaped`], but keeps line breaks and tabs.
pub fn escaped_lines(text: &str) -> impl fmt::Display {
    escaped_except(text, "\n\t")
}

fn escaped_except(text: &str, kept: &'static str) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        text.chars().try_for_each(|c| match c {
            c if kept.contains(c) => f.write_char(c),
            // Line and paragraph separators; `Bidi_Control` of the Unicode Character Database.
            '\u{2028}'
            | '\u{2029}'
            | '\u{61c}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}' => write!(f, "{}", c.escape_unicode()),
            c if c.is_control() => write!(f, "{}", c.escape_default()),
            c => f.write_char(c),
        })
    })
}
