//! Runs scenarios, if their requirements are met.

mod accounts;
mod all;
mod backups;
mod broken;
mod config_map;
mod copied;
mod create;
mod deployments;
mod disaster;
mod drain;
mod edges;
mod examples;
mod expansion;
mod fence;
mod full;
mod gitops;
mod helm;
mod identity;
mod idle;
mod injected;
mod invalid_manifests;
mod ipv6;
mod lost;
mod memory;
mod oidc;
mod one_secret;
mod operators;
mod orphaned;
mod pages;
mod pause;
mod plan;
mod policies;
mod production;
mod quota;
mod rbac;
mod resize;
mod restore;
mod reviews;
mod rolling;
mod rotation;
mod scale;
mod scripts;
mod sessions;
mod sites;
mod upgrade;
mod users;
mod versions;

use std::future::Future;
use std::io::{self, Write as _};
use std::pin::Pin;
use std::time::Duration;

use tokio::time::Instant;

use crate::failure::{Failure, expect};
use crate::report::{ScenarioResult, Status};
use crate::requirement::Requirement;
use crate::testbed::Testbed;
use crate::{kubernetes, say};

/// What a successful scenario measured.
pub(crate) type Outcome = Result<String, Failure>;

type Running<'a> = Pin<Box<dyn Future<Output = Outcome> + 'a>>;

pub(crate) struct Scenario {
    /// Also part of its namespace's name.
    name: &'static str,
    /// What must be seen for success.
    criteria: &'static str,
    /// Whether it is one of the short scenarios that `--gate` runs.
    gate: bool,
    requires: &'static [Requirement],
    /// Takes the name of the namespace.
    run: for<'a> fn(&'a Testbed, &'a str) -> Running<'a>,
}

/// Which scenarios run, and which of them must be able to.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Selection {
    /// Names of scenarios (default: all); a named scenario fails if it cannot run
    names: Vec<String>,
    /// Runs only the short scenarios, with less load and time
    #[arg(long)]
    pub(crate) gate: bool,
    /// Requirements that may be missing with CI=true, where any other missing requirement is a failure
    #[arg(long, value_delimiter = ',', value_name = "REQUIREMENTS")]
    allow_missing: Vec<Requirement>,
    #[arg(skip = std::env::var_os("CI").is_some_and(|value| value == "true"))]
    is_ci: bool,
}

impl Selection {
    /// The selected scenarios, in the order in which they run.
    pub(crate) fn scenarios(&self) -> Result<Vec<&'static Scenario>, Failure> {
        let offered = all::ALL.iter().filter(|scenario| scenario.gate || !self.gate);
        let known: Vec<&str> = offered.clone().map(|scenario| scenario.name).collect();
        for name in &self.names {
            expect(known.contains(&name.as_str()), || {
                let place = if self.gate { " in the gate" } else { "" };
                format!("there is no scenario {name}{place}; choose from {}", known.join(", "))
            })?;
        }
        let is_wanted = |scenario: &&Scenario| {
            self.names.is_empty() || self.names.iter().any(|name| name == scenario.name)
        };
        Ok(offered.filter(is_wanted).collect())
    }

    /// The status of a scenario that lacks a requirement.
    fn status_without(&self, requirement: Requirement, reason: &'static str) -> Status {
        let is_named = !self.names.is_empty();
        if is_named || (self.is_ci && !self.allow_missing.contains(&requirement)) {
            Status::Failed(Failure::new(format!("it cannot run: {reason}")))
        } else {
            Status::NotRun(reason)
        }
    }
}

/// Prints all scenarios.
pub(crate) fn list() -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    for Scenario { name, criteria, gate, .. } in all::ALL {
        let gate = if *gate { "gate" } else { "" };
        writeln!(out, "{name:24} {gate:5} {criteria}")?;
    }
    Ok(())
}

/// Runs a scenario if its requirements are met.
pub(crate) async fn run(
    testbed: &Testbed,
    scenario: &Scenario,
    selection: &Selection,
) -> ScenarioResult {
    let name = scenario.name;
    for &requirement in scenario.requires {
        if let Some(reason) = requirement.missing(testbed).await {
            let status = selection.status_without(requirement, reason);
            return ScenarioResult { name, status, took: Duration::ZERO };
        }
    }
    say(&format!("== {name}"));
    let (began, namespace) = (Instant::now(), format!("e2e-{name}"));
    let outcome = run_in_namespace(testbed, scenario, &namespace).await;
    let took = began.elapsed();
    if outcome.is_err() {
        testbed.save_evidence(&namespace).await;
    }
    kubernetes::delete_namespace(&testbed.client, &namespace).await;
    ScenarioResult { name, status: outcome.map_or_else(Status::Failed, Status::Passed), took }
}

async fn run_in_namespace(testbed: &Testbed, scenario: &Scenario, namespace: &str) -> Outcome {
    kubernetes::create_namespace(&testbed.client, namespace).await?;
    (scenario.run)(testbed, namespace).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Selection {
        Selection { names: vec![name.to_owned()], ..Selection::default() }
    }

    #[test]
    fn missing_requirement_fails_in_ci_and_for_a_named_scenario() {
        let fails = |selection: Selection| {
            matches!(selection.status_without(Requirement::Helm, "no Helm"), Status::Failed(_))
        };
        let in_ci =
            |allow_missing| Selection { is_ci: true, allow_missing, ..Selection::default() };
        assert!(!fails(Selection::default()));
        assert!(fails(named("helm")));
        assert!(fails(in_ci(vec![])));
        assert!(fails(in_ci(vec![Requirement::Machines])));
        assert!(!fails(in_ci(vec![Requirement::Helm])));
    }

    #[test]
    fn name_that_selects_nothing_is_an_error() {
        assert_eq!(named("helm").scenarios().unwrap().len(), 1);
        assert!(named("no-such-scenario").scenarios().is_err());
        assert!(Selection { gate: true, ..named("helm") }.scenarios().is_err());
    }
}
