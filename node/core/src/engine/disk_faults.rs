//! What a node does while its disk keeps it from making progress, and what its peers do.
//!
//! | fault | the node | its peers |
//! | --- | --- | --- |
//! | damaged | announces that in its hellos, and replicates what it can read, since it may have the only copy of a write | take over its roles, and wait for it only until a sync fails |
//! | full | announces that in its hellos, and takes only deletes, metadata and system records | the same |
//! | failing or hung | **withdraws**: it closes its links, sends nothing, and refuses every request | treat it like a node that is down |
//!
//! A damaged or full node keeps its roles if no node of its site is better off, so clients can still read and delete.
//!
//! The engine may itself be waiting for a hung disk. So its driver refuses the requests of peers, with
//! [`Refusal::StoreFailed`], and ends the streams of the log and the links.

use serde::{Deserialize, Serialize};

use super::failures::Exchange;
use super::{Engine, Now, Peer, Phase, Stage, choose};
use crate::id::NodeId;
use crate::wire::{Hello, Refusal};

/// Why a node cannot store what it receives. The worst is last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DiskFault {
    /// A part of the store cannot be read, so neither can it be replaced.
    Damaged,
    Full,
    /// Writes fail, as on a read-only file system.
    Failing,
    /// Writes do not return.
    Hung,
}

impl DiskFault {
    /// Whether nothing at all can be written.
    pub const fn withdraws(self) -> bool {
        matches!(self, Self::Failing | Self::Hung)
    }

    pub const fn reason(self) -> &'static str {
        match self {
            Self::Damaged => "the node's store is damaged",
            Self::Full => "the node's disk is full",
            Self::Failing => "the node's disk refuses writes",
            Self::Hung => "the node's disk does not respond",
        }
    }
}

impl Peer {
    /// A hung disk is reported as failing, since the refusal is the same.
    pub(super) fn disk_fault(&self) -> Option<DiskFault> {
        if self.reachable && self.refusal == Some(Refusal::StoreFailed) {
            return Some(DiskFault::Failing);
        }
        self.hello.as_ref()?.header.disk_fault
    }

    /// Whether not even a partial sync with it works, so that waiting for it is of no use.
    pub(super) fn is_stopped_by_disk(&self) -> bool {
        let has_failed = self.cannot_sync() || self.failures.has(Exchange::Transfer);
        self.disk_fault().is_some_and(|fault| fault.withdraws() || has_failed)
    }
}

impl Engine {
    pub(super) fn set_disk_fault(&mut self, fault: Option<DiskFault>, now: Now) {
        let before = std::mem::replace(&mut self.disk_fault, fault);
        if before == fault {
            return;
        }
        if self.is_withdrawn() {
            for id in self.peers.keys().copied().collect::<Vec<_>>() {
                self.close_link(id, now);
            }
        }
        // After a fault, logs are followed again from their saved positions, and syncs bring the rest.
        if self.is_withdrawn() || before.is_some() {
            self.abort_syncs(now);
            self.stage.set_unanswered(None);
            self.restart_all_handshakes(now);
        }
        // Like a node that was down, it may have missed a revocation. One that is starting begins its wait again.
        let returns = before.is_some_and(DiskFault::withdraws) && fault <= Some(DiskFault::Damaged);
        if returns && self.phase() == Phase::Serving && self.leaving.is_none() {
            self.found_at_start = Some(Vec::new());
            self.enter_stage(Stage::CatchingUp, now);
        } else if before.is_some() && self.phase() == Phase::Syncing {
            self.phase_since = now.uptime;
        }
        self.send_new_hellos();
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        self.disk_fault.is_some_and(DiskFault::withdraws)
    }

    pub(super) fn is_full(&self) -> bool {
        self.disk_fault == Some(DiskFault::Full)
    }

    /// Whether the disk has a fault, and another node of this site serves without one.
    pub(super) fn has_substitute(&self) -> bool {
        let is_healthy = |hello: &Hello| {
            hello.phase == Phase::Serving
                && hello.header.disk_fault.is_none()
                && !hello.header.is_leaving
        };
        self.disk_fault.is_some() && self.local_hellos().any(is_healthy)
    }

    /// Any peer whose hello meets a condition. One with a faulty disk may lack recent writes, so it is the last choice.
    pub(super) fn choose_source(
        &self,
        condition: impl Fn(&Hello) -> bool,
        random: u64,
    ) -> Option<NodeId> {
        choose(
            &self.peers_in(|hello| condition(hello) && hello.header.disk_fault.is_none()),
            random,
        )
        .or_else(|| choose(&self.peers_in(&condition), random))
    }
}
