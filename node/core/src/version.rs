//! Versions: each is one write of one record.

use std::sync::Arc;

use thiserror::Error;

use crate::clock::{Timestamp, UnixMillis};
use crate::fields::FieldWrites;
use crate::flags::flags;
use crate::id::{NodeId, NodeTag, UserId, VersionId};
use crate::merge::Rank;
use crate::metadata::Meta;
use crate::value::Value;
use crate::version_vector::VersionVector;

/// The node that accepted a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub node: NodeId,
    /// When that node first started. It is in every version, so that any node can order any two.
    pub first_started: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version<B = Body> {
    pub timestamp: Timestamp,
    pub origin: Origin,
    pub uuid: VersionId,
    /// When the key was first written; later writes keep it.
    pub created_at: UnixMillis,
    /// Who first wrote the key; later writes keep it.
    pub owner: Option<UserId>,
    pub expires_at: Option<UnixMillis>,
    /// What it replaced, directly or through others, but for versions that every node has: an overwrite, and no
    /// conflict. Without entries of its own origin, whose versions replace each other anyway. Empty before format 3.
    pub replaced: VersionVector,
    /// The last write of each field, if they merge separately. Nothing for a write of the whole record.
    pub fields: Option<Arc<FieldWrites>>,
    /// Nothing before format 4.
    pub lineage: Option<Lineage>,
    pub body: B,
}

/// How a version came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// The timestamp of the version that its origin had before. It shows where a [history](crate::past) has gaps.
    pub previous: Option<Timestamp>,
    /// The user who wrote this version.
    pub author: Option<UserId>,
}

/// A version without the bytes of its body: enough for every decision.
pub type Head = Version<BodyKind>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    Value(Value),
    Meta(Meta),
    /// The record was deleted.
    Tombstone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyKind {
    Value,
    Meta,
    /// The record was deleted.
    Tombstone,
}

impl Body {
    pub const fn kind(&self) -> BodyKind {
        match self {
            Self::Value(_) => BodyKind::Value,
            Self::Meta(_) => BodyKind::Meta,
            Self::Tombstone => BodyKind::Tombstone,
        }
    }
}

/// Why a record reads as absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Absence {
    #[error("never written")]
    NeverWritten,
    #[error("deleted at {0}")]
    DeletedAt(UnixMillis),
    #[error("expired at {0}")]
    ExpiredAt(UnixMillis),
}

impl<B> Version<B> {
    /// Whether the writer of this version knew `other`, so that no conflict was between them.
    pub fn knew<C>(&self, other: &Version<C>) -> bool {
        self.origin.node == other.origin.node
            || self.replaced.includes(NodeTag::of(other.origin.node), other.timestamp)
    }

    /// The node and the timestamp of each write that this version consists of.
    pub fn writes(&self) -> impl Iterator<Item = (NodeId, Timestamp)> {
        let of_fields = self.fields.iter().flat_map(|fields| fields.iter());
        let of_fields = of_fields.map(|write| (write.origin.node, write.timestamp));
        std::iter::once((self.origin.node, self.timestamp)).chain(of_fields)
    }

    pub const fn rank(&self) -> Rank {
        Rank {
            timestamp: self.timestamp,
            origin_started: self.origin.first_started,
            uuid: self.uuid,
        }
    }

    fn absence_of(&self, body: BodyKind, now: UnixMillis) -> Option<Absence> {
        match (body, self.expires_at) {
            (BodyKind::Tombstone, _) => Some(Absence::DeletedAt(self.timestamp.millis())),
            (_, Some(at)) if at <= now => Some(Absence::ExpiredAt(at)),
            _ => None,
        }
    }

    pub fn with_body<C>(self, body: C) -> Version<C> {
        Version {
            timestamp: self.timestamp,
            origin: self.origin,
            uuid: self.uuid,
            created_at: self.created_at,
            owner: self.owner,
            expires_at: self.expires_at,
            replaced: self.replaced,
            fields: self.fields,
            lineage: self.lineage,
            body,
        }
    }
}

impl Version<Body> {
    /// See [`Head::absence`].
    pub fn absence(&self, now: UnixMillis) -> Option<Absence> {
        self.absence_of(self.body.kind(), now)
    }

    /// Whether both have the same bytes, type, flags and expiry, or the same metadata.
    pub fn has_content_of(&self, other: &Self) -> bool {
        let has_same_body = match (&self.body, &other.body) {
            (Body::Value(own), Body::Value(value)) => {
                own.content_type == value.content_type
                    && flags(self.uuid) == flags(other.uuid)
                    && (own == value || own.bytes().ok() == value.bytes().ok())
            }
            (own, body) => own == body,
        };
        has_same_body && self.expires_at == other.expires_at
    }

    pub fn head(&self) -> Head {
        Version {
            timestamp: self.timestamp,
            origin: self.origin,
            uuid: self.uuid,
            created_at: self.created_at,
            owner: self.owner,
            expires_at: self.expires_at,
            replaced: self.replaced.clone(),
            fields: self.fields.clone(),
            lineage: self.lineage,
            body: self.body.kind(),
        }
    }
}

impl Head {
    /// Why the record reads as absent at `now`; nothing if it does not.
    ///
    /// An expired version is its own tombstone: expiry writes nothing.
    pub fn absence(&self, now: UnixMillis) -> Option<Absence> {
        self.absence_of(self.body, now)
    }

    /// The expiry of a value that ends before its own timestamp, since timestamps were ahead of the time.
    pub fn early_expiry(&self) -> Option<Timestamp> {
        self.expires_at.map(Timestamp::at).filter(|at| at.millis() < self.timestamp.millis())
    }

    /// From when on the record reads as absent: the time of a delete, or of an expiry, which may be in the
    /// future. The version can be purged once the purge horizon has passed this. Nothing for a version
    /// that does not expire.
    pub fn absent_from(&self) -> Option<Timestamp> {
        match (self.body, self.expires_at) {
            (BodyKind::Tombstone, _) => Some(self.timestamp),
            (_, Some(at)) => Some(self.timestamp.max(Timestamp::at(at))),
            _ => None,
        }
    }
}
