//! The nodes that SWIM knows, with their information.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::fallback::Fallback;
use super::interface::{BootId, Event, NodeInfo};
use super::swim::SwimIdentity;
use crate::NodeId;

/// How long the information of a second process is passed on.
const OTHER_SHOWN: Duration = Duration::from_mins(1);

/// All other nodes ever heard of and not forgotten.
#[derive(Debug, Default)]
pub(super) struct Roster {
    entries: BTreeMap<NodeId, Entry>,
    /// Nodes whose entries changed since the last events.
    changed: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
pub(super) struct Entry {
    /// Set while the node is up by SWIM.
    pub(super) active: Option<SwimIdentity>,
    pub(super) fallback: Fallback,
    /// When a probe last ended while the node was suspect or down by SWIM.
    pub(super) doubted_at: Duration,
    /// The newest information.
    pub(super) details: Option<Arc<NodeInfo>>,
    /// The last information of another process of the node, usually the previous one, and when it
    /// came. It is passed on for a while, so that two running processes of one node learn of each
    /// other.
    other: Option<(Arc<NodeInfo>, Duration)>,
    pub(super) last_seen: Duration,
    /// The process in the last event; nothing if that was [`Event::Down`].
    announced_boot: Option<BootId>,
    /// Whether [`Event::TcpOnly`] was the last news of its fallback.
    announced_tcp_only: bool,
}

impl Entry {
    fn is_reachable(&self) -> bool {
        self.active.is_some() || self.fallback != Fallback::Unused
    }

    /// The information of a reachable node, if it is from the present process.
    fn current(&self) -> Option<&Arc<NodeInfo>> {
        let details = self.details.as_ref().filter(|_| self.is_reachable())?;
        self.active.is_none_or(|active| active.boot == details.boot).then_some(details)
    }

    fn introduction(&self) -> Option<NodeInfo> {
        let info = self.current()?;
        let incarnation = self.active.map_or(info.incarnation, |active| active.incarnation);
        Some(NodeInfo { incarnation, ..NodeInfo::clone(info) })
    }

    /// The event that the rest of the node has not received yet.
    fn next_event(&mut self) -> Option<Event> {
        let is_tcp_only = self.fallback == Fallback::Only;
        self.announced_tcp_only &= is_tcp_only;
        if !self.is_reachable() {
            self.announced_boot.take()?;
            return self.details.clone().map(Event::Down);
        }
        let details = self.current()?.clone();
        match self.announced_boot.replace(details.boot) {
            Some(boot) if boot == details.boot => {
                let is_known = std::mem::replace(&mut self.announced_tcp_only, is_tcp_only);
                (is_tcp_only && !is_known).then_some(Event::TcpOnly(details))
            }
            Some(_) => Some(Event::Changed(details)),
            None => Some(Event::Up(details)),
        }
    }
}

impl Roster {
    pub(super) fn set_up(&mut self, identity: SwimIdentity, now: Duration) {
        let entry = self.entry(identity.node);
        entry.active = Some(identity);
        entry.last_seen = now;
    }

    pub(super) fn set_down(&mut self, identity: SwimIdentity) {
        let entry = self.entry(identity.node);
        entry.active = None;
        if entry.fallback == Fallback::Answers {
            entry.fallback = Fallback::Only;
        }
    }

    pub(super) fn note_doubt(&mut self, node: NodeId, now: Duration) {
        self.entry(node).doubted_at = now;
    }

    pub(super) fn set_fallback(&mut self, node: NodeId, fallback: Fallback) {
        self.entry(node).fallback = fallback;
    }

    /// Does not change whether the node is up.
    pub(super) fn replace_identity(&mut self, identity: SwimIdentity) {
        let entry = self.entry(identity.node);
        entry.active = entry.active.map(|_| identity);
    }

    /// Records that a datagram arrived, or the answer to a probe.
    pub(super) fn touch(&mut self, node: NodeId, now: Duration) {
        if let Some(entry) = self.entries.get_mut(&node) {
            entry.last_seen = now;
        }
    }

    /// Keeps the newer of the known and the given information.
    pub(super) fn update_info(&mut self, info: NodeInfo, now: Duration) {
        let entry = self.entry(info.node);
        let age = |known: &NodeInfo| (known.incarnation, known.boot);
        let is_newer = entry.details.as_ref().is_none_or(|known| age(known) < age(&info));
        let boot = info.boot;
        let older = if is_newer {
            entry.details.replace(Arc::new(info)).filter(|older| older.boot != boot)
        } else {
            entry.details.as_ref().filter(|newer| newer.boot != boot).map(|_| Arc::new(info))
        };
        entry.other = older.map(|older| (older, now)).or(entry.other.take());
    }

    /// Drops a node that cannot be reached. Returns whether it is now unknown.
    pub(super) fn forget(&mut self, node: NodeId) -> bool {
        if self.entries.get(&node).is_some_and(|entry| !entry.is_reachable()) {
            self.entries.remove(&node);
        }
        !self.entries.contains_key(&node)
    }

    pub(super) fn take_events(&mut self) -> Vec<Event> {
        let changed = std::mem::take(&mut self.changed);
        let news = |node| self.entries.get_mut(&node)?.next_event();
        changed.into_iter().filter_map(news).collect()
    }

    /// Whether a node is up at this address.
    pub(super) fn is_at(&self, address: SocketAddr) -> bool {
        self.active().any(|identity| identity.gossip == address)
    }

    /// The reachable nodes that have introduced themselves. Only those are reported to the rest of the node.
    pub(super) fn introduced(&self) -> impl Iterator<Item = &Arc<NodeInfo>> {
        self.entries.values().filter_map(Entry::current)
    }

    pub(super) fn active(&self) -> impl Iterator<Item = &SwimIdentity> {
        self.entries.values().filter_map(|entry| entry.active.as_ref())
    }

    /// Nodes that are up, but whose present process has sent no information yet.
    pub(super) fn without_info(&self) -> impl Iterator<Item = &SwimIdentity> {
        let lacking = self.entries.values().filter(|entry| entry.current().is_none());
        lacking.filter_map(|entry| entry.active.as_ref())
    }

    /// The information of all nodes that are up, each followed by that of a second process, if
    /// there was one lately.
    pub(super) fn introductions(&self, now: Duration) -> impl Iterator<Item = NodeInfo> {
        let with_other = move |entry: &Entry| {
            let other = entry.other.as_ref().filter(|(_, heard)| now < *heard + OTHER_SHOWN);
            let other = other.map(|(other, _)| NodeInfo::clone(other));
            Some(std::iter::once(entry.introduction()?).chain(other))
        };
        self.entries.values().filter_map(with_other).flatten()
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&Entry> {
        self.entries.get(&node)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    fn entry(&mut self, node: NodeId) -> &mut Entry {
        self.changed.insert(node);
        self.entries.entry(node).or_default()
    }
}
