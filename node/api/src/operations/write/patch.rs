//! Merge patches of values (RFC 7396).

use bytes::Bytes;
use kvs_config::Settings;
use kvs_core::{Body, Condition, ContentType, Value, Version, json as json_text};

use crate::operations::values::{self, offload_if_large};
use crate::operations::{Context, Error};

pub(super) async fn patched(
    context: &Context,
    version: Version,
    patch: &Bytes,
    condition: &Condition,
) -> Result<Body, Error> {
    if !condition.holds(Some(&version.head())) {
        return Err(Error::Precondition(Some(version.uuid)));
    }
    let Body::Value(stored) = version.body else {
        return Err(Error::Internal(format!("version {} is no value", version.uuid)));
    };
    if !stored.content_type.is_json() {
        let content_type = stored.content_type.as_str();
        return Err(Error::Content(format!(
            "the value is {content_type}, and only JSON can be patched; replace the value with PUT"
        )));
    }
    let (node, patch) = (context.node.clone(), patch.clone());
    let size = stored.len() + patch.len();
    offload_if_large(context, size, move || {
        apply_patch(node.database().settings(), &stored, &patch)
    })
    .await?
    .map(Body::Value)
}

fn apply_patch(settings: &Settings, stored: &Value, patch: &Bytes) -> Result<Value, Error> {
    let target = stored.bytes().map_err(|error| Error::Damaged(error.to_string()))?;
    // Both were checked before, so an error means damaged data.
    let text = |bytes| str::from_utf8(bytes).map_err(|error| Error::Damaged(error.to_string()));
    let merged = json_text::merge_patch(Some(text(&target)?), text(patch)?)?;
    let merged = String::from(Box::<str>::from(merged));
    values::build(settings, ContentType::JSON, merged.into())
}
