//! One file with which many devices become edges. It belongs to a user without scopes, so that it is disabled and deleted
//! as an edge is. Each device joins the groups that this user has at that time.

use std::time::Duration;

use kvs_core::account::{Directory, Name, Revoked, User};
use kvs_core::{ScopeSet, UnixMillis, UserId};
use kvs_edge::fleet::{Enrolment, Issued, NewEnrolment, matches};
use kvs_edge::invitation::hash_secret;
use kvs_runtime::database::edges::terms::{EnrolmentTerms, Secret, Terms, implied_id, ticket};
use kvs_runtime::database::edges::{EdgeRecord, KnownEdges};
use kvs_runtime::node::accounts::{AccountAdmin, AccountError, widest_scopes};
use kvs_runtime::node::edge::check_route;
use uuid::Uuid;

use super::terms::{self, invalid, known};
use crate::operations::{Context, Error};

const OPEN: &str = "open";
const EXPOSED: &str = "exposed";
const NEW_FILE: &str =
    "create a new one with `kvs edge enrolment create` at the hub, and join with that";

/// An earlier file of this name stops working. The edges that it has enrolled stay.
pub(crate) async fn create(
    context: &Context,
    name: Name,
    new: NewEnrolment,
    ttl: Duration,
) -> Result<Issued, Error> {
    let NewEnrolment { names, grant, route, uses, .. } = new;
    if uses == 0 || ttl.is_zero() || grant.shared {
        return Err(invalid(
            "an enrolment needs at least one use and a lifetime, and is not shared",
        ));
    }
    grant.check_template().map_err(invalid)?;
    grant
        .for_device(&names.replace('*', "x"))
        .map_err(|error| invalid(format!("names: {error}")))?;
    check_route(&route).map_err(invalid)?;
    let admin = AccountAdmin::for_caller(&context.node, &context.caller);
    admin.check_manages_edge(None, &widest_scopes(&grant).map_err(invalid)?)?;
    let via = admin.ancestors()?;

    let _turn = context.database().edges().turn_of_administrators().await;
    let is_enrolment =
        |user: &User| known(context, |known| known.enrolments.get(&user.id).map(|_| ())).is_some();
    let user = match terms::user(context, &name).filter(is_enrolment) {
        Some(user) if user.disabled => return Err(AccountError::Disabled(name).into()),
        Some(user) => {
            // The new file grants the scopes of its groups.
            admin.check_manages_edge(Some(&user), &ScopeSet::EMPTY)?;
            user
        }
        None => admin.create_user(name, ScopeSet::EMPTY).await?,
    };
    let (mut terms, secret) =
        (Terms { grant, ..Terms::default() }, context.node.enrolment_secret(&terms::new_secret()));
    terms::revise(context, &mut terms, user.id);
    terms.set_route(&route);
    terms::save_authorities(context, &route).await?;
    let (secret_hash, expires) = (hash_secret(&secret), context.database().now().after(ttl));
    let issued = terms::issued(context, &terms, secret);
    let generation = context.database().authenticator().directory().generation(user.id);
    let (token, ticket_key) =
        (Some(generation.token_id(Uuid::new_v4())), ticket::key(&issued.secret));
    let enrolment =
        EnrolmentTerms { terms, names, secret_hash, uses, expires, token, via, ticket_key };
    super::save(context, &[EdgeRecord::Enrolment(user.id, enrolment)]).await?;
    Ok(issued)
}

/// Sorted by name.
pub(crate) fn list(context: &Context) -> Vec<Enrolment> {
    let (database, now) = (context.database(), context.database().now());
    let Some(known) = database.edges().read() else { return Vec::new() };
    let directory = database.authenticator().directory();
    let described = |user: &User| {
        Some(describe(&known, &directory, user, known.enrolments.get(&user.id)?, now))
    };
    directory.users(now).filter_map(described).collect()
}

fn describe(
    known: &KnownEdges,
    directory: &Directory,
    user: &User,
    file: &EnrolmentTerms,
    now: UnixMillis,
) -> Enrolment {
    let used = known.uses_of(file);
    let obstacles = [
        (file.is_revoked(user.id, directory, now), "revoked"),
        (user.disabled, "disabled"),
        (file.expires <= now, "expired"),
        (used >= file.uses, "used up"),
        (is_exposed(known, directory, file, now), EXPOSED),
    ];
    Enrolment {
        name: user.name.to_string(),
        names: file.names.clone(),
        grant: file.terms.grant.clone(),
        uses: file.uses,
        used,
        expires: file.expires.0,
        state: obstacles
            .iter()
            .find(|(holds, _)| *holds)
            .map_or(OPEN, |(_, state)| state)
            .to_owned(),
    }
}

