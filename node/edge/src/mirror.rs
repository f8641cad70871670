//! The mirror, which one node of an edge runs. Each [step](Mirror::step) does a bounded part of each of these:
//!
//! 1. It reports to the hub (`report.rs`), and follows the prefixes that the hub assigns (`assignment.rs`).
//! 2. It copies the keys that have changed at the edge (`copy.rs`), unless the hub knows better (`history.rs`).
//! 3. It compares a page of a prefix (`compare.rs`): after its start, after a long interruption or missed changes, and
//!    daily. The cursors of both stores are taken before that, so nothing falls between a comparison and the changes.
//! 4. It waits for changes at the hub. It writes pulled keys once they are whole (`settle.rs`), and confirms the
//!    deployments that it then has (`confirm.rs`).
//!
//! A new invitation or route starts a new mirror. `prefixes.rs` decides what becomes of the copies in earlier prefixes, and
//! `pulls.rs` of those that the hub has lost.
//!
//! It follows both stores for all prefixes, and not only the owner: a push that timed out can still arrive after a later
//! one, and so can the copy of another node that ran the mirror before.
//!
//! The laws, tested in `tests/edge_simulation`: both sides end equal, with the owner's last write to each key; no
//! deleted key returns at its owner, unless that was restored or replaced; and the edge never has half of a deployment
//! without a warning.

mod assignment;
mod buffer;
mod compare;
mod confirm;
mod copy;
mod history;
mod host;
mod notice;
mod prefixes;
mod pulls;
mod report;
mod settle;
mod stale;

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_types::Timestamp;

use self::assignment::Transition;
use self::compare::Phase;
use self::confirm::Stored;
use self::copy::{Corrections, Unsent};
use self::history::{History, Moment};
pub use self::history::{Journal, Journals};
pub use self::host::{Fault, Host, Incoming, Local, LocalChanges, State};
pub use self::notice::Notice;
pub use self::prefixes::FoundCopies;
use self::report::Reported;
pub use self::settle::PATIENCE;
use self::settle::{Held, PARTIAL};
use crate::message::{Changes, Follow, Profile, Request, Response};
use crate::status::{Direction, REPORT_INTERVAL, RefusedKey};

const FIRST_RETRY: Duration = Duration::from_secs(1);
pub const LONGEST_RETRY: Duration = Duration::from_secs(30);
/// After this long, a comparison costs the hub less than reading its whole log for one edge.
const CURSOR_LIFETIME: Duration = Duration::from_mins(2);
/// During a comparison, the hub is asked for changes at most this often.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
const SHOWN_REFUSALS: usize = 10;

#[derive(Debug)]
pub struct Mirror<H> {
    pub host: H,
    state: State,
    history: History,
    /// One for each prefix of the state.
    phases: Vec<Phase>,
    local_cursor: Option<String>,
    hub_cursor: Option<String>,
    /// The uptime at which `hub_cursor` last advanced.
    followed_at: Duration,
    is_hub_cut_off: bool,
    /// [`Changes::privacy`] of the last answer.
    privacy_at_hub: Option<u32>,
    /// From [`Changes::stale`], each with the time at which it was last current.
    stale_at_hub: BTreeMap<String, u64>,
    held: Held,
    stored: Stored,
    /// Changes may have been missed, and not all prefixes were compared since.
    is_catching_up: bool,
    /// Everything up to here was pushed, by now and by the hub's last list of changes.
    sent_up_to: [Timestamp; 2],
    /// `None` until the hub has accepted a report, and after each interruption.
    reported: Option<Reported>,
    /// The profile that the hub is known to have. It is kept across interruptions, since the hub drops its copy if a
    /// report has only the stamp of a different profile.
    profile_at_hub: Option<Profile>,
    /// A fault right after the hub has accepted a report. Unlike an interruption, it belongs into the next one.
    lasting_fault: Option<Fault>,
    /// The result of deleting the copies that are no longer pulled, once that was tried.
    eviction: Option<Result<(), Fault>>,
    /// Keys that cannot be copied, with the reason.
    refused: BTreeMap<String, Unsent>,
    refused_retry: Backoff,
    corrections: Corrections,
    transition: Transition,
    retry: Backoff,
}

#[derive(Clone, Copy, Debug, Default)]
struct Backoff {
    delay: Duration,
    /// The uptime of the next attempt.
    due: Duration,
}

