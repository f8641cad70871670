//! Reads and changes the owner, group, mode and defaults of a key or prefix.

use kvs_core::account::Name;
use kvs_core::decide::{Condition, Expiry};
use kvs_core::fields::{self, Edited, Field};
use kvs_core::store_merge::access::reveals;
use kvs_core::{Absence, Body, Command, GroupId, Key, Meta, RecordId, Right, UserId, Version};
use kvs_runtime::node::accounts::find_group;
use kvs_storage::caller::Caller;
use kvs_storage::records::View;
use kvs_storage::store::StoreError;

use super::values::new_version_id;
use super::write::{Checked, repeat};
use super::{Context, Error, denial, key_access, scopes};

/// The metadata of a key as a caller may see it.
pub(crate) struct KeyMetadata {
    pub(crate) value: Result<Version, Absence>,
    /// The version of the key's own metadata.
    pub(crate) own: Option<Version>,
    /// The metadata that applies, and the key or prefix that it belongs to.
    pub(crate) governing: Option<(Key, Meta)>,
    /// What applies if the key has no metadata of its own.
    above: Meta,
}

/// A change of the own metadata of a key.
pub(crate) struct MetadataChange {
    /// The fields that are set or cleared.
    pub(crate) given: Vec<Field>,
    /// Has the fields that are set, and no others.
    pub(crate) values: Meta,
    /// Whether all other fields are cleared, too.
    pub(crate) replaces: bool,
}

impl MetadataChange {
    /// Changes the given fields, and no others: the first metadata of a key begins with what governed it before.
    fn patch(&self, metadata: &KeyMetadata) -> Update {
        let own = metadata.own.as_ref().map_or_default(meta_of);
        let before = if metadata.own.is_some() || self.values.is_empty() {
            own
        } else if self.values.mode.is_some() {
            // A mode is meant for the key's own owner, and must not give access to the owner or group above.
            Meta { owner: None, group: None, ..metadata.above.clone() }
        } else {
            metadata.above.clone()
        };
        let source = |field| if self.given.contains(&field) { &self.values } else { &before };
        let after = Meta {
            owner: source(Field::Owner).owner,
            group: source(Field::Group).group,
            mode: source(Field::Mode).mode,
            ttl: source(Field::Ttl).ttl,
            acks: source(Field::Acks).acks,
            sites: source(Field::Sites).sites,
        };
        Update::new(metadata, before, after, self.given.clone())
    }

