//! Turns what a caller wants into a write that is allowed.

use kvs_core::access::Action;
use kvs_core::{Body, Command, Condition, Expiry, PermissionGuard, RecordId};

use super::patch::patched;
use super::{Change, Intent, Purpose};
use crate::http::key_access::{self, RestoredRevision, WriteNeeds};
use crate::http::routes::keys::{kv, schemas};
use crate::http::{Call, Problem};
use crate::storage::writer::Write;

/// A write that its caller may make, and whose value meets the schemas of its key.
pub(crate) struct Checked(Write);

impl Checked {
    pub(super) fn into_write(self) -> Write {
        self.0
    }
}

/// Writes nothing. The condition is left to the writer.
pub(crate) async fn prepare(call: &Call, intent: &Intent) -> Result<Checked, Problem> {
    let Intent { key, change, condition, id, purpose } = intent;
    let expiry = expiry(call, intent).await?;
    let author = match *purpose {
        Purpose::Plain | Purpose::Restore(_) => call.caller.user(),
        Purpose::Copy(owner) | Purpose::Rollback { earlier: owner, .. } => owner,
        Purpose::Push(edge) => Some(edge),
    };
    let put = |body, condition| Command::Put { body, expiry, condition, uuid: *id, author };
    let authorized = || authorize(call, intent, expiry);
    let (guard, command) = match change {
        Change::Put(body, _) => (authorized().await?, put(body.clone(), condition.clone())),
        Change::Tombstone => (authorized().await?, put(Body::Tombstone, condition.clone())),
        Change::Delete => {
            (authorized().await?, Command::Delete { condition: condition.clone(), uuid: *id })
        }
        Change::Patch(patch) => {
            // Boxed: these would otherwise enlarge the future of every write.
            let current = Box::new(Box::pin(kv::current(call, key)).await?);
            let guard = authorized().await?;
            let unchanged = Condition::Is(vec![current.uuid]);
            (guard, put(Box::pin(patched(call, *current, patch, condition)).await?, unchanged))
        }
    };
    if let Command::Put { body, .. } = &command {
        schemas::enforce(call, key, body).await?;
    }
    let mut command = command.guarded(guard);
    if let Purpose::Rollback { earlier, .. } = *purpose {
        command = Command::Rollback(earlier, Box::new(command));
    }
    Ok(Checked(Write { record: RecordId::value(key.clone()), command }))
}

async fn expiry(call: &Call, intent: &Intent) -> Result<Expiry, Problem> {
    let default = || call.node.database().default_ttl(&intent.key);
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
    call: &Call,
    intent: &Intent,
    expiry: Expiry,
) -> Result<Option<PermissionGuard>, Problem> {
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
        Expiry::At(end) => Some(end.since(call.node.database().now())),
        Expiry::Never | Expiry::Keep(_) => None,
    };
    let read = *condition != Condition::Always || matches!(change, Change::Patch(_));
    let needs = WriteNeeds { read, ttl, restored };
    if matches!(change, Change::Delete | Change::Tombstone) {
        return key_access::check_delete(call, key, needs).await;
    }
    let guard = key_access::check_put(call, key, needs).await?;
    if matches!(purpose, Purpose::Rollback { present, earlier } if present != earlier) {
        // The present owner loses the key, as if it was deleted and created again.
        let acl = key_access::context(call, key).await?;
        key_access::check(call, key, &acl, &[Action::Delete, Action::Create])?;
    }
    Ok(guard)
}
