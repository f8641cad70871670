//! What retention periods, schemas and quotas share: who sees their [rules](kvs_core::rules), and how they are
//! written.

use kvs_core::rules::RuleKind;
use kvs_core::{Body, Command, ContentType, Prefix, Right, Value};
use kvs_storage::records::View;
use kvs_storage::store::StoreError;
use serde::Serialize;

use super::values::new_version_id;
use super::write::{Checked, submit};
use super::{Context, Error, scopes};

/// The rules that concern keys at or below `asked` and that the caller may know of. The prefix of a rule is the name of a key,
/// so a mode hides it too.
pub(crate) async fn listed<T: Send + 'static>(
    context: &Context,
    asked: &Prefix,
    mut rules: Vec<(Prefix, T)>,
) -> Result<Vec<T>, Error> {
    rules.retain(|(prefix, _)| {
        prefix.overlaps(asked.as_str())
            && scopes::check_reads_within(&context.caller, prefix).is_ok()
    });
    if rules.is_empty() {
        return Ok(Vec::new());
    }
    let reading = context.database().view(&context.caller, move |view| {
        let mut listed = Vec::new();
        for (prefix, rule) in rules {
            if may_know(view, &prefix)? {
                listed.push(rule);
            }
        }
        Ok(listed)
    });
    Ok(reading.await?)
}

fn may_know(view: &View<'_>, prefix: &Prefix) -> Result<bool, StoreError> {
    let Prefix::Under(key) = prefix else { return Ok(true) };
    // The scopes of the caller then name a prefix below it.
    let is_above_scopes = view.caller.prefixes_without(key).is_some();
    Ok(is_above_scopes
        || view.caller.scopes().permits_on(Right::UpdateResources, key)
        || view.may_read_metadata(key)?)
}

/// Checks that the caller administers all keys of the prefix, and that all nodes follow rules.
pub(crate) fn check_change(context: &Context, prefix: &Prefix) -> Result<(), Error> {
    let (caller, right) = (&context.caller, Right::UpdateResources);
    match prefix {
        Prefix::Under(key) => scopes::check_rights_on(caller, &[right], key)?,
        Prefix::Root if caller.is_unrestricted() => {}
        Prefix::Root => scopes::check_admin_right(caller, right)?,
    }
    Ok(())
}

pub(crate) async fn set(
    context: &Context,
    kind: RuleKind,
    path: &str,
    rule: &impl Serialize,
) -> Result<(), Error> {
    let json = serde_json::to_vec(rule).map_err(|error| Error::Internal(error.to_string()))?;
    let body = Body::Value(Value::plain(ContentType::JSON, json.into()));
    write(context, kind, path, Command::put(body, new_version_id())).await
}

pub(crate) async fn delete(context: &Context, kind: RuleKind, path: &str) -> Result<(), Error> {
    write(context, kind, path, Command::delete(new_version_id())).await
}

async fn write(
    context: &Context,
    kind: RuleKind,
    path: &str,
    command: Command,
) -> Result<(), Error> {
    context.session.note_rules();
    let written = submit(context, vec![Checked::rule(kind.record(path)?, command)]).await?;
    if written == [true] { Ok(()) } else { Err(absent(kind)) }
}

pub(crate) const fn absent(kind: RuleKind) -> Error {
    Error::NoRule(match kind {
        RuleKind::Retention => "retention period",
        RuleKind::Schema => "schema",
        RuleKind::Quota => "quota",
    })
}
