//! Restores a backup: claim, pod, and data on the disk.

use kvs_operator_core::observed::{Outcome, RestoreState};

use crate::world::{Claim, RestorePod, World};

/// Writes in the backup.
pub(crate) const IN_BACKUP: u32 = 5;

pub(crate) fn make_claim(world: &mut World, size: u64) {
    if world.claims.contains_key(&0) {
        return;
    }
    let claim = Claim::new(world.fresh("claim"), world.fresh_version(), size);
    world.claims.insert(0, Claim { restore: Some(RestoreState::Begun), ..claim });
}

pub(crate) fn begin(world: &mut World, claim: &str) {
    if world.restore_pod.is_some() {
        return;
    }
    let (uid, version) = (world.fresh("restorer"), world.fresh_version());
    world.restore_pod = Some(RestorePod { uid, version, claim: claim.to_owned(), outcome: None });
}

/// Advances the restore pod: it finishes, or its machine fails.
pub(crate) fn get_on(world: &mut World) {
    let Some(pod) = world.restore_pod.clone().filter(|pod| pod.outcome.is_none()) else { return };
    let has_disk = |claim: &Claim| claim.uid == pod.claim && claim.capacity.is_some();
    if !world.claims.values().any(has_disk) {
        return;
    }
    let fails = world.chance(20);
    if !fails {
        if world.disks.contains_key(&pod.claim) {
            world.violation("a backup is brought back onto a disk that has something".into());
        }
        // Its node is the first of the cluster.
        let mut disk = world.new_disk(0);
        disk.found();
        disk.data = (1..=IN_BACKUP).collect();
        world.disks.insert(pod.claim.clone(), disk);
    }
    let version = world.fresh_version();
    let outcome = Some(if fails { Outcome::Failed } else { Outcome::Succeeded });
    world.say(format!("the backup: {outcome:?}"));
    world.restore_pod = Some(RestorePod { version, outcome, ..pod });
}
