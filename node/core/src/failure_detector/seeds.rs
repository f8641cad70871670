//! What is known of each seed: when to resolve it, its addresses, and what happened when they were tried.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use rand::{Rng, RngExt as _};
use thiserror::Error;

use super::FailureDetector;
use super::discovery::ASKED;
use super::swim::SwimIdentity;

/// Delay after the first attempt. It doubles from there.
const FIRST: Duration = Duration::from_millis(200);

/// The longest delay. Seeds are resolved as long as the node runs: any may return with another
/// address, and a partition may have a seed on its other side.
const LONGEST: Duration = Duration::from_secs(10);

/// For this many attempts, known addresses are asked too: other nodes start along with this one,
/// and early responses lack them.
const EAGER: u32 = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeedState {
    /// No attempt has ended yet, or none since the node that last answered became unreachable.
    Untried,
    ThisNode,
    /// Its nodes are among the reachable ones. An empty node relies on that before it founds a cluster.
    Answers,
    /// The last errors, of at most three addresses.
    Fails(Vec<SeedFailure>),
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SeedFailure {
    #[error("its name cannot be resolved: {0}")]
    Unresolved(String),
    #[error("peer port {address}: {error}")]
    NoAnswer { address: SocketAddr, error: String },
    /// The seed answers at the address that is configured here, but not at the one that it advertises.
    #[error("it advertises {address}, so check `advertise_address` on that node: {error}")]
    WrongAddress { address: SocketAddr, error: String },
}

impl FailureDetector {
    /// What the seeds were last resolved to, and the addresses that they advertise.
    pub fn seed_addresses(&self) -> Vec<SocketAddr> {
        self.seeds.with_advertised().into_iter().collect()
    }

    /// In the order of the configuration.
    pub fn seeds(&self) -> Vec<SeedState> {
        self.seeds.all.iter().map(|seed| self.state_of_seed(seed)).collect()
    }

    /// Of a name with several addresses, all must answer, but only those of one family: a node need not listen on both.
    fn state_of_seed(&self, seed: &Seed) -> SeedState {
        if let Some(error) = &seed.error {
            return SeedState::Fails(vec![SeedFailure::Unresolved(error.clone())]);
        }
        let mut failures = Vec::new();
        for is_in_family in [SocketAddr::is_ipv4, SocketAddr::is_ipv6] {
            let family = seed.addresses.iter().filter(|address| is_in_family(address));
            let states: Vec<_> = family.map(|address| self.state_of_address(*address)).collect();
            let answers =
                |state: &SeedState| matches!(state, SeedState::Answers | SeedState::ThisNode);
            if !states.is_empty() && states.iter().all(answers) {
                let has_others = states.contains(&SeedState::Answers);
                return if has_others { SeedState::Answers } else { SeedState::ThisNode };
            }
            for state in states {
                if let SeedState::Fails(failure) = state {
                    failures.extend(failure);
                }
            }
        }
        failures.truncate(ASKED);
        if failures.is_empty() { SeedState::Untried } else { SeedState::Fails(failures) }
    }

    fn state_of_address(&self, address: SocketAddr) -> SeedState {
        if address == self.me.gossip {
            return SeedState::ThisNode;
        }
        if self.roster.is_at(address) && self.roster.introduced().any(|info| info.gossip == address)
        {
            return SeedState::Answers;
        }
        let seed = match self.seeds.pulls.get(&address) {
            None => return SeedState::Untried,
            Some(Ok(seed)) if seed.node == self.me.node => return SeedState::ThisNode,
            Some(Ok(seed)) => seed,
            Some(Err(error)) => {
                let error = error.clone();
                return SeedState::Fails(vec![SeedFailure::NoAnswer { address, error }]);
            }
        };
        let error = match self.seeds.pulls.get(&seed.gossip) {
            Some(Err(error)) => error.clone(),
            Some(Ok(there)) if there.node != seed.node => "another node answers there".to_owned(),
            _ if self.roster.introduced().any(|info| info.node == seed.node) => {
                return SeedState::Answers;
            }
            None | Some(Ok(_)) => return SeedState::Untried,
        };
        SeedState::Fails(vec![SeedFailure::WrongAddress { address: seed.gossip, error }])
    }
}

#[derive(Debug)]
pub(super) struct Seeds {
    all: Vec<Seed>,
    /// For the addresses of seeds and those that they advertise: which node answered the last pull, or why none did.
    pulls: BTreeMap<SocketAddr, Result<SwimIdentity, String>>,
}

#[derive(Clone, Debug, Default)]
struct Seed {
    /// Since the last restart of the search.
    attempts: u32,
    /// When to resolve it next; nothing while it is being resolved.
    due: Option<Duration>,
    /// As last resolved. Sorted, since a name server may change their order each time.
    addresses: BTreeSet<SocketAddr>,
    /// Why it was not resolved the last time.
    error: Option<String>,
}

impl Seeds {
    /// All due at once.
    pub(super) fn new(count: usize) -> Self {
        let seed = Seed { due: Some(Duration::ZERO), ..Seed::default() };
        Self { all: vec![seed; count], pulls: BTreeMap::new() }
    }

    pub(super) fn set_addresses(&mut self, seed: usize, found: Result<Vec<SocketAddr>, String>) {
        if let Some(seed) = self.all.get_mut(seed) {
            seed.addresses = found.iter().flatten().copied().collect();
            seed.error = found.err();
        }
        let wanted = self.with_advertised();
        self.pulls.retain(|address, _| wanted.contains(address));
    }

    pub(super) fn note_pull(&mut self, from: SocketAddr, result: Result<SwimIdentity, String>) {
        if self.with_advertised().contains(&from) {
            self.pulls.insert(from, result);
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.all.iter().flat_map(|seed| &seed.addresses).copied()
    }

    fn with_advertised(&self) -> BTreeSet<SocketAddr> {
        let advertised =
            |address: SocketAddr| Some(self.pulls.get(&address)?.as_ref().ok()?.gossip);
        self.addresses().chain(self.addresses().filter_map(advertised)).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// For a node that reaches no other any more.
    pub(super) fn begin_again(&mut self, now: Duration) {
        for seed in &mut self.all {
            seed.attempts = 0;
            seed.due = seed.due.map(|due| due.min(now));
        }
    }

    /// Whether a seed is due. It then counts as being resolved.
    pub(super) fn take_due(&mut self, seed: usize, now: Duration) -> bool {
        let seed = self.all.get_mut(seed);
        seed.is_some_and(|seed| seed.due.take_if(|due| *due <= now).is_some())
    }

    /// Whether responses still lack nodes that are starting.
    pub(super) fn is_eager(&self, seed: usize) -> bool {
        self.all.get(seed).is_some_and(|seed| seed.attempts < EAGER)
    }

    /// Schedules the next resolution, whether or not this one succeeded. Nothing if the seed was
    /// not being resolved.
    pub(super) fn resolved(
        &mut self,
        seed: usize,
        now: Duration,
        rng: &mut impl Rng,
    ) -> Option<Duration> {
        let seed = self.all.get_mut(seed).filter(|seed| seed.due.is_none())?;
        let wait = FIRST.saturating_mul(1 << seed.attempts.min(10)).min(LONGEST);
        seed.attempts = seed.attempts.saturating_add(1);
        seed.due = Some(now + wait.mul_f64(rng.random_range(0.75..1.25)));
        seed.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;
    use rand::rngs::SmallRng;

    const NOW: Duration = Duration::from_secs(100);

    #[test]
    fn waits_double_from_a_fifth_of_a_second_to_ten_seconds_with_jitter() {
        let (mut seeds, mut rng) = (Seeds::new(1), SmallRng::seed_from_u64(1));
        let mut now = NOW;
        for expected in [0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10.0, 10.0] {
            assert!(seeds.take_due(0, now));
            let due = seeds.resolved(0, now, &mut rng).unwrap();
            let wait = due.as_secs_f64() - now.as_secs_f64();
            assert!((0.75..1.25).contains(&(wait / expected)), "{wait} for {expected}");
            assert!(!seeds.take_due(0, due.saturating_sub(Duration::from_nanos(1))));
            now = due;
        }
    }

    #[test]
    fn an_isolated_node_resolves_seeds_at_once_but_not_twice() {
        let (mut seeds, mut rng) = (Seeds::new(1), SmallRng::seed_from_u64(1));
        for _ in 0..9 {
            seeds.all[0].due = None;
            seeds.resolved(0, NOW, &mut rng);
        }
        assert!(!seeds.take_due(0, NOW));
        seeds.begin_again(NOW);
        assert!(seeds.take_due(0, NOW));
        seeds.begin_again(NOW);
        assert!(!seeds.take_due(0, NOW), "it is being resolved");
        let due = seeds.resolved(0, NOW, &mut rng).unwrap();
        assert!(due < NOW + Duration::from_millis(250));
        assert_eq!(seeds.resolved(0, NOW, &mut rng), None);
        assert_eq!(seeds.resolved(1, NOW, &mut rng), None, "there is no such seed");
    }
}
