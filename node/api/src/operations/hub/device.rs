//! Which device holds the name of an edge. One that uses a later invitation ends all earlier ones.

use kvs_core::TokenId;
use kvs_core::account::Ancestor;
use kvs_core::token::Claims;
use kvs_edge::message::Report;
use kvs_runtime::database::edges::EdgeRecord;
use kvs_runtime::database::edges::terms::Secret;
use kvs_runtime::node::accounts::{AccountAdmin, device_of, has_edge_token, is_renewal_due};

use super::InvitedCaller;
use super::login::Logins;
use super::terms::known;
use crate::operations::Error;

/// The secret that an edge reports, if it is the one in use or may replace that. Only that of a later invitation may, so a
/// stolen token does not become a secret. If release 0.2 has written the invitation, the edge has derived its secret, and
/// the token identifies it.
pub(super) fn current_secret(edge: &InvitedCaller<'_>, report: &Report) -> Option<Secret> {
    let hash = report.profile.as_ref()?.secret.clone()?;
    let claims = &edge.context.caller.authenticated().filter(|user| has_edge_token(user))?.claims;
    let in_use = in_use(edge);
    if in_use.as_ref().is_some_and(|used| used.hash == hash) {
        return in_use;
    }
    let is_issued = |secret: &&Secret| secret.hash == hash || secret.token == Some(claims.jti);
    let (token, via) = match later_than(edge, in_use.as_ref()).iter().find(is_issued) {
        Some(issued) => (issued.token, issued.via.clone()),
        None if in_use.is_none() => (Some(device(claims)), Vec::new()),
        None => return None,
    };
    Some(Secret { hash, token, via, created: edge.context.database().now() })
}

/// Notes that an edge uses the [`current_secret`], and revokes what earlier devices and invitations have. The machines of a
/// shared invitation get a new one in turn, so they keep their tokens.
pub(super) async fn adopt(edge: &InvitedCaller<'_>, secret: &Secret) -> Result<(), Error> {
    let (context, in_use) = (edge.context, in_use(edge));
    let had_other =
        edge.terms.secrets.len() > 1 || in_use.as_ref().is_some_and(|used| used != secret);
    // Each report repeats this, since an earlier device may have got a token from a node that was cut off.
    if had_other && !edge.terms.grant.shared {
        let secrets = later_than(edge, Some(secret)).iter().chain([secret]);
        let own = context.caller.authenticated().map(|user| device(&user.claims));
        let kept: Vec<TokenId> = secrets.map(|kept| kept.id(edge.user)).chain(own).collect();
        AccountAdmin::end_other_devices(&context.node, edge.user, &kept).await?;
    }
    if in_use.as_ref() == Some(secret) {
        return Ok(());
    }
    super::save(context, &[EdgeRecord::Secret(edge.user, secret.clone())]).await
}

/// A new token for an edge whose present one is due. `secret` is its [`current_secret`].
pub(super) async fn renewed_token(
    edge: &InvitedCaller<'_>,
    secret: Option<&Secret>,
    logins: &Logins,
) -> Result<Option<String>, Error> {
    let caller = edge.context.caller.authenticated();
    let Some(caller) = caller.filter(|user| is_renewal_due(&edge.context.node, user)) else {
        return Ok(None);
    };
    let token = secret.map_or_else(|| device(&caller.claims), |secret| secret.id(edge.user));
    let parent = Ancestor { user: edge.user, token };
    logins.token(edge.context, caller.name.clone(), parent).await.map(Some)
}

fn in_use(edge: &InvitedCaller<'_>) -> Option<Secret> {
    known(edge.context, |known| known.secrets.get(&edge.user).cloned())
}

/// The secrets of later invitations. All count as later than one that the terms do not have.
fn later_than<'a>(edge: &'a InvitedCaller<'_>, secret: Option<&Secret>) -> &'a [Secret] {
    let all = &edge.terms.secrets;
    let at = secret.and_then(|secret| all.iter().rposition(|other| other.token == secret.token));
    &all[at.map_or(0, |at| at + 1)..]
}

fn device(claims: &Claims) -> TokenId {
    device_of(claims.sub, claims.jti, &claims.via)
}
