//! Finds what a deployment changes, on one snapshot.

use std::collections::BTreeMap;

use kvs_client::ChangeAction;
use kvs_core::{Body, Condition, Key, NodeId, Prefix, Timestamp, UnixMillis, Version};
use kvs_storage::records::deployments::{ChangedKey, StoredEntry};
use kvs_storage::records::{Content, ContentHash, Moment, Present, View};

use super::{find, revert};
use crate::operations::write::{Change, Intent};
use crate::operations::{Denial, Error};

/// Where the changes of a deployment come from.
pub(super) enum Source {
    Items(Vec<Intent>),
    /// The inverse of the deployment with this id. Older revisions than this time are hidden.
    Undo(String, UnixMillis),
    Restore(Box<Restore>),
}

/// The content after a deployment.
pub(super) struct Restore {
    pub(super) target: StoredEntry,
    /// Its time.
    pub(super) moment: Moment,
    pub(super) present: Present,
    /// The last writes that the current deployment consists of. None of its keys may have arrived yet.
    pub(super) current: BTreeMap<NodeId, Timestamp>,
}

/// A change that is wanted.
pub(super) struct Wanted {
    pub(super) intent: Intent,
    /// The earlier version whose value it writes.
    pub(super) restored: Option<Version>,
}

/// A change of one key.
pub(super) struct Step {
    pub(super) change: ChangedKey,
    pub(super) before: Option<Version>,
    pub(super) restored: Option<Version>,
    /// Why it would not be written, if its condition does not hold.
    pub(super) failed: Option<Error>,
}

pub(super) struct Plan {
    /// One for each step. They are conditional on the snapshot, so that the record of the changes is true.
    pub(super) intents: Vec<Intent>,
    pub(super) steps: Vec<Step>,
    /// The prefix with these changes.
    pub(super) content: Content,
    pub(super) undone: Option<StoredEntry>,
}

impl Plan {
    /// The hash can be compared with `like`, unless the source has one.
    pub(super) fn new(
        view: &View<'_>,
        prefix: &Key,
        source: Source,
        like: ContentHash,
    ) -> Result<Self, Error> {
        check_visible(view, prefix)?;
        let plan = |wanted, like| Self::of(view, view.content(prefix, like)?, wanted);
        match source {
            Source::Items(intents) => plan(
                intents.into_iter().map(|intent| Wanted { intent, restored: None }).collect(),
                like,
            ),
            Source::Undo(id, oldest) => {
                let undone = find(view, prefix, &id)?;
                let wanted = revert::inverse(view, prefix, &undone, oldest)?;
                Ok(Self { undone: Some(undone), ..plan(wanted, like)? })
            }
            Source::Restore(restore) => Self::restoring(view, prefix, *restore),
        }
    }

    /// A node with half of a batch does not refuse this, since the one with the other half may be down.
    fn restoring(view: &View<'_>, prefix: &Key, restore: Restore) -> Result<Self, Error> {
        let Restore { target, moment, present, current } = restore;
        let (mut wanted, unknown) = revert::differences(view, prefix, moment)?;
        let content = view.content(prefix, target.entry.content)?;
        let writes = content.last_writes.clone().into_iter().chain(current);
        if !view.has_batches_of(&present, writes)? {
            revert::add_unchanged(view, prefix, &mut wanted)?;
        }
        let plan = Self::of(view, content, wanted)?;
        if plan.content.hash != target.entry.content {
            return Err(revert::unknown_content(&target.entry.id, &unknown));
        }
        Ok(plan)
    }

    fn of(view: &View<'_>, content: Content, wanted: Vec<Wanted>) -> Result<Self, Error> {
        let mut plan = Self { intents: Vec::new(), steps: Vec::new(), content, undone: None };
        for wanted in wanted {
            let before = view.current(&wanted.intent.key)?.ok();
            plan.add(wanted, before)?;
        }
        Ok(plan)
    }

    fn add(&mut self, wanted: Wanted, before: Option<Version>) -> Result<(), Error> {
        let Wanted { mut intent, restored } = wanted;
        let holds = intent.condition.holds(before.as_ref().map(Version::head).as_ref());
        let body = if let Change::Put(body, _) = &intent.change { body } else { &Body::Tombstone };
        let action = match (&before, body) {
            (None, Body::Tombstone) if holds => return Ok(()),
            (_, Body::Tombstone) => ChangeAction::Delete,
            (None, _) => ChangeAction::Create,
            (Some(_), _) => ChangeAction::Change,
        };
        if let Some(before) = &before {
            self.content.hash.remove(&intent.key, &before.body)?;
        }
        self.content.hash.add(&intent.key, body)?;
        let found = before.as_ref().map(|before| (before.uuid, before.timestamp.millis()));
        if holds {
            intent.condition = found.map_or(Condition::Absent, |(id, _)| Condition::Is(vec![id]));
        }
        let change =
            ChangedKey { key: intent.key.to_string(), action, before: found, after: intent.id };
        let failed = (!holds).then(|| Error::Precondition(found.map(|(id, _)| id)));
        self.steps.push(Step { change, before, restored, failed });
        self.intents.push(intent);
        Ok(())
    }
}

/// A caller who does not see all keys has planned for a part of the prefix, and would leave the others in it.
fn check_visible(view: &View<'_>, prefix: &Key) -> Result<(), Error> {
    if view.may_read_metadata(prefix)?
        && view.has_hidden(&Prefix::Under(prefix.clone()))? == Some(false)
    {
        return Ok(());
    }
    Err(Denial::HiddenKeysOf(prefix.clone()).into())
}
