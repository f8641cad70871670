//! Makes both stores equal in keys that may differ. The hub decides about pulled keys, and `verdict.rs` about pushed ones.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_types::VersionId;
use thiserror::Error;

use super::history::History;
use super::history::verdict::{Obstacle, Verdict, judge};
use super::{Fault, Host, Incoming, Local, Mirror, unexpected};
use crate::message::{Entry, MAX_KEYS, Outcome, Push, Request, Response};
use crate::receipt::Ticket;
use crate::status::Direction;

/// So many corrections of one version within [`CORRECTION_PERIOD`] suspend its prefix for as long.
const MAX_CORRECTIONS: u32 = 3;
const CORRECTION_PERIOD: Duration = Duration::from_mins(10);
const SECOND_WRITER: &str = "pushing pauses for ten minutes, since a second writer keeps changing it at \
                             the hub; look for a clone of this edge, or for another edge with this prefix \
                             in `kvs edge list`";
const BLIND_WRITES: &str = "clients wrote pushed keys before this edge knew that the hub has them: the values of the hub \
                            have returned, and `kvs conflicts` at the edge lists theirs";

/// Hashes that keys had at the hub after a change there.
type Echoes = BTreeMap<String, Option<u64>>;

/// Why a pushed key differs between the stores.
#[derive(Debug, Error)]
pub(super) enum Unsent {
    #[error(transparent)]
    Deferred(Obstacle),
    #[error("{0}")]
    Refused(String),
}

/// How often versions had to be pushed because the hub had changed. This finds second writers that leave no receipt.
#[derive(Debug, Default)]
pub(super) struct Corrections {
    until: Duration,
    counts: BTreeMap<String, (Option<VersionId>, u32)>,
}

impl Corrections {
    fn count(&mut self, local: &Local, uptime: Duration) -> u32 {
        if uptime >= self.until {
            *self = Self { until: uptime + CORRECTION_PERIOD, counts: BTreeMap::new() };
        }
        let (version, count) = self.counts.entry(local.entry.key.clone()).or_default();
        *count = if *version == local.version { *count + 1 } else { 1 };
        *version = local.version;
        *count
    }
}

impl<H: Host> Mirror<H> {
    pub(super) async fn copy(&mut self, keys: &[String], echoes: &Echoes) -> Result<(), Fault> {
        let mut by_prefix = BTreeMap::<usize, Vec<String>>::new();
        for key in keys {
            if let Some(at) = self.followed(key) {
                by_prefix.entry(at).or_default().push(key.clone());
            }
        }
        for (at, mut keys) in by_prefix {
            keys.sort_unstable();
            keys.dedup();
            let copied = self.copy_prefix(at, &keys, echoes).await;
            self.confine(at, copied)?;
        }
        Ok(())
    }

    async fn copy_prefix(
        &mut self,
        at: usize,
        mut keys: &[String],
        echoes: &Echoes,
    ) -> Result<(), Fault> {
        while !keys.is_empty() && self.phases[at].is_followed() {
            let part = &keys[..keys.len().min(MAX_KEYS)];
            if self.state.status.prefixes[at].direction == Direction::Pull {
                let entries = self.read_hub(part.to_vec()).await?;
                keys = &keys[entries.len()..];
                self.hold(entries).await?;
            } else {
                let locals = self.host.read(part).await?;
                keys = &keys[locals.len()..];
                self.settle_pushed(at, locals, echoes).await?;
            }
        }
        Ok(())
    }

    async fn read_hub(&mut self, keys: Vec<String>) -> Result<Vec<Entry>, Fault> {
        let response = self.host.call(Request::Read(keys.clone())).await?;
        let Response::Read(entries) = response else { return Err(unexpected()) };
        let fits =
            entries.iter().map(|entry| &entry.key).eq(keys.iter().take(entries.len().max(1)));
        if fits { Ok(entries) } else { Err(unexpected()) }
    }

    async fn settle_pushed(
        &mut self,
        at: usize,
        locals: Vec<Local>,
        echoes: &Echoes,
    ) -> Result<(), Fault> {
        let is_echoed = |local: &Local| echoes.get(&local.entry.key) == Some(&local.entry.hash());
        let locals = locals.into_iter().filter(|local| !is_echoed(local));
        let now = self.moment();
        let (mut doubtful, mut pushed): (Vec<_>, Vec<_>) =
            locals.partition(|local| self.history.case(&self.state, &now, at, local).is_doubtful());
        while !doubtful.is_empty() {
            let keys = doubtful.iter().map(|local| local.entry.key.clone()).collect();
            let entries = self.read_hub(keys).await?;
            let (mut writes, mut settled) = (Vec::new(), Vec::new());
            let now = self.moment();
            History::confirm_forks(&mut self.state, &now);
            for (local, hub) in doubtful.drain(..entries.len()).zip(entries) {
                if local.entry.content == hub.content {
                    if local.entry.changes_readers_of(&hub) {
                        self.host.note_new_readers(&local.entry);
                        pushed.push(local);
                    } else {
                        settled.push(hub.key);
                    }
                    continue;
                }
                let facts = self.history.case(&self.state, &now, at, &local).facts(&hub);
                match judge(facts) {
                    Verdict::Wait(obstacle) => {
                        self.refused.insert(hub.key, Unsent::Deferred(obstacle));
                    }
                    Verdict::Push { is_conflict } => {
                        writes.extend(is_conflict.then(|| History::losing(&self.state, hub)));
                        pushed.push(local);
                    }
                    Verdict::Return { is_conflict } => {
                        if facts.is_blind && is_conflict {
                            self.state.status.note(self.host.now(), BLIND_WRITES);
                        }
                        let returned =
                            if is_conflict { Incoming::Winning } else { Incoming::Returned };
                        settled.push(hub.key.clone());
                        writes.push(returned(hub, local.version));
                    }
                }
            }
            if !writes.is_empty() {
                self.write_verdicts(writes).await?;
                if !echoes.is_empty() {
                    self.report_soon();
                }
            }
            for key in settled {
                self.refused.remove(&key);
            }
        }
        self.push(at, pushed, echoes).await
    }

