//! The names that the keys of a workload have on a server.

use std::borrow::Cow;

/// The last digits of a key's number, in which the keys of a group differ.
const DIGITS: u8 = 2;

/// Number of keys in a group.
pub const GROUP: u64 = 10_u64.pow(DIGITS as u32);

/// How a connection translates the keys of a workload, such as `bench/00012/00012345`. Groups let
/// single requests and lists use the same data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// The key is unchanged.
    Plain,
    /// The key is below the prefix of its group: `bench/00012/000123/45`.
    Grouped,
    /// The key stands for its whole group, `bench/00012/000123`, which a read lists.
    Lists,
}

impl Layout {
    pub fn key(self, key: &str) -> Cow<'_, str> {
        let group = || &key[..key.len() - usize::from(DIGITS)];
        match self {
            Self::Plain => key.into(),
            Self::Grouped => format!("{}/{}", group(), &key[group().len()..]).into(),
            Self::Lists => group().into(),
        }
    }

    /// Number of keys that a read returns.
    pub fn keys_per_read(self) -> u64 {
        if self == Self::Lists { GROUP } else { 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::key_name;

    #[test]
    fn a_list_contains_exactly_the_keys_of_one_group() {
        let prefix = format!("{}/", Layout::Lists.key(&key_name(1_234)));
        let is_listed = |number: &u64| Layout::Grouped.key(&key_name(*number)).starts_with(&prefix);
        let listed: Vec<u64> = (0..20_000).filter(is_listed).collect();
        assert_eq!(listed, (1_200..1_200 + Layout::Lists.keys_per_read()).collect::<Vec<_>>());
    }
}
