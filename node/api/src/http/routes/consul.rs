//! The KV API of Consul below `/v1/`, so that its clients work with KVS: consul-template, Traefik, Terraform, Spring and
//! others. What cannot work without a leader is refused with 501 and the reason.
//!
//! [`kvs_core::consul`] has how keys, flags and indexes correspond; [`hold`] answers requests that wait for changes.

pub(crate) mod agent;
mod answer;
pub(crate) mod describe;
mod error;
mod hold;
mod token;
mod watches;
pub(crate) mod write;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use kvs_config::Settings;
use kvs_core::Right;
use kvs_core::consul::KeyPath;
use kvs_runtime::node::Node;
use tokio::time::Instant;

use self::answer::{Answer, Form, Selection};
pub(crate) use self::error::{ConsulError, ConsulRequest};
use self::hold::Blocking;
pub(crate) use self::watches::Watches;
use crate::http::handler::query::Query;
use crate::http::handler::short_bytes::header_number;
use crate::http::{Call, HandlerResult, Problem, Route};
use crate::operations::absence::{self, Doubt};
use crate::operations::{Error, denial, scopes};

/// All routes of Consul's API begin with this.
pub(crate) const ROOT: &str = "/v1/";
/// The path above all keys.
pub(crate) const KV: &str = "/v1/kv";

const INDEX: HeaderName = HeaderName::from_static("x-consul-index");
const KNOWN_LEADER: HeaderName = HeaderName::from_static("x-consul-knownleader");
const LAST_CONTACT: HeaderName = HeaderName::from_static("x-consul-lastcontact");
const CONSISTENCY: HeaderName = HeaderName::from_static("x-consul-effective-consistency");

/// `GET /v1/kv/{key}`.
pub(crate) async fn read(mut call: Call, path: KeyPath) -> HandlerResult {
    check_parameters(&call.context.node, &mut call.query)?;
    let is_consistent = call.query.take("consistent").is_some();
    let selection = Selection { form: take_form(&mut call.query), path };
    if selection.is_single() && selection.path.as_str().is_empty() {
        return Err(ConsulError::NoKey.into());
    }
    check_read(&call, &selection)?;
    let doubt = check_copied(&call, &selection).await?;
    let started = Instant::now();
    let blocking = Blocking::take(&mut call.query)?;
    let (answer, index): (Arc<Answer>, u64) = if let Some(blocking) = blocking {
        blocking.answer(&mut call, &selection).await?
    } else {
        let answer = selection.read(&call.node, &call.caller).await?;
        let index = answer.content.index();
        (answer.into(), index)
    };
    call.session.merge(&answer.shown);
    if answer.body.is_none()
        && selection.is_single()
        && let Ok(key) = selection.path.key()
    {
        denial::record_if_hidden(&call, &key).await;
        doubt.check_absent()?;
    }
    let mut response = selection.respond(&answer);
    if blocking.is_some() {
        response.extensions_mut().insert(HeldTime(started.elapsed()));
    }
    add_headers(&call.node, response.headers_mut(), index);
    if is_consistent {
        // Accepted, since some clients always ask for it; answered from this node like all reads.
        response.headers_mut().insert(CONSISTENCY, HeaderValue::from_static("stale"));
    }
    Ok(response)
}

/// An extension of responses to requests that waited for changes, which is not the time that the node needed.
#[derive(Clone, Copy)]
pub(crate) struct HeldTime(pub(crate) Duration);

/// How long the request of this response was held.
pub(crate) fn take_held_time(response: &mut Response<Body>) -> Duration {
    response.extensions_mut().remove().map_or(Duration::ZERO, |HeldTime(time)| time)
}

/// Checks whether the setting for these routes is on.
pub(crate) fn check_enabled(route: &Route, settings: &Settings) -> Result<(), Problem> {
    if route.path.starts_with(ROOT) && !settings.consul_api_enabled {
        return Err(Error::SwitchedOff { switch: "consul_api_enabled" }.into());
    }
    Ok(())
}

/// The parameters count by their presence, whatever their value.
fn take_form(query: &mut Query) -> Form {
    let separator = query.take("separator").or_else(|| query.take("seperator"));
    if query.take("keys").is_some() {
        return Form::Keys { separator: separator.unwrap_or_default() };
    }
    let is_raw = query.take("raw").is_some();
    match query.take("recurse") {
        Some(_) => Form::Pairs,
        None if is_raw => Form::Raw,
        None => Form::Pair,
    }
}

/// Checks the scopes of the caller for a single key. Of several keys, those that the caller may not read are left out.
fn check_read(call: &Call, selection: &Selection) -> Result<(), Problem> {
    match selection.path.key() {
        Ok(key) if selection.is_single() => {
            Ok(scopes::check_rights_on(&call.caller, &[Right::Read], &key)?)
        }
        _ => Ok(scopes::check_rights(&call.caller, &[Right::Read])?),
    }
}

async fn check_copied(call: &Call, selection: &Selection) -> Result<Doubt, Error> {
    if selection.is_single() {
        return Ok(Doubt::of_key(&call.node, selection.path.as_str())?);
    }
    absence::check_consul_list(call, &selection.path).await.map(|()| Doubt::default())
}

/// Checks the parameters that all routes have. Unknown ones are ignored, as Consul does.
fn check_parameters(node: &Node, query: &mut Query) -> Result<(), ConsulError> {
    let is_other = |given: Option<String>, ours: &str| {
        given.is_some_and(|given| !given.is_empty() && given != ours)
    };
    if is_other(query.take("dc"), &node.database().settings().consul_datacenter) {
        return Err(ConsulError::Datacenter);
    }
    for (name, what) in [("ns", "namespaces"), ("partition", "partitions")] {
        if is_other(query.take(name), "default") {
            return Err(ConsulError::Enterprise(what));
        }
    }
    Ok(())
}

/// Adds the headers without which some clients fail, also after a 404.
fn add_headers(node: &Node, headers: &mut HeaderMap, index: u64) {
    headers.insert(INDEX, header_number(index));
    // Also if the node is cut off: it serves, and clients may take `false` for a failure.
    headers.insert(KNOWN_LEADER, HeaderValue::from_static("true"));
    let last_contact = node.cut_off_for().unwrap_or_default().as_millis();
    headers.insert(LAST_CONTACT, header_number(u64::try_from(last_contact).unwrap_or(u64::MAX)));
}
