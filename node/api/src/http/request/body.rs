//! Reads the body of a request within the limits of size and time.

use axum::body::{Body, HttpBody as _};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use kvs_edge::message::transfer_time;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;

use crate::http::{BodyRule, Problem};
use crate::operations::Error;

/// Reads the body, unless the route ignores it.
pub(super) async fn read_in_time(
    rule: BodyRule,
    node: &Node,
    caller: &Caller,
    body: &mut Body,
) -> Result<Bytes, Problem> {
    let settings = node.database().settings();
    let (what, limit) = match rule {
        // Most requests end here, without the cost of a timer.
        BodyRule::Ignored => return Ok(Bytes::new()),
        BodyRule::Value => ("value", settings.limits.value_size.as_len()),
        BodyRule::Batch => ("batch", settings.limits.batch_size.as_len()),
        BodyRule::File => ("file", settings.limits.value_size.as_len()),
    };
    let mut timeout = settings.limits.request_timeout.into();
    if rule == BodyRule::Batch
        && caller.user().is_some_and(|user| node.database().edges().is_edge(user))
    {
        timeout += transfer_time(body.size_hint().lower());
    }
    let body = tokio::time::timeout(timeout, read_body(what, limit, body));
    body.await.map_err(|_elapsed| Problem::TooSlow(timeout))?
}

async fn read_body(what: &'static str, limit: usize, body: &mut Body) -> Result<Bytes, Problem> {
    let too_large = || Error::TooLarge { what, limit }.into();
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large());
    }
    let mut received = BodyBuffer::default();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_error| Problem::IncompleteBody)?;
        if let Ok(data) = frame.into_data() {
            received.push(data);
        }
        if received.len() > limit {
            return Err(too_large());
        }
    }
    Ok(received.into_bytes())
}

/// Collects a body, without a copy if it arrives in one piece, as small ones do.
#[derive(Default)]
struct BodyBuffer {
    first: Bytes,
    rest: BytesMut,
}

impl BodyBuffer {
    fn push(&mut self, data: Bytes) {
        if self.first.is_empty() && self.rest.is_empty() {
            self.first = data;
        } else {
            if self.rest.is_empty() {
                self.rest.extend_from_slice(&std::mem::take(&mut self.first));
            }
            self.rest.extend_from_slice(&data);
        }
    }

    fn len(&self) -> usize {
        self.first.len() + self.rest.len()
    }

    fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { self.rest.freeze() }
    }
}
