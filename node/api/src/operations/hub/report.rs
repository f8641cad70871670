//! Keeps the last report of each edge, and answers with what is new for that edge.

use std::time::Duration;

use kvs_edge::fleet::Route;
use kvs_edge::message::{Assignment, Contact, Known, Report, Welcome};
use kvs_edge::mirror::Fault;
use kvs_edge::status::{MAX_EVENTS, REPORT_INTERVAL};
use kvs_runtime::database::edges::terms::Secret;
use kvs_runtime::database::edges::{EdgeRecord, Received, StoredReport};

use super::login::Logins;
use super::terms::{self, known};
use super::{InvitedCaller, delivery, device};
use crate::operations::Error;

/// An edge may be stolen, and every node keeps the reports in memory.
const MAX_TEXT: usize = 400;
const MAX_MACHINES: usize = 10_000;
/// What a profile may have beyond the prefixes and addresses that the hub has assigned.
const MAX_PROFILE_BYTES: usize = 4 << 10;

pub(crate) async fn accept(
    edge: &InvitedCaller<'_>,
    mut report: Report,
    logins: &Logins,
) -> Result<Welcome, Error> {
    shorten(edge, &mut report);
    let (context, database) = (edge.context, edge.context.database());
    let _turn = edge.turn().await;
    let machine = edge.terms.grant.shared.then(|| report.machine.clone());
    let last = edge.last_report(machine.as_ref());
    keep_profile(&mut report, last.as_ref());
    let Some(Known(stamp, _, receipt)) = report.known.filter(|_| !report.is_too_old()) else {
        note_refusal(edge, machine, report, last).await?;
        return Err(Error::EdgeTooOld);
    };
    let secret = device::current_secret(edge, &report);
    let mut welcome = greet(edge, &report, last.as_ref(), secret.as_ref())?;
    report.contact = Some(welcome.contact);
    // Edges can still pull from a node whose writes others would refuse.
    if context.node.check_writable().is_ok() {
        if let Some(secret) = &secret {
            device::adopt(edge, secret).await?;
        }
        if welcome.is_replaced {
            super::save(context, &[EdgeRecord::Displaced(edge.user, report.into())]).await?;
        } else if last.is_some() || has_room(edge) {
            let stored = complete(edge, report, last);
            welcome.lacks_profile = stored.report.profile.is_none();
            let mut records = Vec::from_iter(drained(edge, &stored.report));
            records.push(EdgeRecord::Report(edge.user, machine.clone(), stored.into()));
            super::save(context, &records).await?;
        }
        welcome.token = device::renewed_token(edge, secret.as_ref(), logins).await?;
    }
    let received = edge.last_report(machine.as_ref()).map(|last| last.at);
    welcome.received = Some(received.unwrap_or_else(|| database.times().timestamp));
    welcome.receipt = Some(edge.receipt()).filter(|last| last.number() != receipt);
    welcome.lacks_confirmation = delivery::is_unconfirmed(edge, machine.as_ref());
    if stamp != edge.stamp() {
        welcome.assignment = Some(assignment(edge, machine.as_ref(), stamp == 0).await?);
    }
    Ok(welcome)
}

/// An edge omits a profile that has not changed.
fn keep_profile(report: &mut Report, last: Option<&Received>) {
    let stamp = |report: &Report| report.known.map(|Known(_, profile, _)| profile);
    let last = last.map(|last| &last.report);
    let unchanged = last.filter(|last| last.store == report.store && stamp(last) == stamp(report));
    report.profile = report.profile.take().or_else(|| unchanged?.profile.clone());
}

/// Saves the report of an edge that is too old with the refusal as its error, so that the list of edges shows both.
async fn note_refusal(
    edge: &InvitedCaller<'_>,
    machine: Option<String>,
    report: Report,
    last: Option<Received>,
) -> Result<(), Error> {
    let (context, error) = (edge.context, Some(Error::EdgeTooOld.to_string()));
    let is_due = last.as_ref().map_or_else(
        || has_room(edge),
        |last| {
            // A refused edge tries again every few seconds.
            let is_repeated = (&last.report.error, last.report.known) == (&error, report.known)
                && context.database().times().timestamp.since(last.at) < REPORT_INTERVAL;
            // It must not take the name from another store.
            last.report.store == report.store && !is_repeated
        },
    );
    if !is_due || context.node.check_writable().is_err() {
        return Ok(());
    }
    // The contact stays that of its last accepted report.
    let stored = complete(edge, Report { error, is_current: false, ..report }, last);
    super::save(context, &[EdgeRecord::Report(edge.user, machine, stored.into())]).await
}

