//! What the tasks and the readers of a copy share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_types::causes::with_causes;
use kvs_types::secret;
use tokio::sync::watch;

use super::cache::Saved;
use super::error::{BindError, InvalidConfig};
use super::instance::Acceptance;
use super::replica::{Effects, Freshness, Input, Items, Moment, Replica};
use crate::client::retry::needs_tls_settings;
use crate::client::watch::copying::NO_SETTLING;
use crate::{Client, ClientError, RefusalReason, TreeItem};

const CUT_OFF: &str = "the node reaches no other member";
const LAGGING: &str = "the copy lags behind the node, or may have only a part of a batch";
const CATCHING_UP: &str =
    "the node is catching up, and still has older content than the cache file";
const STALE: &str = "the node is an edge that is not in sync with its hub";
const CLOSED: &str = "the copy is closed";

#[derive(Clone, Debug)]
pub(super) struct Shared(watch::Sender<State>);

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct State {
    pub(super) replica: Replica,
    /// Grows with each publication, and at the end of each load.
    pub(super) revision: u64,
    kind: Kind,
    /// The names that [`Live::changed`](super::Live::changed) has yet to return, and whether each had a value before.
    pub(super) unreported: BTreeMap<String, bool>,
    /// The content of which a binding has its value, unless that is of the defaults alone.
    pub(super) valid: Option<Snapshot>,
    /// Whether that is the content of the cache file.
    pub(super) is_from_file: bool,
    pub(super) invalid: Option<InvalidConfig>,
    /// The last revision that a binding has converted or rejected.
    pub(super) converted: u64,
    /// Whether the application has refused the present value.
    pub(super) is_refused: bool,
    /// The node of the first load, until the start has ended.
    pub(super) first_node: Option<Client>,
    /// Why the replica is not current.
    pub(super) fault: Option<BindError>,
    /// The kinds of faults that were logged since the replica was last current.
    logged: BTreeSet<String>,
    has_advised: bool,
    pub(super) is_unsaved: bool,
    pub(super) cache_error: Option<String>,
    warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Live,
    Bound,
}

#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) items: Items,
    pub(super) revision: u64,
    pub(super) current_at: Option<u64>,
    cursor: Option<String>,
    pub(super) is_emptied: bool,
}

impl Shared {
    pub(super) fn new(prefix: &str, kind: Kind) -> Self {
        Self(watch::Sender::new(State {
            replica: Replica::new(prefix),
            revision: 0,
            kind,
            unreported: BTreeMap::new(),
            valid: None,
            is_from_file: false,
            invalid: None,
            converted: 0,
            is_refused: false,
            first_node: None,
            fault: None,
            logged: BTreeSet::new(),
            has_advised: false,
            is_unsaved: false,
            cache_error: None,
            warnings: Vec::new(),
        }))
    }

    pub(super) fn read(&self) -> watch::Ref<'_, State> {
        self.0.borrow()
    }

    /// Logs only after the lock is released, since the application's logger may read the copy.
    pub(super) fn update<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let (mut result, mut warnings) = Default::default();
        self.0.send_modify(|state| {
            result = change(state);
            warnings = std::mem::take::<Vec<String>>(&mut state.warnings);
        });
        for warning in warnings {
            log::warn!("{warning}");
        }
        result
    }

    pub(super) async fn wait_for(&self, condition: impl FnMut(&State) -> bool) {
        drop(self.0.subscribe().wait_for(condition).await);
    }
}

