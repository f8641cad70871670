//! `kvs plan --offline`: checks the files, and prints the values of their stages.

use kvs_client::DeploymentLimits;
use kvs_config::Settings;
use kvs_formats::diagnostic::Diagnostic;
use kvs_system::text::escaped;
use serde::Serialize;

use super::changes::name;
use super::plan::Plan;
use super::refusals::{self, Allowed};
use super::reporter::Reporter;
use super::state::State;
use super::target::Target;
use super::{review, violations};
use crate::difference::{self, Reveal, Shown};
use crate::{CommandResult, output};

#[derive(Serialize)]
#[serde(tag = "event", rename = "value")]
struct Line<'a> {
    stage: Option<&'a str>,
    prefix: &'a str,
    key: &'a str,
    #[serde(flatten)]
    value: Shown,
}

pub(super) fn run(
    target: &Target,
    (allowed, skips_limits): (Allowed, bool),
    reveal: Reveal,
    reporter: &Reporter,
) -> CommandResult {
    let empty = State { accepts: Some(default_limits()), ..State::default() };
    let plans: Vec<_> =
        target.stages.iter().map(|stage| Plan::new(stage, target.retention, &empty)).collect();
    review::note_caveat(target, &plans, reporter);
    output::even_if_closed(
        plans.iter().try_for_each(|plan| print(plan, reveal, reporter.is_json)),
    )?;
    let reasons = plans.iter().flat_map(|plan| {
        let lacks_values = refusals::mass_delete(plan).filter(|_| !allowed.mass_delete);
        let invalid =
            refusals::of_names(plan).into_iter().chain(violations::of_plan(plan).into_values());
        lacks_values.into_iter().chain(invalid.map(Diagnostic::new))
    });
    review::refuse(reasons.collect::<Vec<_>>(), "These files cannot be applied.")?;
    // Only a node knows which keys change, and a prefix may have grown over many deployments.
    let checked = || plans.iter().filter(|_| !skips_limits);
    for excess in checked().filter_map(refusals::size) {
        reporter.notice(format!("if the node has none of these values yet, {excess}"));
    }
    let excesses = checked().flat_map(|plan| refusals::of_limits(plan, "the default of"));
    Ok(review::refuse(
        excesses.collect::<Vec<_>>(),
        "A node with the default settings would refuse these files. If your nodes have higher limits, add --skip-limits.",
    )?)
}

fn default_limits() -> DeploymentLimits {
    let limits = Settings::default().limits;
    DeploymentLimits {
        value_size: limits.value_size.as_len(),
        json_depth: limits.json_depth,
        batch_items: limits.batch_items,
        batch_size: limits.batch_size.as_len(),
        history: true,
        compression_level: None,
        holds: true,
    }
}

fn print(plan: &Plan<'_>, reveal: Reveal, is_json: bool) -> CommandResult {
    let (stage, prefix) = (plan.stage.name.as_deref(), plan.prefix());
    if !is_json {
        output::report(escaped(
            &stage.map_or_else(|| prefix.to_owned(), |stage| format!("{prefix} ({stage})")),
        ))?;
    }
    plan.stage.values.iter().try_for_each(|(key, entry)| {
        let is_private = reveal == Reveal::ExceptSecrets && plan.is_private(key);
        let value =
            difference::whole(key, &entry.value, if is_private { Reveal::Nothing } else { reveal });
        if is_json {
            return output::report_json(&Line { stage, prefix, key, value });
        }
        output::report(format_args!(
            "  {}  {}",
            name(prefix, key),
            value.to_string().trim_end().replace('\n', "\n  ")
        ))
    })
}
