//! Combines the settings of files, environment and options. Later sources take precedence.

use std::{collections::BTreeMap, path::Path};

use crate::{
    check,
    choice::LogFormat,
    error::{ConfigError, Problem, Reason},
    quantity::QuantityError,
    reload, renamed,
    settings::Settings,
    source::{self, Assignment, Origin},
};

/// The effective settings and their sources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effective {
    /// The effective values.
    pub settings: Settings,
    /// The sources of all values that are not defaults.
    origins: BTreeMap<&'static str, Origin>,
    /// Messages about values that are valid, but probably mistakes.
    pub warnings: Vec<String>,
}

impl Effective {
    /// The source of a setting, such as `limits.value_size`.
    pub fn origin(&self, path: &str) -> &Origin {
        self.origins.get(path).unwrap_or(&Origin::Default)
    }

    /// The names and sources of all settings that are not defaults.
    pub(crate) fn origins(&self) -> impl Iterator<Item = (&&'static str, &Origin)> {
        self.origins.iter()
    }

    pub(crate) fn problem(&self, path: &str, reason: Reason) -> Problem {
        Problem { origin: self.origin(path).clone(), name: path.to_owned(), reason }
    }

    /// Sets a value. Returns a problem if it is invalid.
    fn apply(&mut self, assignment: Assignment) -> Option<Problem> {
        let Assignment { field, raw, origin } = assignment;
        if let Err(reason) = (field.set)(&mut self.settings, &raw) {
            let reason = with_old_unit(field.path, reason);
            return Some(Problem { origin, name: field.path.to_owned(), reason });
        }
        self.origins.insert(field.path, origin);
        None
    }
}

/// A number without a unit is probably from a file of the first KVS, so its unit there is suggested.
fn with_old_unit(path: &str, reason: Reason) -> Reason {
    match (renamed::unit_of_bare_number(path), reason) {
        (Some(unit), Reason::Quantity(QuantityError::NoUnit { text, units, .. })) => {
            let write = format!("{text}{unit}");
            Reason::Quantity(QuantityError::NoUnit { text, units, write })
        }
        (_, reason) => reason,
    }
}

/// The texts of the configuration files, each with its path for errors.
#[derive(Clone, Copy, Debug, Default)]
pub struct Files<'a> {
    /// The configuration file.
    pub main: Option<(&'a Path, &'a str)>,
    /// The live file, which takes precedence. Only settings for which [`may_be_live`](crate::may_be_live) can be in it.
    pub live: Option<(&'a Path, &'a str)>,
}

impl Files<'_> {
    fn assignments(self, problems: &mut Vec<Problem>) -> Vec<Assignment> {
        let mut read = |file: Option<(&Path, &str)>| {
            file.map(|(name, text)| source::from_file(name, text, problems))
        };
        let (main, live) =
            (read(self.main).unwrap_or_default(), read(self.live).unwrap_or_default());
        let (live, misplaced): (Vec<_>, Vec<_>) =
            live.into_iter().partition(|one| reload::may_be_live(one.field.path));
        problems.extend(misplaced.into_iter().map(|Assignment { field, origin, .. }| Problem {
            origin,
            name: field.path.to_owned(),
            reason: Reason::NotLive(reload::live_names()),
        }));
        main.into_iter().chain(live).collect()
    }
}

/// Loads the effective settings from files, environment variables and options.
///
/// Variables of settings begin with `KVS__`, followed by the name in upper case, with `__` after the group. Options have the
/// names of settings, such as `limits.value_size`. Lists in variables and options are separated by commas, and an empty text
/// means no value.
///
/// # Errors
///
/// All problems of all sources, also those of values that a later source overrides.
pub fn load(
    files: Files<'_>,
    environment: impl Iterator<Item = (String, String)>,
    flags: impl Iterator<Item = (String, String)>,
) -> Result<Effective, ConfigError> {
    let mut problems = Vec::new();
    let mut effective = Effective::default();
    let in_files = files.assignments(&mut problems);
    let in_environment = source::from_environment(environment, &mut problems);
    let in_flags = source::from_flags(flags, &mut problems);
    let layers = in_files.into_iter().chain(in_environment).chain(in_flags);
    problems.extend(layers.filter_map(|assignment| effective.apply(assignment)));
    // Rules between settings need all values, and invalid ones were not set.
    if problems.is_empty() {
        problems.extend(check::refusals(&effective));
    }
    effective.warnings = check::outdated_defaults(&effective.settings);
    ConfigError::unless_empty(problems).map(|()| effective)
}

/// Finds `log_format` as [`load`] does, but ignores all problems, since those have to be reported in this format.
pub fn log_format(
    file: &str,
    environment: impl Iterator<Item = (String, String)>,
    flags: impl Iterator<Item = (String, String)>,
) -> LogFormat {
    let (mut effective, ignored) = (Effective::default(), &mut Vec::new());
    // The line of the setting is readable even if the file as a whole is not.
    let line = file.lines().find(|line| line.starts_with("log_format:")).unwrap_or_default();
    let layers = [
        source::from_file(Path::new(""), line, ignored),
        source::from_file(Path::new(""), file, ignored),
        source::from_environment(environment, ignored),
        source::from_flags(flags, ignored),
    ];
    ignored.extend(layers.into_iter().flatten().filter_map(|one| effective.apply(one)));
    effective.settings.log_format
}
