//! The credentials of clients and of new edges that expire soon.

use std::time::Duration;

use kvs_core::account::User;
use kvs_storage::caller::AuthenticatedUser;
use kvs_system::format::utc;

use super::{Code, Facts, Problem};
use crate::database::Database;

/// The credentials of a whole fleet can end on one day. The others are named once these are renewed.
const MAX_NAMED: usize = 10;
const ENROLMENT_NOTICE: Duration = Duration::from_hours(3 * 24);

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let database = &facts.node.database;
    let callers = database.authenticator().expiring_callers(database.now());
    // An edge renews its token, and reports a failure of that itself.
    let clients = callers.iter().filter(|user| !database.edges().is_edge(user.claims.sub));
    clients.take(MAX_NAMED).map(of_client).chain(of_enrolments(database)).collect()
}

fn of_client(user: &AuthenticatedUser) -> Problem {
    let (name, id, end) = (user.name.as_str(), user.claims.jti, utc(user.claims.exp.millis().0));
    let (what, next_step) = match &user.external {
        None => (
            format!("the token {id}"),
            format!("give that client a new token, and then run `kvs token revoke {id}`"),
        ),
        Some(external) => (
            format!("an external credential ({})", external.by),
            "renew it at its issuer, and give it to that client".to_owned(),
        ),
    };
    let cause = format!(
        "the credential of a client expires soon: {name:?} uses {what}, which ends at {end}"
    );
    Problem::new(Code::CredentialExpiring, cause, next_step)
}

fn of_enrolments(database: &Database) -> Vec<Problem> {
    let Some(known) = database.edges().read() else { return Vec::new() };
    let (directory, now) = (database.authenticator().directory(), database.now());
    let problems = known.enrolments.iter().filter_map(|(user, file)| {
        let User { name, disabled, .. } = directory.user_by_id(*user, now)?;
        let is_ending = now < file.expires && file.expires.since(now) < ENROLMENT_NOTICE;
        (is_ending && !disabled && known.uses_of(file) < file.uses).then(|| {
            let (name, end) = (name.as_str(), utc(file.expires.0));
            Problem::new(
                Code::EnrolmentExpiring,
                format!("an enrolment expires soon: {name:?} admits no device after {end}"),
                "if more devices are to enrol, give them a new file of `kvs edge enrolment create`",
            )
        })
    });
    problems.take(MAX_NAMED).collect()
}
