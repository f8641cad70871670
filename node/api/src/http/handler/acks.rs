//! `?acks=` and `?sites=`: on how many nodes, and at how many sites, a write is on disk when it is acknowledged.

use std::iter;
use std::num::NonZeroU8;

use axum::body::Body;
use http::{HeaderName, Response, StatusCode};
use kvs_core::acks::RequiredAcksError;
use kvs_core::{Key, RequiredAcks};

use super::short_bytes::header_number;
use crate::http::openapi::describe::{Description, response_with, text_like};
use crate::http::request::session;
use crate::http::{Call, Problem};
use crate::operations::acks::{AckParameters, Acks};

/// On how many nodes the write was when the response was sent.
pub(crate) const ACKS: HeaderName = HeaderName::from_static("kvs-acks");
/// At how many sites it was, if it was to wait for sites.
pub(crate) const SITES: HeaderName = HeaderName::from_static("kvs-sites");

/// Describes what a write without `acks` waits for.
pub(crate) const SECOND_COPY: &str =
    "the node waits up to a second for one reachable member of its site, and succeeds either way";

/// Takes the parameters `acks` and `sites`.
pub(crate) fn take(call: &mut Call) -> Result<AckParameters, Problem> {
    let acks = call.query.take("acks").map(|text| text.parse()).transpose();
    let sites = call.query.take("sites").map(|text| parse_sites(&text)).transpose();
    Ok(AckParameters {
        acks: acks.map_err(|error: RequiredAcksError| Problem::query("acks", error.to_string()))?,
        sites: sites.map_err(|reason| Problem::query("sites", reason))?,
    })
}

pub(crate) fn parse_sites(text: &str) -> Result<NonZeroU8, String> {
    match text.parse() {
        Ok(RequiredAcks::Count(count)) => Ok(count),
        _ => Err("must be a number of sites from 1 to 255".to_owned()),
    }
}

/// What a write of `key` needs, by the parameters or by the metadata of the key.
pub(crate) async fn of_request(call: &mut Call, key: &Key) -> Result<Acks, Problem> {
    let asked = take(call)?;
    Ok(Acks::check(call, asked, iter::once(key)).await?)
}

/// What a write needs that has no default, and no other parameters.
pub(crate) async fn of_parameter(call: &mut Call) -> Result<Acks, Problem> {
    let asked = take(call)?;
    call.query.finish()?;
    Ok(Acks::check(call, asked, iter::empty()).await?)
}

/// Waits for the copies that `acks` or `sites` asks for, after the last write of a request. If they are too few in time,
/// the status is 202: the write stands.
pub(crate) async fn wait(call: &Call, acks: Acks, mut response: Response<Body>) -> Response<Body> {
    let Some(needed) = acks.needed else { return response };
    call.session.end_writes(&call.node);
    let limit = session::longest_wait(&call.node, &call.headers);
    let copies = acks.wait(call, limit).await;
    if !copies.are_at_least(needed) {
        *response.status_mut() = StatusCode::ACCEPTED;
    }
    response.headers_mut().insert(ACKS, header_number(copies.nodes as u64));
    if needed.sites > 0 {
        response.headers_mut().insert(SITES, header_number(copies.sites as u64));
    }
    response
}

/// Describes the parameters and the responses of a write.
pub(crate) fn describe(operation: Description) -> Description {
    describe_with(operation, &format!("as in the key's metadata, else {SECOND_COPY}"))
}

/// The same for a write to which the metadata of its key does not apply.
pub(crate) fn describe_without_default(operation: Description) -> Description {
    describe_with(operation, SECOND_COPY)
}

fn describe_with(operation: Description, default: &str) -> Description {
    let accepted = "The write is on this node, but in the time of `session_wait` on fewer others than `acks` or \
                    `sites` asks for. `Kvs-Acks` and `Kvs-Sites` have their numbers, with this node and its site.";
    describe_parameters(operation, default)
        .answers_with(202, response_with(accepted, &[]))
        .refuses(&[409])
}

pub(crate) fn describe_parameters(operation: Description, default: &str) -> Description {
    let acks = &format!(
        "Respond once the given number of nodes have the write on disk: a number, or the `majority` or `all` of \
         this node's site. With too few reachable nodes, nothing is written (503). Default: {default}."
    );
    let sites = "The same as `acks` for sites. This site and those with a direct link to it count.";
    operation
        .query(
            "acks",
            text_like("^([1-9][0-9]?|1[0-9]{2}|2[0-4][0-9]|25[0-5]|majority|all)$"),
            acks,
        )
        .query("sites", text_like("^([1-9][0-9]?|1[0-9]{2}|2[0-4][0-9]|25[0-5])$"), sites)
}
