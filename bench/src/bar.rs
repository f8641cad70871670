//! Performance goals ("bars"), and whether results meet them.

use crate::{
    number::{bytes, float, grouped},
    results::{Operation, Section, Unit},
    scenario::{Scenario, attack, cluster::figure},
    stats::Spread,
    target::Protocol,
};

use Condition::{AtLeast, AtMost, Attacked, Guarded, KeysPerSecond, MemoryBelow, Slowdown, Times};

/// A performance goal.
#[derive(Debug, Clone, Copy)]
pub struct Bar {
    pub scenario: Scenario,
    pub condition: Condition,
}

/// Criterion of a bar.
#[derive(Debug, Clone, Copy)]
pub enum Condition {
    /// Minimum throughput, as a multiple of another server's.
    Times(Operation, Protocol, f64),
    /// Minimum throughput with all protections on, as a multiple of that with all off.
    Guarded(Operation, f64),
    /// Minimum throughput under attack, as a multiple of that without.
    Attacked(Operation, f64),
    /// Minimum number of keys per second.
    KeysPerSecond(Operation, f64),
    /// Maximum p99 with the most keys, as a multiple of that with the fewest.
    Slowdown(Operation, f64),
    /// Upper limit of resident memory in bytes, with the most keys.
    MemoryBelow(f64),
    /// Maximum of a reading, by its name.
    AtMost(&'static str, Unit, f64),
    /// Minimum of a reading, by its name.
    AtLeast(&'static str, Unit, f64),
}

/// All bars, in the order of the report.
pub const BARS: [Bar; 38] = [
    bar(Scenario::PutDisk, Times(Operation::Put, Protocol::Redis, 0.65)),
    bar(Scenario::PutDisk, Times(Operation::Put, Protocol::EtcdGrpc, 1.5)),
    bar(Scenario::PutDisk, Times(Operation::Put, Protocol::EtcdGateway, 4.0)),
    bar(Scenario::PutDisk, Times(Operation::Put, Protocol::Nats, 3.5)),
    bar(Scenario::PutTmpfs, Times(Operation::Put, Protocol::Redis, 0.8)),
    bar(Scenario::PutTmpfs, Times(Operation::Put, Protocol::EtcdGrpc, 1.5)),
    bar(Scenario::PutTmpfs, Times(Operation::Put, Protocol::EtcdGateway, 4.0)),
    bar(Scenario::PutTmpfs, Times(Operation::Put, Protocol::Nats, 1.0)),
    bar(Scenario::Get, Times(Operation::Get, Protocol::Bare, 0.85)),
    bar(Scenario::Get, Times(Operation::Get, Protocol::EtcdGrpc, 1.5)),
    bar(Scenario::Batch, KeysPerSecond(Operation::Batch, 60_000.0)),
    bar(Scenario::Batch, Times(Operation::Batch, Protocol::EtcdGrpc, 1.0)),
    bar(Scenario::Growth, Slowdown(Operation::Get, 1.5)),
    bar(Scenario::Growth, Slowdown(Operation::Put, 1.5)),
    bar(Scenario::Growth, MemoryBelow(1_073_741_824.0)),
    bar(Scenario::Guarded, Guarded(Operation::Put, 0.8)),
    bar(Scenario::Guarded, Guarded(Operation::Get, 0.8)),
    bar(Scenario::Attack, Attacked(Operation::Get, 0.5)),
    bar(Scenario::Attack, AtLeast(attack::REFUSED_TOKENS, Unit::PerSecond, 10_000.0)),
    bar(Scenario::ClusterVisible, micros(figure::VISIBLE_ONE_P50, 5_000.0)),
    bar(Scenario::ClusterVisible, micros(figure::VISIBLE_ONE_P99, 50_000.0)),
    bar(Scenario::ClusterVisible, micros(figure::VISIBLE_ALL_P50, 5_000.0)),
    bar(Scenario::ClusterVisible, micros(figure::VISIBLE_ALL_P99, 50_000.0)),
    bar(Scenario::ClusterThroughput, AtLeast(figure::RATIO, Unit::Times, 0.45)),
    bar(Scenario::ClusterThroughput, AtLeast(figure::BASELINE_RATIO, Unit::Times, 1.0)),
    bar(Scenario::ClusterClients, micros(figure::SESSION_P99, 10_000.0)),
    bar(Scenario::ClusterClients, AtLeast(figure::ACKS_RATIO, Unit::Times, 0.5)),
    bar(Scenario::ClusterRepair, AtMost(figure::BYTES_EQUAL, Unit::Bytes, 200.0)),
    bar(Scenario::ClusterRepair, AtMost(figure::BYTES_1, Unit::Bytes, 1_500.0)),
    bar(Scenario::ClusterRepair, AtMost(figure::BYTES_100, Unit::Bytes, 70_000.0)),
    bar(Scenario::ClusterRepair, AtMost(figure::BYTES_100_000, Unit::Bytes, 14_000_000.0)),
    bar(Scenario::ClusterRepair, AtMost(figure::REPAIRED, Unit::Seconds, 20.0)),
    bar(Scenario::ClusterBootstrap, AtMost(figure::SERVING, Unit::Seconds, 90.0)),
    bar(Scenario::Bulk, AtLeast(figure::IMPORT_RATIO, Unit::Times, 2.0)),
    bar(Scenario::Bulk, AtLeast(figure::SYNC_RATIO, Unit::Times, 2.0)),
    bar(Scenario::Bulk, AtLeast(figure::RESTORE_RATIO, Unit::Times, 2.0)),
    bar(Scenario::Overwrites, AtMost(figure::WRITTEN_RATIO, Unit::Times, 0.5)),
    bar(Scenario::Overwrites, micros(figure::WORST_P99, 30_000.0)),
];

const fn bar(scenario: Scenario, condition: Condition) -> Bar {
    Bar { scenario, condition }
}

const fn micros(name: &'static str, most: f64) -> Condition {
    AtMost(name, Unit::Microseconds, most)
}

/// Result of checking a bar.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct Verdict {
    /// Description of the bar.
    pub bar: String,
    /// Formatted result.
    pub measured: String,
    /// The measured ratio, rate or number of bytes.
    pub figure: Option<Spread>,
    /// Whether the bar is met; nothing if it was not measured.
    pub met: Option<bool>,
}

impl Verdict {
    /// Whether it was measured and met.
    pub fn is_met(&self) -> bool {
        self.met == Some(true)
    }
}

pub fn bars_of(scenario: Scenario) -> impl Iterator<Item = Bar> {
    BARS.into_iter().filter(move |bar| bar.scenario == scenario)
}

impl Bar {
    /// Checks this bar against the results of its scenario.
    pub fn check(&self, section: Option<&Section>) -> Verdict {
        let figure = section.and_then(|section| self.condition.figure(section));
        Verdict {
            bar: format!("{}: {}", self.scenario, self.condition.describe()),
            measured: figure.map_or_else(
                || "not measured".to_owned(),
                |figure| self.condition.spread_in_words(figure),
            ),
            figure,
            met: figure.map(|figure| self.condition.is_met(figure.median)),
        }
    }
}

impl Condition {
    fn describe(self) -> String {
        match self {
            Times(operation, other, least) => {
                format!("{} at least {least} × {}", verb(operation), other.name())
            }
            Guarded(operation, least) => {
                format!("{} at least {least} × the same with all off", verb(operation))
            }
            Attacked(operation, least) => {
                format!("{} under attack at least {least} × that without", verb(operation))
            }
            KeysPerSecond(operation, least) => {
                format!("{} at least {} keys/s", verb(operation), grouped(least))
            }
            Slowdown(operation, most) => {
                format!("p99 of {} at 5M keys at most {most} × that at 1M", verb(operation))
            }
            MemoryBelow(most) => format!("resident memory at 5M keys below {}", bytes(most)),
            AtMost(name, unit, most) => format!("{name}, at most {}", unit.in_words(most)),
            AtLeast(name, unit, least) => format!("{name}, at least {}", unit.in_words(least)),
        }
    }

