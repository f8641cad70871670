//! Notes about the terms of edges and enrolments. Their types belong to a later layer, so this reads their JSON.

use serde_json::Value;

use super::AccountNote;
use crate::id::UserId;
use crate::key::Key;
use crate::rules;
use crate::version::Version;

/// The members of the terms that a note quotes, with their names there.
const QUOTED: [(&str, &str); 3] =
    [("/pull", "pulled prefixes"), ("/push", "pushed prefixes"), ("/route/hub", "addresses")];

impl AccountNote {
    /// Describes a new version of the terms of an edge or an enrolment. `None` for other records, for which `before` is not
    /// called.
    pub fn of_edge(
        key: &Key,
        before: impl FnOnce() -> Option<Version>,
        after: &Version,
    ) -> Option<Self> {
        let (kind, _) = subject(key.as_str())?;
        let (record, terms, secret, issued) = match kind {
            "edge" => ("/grant/1", "", "/secrets", "invited"),
            _ => ("/enrolment/1", "/terms", "/secret_hash", "file issued"),
        };
        let old: Value = before().as_ref().and_then(rules::parse).unwrap_or_default();
        let new: Value = rules::parse(after)?;
        let changed = |member: &str| {
            let path = format!("{record}{member}");
            let value = new.pointer(&path)?;
            let is_empty = value.is_null() || value.as_array().is_some_and(Vec::is_empty);
            old.pointer(&path).map_or(!is_empty, |earlier| earlier != value).then_some(value)
        };
        let mut changes = Vec::from_iter(changed(secret).map(|_| issued.to_owned()));
        for (member, name) in QUOTED {
            if let Some(Value::Array(items)) = changed(&format!("{terms}{member}")) {
                let texts: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                changes.push(format!("{name} set to [{}]", texts.join(" ")));
            }
        }
        if changed(&format!("{terms}/route/authority")).is_some() {
            changes.push("CA certificates set".to_owned());
        }
        let change =
            if changes.is_empty() { "stored again".to_owned() } else { changes.join(", ") };
        Some(Self { key: key.to_string(), user: None, change })
    }
}

/// Whether this key has the terms of an `edge` or of an `enrolment`, and its user.
pub(super) fn subject(key: &str) -> Option<(&'static str, UserId)> {
    let rest = key.strip_prefix("_system/edges/")?;
    let (kind, id) = rest.strip_suffix("/enrolment").map_or(("edge", rest), |id| ("enrolment", id));
    Some((kind, id.parse().ok()?))
}
