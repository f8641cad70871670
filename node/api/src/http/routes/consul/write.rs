//! PUT and DELETE.

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use kvs_core::codec::MAX_REVISIONS;
use kvs_core::consul::{KeyPath, has_double_slash, modify_index, with_double_slash};
use kvs_core::decide::Condition;
use kvs_core::json::{self, JsonError};
use kvs_core::value::{ContentType, Value};
use kvs_core::{Body, Key, KeyError, Right, Timestamp, UnixMillis};
use kvs_runtime::node::Node;
use kvs_storage::records::Revision;

use super::error::LOCKS;
use super::{ConsulError, check_parameters};
use crate::http::handler::json_body::refuse_encoded;
use crate::http::handler::query::Query;
use crate::http::handler::{acks, response};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::acks::{AckParameters, Acks};
use crate::operations::values::{self, offload_if_large};
use crate::operations::write::{Change, Intent, commit};
use crate::operations::{Error, absence, delete};

const SEVERAL_NODES: &str = "`cas` is not supported in a cluster of several nodes, since each decides on its own: two \
                             clients could both succeed; `consul_cas_in_cluster` allows it nevertheless";

pub(crate) async fn put(mut call: Call, path: KeyPath) -> HandlerResult {
    check_parameters(&call.context.node, &mut call.query)?;
    if call.query.take("acquire").is_some() || call.query.take("release").is_some() {
        return Err(LOCKS.into());
    }
    refuse_encoded(&call)?;
    let flags = call.query.take_number("flags")?.unwrap_or_default();
    let cas = take_cas(&call.context.node, &mut call.query)?;
    let key = match path.key() {
        // A folder, which exists as soon as there is a key in it.
        Err(KeyError::TrailingSlash) if call.body.is_empty() => return response::json(&true),
        Err(KeyError::Empty) => return Err(ConsulError::NoKey.into()),
        key => key?,
    };
    let condition = match cas {
        None => Condition::Always,
        Some(0) => Condition::Absent,
        Some(index) => match version_with(&call, &key, index, Right::Write).await? {
            Some(condition) => condition,
            None => return response::json(&false),
        },
    };
    // By default, as many nodes as the metadata of the key asks for.
    let acks = Acks::check(&call, AckParameters::default(), std::iter::once(&key)).await?;
    let body = Body::Value(value_of(&call).await?);
    let mut intent = Intent::new(key, Change::Put(body, None), condition).with_flags(flags);
    if path.had_double_slash() {
        intent.id = with_double_slash(intent.id);
    }
    // The same bytes are written again, too. Consul would skip that, but here another value may be on its way to this
    // node, which would win over the value that the client has written last.
    match commit(&call, &intent).await {
        Ok(_) => acknowledge(&call, acks).await,
        Err(Error::Precondition(_)) => response::json(&false),
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn delete(mut call: Call, path: KeyPath) -> HandlerResult {
    check_parameters(&call.context.node, &mut call.query)?;
    let is_recursive = call.query.take("recurse").is_some();
    let cas = take_cas(&call.context.node, &mut call.query)?;
    if is_recursive {
        if cas.is_some() {
            return Err(ConsulError::Conflicting("cas, recurse").into());
        }
        return delete_prefix(&call, path).await;
    }
    let key = match path.key() {
        Err(KeyError::Empty) => return Err(ConsulError::NoKey.into()),
        // There is no such key, which is what the client wants.
        Err(_) => return response::json(&true),
        Ok(key) => key,
    };
    check_spelling(&call, &key, path.had_double_slash()).await?;
    let condition = match cas {
        None => Condition::Always,
        Some(index) => match version_with(&call, &key, index, Right::Delete).await? {
            Some(condition) => condition,
            None => return response::json(&is_absent(&call, &key).await?),
        },
    };
    let acks = Acks::check(&call, AckParameters::default(), std::iter::once(&key)).await?;
    if delete::delete_key(&call, &key, condition).await? {
        acknowledge(&call, acks).await
    } else {
        response::json(&false)
    }
}

/// Refuses to delete `a/b` if it was written as `a//b`. Terraform's `consul_key_prefix` writes the names that it wants, and
/// then deletes all others that a list returns: it would delete what it has just written. Refusing the write instead would
/// break every client that only joins paths carelessly.
///
/// Likewise refuses to delete `a//b` if it was written as `a/b` since: that is how `consul_keys` corrects the path.
async fn check_spelling(call: &Call, key: &Key, with_double_slash: bool) -> Result<(), Problem> {
    let owned = key.clone();
    let reading = call.view(move |view| {
        let mut spellings = Vec::new();
        view.visit_history(
            &owned,
            UnixMillis(0),
            Timestamp::MAX,
            |Revision { version, .. }| {
                let has_value = version.absence(view.now).is_none();
                spellings.extend(has_value.then(|| has_double_slash(version.uuid)));
                has_value && spellings.len() <= MAX_REVISIONS
            },
        )?;
        Ok(spellings)
    });
    let spellings = reading.await?;
    if spellings.first() == Some(&!with_double_slash) && spellings.contains(&true) {
        return Err(ConsulError::DoubleSlash(key.to_string()).into());
    }
    Ok(())
}

/// Deletes all keys that begin with `path` and that the caller can read, or none if some of them may not be deleted.
/// Consul's response is only `true`, so a header reports that other keys remain.
async fn delete_prefix(call: &Call, path: KeyPath) -> HandlerResult {
    let limit = call.database().settings().limits.scan_keys;
    let (keys, hidden) = delete::find(call, path, limit).await?;
    if keys.len() > limit {
        return Err(ConsulError::TooManyKeys(limit).into());
    }
    let acks = delete::delete_all(call, &keys).await?;
    let mut response = acknowledge(call, acks).await?;
    if hidden == Some(true) {
        response.headers_mut().insert("kvs-hidden", HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// Waits for other nodes if the metadata of the key asks for that.
async fn acknowledge(call: &Call, acks: Acks) -> HandlerResult {
    let response = acks::wait(call, acks, response::json(&true)?).await;
    // Clients take every status but 200 for an error, and so it is: the write may be lost with this node.
    if response.status() == StatusCode::ACCEPTED {
        Err(ConsulError::TooFewAcks.into())
    } else {
        Ok(response)
    }
}

/// The condition that the version with this index is still the current one; `None` if it is not.
async fn version_with(
    call: &Call,
    key: &Key,
    index: u64,
    right: Right,
) -> Result<Option<Condition>, Problem> {
    absence::check_write(call, key, right).await?;
    let Some(version) = call.database().newest(&call.caller, key).await? else {
        return Ok(None);
    };
    let head = version.head();
    let is_current =
        head.absence(call.database().now()).is_none() && modify_index(key, &head) == index;
    Ok(is_current.then(|| Condition::Is(vec![head.uuid])))
}

async fn is_absent(call: &Call, key: &Key) -> Result<bool, Problem> {
    let version = call.database().newest(&call.caller, key).await?;
    Ok(version.is_none_or(|version| version.absence(call.database().now()).is_some()))
}

/// Takes the parameter `cas`, which only one node can check for all.
fn take_cas(node: &Node, query: &mut Query) -> Result<Option<u64>, Problem> {
    let cas = query.take_number("cas")?;
    let others =
        node.cluster().map_or(0, |cluster| cluster.engine.latest().coverage.others_with_data.len());
    if cas.is_some() && others > 0 && !node.database().settings().consul_cas_in_cluster {
        return Err(ConsulError::Unsupported(SEVERAL_NODES).into());
    }
    Ok(cas)
}

/// The body as a value. Its content type is ignored, since some clients send `application/json` with anything.
async fn value_of(call: &Call) -> Result<Value, Problem> {
    let (node, body) = (call.node.clone(), call.body.clone());
    let building = move || {
        let settings = node.database().settings();
        let content_type = content_type(&body, settings.limits.json_depth);
        values::compressed(settings, content_type, body)
    };
    Ok(offload_if_large(call, call.body.len(), building).await?)
}

fn content_type(body: &Bytes, json_depth: usize) -> ContentType {
    let text = match json::check(body, json_depth) {
        Ok(_) => return ContentType::JSON,
        Err(JsonError::NotUtf8(_)) => "application/octet-stream",
        Err(_) => "text/plain; charset=utf-8",
    };
    ContentType::parse(text).unwrap_or(ContentType::JSON)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_type_is_that_of_the_bytes() {
        for (body, expected) in [
            (&b"{\"a\": 1}"[..], "application/json"),
            (b"80", "application/json"),
            (b"hello", "text/plain; charset=utf-8"),
            (b"", "text/plain; charset=utf-8"),
            (b"[[[]]]", "text/plain; charset=utf-8"),
            (b"\xff\x00", "application/octet-stream"),
        ] {
            let found = content_type(&Bytes::copy_from_slice(body), 2);
            assert_eq!(found.as_str(), expected, "{body:?}");
        }
    }
}
