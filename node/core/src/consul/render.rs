//! The JSON of responses.

use std::ops::Range;

use base64::Engine;

use super::{create_index, flags};
use crate::key::Key;
use crate::version::Head;

/// A list of values with their bytes, which Consul calls pairs.
#[derive(Debug, Default)]
pub struct PairList {
    /// The pairs as they were added, each after a comma.
    text: Vec<u8>,
    /// The keys, one after the other.
    keys: String,
    /// The parts of `keys` and `text` that each pair has.
    pairs: Vec<(Range<usize>, Range<usize>)>,
}

impl PairList {
    /// The most bytes of a pair without its key and value.
    const FRAME: usize = 128;

    /// A list with room for so many small pairs.
    pub fn with_capacity(pairs: usize) -> Self {
        Self {
            text: Vec::with_capacity(pairs * 4 * Self::FRAME),
            keys: String::with_capacity(pairs * Self::FRAME / 2),
            pairs: Vec::with_capacity(pairs),
        }
    }

    pub fn add(&mut self, key: &Key, head: &Head, modify_index: u64, bytes: &[u8]) {
        let (text, mut digits) = (&mut self.text, itoa::Buffer::new());
        let (start, encoded) = (text.len(), bytes.len().div_ceil(3) * 4);
        text.reserve(Self::FRAME + key.as_str().len() + encoded);
        text.extend_from_slice(br#",{"LockIndex":0,"Key":"#);
        // Writing to memory cannot fail.
        let _ = serde_json::to_writer(&mut *text, key.as_str());
        text.extend_from_slice(br#","Flags":"#);
        text.extend_from_slice(digits.format(flags(head.uuid)).as_bytes());
        text.extend_from_slice(br#","Value":"#);
        if bytes.is_empty() {
            text.extend_from_slice(b"null");
        } else {
            text.push(b'"');
            let value = text.len();
            text.resize(value + encoded, 0);
            let _ = base64_engine().encode_slice(bytes, &mut text[value..]);
            text.push(b'"');
        }
        text.extend_from_slice(br#","CreateIndex":"#);
        text.extend_from_slice(digits.format(create_index(head)).as_bytes());
        text.extend_from_slice(br#","ModifyIndex":"#);
        text.extend_from_slice(digits.format(modify_index).as_bytes());
        text.push(b'}');
        let key_start = self.keys.len();
        self.keys.push_str(key.as_str());
        self.pairs.push((key_start..self.keys.len(), start..text.len()));
    }

    /// The number of bytes so far.
    pub const fn size(&self) -> usize {
        self.text.len()
    }

    /// The list, sorted by the text of its keys; `None` if it is empty.
    pub fn finish(self) -> Option<Vec<u8>> {
        let Self { mut text, keys, mut pairs } = self;
        let key_of = |(key, _): &(Range<usize>, _)| &keys[key.clone()];
        if !pairs.iter().map(key_of).is_sorted() {
            pairs.sort_unstable_by_key(key_of);
            let mut sorted = Vec::with_capacity(text.len() + 1);
            for (_, part) in pairs {
                sorted.extend_from_slice(&text[part]);
            }
            text = sorted;
        }
        *text.first_mut()? = b'[';
        text.push(b']');
        Some(text)
    }
}

/// Standard base64, with vector instructions where the processor has them.
fn base64_engine() -> &'static impl Engine {
    cfg_select! {
        any(target_arch = "x86_64", target_arch = "aarch64") => {
            use base64::engine::{Simd, general_purpose::PAD};
            use std::sync::LazyLock;

            static ENGINE: LazyLock<Simd> = LazyLock::new(|| Simd::standard(PAD));
            &*ENGINE
        }
        _ => &base64::engine::general_purpose::STANDARD,
    }
}

/// A list of keys, which are sorted and begin with `prefix`. What follows the first separator after
/// the prefix is left out, as in a list of files and folders.
pub fn key_list<'a>(
    keys: impl IntoIterator<Item = &'a Key>,
    prefix: &str,
    separator: &str,
) -> Vec<u8> {
    let mut names: Vec<&str> = Vec::new();
    for key in keys {
        let key = key.as_str();
        let rest = key.get(prefix.len()..).unwrap_or_default();
        let end = rest.find(separator).filter(|_| !separator.is_empty());
        let name = end.map_or(key, |at| &key[..prefix.len() + at + separator.len()]);
        if names.last() != Some(&name) {
            names.push(name);
        }
    }
    // Texts, whose serialization cannot fail.
    serde_json::to_vec(&names).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(prefix: &str, separator: &str) -> String {
        let keys = ["a", "a/b", "a/c/d", "a/c/e", "ab"].map(|key| Key::client(key).unwrap());
        let begins = |key: &&Key| key.as_str().starts_with(prefix);
        String::from_utf8(key_list(keys.iter().filter(begins), prefix, separator)).unwrap()
    }

    #[test]
    fn keys_are_listed_up_to_the_separator() {
        assert_eq!(listed("", ""), r#"["a","a/b","a/c/d","a/c/e","ab"]"#);
        assert_eq!(listed("", "/"), r#"["a","a/","ab"]"#);
        assert_eq!(listed("a/", "/"), r#"["a/b","a/c/"]"#);
        assert_eq!(listed("a", "/"), r#"["a","a/","ab"]"#);
        assert_eq!(listed("a/", "c/"), r#"["a/b","a/c/"]"#);
        assert_eq!(listed("x", "/"), "[]");
    }
}
