//! Records all writes of a test, and checks the final values of the nodes against them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use kvs_system::time::{Clock as _, SystemClock};
use rand::RngExt as _;
use tokio::sync::watch;

use crate::seed::Seed;

/// The largest clock offset in milliseconds. Nodes accept writes despite it.
pub(crate) const MAX_SKEW: u64 = 4_000;

#[derive(Debug)]
pub(crate) struct Ledger {
    seed: Seed,
    writes: AtomicU64,
    acknowledged: watch::Sender<u64>,
    keys: Mutex<BTreeMap<String, Vec<Attempt>>>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    number: u64,
    is_delete: bool,
    /// The lowest timestamp that a node may have given it.
    earliest: u64,
    /// If it was acknowledged: its timestamp, or `earliest` if the response did not contain it.
    acknowledged: Option<u64>,
}

/// The state of a key on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyState {
    /// The number of the write, and its timestamp.
    Value(u64, u64),
    /// The timestamp of the tombstone.
    Deleted(u64),
    /// No value and no tombstone.
    Absent,
}

impl Ledger {
    pub(crate) fn new(seed: Seed) -> Self {
        let acknowledged = watch::Sender::new(0);
        Self { seed, writes: AtomicU64::new(0), acknowledged, keys: Mutex::default() }
    }

    /// The value that a write contains. It follows from the seed.
    pub(crate) fn text(&self, number: u64) -> String {
        let mut random = self.seed.part(!number);
        let large = random.random_ratio(1, 64);
        let length = random.random_range(if large { 40_000..100_000 } else { 0..400 });
        let letters = (0..length).map(|_| char::from(random.random_range(b'a'..=b'z')));
        let noise: String = letters.collect();
        format!(r#"{{"write":{number},"noise":"{noise}"}}"#)
    }

    /// The number of the write that contained this value.
    ///
    /// # Errors
    ///
    /// No write contained exactly these bytes.
    pub(crate) fn number(&self, text: &[u8]) -> Result<u64, String> {
        let text = str::from_utf8(text).map_err(|error| error.to_string())?;
        let number = text.strip_prefix(r#"{"write":"#).and_then(|rest| rest.split(',').next());
        let number: Option<u64> = number.and_then(|number| number.parse().ok());
        let known = number.filter(|number| *number < self.writes.load(Ordering::Relaxed));
        let same = known.filter(|number| text == self.text(*number));
        same.ok_or_else(|| format!("a value that no client wrote: {text:.80}"))
    }

    /// Records a write before it is sent, and returns its number.
    pub(crate) fn begin(&self, key: &str, is_delete: bool) -> u64 {
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        let earliest = SystemClock.now().0 - MAX_SKEW;
        let attempt = Attempt { number, is_delete, earliest, acknowledged: None };
        self.keys().entry(key.to_owned()).or_default().push(attempt);
        number
    }

    /// `timestamp` is that in the response, if any.
    pub(crate) fn acknowledge(&self, key: &str, number: u64, timestamp: Option<u64>) {
        let mut keys = self.keys();
        let attempts = keys.entry(key.to_owned()).or_default();
        for attempt in attempts.iter_mut().filter(|attempt| attempt.number == number) {
            attempt.acknowledged = Some(timestamp.unwrap_or(attempt.earliest));
        }
        drop(keys);
        self.acknowledged.send_modify(|count| *count += 1);
    }

    /// The number of acknowledged writes.
    pub(crate) fn acknowledged(&self) -> watch::Receiver<u64> {
        self.acknowledged.subscribe()
    }

    pub(crate) fn key_names(&self) -> Vec<String> {
        self.keys().keys().cloned().collect()
    }

    /// Checks the final state of a key.
    ///
    /// # Errors
    ///
    /// No client made this write, or an acknowledged write has a later timestamp: it was lost.
    pub(crate) fn check(&self, key: &str, state: KeyState) -> Result<(), String> {
        let keys = self.keys();
        let attempts = keys.get(key).map(Vec::as_slice).unwrap_or_default();
        let (timestamp, known) = match state {
            KeyState::Value(number, timestamp) => {
                (timestamp, attempts.iter().any(|it| it.number == number && !it.is_delete))
            }
            KeyState::Deleted(timestamp) => (timestamp, attempts.iter().any(|it| it.is_delete)),
            KeyState::Absent => (0, true),
        };
        if !known {
            return Err(format!("{key}: no client requested {state:?}"));
        }
        let later = |it: &&Attempt| it.acknowledged.is_some_and(|it| it > timestamp);
        match attempts.iter().find(later) {
            None => Ok(()),
            Some(lost) => {
                Err(format!("{key}: {lost:?} was acknowledged, but the state is {state:?}"))
            }
        }
    }

    fn keys(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Attempt>>> {
        self.keys.lock().unwrap()
    }
}
