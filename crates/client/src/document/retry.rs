//! Converts a document, and adapts it for another attempt where only an error shows what the type wants.
//!
//! Serde buffers the members of flattened structs, and of enums that are untagged or internally tagged, before it knows
//! their types. So they are offered as they are stored first. Neither does it show which objects are enums.

use serde::de::DeserializeOwned;

use super::error::Suspect;
use super::reader::Reader;
use super::{DecodeError, Document, Text};

impl Document {
    pub(crate) fn convert<T: DeserializeOwned>(self) -> Result<T, DecodeError> {
        self.convert_merged(None)
    }

    /// Converts defaults into which `stored` was merged. Those that conflict with a stored member give way.
    pub(crate) fn convert_merged<T: DeserializeOwned>(
        mut self,
        stored: Option<&Self>,
    ) -> Result<T, DecodeError> {
        let mut guessed: Option<DecodeError> = None;
        loop {
            let error = match Reader(&self).read(T::deserialize) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            if stored.and_then(|stored| self.drop_defaults(stored, &error)) == Some(true) {
                continue;
            }
            let Some(part) = self.part(error.path()) else { return Err(error) };
            let suspect = error.suspect();
            if !part.replace(&|it| it.as_parsed(suspect))
                && !part.replace(&|it| it.as_quoted(suspect))
            {
                let located = part.locate(error);
                // A wrong guess may have caused this error.
                return Err(guessed.filter(|guess| guess.encloses(&located)).unwrap_or(located));
            }
            if suspect == Suspect::AnyText {
                guessed = Some(error);
            }
        }
    }

    /// Removes the suspected members that are not stored. Returns whether there was any.
    fn drop_defaults(&mut self, stored: &Self, error: &DecodeError) -> Option<bool> {
        let (duplicate, path) = match error.suspect() {
            Suspect::Duplicate => {
                error.path().split_last().map(|(name, path)| (Some(name), path))?
            }
            _ => (None, error.path()),
        };
        let stored =
            path.iter().try_fold(stored, |part, name| part.members()?.get(name))?.members()?;
        let Self::Object(members) = self.part(path)? else { return None };
        let is_suspected = |name: &String| match error.suspect() {
            Suspect::AnyName => true,
            Suspect::NameAt(address) => name.as_ptr().addr() == address,
            _ => duplicate == Some(name),
        };
        let count = members.len();
        members.retain(|name, _| stored.contains_key(name) || !is_suspected(name));
        Some(members.len() < count)
    }

    /// What a suspected text means as JSON.
    fn as_parsed(&self, suspect: Suspect) -> Option<Self> {
        match self {
            Self::Text(text) if suspect.includes(&text.text) => text.parsed().cloned(),
            _ => None,
        }
    }

    /// The text of a suspected literal. If that was only equal to the refused one, a later attempt parses it again.
    fn as_quoted(&self, suspect: Suspect) -> Option<Self> {
        let Self::Literal(json) = self else { return None };
        match suspect {
            Suspect::AnyText => Some(Self::String(json.clone())),
            Suspect::Bool(value) if json.parse() == Ok(value) => Some(Self::text(json)),
            Suspect::Number(_) if json.parse().map(Suspect::number) == Ok(suspect) => {
                Some(Self::text(json))
            }
            _ => None,
        }
    }

    /// Replaces the leaves for which there is a replacement. Returns whether there was any.
    fn replace(&mut self, replacement: &impl Fn(&Self) -> Option<Self>) -> bool {
        let replace = |found, part: &mut Self| part.replace(replacement) | found;
        match self {
            Self::Object(members) => members.values_mut().fold(false, replace),
            Self::List(items) => items.iter_mut().fold(false, replace),
            _ => replacement(self).map(|new| *self = new).is_some(),
        }
    }

    pub(super) fn part(&mut self, path: &[String]) -> Option<&mut Self> {
        let Some((name, rest)) = path.split_first() else { return Some(self) };
        match self {
            Self::Object(members) => members.get_mut(name)?.part(rest),
            Self::List(items) => items.get_mut(name.parse::<usize>().ok()?)?.part(rest),
            _ => None,
        }
    }

    /// Completes the path of an error in this part, at which serde has buffered the string that was refused.
    fn locate(&self, error: DecodeError) -> DecodeError {
        let Suspect::TextAt(_) = error.suspect() else { return error };
        let path = self.path_of(error.suspect()).unwrap_or_default();
        error.below(path.into_iter().rev())
    }

    /// The names on the way to a string, the innermost first.
    fn path_of(&self, suspect: Suspect) -> Option<Vec<String>> {
        let within = |name: &dyn ToString, part: &Self| {
            Some([part.path_of(suspect)?, vec![name.to_string()]].concat())
        };
        match self {
            Self::Object(members) => members.iter().find_map(|(name, part)| within(name, part)),
            Self::List(items) => items.iter().enumerate().find_map(|(at, part)| within(&at, part)),
            // All empty strings have the same address.
            Self::String(text) | Self::Text(Text { text, .. }) if !text.is_empty() => {
                suspect.includes(text).then(Vec::new)
            }
            _ => None,
        }
    }
}
