//! What the audit log says about changed terms of an edge or an enrolment.

use kvs_core::{Version, rules};

use super::EdgeRecord;
use super::terms::Terms;

/// Returns nothing for a tombstone, and for other records.
pub(in crate::database) fn describe_change(
    before: Option<&Version>,
    after: &Version,
) -> Option<String> {
    let (old, old_file) = before.and_then(terms_and_file).unwrap_or_default();
    let (new, new_file) = terms_and_file(after)?;
    let set = |name: &str, old: &[String], new: &[String]| {
        (old != new).then(|| format!("{name} set to [{}]", new.join(" ")))
    };
    let changes = [
        (old.secrets != new.secrets).then(|| "invited".to_owned()),
        (old_file != new_file).then(|| "file issued".to_owned()),
        set("pulled prefixes", &old.grant.pull, &new.grant.pull),
        set("pushed prefixes", &old.grant.push, &new.grant.push),
        set("addresses", &old.route.hub, &new.route.hub),
        (old.route.authority != new.route.authority).then(|| "CA certificates set".to_owned()),
    ];
    let changes: Vec<String> = changes.into_iter().flatten().collect();
    Some(if changes.is_empty() { "stored again".to_owned() } else { changes.join(", ") })
}

/// The terms in a version, and for an enrolment the hash of its file's secret.
fn terms_and_file(version: &Version) -> Option<(Terms, Option<String>)> {
    match rules::parse(version)? {
        EdgeRecord::Grant(_, terms) => Some((terms, None)),
        EdgeRecord::Enrolment(_, file) => Some((file.terms, Some(file.secret_hash))),
        _ => None,
    }
}
