//! Settings from environment variables and options.

use super::{Assignment, Origin, PREFIX, flag, problem, resolve};
use crate::{error::Problem, value::Raw};

/// A second name of `KVS__ALLOW_PLAIN_HTTP`. Release 0.5 ignores it, whereas an unknown setting keeps it from starting. One
/// template of pods, or one unit of systemd, can therefore serve both releases.
pub(super) const PLAIN_HTTP: &str = "KVS_ALLOW_PLAIN_HTTP";

/// Whether an environment variable with this name is meant as a setting.
pub fn is_setting_variable(name: &str) -> bool {
    name.starts_with(PREFIX) || name == PLAIN_HTTP
}

/// Ignores variables that are not meant as settings.
pub(crate) fn from_environment(
    variables: impl Iterator<Item = (String, String)>,
    problems: &mut Vec<Problem>,
) -> Vec<Assignment> {
    let ours = variables.filter(|(name, _)| is_setting_variable(name));
    let named = ours.map(|(name, text)| (path_of_variable(&name), Origin::Environment(name), text));
    collect(named, problems)
}

/// The names of options can have `-` or `_`, with or without leading dashes.
pub(crate) fn from_flags(
    flags: impl Iterator<Item = (String, String)>,
    problems: &mut Vec<Problem>,
) -> Vec<Assignment> {
    let named = flags.map(|(name, text)| {
        let path = name.trim_start_matches('-').replace('-', "_");
        let origin = Origin::Flag(flag(&path));
        (path, origin, text)
    });
    collect(named, problems)
}

/// `KVS__TLS__CERT_FILE` is `tls.cert_file`.
fn path_of_variable(name: &str) -> String {
    name.strip_prefix(PREFIX).unwrap_or("allow_plain_http").to_lowercase().replace("__", ".")
}

fn collect(
    named: impl Iterator<Item = (String, Origin, String)>,
    problems: &mut Vec<Problem>,
) -> Vec<Assignment> {
    let mut assignments = Vec::new();
    for (path, origin, text) in named {
        match resolve(&path, &origin) {
            Ok(field) => assignments.push(Assignment { field, raw: raw(text), origin }),
            Err(reason) => problems.push(problem(origin, &path, reason)),
        }
    }
    assignments
}

/// An empty text means no value. A carriage return at the end is from a file with Windows line ends.
fn raw(mut text: String) -> Raw {
    text.truncate(text.trim_end_matches('\r').len());
    if text.is_empty() { Raw::Nothing } else { Raw::Text(text) }
}
