//! The check of every value that a client writes against the JSON Schemas of its key.
//!
//! Versions of other nodes are never checked. A node that refused one would differ from the others for good.

use std::sync::Arc;

use kvs_core::{Body, Key};
use kvs_runtime::database::schemas::SchemaRule;
use kvs_schema::KeyPattern;

use super::{Context, Error};

/// A schema that is written together with values, and so applies to them instead of the stored one.
#[derive(Clone)]
pub(crate) struct NewSchema {
    pub(crate) pattern: KeyPattern,
    /// `None` if the stored one is deleted.
    pub(crate) rule: Option<Arc<SchemaRule>>,
}

pub(crate) async fn compile(
    context: &Context,
    pattern: KeyPattern,
    json: &[u8],
) -> Result<Arc<SchemaRule>, Error> {
    let database = context.database();
    kvs_core::json::check(json, database.settings().limits.json_depth)?;
    let text = serde_json::from_slice(json).map_err(|error| Error::Content(error.to_string()))?;
    let rule = SchemaRule::new(pattern, text, database.now());
    let compiling =
        database.run_schema_work(context.caller.subject(), move || match rule.compile() {
            Ok(_) => Ok(Arc::new(rule)),
            Err(error) => Err(Error::Content(error.to_string())),
        });
    compiling.await?
}

/// Refuses a value that violates a schema of its key. The caller's permission is checked before, since the error
/// reveals a part of the schema.
pub(super) async fn enforce(
    context: &Context,
    key: &Key,
    body: &Body,
    new: &[NewSchema],
) -> Result<(), Error> {
    let (database, user) = (context.database(), context.caller.subject());
    let mut rules = database.schemas().of(key);
    for new in new.iter().filter(|new| new.pattern.matches(key)) {
        rules.retain(|stored| stored.pattern != new.pattern);
        rules.extend(new.rule.clone());
    }
    match body {
        Body::Value(value) if !rules.is_empty() => {
            // Boxed: it would otherwise enlarge the future of every write.
            let violation = Box::pin(database.check_schemas(user, &rules, key, value)).await?;
            violation.map_or(Ok(()), |violation| Err(Error::SchemaViolated(Box::new(violation))))
        }
        _ => Ok(()),
    }
}
