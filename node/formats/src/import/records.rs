//! Splits a file into records: JSON objects one a line, indented, or in an array.
//!
//! The end of a record is found by its brackets, before it is parsed. An invalid record then does not affect the others,
//! and only one is in memory.

mod members;

#[cfg(test)]
mod tests;

use std::io::{self, BufRead as _};

use thiserror::Error;

pub(crate) use self::members::{Member, Members};
use kvs_system::text::{TextError, TextReader};

use crate::diagnostic::Diagnostic;

/// The most bytes of a record: the size of the largest value that a node can be configured to accept, as base64.
pub(crate) const MAX_LENGTH: usize = 96 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RawRecord {
    /// The line where it begins, counted from 1.
    pub line: u64,
    pub text: Result<String, ReadError>,
}

#[derive(Debug, PartialEq, Eq, Error)]
pub(crate) enum ReadError {
    #[error("{0}")]
    Text(#[from] TextError),
    #[error("line {0}: the record that begins here is longer than 96 MiB")]
    TooLong(u64),
    #[error("line {0}: the array that begins here has no end; the file may be incomplete")]
    Unclosed(u64),
}

impl From<ReadError> for Diagnostic {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Text(error) => error.into(),
            other => Self::new(other.to_string()),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Records<'a> {
    reader: TextReader<'a>,
    /// The current line, counted from 1.
    line: u64,
    /// The line where the current array begins.
    array: Option<u64>,
    /// The name of the member that has the records, if they are in an array within an object.
    member: Option<&'static str>,
    /// In bytes of a record.
    max_length: usize,
}

impl<'a> Records<'a> {
    pub(crate) fn new(reader: TextReader<'a>) -> Self {
        Self { reader, line: 1, array: None, member: None, max_length: MAX_LENGTH }
    }

    /// The elements of the array `name` in each object of the file. There are none if none has such an array.
    pub(crate) fn within(reader: TextReader<'a>, name: &'static str) -> Self {
        Self { member: Some(name), ..Self::new(reader) }
    }

    /// The current line, counted from 1.
    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    pub(crate) fn next(&mut self) -> io::Result<Option<RawRecord>> {
        if let Some(name) = self.member.filter(|_| self.array.is_none()) {
            self.skip_to_array(name, 0)?;
        }
        if !self.skip_to_record()? {
            let unclosed = self.array.take();
            return Ok(
                unclosed.map(|line| RawRecord { line, text: Err(ReadError::Unclosed(line)) })
            );
        }
        let place = if self.array.is_some() { Place::Array } else { Place::Line };
        self.read(place).map(Some)
    }

    /// Reads the record that begins here.
    fn read(&mut self, place: Place) -> io::Result<RawRecord> {
        let line = self.line;
        let bytes = self.read_bytes(place)?;
        let text = match self.reader.text(&bytes, line) {
            _ if bytes.len() > self.max_length => Err(ReadError::TooLong(line)),
            Ok(text) => Ok(text.trim_end().to_owned()),
            Err(error) => Err(error.into()),
        };
        Ok(RawRecord { line, text })
    }

    /// Returns the next byte that is not white space, which is still to be read.
    fn skip_white_space(&mut self) -> io::Result<Option<u8>> {
        while let Some(&byte) = self.reader.fill_buf()?.first() {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' => {}
                _ => return Ok(Some(byte)),
            }
            self.reader.consume(1);
        }
        Ok(None)
    }

    /// Skips white space, commas and the brackets of an array. Returns `false` at the end of the file.
    fn skip_to_record(&mut self) -> io::Result<bool> {
        while let Some(byte) = self.skip_white_space()? {
            match byte {
                b',' => {}
                b'[' if self.array.is_none() => self.array = Some(self.line),
                b']' if self.array.is_some() => {
                    self.array = None;
                    if let Some(name) = self.member {
                        // Another export may follow.
                        self.reader.consume(1);
                        self.skip_to_array(name, 1)?;
                        continue;
                    }
                }
                _ => return Ok(true),
            }
            self.reader.consume(1);
        }
        Ok(false)
    }