/// Finds what has happened to either store since the last contact.
fn greet(
    edge: &InvitedCaller<'_>,
    report: &Report,
    last: Option<&Received>,
    secret: Option<&Secret>,
) -> Result<Welcome, Error> {
    let (node, database, earlier) = (&edge.context.node, edge.context.database(), report.contact);
    if earlier.is_some_and(|earlier| !database.edges().is_edge(earlier.user)) {
        return Err(Error::NotGranted(Fault::OtherStore.to_string()));
    }
    let under_this_name = earlier.filter(|earlier| earlier.user == edge.user);
    let joined = under_this_name.map_or(database.times().timestamp, |earlier| earlier.joined);
    let other = last.filter(|last| !edge.terms.grant.shared && last.report.store != report.store);
    // A device that was given the wrong invitation frees the name when it joins with its own.
    let is_replaced = other.is_some_and(|Received { report, at, .. }| {
        // A later invitation takes the name back.
        let theirs = report.profile.as_ref().and_then(|profile| profile.secret.as_ref());
        let has_ended = secret.zip(theirs).is_some_and(|(own, theirs)| own.hash != *theirs);
        report.contact.is_some_and(|other| other.joined > joined)
            && !has_ended
            && !database
                .edges()
                .read()
                .is_some_and(|known| known.has_reported_since(&report.store, *at))
    });
    let limits = &database.settings().limits;
    Ok(Welcome {
        contact: Contact { user: edge.user, node: database.identity().node, joined },
        time: database.now(),
        // The request has the value in base64.
        max_value: limits.value_size.as_len().min(limits.batch_size.as_len() / 3 * 2),
        is_restored: earlier.is_some_and(|earlier| !node.knows_member(earlier.node)),
        replaces: other.filter(|_| !is_replaced).map(|other| other.report.machine.clone()),
        is_replaced,
        token: None,
        received: None,
        previous: last.filter(|last| last.report.store == report.store).map(|last| last.at),
        assignment: None,
        receipt: None,
        lacks_profile: false,
        lacks_confirmation: false,
    })
}

fn has_room(edge: &InvitedCaller<'_>) -> bool {
    let now = edge.context.database().now();
    let machines = known(edge.context, |known| {
        Some(known.reports.get(&edge.user)?.values().filter(|last| last.is_valid(now)).count())
    });
    machines < Some(MAX_MACHINES)
}

/// Adds what still holds of the last report.
fn complete(edge: &InvitedCaller<'_>, mut report: Report, last: Option<Received>) -> StoredReport {
    // A device that was replaced still has its file.
    report.kept_file = report.kept_file.take().or_else(|| last.as_ref()?.report.kept_file.clone());
    let last = last.filter(|last| last.report.store == report.store);
    let is_current = report.error.is_none() || report.is_current;
    let age = Duration::from_secs(report.stale_for);
    let current_at = is_current.then(|| edge.context.database().times().timestamp.before(age));
    let current_at = current_at.or(last.as_ref().and_then(|last| last.current_at));
    let mut interleaved = last.as_ref().map_or_default(|last| last.interleaved.clone());
    if last.as_ref().zip(report.after).is_some_and(|(last, own)| last.at > own) {
        interleaved.insert(0, edge.context.database().times().timestamp);
        interleaved.truncate(2);
    }
    StoredReport { report, current_at, interleaved }
}

/// The record that the edge has given up its former pushed prefixes, if this report shows that.
fn drained(edge: &InvitedCaller<'_>, report: &Report) -> Option<EdgeRecord> {
    let (Known(stamp, ..), profile) = (report.known?, report.profile.as_ref()?);
    let is_drained = !edge.terms.draining.is_empty()
        && stamp == edge.stamp()
        && profile.grant.push.iter().all(|prefix| edge.terms.grants_push(prefix));
    is_drained.then(|| EdgeRecord::Drained(edge.user, edge.terms.revision))
}

async fn assignment(
    edge: &InvitedCaller<'_>,
    machine: Option<&String>,
    is_first: bool,
) -> Result<Assignment, Error> {
    let (context, terms, stamp) = (edge.context, &edge.terms, edge.stamp());
    // No node that lags behind may take it back.
    if let Some(version) = context.database().version(&EdgeRecord::id_of_terms(edge.user)?).await? {
        context.session.show(&version);
    }
    Ok(Assignment {
        stamp,
        visibility: edge.visibility(),
        grant: terms.grant.clone(),
        filled: terms::filled(context, &terms.grant).await?,
        route: route(edge, machine, is_first),
    })
}

/// With its revision. `is_first` is whether the edge has had no assignment since its invitation.
fn route(
    edge: &InvitedCaller<'_>,
    machine: Option<&String>,
    is_first: bool,
) -> Option<(Route, u64)> {
    let (terms, now) = (&edge.terms, edge.context.database().times().timestamp.0);
    let stored = known(edge.context, |known| known.route(terms))?;
    Some(match edge.followed_members(machine) {
        // Addresses that the edge has already replace those of an earlier assignment, which it may still be trying.
        Some((hub, profile)) if !is_first || hub != profile.hub => {
            // It grows with the time, but stays below that of an update which has yet to reach this node.
            let revision = terms.revision.midpoint(now).max(terms.revision);
            (Route { hub, ..stored }, revision.max(profile.revision.saturating_add(1)))
        }
        _ => (stored, terms.route.revision),
    })
}

fn shorten(edge: &InvitedCaller<'_>, report: &mut Report) {
    report.events.truncate(MAX_EVENTS);
    let events = report.events.iter_mut().map(|event| &mut event.text);
    let optional = report.error.iter_mut().chain(&mut report.kept_file);
    for text in events.chain([&mut report.store, &mut report.machine]).chain(optional) {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
    }
    let size = |json: serde_json::Result<Vec<u8>>| json.map_or(0, |json| json.len());
    // A prefix can also be listed as paused and as unverified.
    let limit = || MAX_PROFILE_BYTES + 3 * size(serde_json::to_vec(&*edge.terms));
    report.profile.take_if(|profile| size(serde_json::to_vec(profile)) > limit());
}
