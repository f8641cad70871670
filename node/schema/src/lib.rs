//! JSON Schemas for values: which keys a schema is for ([`KeyPattern`]), and whether a value meets it ([`Schema`]).
//! Commands read schemas from files with [`bundle()`], and predict the answer of a node with [`check`].
//!
//! The library `jsonschema` does the checks, but cannot limit them. It therefore reads values through [`metered`], which
//! ends a check that exceeds its [`budget`].

mod alternatives;
mod budget;
mod bundle;
mod document;
mod key_pattern;
mod keys;
mod metered;
mod regex_size;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::fmt;

use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternOptions, ValidationError, Validator};
use kvs_formats::import::Syntax;
use kvs_types::Key;
use serde_json::Value;
use thiserror::Error;

use self::alternatives::Discriminators;
use self::budget::{Effort, Exceeded};
pub use self::bundle::{BundleError, bundle, bundle_text, bundle_with_files};
use self::document::{parse_as, parse_json};
pub use self::key_pattern::KeyPattern;
pub use self::keys::Keys;
use self::metered::{Metered, MeteredJson};

/// The most bytes of a schema.
pub const MAX_BYTES: usize = 256 << 10;
/// The most characters and classes in all regular expressions of a schema, with their repetitions written out.
const MAX_REGEX_SIZE: usize = 20_000;
/// The most bytes of a value for [`Schema::check_quickly`].
pub const QUICK_BYTES: usize = 16 << 10;
/// The most characters of a place or a reason, which can quote the value and the schema.
const MAX_TEXT: usize = 300;

pub struct Schema {
    validator: Validator<MeteredJson>,
    /// Of its largest regular expression.
    regex_size: usize,
    is_for_text: bool,
    discriminators: Discriminators,
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvalidSchema {
    #[error("the schema has more than {MAX_BYTES} bytes, the most that is allowed")]
    TooLarge,
    #[error("the schema cannot be read: {0}")]
    Json(String),
    #[error(
        "the patterns of the schema have more than {MAX_REGEX_SIZE} characters once their repetitions are written \
         out; use maxLength instead of large counts"
    )]
    LargePatterns,
    #[error(
        "the schema refers to something that it does not contain, and nothing is fetched; put it into $defs: {0}"
    )]
    Reference(String),
    #[error(
        "the schema is invalid {0}; patterns follow ECMA 262 in Unicode mode, without lookaround and backreferences"
    )]
    Pattern(Violation),
    #[error("the schema is invalid {0}")]
    Invalid(Violation),
}

/// Why a value does not meet a schema.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("at {}: {reason}", if place.is_empty() { "the top level" } else { place })]
pub struct Violation {
    /// A JSON Pointer.
    pub place: String,
    pub reason: String,
    /// The member of the map at that place which is missing or not allowed.
    pub member: Option<String>,
}

/// Checks a value as a node with these schemas does: against all that apply to its key, the nearest first.
pub fn check(
    schemas: &[(KeyPattern, Schema)],
    key: &Key,
    value: &kvs_client::Value,
) -> Result<(), kvs_client::Violation> {
    let mut applying: Vec<_> = schemas.iter().filter(|(pattern, _)| pattern.matches(key)).collect();
    applying.sort_by_key(|(pattern, _)| Reverse(pattern.prefix().as_str().len()));
    applying.into_iter().try_for_each(|(pattern, schema)| {
        let checked = schema.check(value.content_type(), value.as_bytes());
        checked.map_err(|violation| violation.of_key(key, pattern))
    })
}

impl Schema {
    pub fn compile(json: &[u8]) -> Result<Self, InvalidSchema> {
        if json.len() > MAX_BYTES {
            return Err(InvalidSchema::TooLarge);
        }
        let schema = parse_json(json).map_err(InvalidSchema::Json)?;
        let sizes = regex_size::of_all(&schema);
        if sizes.iter().copied().fold(0, usize::saturating_add) > MAX_REGEX_SIZE {
            return Err(InvalidSchema::LargePatterns);
        }
        let options = jsonschema::options_for::<MeteredJson>()
            .offline()
            .should_validate_formats(true)
            .with_pattern_options(PatternOptions::regex());
        let validator = options.build(&schema).map_err(|error| match error.kind() {
            ValidationErrorKind::Referencing(_) => InvalidSchema::Reference(shortened(&error)),
            ValidationErrorKind::Format { format } if format == "regex" => {
                InvalidSchema::Pattern(Violation::in_schema(&error))
            }
            _ => InvalidSchema::Invalid(Violation::in_schema(&error)),
        })?;
        let types =
            schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
        let is_for_text = types.iter().any(|name| name == "string") || schema["enum"].is_array();
        let regex_size = sizes.into_iter().max().unwrap_or(1);
        Ok(Self { validator, regex_size, is_for_text, discriminators: Discriminators::of(&schema) })
    }

