//! The encoding of a [`Lineage`]: a byte of flags, then the previous timestamp and the author if their flags are set.

use super::{DecodeError, Reader};
use crate::clock::Timestamp;
use crate::format::Format;
use crate::id::UserId;
use crate::version::{Lineage, Version};

/// Neither the flags of a version nor the byte before the writes of its fields have all of these bits.
const MARK: u8 = 0b111;
const PREVIOUS: u8 = 1 << 3;
const AUTHOR: u8 = 1 << 4;
/// Most keys are written by their owners, whose id is in the version anyway.
const BY_OWNER: u8 = 1 << 5;

pub(super) fn encode<B>(version: &Version<B>, out: &mut Vec<u8>) {
    let Some(Lineage { previous, author }) = version.lineage else { return };
    let (author, by) = match author {
        None => (None, 0),
        author if author == version.owner => (None, BY_OWNER),
        author => (author, AUTHOR),
    };
    out.push(MARK | by | previous.map_or(0, |_| PREVIOUS));
    out.extend(previous.iter().flat_map(|previous| previous.bits().to_le_bytes()));
    out.extend(author.iter().flat_map(UserId::as_bytes));
}

/// Returns a function of the version's owner, which comes later in the encoding.
pub(super) fn decode(
    reader: &mut Reader<'_>,
) -> Result<Option<impl Fn(Option<UserId>) -> Lineage + use<>>, DecodeError> {
    let is_marked = |flags: &u8| flags & !(PREVIOUS | AUTHOR | BY_OWNER) == MARK;
    if reader.format < Format::Four || !reader.bytes.get(reader.at).is_some_and(is_marked) {
        return Ok(None);
    }
    let flags = reader.u8()?;
    let has = move |bit| flags & bit != 0;
    let previous = has(PREVIOUS).then(|| reader.u64().map(Timestamp::from_bits)).transpose()?;
    let author = has(AUTHOR).then(|| reader.array().map(UserId::from_bytes)).transpose()?;
    Ok(Some(move |owner| Lineage { previous, author: if has(BY_OWNER) { owner } else { author } }))
}
