//! Links between sites: each site has one address, behind which a load balancer picks any of its machines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use kvs_core::engine::{Input, LinkEvent, Phase};
use kvs_core::wire::{Forwarded, VersionBatch};
use kvs_core::{NodeId, SiteName};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use crate::world::{Event, World};

/// How long a link stays open without a network.
const LINK_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Links {
    /// By the machines at their ends, the lesser first.
    open: BTreeMap<(usize, usize), Link>,
    /// Added to the delay of each message.
    pub(crate) delay: Duration,
    /// What has crossed any link.
    pub(crate) bytes: usize,
    pub(crate) versions: usize,
}

struct Link {
    ends: [End; 2],
    worked_at: Duration,
}

#[derive(Clone, Copy)]
pub(crate) struct End {
    machine: usize,
    boot: u64,
    node: NodeId,
}

/// Which sites dial which.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    /// All dial the first.
    Star,
    /// Each dials all earlier ones.
    Mesh,
    /// Each dials all others.
    Mutual,
    /// Each dials the one before it.
    Chain,
}

/// It is also the address of the site.
pub(crate) fn site_name(site: usize) -> SiteName {
    site.to_string().parse().unwrap()
}

pub(crate) fn pair(one: usize, other: usize) -> (usize, usize) {
    (one.min(other), one.max(other))
}

/// Clusters with sites.
impl World {
    /// Two to four sites of one to three machines, which have formed one cluster.
    pub(crate) fn with_any_sites(seed: u64, retention: Duration) -> Result<Self, String> {
        let mut rng = Self::new(seed, 0, retention).rng;
        let count = *[2, 2, 3, 3, 4].choose(&mut rng).unwrap();
        let sizes: Vec<usize> =
            (0..count).map(|_| rng.random_range(1..=3.min(9 / count))).collect();
        let shape = *[Shape::Star, Shape::Mesh, Shape::Mutual].choose(&mut rng).unwrap();
        let mut world = Self::with_sites(seed, &sizes, shape, retention)?;
        world.links.delay = Duration::from_millis(rng.random_range(5..150));
        Ok(world)
    }

    pub(crate) fn with_sites(
        seed: u64,
        sizes: &[usize],
        shape: Shape,
        retention: Duration,
    ) -> Result<Self, String> {
        let mut world = Self::new(seed, sizes.iter().sum(), retention);
        world.note(0, format_args!("sites of {sizes:?} machines: {shape:?}"));
        world.links.delay = Duration::from_millis(50);
        let sites = sizes.iter().enumerate().flat_map(|(site, size)| vec![site; *size]);
        for (machine, site) in world.machines.iter_mut().zip(sites) {
            machine.site = Some(site);
        }
        for site in 0..sizes.len() {
            let machines = world.machines_at(site);
            for at in machines.clone() {
                world.machines[at].seeds.retain(|seed| machines.contains(seed));
            }
            let dialled = match shape {
                Shape::Star => 0..site.min(1),
                Shape::Chain => site.saturating_sub(1)..site,
                Shape::Mesh | Shape::Mutual => 0..site,
            };
            world.set_links(site, dialled);
        }
        world.heal(Duration::from_mins(1)).map_err(|error| world.with_log(&error))?;
        for machine in &mut world.machines {
            machine.join_only = true;
        }
        if matches!(shape, Shape::Mutual) {
            (0..sizes.len()).for_each(|site| world.set_links(site, 0..sizes.len()));
        }
        Ok(world)
    }

    pub(crate) fn set_links(&mut self, site: usize, to: Range<usize>) {
        let links: Vec<String> = to.filter(|to| *to != site).map(|to| to.to_string()).collect();
        for at in self.machines_at(site) {
            self.machines[at].links.clone_from(&links);
            self.step(at, Input::Link(LinkEvent::Addresses(links.clone())));
        }
    }

    pub(crate) fn machines_at(&self, site: usize) -> Range<usize> {
        let before = |site| self.machines.partition_point(|machine| machine.site < Some(site));
        before(site)..before(site + 1)
    }

    /// Zero for a cluster without sites.
    pub(crate) fn site_count(&self) -> usize {
        self.machines.last().and_then(|machine| machine.site).map_or(0, |last| last + 1)
    }

    pub(crate) fn is_same_site(&self, one: usize, other: usize) -> bool {
        self.machines[one].site == self.machines[other].site
    }

    pub(crate) fn cut_site_off(&mut self, site: usize) {
        let others = (0..self.site_count()).filter(|other| *other != site);
        self.network.site_cuts.extend(others.map(|other| pair(site, other)));
        self.note(self.machines_at(site).start, "its site is cut off");
    }

    /// Repairs the network between all sites, or breaks it between two.
    pub(crate) fn change_site_cuts(&mut self) {
        let count = self.site_count();
        let [one, other] = [(); 2].map(|()| self.rng.random_range(0..count));
        if one == other {
            self.network.site_cuts.clear();
        } else {
            self.network.site_cuts.insert(pair(one, other));
        }
        self.note(0, format!("cuts between sites: {:?}", self.network.site_cuts));
    }

    /// The errors of links in the status of a node.
    pub(crate) fn link_errors(&self, at: usize) -> Vec<String> {
        let links = self.status(at).into_iter().flat_map(|status| status.links);
        links.filter_map(|link| link.state.error().map(str::to_owned)).collect()
    }

