//! The requests of a run: their keys and values.
//!
//! All of it follows from a seed, so every server gets the same requests.

use std::sync::Arc;

use bytes::Bytes;
use rand::distr::{Alphanumeric, Uniform};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use rand_distr::Zipf;

use crate::number::{float, whole};

/// Keys below one prefix, about as many as in real data.
const KEYS_PER_FOLDER: u64 = 1_000;

/// A prime above [`MOST_KEYS`]: multiplying by it spreads ranks over all keys without repeats.
const SPREAD: u64 = 4_294_967_291;

/// The most keys a workload may have.
pub const MOST_KEYS: u64 = 100_000_000;

/// The mix of requests.
#[derive(Debug, Clone, PartialEq)]
pub struct Workload {
    /// The prefix of all keys.
    pub prefix: String,
    /// The number of keys.
    pub keys: u64,
    /// The size of each value in bytes.
    pub value_size: usize,
    /// The share of reads in percent.
    pub reads: u8,
    /// How often each key is used.
    pub choice: KeyChoice,
    /// Puts in one request; 1 is a plain put.
    pub batch: usize,
    /// The seed of all random choices.
    pub seed: u64,
}

/// How often each key is used.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum KeyChoice {
    /// All equally often.
    Uniform,
    /// A few very often: the key of rank `r` in proportion to `r` to the power of minus this.
    Zipf(f64),
}

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Reads one key.
    Get(String),
    /// Writes one key.
    Put(String, Bytes),
    /// Writes several keys in one request.
    PutAll(Vec<(String, Bytes)>),
}

/// Returns the key with this number, a path that all measured servers accept.
pub fn key_name(prefix: &str, number: u64) -> String {
    format!("{prefix}/{:05}/{:08}", number / KEYS_PER_FOLDER, number)
}

/// The endless sequence of requests of one connection.
#[derive(Debug)]
pub struct Requests {
    workload: Workload,
    values: Arc<ValuePool>,
    picker: Picker,
    rng: SmallRng,
}

impl Requests {
    /// Every connection number has its own sequence.
    pub fn new(workload: &Workload, values: Arc<ValuePool>, connection: u64) -> Self {
        let rng = SmallRng::seed_from_u64(workload.seed.wrapping_mul(SPREAD) ^ connection);
        Self { workload: workload.clone(), values, picker: Picker::new(workload), rng }
    }

    /// Returns the next request.
    pub fn draw(&mut self) -> Request {
        if self.rng.random_range(0..100) < self.workload.reads {
            return Request::Get(self.key());
        }
        if self.workload.batch == 1 {
            let (key, value) = self.pair();
            return Request::Put(key, value);
        }
        Request::PutAll(self.different_pairs())
    }

    /// Returns pairs with different keys, if there are enough keys: etcd refuses a transaction that writes a key twice.
    fn different_pairs(&mut self) -> Vec<(String, Bytes)> {
        let first = self.picker.draw(&mut self.rng);
        (0..self.workload.batch as u64)
            .map(|step| first.wrapping_add(step.wrapping_mul(SPREAD)) % self.picker.keys)
            .map(|number| {
                (key_name(&self.workload.prefix, number), self.values.draw(&mut self.rng))
            })
            .collect()
    }

    fn pair(&mut self) -> (String, Bytes) {
        (self.key(), self.values.draw(&mut self.rng))
    }

    fn key(&mut self) -> String {
        key_name(&self.workload.prefix, self.picker.draw(&mut self.rng))
    }
}

/// The start and end of a value that is an object.
const FRAME: (&str, &str) = (r#"{"v":""#, r#""}"#);

/// Bytes of the shortest object. Shorter values are strings.
pub const MIN_OBJECT_SIZE: usize = FRAME.0.len() + FRAME.1.len();

/// How many different values there are: enough that compression does not make a server look faster, few enough to be
/// made before the measurement.
const POOL: usize = 1_024;

/// The limit of their total size.
const POOL_BYTES: usize = 64 << 20;

/// Random values of one size.
#[derive(Debug)]
pub struct ValuePool {
    values: Vec<Bytes>,
}

impl ValuePool {
    /// Makes JSON texts of exactly `size` bytes, but at least 2.
    pub fn new(size: usize, seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let (open, close) = if size < MIN_OBJECT_SIZE { ("\"", "\"") } else { FRAME };
        let length = size.saturating_sub(open.len() + close.len());
        let value = |_| Bytes::from(format!("{open}{}{close}", text(&mut rng, length)));
        Self { values: (0..(POOL_BYTES / size.max(1)).clamp(1, POOL)).map(value).collect() }
    }

    /// Returns one of them at random.
    pub fn draw(&self, rng: &mut SmallRng) -> Bytes {
        self.values[rng.random_range(0..self.values.len())].clone()
    }
}

/// Draws the numbers of keys.
#[derive(Debug, Clone)]
pub struct Picker {
    keys: u64,
    choice: Distribution,
}

#[derive(Debug, Clone)]
enum Distribution {
    Uniform(Uniform<u64>),
    Zipf(Zipf<f64>),
}

impl Picker {
    /// Takes at least one key; an invalid exponent means a uniform choice.
    pub fn new(workload: &Workload) -> Self {
        let keys = workload.keys.clamp(1, MOST_KEYS);
        let zipf = match workload.choice {
            KeyChoice::Uniform => None,
            KeyChoice::Zipf(exponent) => Zipf::new(float(keys), exponent).ok(),
        };
        let choice = zipf.map_or_else(|| Distribution::uniform(keys), Distribution::Zipf);
        Self { keys, choice }
    }

    /// Returns the number of the next key.
    pub fn draw(&self, rng: &mut impl Rng) -> u64 {
        match &self.choice {
            Distribution::Uniform(uniform) => rng.sample(uniform),
            Distribution::Zipf(zipf) => self.of_rank(whole(rng.sample(zipf))),
        }
    }

    /// Returns the key of a rank; the most frequent keys are not next to each other.
    fn of_rank(&self, rank: u64) -> u64 {
        rank.saturating_sub(1).wrapping_mul(SPREAD) % self.keys
    }
}

impl Distribution {
    fn uniform(keys: u64) -> Self {
        Self::Uniform(Uniform::new(0, keys).expect("there is at least one key"))
    }
}

/// Returns random letters and digits.
fn text(rng: &mut impl Rng, length: usize) -> String {
    (0..length).map(|_| char::from(rng.sample(Alphanumeric))).collect()
}

#[cfg(test)]
mod tests;
