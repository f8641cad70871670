//! The credentials of clients and of new edges that expire soon, or have expired.

use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::account::User;
use kvs_system::format::{shell_word, utc};

use super::{Code, Facts, Problem};
use crate::auth::expiring::ClientCredential;
use crate::database::Database;

/// The credentials of a whole fleet can end on one day. The others are named once these are renewed.
const MAX_NAMED: usize = 10;
const ENROLMENT_NOTICE: Duration = Duration::from_hours(3 * 24);

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let (database, now) = (&facts.node.database, facts.node.database.now());
    let credentials = database.authenticator().credentials_to_replace(now).into_iter();
    // An edge renews its token, and reports a failure of that itself.
    let clients = credentials.filter(|credential| !database.edges().is_edge(credential.user));
    let clients = clients.take(MAX_NAMED).map(|credential| of_client(&credential, now));
    clients.chain(of_enrolments(database)).collect()
}

fn of_client(credential: &ClientCredential, now: UnixMillis) -> Problem {
    let ClientCredential { id, issuer, end, .. } = credential;
    let has_expired = end.millis() <= now;
    let what = issuer.as_ref().map_or_else(
        || format!("the token {id}"),
        |issuer| format!("an external credential ({issuer})"),
    );
    let next_step = match issuer {
        Some(_) => "renew it at its issuer, and give it to that client".to_owned(),
        None if has_expired => format!(
            "give that client a new token, and restart it unless it reads the token from a file; \
             `kvs token create --user {} --ttl never` creates one that lasts",
            shell_word(credential.name.as_str())
        ),
        None => format!("give that client a new token, and then run `kvs token revoke {id}`"),
    };
    let (code, state, ends) = if has_expired {
        (Code::CredentialExpired, "has expired", "ended")
    } else {
        (Code::CredentialExpiring, "expires soon", "ends")
    };
    let (name, end) = (credential.name.as_str(), utc(end.millis().0));
    let cause =
        format!("the credential of a client {state}: {name:?} uses {what}, which {ends} at {end}");
    Problem::new(code, cause, next_step)
}

fn of_enrolments(database: &Database) -> Vec<Problem> {
    let Some(known) = database.edges().read() else { return Vec::new() };
    let (directory, now) = (database.authenticator().directory(), database.now());
    let problems = known.enrolments.iter().filter_map(|(user, file)| {
        let User { name, disabled, .. } = directory.user_by_id(*user, now)?;
        let is_ending = now < file.expires && file.expires.since(now) < ENROLMENT_NOTICE;
        let is_open = !disabled && !file.is_revoked(*user, &directory, now);
        (is_ending && is_open && known.uses_of(file) < file.uses).then(|| {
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
