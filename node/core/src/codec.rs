//! The encoding of versions, on disk and between nodes.
//!
//! Formats 1 to 4 ([`Format`]). Integers are little-endian.
//!
//! | part | bytes | |
//! | --- | --- | --- |
//! | format | 1 | [`Format::number`] |
//! | *only in a row of `data`:* sequence | 8 | local commit sequence |
//! | *only in a row of `data`:* revisions | 1 + 24 each | how many older versions are kept; timestamp and uuid of each, newest first |
//! | *from format 4 on:* writes of fields | 1 + some | only if the version has them: the byte 3, then see `codec/fields.rs` |
//! | *from format 4 on:* lineage | 1 + 0 to 24 | only if the version has one: see `codec/lineage.rs` |
//! | flags | 1 | bits 0–1 body, then which optional parts follow |
//! | timestamp, origin, its first start, uuid | 8, 16, 8, 16 | |
//! | expires, owner, created | 8, 16, 8 | each only if its flag is set; created is the timestamp's otherwise |
//! | replaced | 1 + 14 each | only if its flag is set, from format 3 on: 6 bytes of a node's id and a timestamp |
//! | body | the rest | see below |
//! | *from format 2 on:* checksum | 4 | CRC-32C of everything after the local fields up to here |
//!
//! A value is its content type (length byte and text, unless JSON), its length (4 bytes, if it is a
//! zstd frame), then the bytes. Metadata is a byte of flags and the fields they stand for. A
//! tombstone is empty. The checksum is computed where a version is encoded, and checked wherever a
//! whole version is decoded. It finds errors in memory and in transit, which the checksums on disk
//! do not cover.
//!
//! Laws, each a property test: every version decodes to what was encoded; no bytes make decoding
//! panic.

mod fields;
mod lineage;

use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use crate::acks::RequiredAcks;
use crate::clock::{Timestamp, UnixMillis};
use crate::format::Format;
use crate::id::{GroupId, NodeId, NodeTag, UserId, VersionId};
use crate::metadata::Meta;
use crate::metadata::Mode;
use crate::value::{ContentType, Data, Value};
use crate::version::{Body, BodyKind, Head, Origin, Version};
use crate::version_vector::VersionVector;

/// The most revisions that a row can list.
pub const MAX_REVISIONS: usize = 255;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// Written by another release.
    #[error("format {found} is unknown; this build reads formats 1 to {}", Format::NEWEST.number())]
    Format { found: u8 },
    #[error("truncated at byte {0}")]
    Short(usize),
    /// The content changed after it was written.
    #[error("the checksum does not match the content")]
    Checksum,
    #[error("{0} is malformed")]
    Field(&'static str),
}

/// The fields of a row that its node has for itself. They are not replicated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalFields {
    /// The position in this node's commit order.
    pub sequence: u64,
    /// The older versions kept in `revisions`, newest first. One whose value the next version repeated is listed twice.
    pub revisions: Vec<RevisionId>,
}

/// Identifies a row of `revisions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionId {
    pub timestamp: Timestamp,
    pub uuid: VersionId,
}

mod flag {
    pub(super) const BODY: u8 = 0b11;
    pub(super) const META: u8 = 1;
    pub(super) const TOMBSTONE: u8 = 2;
    /// No kind of body: the writes of fields come before the flags.
    pub(super) const FIELDS: u8 = 3;
    pub(super) const EXPIRES: u8 = 1 << 2;
    pub(super) const OWNER: u8 = 1 << 3;
    pub(super) const CREATED: u8 = 1 << 4;
    pub(super) const ZSTD: u8 = 1 << 5;
    pub(super) const CONTENT_TYPE: u8 = 1 << 6;
    pub(super) const REPLACED: u8 = 1 << 7;
}

