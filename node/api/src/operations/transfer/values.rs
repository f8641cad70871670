//! Copies and moves values.

use kvs_core::decide::{Condition, Expiry};
use kvs_core::{Absence, Body, Key, Kind, Version, consul};
use kvs_storage::caller::Caller;
use kvs_storage::records::{Entry, Page, View};

use super::{Pass, Transfer};
use crate::operations::acks::Acks;
use crate::operations::write::{
    Change, Checked, Intent, Purpose, check_writable, prepare, repeat, submit,
};
use crate::operations::{Error, denial};

impl Transfer<'_> {
    /// A page of the old values that the caller may read.
    pub(super) async fn read_values(&self, after: Option<Key>) -> Result<Page<Entry, Key>, Error> {
        let limit = self.context.database().settings().limits.batch_size.as_len();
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
    pub(super) async fn nothing_found(&self) -> Result<Error, Error> {
        denial::record_if_hidden(self.context, &self.from).await;
        let version = self.context.database().newest(&self.context.caller, &self.from).await?;
        let absence = version.and_then(|version| version.absence(self.context.database().now()));
        Ok(Error::Absent(absence.unwrap_or(Absence::NeverWritten)))
    }

    /// Finds what would make [`Self::write_values`] fail, and changes nothing.
    pub(super) async fn check_values(&self, entries: &[Entry]) -> Result<(), Error> {
        // They keep their room in the quotas, which the later ones cannot have too.
        let mut copies = Vec::new();
        for entry in entries {
            copies.push(self.prepare_copy(entry, Pass::Check).await?);
            self.prepare_delete(entry).await?;
        }
        self.required_acks(entries).await.map(drop)
    }

    pub(super) async fn write_values(&self, entries: &[Entry]) -> Result<(), Error> {
        check_writable(&self.context.node)?;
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
            submit(self.context, deletes).await?;
            self.wait_for(acks).await?;
        }
        match entries.iter().zip(copied).find(|(_, is_copied)| !is_copied) {
            None => Ok(()),
            Some((entry, _)) => Err(Error::Incomplete(format!(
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
    ) -> Result<Option<Key>, Error> {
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
            Error::Incomplete(format!(
                "values remain at or below {}: they were written meanwhile, or you may not read them; all others \
                 were moved",
                self.from
            ))
        })
    }

    /// The write of the new key. In [`Pass::Write`], the metadata that it needs is written now.
    async fn prepare_copy(&self, entry: &Entry, pass: Pass) -> Result<Checked, Error> {
        let (context, Entry { key, version }) = (self.context, entry);
        let target = self.target(key)?;
        let condition = self.condition(&target, version).await?;
        let author = self.protect_value(key, &target, &version.head(), pass).await?;
        // Not the default of the new place, by which a value that was to stay would disappear.
        let expiry = version.expires_at.map_or(Expiry::Never, Expiry::At);
        let intent =
            Intent::new(target, Change::Put(version.body.clone(), Some(expiry)), condition)
                .with_flags(consul::flags(version.uuid))
                .with_purpose(Purpose::Copy(author));
        prepare(context, &intent).await
    }

    /// What the new key may have when it is written.
    async fn condition(&self, target: &Key, version: &Version) -> Result<Condition, Error> {
        if self.replaces {
            return Ok(Condition::Always);
        }
        let node = &self.context.node;
        let existing = node.database().newest(&self.context.caller, target).await?;
        match existing.filter(|existing| existing.absence(node.database().now()).is_none()) {
            None => Ok(Condition::Absent),
            Some(existing) if existing.has_content_of(version) => {
                Ok(Condition::Is(vec![existing.uuid]))
            }
            Some(_) => Err(Error::TargetExists(format!("{target} has another value"))),
        }
    }

    async fn prepare_delete(&self, entry: &Entry) -> Result<Option<Checked>, Error> {
        if !self.is_move() {
            return Ok(None);
        }
        let condition = Condition::Is(vec![entry.version.uuid]);
        prepare(self.context, &Intent::new(entry.key.clone(), Change::Delete, condition))
            .await
            .map(Some)
    }

    async fn required_acks(&self, entries: &[Entry]) -> Result<Acks, Error> {
        let targets: Vec<Key> =
            entries.iter().map(|entry| self.target(&entry.key)).collect::<Result<_, _>>()?;
        let deleted: Vec<&Key> =
            entries.iter().filter(|_| self.is_move()).map(|entry| &entry.key).collect();
        Acks::check(self.context, self.acks, targets.iter().chain(deleted)).await
    }

    /// Writes the copies of `entries` with one flush, and again those whose new key has changed meanwhile. Returns for
    /// each whether it was written, which it is not if the new key has got a value that must stay.
    async fn write_copies(
        &self,
        entries: &[Entry],
        copies: Vec<Checked>,
    ) -> Result<Vec<bool>, Error> {
        let mut copied = submit(self.context, copies).await?;
        for (entry, is_copied) in entries.iter().zip(&mut copied) {
            if !*is_copied {
                let plan =
                    || async { Ok((Some(self.prepare_copy(entry, Pass::Write).await?), ())) };
                *is_copied = match repeat(self.context, &self.target(&entry.key)?, plan).await {
                    Ok(_) => true,
                    Err(Error::TargetExists(_) | Error::Contended) => false,
                    Err(error) => return Err(error),
                };
            }
        }
        Ok(copied)
    }

    /// Waits until other nodes have the writes so far.
    async fn wait_for(&self, acks: Acks) -> Result<(), Error> {
        let Some(needed) = acks.needed else { return Ok(()) };
        if !acks.wait(self.context, self.longest_wait).await.are_at_least(needed) {
            let reason = "the last writes are on fewer nodes than `acks` or `sites` asks for";
            return Err(Error::Incomplete(reason.to_owned()));
        }
        Ok(())
    }
}
