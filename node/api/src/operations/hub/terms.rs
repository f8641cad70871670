//! The checks and lookups that invitations, enrolments and updates share.

use kvs_core::account::{Name, User};
use kvs_core::{ScopeSet, UserId};
use kvs_edge::digest::ScanLimit;
use kvs_edge::fleet::{Issued, Owners, Route};
use kvs_edge::invitation::{Grant, derive_secret};
use kvs_edge::message::Range;
use kvs_edge::overlap;
use kvs_runtime::database::edges::terms::Terms;
use kvs_runtime::database::edges::{EdgeRecord, KnownEdges};
use kvs_storage::caller::Caller;
use kvs_storage::records::mirrored::{Role, RowRange};

use crate::operations::{Context, Error};

pub(super) fn invalid(error: impl std::fmt::Display) -> Error {
    Error::Content(error.to_string())
}

/// Looks something up, unless the store never was a hub.
pub(super) fn known<T>(
    context: &Context,
    find: impl FnOnce(&KnownEdges) -> Option<T>,
) -> Option<T> {
    find(&*context.database().edges().read()?)
}

pub(super) fn user(context: &Context, name: &Name) -> Option<User> {
    let database = context.database();
    database.authenticator().directory().user(name, database.now()).cloned()
}

/// Checks that no other store owns keys that these edges are to push, and that they do not share any.
pub(super) fn check_owners(context: &Context, wanted: &[(&Name, &Grant)]) -> Result<(), Error> {
    let taken = |by: String| invalid(format!("each key has one owner, and {by}"));
    let pushed =
        || wanted.iter().flat_map(|(name, grant)| grant.push.iter().map(move |at| (name, at)));
    let is_wanted = |pulled: &str| pushed().any(|(_, prefix)| overlap(prefix, pulled));
    context.node.check_not_pulled(is_wanted).map_err(|owner| taken(owner.to_string()))?;
    let database = context.database();
    let (known, now) = (database.edges().read(), database.now());
    let (directory, mut owners) = (database.authenticator().directory(), Owners::default());
    for (id, terms) in known.iter().flat_map(|known| &known.terms) {
        if let Some(user) = directory.user_by_id(*id, now) {
            terms.owned().for_each(|prefix| owners.add(prefix, user.name.as_str()));
        }
    }
    for (name, prefix) in pushed() {
        if let Some((other, owner)) = owners.rival(prefix, name.as_str()) {
            return Err(taken(format!(
                "the edge {owner} pushes {other}, so {name} cannot push {prefix}"
            )));
        }
        owners.add(prefix, name.as_str());
    }
    Ok(())
}

/// Call it before terms refer to the authorities of this route.
pub(super) async fn save_authorities(context: &Context, route: &Route) -> Result<(), Error> {
    let is_new =
        |pem: &String| known(context, |known| Some(known.has_authority(pem))) != Some(true);
    super::save(context, route.ca.clone().filter(is_new).map(EdgeRecord::Authority).as_slice())
        .await
}

pub(super) fn scopes(grant: &Grant) -> Result<ScopeSet, Error> {
    let texts: Vec<String> = grant.scopes().collect();
    ScopeSet::parse(&texts).map_err(|error| invalid(format!("scopes: {error}")))
}

/// The greatest revision that an edge has reported. It is ahead of its terms if the hub was restored.
pub(super) fn reported_revision(context: &Context, user: UserId) -> u64 {
    known(context, |known| known.profiles(user).map(|profile| profile.revision).max()).unwrap_or(0)
}

pub(super) fn revise(context: &Context, terms: &mut Terms, user: UserId) {
    let now = context.database().times().timestamp.0;
    terms.revise(now.max(reported_revision(context, user).saturating_add(1)));
}

pub(super) fn new_secret() -> String {
    derive_secret(&rand::random::<[u8; 32]>())
}

pub(super) fn issued(context: &Context, terms: &Terms, secret: String) -> Issued {
    let route = known(context, |known| known.route(terms)).unwrap_or_default();
    Issued {
        secret,
        revision: terms.revision,
        grant: terms.grant.clone(),
        filled: Vec::new(),
        route,
    }
}

/// The pushed prefixes in which the hub has values. One that begins with very many tombstones counts too.
pub(super) async fn filled(context: &Context, grant: &Grant) -> Result<Vec<String>, Error> {
    let (database, caller) = (context.database(), Caller::local_admin());
    let (mut filled, limit) = (Vec::new(), ScanLimit { bytes: 1, ..ScanLimit::HUB });
    for prefix in &grant.push {
        let (rows, now) = (RowRange::try_from(&Range::whole(prefix))?, database.safe_time());
        let found = database
            .view(&caller, move |view| view.fingerprints(&rows, &Role::Values, limit, now))
            .await;
        // A damaged block must not keep an edge from reporting.
        if !found.is_ok_and(|found| found.hashes.is_empty() && found.cut_at.is_none()) {
            filled.push(prefix.clone());
        }
    }
    Ok(filled)
}