mod field {
    pub(super) const OWNER: u8 = 1;
    pub(super) const GROUP: u8 = 1 << 1;
    pub(super) const MODE: u8 = 1 << 2;
    pub(super) const TTL: u8 = 1 << 3;
    /// From format 3 on.
    pub(super) const ACKS: u8 = 1 << 4;
    /// From format 4 on.
    pub(super) const SITES: u8 = 1 << 5;
}

/// Bytes of the checksum.
const CHECKSUM: usize = 4;
/// Bytes of a [`RevisionId`].
const REVISION: usize = 24;

/// A version without local fields, as in `revisions` and in messages.
pub fn encode(version: &Version, format: Format) -> Vec<u8> {
    let format = format_for(version, format);
    let mut out = vec![format.number()];
    encode_version(version, format, &mut out);
    out
}

/// The value of a row of `data`. At most [`MAX_REVISIONS`] revisions are written; the oldest are omitted.
pub fn encode_row_value(local: &LocalFields, version: &Version, format: Format) -> Vec<u8> {
    let format = format_for(version, format);
    let mut out =
        Vec::with_capacity(128 + REVISION * local.revisions.len() + body_len(&version.body));
    out.push(format.number());
    out.extend_from_slice(&local.sequence.to_le_bytes());
    let kept = local.revisions.len().min(MAX_REVISIONS);
    out.push(u8::try_from(kept).unwrap_or(u8::MAX));
    for revision in &local.revisions[..kept] {
        out.extend_from_slice(&revision.timestamp.bits().to_le_bytes());
        out.extend_from_slice(revision.uuid.as_bytes());
    }
    encode_version(version, format, &mut out);
    out
}

/// The format of a version or of the value of a row of `data`; nothing if this build does not know it.
pub fn format_of(bytes: &[u8]) -> Option<Format> {
    bytes.first().copied().and_then(Format::of)
}

/// Decodes a version without local fields. The body shares the memory of `bytes`.
pub fn decode(bytes: &Bytes) -> Result<Version, DecodeError> {
    let mut reader = Reader::new(bytes)?;
    decode_version(&mut reader, bytes)
}

/// Decodes the value of a row of `data`. The body shares the memory of `bytes`.
pub fn decode_row_value(bytes: &Bytes) -> Result<(LocalFields, Version), DecodeError> {
    let mut reader = Reader::new(bytes)?;
    let local = decode_local(&mut reader)?;
    Ok((local, decode_version(&mut reader, bytes)?))
}

/// Decodes the version in the value of a row of `data`. The body shares the memory of `bytes`.
pub fn decode_row_version(bytes: &Bytes) -> Result<Version, DecodeError> {
    decode_version(&mut Reader::after_local(bytes)?, bytes)
}

/// The value of a row of `data`, of which only the head was decoded so far.
#[derive(Debug)]
pub struct RowHead<'a> {
    pub head: Head,
    flags: u8,
    /// At the start of the version, and of its body.
    version: Reader<'a>,
    body: Reader<'a>,
}

impl<'a> RowHead<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let version = Reader::after_local(bytes)?;
        let mut body = version.clone();
        let (flags, head) = decode_head(&mut body)?;
        Ok(Self { head, flags, version, body })
    }

    /// The bytes of the value, without a copy. `None` if they are compressed, or if the version is no value.
    pub fn plain_value(&self) -> Result<Option<&'a [u8]>, DecodeError> {
        self.version.check()?;
        let data = self.data()?.filter(|_| self.flags & flag::ZSTD == 0);
        Ok(data.and_then(|data| data.bytes.get(data.at..)))
    }

    /// The length of a compressed value once it is decompressed.
    pub fn decompressed_len(&self) -> Option<usize> {
        let mut data = self.data().ok()?.filter(|_| self.flags & flag::ZSTD != 0)?;
        Some(data.u32().ok()? as usize)
    }

    /// Whether the version has this value, stored in the same way. Nothing is copied or decompressed.
    pub fn has_value(&self, value: &Value) -> bool {
        let Ok(Some(data)) = self.data() else { return false };
        let (stored, bytes) = match &value.data {
            Data::Plain(bytes) => (data.bytes.get(data.at..), bytes),
            Data::Zstd { frame, .. } => (data.bytes.get(data.at + size_of::<u32>()..), frame),
        };
        let content_type = data.bytes.get(self.body.at + 1..data.at);
        let own_type = (!value.content_type.is_json()).then(|| value.content_type.as_str());
        (self.flags & flag::ZSTD != 0) == matches!(value.data, Data::Zstd { .. })
            && content_type == own_type.map(str::as_bytes)
            && stored == Some(bytes)
    }

    /// What follows the content type of a value.
    fn data(&self) -> Result<Option<Reader<'a>>, DecodeError> {
        if self.head.body != BodyKind::Value {
            return Ok(None);
        }
        let mut reader = self.body.clone();
        if self.flags & flag::CONTENT_TYPE != 0 {
            let length = reader.u8()?;
            reader.take(length.into())?;
        }
        Ok(Some(reader))
    }
}