    /// Fields that were not set before are not written, so that a concurrent change of them stays.
    fn replace(&self, metadata: &KeyMetadata) -> Update {
        let before = metadata.own.as_ref().map_or_default(meta_of);
        let written = self.given.iter().copied().chain(differing(&before, &self.values)).collect();
        Update::new(metadata, before, self.values.clone(), written)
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
    fn new(metadata: &KeyMetadata, before: Meta, after: Meta, mut written: Vec<Field>) -> Self {
        if metadata.own.is_none() && !after.is_empty() {
            // What the key no longer has from above must not come back with a copy that another node makes meanwhile.
            written.extend(differing(&metadata.above, &after));
        }
        let own = metadata.own.as_ref().map_or_default(meta_of);
        let above = if after.is_empty() { metadata.above.clone() } else { Meta::default() };
        let applies = if after.is_empty() { &above } else { &after };
        let inherited = differing(&own, applies).filter(|field| !written.contains(field)).collect();
        Self { before, after, edited: Edited { written, inherited, above } }
    }

    /// Writes the metadata, or deletes its record if all fields are cleared.
    fn write(self, key: &Key, condition: Condition, author: Option<UserId>) -> Checked {
        let uuid = new_version_id();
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
        Checked::rule(RecordId::meta(key.clone()), command.editing(self.edited))
    }
}

fn differing(before: &Meta, after: &Meta) -> impl Iterator<Item = Field> + use<> {
    let [before, after] = [before, after].map(|meta| Body::Meta(meta.clone()));
    let differs = move |field: &_| fields::value(&before, *field) != fields::value(&after, *field);
    Field::OF_METADATA.into_iter().filter(differs)
}

/// Fails if the key has neither a value nor metadata that the caller may read.
pub(crate) async fn read(context: &Context, key: &Key) -> Result<KeyMetadata, Error> {
    let metadata = read_as(context, &context.caller, key).await?;
    if let (Err(absence), None) = (&metadata.value, &metadata.governing) {
        denial::record_if_hidden(context, key).await;
        return Err(Error::Absent(*absence));
    }
    Ok(metadata)
}

/// Applies `change` to a key's own metadata, as an atomic step on this node. Returns what governs the key then.
pub(crate) async fn change(
    context: &Context,
    key: &Key,
    change: &MetadataChange,
    condition: &Condition,
) -> Result<KeyMetadata, Error> {
    let plan = || async {
        let before = read_as(context, &context.caller, key).await?;
        let update = if change.replaces { change.replace(&before) } else { change.patch(&before) };
        check_permission(context, key, &update).await?;
        let current = before.own.as_ref().map(|version| version.uuid);
        if !condition.holds(before.own.as_ref().map(Version::head).as_ref()) {
            return Err(Error::Precondition(current));
        }
        let unchanged = current.map_or(Condition::Absent, |uuid| Condition::Is(vec![uuid]));
        Ok((Some(update.write(key, unchanged, context.caller.user())), ()))
    };
    // The only final rejection is that there was no metadata to clear.
    repeat(context, key, plan).await?;
    // Read as the owner: the change may have made the key unreadable for the caller.
    read_as(context, &Caller::local_admin(), key).await
}

/// The id of a group to which the caller could give the key. Other callers do not learn whether the group exists.
pub(crate) fn group_id(context: &Context, key: &Key, name: &Name) -> Result<GroupId, Error> {
    let (caller, directory) = (&context.caller, context.database().authenticator().directory());
    let found = find_group(&directory, name).map(|group| group.id);
    let is_member = |id| caller.authenticated().is_some_and(|user| user.rights.groups.contains(id));
    if !caller.permits(Right::ReadGroups) && !found.as_ref().is_ok_and(is_member) {
        scopes::check_rights_on(caller, &[Right::UpdateResources], key)?;
    }
    Ok(found?)
}

/// The write that gives a key the metadata of an earlier version, or none, if the caller may do that.
pub(super) async fn prepare_restore(
    context: &Context,
    key: &Key,
    earlier: Option<Version>,
    condition: Condition,
    may_open: bool,
) -> Result<Checked, Error> {
    let current = read_as(context, &context.caller, key).await?;
    let [before, after] = [&current.own, &earlier].map(|own| own.as_ref().map_or_default(meta_of));
    let written = differing(&before, &after).collect();
    let mut update = Update::new(&current, before, after, written);
    // A mode that was inherited must remain limited by the one above.
    let Edited { written, inherited, .. } = &mut update.edited;
    inherited.extend(written.extract_if(.., |field| {
        earlier.as_ref().is_some_and(|earlier| fields::is_inherited(earlier, *field))
    }));
    check_permission(context, key, &update).await?;
    let governing = current.governing.map_or_default(|(_, meta)| meta);
    if !may_open
        && reveals(&governing, if earlier.is_some() { &update.after } else { &current.above })
    {
        let reason = "more users could read what was written since, also in the history; --allow-wider-access \
                      (`allow_wider_access`) accepts that";
        return Err(Error::Content(reason.to_owned()));
    }
    Ok(update.write(key, condition, earlier.and_then(|earlier| earlier.owner)))
}

/// Checks whether the caller may make this update.
async fn check_permission(context: &Context, key: &Key, update: &Update) -> Result<(), Error> {
    if context.caller.is_unrestricted() {
        return Ok(());
    }
    let acl = key_access::acl(context, key).await?;
    let checked =
        key_access::check_metadata(context, key, &acl, &update.before, &update.after).await;
    checked.map_err(|error| key_access::hide_key(context, key, &acl, error))
}

async fn read_as(context: &Context, caller: &Caller, key: &Key) -> Result<KeyMetadata, Error> {
    let key = key.clone();
    Ok(context.view_as(caller, move |view| read_metadata(view, &key)).await?)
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
    let above = above.flatten().map_or_default(|(_, meta)| meta);
    Ok(KeyMetadata { value, own, governing: view.governing_metadata(key)?, above })
}

fn meta_of(version: &Version) -> Meta {
    match &version.body {
        Body::Meta(meta) => meta.clone(),
        _ => Meta::default(),
    }
}
