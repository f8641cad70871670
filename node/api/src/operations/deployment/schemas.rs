//! The schemas that a deployment writes in the same commit as its values.

use std::collections::BTreeMap;

use kvs_core::rules::{self, RuleKind};
use kvs_core::{Body, Command, Condition, Expiry, Key, Prefix};
use kvs_runtime::database::schemas::StoredSchema;
use kvs_schema::KeyPattern;
use kvs_storage::records::deployments::{ReplacedSchema, StoredEntry};
use kvs_storage::writer::Write;
use serde_json::value::RawValue;

use super::{read, revert, write_record};
use crate::operations::rules::check_change;
use crate::operations::schemas::{NewSchema, compile};
use crate::operations::values::new_version_id;
use crate::operations::write::Atomic;
use crate::operations::{Context, Error};

/// Each list has one item for each schema.
#[derive(Default)]
pub(super) struct SchemaChanges {
    pub(super) new: Vec<NewSchema>,
    pub(super) replaced: Vec<ReplacedSchema>,
    /// They are conditional on what was read, so that `replaced` is true.
    pub(super) writes: Vec<Write>,
}

/// What a pattern has now.
struct Present {
    schema: Option<Box<RawValue>>,
    unchanged: Condition,
}

impl SchemaChanges {
    pub(super) async fn setting(
        context: &Context,
        prefix: &Key,
        schemas: &BTreeMap<String, Box<RawValue>>,
    ) -> Result<Self, Error> {
        let (mut changes, mut bytes) = (Self::default(), 0);
        for (text, schema) in schemas {
            let pattern = KeyPattern(Key::client(text)?);
            if pattern.0 != *prefix && !Prefix::Under(prefix.clone()).covers(&pattern.0) {
                return Err(Error::Content(format!(
                    "the schema of {} is not at or below {prefix}",
                    pattern.0
                )));
            }
            check_change(context, &pattern.prefix())?;
            let present = present(context, &pattern).await?;
            bytes +=
                present.schema.iter().chain([schema]).map(|json| json.get().len()).sum::<usize>();
            Atomic::check_size(schemas.len(), bytes)?;
            changes.add(context, pattern, present, Some(schema.clone())).await?;
        }
        Ok(changes)
    }

    /// A schema stays if someone has changed it since, or if the caller may not change it. Unlike a changed key, it does not
    /// refuse the undo, whose purpose is to take bad values out of use. The restored values must still meet it.
    pub(super) async fn undoing(
        context: &Context,
        prefix: &Key,
        undone: &StoredEntry,
    ) -> Result<Self, Error> {
        let (mut changes, prefix, id) = (Self::default(), prefix.clone(), undone.entry.id.clone());
        if undone.intent.schemas.is_empty() {
            return Ok(changes);
        }
        let replaced = read(context, move |view| {
            view.replaced_schemas(&prefix, &id)?.ok_or_else(|| revert::incomplete(&id))
        });
        for ReplacedSchema { pattern, before, after } in replaced.await? {
            let pattern = KeyPattern(Key::client(&pattern)?);
            let present = present(context, &pattern).await?;
            let is_unchanged =
                present.schema.as_deref().map(RawValue::get) == after.as_deref().map(RawValue::get);
            if is_unchanged && check_change(context, &pattern.prefix()).is_ok() {
                changes.add(context, pattern, present, before).await?;
            }
        }
        Ok(changes)
    }

    async fn add(
        &mut self,
        context: &Context,
        pattern: KeyPattern,
        present: Present,
        after: Option<Box<RawValue>>,
    ) -> Result<(), Error> {
        let Present { schema: before, unchanged: condition } = present;
        let (text, record) = (pattern.0.to_string(), RuleKind::Schema.record(pattern.0.as_str())?);
        let (rule, write) = if let Some(schema) = after.clone() {
            let rule = compile(context, pattern.clone(), schema.get().as_bytes()).await?;
            (
                Some(rule),
                write_record(
                    context,
                    record,
                    &StoredSchema { pattern: text.clone(), schema },
                    condition,
                )?,
            )
        } else {
            let (body, expiry, uuid) = (Body::Tombstone, Expiry::Never, new_version_id());
            (
                None,
                Write {
                    record,
                    command: Command::Put { body, expiry, condition, uuid, author: None },
                },
            )
        };
        self.new.push(NewSchema { pattern, rule });
        self.replaced.push(ReplacedSchema { pattern: text, before, after });
        self.writes.push(write);
        Ok(())
    }
}

async fn present(context: &Context, pattern: &KeyPattern) -> Result<Present, Error> {
    let record = RuleKind::Schema.record(pattern.0.as_str())?;
    let row = context.view(move |view| view.row(&record)).await?;
    let stored = row.and_then(|(_, version)| {
        let StoredSchema { schema, .. } = rules::parse(&version)?;
        Some(Present { schema: Some(schema), unchanged: Condition::Is(vec![version.uuid]) })
    });
    Ok(stored.unwrap_or(Present { schema: None, unchanged: Condition::Absent }))
}
