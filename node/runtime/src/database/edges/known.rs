//! The records of edges and hubs in memory, with what this node knows besides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use kvs_core::timekeeper::Now;
use kvs_core::{UnixMillis, UserId, Version};
use kvs_edge::delivery::EdgeTag;
use kvs_edge::fleet::Route;
use kvs_edge::invitation::{Grant, Invitation};
use kvs_edge::message::{Profile, Report};
use kvs_edge::mirror::{Journals, State};
use kvs_edge::receipt::Receipt;
use kvs_edge::status::{Direction, SILENT_AFTER};
use tokio::sync::Mutex;

use super::record::SHARED_REPORT_LIFETIME;
use super::silence::Arrival;
use super::terms::{EnrolmentTerms, Secret, Terms, authority_id};
use super::{EdgeRecord, OwnMirror, Routes, StoredReport};

#[derive(Debug, Default)]
pub struct KnownEdges {
    pub own: Option<Box<OwnMirror>>,
    /// For reads of the history: the state of `own` if it has evicted copies, or else an empty one.
    pub(super) evicting: Option<Arc<State>>,
    /// This node's last valid invitation, which `own` may not have yet.
    pub invitation: Option<Invitation>,
    pub journals: Journals,
    /// [`EdgeRecord::Clients`].
    pub clients: BTreeMap<kvs_core::NodeId, std::collections::BTreeSet<(String, bool)>>,
    pub(super) routes: Arc<Routes>,
    /// On the node that runs the mirror, a later state than the saved one.
    pub running: Option<State>,
    /// Why this node cannot run the mirror.
    pub obstacle: Option<String>,
    /// Whether this node is about to run the mirror, so that the saved status is that of an earlier run.
    pub is_starting: bool,
    /// Without the prefixes that are drained.
    pub terms: BTreeMap<UserId, Arc<Terms>>,
    pub enrolments: BTreeMap<UserId, EnrolmentTerms>,
    /// By [`authority_id`].
    pub authorities: HashMap<String, String>,
    pub receipts: BTreeMap<UserId, Receipt>,
    pub secrets: BTreeMap<UserId, Secret>,
    drained: BTreeMap<UserId, u64>,
    /// Lets one report or push of each edge through at a time.
    pub turns: BTreeMap<UserId, Arc<Mutex<()>>>,
    /// The users that were granted each pushed prefix, deleted ones included.
    pub pushers: HashMap<String, Vec<UserId>>,
    pub reports: BTreeMap<UserId, BTreeMap<Option<String>, Received>>,
    /// [`EdgeRecord::Displaced`], with its timestamp.
    displaced: BTreeMap<UserId, (Box<Report>, UnixMillis, Arrival)>,
}

#[derive(Clone, Debug)]
pub struct Received {
    pub report: Report,
    pub current_at: Option<UnixMillis>,
    /// [`StoredReport::interleaved`].
    pub interleaved: Vec<UnixMillis>,
    pub at: UnixMillis,
    pub arrival: Arrival,
    expires: Option<UnixMillis>,
}

impl Received {
    pub fn is_valid(&self, now: UnixMillis) -> bool {
        self.expires.is_none_or(|expires| now < expires)
    }

    /// A machine of a shared invitation leaves the list after a long silence, and then no longer has to confirm deployments.
    pub fn is_listed(&self, uptime: Duration) -> bool {
        self.expires.is_none() || self.arrival.silence(uptime) < SHARED_REPORT_LIFETIME
    }

    /// The date of a timestamp of this report. One that is later than the report's arrival was ahead of the time, so only
    /// its age counts.
    pub fn time_of(&self, timestamp: UnixMillis, now: Now) -> UnixMillis {
        let dated = timestamp.after(now.doubted_step());
        if dated <= self.arrival.time(now) {
            return dated;
        }
        now.time.before(self.arrival.silence(now.uptime) + self.at.since(timestamp))
    }

    /// What stands for the store of this report in the receipts of deployments.
    pub fn tag(&self, user: UserId, terms: &Terms) -> Option<EdgeTag> {
        let (Report { machine, contact, .. }, grant) = (&self.report, &terms.grant);
        let machine = grant.shared.then_some(machine.as_str());
        Some(EdgeTag::new(user, machine, contact.as_ref()?.joined, &grant.pull))
    }
}

impl KnownEdges {
    /// The prefixes that this node is to mirror, if it has an invitation.
    pub fn invited(&self) -> Option<&Grant> {
        let invitation = self.invitation.as_ref()?;
        Some(self.own.as_ref().map_or(&invitation.grant, |own| own.state.grant(invitation)))
    }

    /// How many edges have enrolled with this file.
    pub fn uses_of(&self, file: &EnrolmentTerms) -> u32 {
        let has_used = |edge: &&Arc<Terms>| edge.enrolled_with.as_ref() == Some(&file.secret_hash);
        u32::try_from(self.terms.values().filter(has_used).count()).unwrap_or(u32::MAX)
    }

