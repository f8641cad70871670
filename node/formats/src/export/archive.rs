//! A ZIP file with a file for each key. Once unpacked, it is the folder that `kvs export --as dir` writes.

use std::io::{self, Cursor, Write as _};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use kvs_client::TreeItem;
use kvs_system::text::escaped;
use zip::write::SimpleFileOptions;
use zip::{DateTime, ZipWriter};

use super::{OWN_VALUE, VERBATIM_LIST, needs_verbatim};

/// The most bytes in the name of a file, on common file systems.
const MAX_NAME: usize = 255;

#[derive(Debug)]
pub struct Archive {
    zip: ZipWriter<Cursor<Vec<u8>>>,
    /// The last key, until it is known whether keys are below it.
    last: Option<(String, TreeItem)>,
    /// The lines of [`VERBATIM_LIST`].
    verbatim: Vec<String>,
}

impl Default for Archive {
    fn default() -> Self {
        Self { zip: ZipWriter::new(Cursor::default()), last: None, verbatim: Vec::new() }
    }
}

impl Archive {
    /// Adds a key, relative to the exported one, whose own name is empty. Keys come in the order of their paths. The inner
    /// error says which key cannot be a file, and why.
    pub fn add(&mut self, name: &str, item: TreeItem) -> io::Result<Result<(), String>> {
        if let Some(reason) = name.split('/').find_map(unsafe_name) {
            return Ok(Err(format!("{}: {reason}", escaped(&item.key))));
        }
        self.write_last(name)?;
        self.last = Some((name.to_owned(), item));
        Ok(Ok(()))
    }

    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        self.write_last("")?;
        if !self.verbatim.is_empty() {
            self.zip.start_file(VERBATIM_LIST, SimpleFileOptions::default())?;
            self.zip.write_all(self.verbatim.concat().as_bytes())?;
        }
        Ok(self.zip.finish()?.into_inner())
    }

    fn write_last(&mut self, next: &str) -> io::Result<()> {
        let Some((name, item)) = self.last.take() else { return Ok(()) };
        let is_folder = next.strip_prefix(&name).is_some_and(|rest| rest.starts_with('/'));
        let path = match &*name {
            "" => OWN_VALUE.to_owned(),
            name if is_folder => format!("{name}/{OWN_VALUE}"),
            _ => name,
        };
        if needs_verbatim(&path, item.value.as_bytes()) {
            self.verbatim.push(format!("{path}\n"));
        }
        let options = SimpleFileOptions::default().last_modified_time(time(item.timestamp));
        self.zip.start_file(path, options)?;
        self.zip.write_all(item.value.as_bytes())
    }
}

/// Why a segment cannot name a file in the folder where an archive is unpacked, which may be on any system.
fn unsafe_name(segment: &str) -> Option<&'static str> {
    let stem = segment.split('.').next().unwrap_or_default().trim_end().to_ascii_uppercase();
    let is_device = matches!(
        stem.as_bytes(),
        b"CON"
            | b"PRN"
            | b"AUX"
            | b"NUL"
            | [b'C', b'O', b'M', b'1'..=b'9']
            | [b'L', b'P', b'T', b'1'..=b'9']
    );
    let is_drive = matches!(segment.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    // Windows drops dots and spaces at the end of a name.
    let is_dots = !segment.is_empty() && segment.trim_end_matches(['.', ' ']).is_empty();
    if segment.contains('\\') || is_drive || is_dots || is_device {
        Some("on Windows, its name leads to another folder or to a device")
    } else if segment == VERBATIM_LIST {
        Some("its name is reserved in folders")
    } else {
        (segment.len() > MAX_NAME).then_some("its name is too long for a file")
    }
}

/// A time in Unix milliseconds, in UTC. The format begins in 1980.
fn time(millis: u64) -> DateTime {
    let timestamp = i64::try_from(millis).ok().and_then(|at| Timestamp::from_millisecond(at).ok());
    let time = timestamp.unwrap_or_default().to_zoned(TimeZone::UTC).datetime();
    let part = |part: i8| part.unsigned_abs();
    let (year, month, day) = (time.year().unsigned_abs(), part(time.month()), part(time.day()));
    let (hour, minute, second) = (part(time.hour()), part(time.minute()), part(time.second()));
    DateTime::from_date_and_time(year, month, day, hour, minute, second).unwrap_or_default()
}
