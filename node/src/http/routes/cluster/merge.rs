//! `POST /cluster/merge`: takes over versions of another store. `kvs cluster merge` reads them from a backup.

mod plan;

use std::time::Duration;

use kvs_client::{MergeAction, Merged, MergedRecord};
use kvs_core::account::{AccountPath, may_change};
use kvs_core::store_merge::{MergeBatch, MergeStep};
use kvs_core::{Kind, RecordId, ScopeSet, UnixMillis};
use utoipa::openapi::path::OperationBuilder;

use self::plan::{Offered, Planner};
use crate::cluster::has_recent_proof;
use crate::http::handler::response::json;
use crate::http::openapi::describe::{Describe as _, bytes, switch};
use crate::http::request::check_writable;
use crate::http::{Call, Denial, HandlerResult, Problem};
use crate::node::Node;
use crate::storage::writer::{Write, WriteError};

/// How far this node may be behind the other members. A value that it lacks could be replaced by an older one.
const MAX_LAG: Duration = Duration::from_secs(30);

pub(crate) async fn merge(mut call: Call) -> HandlerResult {
    let is_dry_run = call.query.take_switch("dry_run")?;
    call.query.finish()?;
    let (batch, offers) = decode(&call.body)?;
    if call.caller.authenticated().is_some() {
        // It writes any key, and creates any user.
        may_change(&call.caller.scopes(), &ScopeSet::EMPTY, &ScopeSet::everything())
            .map_err(Denial::from)?;
    }
    check_writable(&call.node)?;
    if !is_dry_run {
        check_lag(&call.node, batch.began).await?;
    }
    let database = call.node.database();
    let (now, purge_horizon) = (database.times(), database.purge_horizon());
    let latest_date = now.timestamp.after(database.settings().max_clock_drift.into());
    let steps = call
        .view(move |view| {
            Planner::new(view, batch, purge_horizon, latest_date, is_dry_run)?.plan(view, offers)
        })
        .await?;
    let mut merged = Merged::default();
    let mut writes = Vec::new();
    let mut written = Vec::new();
    for (record, step) in steps {
        let (action, command) = match step {
            MergeStep::Unchanged => {
                merged.unchanged += 1;
                continue;
            }
            MergeStep::Keep(reason) => {
                merged.records.push(describe_record(
                    &record,
                    MergeAction::Keep,
                    Some(reason.to_string()),
                ));
                continue;
            }
            MergeStep::Withhold(reason) => {
                merged.records.push(describe_record(
                    &record,
                    MergeAction::Withhold,
                    Some(reason.to_string()),
                ));
                continue;
            }
            MergeStep::Add(command) => (MergeAction::Add, command),
            MergeStep::Replace(command) => (MergeAction::Replace, command),
            MergeStep::Delete(command) => (MergeAction::Delete, command),
        };
        if record.kind == Kind::Value
            && let Err(owner) = call.node.check_owns(&record.key)
        {
            merged.records.push(describe_record(
                &record,
                MergeAction::Withhold,
                Some(owner.to_string()),
            ));
            continue;
        }
        written.push(describe_record(&record, action, None));
        writes.push(Write { record, command });
    }
    if !is_dry_run && !writes.is_empty() {
        let results = call.node.database().write_for(call.caller.subject(), writes).await?;
        for (record, result) in written.iter_mut().zip(results) {
            match result {
                Ok(_) => {}
                Err(WriteError::Rejected(_)) => {
                    record.action = MergeAction::Keep;
                    record.reason = Some("it was written here meanwhile".to_owned());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    merged.records.append(&mut written);
    json(&merged)
}

pub(crate) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let body = "Versions in the encoding that nodes use, as `kvs cluster merge` sends them.";
    operation
        .summary(Some(
            "Merges records of another store, without replacing newer ones; requires all scopes",
        ))
        .query("dry_run", switch(), "Only return what would change.")
        .takes(&[("application/octet-stream", bytes().into())], body)
        .answers::<Merged>(200, "What became of the records.")
        .refuses(&[409, 422, 503, 507])
}

fn decode(body: &[u8]) -> Result<(MergeBatch, Vec<Offered>), Problem> {
    let invalid =
        |error: &dyn std::error::Error| Problem::Content(format!("the body is invalid: {error}"));
    let mut batch = MergeBatch::decode(body).map_err(|error| invalid(&error))?;
    let offers = batch.offers.drain(..).map(Offered::decode).collect::<Result<_, _>>();
    Ok((batch, offers.map_err(|error| invalid(&error))?))
}

/// Fails unless this node has compared its data with every other member lately, and since the merge began.
async fn check_lag(node: &Node, began: UnixMillis) -> Result<(), Problem> {
    if !node.is_synced() {
        return Err(Problem::Syncing);
    }
    let Some(cluster) = node.cluster() else { return Ok(()) };
    let status = cluster.engine.status().await.ok_or(Problem::Stopping)?;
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
    Err(Problem::NotInSync(format!("{} ({})", behind.name, behind.node)))
}

fn describe_record(record: &RecordId, action: MergeAction, reason: Option<String>) -> MergedRecord {
    let key = record.key.as_str();
    let (kind, name) = match (AccountPath::parse(&record.key), record.kind) {
        (None, Kind::Value) => ("key", key.to_owned()),
        (None, Kind::Meta) => ("metadata", key.to_owned()),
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
