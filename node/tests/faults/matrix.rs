//! Every fault of a machine in every role of a node. Each cell of that table has nodes of its own, and must obey each
//! [`Law`](trial::Law). Its name is `ROLE/FAULT`, such as `hub/disk-hung` or `lone/table-flipped`. A cell that fails prints
//! the logs of its nodes, each below a line that begins with `=== ROLE/FAULT`.
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `KVS_CELLS` | Runs the cells whose names contain one of these texts, with commas between them. `/` selects all. |
//! | `KVS_JOBS` | The number of cells that run at once. |
//! | `KVS_PROGRAM` | Tests this program instead of the one that was built. |

mod clocks;
mod disks;
mod files;
mod status;
mod trial;

use std::sync::Mutex;
use std::{env, thread};

use kvs_system::time::monotonic;

use self::clocks::ClockFault;
use self::files::{Damage, FileKind};
use self::trial::{Law, Violation};
use crate::support::deployment::{Deployment, Role};
use crate::support::{DiskFault, seed};

/// Cells mostly wait, so several share a processor.
const JOBS_PER_PROCESSOR: usize = 6;

/// The cells that run by default: each role, each fault of a clock or disk, and each kind of damage.
const SAMPLE: [&str; 18] = [
    "lone/clock-far-ahead",
    "lone/current-missing",
    "lone/log-cut",
    "member/clock-behind",
    "member/clock-suspended",
    "member/disk-read-only",
    "member/table-flipped",
    "listening-gateway/clock-ahead",
    "listening-gateway/disk-full",
    "dialing-gateway/disk-hung",
    "dialing-gateway/manifest-cut",
    "behind-gateway/disk-slow",
    "hub/disk-exhausted",
    "hub/cluster-file-empty",
    "edge/clock-corrected",
    "edge/disk-hung",
    "edge/disk-slow",
    "edge/invitation-empty",
];

#[derive(Clone, Copy)]
enum Fault {
    Clock(ClockFault),
    Disk(DiskFault),
    File(&'static FileKind, Damage),
}

#[derive(Clone)]
struct Cell {
    name: String,
    role: Role,
    fault: Fault,
}

fn table() -> Vec<Cell> {
    let clocks = clocks::FAULTS.map(|(name, fault)| (format!("clock-{name}"), Fault::Clock(fault)));
    let disks = disks::FAULTS.map(|(name, fault)| (format!("disk-{name}"), Fault::Disk(fault)));
    let files = files::KINDS.iter().flat_map(|kind| {
        files::DAMAGES
            .map(|(name, damage)| (format!("{}-{name}", kind.name), Fault::File(kind, damage)))
    });
    let cells = clocks.into_iter().chain(disks).chain(files).flat_map(|(name, fault)| {
        Role::ALL.map(|(place, role)| Cell { name: format!("{place}/{name}"), role, fault })
    });
    cells.filter(Cell::is_possible).collect()
}

fn selection() -> Vec<Cell> {
    let parts = env::var("KVS_CELLS").unwrap_or_else(|_unset| SAMPLE.join(","));
    let mut cells = table();
    for part in parts.split(',') {
        assert!(
            cells.iter().any(|cell| cell.name.contains(part)),
            "no cell has {part:?} in its name"
        );
    }
    cells.retain(|cell| parts.split(',').any(|part| cell.name.contains(part)));
    cells
}

impl Cell {
    fn is_possible(&self) -> bool {
        !matches!(self.fault, Fault::File(kind, damage) if !kind.can_have(damage, self.role))
    }

    /// Runs in a thread of its own, so that a panic ends only this cell, and its logs have its name.
    fn violations(&self) -> Vec<Violation> {
        let Self { role, fault, .. } = *self;
        let trial = async move || match fault {
            Fault::Clock(fault) => clocks::run(role, fault).await,
            Fault::Disk(fault) => disks::run(role, fault).await,
            Fault::File(kind, damage) => files::run(role, kind, damage).await,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let thread =
            thread::Builder::new().name(self.name.clone()).spawn(move || runtime.block_on(trial()));
        let result =
            thread.unwrap().join().unwrap_or_else(|_panic| Err("see the panic above".to_owned()));
        result.unwrap_or_else(|reason| vec![(Law::CellRuns, reason)])
    }

    /// Prints its result, and returns that if it has failed.
    fn run(&self) -> Option<String> {
        let (began, violations) = (monotonic(), self.violations());
        let verdict = if violations.is_empty() { "passed" } else { "FAILED" };
        let mut lines = vec![format!("{} {verdict} in {:.0?}", self.name, began.elapsed())];
        lines.extend(violations.iter().map(|(law, reason)| format!("    {law:?}: {reason}")));
        let report = lines.join("\n");
        println!("{report}");
        (!violations.is_empty()).then_some(report)
    }
}

#[tokio::test]
async fn the_logs_of_a_cell_have_its_name_and_every_start_of_every_node() {
    let mut deployment = Deployment::start(Role::Edge, &mut |home| home).await.unwrap();
    deployment.nodes[1].restart().await;
    for node in &deployment.nodes {
        node.process.logs(["Data directory"]).await;
    }
    let logs = deployment.take_logs();
    let heading = format!("=== {}: output of ", thread::current().name().unwrap());
    let parts: Vec<_> = logs.split(&heading).skip(1).collect();
    let found: Vec<_> = parts.iter().map(|part| part.split(' ').next().unwrap()).collect();
    assert_eq!(found, ["hub1", "edge1", "edge1", "edge2"], "{logs}");
    let has_stopped = |part: &&str| part.contains("stopping after requests in flight");
    assert!(parts.iter().map(has_stopped).eq([false, true, false, false]), "{logs}");
    assert!(parts[2].contains(", start 2:\n") && parts[2].contains("Data directory"), "{logs}");
}

#[test]
fn no_fault_of_one_machine_stops_another_or_costs_data() {
    let cells: Vec<_> = (0..seed::rounds(1)).flat_map(|_| selection()).collect();
    let default = (JOBS_PER_PROCESSOR * thread::available_parallelism().unwrap().get())
        .min(cells.len().div_ceil(3));
    let jobs = env::var("KVS_JOBS").map_or(default, |jobs| jobs.parse().unwrap());
    let queue = Mutex::new(cells.iter());
    let work = || {
        std::iter::from_fn(|| queue.lock().unwrap().next())
            .filter_map(Cell::run)
            .collect::<Vec<_>>()
    };
    let mut failed: Vec<String> = thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    failed.sort();
    assert!(
        failed.is_empty(),
        "{} of {} cells failed; repeat one with `scripts/rounds matrix 1 NAME`:\n{}",
        failed.len(),
        cells.len(),
        failed.join("\n")
    );
}
