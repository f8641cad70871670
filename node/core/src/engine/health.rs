//! How other sites learn which machine has a fault.
//!
//! Each member tells its peers the codes of its machine's problems. Gateways add what they see of its disk and its clock,
//! and [forward](super::forwarding) that like its writes. These are messages, since a full or hung disk stores no record.
//! While all machines are healthy, nothing is sent.

use std::time::Duration;

use super::forwarding::Arrival;
use super::{Effect, Engine, Now, Peer};
use crate::id::NodeId;
use crate::timekeeper;
use crate::wire::{Forwarded, Health};

/// A list that is not repeated within this time has ended. The message that ends it earlier may be lost.
const LIFETIME: Duration = Duration::from_secs(20);

impl Engine {
    pub(super) fn send_health(&mut self, now: Now) {
        let (node, problems) = (self.config.node, self.sites.problems.clone());
        let own = Health { node, links_crossed: 0, disk_fault: None, clock_offset: None, problems };
        let own = Some(own).filter(has_fault);
        let faults: Vec<_> = self.known_faults(now).collect();
        let list_for = |peer: &Peer| -> Vec<Health> {
            let forwarded = faults.iter().filter(|(way, _)| self.forwards(*way, peer, now));
            forwarded.map(|(_, health)| health).chain(&own).cloned().collect()
        };
        let receivers = self.peers.iter().filter(|(_, peer)| peer.takes_forwarded());
        for (id, list) in receivers.map(|(id, peer)| (*id, list_for(peer))).collect::<Vec<_>>() {
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            if std::mem::replace(&mut peer.was_sent_health, !list.is_empty()) || !list.is_empty() {
                self.effects.push(Effect::Forward { peer: id, message: Forwarded::Health(list) });
            }
        }
    }

    /// `None` if no fault of that member's machine is known.
    pub(super) fn health_of(&self, id: NodeId, now: Now) -> Option<Health> {
        self.known_faults(now).map(|(_, health)| health).find(|health| health.node == id)
    }

    /// Their distances and offsets count from this node.
    fn known_faults(&self, now: Now) -> impl Iterator<Item = (Arrival, Health)> {
        let tolerance = timekeeper::tolerance(self.config.max_clock_drift);
        let disagrees =
            move |offset: &i64| Duration::from_millis(offset.unsigned_abs()) > tolerance;
        let peers = self.peers.iter().filter(|(_, peer)| peer.reachable);
        let all = peers.flat_map(move |(id, peer)| {
            as_seen_by(*id, peer, now).map(move |health| {
                let way = Arrival::through((*id, peer), health.node, health.links_crossed);
                let offsets = health.clock_offset.zip(peer.clock_offset(now));
                let clock_offset =
                    offsets.map(|(far, near)| far.saturating_add(near)).filter(disagrees);
                (way, Health { links_crossed: way.links_crossed, clock_offset, ..health })
            })
        });
        all.filter(|(_, health)| has_fault(health))
    }
}

/// The health of a peer, and of the members that it speaks for. A peer whose disk hangs sends nothing, so that comes from
/// its refusals.
fn as_seen_by(node: NodeId, peer: &Peer, now: Now) -> impl Iterator<Item = Health> {
    let recent = peer.last_health.iter().filter(move |(_, at)| now.uptime < *at + LIFETIME);
    let told = recent.flat_map(|(list, _)| list);
    let own = told.clone().find(|health| health.node == node);
    let own = Health {
        node,
        links_crossed: 0,
        disk_fault: peer.disk_fault(),
        clock_offset: Some(0),
        problems: own.map_or_default(|health| health.problems.clone()),
    };
    told.filter(move |health| health.node != node).cloned().chain([own])
}

const fn has_fault(health: &Health) -> bool {
    health.disk_fault.is_some() || health.clock_offset.is_some() || !health.problems.is_empty()
}
