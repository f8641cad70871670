//! `kvs config`, and the options that override settings.

pub mod edit;

use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use kvs_config::{Effective, effective_listing};
use kvs_system::config::{DEFAULT_FILE, Environment, LoadError, Sources, existing};
use serde_json::Value;

use crate::{CommandResult, output};

/// Show the effective settings and their sources.
///
/// Settings come from the file, from variables such as `KVS__PORT` or `KVS__LIMITS__VALUE_SIZE`, and from options (see
/// --help); the later ones take precedence. Without a file, shows the defaults.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  kvs config                     with config.yaml in this folder, if it exists
  kvs config check node1.yaml    exit code 64 and the reasons if it is invalid
  kvs config default > new.yaml"
)]
pub struct Config {
    #[command(subcommand)]
    action: Option<Action>,

    /// Configuration file, with or without .yaml [default: config.yaml]
    #[arg(value_name = "CONFIG")]
    file: Option<PathBuf>,

    /// Print JSON: a list of names, values and sources
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    settings: SettingFlags,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print the JSON schema of the configuration file, for editors
    Schema,
    /// Print a configuration file with all settings, their descriptions and defaults
    Default,
    /// Check a configuration file without starting a node
    Check {
        /// Configuration file, with or without .yaml
        file: PathBuf,
    },
}

impl Config {
    pub fn run(self, environment: Environment) -> CommandResult {
        match &self.action {
            Some(Action::Schema) => output::json(&kvs_config::schema()),
            Some(Action::Default) => output::bytes(kvs_config::default_file().as_bytes()),
            Some(Action::Check { file }) => check(file, environment),
            None => self.show(environment),
        }
    }

    fn show(self, environment: Environment) -> CommandResult {
        let effective = sources(self.file.as_deref(), environment, self.settings.0)?.load()?;
        print_warnings(&effective);
        let listing = effective_listing(&effective);
        if self.json { output::json(&listing.to_json()) } else { output::line(listing) }
    }
}

fn check(file: &Path, environment: Environment) -> CommandResult {
    let file = named_file(file)?;
    let sources = Sources { file: Some(file.clone()), environment, ..Sources::default() };
    print_warnings(&sources.load()?);
    output::line(format_args!("{} is valid", file.display()))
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
                .help_heading("Settings, which override the file")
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