/// Decodes the value of a row of `data` without the body.
pub fn decode_row_head(bytes: &[u8]) -> Result<(LocalFields, Head), DecodeError> {
    let mut reader = Reader::new(bytes)?;
    let local = decode_local(&mut reader)?;
    let (_, head) = decode_head(&mut reader)?;
    Ok((local, head))
}

/// The version in the value of a row of `data`, as [`encode`] returns it; nothing if it is truncated.
pub fn version_in_row_value(value: &[u8]) -> Option<Vec<u8>> {
    version_parts(value).map(|parts| parts.concat())
}

/// Like [`version_in_row_value`] without a copy: what precedes the local fields, and what follows them.
pub fn version_parts(value: &[u8]) -> Option<[&[u8]; 2]> {
    let kept = usize::from(*value.get(9)?);
    Some([&value[..1], value.get(10 + REVISION * kept..)?])
}

/// No version loses its fields or its lineage, whatever format is asked for.
fn format_for(version: &Version, format: Format) -> Format {
    if version.fields.is_some() || version.lineage.is_some() {
        format.max(Format::Four)
    } else {
        format
    }
}

fn body_len(body: &Body) -> usize {
    match body {
        Body::Value(value) => value.stored_len() + value.content_type.as_str().len(),
        Body::Meta(_) => 48,
        Body::Tombstone => 0,
    }
}

fn encode_version(version: &Version, format: Format, out: &mut Vec<u8>) {
    let start = out.len();
    if let Some(writes) = &version.fields {
        out.push(flag::FIELDS);
        fields::encode(writes, out);
    }
    encode_head(version, body_flags(&version.body), format, out);
    encode_body(&version.body, format, out);
    if format >= Format::Two {
        let checksum = crc32c::crc32c(&out[start..]);
        out.extend_from_slice(&checksum.to_le_bytes());
    }
}

fn encode_head<B>(version: &Version<B>, body_flags: u8, format: Format, out: &mut Vec<u8>) {
    lineage::encode(version, out);
    let created = version.created_at != version.timestamp.millis();
    let replaced = (format >= Format::Three).then_some(&version.replaced);
    let replaced = replaced.filter(|replaced| !replaced.is_empty());
    let optional = [
        (version.expires_at.is_some(), flag::EXPIRES),
        (version.owner.is_some(), flag::OWNER),
        (created, flag::CREATED),
        (replaced.is_some(), flag::REPLACED),
    ];
    let set = |flags, (present, bit): (bool, u8)| if present { flags | bit } else { flags };
    out.push(optional.into_iter().fold(body_flags, set));
    out.extend_from_slice(&version.timestamp.bits().to_le_bytes());
    out.extend_from_slice(version.origin.node.as_bytes());
    out.extend_from_slice(&version.origin.first_started.0.to_le_bytes());
    out.extend_from_slice(version.uuid.as_bytes());
    out.extend(version.expires_at.iter().flat_map(|at| at.0.to_le_bytes()));
    out.extend(version.owner.iter().flat_map(UserId::as_bytes));
    if created {
        out.extend_from_slice(&version.created_at.0.to_le_bytes());
    }
    if let Some(replaced) = replaced {
        encode_replaced(replaced, out);
    }
}

