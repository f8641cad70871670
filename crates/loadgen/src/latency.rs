//! Latencies of requests.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::number::float;

/// The highest latency that is recorded, in microseconds.
const LONGEST: u64 = 60_000_000;

/// Significant digits of a latency.
const DIGITS: u8 = 3;

/// A histogram of latencies.
#[derive(Debug, Clone)]
pub struct Recording(Histogram<u32>);

impl Recording {
    /// Makes an empty histogram.
    pub fn new() -> Self {
        let histogram = Histogram::new_with_bounds(1, LONGEST, DIGITS);
        Self(histogram.expect("the bounds are in order and the digits at most 5"))
    }

    /// Adds a latency; one above a minute counts as a minute.
    pub fn add(&mut self, latency: Duration) {
        self.0.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
    }

    /// Adds all latencies of another histogram.
    pub fn merge(&mut self, other: &Self) {
        self.0.add(&other.0).expect("all recordings have the same bounds");
    }

    /// Returns the number of latencies.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the quantiles, or `None` without any latency.
    pub fn figures(&self) -> Option<Latency> {
        if self.0.is_empty() {
            return None;
        }
        let at = |quantile| float(self.0.value_at_quantile(quantile));
        Some(Latency {
            count: self.0.len(),
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: float(self.0.max()),
        })
    }
}

impl Default for Recording {
    fn default() -> Self {
        Self::new()
    }
}

/// Quantiles of latencies, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// The number of requests.
    pub count: u64,
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The highest latency.
    pub max: f64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recording(micros: impl IntoIterator<Item = u64>) -> Recording {
        let mut recording = Recording::new();
        micros.into_iter().for_each(|micro| recording.add(Duration::from_micros(micro)));
        recording
    }

    fn near(measured: f64, expected: f64) -> bool {
        (measured - expected).abs() <= expected / 1_000.0 + 1.0
    }

    #[test]
    fn quantiles_are_those_of_what_was_recorded() {
        let latency = recording(1..=10_000).figures().expect("it is not empty");
        assert_eq!(latency.count, 10_000);
        let pairs = [(latency.p50, 5_000.0), (latency.p99, 9_900.0), (latency.max, 10_000.0)];
        assert!(pairs.into_iter().all(|(measured, expected)| near(measured, expected)));
    }

    #[test]
    fn merging_is_recording_together() {
        let mut merged = recording(1..=100);
        merged.merge(&recording(101..=200));
        assert_eq!(merged.figures(), recording(1..=200).figures());
    }

    #[test]
    fn what_exceeds_a_minute_counts_as_a_minute() {
        let latency = recording([LONGEST * 10]).figures().expect("it is not empty");
        assert!(near(latency.max, float(LONGEST)));
    }

    #[test]
    fn an_empty_recording_has_no_figures() {
        assert_eq!(Recording::new().figures(), None);
    }
}
