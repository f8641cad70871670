//! Copies and moves values.

use kvs_core::decide::{Condition, Expiry};
use kvs_core::{Absence, Body, Key, Kind, RecordId, Version, consul};

use super::{Pass, Transfer};
use crate::http::handler::acks::Acks;
use crate::http::write::{Change, Checked, Intent, Purpose, prepare, submit};
use crate::http::{Problem, denial, request};
use crate::storage::caller::Caller;
use crate::storage::records::{Entry, Page, View};
use crate::storage::writer::{WriteError, WriteResult};

impl Transfer<'_> {
    /// A page of the old values that the caller may read.
    pub(super) async fn read_values(
        &self,
        after: Option<Key>,
    ) -> Result<Page<Entry, Key>, Problem> {
        let limit = self.call.node.database().settings().limits.batch_size.as_len();
        let reading = self.read_page(Kind::Value, after, move |view, keys| {
            let mut items = Vec::new();
            let mut bytes = 0;
            for key in keys.items {
                let Ok(version) = view.current(&key)? else { continue };
                if let Body::Value(value) = &version.body {
                    bytes += value.len();
                }
                items.push(Entry { key: key.clone(), version });
                if bytes >= limit {
                    return Ok(Page { items, next: Some(key) });
                }
            }
            Ok(Page { items, next: keys.next })
        });
        reading.await
    }

    /// The error if there is no value to transfer.
    pub(super) async fn nothing_found(&self) -> Result<Problem, Problem> {
        denial::record_if_hidden(self.call, &self.from).await;
        let version = self.call.node.database().newest(&self.call.caller, &self.from).await?;
        let absence = version.and_then(|version| version.absence(self.call.node.database().now()));
        Ok(Problem::Absent(absence.unwrap_or(Absence::NeverWritten)))
    }

    /// Finds what would make [`Self::write_values`] fail, and changes nothing.
    pub(super) async fn check_values(&self, entries: &[Entry]) -> Result<(), Problem> {
        for entry in entries {
            self.prepare_copy(entry, Pass::Check).await?;
            self.prepare_delete(entry).await?;
        }
        self.required_acks(entries).await.map(drop)
    }

    pub(super) async fn write_values(&self, entries: &[Entry]) -> Result<(), Problem> {
        request::check_writable(&self.call.node)?;
        let (mut copies, mut deletes) = (Vec::new(), Vec::new());
        for entry in entries {
            copies.push(self.prepare_copy(entry, Pass::Write).await?);
            deletes.push(self.prepare_delete(entry).await?);
        }
        let acks = self.required_acks(entries).await?;
        let copied = self.write_copies(entries, copies).await?;
        if !entries.is_empty() {
            self.wait_for(acks).await?;
        }
        // An old key that has changed meanwhile stays, which the last stage reports.
        let deletes = deletes.into_iter().zip(&copied).filter(|(_, is_copied)| **is_copied);
        let deletes: Vec<Checked> = deletes.filter_map(|(delete, _)| delete).collect();
        if !deletes.is_empty() {
            were_written(submit(self.call, &self.call.node.database().attempts(), deletes).await?)?;
            self.wait_for(acks).await?;
        }
        match entries.iter().zip(copied).find(|(_, is_copied)| !is_copied) {
            None => Ok(()),
            Some((entry, _)) => Err(Problem::Incomplete(format!(
                "{} was written meanwhile, and was not replaced by {}",
                self.target(&entry.key)?,
                entry.key
            ))),
        }
    }

    /// Fails if a page of the old keys has any value. Returns where the next page begins.
    pub(super) async fn check_nothing_remains(
        &self,
        after: Option<Key>,
    ) -> Result<Option<Key>, Problem> {
        let reading = self.read_page(Kind::Value, after, |view, keys| {
            let view = View { caller: &Caller::local_admin(), ..*view };
            for key in &keys.items {
                if view.current(key)?.is_ok() {
                    return Ok(None);
                }
            }
            Ok(Some(keys.next))
        });
        reading.await?.ok_or_else(|| {
            Problem::Incomplete(format!(
                "values remain at or below {}: they were written meanwhile, or you may not read them; all others \
                 were moved",
                self.from
            ))
        })
    }

    /// The write of the new key. In [`Pass::Write`], the metadata that it needs is written now.
    async fn prepare_copy(&self, entry: &Entry, pass: Pass) -> Result<Checked, Problem> {
        let (call, Entry { key, version }) = (self.call, entry);
        let target = self.target(key)?;
        let condition = self.condition(&target, version).await?;
        let author = self.protect_value(key, &target, &version.head(), pass).await?;
        // Not the default of the new place, by which a value that was to stay would disappear.
        let expiry = version.expires_at.map_or(Expiry::Never, Expiry::At);
        let intent =
            Intent::new(target, Change::Put(version.body.clone(), Some(expiry)), condition)
                .with_flags(consul::flags(version.uuid))
                .with_purpose(Purpose::Copy(author));
        prepare(call, &intent).await
    }

    /// What the new key may have when it is written.
    async fn condition(&self, target: &Key, version: &Version) -> Result<Condition, Problem> {
        if self.replaces {
            return Ok(Condition::Always);
        }
        let node = &self.call.node;
        let existing = node.database().newest(&self.call.caller, target).await?;
        match existing.filter(|existing| existing.absence(node.database().now()).is_none()) {
            None => Ok(Condition::Absent),
            Some(existing) if existing.has_content_of(version) => {
                Ok(Condition::Is(vec![existing.uuid]))
            }
            Some(_) => Err(Problem::TargetExists(format!("{target} has another value"))),
        }
    }

    async fn prepare_delete(&self, entry: &Entry) -> Result<Option<Checked>, Problem> {
        if !self.is_move() {
            return Ok(None);
        }
        let condition = Condition::Is(vec![entry.version.uuid]);
        prepare(self.call, &Intent::new(entry.key.clone(), Change::Delete, condition))
            .await
            .map(Some)
    }

    async fn required_acks(&self, entries: &[Entry]) -> Result<Acks, Problem> {
        let targets: Vec<Key> =
            entries.iter().map(|entry| self.target(&entry.key)).collect::<Result<_, _>>()?;
        let deleted: Vec<&Key> =
            entries.iter().filter(|_| self.is_move()).map(|entry| &entry.key).collect();
        Acks::check(self.call, self.acks, targets.iter().chain(deleted)).await
    }

    /// Writes the copies of `entries` with one flush, and again those whose new key has changed meanwhile. Returns for
    /// each whether it was written, which it is not if the new key has got a value that must stay.
    async fn write_copies(
        &self,
        entries: &[Entry],
        mut copies: Vec<Checked>,
    ) -> Result<Vec<bool>, Problem> {
        let mut attempts = self.call.node.database().attempts();
        let mut copied = vec![false; entries.len()];
        let mut pending: Vec<usize> = (0..entries.len()).collect();
        while !copies.is_empty() {
            let results = submit(self.call, &attempts, std::mem::take(&mut copies));
            let written = were_written(results.await?)?;
            let (mut lost, mut records) = (Vec::new(), Vec::new());
            for (at, is_written) in std::mem::take(&mut pending).into_iter().zip(written) {
                copied[at] = is_written;
                if !is_written {
                    lost.push(at);
                    records.push(RecordId::value(self.target(&entries[at].key)?));
                }
            }
            if lost.is_empty() || attempts.retry(records).await.is_err() {
                break;
            }
            for at in lost {
                match self.prepare_copy(&entries[at], Pass::Write).await {
                    Err(Problem::TargetExists(_)) => {}
                    copy => {
                        copies.push(copy?);
                        pending.push(at);
                    }
                }
            }
        }
        Ok(copied)
    }

    /// Waits until other nodes have the writes so far.
    async fn wait_for(&self, acks: Acks) -> Result<(), Problem> {
        if !acks.are_enough(self.call).await {
            let reason = "the last writes are on fewer nodes than `acks` or `sites` asks for";
            return Err(Problem::Incomplete(reason.to_owned()));
        }
        Ok(())
    }
}

/// Returns for each write whether its condition held.
fn were_written(results: Vec<WriteResult>) -> Result<Vec<bool>, WriteError> {
    let written = results.into_iter().map(|result| match result {
        Ok(_) => Ok(true),
        Err(WriteError::Rejected(_)) => Ok(false),
        Err(error) => Err(error),
    });
    written.collect()
}