    /// A value does not return if a client writes its key meanwhile. That write is then pushed over it, without a verdict.
    async fn write_verdicts(&mut self, writes: Vec<Incoming>) -> Result<(), Fault> {
        self.host.write(&self.state, writes.clone()).await?;
        let mut overtaken = Vec::new();
        for write in writes {
            let (Incoming::Returned(hub, _) | Incoming::Winning(hub, _)) = write else { continue };
            let found = self.host.read(std::slice::from_ref(&hub.key)).await?;
            if found.iter().any(|local| local.entry.content != hub.content) {
                overtaken.push(History::losing(&self.state, hub));
            }
        }
        if overtaken.is_empty() { Ok(()) } else { self.host.write(&self.state, overtaken).await }
    }

    /// Lists the values that the hub guards for a [gap](crate::receipt::Gap) as conflicts, before it replaces them.
    async fn push(&mut self, at: usize, locals: Vec<Local>, echoes: &Echoes) -> Result<(), Fault> {
        let mut guarded = self.try_push(at, locals, Vec::new(), echoes).await?;
        while !guarded.is_empty() {
            let keys = guarded.iter().map(|local| local.entry.key.clone()).collect();
            let entries = self.read_hub(keys).await?;
            let listed = entries.iter().map(Ticket::id_of).collect();
            let locals = guarded.drain(..entries.len()).collect();
            let losing = entries.into_iter().map(|hub| History::losing(&self.state, hub)).collect();
            self.host.write(&self.state, losing).await?;
            if !self.try_push(at, locals, listed, echoes).await?.is_empty() {
                return Err(Fault::Outdated);
            }
        }
        Ok(())
    }

    /// Returns those whose values the hub guards.
    async fn try_push(
        &mut self,
        at: usize,
        mut locals: Vec<Local>,
        listed: Vec<u64>,
        echoes: &Echoes,
    ) -> Result<Vec<Local>, Fault> {
        let limit = self.reported.as_ref().map_or(usize::MAX, |reported| reported.max_value);
        for local in locals.extract_if(.., |local| local.entry.size() > limit) {
            let reason = format!("the hub accepts values of at most {limit} bytes");
            self.refused.insert(local.entry.key, Unsent::Refused(reason));
        }
        let mut guarded = Vec::new();
        if locals.is_empty() {
            return Ok(guarded);
        }
        let entries = locals.iter().map(|local| local.entry.clone()).collect();
        let outcomes = match self.send(entries, listed).await {
            Ok(outcomes) => outcomes,
            // A large value is sent alone, and must not hold up other keys.
            Err(fault @ Fault::TooLarge) if locals.len() == 1 => {
                vec![Outcome::Refused(fault.to_string())]
            }
            Err(fault @ Fault::TooLarge) => return Err(Fault::Refused(fault.to_string())),
            Err(fault) => return Err(fault),
        };
        for (local, outcome) in locals.into_iter().zip(outcomes) {
            let is_correction =
                outcome == Outcome::Written && echoes.contains_key(&local.entry.key);
            if is_correction {
                // The hub knows whether another store has taken the place of this one.
                self.report_soon();
            }
            if is_correction
                && self.corrections.count(&local, self.host.uptime()) >= MAX_CORRECTIONS
            {
                self.yield_to_second_writer(at);
            }
            match outcome {
                Outcome::Refused(reason) => {
                    self.refused.insert(local.entry.key, Unsent::Refused(reason));
                }
                Outcome::Written | Outcome::Unchanged => {
                    self.refused.remove(&local.entry.key);
                }
                Outcome::Guarded => guarded.push(local),
            }
        }
        Ok(guarded)
    }

    async fn send(&mut self, entries: Vec<Entry>, listed: Vec<u64>) -> Result<Vec<Outcome>, Fault> {
        let (count, now) = (entries.len(), self.moment());
        let reported = self.reported.as_ref().map_or_default(|reported| reported.at);
        let ticket = Some(History::begin_push(&mut self.state, reported, listed, &now));
        self.save().await?;
        let response = self.host.call(Request::Write(Push { entries, ticket })).await?;
        History::end_push(&mut self.state, response, count, &now)
    }

    /// The keys that wait for a verdict. They may be deletes, whose tombstones must stay.
    pub(super) fn deferred_keys(&self) -> impl Iterator<Item = &String> {
        self.refused
            .iter()
            .filter(|(_, why)| matches!(why, Unsent::Deferred(_)))
            .map(|(key, _)| key)
    }

    fn yield_to_second_writer(&mut self, at: usize) {
        self.suspend(at, SECOND_WRITER.to_owned());
        self.state.mark_all_pending();
        self.phases[at].next.due = self.host.uptime() + CORRECTION_PERIOD;
        let prefix = &self.state.status.prefixes[at].prefix;
        let text =
            format!("a second writer, such as a clone of this edge, changed {prefix} at the hub");
        self.state.status.note(self.host.now(), text);
    }
}
