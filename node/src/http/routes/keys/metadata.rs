//! Owner, group, mode and default time to live of a key or prefix.

use std::convert::Infallible;
use std::num::NonZeroU8;

use http::header::ETAG;
use kvs_client::{
    Field, FullMetadata, FullMetadataPatch, Metadata, MetadataPatch, ModeSetting, ModeView,
};
use kvs_core::access::Action;
use kvs_core::acks::RequiredAcksError;
use kvs_core::decide::{Condition, Expiry};
use kvs_core::fields::{self, Edited, Field as MetaField};
use kvs_core::store_merge::access::reveals;
use kvs_core::{
    Absence, Body, Command, Format, GroupId, Key, Meta, Mode, RecordId, Rejection, RequiredAcks,
    UserId, Version,
};
use utoipa::openapi::path::OperationBuilder;

use super::kv;
use crate::database::Attempts;
use crate::http::handler::acks::{self, Acks};
use crate::http::handler::response::json;
use crate::http::handler::{condition, json_body, ttl, value};
use crate::http::openapi::describe::{Describe as _, JSON, reference, response_with, with_header};
use crate::http::write::submit_rule;
use crate::http::{Call, HandlerResult, Problem, denial, key_access};
use crate::storage::caller::Caller;
use crate::storage::records::View;
use crate::storage::store::StoreError;
use crate::storage::writer::Write;

/// The metadata of a key as a caller may see it.
struct KeyMetadata {
    value: Result<Version, Absence>,
    /// The version of the key's own metadata.
    own: Option<Version>,
    /// The metadata that applies, and the key or prefix that it belongs to.
    governing: Option<(Key, Meta)>,
    /// What applies if the key has no metadata of its own.
    above: Meta,
}

/// `GET /kv/{key}/_metadata`.
pub(crate) async fn read(call: Call, key: Key) -> HandlerResult {
    call.query.finish()?;
    let metadata = metadata(&call, key.clone()).await?;
    match (&metadata.value, &metadata.governing) {
        (Err(absence), None) => {
            denial::record_if_hidden(&call, &key).await;
            Err(Problem::Absent(*absence))
        }
        _ => response(&call, &metadata),
    }
}

pub(crate) fn describe_read(operation: OperationBuilder) -> OperationBuilder {
    with_response(operation)
        .summary(Some("Reads the metadata that governs a key or prefix"))
        .refuses(&[404])
}

/// `PATCH /kv/{key}/_metadata`.
pub(crate) async fn patch(call: Call, key: Key) -> HandlerResult {
    json_body::expect_json(
        &call,
        &["application/merge-patch+json"],
        "application/json or application/merge-patch+json",
    )?;
    let change = Change::of(&call)?;
    set(call, key, |before| change.patch(before)).await
}

pub(crate) fn describe_patch(operation: OperationBuilder) -> OperationBuilder {
    let what = "Fields to set; `null` clears a field, except `mode`.";
    let bodies = ["application/json", "application/merge-patch+json"];
    let bodies = bodies.map(|content_type| (content_type, reference::<FullMetadataPatch>()));
    with_response(acks::describe_without_default(kv::conditional(operation)).takes(&bodies, what))
        .summary(Some("Sets or clears metadata fields of a key or prefix"))
        .description(Some(
            "If the key has no metadata of its own yet, omitted fields keep the values that it had from the prefix \
             above. Owner and group do not if the patch sets a mode.",
        ))
        .refuses(&[409, 412, 422])
}

/// `PUT /kv/{key}/_metadata`.
pub(crate) async fn replace(call: Call, key: Key) -> HandlerResult {
    json_body::expect_json(&call, &[], "application/json")?;
    let change = Change::of(&call)?;
    set(call, key, |before| change.replace(before)).await
}

pub(crate) fn describe_replace(operation: OperationBuilder) -> OperationBuilder {
    let what = "All fields to set. Without any, the key has no metadata of its own.";
    let bodies = [(JSON, reference::<FullMetadataPatch>())];
    with_response(acks::describe_without_default(kv::conditional(operation)).takes(&bodies, what))
        .summary(Some("Replaces the metadata of a key or prefix; omitted fields are cleared"))
        .refuses(&[409, 412, 422])
}

fn with_response(operation: OperationBuilder) -> OperationBuilder {
    let governs = "The metadata that applies to the key: its own, else that of the nearest \
                   prefix above with metadata, else the defaults.";
    let tag = "The version of the key's own metadata, for `If-Match`; absent if it has none.";
    let response = response_with(governs, &[(JSON, reference::<FullMetadata>())]);
    operation.answers_with(200, with_header(response, "ETag", tag))
}

