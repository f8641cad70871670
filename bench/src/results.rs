//! Results, saved so that the report can be regenerated without measuring again.

use std::{collections::BTreeMap, fs, io, path::Path};

use serde::{Deserialize, Serialize};

use crate::{
    load::Figures, machine::Machine, scenario::Scenario, server::Skipped, stats::Spread,
    target::Protocol,
};

mod origin;
mod reading;

pub use origin::Origin;
pub(crate) use origin::{bench, repository};
pub use reading::{Reading, Unit};

/// The latest results of all scenarios. A partial run replaces only its own.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Results {
    pub sections: BTreeMap<Scenario, Section>,
}

/// The results of one scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Section {
    /// Command, date and commit.
    pub origin: Origin,
    pub machine: Machine,
    /// The filesystem that held the data.
    pub filesystem: String,
    /// Number of rounds; results are their medians.
    pub rounds: usize,
    /// Seconds per server and round.
    pub seconds: f64,
    /// Threads of the load generator.
    pub threads: usize,
    /// Description of the workload.
    pub asked: String,
    /// Versions and settings of the servers.
    pub servers: Vec<About>,
    /// Servers that could not be measured.
    #[serde(rename = "left_out")]
    pub skipped: Vec<Skipped>,
    pub measurements: Vec<Measurement>,
    /// Syncs per second of the disk alone, measured in the same rounds.
    pub syncs: Vec<f64>,
    /// Memory of KVS, where it was measured.
    pub memory: Vec<Memory>,
    /// Other figures, such as those of clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<Reading>,
    /// Number of keys in a full store, unless it is the one that bars apply to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Load average of the machine before the scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_average: Option<f64>,
    /// Percentage of processor time that the host of a virtual machine took during the scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steal: Option<u64>,
}

/// Version and settings of a measured server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub name: String,
    /// Version that it reports.
    pub version: String,
    /// Settings that it was started with.
    pub settings: String,
}

/// Type of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// Reads one key.
    Get,
    /// Writes one key.
    Put,
    /// Writes several keys.
    Batch,
}

/// Results of one server for one value of the parameter, in all rounds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Measurement {
    /// Server and protocol.
    pub protocol: Protocol,
    pub operation: Operation,
    /// Value of the parameter that the scenario varies: connections, keys or invalid tokens per
    /// second. In other scenarios, the number of connections.
    pub point: u64,
    /// Results of each round.
    pub rounds: Vec<Figures>,
}

/// Resident memory of KVS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// Number of keys.
    pub keys: u64,
    /// Resident bytes.
    pub bytes: u64,
}

impl Results {
    /// Reads a file; without one, there are no results.
    pub fn read(file: &Path) -> io::Result<Self> {
        match fs::read(file) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// Writes a file, and creates its folder if necessary.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        write_json(file, self)
    }
}

/// Writes indented JSON, which is easy to compare.
pub fn write_json(file: &Path, value: &impl Serialize) -> io::Result<()> {
    fs::create_dir_all(file.parent().unwrap_or(Path::new(".")))?;
    fs::write(file, serde_json::to_string_pretty(value)? + "\n")
}

impl Section {
    /// The measurement of a server at a point.
    pub fn find(
        &self,
        protocol: Protocol,
        operation: Operation,
        point: u64,
    ) -> Option<&Measurement> {
        self.measurements.iter().find(|measurement| {
            (measurement.protocol, measurement.operation, measurement.point)
                == (protocol, operation, point)
        })
    }

    /// The reading with this name, over all rounds.
    pub fn reading(&self, name: &str) -> Option<Spread> {
        self.readings.iter().find(|reading| reading.name == name)?.spread()
    }

    /// Values of the parameter for an operation, sorted.
    pub fn points(&self, operation: Operation) -> Vec<u64> {
        let of_operation = self.measurements.iter().filter(|one| one.operation == operation);
        let mut points: Vec<u64> = of_operation.map(|measurement| measurement.point).collect();
        points.sort_unstable();
        points.dedup();
        points
    }
}

impl Measurement {
    /// Keys per second in each round.
    pub fn throughputs(&self) -> Vec<f64> {
        self.rounds.iter().map(|figures| figures.keys_per_second).collect()
    }

    /// Keys per second.
    pub fn throughput(&self) -> Option<Spread> {
        Spread::of(self.throughputs())
    }

    /// Median latency in microseconds.
    pub fn p50(&self) -> Option<Spread> {
        Spread::of(self.latencies().map(|latency| latency.p50))
    }

    /// 99th percentile of latencies in microseconds.
    pub fn p99(&self) -> Option<Spread> {
        Spread::of(self.latencies().map(|latency| latency.p99))
    }

    /// Requests that failed or were never sent, in all rounds.
    pub fn failures(&self) -> u64 {
        self.rounds.iter().map(|figures| figures.errors + figures.given_up).sum()
    }

    fn latencies(&self) -> impl Iterator<Item = crate::latency::Latency> {
        let of_reads = self.operation == Operation::Get;
        self.rounds.iter().filter_map(move |one| if of_reads { one.reads } else { one.writes })
    }
}

#[cfg(test)]
pub(crate) mod fixture;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_survive_a_file() {
        let folder = tempfile::tempdir().expect("a folder can be created");
        let file = folder.path().join("below/latest.json");
        let mut results = Results::read(&file).expect("no file is no results");
        results.sections.insert(Scenario::Get, fixture::section());
        results.write(&file).expect("it is written");
        let read = Results::read(&file).expect("it is read");
        assert_eq!(read.sections[&Scenario::Get].measurements.len(), 3);
    }

    #[test]
    fn a_damaged_file_is_an_error_and_not_no_results() {
        let file = tempfile::NamedTempFile::new().expect("a file can be created");
        fs::write(file.path(), "{").expect("it is written");
        assert!(Results::read(file.path()).is_err());
    }

    #[test]
    fn points_are_in_order_and_once() {
        let mut section = fixture::section();
        section.measurements.push(fixture::measurement(Protocol::Nats, 1, &[1.0]));
        assert_eq!(section.points(Operation::Get), [1, 64]);
    }
}
