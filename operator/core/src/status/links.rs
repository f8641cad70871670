//! Other sites, the links to them, and the condition `Linked`. No other condition depends on them.

use super::StatusInput;
use super::conditions::ConditionStatus::{False, True};
use super::conditions::{ConditionDraft, draft};
use crate::crd::{KvsClusterStatus, Link, MOVED_TO, OtherSite};
use crate::observed::ObservedState;

const KIND: &str = "Linked";
const NO_OTHER_SITE: &str = "NoOtherSite";

pub(super) fn links(observed: &ObservedState) -> &[Link] {
    observed.best_linked().map_or(&[], |member| &member.sites.links)
}

/// Only a serving node knows all sites. Without one, they stay listed as not connected.
pub(super) fn other_sites(observed: &ObservedState, before: &KvsClusterStatus) -> Vec<OtherSite> {
    if let Some(member) = observed.best_linked().filter(|member| member.is_serving()) {
        return member.sites.others.clone();
    }
    before.other_sites.iter().map(|site| OtherSite { connected: false, ..site.clone() }).collect()
}

pub(super) fn condition(
    input: &StatusInput<'_>,
    before: &KvsClusterStatus,
) -> Option<ConditionDraft> {
    let site = input.cluster.spec.site.as_ref()?;
    if let Some(uid) = input.observed.copied_to() {
        let message = format!(
            "this is a copy of site {} from another namespace, so it has no links: if the original is gone for good, \
             annotate the KvsCluster with {MOVED_TO}={uid}",
            site.name
        );
        return Some(draft(KIND, False, "Copied", message));
    }
    let others = other_sites(input.observed, before);
    let problems = problems(&others, links(input.observed));
    Some(if !problems.is_empty() {
        draft(KIND, False, "LinkDown", problems.join("; "))
    } else if !others.is_empty() {
        draft(KIND, True, "AllSitesLinked", "")
    } else if site.join || !site.links.is_empty() {
        draft(KIND, False, "Connecting", "this site does not replicate with another one yet")
    } else {
        draft(KIND, False, NO_OTHER_SITE, "")
    })
}

/// A link that is down does not count while its site is connected in another way, or if it was dialled by a site
/// that has left.
fn problems(others: &[OtherSite], links: &[Link]) -> Vec<String> {
    let is_needed = |link: &&Link| {
        let site = others.iter().find(|site| Some(&site.name) == link.site.as_ref());
        !link.up && site.map_or(link.address.is_some(), |site| !site.connected)
    };
    let errors = links.iter().filter(is_needed).filter_map(|link| {
        let to = link.address.as_ref().or(link.site.as_ref())?;
        Some(format!("the link with {to} is down: {}", link.error.as_ref()?))
    });
    let away = others.iter().filter(|site| !site.connected);
    away.map(|site| format!("site {} is not connected", site.name)).chain(errors).collect()
}

/// Whether a site lacks a link that it should have.
pub fn is_unlinked(status: &KvsClusterStatus) -> bool {
    let mut all = status.conditions.iter();
    all.any(|one| one.type_ == KIND && one.status == "False" && one.reason != NO_OTHER_SITE)
}
