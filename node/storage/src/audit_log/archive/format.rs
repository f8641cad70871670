//! The file format of archives.
//!
//! ```text
//! magic | length 4 | header | (length 4 | row)… | trailer | length 4 | end
//! ```
//!
//! Header and trailer are JSON. The header has the position of the first entry. The trailer has the signed head over
//! the last one, and the offset of each 256th row.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use kvs_core::NodeId;
use kvs_core::audit::{SignedTreeHead, Verifier};
use serde::{Deserialize, Serialize};

use super::{ArchiveError, Part, SignedHeadWithKey, damaged, failed};
use crate::audit_log::appender::leaf_of;
use crate::audit_log::layout::{ResumePoint, TILE, json};
use crate::audit_log::{bytes_of, hex};

const MAGIC: &[u8] = b"kvs audit archive 1\n";
const END: &[u8] = b"\nkvs audit end 1\n";
/// Limit for rows, header and trailer, far above their real sizes.
const MAX_LENGTH: usize = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub node: NodeId,
    /// The sequence of the first entry.
    pub first: u64,
    pub count: u64,
    /// [`Self::begin`] in hexadecimal digits.
    #[serde(rename = "edge")]
    begin: String,
}

impl Header {
    /// The position of the first entry.
    pub(super) fn begin(&self) -> Option<ResumePoint> {
        ResumePoint::from_bytes(&bytes_of(&self.begin)?)
    }

    pub(super) fn has(&self, sequence: u64) -> bool {
        sequence.checked_sub(self.first).is_some_and(|at| at < self.count)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Trailer {
    pub(super) head: Option<SignedTreeHead>,
    pub(super) key: Option<String>,
    /// Offset of the first row of each tile.
    pub(super) tiles: Vec<u64>,
}

/// Reads an archive, which may be truncated or any other file.
pub(super) struct ArchiveReader<'a> {
    pub(super) path: &'a Path,
    pub(super) file: BufReader<File>,
}

impl<'a> ArchiveReader<'a> {
    pub(super) fn open(path: &'a Path) -> Result<Self, ArchiveError> {
        let file = File::open(path).map_err(failed(path))?;
        Ok(Self { path, file: BufReader::new(file) })
    }

    /// Reads the header. The first row follows.
    pub(super) fn header(&mut self) -> Result<Header, ArchiveError> {
        self.seek(SeekFrom::Start(0))?;
        if self.take(MAGIC.len())? != MAGIC {
            return Err(damaged(self.path, "it is no archive of an audit log"));
        }
        let bytes = self.row()?;
        self.json(&bytes)
    }

    /// Reads the next row.
    pub(super) fn row(&mut self) -> Result<Vec<u8>, ArchiveError> {
        let length = self.length()?;
        self.take(length as usize)
    }

    pub(super) fn trailer(&mut self) -> Result<Trailer, ArchiveError> {
        let tail = i64::try_from(4 + END.len()).unwrap_or_default();
        self.seek(SeekFrom::End(-tail))?;
        let length = self.length()?;
        if self.take(END.len())? != END {
            return Err(damaged(self.path, "its end is missing"));
        }
        self.seek(SeekFrom::End(-tail - i64::from(length)))?;
        let bytes = self.take(length as usize)?;
        self.json(&bytes)
    }

    pub(super) fn seek(&mut self, to: SeekFrom) -> Result<(), ArchiveError> {
        // Only fails for positions before the start.
        self.file.seek(to).map(drop).map_err(|_error| damaged(self.path, "it is too short"))
    }

    fn length(&mut self) -> Result<u32, ArchiveError> {
        Ok(self.take(4)?.try_into().map_or(u32::MAX, u32::from_be_bytes))
    }

    fn take(&mut self, length: usize) -> Result<Vec<u8>, ArchiveError> {
        if length > MAX_LENGTH {
            return Err(damaged(self.path, "a length in it is impossible"));
        }
        let mut bytes = vec![0; length];
        match self.file.read_exact(&mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(damaged(self.path, "it ends too early"))
            }
            Err(error) => Err(failed(self.path)(error)),
        }
    }
    fn json<T: for<'de> Deserialize<'de>>(&self, bytes: &[u8]) -> Result<T, ArchiveError> {
        serde_json::from_slice(bytes).map_err(|error| damaged(self.path, &error.to_string()))
    }
}

/// Writes an archive.
pub(super) struct ArchiveWriter<'a> {
    path: PathBuf,
    file: BufWriter<&'a File>,
    /// `None` if entries are not verified.
    verifier: Option<Verifier>,
    position: ResumePoint,
    tiles: Vec<u64>,
    /// Bytes written.
    at: u64,
}

impl<'a> ArchiveWriter<'a> {
    pub(super) fn begin(
        file: &'a File,
        path: &Path,
        part: &Part<'_>,
    ) -> Result<Self, ArchiveError> {
        let position = part.begin.clone();
        let node = part.node;
        let first = position.size();
        let count = part.count;
        let header = Header { node, first, count, begin: hex(&position.to_bytes()) };
        let mut writer = Self {
            path: path.to_owned(),
            file: BufWriter::new(file),
            verifier: part
                .checked
                .then(|| Verifier::resume(position.frontier.clone(), position.previous, [])),
            position,
            tiles: Vec::new(),
            at: 0,
        };
        writer.put(MAGIC)?;
        writer.put_sized(&json(&header))?;
        Ok(writer)
    }

    pub(super) fn add(&mut self, sequence: u64, row: &[u8]) -> Result<(), ArchiveError> {
        if let Some(verifier) = &mut self.verifier {
            verifier.push(sequence, row)?;
        }
        self.position.previous = leaf_of(row);
        self.position.frontier.append(self.position.previous);
        if sequence.is_multiple_of(TILE) || self.tiles.is_empty() {
            self.tiles.push(self.at);
        }
        self.put_sized(row)
    }

    /// Writes the trailer. Returns the position after the last entry.
    pub(super) fn finish(
        mut self,
        sign: impl FnOnce(&ResumePoint) -> Option<SignedHeadWithKey>,
    ) -> Result<ResumePoint, ArchiveError> {
        let (head, key) = sign(&self.position).unzip();
        let key = key.map(|key| hex(&key));
        let trailer = json(&Trailer { head, key, tiles: std::mem::take(&mut self.tiles) });
        self.put(&trailer)?;
        self.put(&length(&trailer))?;
        self.put(END)?;
        self.file.flush().map_err(failed(&self.path))?;
        Ok(self.position)
    }

    fn put_sized(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.put(&length(bytes))?;
        self.put(bytes)
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.at += bytes.len() as u64;
        self.file.write_all(bytes).map_err(failed(&self.path))
    }
}

fn length(bytes: &[u8]) -> [u8; 4] {
    // A length that does not fit is refused when it is read.
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_has_its_released_names() {
        let node = NodeId::new(uuid::Uuid::nil());
        let header = Header { node, first: 256, count: 1, begin: "00ff".into() };
        let json = serde_json::json!({ "node": node, "first": 256, "count": 1, "edge": "00ff" });
        assert_eq!(serde_json::to_value(header).unwrap(), json);
    }
}