    /// The pushed prefixes whose keys have yet to return from the hub.
    pub fn awaited(&self) -> impl Iterator<Item = &str> {
        let state = self.own.as_ref().map(|own| &own.state);
        let is_new = move |prefix: &&String| {
            let mut pushed =
                state.into_iter().flat_map(|state| state.status.in_direction(Direction::Push));
            self.invited().is_some_and(|grant| grant.push.contains(prefix))
                && !pushed.any(|at| kvs_edge::overlap(prefix, &at.prefix))
        };
        let invited =
            self.invitation.iter().flat_map(|invitation| &invitation.filled).filter(is_new);
        invited.chain(state.into_iter().flat_map(State::awaited)).map(String::as_str)
    }

    /// Whether a store has reported under any name after this timestamp.
    pub fn has_reported_since(&self, store: &str, after: UnixMillis) -> bool {
        self.reports
            .values()
            .flat_map(BTreeMap::values)
            .any(|last| last.at > after && last.report.store == store)
    }

    /// The machine of a second store that still reports under this name, and may not push.
    pub fn displaced(&self, user: UserId, uptime: Duration) -> Option<&str> {
        let (report, at, arrival) = self.displaced.get(&user)?;
        (arrival.silence(uptime) < SILENT_AFTER && !self.has_reported_since(&report.store, *at))
            .then_some(&report.machine)
    }

    pub fn has_authority(&self, pem: &str) -> bool {
        self.authorities.contains_key(&authority_id(pem))
    }

    /// `None` until the authorities have reached this node.
    pub fn route(&self, terms: &Terms) -> Option<Route> {
        let ca = match &terms.route.authority {
            Some(id) => Some(self.authorities.get(id)?.clone()),
            None => None,
        };
        Some(Route { hub: terms.route.hub.clone(), ca })
    }

    /// One for each machine of the edge.
    pub fn profiles(&self, user: UserId) -> impl Iterator<Item = &Profile> {
        let reports = self.reports.get(&user).into_iter().flat_map(BTreeMap::values);
        reports.filter_map(|last| last.report.profile.as_ref())
    }

    pub(super) fn apply(&mut self, record: EdgeRecord, version: &Version, now: Now) {
        match record {
            EdgeRecord::Own(own) => {
                let state = own.as_ref().map(|own| &own.state);
                let state = state.filter(|state| state.evicted_prefixes().next().is_some());
                self.evicting = Some(Arc::new(state.cloned().unwrap_or_default()));
                self.own = own;
            }
            EdgeRecord::Journal(node, journal) => drop(self.journals.insert(node, journal)),
            EdgeRecord::Routes(routes) => self.routes = routes.into(),
            EdgeRecord::Clients(node, users) => drop(self.clients.insert(node, users)),
            EdgeRecord::Grant(user, terms) => {
                self.set_terms(user, terms);
            }
            EdgeRecord::Enrolment(user, file) => drop(self.enrolments.insert(user, file)),
            EdgeRecord::Authority(pem) => {
                self.authorities.insert(authority_id(&pem), pem);
            }
            EdgeRecord::Report(user, machine, stored) => {
                self.add_report(user, machine, *stored, version, now);
            }
            EdgeRecord::Displaced(user, report) => {
                let at = version.timestamp.millis();
                self.displaced.insert(user, (report, at, Arrival::new(at, now)));
            }
            EdgeRecord::Receipt(user, receipt) => drop(self.receipts.insert(user, receipt)),
            EdgeRecord::Secret(user, secret) => drop(self.secrets.insert(user, secret)),
            EdgeRecord::Drained(user, revision) => {
                self.drained.insert(user, revision);
                if let Some(terms) = self.terms.get(&user) {
                    self.set_terms(user, Terms::clone(terms));
                }
            }
        }
    }

    fn set_terms(&mut self, user: UserId, mut terms: Terms) {
        if self.drained.get(&user) == Some(&terms.revision) {
            terms.draining.clear();
        }
        for prefix in self.terms.remove(&user).unwrap_or_default().owned() {
            self.pushers.entry(prefix.clone()).or_default().retain(|other| *other != user);
        }
        for prefix in terms.owned() {
            self.pushers.entry(prefix.clone()).or_default().push(user);
        }
        self.terms.insert(user, terms.into());
        self.turns.entry(user).or_default();
    }

    fn add_report(
        &mut self,
        user: UserId,
        machine: Option<String>,
        stored: StoredReport,
        version: &Version,
        now: Now,
    ) {
        let (StoredReport { report, current_at, interleaved }, at) =
            (stored, version.timestamp.millis());
        // Release 0.2 has not stored it.
        let implied = (current_at.is_none() && report.error.is_none()).then_some(at);
        let (current_at, expires) = (current_at.or(implied), version.expires_at);
        let arrival = Arrival::new(at, now);
        let received = Received { report, current_at, interleaved, at, arrival, expires };
        let reports = self.reports.entry(user).or_default();
        if reports.insert(machine, received).is_none() {
            reports.retain(|_, other| other.at >= at || other.is_listed(now.uptime));
        }
    }
}
