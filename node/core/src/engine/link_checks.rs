//! Which sites a gateway refuses.
//!
//! Law, tested by the simulation: no link makes a node with data start over. Within a site, a stale node is replaced by a
//! copy of its peers. A stale gateway would be filled again by peers that are just as stale, and a wrong address could empty
//! a whole site. So both sites keep serving, and a person decides.

use super::{Engine, Host, Now, RefusedBy};
use crate::id::NodeId;
use crate::key::RecordId;
use crate::members::{ClusterRelation, Member, MemberState, MembershipSummary};
use crate::site::SiteName;
use crate::version::{Body, Version};
use crate::watermarks::Staleness;
use crate::wire::{Hello, LinkState, Refusal};

const REJOIN: &str = "run `kvs cluster rejoin`";

impl Engine {
    /// Why two gateways with data must not replicate. Both decide from the same facts.
    pub(super) fn check_remote_store<H: Host>(&self, hello: &Hello, host: &H) -> Option<Refusal> {
        let (mine, theirs) = (&self.members.summary(), &hello.membership);
        let their_site = self.link_with(hello.node).map(|link| &link.site);
        match ClusterRelation::between((self.config.node, mine), (hello.node, theirs)) {
            ClusterRelation::Apart => Some(Refusal::FoundedApart),
            ClusterRelation::KeepThis => Some(Refusal::NoLongerMember),
            ClusterRelation::KeepOther => Some(Refusal::RefusingNodeWasForgotten),
            _ if self.is_forgotten(their_site, theirs, mine) => Some(Refusal::NoLongerMember),
            _ if self.is_forgotten(self.site(), mine, theirs) => {
                Some(Refusal::RefusingNodeWasForgotten)
            }
            ClusterRelation::Same => {
                match Staleness::between(&self.tracker.watermarks(host.clock()), &hello.watermarks)
                {
                    Staleness::Neither => None,
                    Staleness::Peer => Some(Refusal::RefusedNodeIsStale),
                    Staleness::ThisNode | Staleness::Both => Some(Refusal::RefusingNodeIsStale),
                }
            }
        }
    }

    /// Whether a site has members `inside` that were removed `outside`, and none that was not. Its gateway may have joined
    /// since, and is then unknown outside.
    fn is_forgotten(
        &self,
        site: Option<&SiteName>,
        inside: &MembershipSummary,
        outside: &MembershipSummary,
    ) -> bool {
        let members =
            || inside.ids().filter(|id| site.is_some() && self.members.site_of(*id) == site);
        members().any(|id| outside.departed.contains(&id)) && !members().any(|id| outside.lists(id))
    }

    /// Refuses the record that removes this node, if a third site passes it on before the next handshake.
    pub(super) fn check_remote_versions(
        &self,
        versions: &[(RecordId, Version)],
    ) -> Result<(), Refusal> {
        let own = Member::record(self.config.node).ok();
        let state = |version: &Version| match &version.body {
            Body::Value(value) => Some(Member::parse(&value.bytes().ok()?)?.state),
            _ => None,
        };
        let forgets = |(record, version): &(RecordId, Version)| {
            Some(record) == own.as_ref() && state(version) == Some(MemberState::Forgotten)
        };
        if versions.iter().any(forgets) { Err(Refusal::RefusingNodeWasForgotten) } else { Ok(()) }
    }

    /// Why an empty node is not admitted over a link.
    pub(super) fn check_remote_join(&self, id: NodeId, now: Now) -> Option<Refusal> {
        let site = &self.link_with(id)?.site;
        self.check_own_site(site, now).or_else(|| self.check_second_site(id))
    }

    /// A copy of a refused site would serve its old data, and be refused as well. The refusal of the joining site does not
    /// count: a person has emptied that site, and so decided for this one.
    fn check_own_site(&self, joining: &SiteName, now: Now) -> Option<Refusal> {
        let reports = self.peers.values().filter_map(|peer| peer.gateway_report(now.uptime));
        let reported = reports.flat_map(|report| &report.refused_by);
        let mut refusing = self.sites.refused_by.keys().chain(reported);
        refusing.find(|site| *site != joining).cloned().map(Refusal::SiteIsRefused)
    }

    /// Refuses the first node of a second site while a member has no site. Both sites would count that member as theirs.
    fn check_second_site(&self, id: NodeId) -> Option<Refusal> {
        if self.members.has_several_sites() {
            return None;
        }
        let mut others = self.members.joined().filter(|member| member.node != id);
        let member = others.find(|member| self.members.site_of(member.node).is_none())?;
        Some(Refusal::MemberWithoutSite(member.name.clone()))
    }

    /// Has the link with a peer closed, unless the refusal passes by itself.
    pub(super) fn refuse_link(&mut self, id: NodeId, refusal: &Refusal, by: RefusedBy) {
        if let Some(link) = self.peers.get_mut(&id).and_then(|peer| peer.link.as_mut())
            && let Some(error) = explain(refusal, by, &link.site)
        {
            let is_outdated = is_this_site_outdated(refusal, by);
            let allows_rejoin = is_outdated || *refusal == Refusal::FoundedApart;
            let state = LinkState::Refused { error, allows_rejoin };
            link.refusal.get_or_insert((state, self.last_step_at));
            if is_outdated {
                self.sites.refused_by.insert(link.site.clone(), self.last_step_at);
            }
        }
    }
}

fn is_this_site_outdated(refusal: &Refusal, by: RefusedBy) -> bool {
    match refusal {
        Refusal::RefusedNodeIsStale | Refusal::NoLongerMember => by == RefusedBy::Peer,
        Refusal::RefusingNodeIsStale | Refusal::RefusingNodeWasForgotten => {
            by == RefusedBy::ThisNode
        }
        _ => false,
    }
}

fn explain(refusal: &Refusal, by: RefusedBy, site: &SiteName) -> Option<String> {
    let (this, other) = ("this site", &*format!("site {site}"));
    let (refusing, refused) = if by == RefusedBy::ThisNode { (this, other) } else { (other, this) };
    // A copy of a stale or removed site would bring deleted keys back, so only that site may give way.
    let advice = |site: &str| {
        if site == this { format!("{REJOIN} here") } else { "it has to rejoin".to_owned() }
    };
    let stale = |site: &str| {
        let advice = advice(site);
        format!(
            "{site} has missed deletes whose tombstones were purged. It keeps its data; {advice}"
        )
    };
    // The site that was cut off may be the one that has forgotten the other.
    let forgotten = |site: &str, at: &str| {
        format!(
            "{site} was removed from the cluster, according to {at}. It keeps its data; {}, unless the \
             removal was a mistake (see docs/repair/recovery.md)",
            advice(site)
        )
    };
    Some(match refusal {
        Refusal::Restarted
        | Refusal::HorizonChanged
        | Refusal::NotReady
        | Refusal::Busy
        | Refusal::OtherSite(_) => {
            return None;
        }
        Refusal::RefusedNodeIsStale => stale(refused),
        Refusal::RefusingNodeIsStale => stale(refusing),
        Refusal::NoLongerMember => forgotten(refused, refusing),
        Refusal::RefusingNodeWasForgotten => forgotten(refusing, refused),
        Refusal::FoundedApart => format!(
            "{other} has another store: the two were founded apart, or have forgotten each other. \
             Both keep their data; correct `links`, or {REJOIN} at the site that is to give way"
        ),
        refusal => format!("{refusing} refuses {refused}: {refusal}"),
    })
}