    fn figure(self, section: &Section) -> Option<Spread> {
        match self {
            Times(operation, other, _) => ratio(section, operation, other),
            Guarded(operation, _) => share(section, operation),
            Attacked(operation, _) => endurance(section, operation),
            KeysPerSecond(operation, _) => ours(section, operation)?.throughput(),
            Slowdown(operation, _) => slowdown(section, operation),
            MemoryBelow(_) => memory(section),
            AtMost(name, ..) | AtLeast(name, ..) => of_full_size(section)?.reading(name),
        }
    }

    fn is_met(self, figure: f64) -> bool {
        match self {
            Times(_, _, least)
            | Guarded(_, least)
            | Attacked(_, least)
            | KeysPerSecond(_, least)
            | AtLeast(_, _, least) => figure >= least,
            Slowdown(_, most) | AtMost(_, _, most) => figure <= most,
            MemoryBelow(most) => figure < most,
        }
    }

    fn spread_in_words(self, spread: Spread) -> String {
        let Spread { median, min, max } = spread;
        let one = |figure| self.in_words(figure);
        format!("{} ({} – {})", one(median), one(min), one(max))
    }

    fn in_words(self, figure: f64) -> String {
        match self {
            Times(..) | Guarded(..) | Attacked(..) | Slowdown(..) => format!("{figure:.2} ×"),
            KeysPerSecond(..) => format!("{}/s", grouped(figure)),
            MemoryBelow(_) => bytes(figure),
            AtMost(_, unit, _) | AtLeast(_, unit, _) => unit.in_words(figure),
        }
    }
}

/// Name of an operation in the report.
pub fn verb(operation: Operation) -> &'static str {
    match operation {
        Operation::Get => "GET",
        Operation::Put => "durable PUT",
        Operation::Batch => "durable puts in batches",
    }
}