impl State {
    pub(super) fn apply(&mut self, input: Input, moment: Moment<'_>) -> Effects {
        if self.is_stopped() {
            return Effects::default();
        }
        let effects = self.replica.apply(input, moment);
        if effects.has_emptied {
            let prefix = self.replica.prefix();
            self.warn(format!(
                "the store has none of the values that the live copy of {prefix:?} had"
            ));
        } else if effects.has_loaded || self.kind == Kind::Bound {
            self.note_disappeared(&effects.disappeared);
        }
        if effects.has_loaded || !effects.changed.is_empty() {
            self.revision += 1;
            if self.kind == Kind::Live {
                self.note_changes(&effects.changed);
            }
        }
        match effects.freshness {
            None => {}
            Some(Freshness::Current) => self.note_current(),
            Some(Freshness::Lagging) => self.fall_behind(LAGGING),
            Some(Freshness::CatchingUp) => self.fall_behind(CATCHING_UP),
            Some(Freshness::CutOff) => self.fall_behind(CUT_OFF),
            Some(Freshness::Stale) => self.fall_behind(STALE),
        }
        self.renew_valid();
        effects
    }

    pub(super) fn acceptance(&self) -> Acceptance {
        match &self.invalid {
            _ if self.kind == Kind::Bound && self.converted != self.revision => Acceptance::Pending,
            Some(invalid) => Acceptance::Refused(RefusalReason::Invalid, invalid.reported_path()),
            None if self.is_refused => Acceptance::Refused(RefusalReason::Callback, None),
            None => Acceptance::Accepted,
        }
    }

    /// When the values that the application sees were last known to be current.
    pub(super) fn current_at(&self) -> Option<u64> {
        match self.kind {
            Kind::Live => self.replica.current_at(),
            Kind::Bound => self.valid.as_ref()?.current_at,
        }
    }

    pub(super) fn refuse(&mut self) {
        if !std::mem::replace(&mut self.is_refused, true) {
            let prefix = self.replica.prefix();
            self.warn(format!("the application refuses the present values of {prefix:?}"));
        }
    }

    fn note_current(&mut self) {
        self.logged.clear();
        if self.fault.take().is_some() {
            let prefix = self.replica.prefix();
            self.warn(format!("the live copy of {prefix:?} is current again"));
        }
    }

    /// Defaults would otherwise take the place of these keys without a trace.
    fn note_disappeared(&mut self, keys: &[String]) {
        let Some((first, others)) = keys.split_first() else { return };
        let more =
            if others.is_empty() { String::new() } else { format!(" with {} more", others.len()) };
        let (key, prefix) = (secret::masked(first), self.replica.prefix());
        self.warn(format!(
            "the key {key:?} has disappeared from {prefix:?}{more}; it was deleted, or this user may no longer read it"
        ));
    }

    /// Publishes a fault.
    pub(super) fn fail(&mut self, fault: BindError) {
        self.report(None, fault);
    }

    /// Publishes why a connection has failed. The attempts of one outage fail in many ways, of which the log has the first, and
    /// those that need a person.
    pub(super) fn lose_connection(&mut self, error: ClientError) {
        let cause = if needs_tls_settings(&error) { "TLS" } else { "outage" };
        let fault = BindError::from(error);
        let is_outage =
            matches!(&fault, BindError::Unavailable(text) if !text.contains(NO_SETTLING));
        self.report(is_outage.then_some(cause), fault);
    }

    /// Publishes why a stream that works does not make the replica current.
    fn fall_behind(&mut self, reason: &str) {
        self.fail(BindError::Unavailable(reason.to_owned()));
    }

    /// The log has each cause once. Without one, each kind of problem or each text counts as a cause.
    fn report(&mut self, cause: Option<&str>, fault: BindError) {
        if self.is_stopped() {
            return;
        }
        let (text, prefix) = (with_causes(&fault), self.replica.prefix());
        let kind = match &fault {
            BindError::Refused(error) => error.problem().map(|problem| problem.kind.as_str()),
            _ => None,
        };
        let cause = cause.or(kind).unwrap_or(&text);
        if self.logged.insert(cause.to_owned()) {
            let suffix = kind.map_or_default(|kind| format!(" [{kind}]"));
            self.warn(format!("the live copy of {prefix:?} is not current: {text}{suffix}"));
        }
        self.fault = Some(fault);
    }

