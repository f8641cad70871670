//! What the operator of one site knows about the others, and whether a site or an edge is a copy.

use super::{ObservedMember, ObservedState};
use crate::crd::{KvsCluster, Link, MOVED_TO, OtherSite};
use crate::desired::annotation;

/// Sites and links, as a node reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedSites {
    pub others: Vec<OtherSite>,
    pub links: Vec<Link>,
}

/// The uids of the namespace that a site is in, and of the one that it belongs in. They differ in a copy, whose nodes
/// would pass for the original ones at other sites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteNamespace {
    pub current: String,
    pub home: String,
}

impl SiteNamespace {
    /// `recorded` are the uids on the objects of the site.
    pub fn new<'a>(
        cluster: &KvsCluster,
        current: &str,
        recorded: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        let has_moved = annotation(cluster, MOVED_TO) == Some(current);
        let other = recorded.into_iter().find(|uid| *uid != current && !has_moved);
        Self { current: current.to_owned(), home: other.map_or(current, String::as_str).to_owned() }
    }

    /// The uid of the namespace, if the cluster is a copy of an edge. One that starts from a backup counts as a
    /// copy, because the original may still run.
    pub fn copied_edge(&self, cluster: &KvsCluster) -> Option<String> {
        let is_copy = self.current != self.home || cluster.spec.bootstrap.is_some();
        let has_moved = annotation(cluster, MOVED_TO) == Some(&self.current);
        (cluster.spec.hub.is_some() && is_copy && !has_moved).then(|| self.current.clone())
    }
}

impl ObservedState {
    /// The uid of the namespace, if the site is a copy from another one.
    pub fn copied_to(&self) -> Option<&str> {
        let namespace = self.namespace.as_ref()?;
        (namespace.current != namespace.home).then_some(&namespace.current)
    }

    pub fn has_other_sites(&self) -> bool {
        self.members.values().any(|member| member.is_member() && !member.sites.others.is_empty())
    }

    /// The node that knows most about the links. One without data knows only its own attempts.
    pub fn best_linked(&self) -> Option<&ObservedMember> {
        self.members.values().max_by_key(|member| {
            let links = &member.sites.links;
            let errors = links.iter().filter(|link| link.error.is_some()).count();
            (member.is_serving(), links.iter().filter(|link| link.up).count(), errors)
        })
    }
}