impl Backoff {
    fn increase(&mut self, longest: Duration, host: &mut impl Host) {
        self.delay = (self.delay * 2).clamp(FIRST_RETRY, longest);
        self.due = host.uptime() + host.jitter(self.delay);
    }
}

impl<H: Host> Mirror<H> {
    pub fn new(host: H, mut state: State) -> Self {
        state.journal = host.journals().remove(&host.node()).unwrap_or_default();
        let history = History::start(&mut state, host.run(), host.timestamp());
        // The state does not name all refused keys, so only a comparison finds them again.
        let had_refusals = std::mem::take(&mut state.status.pending_writes) > 0;
        if state.has_new_pushed_prefix() || had_refusals {
            state.mark_all_pending();
        }
        let mut mirror = Self {
            history,
            host,
            phases: state.status.prefixes.iter().map(|_| Phase::default()).collect(),
            state,
            local_cursor: None,
            hub_cursor: None,
            followed_at: Duration::ZERO,
            is_hub_cut_off: false,
            privacy_at_hub: None,
            stale_at_hub: BTreeMap::new(),
            held: Held::default(),
            stored: Stored::default(),
            is_catching_up: true,
            sent_up_to: [Timestamp::MIN; 2],
            reported: None,
            profile_at_hub: None,
            lasting_fault: None,
            eviction: None,
            refused: BTreeMap::new(),
            refused_retry: Backoff::default(),
            corrections: Corrections::default(),
            transition: Transition::default(),
            retry: Backoff::default(),
        };
        mirror.update_stale(mirror.state.status.last_contact);
        mirror
    }

    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the pause before the next step.
    pub async fn step(&mut self) -> Duration {
        let was_interrupted = self.reported.is_none();
        let contact = self.state.status.last_contact;
        let fault = self.work().await.err();
        let saved = self.state.status.error.clone();
        self.lasting_fault = fault.clone().filter(|_| was_interrupted && self.reported.is_some());
        match fault {
            None => self.retry = Backoff::default(),
            Some(_) => self.retry.increase(LONGEST_RETRY, &mut self.host),
        }
        if let Some(lost @ Fault::WritesLost) = &fault {
            self.state.status.note(self.host.now(), lost.to_string());
            self.state.pulls.note_loss();
        }
        if matches!(fault, Some(Fault::OtherStore | Fault::WritesLost)) {
            self.state.note_loss_at_hub();
        }
        if matches!(fault, Some(Fault::Reset | Fault::WritesLost)) {
            self.hub_cursor = None;
        }
        if fault.as_ref().is_some_and(|fault| *fault != Fault::Busy) {
            self.reported = None;
        }
        self.state.status.error = fault.map(|fault| fault.to_string()).or(self.problem());
        self.state.is_starting = false;
        let has_notices = self.note_notices();
        // The other nodes of the edge show what is saved.
        if (self.update_stale(contact) || has_notices || self.state.status.error != saved)
            && let Err(fault) = self.save().await
        {
            self.state.status.error = Some(fault.to_string());
        }
        self.retry.due.saturating_sub(self.host.uptime())
    }

    async fn work(&mut self) -> Result<(), Fault> {
        self.begin_due_comparisons().await?;
        if self.eviction != Some(Ok(())) {
            // A failure must not stop the prefixes that are still pulled.
            self.eviction = Some(self.evict().await);
        }
        self.report_if_due().await?;
        self.follow_assignment().await?;
        self.stop_pushing_if_replaced();
        if self.hub_cursor.is_none() || self.host.uptime() > self.followed_at + CURSOR_LIFETIME {
            self.take_cursors().await?;
        }
        let has_more = self.follow_edge().await?;
        self.retry_refused().await?;
        let compared = self.compare_page().await;
        self.held.is_hub_busy = compared == Err(Fault::Busy);
        if self.held.is_hub_busy {
            // Changes go on while the comparison waits for its turn, and the cursor stays valid.
            self.follow_hub(false).await?;
        }
        let has_compared = compared?;
        if has_compared && self.host.uptime() < self.followed_at + FOLLOW_INTERVAL {
            return Ok(());
        }
        self.is_catching_up &= has_compared || self.has_unwritten_comparison();
        let has_news = self.lasting_fault.is_some() || self.problem() != self.state.status.error;
        // Prefixes stay stale until a step has succeeded.
        let is_back = !self.retry.delay.is_zero() && !self.state.status.stale.is_empty();
        self.follow_hub(self.may_wait() && !(has_more || has_compared || has_news || is_back)).await
    }

