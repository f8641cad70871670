//! `kvs config`, and the options that override settings.

pub mod edit;

use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use kvs_client::{NodeProblem, Severity};
use kvs_config::{Effective, POD_FILE, POD_LIVE_FILE, Settings, effective_listing};
use kvs_system::config::{DEFAULT_FILE, Environment, LoadError, PACKAGED_FILE, Sources, existing};
use serde_json::Value;

use crate::{CommandResult, Failure, output, problems};

/// Returns the problems that a node would have with the files that the settings name.
pub type FileCheck = fn(&Settings) -> Vec<NodeProblem>;

/// Show the effective settings and where each one comes from.
///
/// Options take precedence over environment variables, such as `KVS__PORT` or `KVS__LIMITS__VALUE_SIZE`, and variables
/// take precedence over the file. Without a file, the command shows the defaults.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  kvs config                     with config.yaml in this folder, if it exists
  kvs config check node1.yaml    exit code 64 and the reasons if it is invalid
  kvs config default             all settings with their meanings"
)]
pub struct Config {
    #[command(subcommand)]
    action: Option<Action>,

    /// Configuration file, with or without .yaml [default: config.yaml, or the file of the pod or the package]
    #[arg(value_name = "CONFIG")]
    file: Option<PathBuf>,

    /// Print a JSON array of names, values and sources
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    settings: SettingFlags,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print the JSON Schema of the configuration file, for editors
    Schema,
    /// Print a configuration file with all settings, their descriptions and defaults
    Default,
    /// Check a configuration file without starting a node
    ///
    /// Also reports certificates that cannot be loaded or will expire soon. The exit code is 1 if one of the node's own
    /// certificates has expired, or if a TLS file has unusable content.
    Check {
        /// Configuration file, with or without .yaml
        file: PathBuf,
    },
}

impl Config {
    pub fn run(self, environment: Environment, check_files: FileCheck) -> CommandResult {
        match &self.action {
            Some(Action::Schema) => output::json(&kvs_config::schema()),
            Some(Action::Default) => output::bytes(kvs_config::default_file().as_bytes()),
            Some(Action::Check { file }) => check(file, environment, check_files),
            None => self.show(environment),
        }
    }

    fn show(self, environment: Environment) -> CommandResult {
        let sources = sources(self.file.as_deref(), environment, self.settings.0)?;
        let effective = or_installed(sources, Path::new("/")).load()?;
        print_warnings(&effective);
        let listing = effective_listing(&effective);
        if self.json { output::json(&listing.to_json()) } else { output::line(listing) }
    }
}

/// Without another file, uses that of the node in this pod or of the package's service. The node of a pod also reads a live
/// file. `root` is the root of the file system.
fn or_installed(sources: Sources, root: &Path) -> Sources {
    let [pod, live, packaged] = [POD_FILE, POD_LIVE_FILE, PACKAGED_FILE]
        .map(|file| root.join(file.trim_start_matches('/')));
    let file = sources.file.or_else(|| existing(&pod)).or_else(|| existing(&packaged));
    let live_file = (file == Some(pod)).then_some(live);
    Sources { file, live_file, ..sources }
}

fn check(file: &Path, environment: Environment, check_files: FileCheck) -> CommandResult {
    let file = named_file(file)?;
    let sources = Sources { file: Some(file.clone()), environment, ..Sources::default() };
    let effective = sources.load()?;
    print_warnings(&effective);
    let found = check_files(&effective.settings);
    if found.is_empty() {
        return output::line(format_args!("{} is valid", file.display()));
    }
    problems::print(None, &found.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    let result = format!("{} is valid, but files that it names have problems", file.display());
    // Files that cannot be read are no failure, since the configuration may be for another machine or user.
    if found.iter().any(|problem| problem.severity() == Severity::Critical) {
        return Err(Failure::new(result));
    }
    output::line(result)
}

fn print_warnings(effective: &Effective) {
    for warning in &effective.warnings {
        output::notice(warning);
    }
}

/// The sources of settings for a command that does not create a configuration file.
pub fn sources(
    named: Option<&Path>,
    environment: Environment,
    flags: Vec<(String, String)>,
) -> Result<Sources, LoadError> {
    let file = match named {
        Some(named) => Some(named_file(named)?),
        None => existing(Path::new(DEFAULT_FILE)),
    };
    Ok(Sources { file, environment, flags, live_file: None })
}

fn named_file(named: &Path) -> Result<PathBuf, LoadError> {
    existing(named).ok_or_else(|| LoadError::Absent(named.to_owned()))
}

/// An option for each setting, generated from the schema: the names and values that were given.
#[derive(Clone, Debug, Default)]
pub struct SettingFlags(pub Vec<(String, String)>);

/// The paths and descriptions of all settings, such as `limits.value_size`.
fn settings() -> Vec<(String, String)> {
    let mut all = Vec::new();
    collect_settings(&kvs_config::schema(), "", &mut all);
    all
}

fn collect_settings(schema: &Value, parent: &str, all: &mut Vec<(String, String)>) {
    let properties = schema.get("properties").and_then(Value::as_object);
    for (name, property) in properties.into_iter().flatten() {
        let path = format!("{parent}{name}");
        if property.get("properties").is_some() {
            collect_settings(property, &format!("{path}."), all);
        } else {
            let text = property.get("description").and_then(Value::as_str).unwrap_or_default();
            all.push((path, text.to_owned()));
        }
    }
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        command.args(settings().into_iter().map(|(path, description)| {
            Arg::new(path.clone())
                .long(path.replace('_', "-"))
                .help(description)
                .value_name("VALUE")
                .action(ArgAction::Set)
                .help_heading("Basic settings (`kvs config default` describes all)")
                .hide(!kvs_config::BASIC_SETTINGS.contains(&path.as_str()))
                .hide_short_help(true)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = settings().into_iter().filter_map(|(path, _description)| {
            let value = matches.get_one::<String>(&path)?.clone();
            Some((path, value))
        });
        Ok(Self(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_file_the_settings_are_those_of_the_pod_or_of_the_package() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let path = root.path().join(file.trim_start_matches('/'));
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, text).unwrap();
            path
        };
        let shown = |file| {
            let sources = or_installed(Sources { file, ..Sources::default() }, root.path());
            let settings = sources.load().unwrap().settings;
            (settings.port, settings.join_only)
        };
        assert_eq!(shown(None), (8080, false));
        write(PACKAGED_FILE, "port: 1");
        assert_eq!(shown(None), (1, false));
        write(POD_FILE, "port: 2");
        write(POD_LIVE_FILE, "join_only: true");
        assert_eq!(shown(None), (2, true));
        assert_eq!(shown(Some(write("named.yaml", "port: 3"))), (3, false));
    }
}