/// The oldest entries are left out if there are more than 255: less is known then.
fn encode_replaced(replaced: &VersionVector, out: &mut Vec<u8>) {
    let mut entries: Vec<_> = replaced.entries().collect();
    if entries.len() > usize::from(u8::MAX) {
        entries.sort_by_key(|(_, timestamp)| std::cmp::Reverse(*timestamp));
        entries.truncate(u8::MAX.into());
    }
    out.push(u8::try_from(entries.len()).unwrap_or(u8::MAX));
    for (node, timestamp) in entries {
        out.extend_from_slice(&node.0);
        out.extend_from_slice(&timestamp.bits().to_le_bytes());
    }
}

const fn kind_flags(kind: BodyKind) -> u8 {
    match kind {
        BodyKind::Value => 0,
        BodyKind::Meta => flag::META,
        BodyKind::Tombstone => flag::TOMBSTONE,
    }
}

fn body_flags(body: &Body) -> u8 {
    let Body::Value(value) = body else { return kind_flags(body.kind()) };
    let typed = if value.content_type.is_json() { 0 } else { flag::CONTENT_TYPE };
    typed | if matches!(value.data, Data::Zstd { .. }) { flag::ZSTD } else { 0 }
}

fn encode_body(body: &Body, format: Format, out: &mut Vec<u8>) {
    match body {
        Body::Tombstone => {}
        Body::Meta(meta) => encode_meta(meta, format, out),
        Body::Value(value) => encode_value(value, out),
    }
}

fn encode_value(value: &Value, out: &mut Vec<u8>) {
    if !value.content_type.is_json() {
        let text = value.content_type.as_str().as_bytes();
        out.push(u8::try_from(text.len()).unwrap_or(u8::MAX));
        out.extend(&text[..text.len().min(usize::from(u8::MAX))]);
    }
    match &value.data {
        Data::Plain(bytes) => out.extend_from_slice(bytes),
        Data::Zstd { length, frame } => {
            out.extend_from_slice(&length.to_le_bytes());
            out.extend_from_slice(frame);
        }
    }
}

fn encode_meta(meta: &Meta, format: Format, out: &mut Vec<u8>) {
    let acks = meta.acks.filter(|_| format >= Format::Three);
    let sites = meta.sites.filter(|_| format >= Format::Four);
    let fields = [
        (meta.owner.is_some(), field::OWNER),
        (meta.group.is_some(), field::GROUP),
        (meta.mode.is_some(), field::MODE),
        (meta.ttl.is_some(), field::TTL),
        (acks.is_some(), field::ACKS),
        (sites.is_some(), field::SITES),
    ];
    out.push(fields.into_iter().filter(|(present, _)| *present).map(|(_, bit)| bit).sum());
    out.extend(meta.owner.iter().flat_map(UserId::as_bytes));
    out.extend(meta.group.iter().flat_map(GroupId::as_bytes));
    out.extend(meta.mode.iter().flat_map(|mode| mode.bits().to_le_bytes()));
    out.extend(meta.ttl.iter().flat_map(|ttl| whole_millis(*ttl).to_le_bytes()));
    out.extend(acks.iter().flat_map(|acks| acks.bits().to_le_bytes()));
    out.extend(sites.map(NonZeroU8::get));
}

fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn decode_local(reader: &mut Reader<'_>) -> Result<LocalFields, DecodeError> {
    let sequence = reader.u64()?;
    let kept = reader.u8()?;
    // With room for the version that the next write replaces, which may be listed twice.
    let mut revisions = Vec::with_capacity(if kept > 0 { usize::from(kept) + 2 } else { 0 });
    for _ in 0..kept {
        let timestamp = Timestamp::from_bits(reader.u64()?);
        revisions.push(RevisionId { timestamp, uuid: VersionId::from_bytes(reader.array()?) });
    }
    Ok(LocalFields { sequence, revisions })
}

