//! Statistics over several rounds.

use std::time::Duration;

/// Scales an amount that was counted during `interval` to a day.
pub fn per_day(amount: f64, interval: Duration) -> f64 {
    amount * Duration::from_hours(24).div_duration_f64(interval)
}

/// Median and range of several rounds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Spread {
    /// The median; of an even number of values, the mean of the two in the middle.
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Spread {
    /// Spread of `values`; nothing if there are none.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut sorted: Vec<f64> = values.into_iter().collect();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        let half = sorted.len() / 2;
        let below = if sorted.len().is_multiple_of(2) { half - 1 } else { half };
        Some(Self { median: f64::midpoint(sorted[below], sorted[half]), min, max })
    }

    /// Spread of `ours ÷ theirs`, calculated per round.
    ///
    /// Rounds are interleaved, so a temporary slowdown of the machine affects both values of a pair. The
    /// ratios of pairs are therefore more accurate than the ratio of two medians.
    pub fn of_ratios(ours: &[f64], theirs: &[f64]) -> Option<Self> {
        Self::of(ratios(ours, theirs))
    }
}

/// `ours ÷ theirs` for each round in which that is defined.
pub fn ratios(ours: &[f64], theirs: &[f64]) -> impl Iterator<Item = f64> {
    ours.iter().zip(theirs).filter(|(_, their)| **their > 0.0).map(|(our, their)| our / their)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_odd_number_is_its_middle() {
        let spread = Spread::of([9.0, 1.0, 5.0]);
        assert_eq!(spread, Some(Spread { median: 5.0, min: 1.0, max: 9.0 }));
    }

    #[test]
    fn the_median_of_an_even_number_is_the_mean_of_its_middle() {
        assert_eq!(Spread::of([4.0, 1.0, 2.0, 9.0]).map(|spread| spread.median), Some(3.0));
    }

    #[test]
    fn a_day_has_144_times_ten_minutes() {
        assert!((per_day(2.0, Duration::from_mins(10)) - 288.0).abs() < 1e-9);
    }

    #[test]
    fn nothing_has_no_spread() {
        assert_eq!(Spread::of([]), None);
        assert_eq!(Spread::of_ratios(&[1.0], &[0.0]), None);
    }

    #[test]
    fn ratios_are_taken_round_by_round() {
        let spread = Spread::of_ratios(&[10.0, 40.0, 30.0], &[10.0, 20.0, 10.0]);
        assert_eq!(spread, Some(Spread { median: 2.0, min: 1.0, max: 3.0 }));
    }
}
