//! The status of this edge, and of the edges of this hub.

use kvs_core::account::{Directory, User};
use kvs_core::timekeeper::Now;
use kvs_core::{Key, Prefix, UnixMillis, UserId};
use kvs_edge::delivery::EdgeTag;
use kvs_edge::invitation::Grant;
use kvs_edge::message::Profile;
use kvs_edge::mirror::State;
use kvs_edge::status::{Direction, Edge, EdgeStatus, SILENT_AFTER};
use kvs_storage::caller::Caller;

use super::members::MemberAddresses;
use super::runner::STARTING;
use crate::database::ReadError;
use crate::database::edges::terms::{Secret, Terms};
use crate::database::edges::{KnownEdges, Received};
use crate::node::Node;

const NO_INVITATION: &str = "this node has no invitation (`edge_file`); run `kvs edge join`, or \
                             `kvs edge leave` to make the pulled prefixes writable";
const CLONED: &str = "several copies of its disk have reported within eleven minutes, so none can confirm for the others; \
                      stop the clones, or join each under a name of its own";

/// An edge of this hub, or one of the machines that share an invitation.
#[derive(Clone, Copy, Debug)]
pub struct ListedEdge<'a> {
    pub user: &'a User,
    pub terms: &'a Terms,
    pub last: Option<&'a Received>,
    /// The machine of a second store with this name.
    displaced: Option<&'a str>,
    /// The state that its reports do not show, if its credentials have ended.
    lock_out: Option<&'static str>,
    now: Now,
}

impl Node {
    /// `None` if this store is no edge.
    pub async fn edge_status(&self) -> Option<EdgeStatus> {
        let state = self.mirror_state()?;
        Some(match self.pending_writes(&state).await {
            Ok(pending_writes) => EdgeStatus { pending_writes, ..state.status },
            Err(error) => EdgeStatus {
                error: Some(format!("cannot read the store: {error}")),
                ..state.status
            },
        })
    }

    pub(crate) fn mirror_state(&self) -> Option<State> {
        let known = self.database.edges().read()?;
        let is_invited = self.database.settings().edge_file.is_some();
        let saved = || Some(known.own.as_ref()?.state.clone());
        let mut state =
            known.running.clone().or_else(saved).or_else(|| is_invited.then(State::default))?;
        let obstacle =
            if is_invited { known.obstacle.clone() } else { Some(NO_INVITATION.to_owned()) };
        let silence = self.database.now().since(UnixMillis(state.status.last_contact.unwrap_or(0)));
        let silent =
            (silence > SILENT_AFTER).then(|| "there is no recent contact with the hub".to_owned());
        // The task that notes obstacles may itself be waiting for the disk.
        let disk = self.database.disk().withdrawal().map(|fault| fault.reason().to_owned());
        let obstacle = disk.or(obstacle);
        state.is_starting = obstacle.is_none() && (known.is_starting || state.is_starting);
        let starting = state.is_starting.then(|| STARTING.to_owned());
        state.status.error = obstacle.or(starting).or(state.status.error).or(silent);
        Some(state)
    }

    pub(super) async fn pending_writes(&self, state: &State) -> Result<u64, ReadError> {
        let (pushed, after) = (prefixes(&state.status, Direction::Push), state.pushed_up_to);
        let caller = Caller::local_admin();
        let changed = self.database.view(&caller, move |view| view.count_changed(&pushed, after));
        Ok(changed.await? + state.status.pending_writes)
    }

    /// Sorted by name and machine.
    pub fn edges(&self) -> Vec<Edge> {
        let (mut edges, members) = (Vec::new(), self.member_addresses());
        self.visit_edges(|edge| edges.push(describe(&edge, &members)));
        edges
    }

    /// In the same order. The writer waits meanwhile.
    pub fn visit_edges(&self, mut visit: impl FnMut(ListedEdge<'_>)) {
        let Some(known) = self.database.edges().read() else { return };
        // Arrivals have the uptime of this clock.
        let now = self.database.clock().read();
        let directory = self.database.authenticator().directory();
        for user in directory.users(now.time) {
            let Some(terms) = known.terms.get(&user.id) else { continue };
            let displaced = known.displaced(user.id, now.uptime);
            let lock_out = lock_out(&known, &directory, user.id, now.time);
            let reports = known.reports.get(&user.id).into_iter().flatten();
            let reports = reports
                .filter(|(machine, _)| machine.is_some() == terms.grant.shared)
                .map(|(_, last)| last);
            let mut valid = reports.clone().filter(|last| last.is_listed(now.uptime)).peekable();
            if valid.peek().is_none() {
                // The last machine of a shared invitation stays silent.
                visit(ListedEdge {
                    user,
                    terms,
                    last: reports.max_by_key(|last| last.at),
                    displaced,
                    lock_out,
                    now,
                });
            }
            valid.for_each(|last| {
                visit(ListedEdge { user, terms, last: Some(last), displaced, lock_out, now });
            });
        }
    }
}

impl ListedEdge<'_> {
    pub fn machine(&self) -> Option<String> {
        self.last.filter(|_| self.terms.grant.shared).map(|last| last.report.machine.clone())
    }