    pub(super) fn close(&mut self) {
        if !self.is_stopped() {
            self.fault = Some(BindError::Stopped(CLOSED));
        }
    }

    pub(super) const fn is_stopped(&self) -> bool {
        matches!(self.fault, Some(BindError::Stopped(_)))
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let (items, current_at) = (self.replica.items().clone(), self.replica.current_at());
        let (cursor, is_emptied) =
            (self.replica.cursor().map(str::to_owned), self.replica.is_emptied);
        Snapshot { items, revision: self.revision, current_at, cursor, is_emptied }
    }

    /// Notes the content of which a binding has its value now.
    pub(super) fn accept(&mut self, snapshot: Snapshot) {
        if self.invalid.take().is_some() {
            let key = self.replica.prefix();
            self.warn(format!(
                "the configuration at {key:?} is valid again, and the values from the store are in use"
            ));
        }
        (self.valid, self.is_from_file) = (Some(snapshot), false);
        self.is_unsaved = self.replica.is_loaded();
        self.renew_valid();
    }

    pub(super) fn reject(&mut self, invalid: InvalidConfig) {
        if self.invalid.as_ref() != Some(&invalid) {
            let in_use = match (&self.valid, self.is_from_file) {
                (None, _) => "its defaults stay",
                (Some(_), true) => "the value from its cache file stays",
                (Some(_), false) => "the last valid value from the store stays",
            };
            self.warn(format!("{invalid}; {in_use} in use"));
        }
        self.invalid = Some(invalid);
    }

    /// Takes the items of a cache file.
    pub(super) fn restore(&mut self, mut saved: Saved<TreeItem>, now: u64) {
        saved.items.retain(|item| self.is_shown(item));
        self.replica.restore(saved, self.kind == Kind::Bound, now);
    }

    /// The content for the cache file.
    pub(super) fn to_save(&self) -> Option<Saved<Arc<TreeItem>>> {
        let (items, current_at, cursor) = match self.kind {
            Kind::Live => (self.replica.items(), self.replica.current_at(), self.replica.cursor()),
            Kind::Bound => {
                self.valid.as_ref().map(|it| (&it.items, it.current_at, it.cursor.as_deref()))?
            }
        };
        Some(Saved {
            prefix: self.replica.prefix().to_owned(),
            current_at: current_at.unwrap_or(0),
            cursor: cursor.map(str::to_owned),
            items: items.values().filter(|item| self.is_shown(item)).cloned().collect(),
        })
    }

    /// Only a binding has the value of its prefix.
    pub(super) fn is_shown(&self, item: &TreeItem) -> bool {
        self.kind == Kind::Bound || item.key != self.replica.prefix()
    }

    pub(super) fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    fn note_changes(&mut self, changed: &BTreeMap<String, bool>) {
        let items = self.replica.items();
        self.is_refused &= changed.keys().all(String::is_empty);
        for (name, &existed) in changed.iter().filter(|(name, _)| !name.is_empty()) {
            // Keys that come and go must not pile up in a program that never asks for changes.
            let existed = *self.unreported.entry(name.clone()).or_insert(existed);
            if !existed && !items.contains_key(name) {
                self.unreported.remove(name);
            }
        }
        self.is_unsaved = self.replica.is_loaded();
        if items.len() == 1 && items.contains_key("") && !self.has_advised {
            let prefix = self.replica.prefix();
            self.warn(format!(
                "the live copy of {prefix:?} is empty, since it has only the keys below that one; \
                 use `bind` to follow the key's own value"
            ));
            self.has_advised = true;
        }
    }

    /// The value of a binding is as current as the replica until that has other content.
    fn renew_valid(&mut self) {
        if let Some(valid) = self.valid.as_mut().filter(|valid| valid.revision == self.revision) {
            valid.current_at = self.replica.current_at();
        }
    }
}
