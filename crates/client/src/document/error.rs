//! Why a document does not fit a type. Values may be secrets, so an error has none.

use std::fmt::{self, Display};

use serde::de::{self, Expected, Unexpected};

use super::{Document, Text};

/// How serde reports that no variant of an untagged enum fits.
const NO_VARIANT: &str = "data did not match any variant of untagged enum";
/// A shorter value is hidden only where it is a whole word, since it may be part of any word by chance.
const DISTINCTIVE_LENGTH: usize = 4;

/// Why a value cannot be converted to a type. It names the field, and omits the value.
#[derive(Clone, Debug)]
pub struct DecodeError {
    path: Vec<String>,
    /// The names in `path` that are known to come from the type, and not from the document.
    declared: Vec<String>,
    reason: String,
    /// Whether the reason is the type's own text, which may still quote values.
    may_quote: bool,
    suspect: Suspect,
}

/// Which part of a document the type may accept in another form, or do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suspect {
    Nothing,
    /// A text that was offered as a string. Serde's buffers borrow their strings, so the address tells equal ones apart.
    TextAt(usize),
    /// Any text or literal.
    AnyText,
    /// A literal with these bits as a float, where the type wants a string.
    Number(u64),
    /// A literal with this value, where the type wants a string.
    Bool(bool),
    /// A member that the variant of an internally tagged enum does not know.
    NameAt(usize),
    /// Any member of an object that has several variants of an enum.
    AnyName,
    /// The member at the path, which is also there under an alias.
    Duplicate,
}

impl DecodeError {
    /// The path of the field, such as `db/port` or `tags/0`. It is empty if the whole value is at fault.
    pub fn field(&self) -> String {
        self.path.join("/")
    }

    /// What is wrong with the field.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            declared: Vec::new(),
            reason: reason.into(),
            may_quote: false,
            suspect: Suspect::Nothing,
        }
    }

    /// As [`Self::field`], without the names that may be secrets. `is_secret` is whether the whole document is one.
    pub(crate) fn public_field(&self, mut is_secret: bool) -> String {
        let names = self.path.iter().map(|name| {
            let is_hidden = is_secret && !self.declared.contains(name);
            is_secret |= name == kvs_types::secret::SEGMENT;
            if is_hidden { "*" } else { name }
        });
        names.collect::<Vec<_>>().join("/")
    }

    /// Notes that the type has these fields, one of which may begin the path.
    pub(super) fn declaring(mut self, fields: &[&str]) -> Self {
        self.declared
            .extend(self.path.first().filter(|name| fields.contains(&name.as_str())).cloned());
        self
    }

    pub(super) fn within(mut self, path: &[&str]) -> Self {
        self.path.splice(..0, path.iter().map(|name| (*name).to_owned()));
        self
    }

    pub(super) fn suspecting(self, suspect: Suspect) -> Self {
        Self { suspect, ..self }
    }

    pub(super) fn below(mut self, path: impl Iterator<Item = String>) -> Self {
        self.path.extend(path);
        self
    }

    pub(super) fn path(&self) -> &[String] {
        &self.path
    }

    pub(super) const fn suspect(&self) -> Suspect {
        self.suspect
    }

    pub(super) fn encloses(&self, other: &Self) -> bool {
        other.path.starts_with(&self.path)
    }

    /// Hides what the reason quotes of the part that the type has refused.
    pub(super) fn without_values_of(mut self, part: &Document) -> Self {
        if std::mem::take(&mut self.may_quote) {
            let mut hidden = vec![false; self.reason.len()];
            hide_values(part, &self.reason, &mut hidden);
            hide_quotations(&self.reason, &mut hidden);
            self.reason = elide(&self.reason, &hidden);
        }
        self
    }
}

impl Suspect {
    pub(super) const fn number(value: f64) -> Self {
        // The sum turns `-0` into `0`, as which it is offered.
        Self::Number((value + 0.0).to_bits())
    }

    pub(super) fn includes(self, text: &str) -> bool {
        self == Self::AnyText || self == Self::TextAt(text.as_ptr().addr())
    }
}

impl Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{}: ", self.field())?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for DecodeError {}

