//! What the routes for retention periods and schemas share: who sees their [rules](kvs_core::rules), and how they are
//! written.

use kvs_core::rules::RuleKind;
use kvs_core::{Body, Command, ContentType, Format, Prefix, Right, Value};
use serde::Serialize;

use super::handler::value;
use super::request::auth;
use super::write::submit_rule;
use super::{Call, Problem};
use crate::storage::writer::Write;

/// Whether a rule for `prefix` is listed for `asked`: it must concern keys there that the caller's scopes let it read.
pub(crate) fn is_listed(call: &Call, prefix: &Prefix, asked: &Prefix) -> bool {
    prefix.overlaps(asked.as_str()) && auth::check_reads_within(&call.caller, prefix).is_ok()
}

/// Checks that the caller administers all keys of the prefix, and that all nodes follow rules.
pub(crate) fn check_change(call: &Call, prefix: &Prefix) -> Result<(), Problem> {
    let (caller, right) = (&call.caller, Right::UpdateResources);
    match prefix {
        Prefix::Under(key) => auth::check_rights_on(caller, &[right], key)?,
        Prefix::Root if caller.is_unrestricted() => {}
        Prefix::Root => auth::check_admin_right(caller, right)?,
    }
    if call.node.database().writer().format() < Format::Four {
        return Err(Problem::NeedsUpgrade("schemas and retention periods"));
    }
    Ok(())
}

pub(crate) async fn set(
    call: &Call,
    kind: RuleKind,
    path: &str,
    rule: &impl Serialize,
) -> Result<(), Problem> {
    let json = serde_json::to_vec(rule).map_err(|error| Problem::Internal(error.to_string()))?;
    let body = Body::Value(Value::plain(ContentType::JSON, json.into()));
    write(call, kind, path, Command::put(body, value::new_version_id())).await
}

pub(crate) async fn delete(call: &Call, kind: RuleKind, path: &str) -> Result<(), Problem> {
    write(call, kind, path, Command::delete(value::new_version_id())).await
}

async fn write(call: &Call, kind: RuleKind, path: &str, command: Command) -> Result<(), Problem> {
    call.session.note_rules();
    let write = Write { record: kind.record(path)?, command };
    let written = submit_rule(call, &call.node.database().attempts(), write).await?;
    written.map_err(|_absent| absent(kind))
}

pub(crate) const fn absent(kind: RuleKind) -> Problem {
    Problem::NoRule(match kind {
        RuleKind::Retention => "retention period",
        RuleKind::Schema => "schema",
    })
}