    /// Skips to the elements of an array that is a member of an outermost object, or to the end. `depth` objects are open.
    fn skip_to_array(&mut self, name: &str, mut depth: u64) -> io::Result<()> {
        let mut state = StringState::Outside;
        // The last string, as far as it can be the name, and whether a colon follows it.
        let (mut last, mut is_name) = (Vec::new(), false);
        while let Some(&byte) = self.reader.fill_buf()?.first() {
            self.reader.consume(1);
            self.line += u64::from(byte == b'\n');
            match (state, byte) {
                (StringState::Outside, b'"') => {
                    (state, is_name) = (StringState::Inside, false);
                    last.clear();
                }
                (StringState::Inside, b'"') => state = StringState::Outside,
                (StringState::Inside, b'\\') => state = StringState::Escaped,
                (StringState::Escaped, _) => state = StringState::Inside,
                (StringState::Inside, _) if last.len() <= name.len() => last.push(byte),
                (StringState::Outside, b':') => is_name = last == name.as_bytes(),
                (StringState::Outside, b'[') if depth == 1 && is_name => {
                    self.array = Some(self.line);
                    return Ok(());
                }
                (StringState::Outside, b'{' | b'[') => depth += 1,
                (StringState::Outside, b'}' | b']') => depth = depth.saturating_sub(1),
                (StringState::Outside, b',') => is_name = false,
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns one byte more than allowed of a record that is too long.
    fn read_bytes(&mut self, place: Place) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut scanner = Scanner::new(place);
        loop {
            let chunk = self.reader.fill_buf()?;
            let end = scanner.find_end(chunk);
            let part = &chunk[..end.unwrap_or(chunk.len())];
            let room = (self.max_length + 1).saturating_sub(bytes.len()).min(part.len());
            bytes.extend_from_slice(&part[..room]);
            let (length, is_complete) = (part.len(), end.is_some() || chunk.is_empty());
            self.reader.consume(length);
            if is_complete {
                self.line += scanner.line_breaks;
                return Ok(bytes);
            }
        }
    }
}

/// Where a record is, which decides by what else than its own brackets it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Line,
    Array,
    /// The name of a member, before its colon.
    Name,
    /// The value of a member.
    Member,
}

/// Finds the end of a record: the bracket that closes it, or the first byte that cannot belong to it.
#[derive(Debug)]
struct Scanner {
    line_breaks: u64,
    place: Place,
    /// The closing brackets that are still to come, the innermost last.
    open: Vec<u8>,
    /// How many of them are of arrays. Without this, each wrong bracket would cost a search through all.
    open_arrays: usize,
    /// The last byte that is not white space, 0 at the beginning.
    last: u8,
    state: StringState,
    is_closed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StringState {
    Outside,
    Inside,
    /// After a backslash.
    Escaped,
}

impl Scanner {
    fn new(place: Place) -> Self {
        Self {
            line_breaks: 0,
            place,
            open: Vec::new(),
            open_arrays: 0,
            last: 0,
            state: StringState::Outside,
            is_closed: false,
        }
    }

    /// Consumes the next bytes up to the end of the record, and returns its offset if it is among them.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        loop {
            if self.state == StringState::Inside {
                // Most bytes are text within strings, which changes nothing.
                at += bytes[at..].iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n'))?;
            }
            if self.ends_before(*bytes.get(at)?) {
                return Some(at);
            }
            at += 1;
        }
    }

    /// Consumes the next byte, unless the record ends before it.
    fn ends_before(&mut self, byte: u8) -> bool {
        if self.is_closed {
            return true;
        }
        if byte == b'\n' {
            return self.ends_with_line();
        }
        if self.state == StringState::Outside && self.is_outside(byte) {
            return true;
        }
        self.consume(byte);
        if !byte.is_ascii_whitespace() {
            self.last = byte;
        }
        false
    }

    fn ends_with_line(&mut self) -> bool {
        if self.state != StringState::Outside {
            // JSON strings have no line breaks, so the closing quotation mark is missing.
            (self.state, self.last) = (StringState::Outside, b'"');
        }
        let ends = self.open.is_empty();
        self.line_breaks += u64::from(!ends);
        ends
    }

    /// Whether a byte outside of strings cannot continue this record, which then is complete or truncated.
    fn is_outside(&self, byte: u8) -> bool {
        match (byte, self.open.last()) {
            (b'{', Some(b'}')) => self.last != b':',
            (b'{', Some(_)) => !matches!(self.last, b',' | b'['),
            (b']', _) => self.place == Place::Array && self.open_arrays == 0,
            (b',', None) => matches!(self.place, Place::Array | Place::Member),
            (b'}', None) => self.place == Place::Member,
            (b':', None) => self.place == Place::Name,
            _ => false,
        }
    }

    fn consume(&mut self, byte: u8) {
        match (self.state, byte) {
            (StringState::Inside, b'\\') => self.state = StringState::Escaped,
            (StringState::Outside, b'"') | (StringState::Escaped, _) => {
                self.state = StringState::Inside;
            }
            (StringState::Inside, b'"') => self.state = StringState::Outside,
            (StringState::Outside, b'{') => self.open.push(b'}'),
            (StringState::Outside, b'[') => {
                self.open.push(b']');
                self.open_arrays += 1;
            }
            (StringState::Outside, b'}' | b']') => self.close(byte),
            _ => {}
        }
    }

    /// Closes a bracket and everything that is still open within it.
    fn close(&mut self, bracket: u8) {
        let arrays = self.open_arrays;
        if (if bracket == b']' { arrays } else { self.open.len() - arrays }) == 0 {
            return;
        }
        while let Some(open) = self.open.pop() {
            self.open_arrays -= usize::from(open == b']');
            if open == bracket {
                break;
            }
        }
        self.is_closed = self.open.is_empty();
    }
}
