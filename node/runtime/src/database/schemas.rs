//! The schemas of the cluster, in memory, and the threads on which values are checked against them.

use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard};

use foldhash::HashMap;
use kvs_client::Violation;
use kvs_core::audit::Subject;
use kvs_core::rules::{self, RuleKind};
use kvs_core::{Key, UnixMillis, Value, Version};
use kvs_schema::{InvalidSchema, KeyPattern, QUICK_BYTES, Schema};
use kvs_storage::records;
use kvs_storage::store::{Read, StoreError, rows};
use kvs_storage::writer::{CommitObserver, Outcome};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Database, ReadError};

/// The value of a record of [`RuleKind::Schema`].
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredSchema {
    pub pattern: String,
    pub schema: Box<RawValue>,
}

#[derive(Debug)]
pub struct SchemaRule {
    pub pattern: KeyPattern,
    pub text: Box<RawValue>,
    pub written: UnixMillis,
    /// At the first use, and not by the writer, for which all writes would wait.
    compiled: OnceLock<Result<Schema, InvalidSchema>>,
}

impl SchemaRule {
    pub const fn new(pattern: KeyPattern, text: Box<RawValue>, written: UnixMillis) -> Self {
        Self { pattern, text, written, compiled: OnceLock::new() }
    }

    /// Blocks.
    pub fn compile(&self) -> &Result<Schema, InvalidSchema> {
        self.compiled.get_or_init(|| Schema::compile(self.text.get().as_bytes()))
    }

    fn check(&self, value: &Value) -> Result<(), kvs_schema::Violation> {
        let schema =
            self.compile().as_ref().map_err(|error| kvs_schema::Violation::of_whole(error))?;
        let bytes = value.bytes().map_err(|error| kvs_schema::Violation::of_whole(&error))?;
        schema.check(value.content_type.as_str(), &bytes)
    }

    fn check_quickly(&self, value: &Value) -> Option<Result<(), kvs_schema::Violation>> {
        let schema = self.compiled.get().filter(|_| value.len() <= QUICK_BYTES)?.as_ref().ok()?;
        schema.check_quickly(value.content_type.as_str(), &value.bytes().ok()?)
    }
}

/// Rules by the prefix of their pattern, each with the key of its record.
type ByPrefix = HashMap<String, Vec<(Key, Arc<SchemaRule>)>>;

#[derive(Debug)]
pub struct Schemas {
    rules: RwLock<ByPrefix>,
}

impl Schemas {
    pub(super) fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let schemas = Self { rules: RwLock::default() };
        for (row_key, version) in records::versions_in(store, RuleKind::Schema.range())? {
            schemas.update(&rows::record_of(&row_key)?.key, &version);
        }
        Ok(schemas)
    }

    fn update(&self, record: &Key, version: &Version) {
        let stored = rules::parse(version);
        let mut rules = self.rules.write().unwrap_or_else(PoisonError::into_inner);
        rules.retain(|_, rules| {
            rules.retain(|(key, _)| key != record);
            !rules.is_empty()
        });
        if let Some(StoredSchema { pattern, schema }) = stored
            && let Ok(pattern) = pattern.parse()
        {
            let rule = SchemaRule::new(KeyPattern(pattern), schema, version.timestamp.millis());
            let prefix = rule.pattern.prefix().as_str().to_owned();
            rules.entry(prefix).or_default().push((record.clone(), Arc::new(rule)));
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, ByPrefix> {
        self.rules.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn all(&self) -> Vec<Arc<SchemaRule>> {
        self.read().values().flatten().map(|(_, rule)| rule.clone()).collect()
    }

    /// The rules that apply to a key, the nearest first.
    pub fn of(&self, key: &Key) -> Vec<Arc<SchemaRule>> {
        let rules = self.read();
        if rules.is_empty() {
            return Vec::new();
        }
        let near = key.lineage().chain([""]).filter_map(|prefix| rules.get(prefix)).flatten();
        near.filter(|(_, rule)| rule.pattern.matches(key)).map(|(_, rule)| rule.clone()).collect()
    }
}

impl Database {
    /// The first violation of these rules by a value.
    pub async fn check_schemas(
        &self,
        user: Subject,
        rules: &[Arc<SchemaRule>],
        key: &Key,
        value: &Value,
    ) -> Result<Option<Violation>, ReadError> {
        for rule in rules {
            // Many quick checks in a row must not keep the thread either.
            tokio::task::consume_budget().await;
            let result = if let Some(result) = rule.check_quickly(value) {
                result
            } else {
                let (rule, value) = (rule.clone(), value.clone());
                self.run_schema_work(user, move || rule.check(&value)).await?
            };
            if let Err(violation) = result {
                return Ok(Some(violation.of_key(key, &rule.pattern)));
            }
        }
        Ok(None)
    }

    pub async fn run_schema_work<T: Send + 'static>(
        &self,
        user: Subject,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let permit = self.pools.schema_checks.take(user, 1).await;
        let working = kvs_system::task::spawn_blocking(move || {
            let _until_done = permit;
            work()
        });
        Ok(working.await?)
    }
}

impl CommitObserver for Schemas {
    fn committed(&self, outcome: &Outcome) {
        for (key, version) in &outcome.system {
            if RuleKind::of(key) == Some(RuleKind::Schema) {
                self.update(key, version);
            }
        }
    }
}