    async fn take_cursors(&mut self) -> Result<(), Fault> {
        // The hub may have been restored, and lack the deployments that it has announced.
        (self.hub_cursor, self.stored) = (None, Stored::default());
        self.local_cursor = Some(self.host.changes(&self.state, None).await?.cursor);
        self.phases.iter_mut().for_each(Phase::restart);
        self.is_catching_up = true;
        self.follow_hub(false).await
    }

    /// Returns whether there may be more changes already.
    async fn follow_edge(&mut self) -> Result<bool, Fault> {
        let changes = self.host.changes(&self.state, self.local_cursor.as_deref()).await?;
        self.note_new_modes(&changes.metadata);
        self.copy(&changes.keys, &BTreeMap::new()).await?;
        self.local_cursor = Some(changes.cursor);
        if !changes.more && self.is_pushing_all() {
            let has_news =
                !changes.keys.is_empty() || self.ends_pending_writes(changes.latest).await?;
            self.state.pushed_up_to = changes.latest;
            if self.deferred_keys().next().is_none() {
                self.sent_up_to[0] = changes.complete_up_to;
                let now = self.moment();
                History::note_settled(&mut self.state, &now);
            }
            if self.refused.is_empty() {
                self.state.delivered_up_to = changes.complete_up_to;
            }
            self.note_pushed();
            if has_news {
                self.save().await?;
            }
        }
        Ok(changes.more)
    }

