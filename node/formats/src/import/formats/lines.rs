//! The lines of a text, of which only one is in memory.

use std::io::{self, BufRead as _};

use kvs_system::text::TextReader;

use super::super::records::MAX_LENGTH;
use super::Interrupted;
use crate::diagnostic::Diagnostic;

pub(super) struct Lines<'a> {
    text: TextReader<'a>,
    /// The number of the last line, counted from 1.
    number: u64,
    /// Whether the last line ended with a carriage return. A line feed after it belongs to the same break.
    after_return: bool,
}

impl<'a> Lines<'a> {
    pub(super) fn new(text: TextReader<'a>) -> Self {
        Self { text, number: 0, after_return: false }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// The next line without its break: that of Unix, of Windows, or of old Macs.
    pub(super) fn next(&mut self) -> Result<Option<String>, Interrupted> {
        let line = self.read();
        self.number += 1;
        line.map_err(|error| Interrupted { line: self.number, error })
    }

    fn read(&mut self) -> io::Result<Option<String>> {
        if self.after_return && self.text.fill_buf()?.first() == Some(&b'\n') {
            self.text.consume(1);
        }
        self.after_return = false;
        let mut line = Vec::new();
        loop {
            let chunk = self.text.fill_buf()?;
            if chunk.is_empty() && line.is_empty() {
                return Ok(None);
            }
            let end = chunk.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            line.extend_from_slice(&chunk[..end.unwrap_or(chunk.len())]);
            let is_complete = end.is_some() || chunk.is_empty();
            self.after_return = end.is_some_and(|end| chunk[end] == b'\r');
            let length = end.map_or(chunk.len(), |end| end + 1);
            self.text.consume(length);
            if line.len() > MAX_LENGTH {
                return Err(too_long(self.number + 1));
            }
            if is_complete {
                return Ok(Some(self.text.text(&line, self.number + 1)?.to_owned()));
            }
        }
    }
}

pub(super) fn too_long(line: u64) -> io::Error {
    Diagnostic::new("the line that begins here is longer than 96 MiB").at_line(line).into()
}
