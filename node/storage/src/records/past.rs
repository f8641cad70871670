//! Compares records with what they were at an earlier time, or in a backup. The permissions of today apply.

use std::sync::Arc;

use kvs_core::erasure::Erasures;
use kvs_core::past::{Past, Search, Unknown};
use kvs_core::retention::Retentions;
use kvs_core::{Body, Kind, Prefix, RecordId, UnixMillis, Version};

use super::timeline::Timeline;
use super::{Cursor, Page, View};
use crate::erased;
use crate::local;
use crate::store::{Read, Store, StoreError, rows};

/// An earlier time.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub at: UnixMillis,
    /// Revisions that were replaced before this are hidden, unless their key has a retention period.
    pub oldest: UnixMillis,
}

/// Where earlier versions come from.
#[derive(Clone, Debug)]
pub enum Source {
    History(Moment),
    /// The store of a backup, and when that was made.
    Backup(Arc<dyn Store>, UnixMillis),
}

impl Source {
    pub const fn at(&self) -> UnixMillis {
        let (Self::History(Moment { at, .. }) | Self::Backup(_, at)) = self;
        *at
    }
}

/// A record now and then. One that the caller may not read has no versions.
#[derive(Debug)]
pub struct Comparison {
    pub record: RecordId,
    pub current: Option<Version>,
    pub past: Past,
}

/// Where a walk over the metadata and then the values of a prefix continues.
#[derive(Clone, Debug)]
pub struct RecordPosition(pub(super) Vec<u8>);

impl RecordPosition {
    pub fn first(kind: Kind) -> Self {
        Self(vec![kind as u8])
    }

    fn kind(&self) -> Kind {
        if self.0.starts_with(&[Kind::Meta as u8]) { Kind::Meta } else { Kind::Value }
    }

    /// The remaining rows of its kind at and below a prefix.
    pub(super) fn rest(&self, prefix: &Prefix) -> (Vec<u8>, Vec<u8>) {
        let (start, end) = prefix.range_with_own(self.kind());
        (self.0.clone().clamp(start, end.clone()), end)
    }

    /// What comes after those.
    pub(super) fn after_rest(&self) -> Option<Self> {
        (self.kind() == Kind::Meta).then(|| Self::first(Kind::Value))
    }
}

impl Cursor for RecordPosition {
    const TAG: u8 = b'r';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.0.clone()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [position @ [kind, ..]] = parts else { return None };
        Kind::from_byte(*kind).map(|_| Self(position.to_vec()))
    }
}

impl View<'_> {
    /// From when on the node can name every key that existed at or below a prefix.
    pub fn complete_from(&self, prefix: &Prefix) -> Result<UnixMillis, StoreError> {
        Ok(local::retentions(self.read)?.complete_from(prefix.as_str(), self.purge_horizon()?))
    }

    fn purge_horizon(&self) -> Result<UnixMillis, StoreError> {
        Ok(local::purge_horizon(self.read)?.unwrap_or_default().millis())
    }

    /// What a record was at an earlier time.
    pub fn past(&self, record: &RecordId, moment: Moment) -> Result<Past, StoreError> {
        let (source, start) = (Source::History(moment), record.encode());
        let reader = PastReader::new(*self, &source)?;
        let mut timeline = reader.timeline(&start, &rows::after_record(start.clone()));
        let past = reader.next(&mut timeline)?.map_or(Ok(None), |found| found.past);
        let may_be_purged = past == Ok(None) && moment.at < reader.complete_from(record);
        Ok(if may_be_purged { Err(Unknown) } else { past })
    }

    /// The records at and below a prefix that may have been different. A page ends with `limit` of them, or once their
    /// values reach `bytes`.
    pub fn differences(
        &self,
        prefix: &Prefix,
        source: &Source,
        from: &RecordPosition,
        limit: usize,
        mut bytes: usize,
    ) -> Result<Page<Comparison, RecordPosition>, StoreError> {
        let reader = PastReader::new(*self, source)?;
        let (start, end) = from.rest(prefix);
        let mut timeline = reader.timeline(&start, &end);
        let mut items = Vec::new();
        for _ in 0..self.scan_keys {
            let Some(mut found) = reader.next(&mut timeline)? else {
                return Ok(Page { items, next: from.after_rest() });
            };
            found.past =
                found.past.map(|past| past.filter(|past| past.absence(source.at()).is_none()));
            let current =
                found.current.as_ref().filter(|current| current.absence(self.now).is_none());
            let is_same = match (current, &found.past) {
                (Some(current), Ok(Some(past))) => {
                    current.has_content_of(past)
                        && (current.owner == past.owner || found.record.kind == Kind::Meta)
                }
                (current, past) => current.is_none() && *past == Ok(None),
            };
            if is_same {
                continue;
            }
            for version in found.current.iter().chain(found.past.iter().flatten()) {
                if let Body::Value(value) = &version.body {
                    bytes = bytes.saturating_sub(value.len());
                }
            }
            items.push(found);
            if items.len() >= limit || bytes == 0 {
                break;
            }
        }
        Ok(Page { items, next: Some(RecordPosition(timeline.position().to_vec())) })
    }

    /// Whether the caller may read a version of a record whose newest version is `newest`.
    pub(super) fn may_read_version(
        &self,
        record: &RecordId,
        newest: &Version,
        version: &Version,
    ) -> Result<bool, StoreError> {
        let key = &record.key;
        match record.kind {
            Kind::Value if self.is_withdrawn(key, version)? => Ok(false),
            _ if key.is_system() || self.caller.is_unrestricted() => Ok(!key.is_system()),
            Kind::Meta => self.may_read_metadata(key),
            Kind::Value => Ok(self.may_read_revision(
                key,
                &self.acl_context(key, Some(newest.head()))?,
                version,
            )),
        }
    }
}