/// A valid change of metadata.
struct Change {
    owner: Field<UserId>,
    group: Field<GroupId>,
    mode: Option<Mode>,
    ttl: Field<std::time::Duration>,
    acks: Field<RequiredAcks>,
    sites: Field<NonZeroU8>,
}

impl Change {
    /// Reads the body of a request.
    fn of(call: &Call) -> Result<Self, Problem> {
        let FullMetadataPatch { patch, acks, sites, .. } = json_body::read(call)?;
        let MetadataPatch { owner, group, mode, ttl } = patch;
        let invalid = |field: &str, reason: String| Problem::Content(format!("{field}: {reason}"));
        let mode = mode.map(|mode| match mode {
            ModeSetting::Text(text) => text.parse(),
            ModeSetting::Bits(bits) => Mode::from_bits(bits.into()),
        });
        let ttl = try_map(ttl, |text| ttl::parse(&text).map_err(|reason| invalid("ttl", reason)))?;
        let acks = try_map(acks, |text| {
            text.parse().map_err(|error: RequiredAcksError| invalid("acks", error.to_string()))
        })?;
        let sites = try_map(sites, |text| {
            acks::parse_sites(&text).map_err(|reason| invalid("sites", reason))
        })?;
        let format = call.node.database().writer().format();
        if matches!(acks, Field::Set(_)) && format < Format::Three {
            let reason =
                "nodes of the previous release cannot read it; run `kvs cluster upgrade` first";
            return Err(invalid("acks", reason.to_owned()));
        }
        if matches!(sites, Field::Set(_)) && format < Format::Four {
            return Err(Problem::NeedsUpgrade("`sites` in metadata"));
        }
        Ok(Self {
            owner: map(owner, UserId::new),
            group: map(group, GroupId::new),
            mode: mode.transpose().map_err(|error| invalid("mode", error.to_string()))?,
            ttl,
            acks,
            sites,
        })
    }

    /// Changes the given fields, and no others: the first metadata of a key begins with what governed it before.
    fn patch(&self, metadata: &KeyMetadata) -> Update {
        let own = metadata.own.as_ref().map(meta_of).unwrap_or_default();
        let before = if metadata.own.is_some() || self.apply(&own).is_empty() {
            own
        } else if self.mode.is_some() {
            // A mode is meant for the key's own owner, and must not give access to the owner or group above.
            Meta { owner: None, group: None, ..metadata.above.clone() }
        } else {
            metadata.above.clone()
        };
        let after = self.apply(&before);
        Update::new(metadata, before, after, self.given().collect())
    }

    /// Also clears all other fields. Those that were not set are not written, so that a concurrent change of them stays.
    fn replace(&self, metadata: &KeyMetadata) -> Update {
        let before = metadata.own.as_ref().map(meta_of).unwrap_or_default();
        let after = self.apply(&Meta::default());
        let written = self.given().chain(differing(&before, &after)).collect();
        Update::new(metadata, before, after, written)
    }

    /// The fields that the request has.
    fn given(&self) -> impl Iterator<Item = MetaField> {
        let fields = [
            (MetaField::Owner, self.owner != Field::Keep),
            (MetaField::Group, self.group != Field::Keep),
            (MetaField::Mode, self.mode.is_some()),
            (MetaField::Ttl, self.ttl != Field::Keep),
            (MetaField::Acks, self.acks != Field::Keep),
            (MetaField::Sites, self.sites != Field::Keep),
        ];
        fields.into_iter().filter_map(|(field, is_given)| is_given.then_some(field))
    }

    fn apply(&self, meta: &Meta) -> Meta {
        Meta {
            owner: changed(meta.owner, &self.owner),
            group: changed(meta.group, &self.group),
            mode: self.mode.or(meta.mode),
            ttl: changed(meta.ttl, &self.ttl),
            acks: changed(meta.acks, &self.acks),
            sites: changed(meta.sites, &self.sites),
        }
    }
}

/// What a request does to the own metadata of a key.
struct Update {
    /// With inherited fields, which the caller does not change.
    before: Meta,
    after: Meta,
    edited: Edited,
}

