//! Parses server-sent events (HTML standard, section 9.2.6).

use bytes::{Buf as _, BytesMut};

#[cfg(test)]
mod tests;

/// In bytes. Events without a value have a few KiB, since keys have at most 1 KiB.
const MAX_LINE: usize = 64 * 1024;
/// The data of one event, in bytes.
const MAX_DATA: usize = 1024 * 1024;
/// What a value adds to both: the largest that a node can be set to accept, in Base64.
const MAX_VALUE: usize = (64_usize << 20).div_ceil(3) * 4;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Event {
    /// Default: `message`.
    pub(crate) name: String,
    /// Lines joined by line feeds.
    pub(crate) data: String,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SseError {
    #[error("a line of the event stream is longer than any that a node sends")]
    LineTooLong,
    #[error("an event has more data than any that a node sends")]
    EventTooLong,
}

/// Reads events from chunks of bytes, which may end anywhere.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// The bytes that a line or an event may have beyond the limits.
    allowance: usize,
    buffer: BytesMut,
    /// The length of the buffer's start that has no line end.
    searched: usize,
    started: bool,
    /// Whether the last line ended with a carriage return, to which a following line feed belongs.
    after_return: bool,
    name: String,
    data: String,
    id: Option<String>,
    last_id: Option<String>,
}

impl Parser {
    pub(crate) fn new(has_values: bool) -> Self {
        Self { allowance: if has_values { MAX_VALUE } else { 0 }, ..Self::default() }
    }

    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// The next complete event.
    pub(crate) fn pop(&mut self) -> Result<Option<Event>, SseError> {
        while let Some(line) = self.line()? {
            if line.is_empty() {
                if let Some(event) = self.dispatch() {
                    return Ok(Some(event));
                }
            } else {
                self.field(&String::from_utf8_lossy(&line))?;
            }
        }
        Ok(None)
    }

    /// The id of the last complete block with one, unless it was taken before.
    pub(crate) fn take_id(&mut self) -> Option<String> {
        self.last_id.take()
    }

    /// Whether a part of an event has arrived, once [`Self::pop`] finds no complete one.
    pub(crate) fn is_within_event(&self) -> bool {
        !(self.buffer.is_empty() && self.name.is_empty() && self.data.is_empty())
    }

    fn line(&mut self) -> Result<Option<BytesMut>, SseError> {
        self.skip_line_feed();
        let rest = &self.buffer[self.searched..];
        let Some(found) = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r')) else {
            self.searched = self.buffer.len();
            return self.bounded(self.searched).map(|()| None);
        };
        let end = self.searched + found;
        self.bounded(end)?;
        let mut line = self.buffer.split_to(end);
        self.after_return = self.buffer.get_u8() == b'\r';
        self.searched = 0;
        self.strip_mark(&mut line);
        Ok(Some(line))
    }

    fn skip_line_feed(&mut self) {
        if self.after_return && !self.buffer.is_empty() {
            self.after_return = false;
            if self.buffer[0] == b'\n' {
                self.buffer.advance(1);
            }
        }
    }

    fn strip_mark(&mut self, line: &mut BytesMut) {
        if !self.started && line.starts_with(BYTE_ORDER_MARK) {
            line.advance(BYTE_ORDER_MARK.len());
        }
        self.started = true;
    }

    /// Ignores comments, which have an empty name, and `retry`, since the caller decides when to reconnect.
    fn field(&mut self, line: &str) -> Result<(), SseError> {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match name {
            "event" => value.clone_into(&mut self.name),
            "data" => self.add_data(value)?,
            "id" if !value.contains('\0') => self.id = Some(value.to_owned()),
            _ => {}
        }
        Ok(())
    }

    fn add_data(&mut self, value: &str) -> Result<(), SseError> {
        self.data.push_str(value);
        self.data.push('\n');
        if self.data.len() > MAX_DATA + self.allowance {
            Err(SseError::EventTooLong)
        } else {
            Ok(())
        }
    }

    /// Ends a block, which is an event if it has data.
    fn dispatch(&mut self) -> Option<Event> {
        if let Some(id) = self.id.take() {
            // An empty id resets the last one.
            self.last_id = (!id.is_empty()).then_some(id);
        }
        let (name, mut data) = (std::mem::take(&mut self.name), std::mem::take(&mut self.data));
        // The line feed after the last line is not part of the data.
        data.pop()?;
        let name = if name.is_empty() { "message".to_owned() } else { name };
        Some(Event { name, data })
    }

    const fn bounded(&self, length: usize) -> Result<(), SseError> {
        if length > MAX_LINE + self.allowance { Err(SseError::LineTooLong) } else { Ok(()) }
    }
}
