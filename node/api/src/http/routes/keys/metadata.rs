//! `/kv/{key}/_metadata`: owner, group, mode and default time to live of a key or prefix.

use std::fmt::Display;

use http::header::ETAG;
use kvs_client::{Field, Metadata, MetadataPatch, ModeSetting, ModeView};
use kvs_core::fields::Field as MetaField;
use kvs_core::{GroupId, Key, Meta, Mode, RequiredAcks, UserId};

use super::kv;
use crate::http::handler::response::json;
use crate::http::handler::{acks, condition, json_body, ttl, value};
use crate::http::openapi::describe::{Description, JSON, reference, response_with, with_header};
use crate::http::{Call, HandlerResult};
use crate::operations::Error;
use crate::operations::metadata::{self, KeyMetadata, MetadataChange};

/// `GET /kv/{key}/_metadata`.
pub(crate) async fn read(call: Call, key: Key) -> HandlerResult {
    call.query.finish()?;
    response(&call, &metadata::read(&call, &key).await?)
}

pub(crate) fn describe_read(operation: Description) -> Description {
    with_response(operation)
        .summary("Reads the metadata that governs a key or prefix")
        .refuses(&[404])
}

/// `PATCH /kv/{key}/_metadata`.
pub(crate) async fn patch(call: Call, key: Key) -> HandlerResult {
    let change = parse(json_body::read_patch(&call)?, false)?;
    set(call, key, change).await
}

pub(crate) fn describe_patch(operation: Description) -> Description {
    let what = "Fields to set; `null` clears a field, except `mode`.";
    let bodies = ["application/json", "application/merge-patch+json"];
    let bodies = bodies.map(|content_type| (content_type, reference::<MetadataPatch>()));
    with_response(acks::describe_without_default(kv::conditional(operation)).takes(&bodies, what))
        .summary("Sets or clears metadata fields of a key or prefix")
        .details("If the key has no metadata of its own yet, omitted fields keep the values that it had from the prefix \
             above. Owner and group do not if the patch sets a mode.")
        .refuses(&[409, 412, 422])
}

/// `PUT /kv/{key}/_metadata`.
pub(crate) async fn replace(call: Call, key: Key) -> HandlerResult {
    let change = parse(json_body::read(&call)?, true)?;
    set(call, key, change).await
}

pub(crate) fn describe_replace(operation: Description) -> Description {
    let what = "All fields to set. Without any, the key has no metadata of its own.";
    let bodies = [(JSON, reference::<MetadataPatch>())];
    with_response(acks::describe_without_default(kv::conditional(operation)).takes(&bodies, what))
        .summary("Replaces the metadata of a key or prefix; omitted fields are cleared")
        .refuses(&[409, 412, 422])
}

fn with_response(operation: Description) -> Description {
    let governs = "The metadata that applies to the key: its own, else that of the nearest \
                   prefix above with metadata, else the defaults.";
    let tag = "The version of the key's own metadata, for `If-Match`; absent if it has none.";
    let response = response_with(governs, &[(JSON, reference::<Metadata>())]);
    operation.answers_with(200, with_header(response, "ETag", tag))
}

fn parse(body: MetadataPatch, replaces: bool) -> Result<MetadataChange, Error> {
    let MetadataPatch { owner, group, mode, ttl, acks, sites } = body;
    let mut given = Vec::new();
    let owner = take(&mut given, MetaField::Owner, owner).map(UserId::new);
    let group = take(&mut given, MetaField::Group, group).map(GroupId::new);
    given.extend(mode.is_some().then_some(MetaField::Mode));
    let mode = mode.map(|mode| match mode {
        ModeSetting::Text(text) => text.parse(),
        ModeSetting::Bits(bits) => Mode::from_bits(bits.into()),
    });
    let ttl = take(&mut given, MetaField::Ttl, ttl).as_deref().map(ttl::parse);
    let acks = take(&mut given, MetaField::Acks, acks).as_deref().map(str::parse::<RequiredAcks>);
    let sites = take(&mut given, MetaField::Sites, sites).as_deref().map(acks::parse_sites);
    let (ttl, acks, sites) = (valid("ttl", ttl)?, valid("acks", acks)?, valid("sites", sites)?);
    let values = Meta { owner, group, mode: valid("mode", mode)?, ttl, acks, sites };
    Ok(MetadataChange { given, values, replaces })
}

/// Adds a field to `given` if the request sets or clears it, and returns the value that is set.
fn take<T>(given: &mut Vec<MetaField>, name: MetaField, field: Field<T>) -> Option<T> {
    given.extend((!matches!(field, Field::Keep)).then_some(name));
    if let Field::Set(value) = field { Some(value) } else { None }
}

fn valid<T>(name: &str, parsed: Option<Result<T, impl Display>>) -> Result<Option<T>, Error> {
    parsed.transpose().map_err(|reason| Error::Content(format!("{name}: {reason}")))
}

async fn set(mut call: Call, key: Key, change: MetadataChange) -> HandlerResult {
    // Without the default of the key: it could not be lowered while it refuses all writes.
    let acks = acks::of_parameter(&mut call).await?;
    let condition = condition::of_request(&call)?;
    let metadata = metadata::change(&call, &key, &change, &condition).await?;
    Ok(acks::wait(&call, acks, response(&call, &metadata)?).await)
}

fn response(call: &Call, metadata: &KeyMetadata) -> HandlerResult {
    let mut response = json(&view(call, metadata))?;
    if let Some(own) = &metadata.own {
        response.headers_mut().insert(ETAG, value::tag(own.uuid));
    }
    Ok(response)
}

fn view(call: &Call, metadata: &KeyMetadata) -> Metadata {
    let KeyMetadata { value, governing, .. } = metadata;
    let value = value.as_ref().ok();
    let meta = governing.as_ref().map_or_default(|(_, meta)| meta.clone());
    let first_writer = value.and_then(|version| version.owner);
    let mode = meta.mode.unwrap_or(Mode::DEFAULT);
    let ttl = meta.ttl.or(call.database().settings().default_ttl.map(Into::into));
    Metadata {
        owner: meta.owner.or(first_writer).map(UserId::uuid),
        group: meta.group.map(GroupId::uuid),
        mode: ModeView { text: mode.to_string(), bits: mode.bits() },
        ttl: ttl.map(ttl::text),
        created: value.map(|version| version.created_at.0),
        updated: value.map(|version| version.timestamp.millis().0),
        expires: value.and_then(|version| version.expires_at).map(|at| at.0),
        uuid: value.map(|version| version.uuid.uuid()),
        governed_by: governing.as_ref().map(|(key, _)| key.as_str().to_owned()),
        acks: meta.acks.map(|acks| acks.to_string()),
        sites: meta.sites.map(|sites| sites.to_string()),
    }
}
