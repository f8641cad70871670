//! Invites one edge.

use kvs_core::account::Name;
use kvs_edge::fleet::{InvitedEdge, Issued, NewEdge};
use kvs_edge::invitation::{Grant, hash_secret};
use kvs_runtime::database::edges::EdgeRecord;
use kvs_runtime::database::edges::terms::{Secret, Terms};
use kvs_runtime::node::accounts::AccountAdmin;
use kvs_runtime::node::edge::check_route;

use super::terms::{self, invalid, known};
use crate::operations::{Context, Error};

/// Creates the edge, or replaces its prefixes. Unlike an update, this takes a pushed prefix away at once, which is the way
/// to free it if its device is gone.
pub(crate) async fn invite(
    context: &Context,
    name: Name,
    new: NewEdge,
) -> Result<InvitedEdge, Error> {
    let (NewEdge { pull, push, shared, route }, database) = (new, context.database());
    let _turn = database.edges().turn_of_administrators().await;
    let (user, keeps_prefixes) = (terms::user(context, &name), pull.is_empty() && push.is_empty());
    let existing = user
        .as_ref()
        .and_then(|user| known(context, |known| Some(Terms::clone(known.terms.get(&user.id)?))));
    let mut terms = existing.unwrap_or_default();
    if !keeps_prefixes {
        (terms.grant, terms.draining) = (Grant { pull, push, shared }, Vec::new());
    }
    terms.grant.check().map_err(invalid)?;
    check_route(&route).map_err(invalid)?;
    terms::check_owners(context, &[(&name, &terms.grant)])?;

    let admin = AccountAdmin::for_caller(&context.node, &context.caller);
    let via = admin.ancestors()?;
    let kept = user.filter(|_| keeps_prefixes).map(|user| user.scopes);
    let user =
        admin.invite_edge(name.clone(), kept.unwrap_or(terms::scopes(&terms.grant)?)).await?;
    let (created, secret) =
        (AccountAdmin::edge_token(&context.node, name, via.clone()).await?, terms::new_secret());
    terms::revise(context, &mut terms, user.id);
    terms.invited = terms.revision;
    terms.set_route(&route);
    let (hash, token) = (hash_secret(&secret), Some(created.record.id));
    terms.add_secret(Secret { hash, token, via, created: database.now() });
    terms::save_authorities(context, &route).await?;
    super::save(context, &[EdgeRecord::Grant(user.id, terms.clone())]).await?;

    let filled = terms::filled(context, &terms.grant).await?;
    Ok(InvitedEdge {
        token: created.token,
        tls: database.settings().tls.cert_file.is_some(),
        issued: Issued { filled, ..terms::issued(context, &terms, secret) },
    })
}
