//! The sources of values: a file, the environment and flags. Each yields a list of assignments.

mod file;
mod pairs;

use std::fmt;

use crate::{
    error::{Problem, Reason},
    field::{self, Field},
    renamed,
    settings::FIELDS,
    value::Raw,
};

pub use self::pairs::is_setting_variable;
pub(crate) use self::{
    file::assignments as from_file,
    pairs::{from_environment, from_flags},
};

/// The source of an effective value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The value is the default.
    Default,
    /// A line of the configuration file.
    File {
        /// The path of the file.
        name: String,
        /// Counted from 1.
        line: u64,
    },
    /// An environment variable.
    Environment(String),
    /// An option of the command line, with its dashes.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => out.write_str("default"),
            Self::File { name, line } => write!(out, "{name}:{line}"),
            Self::Environment(name) | Self::Flag(name) => out.write_str(name),
        }
    }
}

impl Origin {
    /// Whether the setting is spelt correctly for this source. Variables must be in upper case.
    fn spells(&self, path: &str) -> bool {
        !matches!(self, Self::Environment(name) if *name != variable(path) && name != pairs::PLAIN_HTTP)
    }

    /// The name of a setting in a source of this kind.
    fn name(&self, path: &str) -> String {
        match self {
            Self::Environment(_) => variable(path),
            Self::Flag(_) => flag(path),
            Self::Default | Self::File { .. } => match path.split_once('.') {
                Some((group, name)) => format!("{name} under {group}"),
                None => path.to_owned(),
            },
        }
    }

    /// The text that sets a setting in a source of this kind.
    fn assign(&self, path: &str, value: &str) -> String {
        match (self, path.split_once('.')) {
            (Self::Environment(_), _) => format!("{}={value}", variable(path)),
            (Self::Flag(_), _) => format!("{} {value}", flag(path)),
            (_, Some((group, name))) => format!("{name}: {value} under {group}"),
            (_, None) => format!("{path}: {value}"),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) field: &'static Field,
    pub(crate) raw: Raw,
    pub(crate) origin: Origin,
}

/// Two underscores, since Kubernetes sets `KVS_PORT` for a Service with the name kvs.
const PREFIX: &str = "KVS__";

fn variable(path: &str) -> String {
    format!("{PREFIX}{}", path.replace('.', "__").to_uppercase())
}

fn flag(path: &str) -> String {
    format!("--{}", path.replace('_', "-"))
}

fn resolve(path: &str, origin: &Origin) -> Result<&'static Field, Reason> {
    let found = field::find(path).filter(|field| origin.spells(field.path));
    found.ok_or_else(|| refuse(path, origin))
}

fn refuse(path: &str, origin: &Origin) -> Reason {
    if field::is_group(path) {
        return group(path, origin);
    }
    let renamed = renamed::refusal(path, |path, value| origin.assign(path, value));
    let nearest = || nearest(path).map(|path| origin.name(path));
    renamed.unwrap_or_else(|| Reason::Unknown { nearest: nearest() })
}

/// The error for a value of a whole group.
fn group(name: &str, origin: &Origin) -> Reason {
    let names: Vec<_> = field::of_group(name).map(|field| origin.name(field.path)).collect();
    Reason::Group(names.join(", "))
}

fn problem(origin: Origin, name: &str, reason: Reason) -> Problem {
    Problem { origin, name: name.to_owned(), reason }
}

/// The setting that a misspelt name probably means. The group may be missing: `value_size` finds `limits.value_size`.
fn nearest(written: &str) -> Option<&'static str> {
    let ranked = FIELDS.iter().map(|field| (distance(written, field.path), field.path));
    let (distance, path) = ranked.min_by_key(|(distance, _)| *distance)?;
    (distance <= tolerance(written)).then_some(path)
}

/// The maximum edit distance: a third of the characters, and at least two.
fn tolerance(written: &str) -> usize {
    (written.chars().count() / 3).max(2)
}

fn distance(written: &str, path: &str) -> usize {
    let last = path.rsplit('.').next().unwrap_or(path);
    let whole = strsim::damerau_levenshtein(written, path);
    whole.min(strsim::damerau_levenshtein(written, last))
}
