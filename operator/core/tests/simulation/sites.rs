//! Simulates another site, whose members have the same names as those of this one.

use kvs_operator_core::crd::OtherSite;
use kvs_operator_core::observed::{Membership, ObservedPeer, ObservedSites};
use uuid::Uuid;

use crate::nodes::Disk;
use crate::world::World;

const MEMBERS: u32 = 5;

fn remote_node(ordinal: u32) -> Uuid {
    Uuid::from_u128(u128::MAX - u128::from(ordinal))
}

pub(crate) fn is_remote(node: Uuid) -> bool {
    node > remote_node(MEMBERS)
}

impl World {
    /// Makes the cluster a site, whose user also asks to forget a member of the other one.
    pub(crate) fn become_site(&mut self, joins: bool) {
        self.desired.is_site = true;
        self.desired.names.joined_site = joins.then(|| "iad".to_owned());
        self.desired.forget.insert(remote_node(0));
    }

    /// Copies the store to one node of a site that joins. After that, the sites stay partitioned.
    pub(crate) fn fill_over_link(&mut self) {
        let waits =
            self.desired.names.joined_site.is_some() && !self.disks.values().any(Disk::is_born);
        if waits
            && self.chance(1)
            && let Some((ordinal, claim)) = self.running().into_iter().next()
            && ordinal == 0
        {
            self.say("node 0 copies the store of the other site".to_owned());
            self.disks.get_mut(&claim).unwrap().found();
        }
    }

    pub(crate) fn remote_peers(&self, disk: &Disk) -> impl Iterator<Item = (Uuid, ObservedPeer)> {
        let known = if self.knows_other_site(disk) { MEMBERS } else { 0 };
        (0..known).map(|ordinal| {
            let peer = ObservedPeer::new(self.desired.names.node(ordinal), Membership::Joined);
            (remote_node(ordinal), ObservedPeer { remote: true, reachable: false, ..peer })
        })
    }

    pub(crate) fn sites(&self, disk: &Disk) -> ObservedSites {
        let other =
            || OtherSite { name: "sin".into(), members: MEMBERS.cast_signed(), connected: false };
        let others = self.knows_other_site(disk).then(other).into_iter().collect();
        ObservedSites { others, links: Vec::new() }
    }

    const fn knows_other_site(&self, disk: &Disk) -> bool {
        self.desired.is_site && disk.is_born()
    }
}