    /// What a person does whom the status tells that a site has to join again.
    pub(crate) fn rejoin_refused_site(&mut self) {
        let is_told = |error: &String| {
            error.starts_with("this site") && error.contains("rejoin")
                || error.contains("another store")
        };
        let told = (0..self.machines.len()).filter(|at| self.link_errors(*at).iter().any(is_told));
        let mut told: BTreeSet<_> = told.filter_map(|at| self.machines[at].site).collect();
        let serves = |site| self.machines_at(site).any(|at| self.phase(at) == Some(Phase::Serving));
        let others_serve = (0..self.site_count()).any(|site| !told.contains(&site) && serves(site));
        if told.len() > 1 && !others_serve {
            // One store has to stay.
            told.pop_first();
        }
        // They stop together: of two separate stores, neither knows that it must not be copied.
        for site in told {
            self.rejoin_site(site);
        }
    }

    fn rejoin_site(&mut self, site: usize) {
        if !self.stores.may_have_split {
            self.stores.violations.push(format!("site {site} is refused without a cause"));
        }
        for at in self.machines_at(site) {
            self.note(at, "joins again with its site");
            self.reset_identity(at);
        }
    }
}

/// The transport.
impl World {
    pub(crate) fn open_links(&self) -> BTreeSet<(usize, usize)> {
        self.links.open.keys().copied().collect()
    }

    pub(crate) fn has_link(&self, one: usize, other: usize) -> bool {
        let link = self.links.open.get(&pair(one, other));
        link.is_some_and(|link| link.ends.iter().all(|end| self.runs(end.machine, end.boot)))
    }

    pub(crate) fn dial(&mut self, from: usize, address: String) {
        let machines = self.machines_at(address.parse().unwrap());
        let to = self.rng.random_range(machines);
        let acceptor = self.machines[to].node.as_ref().filter(|_| self.has_route(from, to));
        if let Some(error) = acceptor.map_or(Some("no answer"), |node| node.engine.link_refusal()) {
            self.step(from, Input::Link(LinkEvent::DialFailed { address, error: error.into() }));
            return;
        }
        let [near, far] =
            [from, to].map(|at| self.machines[at].node.as_ref().unwrap().engine.presence());
        if near.excludes(&far) {
            for (at, far, address) in [(to, near, None), (from, far, Some(address))] {
                self.step(at, Input::Link(LinkEvent::Excluded { address, far: (*far).clone() }));
            }
            return;
        }
        self.end_link(from, to);
        // A node has one link for each id, so this one replaces a link to a twin.
        for (at, far) in [(from, to), (to, from)] {
            let peer = self.id(far).unwrap();
            self.close_link(at, peer);
        }
        let ends = [from, to].map(|machine| {
            let node = self.machines[machine].node.as_ref().unwrap();
            End { machine, boot: node.boot, node: node.id }
        });
        self.links.open.insert(pair(from, to), Link { ends, worked_at: self.now });
        for (at, far, address) in [(to, ends[0], None), (from, ends[1], Some(address))] {
            let site = self.machines[far.machine].site_name().unwrap();
            self.step(at, Input::Link(LinkEvent::Opened { peer: far.node, site, address }));
        }
    }

    pub(crate) fn close_link(&mut self, at: usize, peer: NodeId) {
        let of_node =
            self.links.open.iter().filter(|((one, other), _)| [*one, *other].contains(&at));
        let far = of_node.flat_map(|(_, link)| link.ends).find(|end| end.node == peer);
        if let Some(far) = far {
            self.end_link(at, far.machine);
        }
    }

    /// Each end finds out at a time of its own, so the link is half open for a while.
    fn end_link(&mut self, one: usize, other: usize) {
        let Some(Link { ends, .. }) = self.links.open.remove(&pair(one, other)) else { return };
        for (near, far) in [(ends[0], ends[1]), (ends[1], ends[0])] {
            self.streams.remove(&(near.machine, far.machine));
            let delay = Duration::from_millis(self.rng.random_range(1..1_000));
            self.schedule(delay, Event::LinkEnded { near, far });
        }
    }

    pub(crate) fn report_link_end(&mut self, near: End, far: End) {
        let is_replaced = (0..self.machines.len())
            .any(|at| self.has_link(near.machine, at) && self.id(at) == Some(far.node));
        if self.runs(near.machine, near.boot) && !is_replaced {
            let closed = LinkEvent::Closed { peer: far.node, error: "closed".into() };
            self.step(near.machine, Input::Link(closed));
        }
    }

    pub(crate) fn probe_links(&mut self) {
        for (one, other) in self.open_links() {
            let works = self.connected(one, other);
            let link = self.links.open.get_mut(&(one, other)).unwrap();
            if works {
                link.worked_at = self.now;
            } else if self.now >= link.worked_at + LINK_TIMEOUT {
                self.end_link(one, other);
            }
        }
    }

    /// Unlike a frame, such a message can be lost while the stream goes on.
    pub(crate) fn forward(&mut self, from: usize, to: NodeId, message: &Forwarded) {
        let Some(to) = self.find(from, to) else { return };
        if self.is_lost() || !self.streams.contains_key(&(to, from)) {
            return;
        }
        let bytes = message.encode();
        let versions =
            if let Forwarded::Writes(writes) = message { Some(&writes.versions) } else { None };
        self.count_sent((from, to), "forwarded", bytes.len(), versions);
        let (peer, message) = (self.id(from).unwrap(), Forwarded::decode(&bytes).unwrap());
        self.send_in_stream(to, from, Input::Forwarded { peer, message });
    }

    pub(crate) fn count_sent(
        &mut self,
        (from, to): (usize, usize),
        route: &'static str,
        bytes: usize,
        versions: Option<&VersionBatch>,
    ) {
        *self.bytes.entry(route).or_default() += bytes;
        if !self.is_same_site(from, to) {
            self.links.bytes += bytes;
            self.links.versions += versions.map_or(0, |batch| batch.unpack().unwrap().len());
        }
    }
}