fn ours(section: &Section, operation: Operation) -> Option<&crate::results::Measurement> {
    let point = *section.points(operation).last()?;
    section.find(Protocol::Kvs, operation, point)
}

/// Bars only apply to results with the full number of keys.
fn of_full_size(section: &Section) -> Option<&Section> {
    section.keys.is_none_or(|keys| keys == crate::scenario::cluster::KEYS).then_some(section)
}

/// Throughput of KVS divided by that of another server, per round.
pub fn ratio(section: &Section, operation: Operation, other: Protocol) -> Option<Spread> {
    let ours = ours(section, operation)?;
    let theirs = section.find(other, operation, ours.point)?;
    Spread::of_ratios(&ours.throughputs(), &theirs.throughputs())
}

/// Throughput with all protections on, divided by that with all off, per round.
pub fn share(section: &Section, operation: Operation) -> Option<Spread> {
    let open = ours(section, operation)?;
    let guarded = section.find(Protocol::KvsGuarded, operation, open.point)?;
    Spread::of_ratios(&guarded.throughputs(), &open.throughputs())
}

/// Throughput under the strongest attack, divided by that without, per round.
pub fn endurance(section: &Section, operation: Operation) -> Option<Spread> {
    let points = section.points(operation);
    let at = |point| section.find(Protocol::KvsGuarded, operation, point);
    let (calm, attacked) = (at(*points.first()?)?, at(*points.last()?)?);
    Spread::of_ratios(&attacked.throughputs(), &calm.throughputs())
}

/// Rounds with different numbers of keys are not pairs, so this divides the medians.
fn slowdown(section: &Section, operation: Operation) -> Option<Spread> {
    let points = section.points(operation);
    let at = |point| section.find(Protocol::Kvs, operation, point)?.p99();
    let (small, large) = (at(*points.first()?)?, at(*points.last()?)?);
    let complete = points.len() > 1 && small.min > 0.0;
    complete.then(|| Spread {
        median: large.median / small.median,
        min: large.min / small.max,
        max: large.max / small.min,
    })
}

/// With the most keys, the highest value counts.
fn memory(section: &Section) -> Option<Spread> {
    let most_keys = section.memory.iter().map(|memory| memory.keys).max()?;
    let there = section.memory.iter().filter(|memory| memory.keys == most_keys);
    let spread = Spread::of(there.map(|memory| float(memory.bytes)))?;
    Some(Spread { median: spread.max, ..spread })
}

#[cfg(test)]
mod tests;
