//! Simulates how nodes found a store, and how they give theirs up for another.

use kvs_operator_core::observed::Ordinal;

use crate::nodes::Disk;
use crate::world::World;

impl World {
    /// The disk of a running node.
    fn disk_at(&self, ordinal: Ordinal) -> &Disk {
        &self.disks[self.pods[&ordinal].runs.as_ref().unwrap()]
    }

    /// Founds a store on request.
    pub(crate) fn found(&mut self, ordinal: Ordinal) {
        let Some(claim) = self.pods[&ordinal].runs.clone() else { return };
        let reaches_data = self.running().iter().any(|(_, other)| self.disks[other].is_member());
        if self.disks[&claim].is_born() || reaches_data {
            return;
        }
        self.founds_beside("a node that was told to");
        self.disks.get_mut(&claim).unwrap().found();
    }

    /// Checks that no store is founded while members, even unreachable ones, or a backup have data, or in place
    /// of a lost one.
    pub(crate) fn founds_beside(&mut self, who: &str) {
        self.say(format!("{who} found a store"));
        if self.desired.backup.is_some() && self.desired.start_empty.is_none() {
            self.violation(format!("{who} found a cluster beside the backup"));
        }
        if self.desired.names.joined_site.is_some() {
            self.violation(format!("{who} found a store at a site that joins"));
        }
        if self.is_lost {
            self.violation(format!("{who} found an empty store in place of the lost one"));
        }
        let lost = self.unreadable.as_ref();
        let holds = |disk: &Disk| disk.is_member() && !disk.data.is_empty();
        if self.disks.iter().any(|(claim, disk)| holds(disk) && Some(claim) != lost) {
            self.violation(format!("{who} found a second cluster"));
        }
    }

    /// A node that has left starts over if it was asked to and reaches a member that serves.
    pub(crate) fn rejoin(&mut self, ordinal: Ordinal, reached: Ordinal) {
        let (pod, other) = (&self.pods[&ordinal], &self.pods[&reached]);
        let is_due = pod.asked_to_join && other.caught_up;
        let (disk, member) = (self.disk_at(ordinal), self.disk_at(reached));
        if !(is_due && disk.left && member.is_member()) {
            return;
        }
        let is_apart = disk.is_apart_from(member);
        self.start_over(ordinal, is_apart);
    }

    /// Nodes of two stores do not sync. A store without writes gives way.
    pub(crate) fn meet_other_store(&mut self, ordinal: Ordinal, reached: Ordinal) {
        let (disk, other) = (self.disk_at(ordinal), self.disk_at(reached));
        let gives_way =
            disk.data.is_empty() && (!other.data.is_empty() || other.store < disk.store);
        if disk.is_member() && other.is_member() && gives_way {
            self.start_over(ordinal, false);
        } else {
            self.rejoin(ordinal, reached);
        }
    }

    /// Makes a running node a new, empty one.
    pub(crate) fn start_over(&mut self, ordinal: Ordinal, keeps_store: bool) {
        let Disk { mut kept, data, .. } = self.disk_at(ordinal).clone();
        if keeps_store {
            kept.extend(data);
        }
        let disk = Disk { kept, started_over: true, ..self.new_disk(ordinal) };
        self.say(format!("{ordinal} starts over as node {}", disk.node.as_u128()));
        let pod = self.pods.get_mut(&ordinal).unwrap();
        (pod.draining, pod.leaving_since, pod.caught_up, pod.asked_to_join) =
            (false, None, false, false);
        pod.met.clear();
        self.disks.insert(pod.runs.clone().unwrap(), disk);
    }

    /// Whether a disk has a kept store, or writes of a store that has no member any more.
    pub(crate) fn is_last_copy(&self, claim: &str) -> bool {
        let Some(disk) = self.disks.get(claim) else { return false };
        let lives = self.disks.values().any(|other| other.is_member() && other.store == disk.store);
        !disk.kept.is_empty() || !disk.data.is_empty() && !lives
    }
}
