//! Reads the records of deployments.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs_client::{ChangeAction, Deployment, DeploymentChange, DeploymentDetails, Page};
use kvs_core::{Key, Prefix, RecordId, Right, UnixMillis};
use kvs_storage::records::deployments::ChangedKey;
use kvs_storage::records::{Cursor, View};

use super::{Shown, ShownValues, checked_prefix, describe, find, read, revert};
use crate::operations::room::Room;
use crate::operations::{Context, Error, scopes};

/// The place of a deployment in a list: its time, prefix and id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position(Reverse<UnixMillis>, String, Reverse<String>);

impl Cursor for Position {
    const TAG: u8 = b'd';

    fn parts(&self) -> Vec<Vec<u8>> {
        let Self(Reverse(at), prefix, Reverse(id)) = self;
        vec![at.0.to_be_bytes().to_vec(), prefix.clone().into_bytes(), id.clone().into_bytes()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [at, prefix, id] = parts else { return None };
        let at = UnixMillis(u64::from_be_bytes((*at).try_into().ok()?));
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        Some(Self(Reverse(at), text(prefix)?, Reverse(text(id)?)))
    }
}

pub(crate) struct Listing {
    pub(crate) prefix: Prefix,
    pub(crate) is_only_current: bool,
    pub(crate) after: Option<Position>,
    pub(crate) limit: usize,
}

/// The deployments of the prefixes above, at and below one, as far as the caller may read those.
pub(crate) async fn page(context: &Context, listing: Listing) -> Result<Page<Deployment>, Error> {
    let Listing { prefix, is_only_current, after, limit } = listing;
    scopes::check_reads_within(&context.caller, &prefix)?;
    let prefixes = overlapping(context, &prefix);
    let mut found = read(context, move |view| {
        let mut found = BTreeMap::new();
        for (prefix, current) in prefixes {
            let entries = match current {
                _ if !view.may_read_metadata(&prefix)? => continue,
                _ if !is_only_current => view.deployments(&prefix)?,
                Some(id) => view.deployment(&prefix, &id)?.into_iter().collect(),
                None => continue,
            };
            for stored in entries {
                let id = stored.entry.id.clone();
                let position = Position(Reverse(stored.at), prefix.to_string(), Reverse(id));
                if after.as_ref().is_none_or(|after| position > *after) {
                    found.insert(position, (prefix.clone(), stored));
                }
                // One more shows whether there is another page.
                if found.len() > limit + 1 {
                    found.pop_last();
                }
            }
        }
        let shown = found.into_iter().map(|(position, (prefix, stored))| {
            Ok((position, (Shown::of(view, &prefix, stored)?, prefix)))
        });
        shown.collect::<Result<BTreeMap<_, _>, Error>>()
    })
    .await?;
    let has_more = found.len() > limit && found.pop_last().is_some();
    let next = found.keys().next_back().filter(|_| has_more).map(Cursor::to_text);
    let items = found.into_values().map(|(shown, prefix)| describe(context, &prefix, shown));
    Ok(Page { items: items.collect(), next })
}

/// Each prefix with its current deployment.
fn overlapping(context: &Context, asked: &Prefix) -> Vec<(Key, Option<String>)> {
    let prefixes = context.database().deployments().read();
    let found = prefixes.iter().filter(|(prefix, _)| asked.overlaps(prefix));
    let listed = found.filter_map(|(prefix, deployed)| {
        Some((Key::client(prefix).ok()?, deployed.current_id().map(str::to_owned)))
    });
    listed.collect()
}

/// A deployment, by default the current one, with its changes.
pub(crate) async fn details(
    context: &Context,
    prefix: Prefix,
    id: Option<String>,
    room: Room,
) -> Result<DeploymentDetails, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read])?;
    let current = context.database().deployments().of(&prefix).current.map(|current| current.id);
    let id = id.or(current).ok_or(Error::NoDeployment(None))?;
    let (of_prefix, mut shown) = (prefix.clone(), ShownValues::of(context));
    let oldest = context.database().oldest_revision();
    let (stored, changes, mut instances) = read(context, move |view| {
        let stored = find(view, &of_prefix, &id)?;
        let mut changes = Vec::new();
        for change in view.changed_keys(&of_prefix, &id)?.unwrap_or_default() {
            let before = shown.0;
            changes.extend(with_values(view, change, (stored.at, oldest), &mut shown)?);
            if !room.take(before - shown.0) {
                break;
            }
        }
        Ok((Shown::of(view, &of_prefix, stored)?, changes, view.instance_needs(&of_prefix, &id)?))
    })
    .await?;
    instances.retain(|_, _| !context.caller.is_anonymous());
    Ok(DeploymentDetails { deployment: describe(context, &prefix, stored), changes, instances })
}

/// `None` if the caller may not read the key.
fn with_values(
    view: &View<'_>,
    change: ChangedKey,
    (at, oldest): (UnixMillis, UnixMillis),
    shown: &mut ShownValues,
) -> Result<Option<DeploymentChange>, Error> {
    let key = Key::client(&change.key)?;
    let newest = view.row(&RecordId::value(key.clone()))?.map(|(_, version)| version.head());
    if !view.may_read(&key, newest.as_ref())? {
        return Ok(None);
    }
    let mut value = |id: Option<_>| {
        let version = id.map(|id| revert::version(view, &key, id, oldest)).transpose()?;
        Ok::<_, Error>(version.flatten().and_then(|version| shown.take(&version)))
    };
    let after = (change.action != ChangeAction::Delete).then_some((change.after, at));
    let (before, after) = (value(change.before)?, value(after)?);
    let ChangedKey { key, action, after: uuid, .. } = change;
    Ok(Some(DeploymentChange { key, action, uuid: Some(uuid.uuid()), before, after }))
}
