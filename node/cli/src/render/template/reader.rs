//! The functions of templates that read keys and variables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_client::Value as StoredValue;
use kvs_formats::diagnostic::Audience;
use kvs_formats::import::Syntax;
use kvs_types::Key;
use minijinja::value::{Kwargs, Value, ValueKind};
use minijinja::{Environment, Error};

use super::json::Digits;
use super::language::{invalid, variable};
use crate::difference::has_secret;
use crate::follow::{Selection, Snapshot};

/// The member of a tree that has the value of a key with others below it. No segment can have this name.
const OWN_VALUE: &str = "_value";
/// The most bytes that the aliases of YAML may add.
const MAX_EXPANSION: usize = 16 << 20;

/// What a template has read.
#[derive(Debug)]
pub(super) struct Reads {
    pub(super) selection: Selection,
    /// Whether the snapshot had all of it.
    pub(super) is_complete: bool,
    /// Keys without a value and without a default.
    pub(super) missing: BTreeSet<String>,
    /// The numbers that are not in their shortest form.
    pub(super) numbers: BTreeSet<String>,
    /// The keys whose values were used, in that order.
    pub(super) used: Vec<String>,
    pub(super) has_secret_variable: bool,
}

impl Default for Reads {
    fn default() -> Self {
        let (selection, missing, numbers, used) = Default::default();
        Self { selection, is_complete: true, missing, numbers, used, has_secret_variable: false }
    }
}

/// The functions of templates that read keys.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    snapshot: Arc<Snapshot>,
    digits: Arc<Digits>,
    reads: Arc<Mutex<Reads>>,
}

impl Reader {
    pub(super) fn new(snapshot: Arc<Snapshot>, digits: Arc<Digits>) -> Self {
        Self { snapshot, digits, reads: Arc::default() }
    }

    pub(super) fn add_functions(&self, environment: &mut Environment<'_>) {
        let reader = self.clone();
        environment
            .add_function("get", move |key: String, options: Kwargs| reader.get(&key, &options));
        let reader = self.clone();
        environment.add_function("tree", move |prefix: String| reader.tree(&prefix));
        let reader = self.clone();
        environment.add_function("keys", move |prefix: String| reader.keys(&prefix));
        let reader = self.clone();
        environment.add_filter("fromyaml", move |value: Value| reader.parse_yaml(value));
        // Templates often have a variable named `env`, and test whether it is defined.
        let reader = self.clone();
        environment.add_function("getenv", move |name: &str, options: Kwargs| {
            reader.variable(name, &options)
        });
    }

    pub(super) fn reads(&self) -> MutexGuard<'_, Reads> {
        self.reads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The value of a key, else the default. Without both the result is undefined, so that the filter `default` and the test
    /// `defined` work.
    fn get(&self, key: &str, options: &Kwargs) -> Result<Value, Error> {
        let default = options.has("default").then(|| options.get("default")).transpose()?;
        options.assert_all_used()?;
        let key = check_key(key)?;
        let mut reads = self.reads();
        reads.selection.add_key(key);
        if !self.snapshot.selection().has_key(key) {
            reads.is_complete = false;
            return Ok(Value::UNDEFINED);
        }
        if let Some(value) = self.snapshot.get(key) {
            return self.value(key, value, &mut reads);
        }
        Ok(default.unwrap_or_else(|| {
            reads.missing.insert(key.to_owned());
            Value::UNDEFINED
        }))
    }

    fn variable(&self, name: &str, options: &Kwargs) -> Result<Value, Error> {
        let value = variable(name, options)?;
        let text = StoredValue::bytes("text/plain", value.to_string());
        self.reads().has_secret_variable |= has_secret(name, &text);
        Ok(value)
    }

    /// All values below a prefix as nested maps, which are empty if there are none.
    fn tree(&self, prefix: &str) -> Result<Value, Error> {
        let prefix = self.read_below(prefix)?;
        let mut tree = Tree::default();
        for entry in self.snapshot.below(prefix) {
            let value = self.value(entry.key, entry.value, &mut self.reads())?;
            let branch = entry.relative.split('/').fold(&mut tree, |branch, segment| {
                branch.below.entry(segment.to_owned()).or_default()
            });
            branch.own = Some(value);
        }
        Ok(Value::from_pairs(
            tree.below.into_iter().map(|(name, branch)| (name, branch.into_value())),
        ))
    }

    /// All keys below a prefix.
    fn keys(&self, prefix: &str) -> Result<Vec<String>, Error> {
        let prefix = self.read_below(prefix)?;
        Ok(self.snapshot.below(prefix).map(|entry| entry.key.to_owned()).collect())
    }

    /// A value that is no text stays as it is, so the template also works once its file is deployed with `--parse`.
    fn parse_yaml(&self, value: Value) -> Result<Value, Error> {
        if value.kind() == ValueKind::Bytes {
            return Err(invalid("this YAML is not in UTF-8".to_owned()));
        }
        let Some(text) = value.as_str() else { return Ok(value) };
        let unusable = |reason: String| invalid(format!("cannot read the value as YAML: {reason}"));
        let json = Syntax::Yaml
            .convert(text.trim_start_matches('\u{feff}'), MAX_EXPANSION)
            .map_err(|error| unusable(error.sentence(Audience::Import)))?;
        self.digits
            .parse(json.get(), &mut self.reads().numbers)
            .map_err(|error| unusable(error.to_string()))
    }

    /// JSON as its value, text as a string, and other bytes as they are.
    fn value(&self, key: &str, value: &StoredValue, reads: &mut Reads) -> Result<Value, Error> {
        reads.used.push(key.to_owned());
        match value {
            StoredValue::Json(json) => self
                .digits
                .parse(json.get(), &mut reads.numbers)
                .map_err(|error| invalid(format!("cannot use the value of {key}: {error}"))),
            StoredValue::Bytes { data, .. } => Ok(match std::str::from_utf8(data) {
                Ok(text) => Value::from(text),
                Err(_binary) => Value::from_bytes(data.to_vec()),
            }),
        }
    }

    fn read_below<'a>(&self, prefix: &'a str) -> Result<&'a str, Error> {
        let prefix = prefix.trim_matches('/');
        if !prefix.is_empty() {
            check_key(prefix)?;
        }
        let mut reads = self.reads();
        reads.selection.add_below(prefix);
        reads.is_complete &= self.snapshot.selection().has_below(prefix);
        Ok(prefix)
    }
}

fn check_key(key: &str) -> Result<&str, Error> {
    let key = key.strip_prefix('/').unwrap_or(key);
    match Key::client(key) {
        Ok(_) => Ok(key),
        Err(error) => Err(invalid(format!("{key:?} is not a key: {error}"))),
    }
}

#[derive(Debug, Default)]
struct Tree {
    own: Option<Value>,
    below: BTreeMap<String, Tree>,
}

impl Tree {
    fn into_value(self) -> Value {
        match self.own {
            Some(value) if self.below.is_empty() => value,
            own => {
                let own = own.map(|value| (OWN_VALUE.to_owned(), value));
                let below =
                    self.below.into_iter().map(|(name, branch)| (name, branch.into_value()));
                Value::from_pairs(own.into_iter().chain(below))
            }
        }
    }
}
