//! Which members are at other sites, and what is different for them.
//!
//! Nodes of one site reach each other directly. Two sites are connected by a **link** between one node of each, its
//! **gateways**, which are peers of each other for as long as the link is open. Other nodes never meet remote members.
//!
//! - [`links`](super::links): which node opens a link, and when it is closed.
//! - [`link_checks`](super::link_checks): which sites are refused. No link makes a node with data start over.
//! - [`twins`](super::twins): how copies of a site's disks are kept out.
//! - [`separation`](super::separation): why a seed at another site does not make the two sites one.
//! - [`forwarding`](super::forwarding): how writes and heartbeats cross a link once.
//! - [`health`](super::health): how other sites learn which machine has a fault.
//! - [`watermarks`](crate::watermarks): how the proofs are relayed on which tombstones are purged.
//! - [`site_backlog`](super::site_backlog): how a site that restarts catches up before it serves.
//! - [`site_status`](super::site_status): what people see of all this.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::links::Address;
use super::peer::Path;
use super::{Engine, Host, Now, Peer, Phase};
use crate::id::NodeId;
use crate::members::NodeRecord;
use crate::site::SiteName;
use crate::wire::{Hello, LinkReport, LinkState};

/// Links are looked after this often, and when one changes. To do so in every step would slow down replication.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Nothing here outlasts a restart.
#[derive(Debug, Default)]
pub(super) struct Sites {
    pub(super) addresses: BTreeMap<String, Address>,
    /// See [`Engine::other_sites`].
    pub(super) others: Arc<BTreeSet<SiteName>>,
    /// Why and when the last link that a site has dialled ended.
    pub(super) errors: BTreeMap<SiteName, (LinkState, Duration)>,
    /// When a site last refused this one as stale or removed.
    pub(super) refused_by: BTreeMap<SiteName, Duration>,
    /// The links of this node, as its peers were last told.
    pub(super) reported: Vec<LinkReport>,
    /// This node has all writes that each node had accepted at this uptime.
    pub(super) current_at: BTreeMap<NodeId, Duration>,
    /// See [`Input::Secrets`](super::Input::Secrets).
    pub(super) secrets: Option<Vec<String>>,
    /// See [`Input::Problems`](super::Input::Problems).
    pub(super) problems: Vec<String>,
    pub(super) announced_backlog: u8,
    /// When a working link of this site last ended.
    pub(super) link_lost_at: Duration,
    /// When a sync over a link of this site last brought versions.
    pub(super) repaired_at: Duration,
    pub(super) next_check_at: Duration,
    pub(super) next_report_at: Duration,
    next_proofs_at: Duration,
}

impl Engine {
    /// Without the setting, a node stays at the site that it had, or is at that of the member that admitted it.
    pub fn site(&self) -> Option<&SiteName> {
        self.config.site.as_ref().or_else(|| self.members.site_of(self.config.node))
    }

    /// A node that was met directly is local whatever its record says: see [`separation`](super::separation).
    pub(super) fn is_remote(&self, id: NodeId) -> bool {
        let Some(own) = self.site().filter(|_| id != self.config.node) else { return false };
        match (self.peers.get(&id).map(|peer| peer.path), self.members.site_of(id)) {
            (Some(Path::Direct), _) => false,
            (Some(Path::Link), _) => true,
            (_, site) => site.is_some_and(|site| site != own),
        }
    }

    /// The other members of this node's site.
    pub(super) fn local_members(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.other_members().filter(|id| !self.is_remote(*id))
    }

    /// The hellos of the peers of this site with which this node replicates.
    pub(super) fn local_hellos(&self) -> impl Iterator<Item = &Hello> {
        let is_local = |peer: &&Peer| peer.link.is_none() && peer.can_replicate();
        self.peers.values().filter(is_local).filter_map(|peer| peer.hello.as_ref())
    }

    pub(super) fn advance_sites<H: Host>(
        &mut self,
        now: Now,
        random: u64,
        host: &mut H,
    ) -> Result<(), H::Error> {
        if now.uptime < self.sites.next_check_at || self.site().is_none() {
            return Ok(());
        }
        self.sites.next_check_at = now.uptime + CHECK_INTERVAL;
        self.maintain_links(now, random);
        self.check_twins(now);
        if self.has_data() {
            self.send_reports(now);
            self.request_proofs(now);
        }
        self.update_node_records(now, host)
    }

    /// Only the node that starts a sync takes over proofs, so each node starts one with each gateway in every interval.
    fn request_proofs(&mut self, now: Now) {
        if now.uptime < self.sites.next_proofs_at {
            return;
        }
        self.sites.next_proofs_at = now.uptime + self.config.sync_interval;
        for peer in self.peers.values_mut() {
            peer.wants_proofs = peer.hello.as_ref().is_some_and(|hello| hello.header.is_gateway);
        }
    }

    fn update_node_records<H: Host>(&mut self, now: Now, host: &mut H) -> Result<(), H::Error> {
        let may_write =
            self.phase() == Phase::Serving && self.leaving.is_none() && self.has_compared_clock;
        let Some(site) = self.site().filter(|_| may_write).cloned() else { return Ok(()) };
        let node = self.config.node;
        let stored = self.members.node(node);
        let secrets = self.sites.secrets.as_ref().or(stored.map(|record| &record.secrets));
        let secrets = secrets.cloned().unwrap_or_default();
        let newest_format = self.config.newest_format.number();
        let own = NodeRecord { node, site, newest_format, secrets };
        if stored == Some(&own) {
            return Ok(());
        }
        host.write_members(&[], &[own])?;
        self.reload_members(now, host)
    }

    /// The first record of a node that joins. Its own would come after its initial sync, and until then other sites would
    /// count it for their majorities.
    pub(super) fn record_of_joining(&self, hello: &Hello) -> Option<NodeRecord> {
        let site = self.link_with(hello.node).map(|link| &link.site).or(self.site())?.clone();
        let Hello { node, newest_format, .. } = *hello;
        Some(NodeRecord { node, site, newest_format, secrets: Vec::new() })
    }
}