pub(super) struct PastReader<'a> {
    view: View<'a>,
    source: &'a Source,
    retentions: Retentions,
    erasures: Erasures,
    purge_horizon: UnixMillis,
}

impl<'a> PastReader<'a> {
    pub(super) fn new(view: View<'a>, source: &'a Source) -> Result<Self, StoreError> {
        let (retentions, purge_horizon) = (local::retentions(view.read)?, view.purge_horizon()?);
        Ok(Self { view, source, retentions, erasures: erased::stored(view.read)?, purge_horizon })
    }

    pub(super) fn timeline(&self, start: &[u8], end: &[u8]) -> Timeline<'a> {
        let backup: Option<&dyn Read> = match self.source {
            Source::History(_) => None,
            Source::Backup(store, _) => Some(&**store),
        };
        Timeline::new(self.view.read, backup, start, end)
    }

    pub(super) fn next(
        &self,
        timeline: &mut Timeline<'_>,
    ) -> Result<Option<Comparison>, StoreError> {
        let Some((record, current)) = timeline.next()? else { return Ok(None) };
        let newest = if current.is_some() { current.clone() } else { timeline.older()? };
        let newest = match newest {
            Some(newest) if self.view.may_read_version(&record, &newest, &newest)? => newest,
            _ => return Ok(Some(Comparison { record, current: None, past: Ok(None) })),
        };
        if let Some(current) = &current {
            self.view.note(&current.head());
        }
        let past = match self.source {
            Source::History(moment) => {
                self.search(&record, &newest, current.is_some(), timeline, *moment)?
            }
            Source::Backup(..) if current.is_some() => Ok(timeline.older()?),
            Source::Backup(..) => Ok(Some(newest.clone())),
        };
        let past = match past {
            // A backup still has the values that were erased after it.
            Ok(Some(past))
                if record.kind == Kind::Value
                    && matches!(self.source, Source::Backup(..))
                    && self.erasures.covers(&record.key, &past.head()) =>
            {
                Err(Unknown)
            }
            Ok(Some(past))
                if (past.owner != newest.owner
                    || self.view.is_withdrawn(&record.key, &past)?)
                    && !self.view.may_read_version(&record, &newest, &past)? =>
            {
                Err(Unknown)
            }
            past => past,
        };
        Ok(Some(Comparison { record, current, past }))
    }

    fn search(
        &self,
        record: &RecordId,
        newest: &Version,
        is_current: bool,
        timeline: &mut Timeline<'_>,
        moment: Moment,
    ) -> Result<Past, StoreError> {
        // Gaps do not show all erased versions: no later one names a write that lost a conflict.
        let erasure = self.erasures.of(&record.key).filter(|_| record.kind == Kind::Value);
        if erasure.is_some_and(|erasure| moment.at < erasure.up_to.millis()) {
            return Ok(Err(Unknown));
        }
        let is_retained = self.retentions.retains(record.key.as_str());
        let mut search = Search::new(moment.at, is_current.then_some(newest.timestamp));
        let mut next = Some(newest.clone());
        let mut replaced_at = None;
        while let Some(version) = next {
            let written = version.timestamp.millis();
            replaced_at = Some(written).filter(|written| *written > moment.at).or(replaced_at);
            next = if search.add(record, version) { timeline.older()? } else { None };
        }
        let is_hidden = !is_retained && replaced_at.is_some_and(|at| at < moment.oldest);
        Ok(match search.finish(self.complete_from(record)) {
            Ok(Some(_)) if is_hidden => Err(Unknown),
            past => past,
        })
    }

    fn complete_from(&self, record: &RecordId) -> UnixMillis {
        self.retentions.complete_from(record.key.as_str(), self.purge_horizon)
    }
}