    pub fn tag(&self) -> Option<EdgeTag> {
        self.last?.tag(self.user.id, self.terms)
    }

    /// A single report in between may be one of its own that was delayed.
    pub fn clone_error(&self) -> Option<&'static str> {
        let last = self.last?;
        let before = last.at.since(*last.interleaved.get(1)?);
        (before + last.arrival.silence(self.now.uptime) < SILENT_AFTER).then_some(CLONED)
    }

    pub fn is_silent(&self) -> bool {
        self.last.is_some_and(|last| last.arrival.silence(self.now.uptime) > SILENT_AFTER)
    }
}

pub(super) fn prefixes(status: &EdgeStatus, direction: Direction) -> Vec<Prefix> {
    status
        .in_direction(direction)
        .filter_map(|at| Key::client(&at.prefix).ok())
        .map(Prefix::Under)
        .collect()
}

/// `revoked` if no device can connect any more, and `invited` if only one with a new invitation can.
fn lock_out(
    known: &KnownEdges,
    directory: &Directory,
    user: UserId,
    now: UnixMillis,
) -> Option<&'static str> {
    let newest = known.terms.get(&user)?.secrets.last()?;
    let has_ended = |secret: &Secret| secret.is_revoked(user, directory, now);
    let is_unusable = || {
        let id = newest.id(user);
        has_ended(newest)
            || directory.token_record(id).is_some() && directory.valid_token(id, now).is_none()
    };
    let Some(in_use) = known.secrets.get(&user) else {
        // An edge that reports without a secret has its tokens from elsewhere.
        return (!known.reports.contains_key(&user) && is_unusable()).then_some("revoked");
    };
    // A device can outlast that secret with a token from before release 0.6, or with a secret that a restore has lost.
    let is_locked_out = has_ended(in_use)
        && known.profiles(user).all(|profile| profile.secret.as_ref() == Some(&in_use.hash))
        && !directory.token_records().any(|token| {
            token.user == user
                && token.id != newest.id(user)
                && directory.valid_token(token.id, now).is_some()
        });
    is_locked_out.then(|| if is_unusable() { "revoked" } else { "invited" })
}

fn describe(edge: &ListedEdge<'_>, members: &MemberAddresses) -> Edge {
    let ListedEdge { user, terms, last, displaced, lock_out, now } = *edge;
    let second_store = edge.clone_error().map(str::to_owned).or(displaced.map(|machine| {
        format!(
            "an earlier store of this name, on {machine}, has reported within eleven minutes, and cannot push its writes; \
             stop it if it was replaced, or join one of the two under a name of its own"
        )
    }));
    let grant = &terms.grant;
    let profile = last.and_then(|last| last.report.profile.as_ref());
    let before_start = last.filter(|last| now.timestamp.since(last.at) > now.uptime);
    let earlier_contact = before_start.and_then(|last| Some(last.report.contact?.node));
    // Until an edge sends its changed profile, nobody knows which addresses it has.
    let is_outdated = profile.map_or(last.is_some() || terms.revision > terms.invited, |profile| {
        !terms.are_followed_by(profile)
            || members.are_missed_by(terms, &profile.hub, earlier_contact)
    });
    // Only release 0.2 omits it, and has no profile.
    let version = last.filter(|last| last.report.known.is_none()).map(|_| "0.2".to_owned());
    let state = match last {
        _ if user.disabled => "disabled",
        _ if let Some(state) = lock_out => state,
        None => "invited",
        Some(_) if edge.is_silent() => "silent",
        Some(last) if last.report.error.is_some() || second_store.is_some() => "failing",
        Some(_) if is_outdated => "updating",
        Some(_) => "ok",
    };
    let report = last.map_or_default(|last| last.report.clone());
    Edge {
        name: user.name.to_string(),
        machine: edge.machine(),
        state: state.to_owned(),
        pull: grant.pull.clone(),
        push: grant.push.clone(),
        last_contact: last.map(|last| last.time_of(last.at, now).0),
        pending_writes: report.pending_writes,
        error: report.error.or(second_store),
        events: report.events,
        version: version.or_else(|| profile?.version.clone()),
        mirrored: profile.map(mirrored),
        current_at: last.and_then(|last| Some(last.time_of(last.current_at?, now).0)),
        hub: profile.map_or_default(|profile| profile.hub.clone()),
        is_outdated,
    }
}

fn mirrored(profile: &Profile) -> Grant {
    let mut grant = profile.grant.clone();
    for prefixes in [&mut grant.pull, &mut grant.push] {
        prefixes.retain(|prefix| !profile.paused.contains(prefix));
    }
    grant
}
