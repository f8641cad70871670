//! When pulled changes are written, so that the edge never has half of a deployment without a warning.
//!
//! They wait in a buffer until an answer of the hub is [whole](Settlement::Whole), and are then written as one atomic
//! batch for all prefixes. Values from reads and comparisons wait too. They can be newer than the cursor, but only a later
//! answer releases them, which has all other changes up to its own snapshot.
//!
//! A prefix that clients cannot read yet needs no buffer. Its first copy ends with the next whole answer instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::buffer::Buffer;
use super::{Fault, Host, Incoming, Mirror};
use crate::is_within;
use crate::message::{Entry, MAX_KEYS, Settlement};
use crate::status::{CopyState, Direction};

/// Twice the size of the largest deployment.
const MAX_HELD_BYTES: usize = 8 << 20;
/// How long changes wait while nothing brings a whole state closer.
pub const PATIENCE: Duration = Duration::from_secs(10);

pub(super) const PARTIAL: &str = "the pulled keys may show only a part of a deployment until the edge has caught up with the hub";
const TOO_MUCH: &str = "more than 8 MiB of them were waiting";
const UNPROVEN: &str = "the hub could not prove for ten seconds that they are complete";
const OUTPACED: &str = "the keys change faster than the link carries them";
const HUB_BUSY: &str = "the hub was too busy to compare for ten seconds";
const REFUSED: &str = "the store of the edge refused to write them all";

#[derive(Debug, Default)]
pub(super) struct Held {
    pub(super) buffer: Buffer,
    /// Whether the buffer has changes from after the cursor was taken, for which somebody may be waiting.
    has_news: bool,
    /// The uptime at which the wait ends, and why it does not get on.
    stall: Option<(Duration, &'static str)>,
    /// Whether the last answer was [`Settlement::Unproven`]. The hub then ends a wait once it has proof.
    awaits_proof: bool,
    /// Whether the hub has put off the last comparison.
    pub(super) is_hub_busy: bool,
}

impl Held {
    pub(super) fn due(&self) -> Option<Duration> {
        self.stall.map(|(due, _)| due)
    }
}

impl<H: Host> Mirror<H> {
    /// Whether the next whole answer changes something even if it is empty.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.buffer.is_empty() || self.state.is_partial || self.has_unwritten_comparison()
    }

    pub(super) fn may_wait(&self) -> bool {
        !self.is_holding() || self.held.awaits_proof
    }

    /// Takes values of the hub.
    pub(super) async fn hold(&mut self, entries: Vec<Entry>) -> Result<(), Fault> {
        let mut unheld = Vec::new();
        for entry in entries {
            self.state.pulls.note_seen(&entry);
            if self.must_wait(&entry.key) && !self.state.is_partial {
                self.held.buffer.insert(entry);
            } else {
                self.held.buffer.remove(&entry.key);
                unheld.push(entry);
            }
        }
        self.write_separately(unheld).await?;
        if self.held.buffer.bytes() > MAX_HELD_BYTES {
            self.give_up(TOO_MUCH).await?;
        }
        Ok(())
    }

    /// Takes the changes of an answer. Returns whether the store now has the hub's state at that answer.
    pub(super) async fn settle(
        &mut self,
        entries: Vec<Entry>,
        settlement: Option<Settlement>,
    ) -> Result<bool, Fault> {
        self.held.has_news |= !entries.is_empty();
        self.hold(entries).await?;
        self.held.awaits_proof = settlement == Some(Settlement::Unproven);
        let obstacle = match settlement {
            // Such an answer is empty, and the edge has held nothing.
            None => return self.write_whole().await.map(|_| false),
            Some(Settlement::Whole) if !self.has_gap() => {
                let is_current = self.write_whole().await?;
                if is_current {
                    self.note_current();
                }
                return Ok(is_current);
            }
            Some(Settlement::Whole) => None,
            Some(Settlement::Behind) => self.held.buffer.is_outpaced().then_some(OUTPACED),
            Some(Settlement::Unproven) => Some(UNPROVEN),
        };
        let is_put_off = self.held.is_hub_busy && self.held.has_news && self.has_gap();
        let obstacle = obstacle.or(is_put_off.then_some(HUB_BUSY)).filter(|_| self.is_holding());
        let due = self.held.due().unwrap_or(self.host.uptime() + PATIENCE);
        self.held.stall = obstacle.map(|obstacle| (due, obstacle));
        self.give_up_if_due().await.map(|()| false)
    }

