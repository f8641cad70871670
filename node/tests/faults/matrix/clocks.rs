//! The cells with a wrong clock.

use rustix::process::Signal;

use super::trial::{Law, Trial, Violation};
use crate::support::deployment::Role;
use crate::support::{TestClock, signal};

/// In milliseconds.
const HOUR: i64 = 3_600_000;

pub(super) const FAULTS: [(&str, ClockFault); 5] = [
    ("ahead", ClockFault::Jump(2 * HOUR)),
    ("far-ahead", ClockFault::Jump(40 * 24 * HOUR)),
    ("behind", ClockFault::Jump(-2 * HOUR)),
    ("corrected", ClockFault::Boot(2 * HOUR)),
    ("suspended", ClockFault::Suspension(-HOUR)),
];

/// How the clock gets this offset. In the end, it is corrected while the node runs.
#[derive(Clone, Copy)]
pub(super) enum ClockFault {
    Jump(i64),
    /// The node starts with it, and so sees no jump before the correction.
    Boot(i64),
    /// The machine is paused together with its clock, until the others miss it.
    Suspension(i64),
}

pub(super) async fn run(role: Role, fault: ClockFault) -> Result<Vec<Violation>, String> {
    let mut clocks = Vec::new();
    let equip = |home| {
        let clock = TestClock::new(home);
        let home = clock.home.clone();
        clocks.push(clock);
        home
    };
    let mut trial = Trial::start(role, equip).await?;
    let clock = &clocks[trial.victim];
    let offset = begin(&mut trial, clock, fault).await;
    trial.others_serve().await;
    trial.check(Law::VictimServes, Trial::all_serve).await;
    // A lone node cannot know that it is ahead.
    if role != Role::Lone || offset < 0 {
        trial.status_names(&["clock", "timestamps-ahead"]).await;
    }
    trial.others_serve().await;
    trial.check(Law::VictimServes, Trial::all_serve).await;
    clock.set(0);
    trial.check(Law::VictimServes, Trial::all_serve).await;
    Ok(trial.finish().await)
}

/// Returns the offset.
async fn begin(trial: &mut Trial, clock: &TestClock, fault: ClockFault) -> i64 {
    let (ClockFault::Jump(offset) | ClockFault::Boot(offset) | ClockFault::Suspension(offset)) =
        fault;
    match fault {
        ClockFault::Jump(_) => clock.set(offset),
        ClockFault::Boot(_) => {
            trial.victim().stop().await;
            clock.set(offset);
            trial.victim().restart().await;
        }
        ClockFault::Suspension(_) => {
            let pid = trial.victim().process.pid().cast_signed();
            signal(pid, Signal::STOP);
            trial.others_serve().await;
            if !trial.healthy().is_empty() {
                trial.status_names(&["unreachable"]).await;
            }
            clock.set(offset);
            signal(pid, Signal::CONT);
        }
    }
    offset
}
