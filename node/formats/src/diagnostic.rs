//! Errors and notices about files and their deployment. They stay data until a caller knows who reads them.

mod remedy;

use std::{fmt, io};

use kvs_system::text::{TextError, escaped};

pub use self::remedy::Remedy;

/// Who reads a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// The person who imports a file, and so may see its values.
    Import,
    /// The log of a pipeline. An invalid file gives no hint of which values are secrets, so it gets none.
    Command,
    /// The status of a `KvsConfigMap`, which has fields in place of flags, and gets no values either.
    Resource,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    pub place: Box<Place>,
    /// The description of the problem, which quotes no value and names no flag. It can end with advice that is the same
    /// for every audience.
    pub cause: String,
    /// The offending text of the file.
    pub value: Option<String>,
    pub remedy: Option<Remedy>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub file: Option<String>,
    /// Counted from 1. It is 0 if it is unknown, and so is the column.
    pub line: u64,
    pub column: usize,
    /// Further lines with the same cause, in their order.
    pub more_lines: Vec<u64>,
    pub key: Option<String>,
}

impl Diagnostic {
    pub fn new(cause: impl Into<String>) -> Self {
        Self { place: Box::default(), cause: cause.into(), value: None, remedy: None }
    }

    #[must_use]
    pub fn in_file(mut self, file: impl Into<String>) -> Self {
        self.place.file = Some(file.into());
        self
    }

    #[must_use]
    pub fn at_line(mut self, line: u64) -> Self {
        self.place.line = line;
        self
    }

    /// The lines must be in their order.
    #[must_use]
    pub fn at_lines(mut self, lines: impl IntoIterator<Item = u64>) -> Self {
        let mut lines = lines.into_iter();
        self.place.line = lines.next().unwrap_or_default();
        self.place.more_lines = lines.collect();
        self
    }

    #[must_use]
    pub fn at_column(mut self, column: usize) -> Self {
        self.place.column = column;
        self
    }

    #[must_use]
    pub fn of_key(mut self, key: impl Into<String>) -> Self {
        self.place.key = Some(key.into());
        self
    }

    #[must_use]
    pub fn with_value(self, value: impl Into<String>) -> Self {
        Self { value: Some(value.into()), ..self }
    }

    #[must_use]
    pub fn with_remedy(self, remedy: impl Into<Option<Remedy>>) -> Self {
        Self { remedy: remedy.into(), ..self }
    }

    pub fn sentence(&self, audience: Audience) -> String {
        let mut parts = self.place.parts().into_iter().flatten().collect::<Vec<_>>();
        parts.push(self.cause.clone());
        let remedy = self.remedy.as_ref().and_then(|remedy| remedy.advice(audience));
        let remedy = remedy.map_or_default(|remedy| format!("; {remedy}"));
        let value = self.value.as_ref().filter(|_| audience == Audience::Import);
        let value = value.map_or_default(|value| format!(" (found: {})", escaped(value)));
        format!("{}{remedy}{value}", parts.join(": "))
    }
}

impl Place {
    /// The file, the line and the key, as far as they are known.
    pub fn parts(&self) -> [Option<String>; 3] {
        let line = match (self.line, self.column) {
            (0, _) => None,
            _ if !self.more_lines.is_empty() => Some(format!("lines {}", self.lines())),
            (line, 0) => Some(format!("line {line}")),
            (line, column) => Some(format!("line {line}, column {column}")),
        };
        let named =
            |kind, name: &Option<String>| Some(format!("{kind} {}", escaped(name.as_ref()?)));
        [named("file", &self.file), line, named("key", &self.key)]
    }

    /// Such as `1, 3 to 5 and 7`.
    fn lines(&self) -> String {
        let lines = [&[self.line], &self.more_lines[..]].concat();
        let runs = lines.chunk_by(|line, next| line + 1 == *next).flat_map(|run| match run {
            [first, _, .., last] => vec![format!("{first} to {last}")],
            short => short.iter().map(u64::to_string).collect(),
        });
        match &runs.collect::<Vec<_>>()[..] {
            [others @ .., last] if !others.is_empty() => {
                format!("{} and {last}", others.join(", "))
            }
            only => only.concat(),
        }
    }
}

