//! Takes over versions of another store. `kvs cluster merge` reads them from a backup.

mod plan;

use std::time::Duration;

use bytes::Bytes;
use kvs_client::{MergeAction, Merged, MergedRecord};
use kvs_core::account::{AccountPath, may_change};
use kvs_core::record_kind::RecordKind;
use kvs_core::store_merge::provenance::Provenance;
use kvs_core::store_merge::{MergeBatch, MergeStep};
use kvs_core::{
    Body, Command, ContentType, Kind, RecordId, ScopeSet, Timestamp, UnixMillis, Value,
};
use kvs_runtime::cluster::has_recent_proof;
use kvs_runtime::node::Node;
use kvs_storage::writer::Write;

use self::plan::{Offered, Planned, Planner};
use super::values::new_version_id;
use super::write::{check_writable, is_written};
use super::{Context, Denial, Error};

/// How far this node may be behind the other members. A value that it lacks could be replaced by an older one.
const MAX_LAG: Duration = Duration::from_secs(30);
const MAY_BE_PURGED: &str =
    "it may have been deleted here, since it is older than the deletes that the cluster remembers";

/// Merges an `encoded` [`MergeBatch`].
pub(crate) async fn merge(
    context: &Context,
    encoded: &[u8],
    is_dry_run: bool,
) -> Result<Merged, Error> {
    let (batch, offers) = decode(encoded)?;
    if context.caller.authenticated().is_some() {
        // It writes any key, and creates any user.
        may_change(&context.caller.scopes(), &ScopeSet::EMPTY, &ScopeSet::everything())
            .map_err(Denial::from)?;
    }
    check_writable(&context.node)?;
    if !is_dry_run {
        check_lag(&context.node, batch.began).await?;
    }
    let database = context.database();
    let (now, purge_horizon) = (database.times(), database.purge_horizon());
    let latest_date = now.timestamp.after(database.settings().max_clock_drift.into());
    let steps = context
        .view(move |view| {
            Planner::new(view, batch, purge_horizon, latest_date, is_dry_run)?.plan(view, offers)
        })
        .await?;
    let mut merged = Merged::default();
    let mut writes = Vec::new();
    let mut written = Vec::new();
    let mut dates = Vec::new();
    for Planned { record, step, provenance, may_be_purged } in steps {
        let mut skip =
            |action, reason| merged.records.push(describe_record(&record, action, Some(reason)));
        let provenance = provenance.and_then(|provenance| {
            let command = provenance.command(new_version_id());
            Some(Write { record: Provenance::record(&record).ok()?, command })
        });
        let (action, command) = match step {
            MergeStep::Unchanged => {
                merged.unchanged += 1;
                dates.extend(provenance);
                continue;
            }
            MergeStep::Keep(reason) => {
                skip(MergeAction::Keep, reason.to_string());
                continue;
            }
            MergeStep::Withhold(reason) => {
                skip(MergeAction::Withhold, reason.to_string());
                continue;
            }
            MergeStep::Add(command) => (MergeAction::Add, command),
            MergeStep::Replace(command) => (MergeAction::Replace, command),
            MergeStep::Delete(command) => (MergeAction::Delete, command),
        };
        if record.kind == Kind::Value
            && let Err(owner) = context.node.check_owns(&record.key)
        {
            skip(MergeAction::Withhold, owner.to_string());
            continue;
        }
        if record.kind == Kind::Value && matches!(action, MergeAction::Add) {
            context
                .node
                .check_returned(|prefix| kvs_edge::is_within(record.key.as_str(), prefix))?;
        }
        let doubt = may_be_purged.then(|| MAY_BE_PURGED.to_owned());
        written.push((describe_record(&record, action, doubt), provenance));
        writes.push(Write { record, command });
    }
    if !is_dry_run && !writes.is_empty() {
        let began = Timestamp::at(database.times().timestamp);
        let results = database.write_for(context.caller.subject(), writes).await?;
        dates.extend([began, database.writer().last_timestamp()].into_iter().filter_map(mark));
        for ((record, provenance), result) in written.iter_mut().zip(results) {
            if is_written(result)? {
                dates.extend(provenance.take());
            } else {
                record.action = MergeAction::Keep;
                record.reason = Some("it was written here meanwhile".to_owned());
            }
        }
    }
    if !is_dry_run && !dates.is_empty() {
        // System records fit on any disk, and these have no condition.
        database.write(dates).await?;
    }
    merged.records.extend(written.into_iter().map(|(record, _)| record));
    Ok(merged)
}

