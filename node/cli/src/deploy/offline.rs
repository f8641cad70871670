//! `kvs plan --offline`: checks the files, and prints the values of their stages.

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
    allowed: Allowed,
    reveal: Reveal,
    reporter: &Reporter,
) -> CommandResult {
    let empty = State::default();
    let plans: Vec<_> =
        target.stages.iter().map(|stage| Plan::new(stage, target.retention, &empty)).collect();
    review::note_caveat(target, &plans, reporter);
    output::even_if_closed(
        plans.iter().try_for_each(|plan| print(plan, reveal, reporter.is_json)),
    )?;
    let reasons = plans.iter().flat_map(|plan| {
        let lacks_values = refusals::mass_delete(plan).filter(|_| !allowed.mass_delete);
        lacks_values.into_iter().chain(violations::of_plan(plan).into_values().map(Diagnostic::new))
    });
    Ok(review::refuse(reasons.collect::<Vec<_>>(), "These files cannot be applied.")?)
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