impl Update {
    fn new(metadata: &KeyMetadata, before: Meta, after: Meta, mut written: Vec<MetaField>) -> Self {
        if metadata.own.is_none() && !after.is_empty() {
            // What the key no longer has from above must not come back with a copy that another node makes meanwhile.
            written.extend(differing(&metadata.above, &after));
        }
        let own = metadata.own.as_ref().map(meta_of).unwrap_or_default();
        let above = if after.is_empty() { metadata.above.clone() } else { Meta::default() };
        let applies = if after.is_empty() { &above } else { &after };
        let inherited = differing(&own, applies).filter(|field| !written.contains(field)).collect();
        Self { before, after, edited: Edited { written, inherited, above } }
    }

    /// Writes the metadata, or deletes its record if all fields are cleared.
    fn command(self, condition: Condition, author: Option<UserId>) -> Command {
        let uuid = value::new_version_id();
        let command = if self.after.is_empty() {
            Command::Delete { condition, uuid }
        } else {
            Command::Put {
                body: Body::Meta(self.after),
                expiry: Expiry::Never,
                condition,
                uuid,
                author,
            }
        };
        command.editing(self.edited)
    }
}

fn differing(before: &Meta, after: &Meta) -> impl Iterator<Item = MetaField> + use<> {
    let [before, after] = [before, after].map(|meta| Body::Meta(meta.clone()));
    let differs = move |field: &_| fields::value(&before, *field) != fields::value(&after, *field);
    MetaField::OF_METADATA.into_iter().filter(differs)
}

fn map<T, U>(field: Field<T>, of: impl FnOnce(T) -> U) -> Field<U> {
    let mapped: Result<_, Infallible> = try_map(field, |value| Ok(of(value)));
    mapped.unwrap_or_else(|never| match never {})
}

fn try_map<T, U, E>(field: Field<T>, of: impl FnOnce(T) -> Result<U, E>) -> Result<Field<U>, E> {
    Ok(match field {
        Field::Keep => Field::Keep,
        Field::Clear => Field::Clear,
        Field::Set(value) => Field::Set(of(value)?),
    })
}

fn changed<T: Copy>(before: Option<T>, field: &Field<T>) -> Option<T> {
    match field {
        Field::Keep => before,
        Field::Clear => None,
        Field::Set(value) => Some(*value),
    }
}

/// Applies `change` to a key's own metadata, as an atomic step on this node. Returns what governs the key then.
async fn set(mut call: Call, key: Key, change: impl Fn(&KeyMetadata) -> Update) -> HandlerResult {
    // Without the default of the key: it could not be lowered while it refuses all writes.
    let acks = Acks::of_parameter(&mut call).await?;
    let call = &call;
    let condition = condition::of_request(call)?;
    let record = RecordId::meta(key.clone());
    let mut attempts = call.node.database().attempts();
    loop {
        let before = metadata(call, key.clone()).await?;
        let update = change(&before);
        let own = before.own;
        check_permission(call, &key, &update).await?;
        let current = own.as_ref().map(|version| version.uuid);
        if !condition.holds(own.as_ref().map(Version::head).as_ref()) {
            return Err(Problem::Precondition(current));
        }
        let unchanged = current.map_or(Condition::Absent, |uuid| Condition::Is(vec![uuid]));
        match store(call, &attempts, record.clone(), update, unchanged).await? {
            Ok(()) => break,
            Err(_conflict) => attempts.retry(vec![record.clone()]).await?,
        }
    }
    // Read as the owner: the change may have made the key unreadable for the caller.
    let metadata = metadata_for(call, &Caller::local_admin(), key).await?;
    drop(attempts);
    Ok(acks.wait(call, response(call, &metadata)?).await)
}

/// The command that gives a key the metadata of an earlier version, or none, if the caller may do that.
pub(crate) async fn command_to_restore(
    call: &Call,
    key: &Key,
    earlier: Option<Version>,
    condition: Condition,
    may_open: bool,
) -> Result<Command, Problem> {
    let current = metadata(call, key.clone()).await?;
    let [before, after] =
        [&current.own, &earlier].map(|own| own.as_ref().map(meta_of).unwrap_or_default());
    let written = differing(&before, &after).collect();
    let mut update = Update::new(&current, before, after, written);
    // A mode that was inherited must remain limited by the one above.
    let Edited { written, inherited, .. } = &mut update.edited;
    inherited.extend(written.extract_if(.., |field| {
        earlier.as_ref().is_some_and(|earlier| fields::is_inherited(earlier, *field))
    }));
    check_permission(call, key, &update).await?;
    let governing = current.governing.map(|(_, meta)| meta).unwrap_or_default();
    if !may_open
        && reveals(&governing, if earlier.is_some() { &update.after } else { &current.above })
    {
        let reason = "more users could read what was written since, also in the history; --allow-wider-access \
                      (`allow_wider_access`) accepts that";
        return Err(Problem::Content(reason.to_owned()));
    }
    Ok(update.command(condition, earlier.and_then(|earlier| earlier.owner)))
}

