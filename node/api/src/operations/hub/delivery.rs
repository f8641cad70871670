//! Announces deployments to an edge, and takes its [confirmations](kvs_edge::delivery).

use std::sync::Arc;
use std::time::Duration;

use kvs_edge::delivery::{Announcement, Confirmation, Deployed};
use kvs_edge::message::Follow;
use kvs_edge::overlap;
use kvs_runtime::database::edges::terms::Terms;
use kvs_runtime::node::Node;
use tokio::sync::watch;

use super::InvitedCaller;
use super::terms::known;

/// How soon a deployment is checked again while a part of it may be missing. The pause doubles, since many edges may wait.
const FIRST_CHECK: Duration = Duration::from_millis(50);
const LONGEST_CHECK: Duration = Duration::from_secs(2);
/// That of the API.
const MAX_ID_BYTES: usize = 64;

/// Finds what one request for changes has to announce.
pub(crate) struct Announcer {
    node: Arc<Node>,
    /// `None` for an edge that would ignore an announcement, and so would get it again at once.
    terms: Option<Arc<Terms>>,
    told: Option<u32>,
    /// The stamp of the deployments that this node had completely at the last check.
    present: Option<u32>,
    changes: watch::Receiver<()>,
    /// The pause until the next check, while a deployment is incomplete.
    pause: Option<Duration>,
}

impl Announcer {
    pub(crate) fn new(edge: &InvitedCaller<'_>, follow: &Follow) -> Self {
        let is_reported = || {
            known(edge.context, |known| {
                known.profiles(edge.user).any(|it| it.confirms).then_some(())
            })
        };
        let listens = follow.told.is_some()
            || follow.is_holding
            || follow.stamp.is_some() && is_reported().is_some();
        Self {
            node: edge.context.node.clone(),
            terms: listens.then(|| edge.terms.clone()),
            told: follow.told,
            present: None,
            changes: edge.context.database().deployments().changes(),
            pause: None,
        }
    }

    /// The deployments that every later snapshot has completely, unless the edge was told the same.
    pub(crate) fn news(&mut self) -> Option<Announcement> {
        let announcement = self.check();
        self.present = announcement.stamp;
        (announcement.stamp != self.told).then_some(announcement)
    }

    /// Waits until [`Self::news`] has changed. A deployment of another prefix costs only one lookup.
    pub(crate) async fn changed(&mut self) {
        loop {
            tokio::select! {
                Ok(()) = self.changes.changed(), if self.terms.is_some() => self.pause = None,
                () = tokio::time::sleep(self.pause.unwrap_or_default()), if self.pause.is_some() => {}
                else => std::future::pending().await,
            }
            if self.check().stamp != self.present {
                return;
            }
        }
    }

    fn check(&mut self) -> Announcement {
        self.changes.mark_unchanged();
        let pulled = self.terms.as_ref().map_or(&[][..], |terms| &terms.grant.pull);
        let current = self.node.database().deployments().overlapping(pulled);
        let count = current.len();
        let complete = current.into_iter().filter(|(_, it)| self.node.has_deployment(it));
        let complete: Vec<_> =
            complete.map(|(prefix, it)| Deployed { prefix, id: it.id }).collect();
        let pause = self.pause.map_or(FIRST_CHECK, |pause| LONGEST_CHECK.min(pause * 2));
        self.pause = (complete.len() < count).then_some(pause);
        Announcement::new(complete)
    }
}

/// Notes the deployments that an edge has stored, as far as it follows all of its prefixes that they concern.
pub(crate) fn confirm(edge: &InvitedCaller<'_>, followed: &[String], confirmation: Confirmation) {
    let Confirmation { machine, joined, deployments } = confirmation;
    // A store that was replaced still pulls. One whose report has yet to arrive here is asked again at its next one.
    let last = edge.last_report(edge.terms.grant.shared.then_some(&machine));
    let last = last.filter(|last| last.report.contact.is_some_and(|it| it.joined == joined));
    let Some(tag) = last.and_then(|last| last.tag(edge.user, &edge.terms)) else { return };
    let members = edge.context.node.present_members();
    for Deployed { prefix, id } in deployments {
        let pulled = || edge.terms.grant.pull.iter().filter(|pulled| overlap(pulled, &prefix));
        let is_followed = pulled().count() > 0 && pulled().all(|at| followed.contains(at));
        if is_followed && id.len() <= MAX_ID_BYTES {
            edge.context.database().deployments().confirm(&prefix, tag, &id, &members);
        }
    }
}

/// Whether this node knows of no confirmation of a current deployment. Another node may have stopped before it saved that.
pub(super) fn is_unconfirmed(edge: &InvitedCaller<'_>, machine: Option<&String>) -> bool {
    let last = edge.last_report(machine);
    let Some(tag) = last.and_then(|last| last.tag(edge.user, &edge.terms)) else { return false };
    let deployments = edge.context.database().deployments();
    let members = edge.context.node.present_members();
    deployments.overlapping(&edge.terms.grant.pull).iter().any(|(prefix, current)| {
        let prefixes = deployments.read();
        !prefixes
            .get(prefix)
            .is_some_and(|it| it.confirmed_by(tag, &members).any(|id| id == current.id))
    })
}
