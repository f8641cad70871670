//! Keeps sites separate whose nodes can also reach each other directly, as through a wrong entry in `seed_nodes`.
//!
//! A different name alone does not make another site: it may be misspelt, or a site may be in the middle of being renamed,
//! and neither must shrink a majority. A link does. From then on, the nodes with that name are reached only over links.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::peer::Path;
use super::{Engine, Now, Peer};
use crate::id::NodeId;
use crate::site::SiteName;
use crate::wire::{LinkReport, LinkState};

impl Engine {
    /// The sites that links have led to since the start.
    pub fn other_sites(&self) -> Arc<BTreeSet<SiteName>> {
        self.sites.others.clone()
    }

    pub(super) fn is_at_other_site(&self, peer: &Peer) -> bool {
        peer.site.as_ref().is_some_and(|site| self.sites.others.contains(site))
    }

    /// The failure detector has reached a node.
    pub(super) fn reach_directly(&mut self, id: NodeId, now: Now) {
        if self.peers.get(&id).is_some_and(|peer| self.is_at_other_site(peer)) {
            return self.separate_from(id, now);
        }
        self.close_link(id, now);
        self.peers.entry(id).or_default().path = Path::Direct;
        self.reachable(id, now);
    }

    pub(super) fn note_other_site(&mut self, site: &SiteName, now: Now) {
        let is_other = self.config.site.as_ref().is_some_and(|own| own != site);
        if !is_other || self.sites.others.contains(site) {
            return;
        }
        Arc::make_mut(&mut self.sites.others).insert(site.clone());
        let there = self.peers.iter().filter(|(_, peer)| self.is_at_other_site(peer));
        for id in there.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.separate_from(id, now);
        }
    }

    /// Notes the sites at the other ends of this site's links, and those that they are linked to. The latter may include
    /// this very site, under the name of a node that is met directly.
    pub(super) fn note_linked_sites(&mut self, links: &[LinkReport], now: Now) {
        for link in links {
            let LinkState::Up { linked_sites, .. } = &link.state else { continue };
            let is_met = |site: &SiteName| {
                let mut direct = self.peers.values().filter(|peer| peer.path == Path::Direct);
                direct.any(|peer| peer.site.as_ref() == Some(site))
            };
            let relayed: Vec<_> = linked_sites.iter().filter(|site| !is_met(site)).collect();
            for site in link.site.iter().chain(relayed) {
                self.note_other_site(site, now);
            }
        }
    }

    fn separate_from(&mut self, id: NodeId, now: Now) {
        if self.peers.get(&id).is_some_and(|peer| peer.path != Path::Link) {
            self.unreachable(id, now);
            self.peers.entry(id).and_modify(|peer| peer.path = Path::Link);
        }
    }
}
