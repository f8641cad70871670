//! The metadata of a key or prefix, with its permission bits. It is a record of its own beside the
//! value.

use std::fmt;
use std::num::NonZeroU8;
use std::str::FromStr;
use std::time::Duration;

use thiserror::Error;

use crate::acks::RequiredAcks;
use crate::id::{GroupId, UserId};

/// What `_metadata` sets. Exactly one metadata governs a key: its own, else that of the nearest
/// ancestor that has some. Fields that are not set there have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// Owns the key instead of its first writer.
    pub owner: Option<UserId>,
    /// The group that the middle four bits apply to.
    pub group: Option<GroupId>,
    pub mode: Option<Mode>,
    /// The default TTL of values written here.
    pub ttl: Option<Duration>,
    /// On how many nodes a write must be on disk before it is acknowledged, unless it says so itself. From format 3
    /// on.
    pub acks: Option<RequiredAcks>,
    /// The same for the number of sites. From format 4 on.
    pub sites: Option<NonZeroU8>,
}

impl Meta {
    /// Empty metadata is stored as a tombstone.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The mode that applies.
    pub fn effective_mode(&self) -> Mode {
        self.mode.unwrap_or(Mode::DEFAULT)
    }

    /// Takes the permissions away that `limit` does not grant.
    pub fn limit_mode(&mut self, limit: Mode) {
        let limited = self.effective_mode().and(limit);
        if limited != self.effective_mode() {
            self.mode = Some(limited);
        }
    }
}

/// Twelve permission bits, high to low: owner `cdwr`, group `cdwr`, others `cdwr`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mode(u16);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Write a key that is absent.
    Create,
    /// Delete a key, or shorten its TTL.
    Delete,
    /// Write a key that exists.
    Write,
    Read,
}

/// Whom four of the bits apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Owner,
    /// Members of the key's group.
    Group,
    Others,
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ModeError {
    /// More than 12 bits.
    #[error("mode {0} is out of range; it has 12 bits: 0 to 4095 (0xFFF)")]
    OutOfRange(u64),
    /// Not `cdwr` three times, with `-` for missing bits.
    #[error(
        "mode {0:?} is malformed; it is twelve characters, `cdwr` three times (owner, group, \
         others) with `-` for what is not allowed, for example cdwr--wr---r{hint}",
        hint = unix_hint(.0)
    )]
    Malformed(String),
}

/// What to write instead of a Unix mode.
fn unix_hint(text: &str) -> String {
    let hint = |mode| format!("; the Unix mode {text} corresponds to {mode}");
    Mode::from_unix(text).map_or_default(hint)
}

const LETTERS: [u8; 4] = *b"cdwr";

impl Mode {
    /// `cdwr--wr---r`: applies if nothing else is set.
    pub const DEFAULT: Self = Self(0xF31);
    /// `cdwr--------`: only for the owner.
    pub const PRIVATE: Self = Self(0xF00);

    pub fn from_bits(bits: u64) -> Result<Self, ModeError> {
        match u16::try_from(bits) {
            Ok(bits) if bits <= 0xFFF => Ok(Self(bits)),
            _ => Err(ModeError::OutOfRange(bits)),
        }
    }

    /// The nearest equivalent of a Unix file mode, such as `0640` or `rw-r-----`. Only a hint in an
    /// error: `create` and `delete` have no equivalent there and follow `w`, and `x` has none here.
    fn from_unix(text: &str) -> Option<Self> {
        let octal = text.strip_prefix("0o").unwrap_or(text);
        let digits = octal.get(octal.len().checked_sub(3)?..)?;
        let is_octal = octal.len() <= 4 && octal.bytes().all(|byte| matches!(byte, b'0'..=b'7'));
        let classes: Vec<u16> = if is_octal {
            digits.bytes().map(|digit| u16::from(digit - b'0') >> 1).collect()
        } else {
            unix_letters(text)?
        };
        // Of each class: bit 0 is write, bit 1 is read.
        let bits = |class: &u16| ((class & 1) * 0b1110) | (class >> 1);
        Some(Self(classes.iter().fold(0, |mode, class| mode << 4 | bits(class))))
    }

    /// 0 to 4095.
    pub const fn bits(self) -> u16 {
        self.0
    }

