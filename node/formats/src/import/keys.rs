//! The keys for names in a file.

use std::str::FromStr;

use kvs_types::{Key, KeyError};
use thiserror::Error;

use crate::diagnostic::Remedy;

/// Where keys are written, and which names are replaced.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// The segments above all keys.
    pub under: String,
    pub renames: Vec<Rename>,
}

/// `OLD=NEW` replaces a segment wherever it is, or the first segments if OLD has a slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rename {
    old: Vec<String>,
    /// Empty to leave out the old segments.
    new: String,
    is_anchored: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("write OLD=NEW, such as _internal=internal")]
pub struct RenameError;

impl FromStr for Rename {
    type Err = RenameError;

    fn from_str(text: &str) -> Result<Self, RenameError> {
        let (old, new) = text.split_once('=').ok_or(RenameError)?;
        let segments: Vec<_> = segments(old).map(str::to_owned).collect();
        if segments.is_empty() {
            return Err(RenameError);
        }
        Ok(Self { old: segments, new: new.to_owned(), is_anchored: old.contains('/') })
    }
}

/// Empty segments are left out: `/a//b/` is `a/b`, as in file systems.
fn segments(name: &str) -> impl Iterator<Item = &str> {
    name.split('/').filter(|segment| !segment.is_empty())
}

impl Keys {
    /// Whether every name is a key as it is.
    pub fn is_identity(&self) -> bool {
        self.under.is_empty() && self.renames.is_empty()
    }

    /// Checks the key above all others, which otherwise would make each of them invalid.
    pub fn check(&self) -> Result<(), KeyError> {
        match segments(&self.under).next() {
            None => Ok(()),
            Some(_) => Self { renames: Vec::new(), ..self.clone() }.key("").map(drop),
        }
    }

    /// The key above all others, without empty segments.
    pub fn key_above(&self) -> String {
        segments(&self.under).collect::<Vec<_>>().join("/")
    }

    pub fn key(&self, name: &str) -> Result<String, KeyError> {
        let mut found: Vec<&str> = segments(name).collect();
        for Rename { old, new, is_anchored } in &self.renames {
            if !is_anchored {
                found = found
                    .into_iter()
                    .flat_map(|segment| segments(if segment == old[0] { new } else { segment }))
                    .collect();
            } else if found.starts_with(&old.iter().map(String::as_str).collect::<Vec<_>>()) {
                found.splice(..old.len(), segments(new));
            }
        }
        let under = segments(&self.under);
        let key = under.chain(found).collect::<Vec<_>>().join("/");
        Key::client(&key)?;
        Ok(key)
    }

    /// What would make an invalid name a key.
    pub(super) fn remedy(name: &str) -> Option<Remedy> {
        let wrong = segments(name).find(|segment| {
            segment.starts_with('_')
                || segment.starts_with('.') && segment.trim_matches('.').is_empty()
        })?;
        let right = wrong.trim_start_matches(['_', '.']);
        let right = if right.is_empty() { "NAME" } else { right };
        Some(Remedy::Rename(format!("{wrong}={right}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str, under: &str, renames: &[&str]) -> String {
        let renames = renames.iter().map(|text| text.parse().unwrap()).collect();
        let keys = Keys { under: under.to_owned(), renames };
        keys.key(name).unwrap_or_else(|error| error.to_string())
    }

    #[test]
    fn slashes_separate_segments_and_are_not_part_of_them() {
        assert_eq!(key("app/db", "", &[]), "app/db");
        assert_eq!(key("/app//db/", "/old/", &[]), "old/app/db");
        assert_eq!(key("", "config", &[]), "config");
        assert_eq!(key("a,b c=ü", "", &[]), "a,b c=ü");
        assert!(key("/", "", &[]).contains("empty"));
    }

    #[test]
    fn a_segment_is_renamed_everywhere_and_a_path_at_the_beginning() {
        assert_eq!(key("_a/b/_a", "", &["_a=a"]), "a/b/a");
        assert_eq!(key("_a/b/_a", "", &["_a=", "b=c/d"]), "c/d");
        assert_eq!(key("/app/prod/x", "p", &["/app/prod="]), "p/x");
        assert_eq!(key("x/app/prod", "", &["app/prod=new"]), "x/app/prod");
        assert_eq!(key("app/prod", "", &["app/prod=new/name"]), "new/name");
        assert_eq!("no".parse::<Rename>(), Err(RenameError));
        assert_eq!("/=a".parse::<Rename>(), Err(RenameError));
    }

    #[test]
    fn an_invalid_name_comes_with_its_remedy() {
        assert!(key("_internal/lock", "", &[]).contains("begin with '_'"));
        let rename = |rule: &str| Some(Remedy::Rename(rule.to_owned()));
        assert_eq!(Keys::remedy("a/_internal/lock"), rename("_internal=internal"));
        assert_eq!(Keys::remedy("a/_"), rename("_=NAME"));
        assert_eq!(Keys::remedy("a\u{7}"), None);
    }
}
