//! Runs scenarios, if their requirements are met.

mod accounts;
mod all;
mod backups;
mod broken;
mod config_map;
mod copied;
mod disaster;
mod drain;
mod examples;
mod fence;
mod full;
mod gitops;
mod growth;
mod helm;
mod identity;
mod injected;
mod ipv6;
mod lost;
mod manual;
mod nothing;
mod operators;
mod pause;
mod policies;
mod production;
mod quota;
mod refusals;
mod resize;
mod restore;
mod reviews;
mod rights;
mod rolling;
mod rotation;
mod scale;
mod sessions;
mod silence;
mod taken;
mod upgrade;
mod users;
mod versions;

use std::future::Future;
use std::io::{self, Write as _};
use std::pin::Pin;
use std::time::Duration;

use tokio::time::Instant;

use crate::failure::Failure;
use crate::testbed::Testbed;
use crate::{kubernetes, machine, say};

/// Details of a successful scenario, with figures.
pub(crate) type Outcome = Result<String, Failure>;

type Running<'a> = Pin<Box<dyn Future<Output = Outcome> + 'a>>;

/// A scenario.
pub(crate) struct Scenario {
    /// Also part of its namespace's name.
    pub(crate) name: &'static str,
    /// What must be seen for success.
    pub(crate) criteria: &'static str,
    /// Whether `make test` runs it. CI on GitHub runs all scenarios.
    gate: bool,
    what: Requirement,
}

enum Requirement {
    /// Nothing beyond the cluster.
    Runs(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// The audit log.
    ReadsAudit(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Reads the audit log for a long time, which CI shortens.
    Listens(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Access to machines, to cut them off or to freeze or kill processes.
    CutsMachines(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Disks that move with their pods.
    MovesDisks(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Disks that can be enlarged.
    EnlargesDisks(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Claims that can request more. The scenario acts as the storage driver.
    AsksForLargerDisks(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Helm.
    NeedsHelm(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// `kubectl kvs`.
    NeedsPlugin(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// An S3 server.
    NeedsBucket(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// The program `kvs` on this machine.
    NeedsProgram(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// Mutating admission policies.
    NeedsPolicies(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
    /// API servers of other releases.
    NeedsVersions(for<'a> fn(&'a Testbed, &'a str) -> Running<'a>),
}

/// Result of a scenario.
pub(crate) struct Row {
    pub(crate) scenario: &'static Scenario,
    pub(crate) outcome: Outcome,
    /// Why it was skipped.
    pub(crate) not_run: Option<String>,
    /// Whether it ran for a shorter time than required, so that it does not count as passed.
    pub(crate) shortened: bool,
    pub(crate) took: Duration,
}

/// Names of all scenarios, in order.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    all::ALL.iter().map(|scenario| scenario.name)
}

/// Prints all scenarios.
pub(crate) fn list() -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    for Scenario { name, criteria, gate, .. } in all::ALL {
        let gate = if *gate { "gate" } else { "" };
        writeln!(out, "{name:18} {gate:5} {criteria}")?;
    }
    Ok(())
}

/// Scenarios with these names, or all; with `gate`, only those of CI.
pub(crate) fn choose(names: &[String], gate: bool) -> Result<Vec<&'static Scenario>, Failure> {
    for name in names {
        if !all::ALL.iter().any(|scenario| scenario.name == name) {
            let known: Vec<_> = all::ALL.iter().map(|scenario| scenario.name).collect();
            return Err(Failure::new(format!(
                "no scenario {name}; there are {}",
                known.join(", ")
            )));
        }
    }
    let wanted = |scenario: &&Scenario| {
        (names.is_empty() || names.iter().any(|name| name == scenario.name))
            && (scenario.gate || !gate)
    };
    Ok(all::ALL.iter().filter(wanted).collect())
}

/// Runs a scenario in its own namespace, which is deleted afterwards. If it fails, objects and logs are
/// saved.
pub(crate) async fn run(testbed: &Testbed, scenario: &'static Scenario) -> Row {
    let began = Instant::now();
    let shortened = testbed.is_gate() && matches!(scenario.what, Requirement::Listens(_));
    if let Some(reason) = obstacle(testbed, scenario).await {
        say(&format!("not run: {}: {reason}", scenario.name));
        let (not_run, took) = (Some(reason), Duration::ZERO);
        return Row { scenario, outcome: Ok(String::new()), not_run, shortened, took };
    }
    say(&format!("== {}", scenario.name));
    let namespace = format!("e2e-{}", scenario.name);
    let outcome = attempt(testbed, scenario, &namespace).await;
    let took = began.elapsed();
    match &outcome {
        Ok(seen) => {
            say(&format!("== {}: {:.0} s: {seen}", scenario.name, took.as_secs_f64()));
        }
        Err(failure) => {
            say(&format!(
                "== {}: FAILED after {:.0} s: {failure}",
                scenario.name,
                took.as_secs_f64()
            ));
            match testbed.gather(&namespace).await {
                Ok(folder) => say(&format!("   see {}", folder.display())),
                Err(failure) => say(&format!("   objects and logs could not be saved: {failure}")),
            }
        }
    }
    kubernetes::delete_namespace(&testbed.client, &namespace).await;
    Row { scenario, outcome, not_run: None, shortened, took }
}

async fn attempt(testbed: &Testbed, scenario: &Scenario, namespace: &str) -> Outcome {
    kubernetes::create_namespace(&testbed.client, namespace, true).await?;
    match scenario.what {
        Requirement::Runs(run)
        | Requirement::ReadsAudit(run)
        | Requirement::Listens(run)
        | Requirement::CutsMachines(run)
        | Requirement::MovesDisks(run)
        | Requirement::EnlargesDisks(run)
        | Requirement::AsksForLargerDisks(run)
        | Requirement::NeedsHelm(run)
        | Requirement::NeedsPlugin(run)
        | Requirement::NeedsBucket(run)
        | Requirement::NeedsProgram(run)
        | Requirement::NeedsPolicies(run)
        | Requirement::NeedsVersions(run) => run(testbed, namespace).await,
    }
}

async fn obstacle(testbed: &Testbed, scenario: &Scenario) -> Option<String> {
    match scenario.what {
        Requirement::ReadsAudit(_) | Requirement::Listens(_) if !testbed.has_audit() => {
            Some("the audit log cannot be read here".into())
        }
        Requirement::CutsMachines(_) if !testbed.has_machines() => {
            Some("machines cannot be reached here".into())
        }
        Requirement::MovesDisks(_) if !testbed.has_machines() => {
            Some("no disks here move with their pods".into())
        }
        Requirement::EnlargesDisks(_) if !testbed.has_machines() => {
            Some("no disks here have a fixed size and can be enlarged".into())
        }
        Requirement::AsksForLargerDisks(_) => growth::obstacle(testbed).await,
        Requirement::NeedsBucket(_) if testbed.s3().is_none() => {
            Some("no S3 server is available".into())
        }
        Requirement::NeedsProgram(_) if !machine::is_there("kvs") => {
            Some("kvs is not installed".into())
        }
        Requirement::NeedsVersions(_) => versions::obstacle(testbed),
        Requirement::NeedsPolicies(_) => injected::obstacle(testbed).await,
        Requirement::NeedsPlugin(_) if !machine::is_there("kubectl-kvs") => {
            Some("kubectl-kvs is not installed".into())
        }
        Requirement::NeedsHelm(_) if !machine::is_there("helm") => {
            Some("helm is not installed".into())
        }
        _ => None,
    }
}
