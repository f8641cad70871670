//! The encoding of messages: postcard. Versions are compressed together where that is smaller.

use std::io::Read;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Frame, HorizonId, LogPosition, PeerRequest, PeerResponse, PeerRoute, RunId};
use crate::key::{KeyError, RecordId};
use crate::reconciliation::{DigestRequest, FetchList};
use crate::version::Version;
use crate::watermarks::Watermarks;
use crate::{codec, conflict};

/// The bytes are not a message of this kind.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("malformed {0}")]
pub struct WireError(pub &'static str);

impl PeerRequest {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Hello(hello) | Self::Join(hello) => encode(hello),
            Self::Begin(watermarks) | Self::Seen(watermarks) | Self::Proofs(watermarks) => {
                encode(watermarks)
            }
            Self::Compare(RunId(run), HorizonId(horizon), request) => {
                [run.as_slice(), horizon, &request.encode()].concat()
            }
            Self::Fetch(watermarks, run, fetch) => encode(&(watermarks, run, fetch)),
            Self::Push(watermarks, run, batch) => encode(&(watermarks, run, batch)),
            Self::ConfirmSync(watermarks, run) => encode(&(watermarks, run)),
            Self::FetchAll(watermarks, from) => encode(&(watermarks, from)),
            Self::Scan(watermarks, from) => encode(&(watermarks, from)),
        }
    }

    pub fn decode(route: PeerRoute, bytes: &[u8]) -> Result<Self, WireError> {
        let name = route.name();
        Ok(match route {
            PeerRoute::Hello => Self::Hello(decode(name, bytes)?),
            PeerRoute::Join => Self::Join(decode(name, bytes)?),
            PeerRoute::Begin => Self::Begin(decode(name, bytes)?),
            PeerRoute::Compare => {
                let (run, rest) = bytes.split_first_chunk().ok_or(WireError(name))?;
                let (horizon, request) = rest.split_first_chunk().ok_or(WireError(name))?;
                let request = DigestRequest::decode(request).map_err(|_why| WireError(name))?;
                Self::Compare(RunId(*run), HorizonId(*horizon), request)
            }
            PeerRoute::Fetch => {
                let (watermarks, run, fetch): (Watermarks, RunId, FetchList) = decode(name, bytes)?;
                fetch.check().map_err(|_why| WireError(name))?;
                Self::Fetch(watermarks, run, fetch)
            }
            PeerRoute::Push => {
                let (watermarks, run, batch) = decode(name, bytes)?;
                Self::Push(watermarks, run, batch)
            }
            PeerRoute::ConfirmSync => {
                let (watermarks, run) = decode(name, bytes)?;
                Self::ConfirmSync(watermarks, run)
            }
            PeerRoute::FetchAll => {
                let (watermarks, from) = decode(name, bytes)?;
                Self::FetchAll(watermarks, from)
            }
            PeerRoute::Scan => {
                let (watermarks, from) = decode(name, bytes)?;
                Self::Scan(watermarks, from)
            }
            PeerRoute::Proofs => Self::Proofs(decode(name, bytes)?),
            PeerRoute::Seen => Self::Seen(decode(name, bytes)?),
            _ => return Err(WireError(name)),
        })
    }
}

impl PeerResponse {
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let response = decode("response", bytes)?;
        if let Self::Compared(response) = &response {
            response.check().map_err(|_why| WireError("response"))?;
        }
        Ok(response)
    }
}

impl Frame {
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        decode("frame", bytes)
    }
}

/// Asks for the stream of a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamRequest {
    pub watermarks: Watermarks,
    /// Where to go on from.
    pub position: LogPosition,
}

/// Ends a [`StreamRequest`], and asks for frames with their intervals.
const WITH_INTERVALS: u8 = 1;

impl StreamRequest {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = <[u8; 32]>::from(self.watermarks).to_vec();
        bytes.extend(encode(&self.position));
        bytes.push(WITH_INTERVALS);
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let malformed = WireError("stream request");
        let (watermarks, rest) = bytes.split_first_chunk::<32>().ok_or(malformed.clone())?;
        match postcard::take_from_bytes(rest) {
            Ok((position, [WITH_INTERVALS])) => {
                Ok(Self { watermarks: (*watermarks).into(), position })
            }
            _ => Err(malformed),
        }
    }
}

pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    // Only a sequence of unknown length could fail; there is none.
    postcard::to_vec(message).unwrap_or_default()
}

