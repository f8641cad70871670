//! Turns what a caller wants into a write that is allowed.

use kvs_core::access::Action;
use kvs_core::{
    Body, Command, Condition, Expiry, Key, Kind, PermissionGuard, RecordId, Right, UserId,
};
use kvs_storage::quotas::Reservation;
use kvs_storage::writer::Write;

use super::patch::patched;
use super::{Change, Intent, Purpose, quota};
use crate::operations::key_access::{self, RestoredRevision, WriteNeeds};
use crate::operations::schemas::NewSchema;
use crate::operations::{Context, Error, absence, schemas, values};

/// A write that its caller may make, and whose value meets the schemas and the quotas of its key.
pub(crate) struct Checked {
    write: Write,
    pending: Pending,
}

/// What is kept of a write until the writer has answered.
pub(super) struct Pending {
    /// Whether the condition is the state that was read for this write, and not one that the client has set.
    pub(super) is_condition_derived: bool,
    _reservations: Vec<Reservation>,
}

/// What is committed together with a write.
pub(crate) struct Together {
    pub(super) schemas: Vec<NewSchema>,
    /// Keys that leave their quotas.
    pub(super) deleted: Vec<Key>,
    /// No quota may keep a team from taking a deployment back.
    pub(super) passes_quotas: bool,
}

/// A write on its own.
pub(crate) static ALONE: Together =
    Together { schemas: Vec::new(), deleted: Vec::new(), passes_quotas: false };

impl Checked {
    /// A write of metadata, a rule or an erasure, which have checks of their own.
    pub(in crate::operations) fn rule(record: RecordId, command: Command) -> Self {
        debug_assert!(record.kind == Kind::Meta || record.key.is_system());
        Self {
            write: Write { record, command },
            pending: Pending { is_condition_derived: true, _reservations: Vec::new() },
        }
    }

    /// Gives the copy that an edge pushes another owner, which decides whether it is private.
    pub(in crate::operations) fn owned_by(mut self, owner: UserId) -> Self {
        self.write.command = Command::OwnedBy(Some(owner), Box::new(self.write.command));
        self
    }

    pub(super) fn into_parts(self) -> (Write, Pending) {
        (self.write, self.pending)
    }
}

/// Writes nothing. The condition is left to the writer.
pub(crate) fn prepare(
    context: &Context,
    intent: &Intent,
) -> impl Future<Output = Result<Checked, Error>> {
    prepare_with(context, intent, &ALONE)
}

pub(super) async fn prepare_with(
    context: &Context,
    intent: &Intent,
    together: &Together,
) -> Result<Checked, Error> {
    let Intent { key, change, condition, id, purpose } = intent;
    check_known(context, intent).await?;
    let expiry = expiry(context, intent).await?;
    let author = match *purpose {
        Purpose::Plain | Purpose::Restore(_) => context.caller.user(),
        Purpose::Copy(owner) | Purpose::Rollback { earlier: owner, .. } => owner,
        Purpose::Push(edge) => Some(edge),
    };
    let put = |body, condition| Command::Put { body, expiry, condition, uuid: *id, author };
    let authorized = || authorize(context, intent, expiry);
    let (guard, command) = match change {
        Change::Put(body, _) => (authorized().await?, put(body.clone(), condition.clone())),
        Change::Tombstone => (authorized().await?, put(Body::Tombstone, condition.clone())),
        Change::Delete => {
            (authorized().await?, Command::Delete { condition: condition.clone(), uuid: *id })
        }
        Change::Patch(patch) => {
            // Boxed: these would otherwise enlarge the future of every write.
            let current = Box::new(Box::pin(values::current(context, key)).await?);
            let guard = authorized().await?;
            let unchanged = Condition::Is(vec![current.uuid]);
            (guard, put(Box::pin(patched(context, *current, patch, condition)).await?, unchanged))
        }
    };
    let mut reservations = Vec::new();
    if let Command::Put { body: body @ Body::Value(value), .. } = &command {
        schemas::enforce(context, key, body, &together.schemas).await?;
        if !together.passes_quotas {
            reservations = quota::reserve(context, intent, value, guard, &together.deleted).await?;
        }
    }
    let mut command = command.guarded(guard);
    if let Purpose::Rollback { earlier, .. } = *purpose {
        command = Command::Rollback(earlier, Box::new(command));
    }
    let is_condition_derived =
        matches!((change, purpose), (Change::Patch(_), _) | (_, Purpose::Copy(_)));
    Ok(Checked {
        write: Write { record: RecordId::value(key.clone()), command },
        pending: Pending { is_condition_derived, _reservations: reservations },
    })
}

/// Checks that the result does not depend on a value that an edge has yet to receive.
async fn check_known(context: &Context, intent: &Intent) -> Result<(), Error> {
    let right = match intent.change {
        Change::Put(..) if intent.condition == Condition::Always => return Ok(()),
        Change::Put(..) | Change::Patch(_) => Right::Write,
        Change::Delete | Change::Tombstone => Right::Delete,
    };
    absence::check_write(context, &intent.key, right).await
}

async fn expiry(context: &Context, intent: &Intent) -> Result<Expiry, Error> {
    let default = || context.database().default_ttl(&intent.key);
    Ok(match intent.change {
        Change::Put(_, None) => default().await?.map_or(Expiry::Never, Expiry::After),
        Change::Put(_, Some(Expiry::Keep(None))) => Expiry::Keep(default().await?),
        Change::Put(_, Some(expiry)) => expiry,
        Change::Patch(_) => Expiry::Keep(None),
        Change::Delete | Change::Tombstone => Expiry::Never,
    })
}

/// Returns the state of the key for which the permission holds.
async fn authorize(
    context: &Context,
    intent: &Intent,
    expiry: Expiry,
) -> Result<Option<PermissionGuard>, Error> {
    let Intent { key, change, condition, purpose, .. } = intent;
    let restored = match *purpose {
        Purpose::Push(_) => return Ok(None),
        Purpose::Plain | Purpose::Copy(_) => None,
        Purpose::Restore(owner) | Purpose::Rollback { earlier: owner, .. } => {
            Some(RestoredRevision { owner })
        }
    };
    // A default shortens the life of a value as well, which requires the same permission.
    let ttl = match expiry {
        Expiry::After(ttl) => Some(ttl),
        Expiry::At(end) => Some(end.since(context.database().now())),
        Expiry::Never | Expiry::Keep(_) => None,
    };
    let read = *condition != Condition::Always || matches!(change, Change::Patch(_));
    let needs = WriteNeeds { read, ttl, restored };
    if matches!(change, Change::Delete | Change::Tombstone) {
        return key_access::check_delete(context, key, needs).await;
    }
    let guard = key_access::check_put(context, key, needs).await?;
    if matches!(purpose, Purpose::Rollback { present, earlier } if present != earlier) {
        // The present owner loses the key, as if it was deleted and created again.
        let acl = key_access::acl(context, key).await?;
        key_access::check(context, key, &acl, &[Action::Delete, Action::Create])?;
    }
    Ok(guard)
}