    pub(super) async fn give_up_if_due(&mut self) -> Result<(), Fault> {
        if let Some((_, reason)) = self.held.stall.filter(|(due, _)| *due <= self.host.uptime()) {
            self.give_up(reason).await?;
        }
        if self.state.is_partial { self.end_comparisons().await } else { Ok(()) }
    }

    /// Returns whether the store has taken the batch.
    async fn write_whole(&mut self) -> Result<bool, Fault> {
        let pulled = self.held.buffer.entries().filter(|entry| self.pulling(&entry.key).is_some());
        let entries: Vec<Entry> = pulled.cloned().collect();
        let written = if entries.is_empty() {
            Ok(())
        } else {
            self.host.write_atomic(&self.state, entries).await
        };
        if let Err(refusal @ Fault::Refused(_)) = &written {
            // A full disk takes only deletes, which may be what frees it.
            if self.host.is_full() && self.held.buffer.entries().all(|it| it.content.is_some()) {
                self.pause_waiting(refusal)?;
            } else {
                self.give_up(REFUSED).await?;
            }
            return self.end_comparisons().await.map(|()| false);
        }
        written?;
        self.held = Held::default();
        if std::mem::take(&mut self.state.is_partial) {
            self.confirm_again();
            // Readers of the edge go by the saved state.
            self.save().await?;
        }
        self.end_comparisons().await.map(|()| true)
    }

    /// Writes the buffer, and all later changes at once, until an answer is whole. The warning is saved first.
    async fn give_up(&mut self, reason: &str) -> Result<(), Fault> {
        if let Err(fault) = self.warn(reason).await {
            return self.pause_waiting(&fault);
        }
        self.write_separately(self.held.buffer.entries().cloned().collect()).await?;
        self.held = Held { awaits_proof: self.held.awaits_proof, ..Held::default() };
        Ok(())
    }

    /// Drops the buffer if the store refuses all of it. The store stays whole, and comparisons fetch the changes again.
    fn pause_waiting(&mut self, fault: &Fault) -> Result<(), Fault> {
        let entries = self.held.buffer.entries();
        let waiting: BTreeSet<_> = entries.filter_map(|it| self.pulling(&it.key)).collect();
        if waiting.is_empty() {
            return Err(fault.clone());
        }
        waiting.into_iter().try_for_each(|at| self.confine(at, Err(fault.clone())))?;
        self.held = Held::default();
        Ok(())
    }

    /// The state has the warning only once that is saved.
    async fn warn(&mut self, reason: &str) -> Result<(), Fault> {
        if self.state.is_partial {
            return Ok(());
        }
        let mut warned = Box::new(self.state.clone());
        let text = format!(
            "the edge stopped holding back pulled changes, which may be only a part of a deployment: {reason}"
        );
        warned.status.note(self.host.now(), text);
        (warned.is_partial, warned.status.error) = (true, Some(PARTIAL.to_owned()));
        self.host.write(&warned, Vec::new()).await?;
        self.state = *warned;
        Ok(())
    }

    /// A refusal pauses only its own prefix. A full disk, for example, must not stop the pushes.
    async fn write_separately(&mut self, entries: Vec<Entry>) -> Result<(), Fault> {
        let mut by_prefix = BTreeMap::<usize, Vec<Incoming>>::new();
        for entry in entries {
            if let Some(at) = self.pulling(&entry.key) {
                by_prefix.entry(at).or_default().push(Incoming::Pulled(entry));
            }
        }
        for (at, copies) in by_prefix {
            for part in copies.chunks(MAX_KEYS) {
                let written = self.host.write(&self.state, part.to_vec()).await;
                self.confine(at, written)?;
            }
        }
        Ok(())
    }

    /// The index of the prefix by which a key is pulled now.
    fn pulling(&self, key: &str) -> Option<usize> {
        self.followed(key).filter(|at| self.state.status.prefixes[*at].direction == Direction::Pull)
    }

    /// The last changes of a first copy wait too, so that the same limits end its wait.
    fn must_wait(&self, key: &str) -> bool {
        self.state.status.prefixes.iter().zip(&self.phases).any(|(at, phase)| {
            at.direction == Direction::Pull
                && (at.state == CopyState::Copied || phase.is_unwritten())
                && is_within(key, &at.prefix)
        })
    }

    /// Whether a prefix that clients read has missed changes. One that is paused holds up no other, and shows its error.
    fn has_gap(&self) -> bool {
        self.state.status.prefixes.iter().zip(&self.phases).any(|(at, phase)| {
            (at.direction, at.state) == (Direction::Pull, CopyState::Copied)
                && phase.has_gap()
                && (phase.is_followed() || at.error.is_none())
        })
    }
}