    /// Whether a prefix has writes that count as pending, and has none after `latest`. An earlier step has then pushed
    /// them: during a comparison, or before the store had announced their timestamps. Other nodes of the edge show them
    /// as pending until the state is saved.
    async fn ends_pending_writes(&mut self, latest: Timestamp) -> Result<bool, Fault> {
        for pushed in self.state.status.in_direction(Direction::Push) {
            if self.host.has_changed(&pushed.prefix, self.state.pushed_up_to).await?
                && !self.host.has_changed(&pushed.prefix, latest).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn follow_hub(&mut self, wait: bool) -> Result<(), Fault> {
        let followed = self.state.status.prefixes.iter().zip(&self.phases);
        let followed = followed.filter(|(_, phase)| phase.is_followed());
        let prefixes = followed.map(|(mirrored, _)| mirrored.prefix.clone()).collect();
        let request = Request::Changes(Follow {
            prefixes,
            after: self.hub_cursor.clone(),
            wait,
            was_cut_off: self.is_hub_cut_off,
            was_stale: !self.stale_at_hub.is_empty(),
            stamp: self.stamp_to_watch(),
            is_holding: self.is_holding(),
            told: self.stored.stamp(),
            confirmation: self.confirmation(),
            awaited: self.state.pushes.end_of_gaps(),
            calls: Vec::new(),
        });
        let response = if wait {
            let patience = self.next_due().saturating_sub(self.host.uptime());
            self.host.poll(request, patience).await?
        } else {
            Some(self.host.call(request).await?)
        };
        match response {
            None => self.give_up_if_due().await,
            Some(Response::Changes(changes)) => self.apply_changes(changes).await,
            Some(_) => Err(unexpected()),
        }
    }

    async fn apply_changes(&mut self, changes: Changes) -> Result<(), Fault> {
        let Changes {
            cursor,
            more,
            is_cut_off,
            stale,
            is_reassigned,
            lacks_awaited,
            entries,
            echoes,
            mut metadata,
            privacy,
            refused,
            settlement,
            announcement,
            // The host answers these.
            calls: _,
        } = changes;
        self.stored.note_answered(self.host.uptime());
        self.is_hub_cut_off = is_cut_off;
        self.note_stale_hub(stale);
        self.state.status.last_contact = Some(self.host.now().0);
        if is_reassigned {
            self.ask_for_assignment();
        }
        for (prefix, reason) in refused {
            if let Some(at) = self.followed(&prefix) {
                self.suspend(at, reason);
            }
        }
        if self.privacy_at_hub.replace(privacy).is_some_and(|last| last != privacy) {
            let pulled = self.state.status.in_direction(Direction::Pull);
            metadata.extend(pulled.map(|at| at.prefix.clone()));
        }
        self.note_new_modes(&metadata);
        let is_whole = self.settle(entries, settlement).await?;
        if let Some(announcement) = announcement.filter(|_| is_whole) {
            self.note_stored(announcement);
        }
        let keys: Vec<String> = echoes.iter().map(|(key, _)| key.clone()).collect();
        self.copy(&keys, &echoes.into_iter().collect()).await?;
        (self.hub_cursor, self.followed_at) = (Some(cursor), self.host.uptime());
        if !more && !is_cut_off && self.is_pushing_all() {
            // Only what was sent before this request: a late push of a deleted key would have been in its answer.
            self.state.confirmed_up_to = self.state.confirmed_up_to.max(self.sent_up_to[1]);
            self.sent_up_to[1] = self.sent_up_to[0];
            if !lacks_awaited && self.refused.is_empty() {
                self.state.pushes.close_gaps();
            }
        }
        Ok(())
    }

    fn note_new_modes(&mut self, prefixes: &[String]) {
        for prefix in prefixes {
            if let Some(at) = self.followed(prefix) {
                self.phases[at].note_new_modes(&mut self.host);
            }
        }
    }

    async fn retry_refused(&mut self) -> Result<(), Fault> {
        if self.refused.is_empty() {
            self.refused_retry = Backoff::default();
        } else if self.refused_retry.due <= self.host.uptime() {
            self.refused_retry.increase(REPORT_INTERVAL, &mut self.host);
            let keys: Vec<String> = self.refused.keys().cloned().collect();
            self.copy(&keys, &BTreeMap::new()).await?;
        }
        Ok(())
    }

    /// The uptime at which there is work without any change.
    fn next_due(&self) -> Duration {
        let report = self.reported.as_ref().map_or(Duration::ZERO, |reported| reported.due);
        let refused = (!self.refused.is_empty()).then_some(self.refused_retry.due);
        let phases = self.phases.iter().filter(|phase| !phase.is_unwritten());
        let others = [refused, self.transition_due(), self.held.due()].into_iter().flatten();
        phases.map(|phase| phase.next.due).chain(others).fold(report, Duration::min)
    }

    /// Whether the changes at the edge are all that the hub lacks.
    fn is_pushing_all(&self) -> bool {
        let mut prefixes = self.state.status.prefixes.iter().zip(&self.phases);
        prefixes
            .all(|(mirrored, phase)| mirrored.direction == Direction::Pull || phase.is_compared())
    }

    /// Updates the refused keys in the status, and returns its most important problem.
    fn problem(&mut self) -> Option<String> {
        let status = &mut self.state.status;
        let shown = self.refused.iter().take(SHOWN_REFUSALS);
        status.refused = shown
            .map(|(key, why)| RefusedKey { key: key.clone(), reason: why.to_string() })
            .collect();
        status.pending_writes = self.refused.len() as u64;
        status.is_change_held = self.transition.needs_person;
        let behind = self.is_catching_up.then(|| "the edge is catching up with the hub".to_owned());
        self.obstacle()
            .or(behind)
            .or_else(|| self.host.route_problem())
            .or_else(|| self.reported.as_ref()?.problem())
    }

    /// The most important problem that can keep the edge from catching up.
    fn obstacle(&self) -> Option<String> {
        let status = &self.state.status;
        let cut_off = "the node of the hub that answers reaches no other, and may lack changes";
        let cut_off = self.is_hub_cut_off.then(|| cut_off.to_owned());
        let fault = self.lasting_fault.as_ref().map(Fault::to_string);
        let kept = self.eviction.as_ref().and_then(|result| result.as_ref().err());
        let kept =
            kept.map(|fault| format!("cannot delete keys that are no longer pulled: {fault}"));
        fault
            .or(self.transition.problem(&status.name))
            .or(status.problem())
            .or(self.state.is_partial.then(|| PARTIAL.to_owned()))
            .or_else(|| self.history.clone_problem(self.host.uptime()))
            .or(kept)
            .or(cut_off)
    }

    fn moment(&self) -> Moment {
        let (host, node) = (&self.host, self.host.node());
        let mut journals = host.journals();
        journals.insert(node, self.state.journal.clone());
        let (now, uptime) = (host.now(), host.uptime());
        Moment { node, run: host.run(), journals, is_in_sync: host.is_in_sync(), now, uptime }
    }

    pub async fn save(&mut self) -> Result<(), Fault> {
        self.host.write(&self.state, Vec::new()).await
    }
}

fn unexpected() -> Fault {
    Fault::Unavailable("the answer of the hub does not fit the request".to_owned())
}
