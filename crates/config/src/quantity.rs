//! Durations and sizes, written as a whole number and a unit: `30s`, `64MiB`.

use std::fmt;

#[derive(Debug)]
pub(crate) struct Kind {
    pub(crate) noun: &'static str,
    /// Names and factors, greatest first. The last factor is 1.
    pub(crate) units: &'static [(&'static str, u64)],
    /// The units, for errors.
    pub(crate) listed: &'static str,
    /// The unit to suggest for a number without one.
    pub(crate) bare: &'static str,
    pub(crate) example: &'static str,
    pub(crate) max: u64,
}

/// Why a text is not a duration or size. The message begins with the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// A number without a unit.
    #[error("{text} has no unit: write a whole number and {units}, such as {write}")]
    NoUnit {
        /// The invalid text.
        text: String,
        /// The valid units.
        units: &'static str,
        /// The same number with the most likely unit.
        write: String,
    },
    /// Not a number and a valid unit.
    #[error("{text} is not a {noun}: write a whole number and {units}, such as {example}")]
    Malformed {
        /// The invalid text.
        text: String,
        /// `duration` or `size`.
        noun: &'static str,
        /// The valid units.
        units: &'static str,
        /// A valid text.
        example: &'static str,
    },
    /// Greater than the maximum of all settings and requests.
    #[error("{text} is too much: a {noun} is at most {max}")]
    TooMuch {
        /// The invalid text.
        text: String,
        /// `duration` or `size`.
        noun: &'static str,
        /// The maximum.
        max: String,
    },
}

impl Kind {
    /// Returns the number of the smallest unit.
    pub(crate) fn parse(&self, text: &str) -> Result<u64, QuantityError> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        if number.is_empty() {
            return Err(self.malformed(text));
        }
        let factor = self.factor(text, unit)?;
        // Parsing digits fails only if the number is too large.
        let value = number.parse::<u64>().ok().and_then(|number| number.checked_mul(factor));
        value.filter(|value| *value <= self.max).ok_or_else(|| self.too_much(text))
    }

    fn factor(&self, text: &str, unit: &str) -> Result<u64, QuantityError> {
        if unit.is_empty() {
            return Err(self.no_unit(text));
        }
        let known = self.units.iter().find(|(name, _)| *name == unit);
        known.map(|(_, factor)| *factor).ok_or_else(|| self.malformed(text))
    }

    /// Writes `value` in the greatest unit that divides it.
    pub(crate) fn write(&self, value: u64, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |(_, factor): &&(&str, u64)| value != 0 && value.is_multiple_of(*factor);
        match self.units.iter().find(fits) {
            Some((unit, factor)) => write!(out, "{}{unit}", value / factor),
            None => write!(out, "0{}", self.bare),
        }
    }

    fn no_unit(&self, text: &str) -> QuantityError {
        let write = format!("{text}{}", self.bare);
        QuantityError::NoUnit { text: text.to_owned(), units: self.listed, write }
    }

    fn malformed(&self, text: &str) -> QuantityError {
        let text = text.to_owned();
        let Self { noun, listed, example, .. } = *self;
        QuantityError::Malformed { text, noun, units: listed, example }
    }

    fn too_much(&self, text: &str) -> QuantityError {
        let max = fmt::from_fn(|out| self.write(self.max, out)).to_string();
        QuantityError::TooMuch { text: text.to_owned(), noun: self.noun, max }
    }
}

/// Implements text, serde and the schema for a newtype over the number of its smallest unit.
macro_rules! quantity {
    ($name:ident, $kind:expr, $title:literal, $pattern:literal) => {
        impl std::str::FromStr for $name {
            type Err = QuantityError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $kind.parse(text).map(Self)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                $kind.write(self.0, out)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let text = <std::borrow::Cow<'de, str>>::deserialize(from)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn inline_schema() -> bool {
                true
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "title": $title, "pattern": $pattern })
            }
        }
    };
}

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

static DURATION: Kind = Kind {
    noun: "duration",
    units: &[("d", DAY), ("h", HOUR), ("m", MINUTE), ("s", SECOND), ("ms", 1)],
    listed: "ms, s, m, h or d",
    bare: "s",
    example: "30s",
    // A hundred years. Added to any time, this fits into the 48 bits of a timestamp.
    max: 36_500 * DAY,
};

/// A whole number of milliseconds, at most a hundred years.
///
/// Written with one of the units `ms`, `s`, `m`, `h` and `d`. `Display` uses the greatest unit that divides it, such as `30d`
/// for `720h`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Duration(u64);

quantity!(Duration, DURATION, "a duration such as 30s", "^[0-9]+(ms|s|m|h|d)$");

impl Duration {
    /// The longest duration that can be written.
    pub const MAX: Self = Self(36_500 * DAY);

    /// `count` milliseconds.
    pub const fn millis(count: u32) -> Self {
        Self(count as u64)
    }

    /// `count` seconds.
    pub const fn seconds(count: u16) -> Self {
        Self(count as u64 * SECOND)
    }

    /// `count` minutes.
    pub const fn minutes(count: u16) -> Self {
        Self(count as u64 * MINUTE)
    }

    /// `count` hours.
    pub const fn hours(count: u16) -> Self {
        Self(count as u64 * HOUR)
    }

    /// `count` days.
    pub const fn days(count: u8) -> Self {
        Self(count as u64 * DAY)
    }

    /// The duration in milliseconds.
    pub const fn as_millis(self) -> u64 {
        self.0
    }
}

impl From<Duration> for std::time::Duration {
    fn from(duration: Duration) -> Self {
        Self::from_millis(duration.0)
    }
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const TIB: u64 = 1 << 40;

static SIZE: Kind = Kind {
    noun: "size",
    units: &[("TiB", TIB), ("GiB", GIB), ("MiB", MIB), ("KiB", KIB), ("B", 1)],
    listed: "B, KiB, MiB, GiB or TiB",
    bare: "B",
    example: "64MiB",
    // More than any machine has, and sums do not overflow.
    max: 1024 * TIB,
};

/// A whole number of bytes, at most 1024 TiB.
///
/// Written with one of the units `B`, `KiB`, `MiB`, `GiB` and `TiB`. `Display` uses the greatest unit that divides it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Size(u64);

quantity!(Size, SIZE, "a size such as 64MiB", "^[0-9]+(B|KiB|MiB|GiB|TiB)$");

impl Size {
    /// `count` bytes.
    pub const fn bytes(count: u32) -> Self {
        Self(count as u64)
    }

    /// `count` KiB.
    pub const fn kib(count: u32) -> Self {
        Self(count as u64 * KIB)
    }

    /// `count` MiB.
    pub const fn mib(count: u16) -> Self {
        Self(count as u64 * MIB)
    }

    /// `count` GiB.
    pub const fn gib(count: u16) -> Self {
        Self(count as u64 * GIB)
    }

    /// The size in bytes.
    pub const fn as_bytes(self) -> u64 {
        self.0
    }

    /// The size in bytes. Sizes that do not fit into memory become the maximum.
    pub fn as_len(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}
