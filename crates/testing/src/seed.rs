//! Random choices that can be repeated, and the number of rounds.

use std::env;

use rand::SeedableRng as _;
use rand::rngs::StdRng;

/// Determines all random choices of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u64);

impl Seed {
    /// The seed in `KVS_SEED`.
    pub fn given() -> Option<Self> {
        number("KVS_SEED").map(Self)
    }

    /// The seed in `KVS_FIRST_SEED`, or a constant. `scripts/cargo` derives that variable from the commit, and
    /// `scripts/rounds` draws a new one.
    pub(crate) fn first() -> Self {
        Self(number("KVS_FIRST_SEED").unwrap_or(1))
    }

    /// Takes the given seed, or else that of the commit. Prints it, so that a failure can be repeated.
    pub fn choose() -> Self {
        let seed = Self::given().unwrap_or_else(Self::first);
        println!("seed {}; repeat with KVS_SEED={}", seed.0, seed.0);
        seed
    }

    /// Random choices that only depend on the seed and `part`.
    pub fn part(self, part: u64) -> StdRng {
        StdRng::seed_from_u64(self.0 ^ part.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
}

/// The number of rounds in `KVS_ROUNDS`, or `default`.
pub fn rounds(default: u64) -> u64 {
    number("KVS_ROUNDS").unwrap_or(default)
}

fn number(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is a whole number, not {text:?}")))
}