fn decode_head(reader: &mut Reader<'_>) -> Result<(u8, Head), DecodeError> {
    if reader.format < Format::Four || reader.bytes.get(reader.at) != Some(&flag::FIELDS) {
        return decode_plain_head(reader);
    }
    reader.take(1)?;
    let fields = Some(Arc::new(fields::decode(reader)?));
    let (flags, head) = decode_plain_head(reader)?;
    Ok((flags, Version { fields, ..head }))
}

fn decode_plain_head(reader: &mut Reader<'_>) -> Result<(u8, Head), DecodeError> {
    let lineage = lineage::decode(reader)?;
    let flags = reader.u8()?;
    let body = match flags & flag::BODY {
        0 => BodyKind::Value,
        flag::META => BodyKind::Meta,
        flag::TOMBSTONE => BodyKind::Tombstone,
        _ => return Err(DecodeError::Field("the kind of body")),
    };
    let timestamp = Timestamp::from_bits(reader.u64()?);
    let node = NodeId::from_bytes(reader.array()?);
    let origin = Origin { node, first_started: UnixMillis(reader.u64()?) };
    let uuid = VersionId::from_bytes(reader.array()?);
    let present = |bit| flags & bit != 0;
    let expires_at = present(flag::EXPIRES).then(|| reader.u64().map(UnixMillis)).transpose()?;
    let owner = present(flag::OWNER).then(|| reader.array().map(UserId::from_bytes)).transpose()?;
    let created = present(flag::CREATED).then(|| reader.u64().map(UnixMillis)).transpose()?;
    let created_at = created.unwrap_or(timestamp.millis());
    let mut replaced = VersionVector::default();
    if present(flag::REPLACED) {
        if reader.format < Format::Three {
            return Err(DecodeError::Field("the flags"));
        }
        for _ in 0..reader.u8()? {
            let node = NodeTag(reader.array()?);
            replaced.add_entry(node, Timestamp::from_bits(reader.u64()?));
        }
    }
    let head = Version {
        timestamp,
        origin,
        uuid,
        created_at,
        owner,
        expires_at,
        replaced,
        fields: None,
        lineage: lineage.map(|with_owner| with_owner(owner)),
        body,
    };
    Ok((flags, head))
}

fn decode_version(reader: &mut Reader<'_>, bytes: &Bytes) -> Result<Version, DecodeError> {
    reader.check()?;
    let (flags, head) = decode_head(reader)?;
    let body = match head.body {
        BodyKind::Value => Body::Value(decode_value(flags, reader, bytes)?),
        BodyKind::Meta => Body::Meta(decode_meta(reader)?),
        BodyKind::Tombstone => Body::Tombstone,
    };
    let read_to_the_end = matches!(head.body, BodyKind::Value) || reader.at == reader.bytes.len();
    if read_to_the_end { Ok(head.with_body(body)) } else { Err(DecodeError::Field("the end")) }
}

fn decode_value(flags: u8, reader: &mut Reader<'_>, bytes: &Bytes) -> Result<Value, DecodeError> {
    let content_type = if flags & flag::CONTENT_TYPE == 0 {
        ContentType::JSON
    } else {
        decode_content_type(reader)?
    };
    let length = (flags & flag::ZSTD != 0).then(|| reader.u32()).transpose()?;
    let rest = bytes.slice(reader.at..reader.bytes.len());
    let data = match length {
        Some(length) => Data::Zstd { length, frame: rest },
        None => Data::Plain(rest),
    };
    Ok(Value { content_type, data })
}

fn decode_content_type(reader: &mut Reader<'_>) -> Result<ContentType, DecodeError> {
    let malformed = DecodeError::Field("the content type");
    let length = usize::from(reader.u8()?);
    let text = std::str::from_utf8(reader.take(length)?).map_err(|_bytes| malformed.clone())?;
    match ContentType::parse(text) {
        Ok(parsed) if !parsed.is_json() => Ok(parsed),
        _ => Err(malformed),
    }
}