/// Whether a device that keeps this file was deleted, revoked or replaced. It must not come back under another name.
fn is_exposed(
    known: &KnownEdges,
    directory: &Directory,
    file: &EnrolmentTerms,
    now: UnixMillis,
) -> bool {
    known.reports.iter().any(|(user, reports)| {
        let kept = reports.get(&None).and_then(|last| last.report.kept_file.as_ref());
        let first = known.terms.get(user).and_then(|terms| terms.secrets.first());
        kept == Some(&file.secret_hash)
            && (directory.user_by_id(*user, now).is_none()
                || first.is_some_and(|secret| secret.is_revoked(*user, directory, now)))
    })
}

/// Creates the edge of a device that has a file. Without the hash of the device's secret, only checks that it could.
pub(super) async fn enrol(
    context: &Context,
    file: &str,
    name: &Name,
    hash: Option<&str>,
) -> Result<(), Error> {
    // Before the turn too, so that callers without a file hold up nothing.
    find(context, file, name, hash)?;
    let _turn = context.database().edges().turn_of_administrators().await;
    let has_ticket = ticket::is_ticket(file);
    let (enrolment, file, state) = find(context, file, name, hash)?;
    let id = hash.map(|hash| user_id(name, hash));
    check_name(context, name, id, &file.names)?;
    let is_resumed = known(context, |known| Some(known.terms.contains_key(&id?))) == Some(true);
    let obstacle = match state.as_str() {
        OPEN => None,
        "used up" if is_resumed => None,
        // A ticket admits only the device that has enrolled before.
        EXPOSED if has_ticket => None,
        EXPOSED => Some("exposed, since a device that keeps it was locked out"),
        other => Some(other),
    };
    if let Some(obstacle) = obstacle {
        return Err(Error::NotGranted(format!("this enrolment file is {obstacle}; {NEW_FILE}")));
    }
    let grant = file.terms.grant.for_device(name.as_str()).map_err(invalid)?;
    terms::check_owners(context, &[(name, &grant)])?;
    let (Some(id), Some(hash), scopes) = (id, hash, terms::scopes(&grant)?) else { return Ok(()) };
    let (token, created) = (Some(implied_id(id)), context.database().now());
    let secret = Secret { hash: hash.to_owned(), token, via: file.via, created };
    let terms =
        Terms { grant, secrets: vec![secret], enrolled_with: Some(file.secret_hash), ..file.terms };
    // Terms count only with their user, so an enrolment that is interrupted here can be repeated.
    super::save(context, &[EdgeRecord::Grant(id, terms)]).await?;
    Ok(AccountAdmin::enrol_edge(&context.node, enrolment, id, name.clone(), scopes).await?)
}

/// The user, the terms and the state of the file that has this secret, or has given this ticket to this device.
fn find(
    context: &Context,
    secret: &str,
    name: &Name,
    device_hash: Option<&str>,
) -> Result<(UserId, EnrolmentTerms, String), Error> {
    let (database, hash) = (context.database(), hash_secret(secret));
    let admits = |file: &EnrolmentTerms| {
        file.secret_hash == hash
            || file.ticket_key.as_deref().zip(device_hash).is_some_and(|(key, device)| {
                ticket::admits(secret, key, &file.secret_hash, name.as_str(), device)
            })
    };
    let found = known(context, |known| {
        let (id, file) = known.enrolments.iter().find(|(_, file)| admits(file))?;
        let (directory, now) = (database.authenticator().directory(), database.now());
        let state = describe(known, &directory, directory.user_by_id(*id, now)?, file, now).state;
        Some((*id, file.clone(), state))
    });
    found.ok_or_else(|| {
        Error::NotGranted(if ticket::is_ticket(secret) {
            format!(
                "this file is that of another enrolled device, or its enrolment was deleted or replaced; join with \
                 the fleet's enrolment file, or with the output of `kvs edge invite {name}`"
            )
        } else {
            format!("this enrolment file was deleted or replaced, or is of another store; {NEW_FILE}")
        })
    })
}

fn check_name(
    context: &Context,
    name: &Name,
    id: Option<UserId>,
    names: &str,
) -> Result<(), Error> {
    let database = context.database();
    let is_deleted =
        |id| database.authenticator().directory().is_revoked(&Revoked::User(id), database.now());
    let reason = if !matches(names, name.as_str()) {
        format!(
            "this enrolment file is for names like {names}, not for {name}; join with `--name NAME`"
        )
    } else if terms::user(context, name).is_some() {
        format!(
            "the name {name} is taken; join with another `--name`, or replace that edge by joining with the output of \
             `kvs edge invite {name}`"
        )
    } else if id.is_some_and(is_deleted) {
        format!(
            "the edge {name} was deleted, and cannot enrol again; invite it with `kvs edge invite`"
        )
    } else {
        return Ok(());
    };
    Err(Error::NotGranted(reason))
}

/// The same at each attempt of a device. So a deleted edge stays locked out, and one that a restored hub has lost becomes
/// what it was.
fn user_id(name: &Name, secret_hash: &str) -> UserId {
    let hash = blake3::hash(format!("{name} {secret_hash}").as_bytes());
    UserId::new(Uuid::from_bytes(std::array::from_fn(|at| hash.as_bytes()[at])))
}
