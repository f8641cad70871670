//! Commits all of a list of intents, or none.

use foldhash::{HashSet, HashSetExt as _};
use kvs_client::{MAX_ATOMIC_BYTES, MAX_ATOMIC_KEYS};
use kvs_core::{Condition, RecordId};
use kvs_storage::writer::{Aborted, Applied, MAX_REPLACED_BYTES, Receipt, Write, WriteError};

use super::commit::{is_outdated, outcome};
use super::prepare::{Pending, Together, prepare_with};
use super::{Change, Intent, check_writable, quota, read_ahead};
use crate::operations::schemas::NewSchema;
use crate::operations::{Context, Error};

/// Intents for different keys, within the limits of an atomic write.
pub(crate) struct Atomic {
    intents: Vec<Intent>,
    schemas: Vec<NewSchema>,
    passes_quotas: bool,
}

impl Atomic {
    pub(crate) const REPLACES_TOO_MUCH: Error = Error::TooLarge {
        what: "total of the values that are replaced together",
        limit: MAX_REPLACED_BYTES,
    };

    pub(crate) fn new(mut intents: Vec<Intent>) -> Result<Self, Error> {
        Self::check_size(intents.len(), intents.iter().map(Intent::size).sum())?;
        let mut keys = HashSet::with_capacity(intents.len());
        if let Some(index) = intents.iter().position(|intent| !keys.insert(&intent.key)) {
            let twice = Error::Content("an earlier item has the same key".to_owned());
            return Err(twice.of_item(index, intents[index].key.as_str()));
        }
        for intent in &mut intents {
            // A delete would report an absent key as absent, which is no refusal, instead of a failed condition.
            if matches!(intent.change, Change::Delete) && intent.condition != Condition::Always {
                intent.change = Change::Tombstone;
            }
        }
        Ok(Self { intents, schemas: Vec::new(), passes_quotas: false })
    }

    /// The records of these schemas must be among those that are committed.
    pub(crate) fn of_deployment(self, schemas: Vec<NewSchema>, passes_quotas: bool) -> Self {
        Self { schemas, passes_quotas, ..self }
    }

    pub(crate) async fn together(&self, context: &Context) -> Result<Together, Error> {
        let deleted = quota::deleted_keys(context, &self.intents).await?;
        Ok(Together { schemas: self.schemas.clone(), deleted, passes_quotas: self.passes_quotas })
    }

    pub(crate) const fn check_size(keys: usize, bytes: usize) -> Result<(), Error> {
        if keys > MAX_ATOMIC_KEYS {
            return Err(Error::TooManyKeys(MAX_ATOMIC_KEYS));
        }
        if bytes > MAX_ATOMIC_BYTES {
            let what = "total of the keys and values that are written together";
            return Err(Error::TooLarge { what, limit: MAX_ATOMIC_BYTES });
        }
        Ok(())
    }

    pub(crate) fn intents(&self) -> &[Intent] {
        &self.intents
    }

    pub(crate) fn into_intents(self) -> Vec<Intent> {
        self.intents
    }

    /// Writes nothing, and leaves conditions unchecked.
    pub(crate) async fn check(&self, context: &Context) -> Result<(), Error> {
        context.session.write_nothing();
        read_ahead(context, &self.intents).await;
        self.prepare(context).await.map(drop)
    }

    /// Commits the intents, followed by system records that describe them. Returns a receipt for each intent, except for
    /// deletes of absent keys.
    ///
    /// # Errors
    ///
    /// [`Error::Precondition`] without an item is about the condition of a system record.
    pub(crate) async fn commit(
        &self,
        context: &Context,
        records: &[Write],
    ) -> Result<Vec<Option<Receipt>>, Error> {
        read_ahead(context, &self.intents).await;
        let mut attempts = context.database().attempts();
        loop {
            check_writable(&context.node)?;
            let (mut writes, pending) = self.prepare(context).await?;
            writes.extend_from_slice(records);
            let (index, error) =
                match attempts.write_atomic(context.caller.subject(), writes).await? {
                    Ok(results) => {
                        let receipts = results.into_iter().map(|result| match result {
                            Ok(Applied::Committed(receipt)) => Some(receipt),
                            _ => None,
                        });
                        return Ok(receipts.take(self.intents.len()).collect());
                    }
                    Err(Aborted::Refused(index, error)) => (index, error),
                    Err(Aborted::TooLarge) => return Err(Self::REPLACES_TOO_MUCH),
                };
            if !pending
                .into_iter()
                .nth(index)
                .is_some_and(|it| is_outdated(Err(error), it.is_condition_derived))
            {
                return Err(self.refusal(context, index, error).await);
            }
            let locked = self.intents.iter().map(|intent| RecordId::value(intent.key.clone()));
            attempts.retry(locked.collect()).await?;
        }
    }

    async fn prepare(&self, context: &Context) -> Result<(Vec<Write>, Vec<Pending>), Error> {
        let (mut writes, mut all_pending, together) =
            (Vec::new(), Vec::new(), self.together(context).await?);
        for (index, intent) in self.intents.iter().enumerate() {
            let refused = |error: Error| error.of_item(index, intent.key.as_str());
            let (write, pending) =
                prepare_with(context, intent, &together).await.map_err(refused)?.into_parts();
            writes.push(context.session.add_context(&context.node, write));
            all_pending.push(pending);
        }
        Ok((writes, all_pending))
    }

    async fn refusal(&self, context: &Context, index: usize, error: WriteError) -> Error {
        let Some(intent) = self.intents.get(index) else { return error.into() };
        let refusal = outcome(context, intent, Err(error)).await.err();
        refusal.unwrap_or_else(|| error.into()).of_item(index, intent.key.as_str())
    }
}
