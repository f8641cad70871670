//! The check of every value that a client writes against the JSON Schemas of its key.
//!
//! Versions of other nodes are never checked. A node that refused one would differ from the others for good.

use kvs_core::{Body, Key};

use super::{Context, Error};

/// Refuses a value that violates a schema of its key. The caller's permission is checked before, since the error
/// reveals a part of the schema.
pub(super) async fn enforce(context: &Context, key: &Key, body: &Body) -> Result<(), Error> {
    let schemas = context.database().schemas();
    let rules = schemas.of(key);
    match body {
        Body::Value(value) if !rules.is_empty() => {
            // Boxed: it would otherwise enlarge the future of every write.
            let violation = Box::pin(schemas.check(&rules, key, value)).await?;
            violation.map_or(Ok(()), |violation| Err(Error::SchemaViolated(Box::new(violation))))
        }
        _ => Ok(()),
    }
}
