//! Requests about users, groups and tokens.

use std::collections::BTreeSet;

use kvs_client::{
    CreatedToken, Group, GroupMember, GroupPatch, NewAccount, NewToken, Token, User, UserPatch,
};
use kvs_operator_core::user;
use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::nodes::{ApiError, NodeApi, encoded};
use crate::observe::{ClusterHandle, Snapshot};

/// The serving nodes with their current time. Those with a problem, such as a full disk, come last.
pub(crate) fn serving(snapshot: &Snapshot) -> impl Iterator<Item = (NodeApi<'_>, UnixMillis)> {
    let members = snapshot.observed.members.iter().rev();
    let mut serving: Vec<_> = members.filter(|(_, member)| member.is_serving()).collect();
    serving.sort_by_key(|(at, _)| snapshot.observed.node_problems.contains_key(at));
    serving.into_iter().filter_map(|(at, member)| {
        Some((snapshot.nodes.as_ref()?.api(*snapshot.addresses.get(at)?, member.node), member.now))
    })
}

type Found<'a> = (NodeApi<'a>, UnixMillis, Option<user::Account>);

/// Finds a user by name, with the node that knows it. A new user takes a while to replicate, so all nodes are
/// asked before it counts as missing. `None` if no node is available.
pub(crate) async fn find<'r>(
    cluster_handle: &'r ClusterHandle,
    name: &str,
) -> Result<Option<Found<'r>>, ApiError> {
    let mut first = None;
    for (node, now) in serving(&cluster_handle.snapshot) {
        if let Some(found) = get(&node, name).await? {
            return Ok(Some((node, now, Some(found))));
        }
        first.get_or_insert((node, now, None));
    }
    Ok(first)
}

/// A user as one node has it.
pub(crate) async fn get(node: &NodeApi<'_>, name: &str) -> Result<Option<user::Account>, ApiError> {
    Ok(node.get(&path("users", name)).await?.map(account))
}

pub(crate) async fn all(node: &NodeApi<'_>) -> Result<Vec<user::Account>, ApiError> {
    Ok(node.list("/api/users?limit=1000").await?.into_iter().map(account).collect())
}

/// Finds a token that a node accepts.
pub(crate) async fn token(
    cluster_handle: &ClusterHandle,
    id: Uuid,
) -> Result<Option<user::Token>, ApiError> {
    for (node, _) in serving(&cluster_handle.snapshot) {
        let found: Option<Token> = node.get(&path("tokens", &id.to_string())).await?;
        if let Some(Token { user_id, issued, expires, .. }) = found {
            let (issued, expires) = (UnixMillis(issued), UnixMillis(expires));
            return Ok(Some(user::Token { id, user: user_id, issued, expires }));
        }
    }
    Ok(None)
}

/// The ids of the valid tokens of a user.
pub(super) async fn all_tokens(node: &NodeApi<'_>, name: &str) -> Result<BTreeSet<Uuid>, ApiError> {
    let tokens: Vec<Token> = node.list(&format!("/api/tokens?user={}", encoded(name))).await?;
    Ok(tokens.iter().map(|token| token.id).collect())
}

/// Revokes tokens at one node. The others are told too, in case they are cut off from it, but a fault of theirs stops nothing.
pub(super) async fn revoke_everywhere(
    snapshot: &Snapshot,
    first: &NodeApi<'_>,
    ids: &BTreeSet<Uuid>,
) -> Result<(), ApiError> {
    revoke_all(first, ids).await?;
    for (node, _) in serving(snapshot) {
        if node.id() != first.id()
            && let Err(error) = revoke_all(&node, ids).await
        {
            tracing::debug!(node = %node.id(), %error, "a node learns of a revocation only from its peers");
        }
    }
    Ok(())
}

async fn revoke_all(node: &NodeApi<'_>, ids: &BTreeSet<Uuid>) -> Result<(), ApiError> {
    for id in ids {
        revoke(node, *id).await?;
    }
    Ok(())
}

pub(crate) async fn create(
    node: &NodeApi<'_>,
    name: &str,
    scopes: &[String],
) -> Result<(), ApiError> {
    let wanted = NewAccount { name: name.to_owned(), scopes: scopes.to_vec() };
    node.post::<User>("/api/users", Some(&wanted)).await.map(drop)
}

pub(crate) async fn groups(node: &NodeApi<'_>) -> Result<Vec<Group>, ApiError> {
    node.list("/api/groups?limit=1000").await
}

pub(crate) async fn create_group(
    node: &NodeApi<'_>,
    name: String,
    scopes: Vec<String>,
) -> Result<(), ApiError> {
    node.post::<Group>("/api/groups", Some(&NewAccount { name, scopes })).await.map(drop)
}

pub(crate) async fn set_group_scopes(
    node: &NodeApi<'_>,
    name: &str,
    scopes: Vec<String>,
) -> Result<(), ApiError> {
    node.patch(&path("groups", name), &GroupPatch { scopes: Some(scopes) }).await
}

/// Removes the scopes and the members of a group.
pub(crate) async fn empty_group(node: &NodeApi<'_>, name: &str) -> Result<(), ApiError> {
    set_group_scopes(node, name, Vec::new()).await?;
    for member in node.list::<GroupMember>(&format!("{}/members", path("groups", name))).await? {
        leave(node, &member.name, name).await?;
    }
    Ok(())
}

pub(crate) async fn delete_group(node: &NodeApi<'_>, name: &str) -> Result<(), ApiError> {
    node.delete(&path("groups", name)).await
}

pub(crate) async fn set_scopes(
    node: &NodeApi<'_>,
    name: &str,
    scopes: &[String],
) -> Result<(), ApiError> {
    let patch = UserPatch { scopes: Some(scopes.to_vec()), disabled: None };
    node.patch(&path("users", name), &patch).await
}

pub(crate) async fn join(node: &NodeApi<'_>, name: &str, group: &str) -> Result<(), ApiError> {
    node.put(&format!("{}/members/{}", path("groups", group), encoded(name))).await
}

pub(crate) async fn leave(node: &NodeApi<'_>, name: &str, group: &str) -> Result<(), ApiError> {
    node.delete(&format!("{}/members/{}", path("groups", group), encoded(name))).await
}

/// A token with all current and future permissions of its user. Without a lifetime, it has that of the node's
/// configuration.
pub(crate) async fn issue(
    node: &NodeApi<'_>,
    name: &str,
    ttl: Option<&str>,
) -> Result<CreatedToken, ApiError> {
    let (user, scopes) = (Some(name.to_owned()), Some(vec!["*".to_owned()]));
    let wanted = NewToken { user, scopes, ttl: ttl.map(str::to_owned) };
    node.post("/api/tokens", Some(&wanted)).await
}

/// Ends the token alone: it has not leaked, so the applications that were set up with it keep running.
pub(crate) async fn revoke(node: &NodeApi<'_>, id: Uuid) -> Result<(), ApiError> {
    let token = path("tokens", &id.to_string());
    match node.delete(&format!("{token}?keep_descendants=true")).await {
        // Release 0.5 does not know the parameter, and ends no descendants.
        Err(ApiError::Problem(problem)) if problem.status == 400 => node.delete(&token).await,
        other => other,
    }
}

fn path(of: &str, name: &str) -> String {
    format!("/api/{of}/{}", encoded(name))
}

fn account(user: User) -> user::Account {
    let User { id, name, scopes, groups, disabled, created, .. } = user;
    let (created, records) = (UnixMillis(created), user::Records::new());
    user::Account { id, name, scopes, groups, disabled, created, records }
}
