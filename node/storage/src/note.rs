//! Small files in which a node notes what its other files should contain.
//!
//! A note is one line: a checksum and JSON. A node works without its notes, so a damaged one counts as missing.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Far above the size of any note.
const MAX_BYTES: u64 = 64 << 10;

pub fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
    let note = decode(&bytes);
    if note.is_none() {
        tracing::warn!(path = %path.display(), "this file is damaged; the node works without it");
    }
    note
}

/// Overwrites the file in place, which needs no free space, and does not sync it.
pub fn write(path: &Path, note: &impl Serialize) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    file.write_all(encode(note)?.as_bytes())
}

fn encode(note: &impl Serialize) -> io::Result<String> {
    let json = serde_json::to_string(note)?;
    Ok(format!("{} {json}\n", checksum(&json)))
}

/// The end of a longer, earlier note may follow the line.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let line = bytes.split(|byte| *byte == b'\n').next()?;
    let (sum, json) = str::from_utf8(line).ok()?.split_once(' ')?;
    serde_json::from_str(json).ok().filter(|_| sum == checksum(json))
}

fn checksum(json: &str) -> String {
    format!("{:08x}", crc32c::crc32c(json.as_bytes()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_note_is_read_whatever_follows_it(note: String, rest: Vec<u8>) {
            let bytes = [encode(&note).unwrap().into_bytes(), rest].concat();
            prop_assert_eq!(decode(&bytes), Some(note));
        }

        #[test]
        fn a_note_with_a_flipped_bit_is_not_read(note: String, at: prop::sample::Index, bit in 0..8u8) {
            let mut bytes = encode(&note).unwrap().into_bytes();
            let at = at.index(bytes.len());
            bytes[at] ^= 1u8 << bit;
            prop_assert_eq!(decode::<String>(&bytes), None);
        }
    }
}