fn mark(written: Timestamp) -> Option<Write> {
    let body = Body::Value(Value::plain(ContentType::bytes(), Bytes::new()));
    let command = Command::put(body, new_version_id());
    Some(Write { record: Provenance::mark(written).ok()?, command })
}

fn decode(body: &[u8]) -> Result<(MergeBatch, Vec<Offered>), Error> {
    let invalid =
        |error: &dyn std::error::Error| Error::Content(format!("the body is invalid: {error}"));
    let mut batch = MergeBatch::decode(body).map_err(|error| invalid(&error))?;
    let offers = batch.offers.drain(..).map(Offered::decode).collect::<Result<_, _>>();
    Ok((batch, offers.map_err(|error| invalid(&error))?))
}

/// Fails unless this node has compared its data with every other member lately, and since the merge began.
async fn check_lag(node: &Node, began: UnixMillis) -> Result<(), Error> {
    if !node.is_synced() {
        return Err(Error::Syncing);
    }
    let Some(cluster) = node.cluster() else { return Ok(()) };
    let status = cluster.engine.status().await.ok_or(Error::Stopping)?;
    let now = node.database().times();
    let is_recent = |id| {
        let peer = status.peers.iter().find(|peer| peer.node == id);
        peer.is_some_and(|peer| {
            peer.reachable
                && has_recent_proof(peer, MAX_LAG)
                && peer.synced_up_to.is_some_and(|synced| now.time_of(synced) > began)
        })
    };
    let mut others =
        status.members.joined().filter(|member| member.node != node.database().identity().node);
    let Some(behind) = others.find(|member| !is_recent(member.node)) else { return Ok(()) };
    cluster.sync_all().await;
    Err(Error::NotInSync(format!("{} ({})", behind.name, behind.node)))
}

fn describe_record(record: &RecordId, action: MergeAction, reason: Option<String>) -> MergedRecord {
    let key = record.key.as_str();
    let segment = |at| key.split('/').nth(at).unwrap_or_default().to_owned();
    let (kind, name) = match (AccountPath::parse(&record.key), RecordKind::of(record)) {
        (None, RecordKind::Metadata) => ("metadata", key.to_owned()),
        (None, RecordKind::Edge) => ("edge", segment(2)),
        (None, RecordKind::Enrolment) => ("enrolment", segment(2)),
        (None, RecordKind::EdgeSecret) => ("edge secret", segment(2)),
        (None, RecordKind::EdgeAuthority) => ("edge authority", segment(3)),
        (None, RecordKind::Deployment) => ("deployment", segment(3)),
        (None, _) => ("key", key.to_owned()),
        (Some(AccountPath::User(name)), _) => ("user", name.to_string()),
        (Some(AccountPath::Group(name)), _) => ("group", name.to_string()),
        (Some(AccountPath::Membership(group, user)), _) => {
            ("membership", format!("{group}/{user}"))
        }
        (Some(AccountPath::Token(token)), _) => ("token", token.to_string()),
        (Some(AccountPath::SigningKey(id)), _) => ("signing key", id.to_string()),
        (Some(AccountPath::Revocation(_)), _) => {
            ("revocation", key.trim_start_matches("_system/revoked/").to_owned())
        }
    };
    MergedRecord { kind: kind.to_owned(), name, action, reason }
}