/// Lengths in the message are not trusted: no more is allocated than bytes arrived.
pub(crate) fn decode<T: DeserializeOwned>(
    what: &'static str,
    bytes: &[u8],
) -> Result<T, WireError> {
    match postcard::take_from_bytes(bytes) {
        Ok((message, [])) => Ok(message),
        _ => Err(WireError(what)),
    }
}

/// The most bytes that are sent of one record: the largest value that can be configured (64 MiB), with some margin.
pub const MAX_RECORD_BYTES: usize = 65 << 20;
/// The most bytes of a batch that is accepted: such a record, and the others of its message.
pub const MAX_BATCH_BYTES: usize = 90 << 20;

/// Smaller batches are not compressed: they hardly ever shrink.
const COMPRESS_FROM: usize = 512;
/// The fastest regular level of zstd, since the network between nodes is fast as well.
const LEVEL: i32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedVersion {
    /// The record's key as on disk.
    pub record: Bytes,
    /// As written by [`codec::encode`].
    pub version: Bytes,
}

/// Versions that are sent together, compressed if that makes them smaller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionBatch {
    /// Bytes once unpacked; 0 if they are not compressed.
    unpacked: u32,
    bytes: Bytes,
}

impl VersionBatch {
    pub fn pack(versions: &[EncodedVersion]) -> Self {
        if versions.is_empty() {
            return Self::default();
        }
        let plain = if versions.iter().any(EncodedVersion::is_too_large) {
            encode(&versions.iter().map(EncodedVersion::compacted).collect::<Vec<_>>())
        } else {
            encode(&versions)
        };
        Self { unpacked: 0, bytes: plain.into() }.compressed()
    }

    /// The same versions, compressed if that makes them smaller.
    #[must_use]
    pub fn compressed(&self) -> Self {
        if self.unpacked == 0
            && self.len() >= COMPRESS_FROM
            && let Ok(unpacked) = u32::try_from(self.len())
            && let Ok(packed) = zstd::bulk::compress(&self.bytes, LEVEL)
            && packed.len() < self.len()
        {
            return Self { unpacked, bytes: packed.into() };
        }
        self.clone()
    }

    /// Fails for more than [`MAX_BATCH_BYTES`] bytes.
    pub fn unpack(&self) -> Result<Vec<EncodedVersion>, WireError> {
        if self.bytes.is_empty() {
            return Ok(Vec::new());
        }
        if self.unpacked == 0 {
            return decode("batch", &self.bytes);
        }
        decode("batch", &self.decompress()?)
    }

    /// The versions of both batches, uncompressed; nothing if one cannot be unpacked.
    pub(super) fn concat(&self, other: &Self) -> Option<Self> {
        if self.is_empty() || other.is_empty() {
            return Some(if self.is_empty() { other.clone() } else { self.clone() });
        }
        let mut all = self.unpack().ok()?;
        all.extend(other.unpack().ok()?);
        Some(Self { unpacked: 0, bytes: encode(&all).into() })
    }

    /// Bytes in the message.
    pub const fn len(&self) -> usize {
        self.bytes.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    fn decompress(&self) -> Result<Vec<u8>, WireError> {
        let length = self.unpacked as usize;
        if length > MAX_BATCH_BYTES {
            return Err(WireError("batch"));
        }
        let malformed = |_io| WireError("batch");
        let decoder = zstd::Decoder::new(self.bytes.as_ref()).map_err(malformed)?;
        // Not allocated by the announced length: it may be wrong.
        let mut plain = Vec::new();
        let read = decoder.take(length as u64 + 1).read_to_end(&mut plain).map_err(malformed)?;
        if read == length { Ok(plain) } else { Err(WireError("batch")) }
    }
}

impl EncodedVersion {
    pub fn decode(&self) -> Result<(RecordId, Version), VersionError> {
        let record = RecordId::decode(&self.record)?;
        Ok((record, codec::decode(&self.version)?))
    }

    /// Approximate bytes in a batch.
    pub fn size(&self) -> usize {
        self.record.len() + self.version.len() + 8
    }

    fn is_too_large(&self) -> bool {
        self.size() > MAX_RECORD_BYTES
    }

    /// Only records of conflicts can be too large: no client can write such a value.
    fn compacted(&self) -> Self {
        let version = self.is_too_large().then(|| conflict::compacted(&self.version)).flatten();
        Self {
            record: self.record.clone(),
            version: version.unwrap_or_else(|| self.version.clone()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum VersionError {
    #[error("its key is malformed: {0}")]
    Key(#[from] KeyError),
    #[error(transparent)]
    Version(#[from] codec::DecodeError),
}