impl de::Error for DecodeError {
    fn custom<T: Display>(reason: T) -> Self {
        let error = Self::new(reason.to_string());
        if error.reason.starts_with(NO_VARIANT) {
            Self { suspect: Suspect::AnyText, ..error }
        } else {
            Self { may_quote: true, ..error }
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "the digits are rounded in the same way")]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let literal = |suspect| {
            if expected.to_string().contains("string") { suspect } else { Suspect::Nothing }
        };
        let (kind, suspect) = match found {
            Unexpected::Str(text) => ("a string", Suspect::TextAt(text.as_ptr().addr())),
            Unexpected::Bool(value) => ("a boolean", literal(Suspect::Bool(value))),
            Unexpected::Unsigned(value) => ("an integer", literal(Suspect::number(value as f64))),
            Unexpected::Signed(value) => ("an integer", literal(Suspect::number(value as f64))),
            Unexpected::Float(value) => {
                ("a floating-point number", literal(Suspect::number(value)))
            }
            Unexpected::Unit => ("null", Suspect::Nothing),
            Unexpected::Seq => ("a list", Suspect::Nothing),
            Unexpected::Map => ("an object", Suspect::Nothing),
            Unexpected::Bytes(_) => ("bytes", Suspect::Nothing),
            _ => ("another type", Suspect::Nothing),
        };
        Self { suspect, ..Self::new(format!("expected {expected}, found {kind}")) }
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {expected}, found an invalid value"))
    }

    fn invalid_length(length: usize, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {expected}, found {length} items"))
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("expected one of {}", expected.join(", ")))
    }

    fn unknown_field(name: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("the field is unknown, expected one of {}", expected.join(", ")))
            .suspecting(Suspect::NameAt(name.as_ptr().addr()))
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new("the field is missing").within(&[name]).declaring(&[name])
    }

    fn duplicate_field(name: &'static str) -> Self {
        Self::new("the field has several values").within(&[name]).suspecting(Suspect::Duplicate)
    }
}

/// Hides what is between quotation marks, where `{:?}` puts a value or a part of it. Marks within a value do not count.
fn hide_quotations(reason: &str, hidden: &mut [bool]) {
    let (mut is_inside, mut is_escaped) = (false, false);
    for (byte, is_hidden) in reason.bytes().zip(hidden).filter(|(_, is_hidden)| !**is_hidden) {
        let is_delimiter = byte == b'"' && !is_escaped;
        is_escaped = is_inside && byte == b'\\' && !is_escaped;
        is_inside ^= is_delimiter;
        *is_hidden = is_inside && !is_delimiter;
    }
}

fn hide_values(part: &Document, reason: &str, hidden: &mut [bool]) {
    let hide_in = |part| hide_values(part, reason, hidden);
    match part {
        Document::Null | Document::Bool(_) => {}
        Document::List(items) => items.iter().for_each(hide_in),
        Document::Object(members) => members.values().for_each(hide_in),
        Document::String(text) => hide(text, reason, hidden),
        Document::Bytes(bytes) => {
            hide(&String::from_utf8_lossy(bytes), reason, hidden);
            hide(&format!("{:?}", &bytes[..]), reason, hidden);
        }
        Document::Number(digits) | Document::Literal(digits) => {
            hide(digits, reason, hidden);
            hide(&digits.parse::<f64>().unwrap_or(f64::NAN).to_string(), reason, hidden);
        }
        Document::Text(Text { text, parsed }) => {
            parsed.get().and_then(Option::as_deref).into_iter().for_each(hide_in);
            hide(text, reason, hidden);
        }
    }
}

fn hide(value: &str, reason: &str, hidden: &mut [bool]) {
    let value = value.trim();
    for (start, _) in reason.match_indices(value) {
        let end = start + value.len();
        let is_word = !reason[..start].ends_with(char::is_alphanumeric)
            && !reason[end..].starts_with(char::is_alphanumeric);
        if is_word || value.len() >= DISTINCTIVE_LENGTH {
            hidden[start..end].fill(true);
        }
    }
}

fn elide(reason: &str, hidden: &[bool]) -> String {
    let shown = |(at, character): (usize, char)| match (hidden[at], hidden[..at].last()) {
        (false, _) => Some(character),
        (true, Some(true)) => None,
        (true, _) => Some('…'),
    };
    reason.char_indices().filter_map(shown).collect()
}
