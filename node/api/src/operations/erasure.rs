//! Erases the earlier values of a key on all nodes. `node/storage/src/writer/apply/erasure.rs` deletes them on each.

use kvs_client::Erased;
use kvs_core::erasure::{self, Erasure};
use kvs_core::{Absence, Command, Condition, Expiry, Key, Right, VersionId};
use kvs_storage::records::ErasurePlan;

use super::rollback::unreached_members;
use super::values::new_version_id;
use super::write::{Change, Checked, Intent, commit, submit};
use super::{Context, Error, denial, scopes};

/// An erasure destroys evidence and the means to undo, so the rights of a writer are not enough. The third is the right
/// that ends a retention period.
pub(crate) const RIGHTS: [Right; 3] = [Right::Read, Right::Delete, Right::UpdateResources];

const OUT_OF_REACH: [&str; 6] = [
    "backups, exports, disk snapshots, and the stores that nodes keep when they rejoin",
    "the histories of edges and hubs, which are stores of their own; erase the key on each of them",
    "the histories on nodes that were removed",
    "other keys to which the value was copied or moved",
    "what clients have read, cached or written to files",
    "the free blocks of each disk; a running node normally rewrites its own files within a minute",
];

/// Returns what [`erase`] would do.
pub(crate) async fn preview(context: &Context, key: &Key) -> Result<Erased, Error> {
    describe(context, &plan(context, key).await?).await
}

/// The current value cannot be erased. It may be the secret, so the caller has to name it as the one to `keep`.
pub(crate) async fn erase(
    context: &Context,
    key: &Key,
    keep: Option<VersionId>,
) -> Result<Erased, Error> {
    let mut found = plan(context, key).await?;
    if found.is_expired && keep.is_none() {
        match commit(context, &Intent::new(key.clone(), Change::Tombstone, Condition::Absent)).await
        {
            // The delete of an expired value is written, and answered like that of any absent key.
            Ok(_) | Err(Error::Absent(_)) => {}
            Err(error) => return Err(error),
        }
        // Without a history, nothing is left of the value by now.
        found = ErasurePlan { versions: found.versions, ..plan(context, key).await? };
    }
    check_kept(&found, keep)?;
    let erased = describe(context, &found).await?;
    write(context, &found.erasure).await?;
    if context.view(move |view| view.has_erasable(&found.erasure)).await? {
        let reason = "the erasure is recorded, but this node could not delete all values; its log has the reason";
        return Err(Error::Incomplete(reason.to_owned()));
    }
    Ok(erased)
}

async fn plan(context: &Context, key: &Key) -> Result<ErasurePlan, Error> {
    let caller = &context.caller;
    scopes::check_rights_on(caller, &RIGHTS, key)?;
    if caller.is_unrestricted() && !caller.is_local_admin() && !context.client.is_local() {
        return Err(Error::NotLocal);
    }
    let of_key = key.clone();
    let Some(plan) = context.view(move |view| view.plan_erasure(&of_key)).await? else {
        denial::record_if_hidden(context, key).await;
        return Err(Error::Absent(Absence::NeverWritten));
    };
    Ok(plan)
}

fn check_kept(plan: &ErasurePlan, keep: Option<VersionId>) -> Result<(), Error> {
    match (plan.erasure.kept, keep) {
        (Some(current), None) => Err(Error::Content(format!(
            "the key has a value, which cannot be erased; if that is the secret, replace or delete it first, and \
             otherwise add `keep={current}`"
        ))),
        (current, keep) if current != keep || plan.is_expired => Err(Error::Precondition(current)),
        _ => Ok(()),
    }
}

async fn write(context: &Context, erasure: &Erasure) -> Result<(), Error> {
    let command = Command::Put {
        body: erasure.body(),
        expiry: Expiry::After(erasure::KEPT),
        condition: Condition::Always,
        uuid: new_version_id(),
        author: None,
    };
    submit(context, vec![Checked::rule(erasure.record()?, command)]).await.map(drop)
}

async fn describe(context: &Context, plan: &ErasurePlan) -> Result<Erased, Error> {
    let away = unreached_members(context).await?;
    let away = (away > 0).then(|| {
        format!("{away} of the members, which this node does not reach now; they erase their copies when they are back")
    });
    Ok(Erased {
        versions: plan.versions as u64,
        conflicts: plan.conflicts as u64,
        kept: plan.erasure.kept.map(VersionId::uuid),
        out_of_reach: away.into_iter().chain(OUT_OF_REACH.map(str::to_owned)).collect(),
    })
}