/// This shows no value, so a diagnostic that is formatted by accident reveals no secret.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence(Audience::Command))
    }
}

impl std::error::Error for Diagnostic {}

impl From<String> for Diagnostic {
    fn from(cause: String) -> Self {
        Self::new(cause)
    }
}

impl From<&str> for Diagnostic {
    fn from(cause: &str) -> Self {
        Self::new(cause)
    }
}

impl From<fmt::Arguments<'_>> for Diagnostic {
    fn from(cause: fmt::Arguments<'_>) -> Self {
        Self::new(cause.to_string())
    }
}

impl From<TextError> for Diagnostic {
    fn from(error: TextError) -> Self {
        let TextError::Encoding { line, encoding, word } = error else {
            return Self::new(error.to_string());
        };
        let cause = format!(
            "line {line} is not UTF-8 but probably {encoding}: save it as UTF-8, or convert it with `iconv -f {encoding} -t UTF-8`"
        );
        Self::new(cause).with_value(word)
    }
}

/// `serde_json` has only a text for a value of the wrong type, which is `invalid type: VALUE, expected TYPE`.
impl From<&serde_json::Error> for Diagnostic {
    fn from(error: &serde_json::Error) -> Self {
        let reason = json_reason(error);
        let parts = reason
            .split_once(": ")
            .filter(|(kind, _)| error.is_data() && kind.starts_with("invalid "));
        match parts.and_then(|(kind, rest)| Some((kind, rest.rsplit_once(", expected ")?))) {
            Some((kind, (value, wanted))) => {
                Self::new(format!("{kind}, expected {wanted}")).with_value(value)
            }
            None => Self::new(reason),
        }
    }
}

/// Why a text is not JSON, without the position, which counts from the start of a record.
pub(crate) fn json_reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    text.strip_suffix(&position).unwrap_or(&text).to_owned()
}

/// Readers of streams can only return this type, so a diagnostic travels within it.
impl From<Diagnostic> for io::Error {
    fn from(diagnostic: Diagnostic) -> Self {
        Self::new(io::ErrorKind::InvalidData, diagnostic)
    }
}

impl From<io::Error> for Diagnostic {
    fn from(error: io::Error) -> Self {
        let other = |error: io::Error| Self::new(error.to_string());
        error
            .downcast()
            .unwrap_or_else(|error| error.downcast::<TextError>().map_or_else(other, Self::from))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_import_shows_the_value() {
        let diagnostic =
            Diagnostic::new("the number stays text").in_file("a.csv").at_line(2).at_column(3);
        let diagnostic = diagnostic.with_value("1,5").with_remedy(Remedy::Decimal);
        let [import, command, resource] = [Audience::Import, Audience::Command, Audience::Resource]
            .map(|it| diagnostic.sentence(it));
        assert!(
            command.starts_with("file a.csv: line 2, column 3: the number stays text; "),
            "{command}"
        );
        assert_eq!(import, format!("{command} (found: 1,5)"));
        assert_eq!(diagnostic.to_string(), command);
        assert!(
            command.contains("--decimal")
                && resource.contains("read.decimal")
                && !resource.contains("1,5")
        );
    }

    #[test]
    fn the_errors_of_other_readers_give_up_their_values() {
        let json = serde_json::from_str::<u8>("\"a, expected b\"").unwrap_err();
        assert_eq!(Diagnostic::from(&json).to_string(), "invalid type, expected u8");
        let text = Diagnostic::from(kvs_system::text::decode(b"pw: gr\xfcn").unwrap_err());
        assert_eq!(text.value.as_deref(), Some("grün"));
        assert_eq!(Diagnostic::from(io::Error::from(text.clone())), text);
    }
}