fn decode_meta(reader: &mut Reader<'_>) -> Result<Meta, DecodeError> {
    let fields = reader.u8()?;
    let present = |bit| fields & bit != 0;
    let last = match reader.format {
        Format::One | Format::Two => field::TTL,
        Format::Three => field::ACKS,
        Format::Four => field::SITES,
    };
    if fields >= last << 1 {
        return Err(DecodeError::Field("the metadata's fields"));
    }
    let owner =
        present(field::OWNER).then(|| reader.array().map(UserId::from_bytes)).transpose()?;
    let group =
        present(field::GROUP).then(|| reader.array().map(GroupId::from_bytes)).transpose()?;
    let mode = present(field::MODE).then(|| reader.mode()).transpose()?;
    let ttl = present(field::TTL).then(|| reader.u64().map(Duration::from_millis)).transpose()?;
    let acks = present(field::ACKS).then(|| reader.acks()).transpose()?;
    let sites = present(field::SITES).then(|| reader.sites()).transpose()?;
    Ok(Meta { owner, group, mode, ttl, acks, sites })
}

#[derive(Clone, Debug)]
struct Reader<'a> {
    format: Format,
    /// Without the checksum.
    bytes: &'a [u8],
    at: usize,
    checksum: Option<[u8; CHECKSUM]>,
}

impl<'a> Reader<'a> {
    /// Starts after the format number, which must be known.
    fn new(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let found = *bytes.first().ok_or(DecodeError::Short(0))?;
        let format = Format::of(found).ok_or(DecodeError::Format { found })?;
        match format {
            Format::One => Ok(Self { format, bytes, at: 1, checksum: None }),
            Format::Two | Format::Three | Format::Four => {
                let short = DecodeError::Short(bytes.len());
                let (bytes, checksum) = bytes.split_last_chunk().ok_or(short)?;
                Ok(Self { format, bytes, at: 1, checksum: Some(*checksum) })
            }
        }
    }

    /// Starts after the local fields of a row of `data`.
    fn after_local(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Self::new(bytes)?;
        let _sequence = reader.u64()?;
        let kept = usize::from(reader.u8()?);
        reader.take(REVISION * kept)?;
        Ok(reader)
    }

    /// Checks the remaining bytes against the checksum.
    fn check(&self) -> Result<(), DecodeError> {
        let Some(checksum) = self.checksum else { return Ok(()) };
        let left = self.bytes.get(self.at..).ok_or(DecodeError::Short(self.bytes.len()))?;
        let fits = crc32c::crc32c(left) == u32::from_le_bytes(checksum);
        if fits { Ok(()) } else { Err(DecodeError::Checksum) }
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], DecodeError> {
        let taken = self.bytes.get(self.at..self.at + count);
        let taken = taken.ok_or(DecodeError::Short(self.bytes.len()))?;
        self.at += count;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let short = DecodeError::Short(self.bytes.len());
        self.take(N)?.try_into().map_err(|_length| short)
    }

    fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array().map(u8::from_le_bytes)
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    fn mode(&mut self) -> Result<Mode, DecodeError> {
        let bits = self.array().map(u16::from_le_bytes)?;
        Mode::from_bits(bits.into()).map_err(|_bits| DecodeError::Field("the mode"))
    }

    fn acks(&mut self) -> Result<RequiredAcks, DecodeError> {
        let bits = self.array().map(u16::from_le_bytes)?;
        RequiredAcks::from_bits(bits).ok_or(DecodeError::Field("the number of nodes"))
    }

    fn sites(&mut self) -> Result<NonZeroU8, DecodeError> {
        NonZeroU8::new(self.u8()?).ok_or(DecodeError::Field("the number of sites"))
    }
}

#[cfg(test)]
mod tests;
