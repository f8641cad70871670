//! Error of a scenario.

use std::fmt;

use kvs_load::in_full;

/// Why a scenario failed.
#[derive(Clone, Debug)]
pub(crate) struct Failure(String);

impl Failure {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<E: std::error::Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(in_full(&error))
    }
}

/// Fails unless `holds`.
pub(crate) fn expect(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::new(otherwise())) }
}

/// Names every step that has failed, so that one run shows them all.
pub(crate) fn check_steps<const N: usize>(
    steps: [(&str, Result<(), Failure>); N],
) -> Result<(), Failure> {
    let failed = |(step, result): (&str, Result<(), Failure>)| {
        result.err().map(|failure| format!("{step}: {failure}"))
    };
    let failures: Vec<String> = steps.into_iter().filter_map(failed).collect();
    expect(failures.is_empty(), || failures.join("\n"))
}