    /// The permissions that both modes grant.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub const fn allows(self, class: Class, permission: Permission) -> bool {
        let shift = match class {
            Class::Owner => 8,
            Class::Group => 4,
            Class::Others => 0,
        };
        let bit = match permission {
            Permission::Create => 3,
            Permission::Delete => 2,
            Permission::Write => 1,
            Permission::Read => 0,
        };
        self.0 >> (shift + bit) & 1 == 1
    }
}

/// Reads `rwxr-xr-x`: for each class `w` as bit 0 and `r` as bit 1.
fn unix_letters(text: &str) -> Option<Vec<u16>> {
    let class = |letters: &[u8]| match letters {
        [read @ (b'r' | b'-'), write @ (b'w' | b'-'), b'x' | b'-'] => {
            Some(u16::from(*read == b'r') << 1 | u16::from(*write == b'w'))
        }
        _ => None,
    };
    (text.len() == 9).then(|| text.as_bytes().chunks(3).map(class).collect())?
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, letter) in LETTERS.iter().cycle().take(12).enumerate() {
            let set = self.0 >> (11 - index) & 1 == 1;
            write!(f, "{}", if set { char::from(*letter) } else { '-' })?;
        }
        Ok(())
    }
}

impl FromStr for Mode {
    type Err = ModeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let malformed = || ModeError::Malformed(text.to_owned());
        if text.len() != 12 {
            return Err(malformed());
        }
        let mut bits = 0;
        for (byte, letter) in text.bytes().zip(LETTERS.iter().cycle()) {
            bits = bits << 1 | u16::from(byte == *letter);
            if byte != *letter && byte != b'-' {
                return Err(malformed());
            }
        }
        Ok(Self(bits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_reads_as_documented() {
        assert_eq!(Mode::DEFAULT.to_string(), "cdwr--wr---r");
        assert_eq!("cdwr--wr---r".parse(), Ok(Mode::DEFAULT));
    }

    #[test]
    fn every_mode_parses_from_its_text() {
        for bits in 0..=0xFFF {
            let mode = Mode::from_bits(bits).unwrap();
            assert_eq!(mode.to_string().parse(), Ok(mode));
        }
    }

    #[test]
    fn one_bit_over_and_misplaced_letters_are_refused() {
        assert_eq!(Mode::from_bits(0x1000), Err(ModeError::OutOfRange(0x1000)));
        for text in ["", "cdwr--wr---", "cdwr--wr---rr", "rwdc--wr---r", "cdwr--wr---x", "éééééé"]
        {
            assert_eq!(text.parse::<Mode>(), Err(ModeError::Malformed(text.to_owned())));
        }
    }

    #[test]
    fn a_unix_mode_is_refused_with_the_nearest_mode_here() {
        for (unix, here) in [
            ("700", "cdwr--------"),
            ("0600", "cdwr--------"),
            ("0o644", "cdwr---r---r"),
            ("755", "cdwr---r---r"),
            ("777", "cdwrcdwrcdwr"),
            ("720", "cdwrcdw-----"),
            ("rwxr-xr-x", "cdwr---r---r"),
            ("rw-r-----", "cdwr---r----"),
        ] {
            let error = unix.parse::<Mode>().unwrap_err().to_string();
            assert!(error.ends_with(&format!("corresponds to {here}")), "{unix}: {error}");
        }
        for other in ["+r", "u+rw", "a+rwx", "788", "77", "01777", "rwxrwxrwt", "", "é7"] {
            let error = other.parse::<Mode>().unwrap_err().to_string();
            assert!(error.ends_with("for example cdwr--wr---r"), "{other}: {error}");
        }
    }

    #[test]
    fn each_bit_belongs_to_one_class_and_permission() {
        use Class::{Group, Others, Owner};
        use Permission::{Create, Delete, Read, Write};
        let table = [Owner, Group, Others]
            .into_iter()
            .flat_map(|class| [Create, Delete, Write, Read].map(|permission| (class, permission)));
        for (index, (class, permission)) in table.enumerate() {
            let only = Mode::from_bits(1 << (11 - index)).unwrap();
            assert!(only.allows(class, permission));
            let rest = Mode::from_bits(u64::from(!only.bits() & 0xFFF)).unwrap();
            assert!(!rest.allows(class, permission));
        }
    }
}
