//! The results of a run, as text and as an exit status.

use std::time::Duration;

use crate::failure::{Failure, expect};

/// How a scenario ended, with the details.
pub(crate) enum Status {
    Passed(String),
    Failed(Failure),
    /// A requirement is missing, and this run allows that.
    NotRun(&'static str),
}

pub(crate) struct ScenarioResult {
    pub(crate) name: &'static str,
    pub(crate) status: Status,
    pub(crate) took: Duration,
}

impl ScenarioResult {
    pub(crate) fn line(&self) -> String {
        let (name, seconds) = (self.name, self.took.as_secs());
        match &self.status {
            Status::Passed(details) => format!("passed: {name}, in {seconds} s: {details}"),
            Status::Failed(failure) => format!("FAILED: {name}, after {seconds} s: {failure}"),
            Status::NotRun(reason) => format!("not run: {name}: {reason}"),
        }
    }
}

/// A line for each scenario that did not pass, and the number of those that did.
pub(crate) fn summary(results: &[ScenarioResult]) -> String {
    let others = results.iter().filter(|result| !matches!(result.status, Status::Passed(_)));
    let mut lines: Vec<String> = others.map(ScenarioResult::line).collect();
    let (all, passed) = (results.len(), results.len() - lines.len());
    lines.push(format!("{passed} of {all} scenarios passed"));
    lines.join("\n")
}

/// Fails if a scenario failed.
pub(crate) fn check(results: &[ScenarioResult]) -> Result<(), Failure> {
    let failed = results.iter().filter(|result| matches!(result.status, Status::Failed(_))).count();
    expect(failed == 0, || format!("{failed} of {} scenarios failed", results.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_names_scenarios_that_did_not_pass() {
        let result = |name, status| ScenarioResult { name, status, took: Duration::from_secs(7) };
        let results = [
            result("drain", Status::Passed("3 machines".into())),
            result("helm", Status::NotRun("helm is not installed")),
            result("pause", Status::Failed(Failure::new("a pod restarted"))),
        ];
        assert_eq!(
            summary(&results),
            "not run: helm: helm is not installed\n\
             FAILED: pause, after 7 s: a pod restarted\n\
             1 of 3 scenarios passed"
        );
        assert!(check(&results[..2]).is_ok());
        assert_eq!(check(&results).unwrap_err().to_string(), "1 of 3 scenarios failed");
    }
}
