//! Pages of long lists, and the cursors with which clients request the next page.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use thiserror::Error;

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, P> {
    pub items: Vec<T>,
    /// Where the next page begins. `None` after the last one.
    pub next: Option<P>,
}

/// A position in a list, which clients get and return as an opaque text (`after`, `Last-Event-ID`).
pub trait Cursor: Sized {
    /// Distinguishes positions in different lists.
    const TAG: u8;

    fn parts(&self) -> Vec<Vec<u8>>;

    fn from_parts(parts: &[&[u8]]) -> Option<Self>;

    fn to_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(join(Self::TAG, &self.parts()))
    }

    fn from_text(text: &str) -> Result<Self, BadCursor> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_text| BadCursor)?;
        let rest = bytes.strip_prefix(&[Self::TAG]).ok_or(BadCursor)?;
        let parts = split(rest).ok_or(BadCursor)?;
        Self::from_parts(&parts).ok_or(BadCursor)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a cursor of this list; leave it out to start from the beginning")]
pub struct BadCursor;

pub(super) fn join(tag: u8, parts: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = vec![tag];
    for part in parts {
        // Parts are numbers and keys of rows, far shorter than 64 KiB.
        let length = u16::try_from(part.len()).unwrap_or(u16::MAX);
        bytes.extend(length.to_be_bytes());
        bytes.extend(part);
    }
    bytes
}

fn split(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut parts = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let (part, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        parts.push(part);
        bytes = rest;
    }
    bytes.is_empty().then_some(parts)
}

/// Decodes a part that is a number.
pub(super) fn number(part: &[u8]) -> Option<u64> {
    part.try_into().ok().map(u64::from_be_bytes)
}
