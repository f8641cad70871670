//! Converts the documents of clients to JSON within limits, for the check against a schema.

use serde_json::value::RawValue;

use super::{Syntax, yaml};
use crate::diagnostic::Diagnostic;

/// The most bytes of a text, and the most that its aliases may add.
const MAX_BYTES: usize = 1 << 20;

impl Syntax {
    /// As [`Self::to_json`], except that YAML without a document is `null`. An error has its line, and quotes no value.
    ///
    /// The time is linear in the length of the text between two calls of `checkpoint`, in which a caller can end the work.
    pub fn to_json_bounded(self, text: &str, checkpoint: fn()) -> Result<Box<RawValue>, String> {
        if text.len() > MAX_BYTES {
            return Err(format!(
                "the text has more than {MAX_BYTES} bytes, the most that is checked as YAML or TOML"
            ));
        }
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let json = match self {
            Self::Yaml => one_document(text, checkpoint),
            Self::Json | Self::Toml => self.convert(text, 0),
        };
        json.map_err(|diagnostic| diagnostic.to_string())
    }
}

fn one_document(text: &str, checkpoint: fn()) -> Result<Box<RawValue>, Diagnostic> {
    let documents = yaml::read_with(text, yaml::Rules::Document, Some(MAX_BYTES), checkpoint);
    // A separator at the start or the end of a text makes an empty document.
    let mut documents = documents?.into_iter().filter(|(_, json)| json.get() != "null");
    match (documents.next(), documents.next()) {
        (_, Some((line, _))) => {
            Err(Diagnostic::new("another document begins here, but only one is allowed")
                .at_line(line))
        }
        (first, None) => Ok(first.map_or_else(|| RawValue::NULL.to_owned(), |(_, json)| json)),
    }
}
