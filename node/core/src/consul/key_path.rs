//! Which key or prefix the path of a request means. Consul takes any text, and its clients rely on that.

use percent_encoding::percent_decode_str;

use crate::key::{Key, KeyError, rows_of_prefix};

/// What follows `/v1/kv/`, without empty segments. `a//b` is `a/b`: some clients join paths carelessly.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyPath {
    text: String,
    had_double_slash: bool,
}

impl KeyPath {
    /// Decodes the path of a URL. `%2F` is a slash, since some clients encode the key as a whole.
    pub fn parse(path: &str) -> Result<Self, KeyError> {
        let decoded = percent_decode_str(path).decode_utf8().map_err(|_bytes| {
            let is_text = |raw| percent_decode_str(raw).decode_utf8().is_ok();
            KeyError::NotUtf8(1 + path.split('/').take_while(|raw| is_text(raw)).count())
        })?;
        let mut text = String::with_capacity(decoded.len());
        for character in decoded.chars() {
            if character != '/' || !(text.is_empty() || text.ends_with('/')) {
                text.push(character);
            }
        }
        Ok(Self { text, had_double_slash: decoded.trim_start_matches('/').contains("//") })
    }

    /// Whether the client named the key with `//` behind its first segment, and so differently from how lists name it.
    pub fn had_double_slash(&self) -> bool {
        self.had_double_slash
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The key, if there can be one.
    pub fn key(&self) -> Result<Key, KeyError> {
        Key::client(&self.text)
    }

    /// `a/`, which Consul's clients write as a folder. Here a folder exists while there is a key in it.
    pub fn is_folder(&self) -> bool {
        self.text.ends_with('/')
    }

    /// What the rows of all keys begin with that begin with this text: `ab` finds `abc` and `ab/c`.
    pub fn rows_of_prefix(&self) -> Vec<u8> {
        rows_of_prefix(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::key::RecordId;

    fn parsed(path: &str) -> String {
        KeyPath::parse(path).unwrap().text
    }

    #[test]
    fn paths_are_read_as_clients_mean_them() {
        for (path, text) in [
            ("a/b", "a/b"),
            ("/a//b", "a/b"),
            ("a%2Fb%2fc", "a/b/c"),
            ("a%2F/b/", "a/b/"),
            ("//", ""),
            ("%C3%A7", "ç"),
            ("100%", "100%"),
            ("a+b%20c", "a+b c"),
        ] {
            assert_eq!(parsed(path), text, "{path}");
        }
        assert_eq!(KeyPath::parse("a/%ff/c"), Err(KeyError::NotUtf8(2)));
        assert!(KeyPath::parse("a/").unwrap().is_folder());
    }

    proptest! {
        #[test]
        fn a_prefix_finds_what_begins_with_it(
            prefix in "[ab/\u{1}\0-]{0,4}",
            key in "[ab-]{1,3}(/[ab-]{1,3})?",
        ) {
            let path = KeyPath { text: prefix, had_double_slash: false };
            let key = Key::client(&key).unwrap();
            let row = RecordId::value(key.clone()).encode();
            let is_found = row.starts_with(&path.rows_of_prefix());
            prop_assert_eq!(is_found, key.as_str().starts_with(&path.text));
        }
    }
}