    /// Checks a value, which can take a second. One that takes longer is refused.
    pub fn check(&self, content_type: &str, bytes: &[u8]) -> Result<(), Violation> {
        let checked = self.check_with(Effort::Full, content_type, bytes);
        checked.unwrap_or_else(|exceeded| Err(Violation::of_whole(&exceeded)))
    }

    /// The same for a thread that must not block. Returns nothing if the check needs [`Self::check`].
    pub fn check_quickly(&self, content_type: &str, bytes: &[u8]) -> Option<Result<(), Violation>> {
        self.check_with(Effort::Quick, content_type, bytes).ok()
    }

    fn check_with(
        &self,
        effort: Effort,
        content_type: &str,
        bytes: &[u8],
    ) -> Result<Result<(), Violation>, Exceeded> {
        budget::within(effort, self.regex_size, || {
            let value = self.parse(content_type, bytes)?;
            if self.validator.is_valid(Metered(&value)) {
                return Ok(());
            }
            self.validator.validate(Metered(&value)).map_err(|error| {
                self.discriminators.explain(&error).unwrap_or_else(|| Violation::of(&error))
            })
        })
    }

    /// Text counts as a string only if the schema asks for one. Clients of Consul send no type, so their malformed JSON
    /// arrives as text, which a schema with nothing but `properties` would accept.
    fn parse(&self, content_type: &str, bytes: &[u8]) -> Result<Value, Violation> {
        let essence =
            content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        if essence == "application/json" || essence.ends_with("+json") {
            return parse_json(bytes).map_err(|error| Violation::of_whole(&error));
        }
        match (str::from_utf8(bytes), Syntax::of_content_type(&essence)) {
            (Ok(text), _) if self.is_for_text && essence.starts_with("text/") => Ok(text.into()),
            (_, Some(syntax)) => {
                parse_as(syntax, bytes).map_err(|error| Violation::of_whole(&error))
            }
            _ => Err(Violation::of_whole(&format_args!(
                "the value is {essence}, not JSON, YAML or TOML"
            ))),
        }
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schema").finish_non_exhaustive()
    }
}

impl Violation {
    pub fn of_whole(reason: &dyn fmt::Display) -> Self {
        Self { place: String::new(), reason: shortened(reason), member: None }
    }

    /// The form of the API.
    pub fn of_key(self, key: &Key, pattern: &KeyPattern) -> kvs_client::Violation {
        let Self { place, reason, .. } = self;
        kvs_client::Violation {
            key: key.to_string(),
            pattern: pattern.0.to_string(),
            place,
            reason,
        }
    }

    /// Of the forms that a keyword can have, the first is the usual one.
    fn in_schema(error: &ValidationError<'_>) -> Self {
        if let ValidationErrorKind::AnyOf { context } = error.kind()
            && let Some(first) = context.iter().flatten().next()
        {
            return Self::in_schema(first);
        }
        Self { place: shortened(error.instance_path()), reason: shortened(error), member: None }
    }

    /// Never quotes the value, which may be a secret, while errors end in logs.
    fn of(error: &ValidationError<'_>) -> Self {
        Self {
            place: shortened(error.instance_path()),
            reason: shortened(&error.masked_with("the value")),
            member: match error.kind() {
                ValidationErrorKind::AdditionalProperties { unexpected }
                | ValidationErrorKind::UnevaluatedProperties { unexpected } => {
                    unexpected.first().cloned()
                }
                ValidationErrorKind::Required { property } => property.as_str().map(str::to_owned),
                _ => None,
            },
        }
    }
}

fn shortened(text: &dyn fmt::Display) -> String {
    let text = text.to_string();
    text.char_indices()
        .nth(MAX_TEXT)
        .map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]))
}
