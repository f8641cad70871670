//! `DELETE /kv/{key}/_history`: erases the earlier values of a key.

use kvs_client::Erased;
use kvs_core::{Key, VersionId};

use crate::http::handler::acks;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Description, switch, version_id};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::erasure;

pub(crate) async fn erase(mut call: Call, key: Key) -> HandlerResult {
    let is_dry_run = call.query.take_switch("dry_run")?;
    let keep = call.query.take("keep").map(|text| text.parse().map(VersionId::new)).transpose();
    let keep = keep.map_err(|_syntax| Problem::query("keep", "must be the UUID of a version"))?;
    let acks = acks::of_parameter(&mut call).await?;
    if is_dry_run {
        call.session.write_nothing();
        return json(&erasure::preview(&call, &key).await?);
    }
    let erased = json(&erasure::erase(&call, &key, keep).await?)?;
    Ok(acks::wait(&call, acks, erased).await)
}

pub(crate) fn describe(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Erases the earlier values of a key from its history and its conflicts, on all nodes")
        .details("This cannot be undone, and also applies within a retention period. The current value stays.")
        .query("keep", version_id(), "The UUID of the current version, which is required if the key has a value.")
        .query("dry_run", switch(), "Only return what would be erased.")
        .answers::<Erased>(200, "What this node has erased, and which copies are out of reach.")
        .refuses(&[404, 412, 422])
}