/// Checks whether the caller may make this update.
async fn check_permission(call: &Call, key: &Key, update: &Update) -> Result<(), Problem> {
    if call.caller.is_unrestricted() {
        return Ok(());
    }
    let Update { before, after, .. } = update;
    let acl = key_access::context(call, key).await?;
    let mut actions = vec![Action::Read];
    if before.owner != after.owner {
        actions.push(Action::ChangeOwner);
    }
    let group = after.group.filter(|group| Some(*group) != before.group);
    let above = key.clone();
    let user = call.caller.user();
    let above_others = call
        .node
        .database()
        .view(&call.caller, move |view| view.is_above_others(&above, user))
        .await?;
    actions.push(Action::ChangeMetadata { group, above_others });
    key_access::check(call, key, &acl, &actions)
        .map_err(|problem| key_access::hide_key(call, key, &acl, problem))
}

async fn store(
    call: &Call,
    attempts: &Attempts<'_>,
    record: RecordId,
    update: Update,
    condition: Condition,
) -> Result<Result<(), Rejection>, Problem> {
    let command = update.command(condition, call.caller.user());
    match submit_rule(call, attempts, Write { record, command }).await? {
        Err(Rejection::Absent(_)) => Ok(Ok(())),
        result => Ok(result),
    }
}

async fn metadata(call: &Call, key: Key) -> Result<KeyMetadata, Problem> {
    metadata_for(call, &call.caller, key).await
}

async fn metadata_for(call: &Call, caller: &Caller, key: Key) -> Result<KeyMetadata, Problem> {
    let (found, shown) =
        call.node.database().view_and_note(caller, move |view| read_metadata(view, &key)).await?;
    call.session.merge(&shown);
    Ok(found)
}

/// Metadata that the caller may not read looks absent.
fn read_metadata(view: &View<'_>, key: &Key) -> Result<KeyMetadata, StoreError> {
    let value = view.current(key)?;
    if !view.may_read_metadata(key)? {
        return Ok(KeyMetadata { value, own: None, governing: None, above: Meta::default() });
    }
    let own = view.own_metadata(key)?.map(|(version, _)| version);
    let above =
        key.ancestors().next().map(|parent| view.governing_metadata(&parent)).transpose()?;
    let above = above.flatten().map(|(_, meta)| meta).unwrap_or_default();
    Ok(KeyMetadata { value, own, governing: view.governing_metadata(key)?, above })
}

fn meta_of(version: &Version) -> Meta {
    match &version.body {
        Body::Meta(meta) => meta.clone(),
        _ => Meta::default(),
    }
}

fn response(call: &Call, metadata: &KeyMetadata) -> HandlerResult {
    let mut response = json(&view(call, metadata))?;
    if let Some(own) = &metadata.own {
        response.headers_mut().insert(ETAG, value::tag(own.uuid));
    }
    Ok(response)
}

fn view(call: &Call, metadata: &KeyMetadata) -> FullMetadata {
    let KeyMetadata { value, governing, .. } = metadata;
    let value = value.as_ref().ok();
    let meta = governing.as_ref().map(|(_, meta)| meta.clone()).unwrap_or_default();
    let first_writer = value.and_then(|version| version.owner);
    let mode = meta.mode.unwrap_or(Mode::DEFAULT);
    let ttl = meta.ttl.or(call.node.database().settings().default_ttl.map(Into::into));
    let mut full = FullMetadata::from(Metadata {
        owner: meta.owner.or(first_writer).map(UserId::uuid),
        group: meta.group.map(GroupId::uuid),
        mode: ModeView { text: mode.to_string(), bits: mode.bits() },
        ttl: ttl.map(ttl::text),
        created: value.map(|version| version.created_at.0),
        updated: value.map(|version| version.timestamp.millis().0),
        expires: value.and_then(|version| version.expires_at).map(|at| at.0),
        uuid: value.map(|version| version.uuid.uuid()),
        governed_by: governing.as_ref().map(|(key, _)| key.as_str().to_owned()),
    });
    full.acks = meta.acks.map(|acks| acks.to_string());
    full.sites = meta.sites.map(|sites| sites.to_string());
    full
}
