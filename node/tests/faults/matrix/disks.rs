//! The cells with a failing disk.

use std::time::Duration;

use super::trial::{Law, Trial, Violation};
use crate::support::deployment::{Role, eventually};
use crate::support::{Disk, DiskFault};

pub(super) const FAULTS: [(&str, DiskFault); 5] = [
    ("full", DiskFault::Full),
    ("exhausted", DiskFault::Exhausted),
    ("read-only", DiskFault::ReadOnly),
    ("slow", DiskFault::Slow),
    ("hung", DiskFault::Hung),
];

/// How long a client waits for the faulty node.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) async fn run(role: Role, fault: DiskFault) -> Result<Vec<Violation>, String> {
    let mut disks = Vec::new();
    let equip = |home| {
        let disk = Disk::of(&home);
        let home = disk.connect(&home);
        disks.push(disk);
        home
    };
    let mut trial = Trial::start(role, equip).await?;
    let disk = &disks[trial.victim];
    disk.inject(fault);
    // This write may fail. If it is acknowledged, it must survive.
    let _ = tokio::time::timeout(PATIENCE, trial.deployment.write_at(trial.victim)).await;
    trial.others_serve().await;
    if fault == DiskFault::Slow {
        trial.check(Law::VictimServes, Trial::all_serve).await;
        trial.status_names(&["disk-slow"]).await;
    } else {
        trial
            .check(Law::StatusNames, async |trial| {
                eventually(async || is_reported(trial, fault).await).await
            })
            .await;
    }
    trial.others_serve().await;
    disk.heal();
    Ok(trial.finish().await)
}

async fn is_reported(trial: &mut Trial, fault: DiskFault) -> Result<(), String> {
    let node = trial.victim();
    if node.process.has_exited() {
        return super::files::names_its_folder(node);
    }
    // With a full disk, clients must still reach a node to delete keys.
    if matches!(fault, DiskFault::ReadOnly | DiskFault::Hung) && node.get("readyz").await.is_ok() {
        return Err("it is still ready".to_owned());
    }
    trial.is_named(&["disk", "store"]).await
}
