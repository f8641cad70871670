//! The groups that a manifest gives to the keys of its modes. The node decides who may look one up and set it.

use std::collections::BTreeMap;

use kvs_client::{Client, ClientError, ErrorCode};
use kvs_formats::diagnostic::Diagnostic;
use kvs_system::text::escaped;
use kvs_types::metadata::{Class, Permission};
use uuid::Uuid;

use super::manifest;
use super::plan::Plan;
use super::reporter::Reporter;
use super::state::State;
use super::target::{Stage, name_below};

/// What the node has answered to the name of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    Found(Uuid),
    Absent,
    Denied,
    /// The node has no authentication, and so neither groups nor effective modes.
    SwitchedOff,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Group<'a> {
    pub(super) name: &'a str,
    /// `None` only in a plan that is refused, or that its caller cannot apply.
    pub(super) id: Option<Uuid>,
}

impl<'a> Group<'a> {
    /// The group that the stage names for this very key.
    pub(super) fn wanted(stage: &'a Stage, state: &State, key: &str) -> Option<Self> {
        let id = match state.groups.get(key)? {
            Lookup::Found(id) => Some(*id),
            Lookup::Absent | Lookup::Denied => None,
            Lookup::SwitchedOff => return None,
        };
        Some(Self { name: stage.groups.get(key)?, id })
    }

    /// Whether a key with this group is known to have another one, or none.
    pub(super) fn differs_from(self, group: Option<Uuid>) -> bool {
        group.is_none() || self.id.is_some_and(|id| Some(id) != group)
    }
}

pub(super) async fn look_up(
    client: &Client,
    stage: &Stage,
) -> Result<BTreeMap<String, Lookup>, ClientError> {
    let mut lookups = BTreeMap::new();
    for (key, name) in &stage.groups {
        let lookup = match client.group_id(name, key).await {
            Ok(id) => Lookup::Found(id),
            Err(error) => match error.code() {
                Some(ErrorCode::AccountUnknown) => Lookup::Absent,
                Some(ErrorCode::ScopeMissing | ErrorCode::CredentialsMissing) => Lookup::Denied,
                Some(ErrorCode::SwitchedOff) => Lookup::SwitchedOff,
                _ => return Err(error),
            },
        };
        lookups.insert(key.clone(), lookup);
    }
    Ok(lookups)
}

/// A reason for each group that cannot be set. A caller who `only_reads` need not be able to look it up.
pub(super) fn refusals(plan: &Plan<'_>, only_reads: bool) -> Vec<Diagnostic> {
    let reason = |(key, name, lookup)| match lookup {
        Lookup::Absent => Some(format!("there is no group {name} for {key}; create it first")),
        Lookup::Denied if !only_reads => Some(format!(
            "giving {key} to the group {name} requires the scope admin:resources:update:{}",
            plan.prefix()
        )),
        _ => None,
    };
    lookups(plan).filter_map(reason).map(Diagnostic::new).collect()
}

/// Reports the groups that have no effect, and with `denied` also those that the caller could not look up.
pub(super) fn note_unchecked(plan: &Plan<'_>, denied: bool, reporter: &Reporter) {
    for (key, name, lookup) in lookups(plan) {
        match lookup {
            Lookup::SwitchedOff => reporter.notice(format!(
                "the node has no authentication, so {key} does not get the group {name}"
            )),
            Lookup::Denied if denied => reporter.notice(format!(
                "you cannot see whether the group {name} exists, or whether {key} has it already"
            )),
            _ => {}
        }
    }
}

/// Reports each mode that is meant for a group, while its key has none. Applications would silently lack those values.
pub(super) fn note_missing(plan: &Plan<'_>, reporter: &Reporter) {
    for (key, mode) in
        plan.stage.modes.iter().filter(|(key, _)| !plan.stage.groups.contains_key(*key))
    {
        let reads = |class| mode.0.allows(class, Permission::Read);
        let lacks_group = plan.state.modes.get(key).is_some_and(|it| it.own_group().is_none());
        if reads(Class::Group) && !reads(Class::Others) && lacks_group {
            let name =
                name_below(plan.prefix(), key).filter(|name| !name.is_empty()).unwrap_or(".");
            reporter.notice(format!(
                "{key} has no group, so only its owner and administrators can read it; write `groups: {{{name}: GROUP}}` in {}",
                manifest::NAME
            ));
        }
    }
}

/// Each key that has a group in the manifest, with the printable name of that group.
fn lookups<'a>(plan: &Plan<'a>) -> impl Iterator<Item = (&'a String, String, Lookup)> {
    let state = plan.state;
    let groups = plan.stage.groups.iter();
    groups.filter_map(|(key, name)| Some((key, escaped(name).to_string(), *state.groups.get(key)?)))
}
