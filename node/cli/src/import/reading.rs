//! The options and rules by which `kvs import` and `kvs apply` read files.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::{Decimal, Format, Keys, Options, Rename};

use super::caveat::Caveat;
use super::files::Step;
use super::layer::Layer;
use crate::fault::Fault;

/// Options that say how files become keys and values.
///
/// By default, each file of a folder is one key, named by its path *with* its extension, and has the bytes of the file:
/// `cart.yaml` is the key `cart.yaml` with the type `application/yaml`. With `parse`, it is the key `cart` with a JSON
/// value, which is what `bind` of the libraries reads.
#[derive(Clone, Debug, Default, Args)]
#[command(about = None, long_about = None)]
pub struct ReadOptions {
    /// Format of an unrecognised file, or of all files in the folder
    #[arg(long, value_name = "FORMAT", value_parser = format_parser())]
    pub from: Option<Format>,

    /// Parse a folder's files, so that cart.yaml becomes JSON in the key cart; implied by --from, --split, --key and
    /// --decimal
    #[arg(long)]
    pub parse: bool,

    /// Write each field of a JSON, YAML or TOML document to its own key; lists are not split
    #[arg(long)]
    pub split: bool,

    /// CSV column that contains the keys [default: key, id or name]
    #[arg(long, value_name = "COLUMN")]
    pub key: Option<String>,

    /// Decimal mark in a CSV file, as in 1,200.5 or 1.200,5
    #[arg(long, value_name = "MARK", value_parser = decimal_parser())]
    pub decimal: Option<Decimal>,

    /// Rename a segment in all keys (_internal=internal) or the leading segments (/old/app=app); an empty NEW removes
    /// them
    #[arg(long, value_name = "OLD=NEW")]
    pub rename: Vec<Rename>,

    /// Follow symbolic links out of the folder and its Git repository
    #[arg(long)]
    pub follow_links: bool,
}

impl ReadOptions {
    pub(crate) const fn parses(&self) -> bool {
        self.parse
            || self.split
            || self.from.is_some()
            || self.key.is_some()
            || self.decimal.is_some()
    }

    /// What may surprise the readers of a folder that is read like this.
    pub(crate) fn caveat(&self) -> Option<Caveat> {
        if self.parses() { self.split.then_some(Caveat::Quoted) } else { Some(Caveat::Unparsed) }
    }
}

fn format_parser() -> impl TypedValueParser<Value = Format> {
    let names = PossibleValuesParser::new(Format::ALL.map(Format::name));
    names.try_map(|name| Format::named(&name).ok_or("unknown format"))
}

fn decimal_parser() -> impl TypedValueParser<Value = Decimal> {
    let names = PossibleValuesParser::new(Decimal::ALL.map(Decimal::name));
    names.try_map(|name| Decimal::named(&name).ok_or("unknown mark"))
}

/// The most that a strict reading accepts, of all files together.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub keys: usize,
    /// Of the values, and also of each file.
    pub bytes: usize,
}

/// How a source is read.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) format: Option<Format>,
    pub(super) options: Options,
    pub(super) keys: Keys,
    /// Whether the files of a folder are converted, instead of being stored as they are.
    pub(super) parses: bool,
    pub(super) follows_links: bool,
    /// Only a strict reading has limits. It refuses what an import only warns about, since its result replaces a prefix.
    pub(super) limits: Option<Limits>,
    pub(super) layer: Layer,
    pub(super) caveat: Option<Caveat>,
}

impl Reading {
    pub(super) fn new(
        options: ReadOptions,
        under: String,
        limits: Option<Limits>,
    ) -> Result<Self, Fault> {
        let (parses, caveat) = (options.parses(), options.caveat());
        let ReadOptions { from, parse: _, split, key, decimal, rename, follow_links } = options;
        let keys = Keys { under, renames: rename };
        keys.check().map_err(|error| Fault::usage(format!("--under: {error}")))?;
        let max_expansion = limits.map(|limits| limits.bytes);
        let options = Options { split, key_column: key, decimal, max_expansion };
        Ok(Self {
            format: from,
            options,
            keys,
            parses,
            follows_links: follow_links,
            limits,
            layer: Layer::default(),
            caveat,
        })
    }

    pub(super) const fn is_strict(&self) -> bool {
        self.limits.is_some()
    }

    /// A warning for an import, and an error for a strict reading.
    pub(super) const fn doubt(&self, message: Diagnostic) -> Step {
        if self.is_strict() { Step::Invalid(message) } else { Step::Note(message) }
    }
}
