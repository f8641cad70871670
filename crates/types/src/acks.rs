//! On how many members a write must be on disk before it is acknowledged.

use std::fmt;
use std::num::NonZeroU8;
use std::str::FromStr;

use thiserror::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredAcks {
    Count(NonZeroU8),
    Majority,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("must be a number of nodes from 1 to 255, `majority` or `all`")]
pub struct RequiredAcksError;

const MAJORITY: u16 = 0x100;
const ALL: u16 = 0x101;

impl RequiredAcks {
    /// How many of so many members.
    pub fn of(self, members: usize) -> usize {
        match self {
            Self::Count(count) => count.get().into(),
            Self::Majority => members / 2 + 1,
            Self::All => members,
        }
    }

    pub fn bits(self) -> u16 {
        match self {
            Self::Count(count) => count.get().into(),
            Self::Majority => MAJORITY,
            Self::All => ALL,
        }
    }

    /// Nothing if no value has these bits.
    pub fn from_bits(bits: u16) -> Option<Self> {
        match bits {
            MAJORITY => Some(Self::Majority),
            ALL => Some(Self::All),
            count => Some(Self::Count(NonZeroU8::new(count.try_into().ok()?)?)),
        }
    }
}

impl fmt::Display for RequiredAcks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => count.fmt(f),
            Self::Majority => f.write_str("majority"),
            Self::All => f.write_str("all"),
        }
    }
}

impl FromStr for RequiredAcks {
    type Err = RequiredAcksError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = match text {
            "majority" => Self::Majority,
            "all" => Self::All,
            number => Self::Count(number.parse().map_err(|_error| RequiredAcksError)?),
        };
        // The parser of numbers also takes `+2` and `02`.
        if parsed.to_string() == text { Ok(parsed) } else { Err(RequiredAcksError) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_has_one_text_and_one_number() {
        let all = (0..=u16::MAX).filter_map(RequiredAcks::from_bits).collect::<Vec<_>>();
        assert_eq!(all.len(), 255 + 2);
        for acks in all {
            assert_eq!(RequiredAcks::from_bits(acks.bits()), Some(acks));
            assert_eq!(acks.to_string().parse(), Ok(acks));
        }
        for wrong in ["", "0", "-1", "+2", "02", "256", "most", " 2", "2 "] {
            assert_eq!(wrong.parse::<RequiredAcks>(), Err(RequiredAcksError), "{wrong:?}");
        }
    }

    #[test]
    fn a_majority_is_more_than_half() {
        let needed = |text: &str| {
            [1, 2, 3, 4, 5].map(|members| text.parse::<RequiredAcks>().unwrap().of(members))
        };
        assert_eq!(needed("majority"), [1, 2, 2, 3, 3]);
        assert_eq!(needed("all"), [1, 2, 3, 4, 5]);
        assert_eq!(needed("2"), [2; 5]);
    }
}
