//! Finds the edges from which a mode keeps a part of a deployment. They confirm it all the same, since such keys look absent.

use kvs_client::{ChangeAction, WithheldKey};
use kvs_core::access::{Action, Principal, authorize};
use kvs_core::account::Rights;
use kvs_core::{Key, Right, Scope, ScopeSet, UnixMillis};
use kvs_edge::{is_within, overlap};
use kvs_runtime::node::Node;
use kvs_storage::records::AclContext;

use super::read;
use crate::operations::scopes::access_settings;
use crate::operations::{Context, Error};

struct Edge {
    name: String,
    rights: Rights,
    pulled: Vec<String>,
}

/// For each such edge, the first of those keys that the caller may read.
pub(super) async fn of_deployment(
    context: &Context,
    prefix: Key,
    id: String,
) -> Result<Vec<WithheldKey>, Error> {
    let (edges, settings) = (pulling(&context.node, &prefix), access_settings(&context.node));
    if edges.is_empty() || !context.database().settings().auth_enabled {
        return Ok(Vec::new());
    }
    read(context, move |view| {
        let changes = view.changed_keys(&prefix, &id)?.unwrap_or_default();
        let written = changes.iter().filter(|change| change.action != ChangeAction::Delete);
        let mut keys = Vec::new();
        for key in written.filter_map(|change| Key::client(&change.key).ok()) {
            keys.extend(view.readable_acl(&key)?.map(|acl| (key, acl)));
        }
        // A large fleet then takes one decision for each edge and folder, and not for each key.
        let runs: Vec<_> = keys.chunk_by(|(_, one), (_, next)| is_alike(one, next)).collect();
        // An edge may read what it pulls, and its token has no scope that overrides a mode.
        let scopes = &ScopeSet::from_iter([Scope::of(Right::Read)]);
        let first = |Edge { name, rights, pulled }| {
            let edge = Principal::User {
                id: rights.user,
                groups: &rights.groups,
                group_tags: &rights.group_tags,
                scopes,
                expires_at: UnixMillis(u64::MAX),
            };
            let is_denied = |(key, acl): &(Key, AclContext)| {
                !authorize(settings, &edge, Action::Read, &acl.to_read(key), view.now).is_allowed()
            };
            let mut denied =
                runs.iter().copied().filter(|run| run.first().is_some_and(is_denied)).flatten();
            let (key, _) =
                denied.find(|(key, _)| pulled.iter().any(|at| is_within(key.as_str(), at)))?;
            Some(WithheldKey { edge: name, key: key.to_string() })
        };
        Ok(edges.into_iter().filter_map(first).collect())
    })
    .await
}

fn is_alike(one: &AclContext, other: &AclContext) -> bool {
    let writer = |acl: &AclContext| acl.head.as_ref().map(|head| head.owner);
    (writer(one), &one.own, &one.above) == (writer(other), &other.own, &other.above)
}

/// The machines of a shared edge count once.
fn pulling(node: &Node, prefix: &Key) -> Vec<Edge> {
    let database = node.database();
    let Some(known) = database.edges().read() else { return Vec::new() };
    let directory = database.authenticator().directory();
    let edges = directory.users(database.now()).filter_map(|user| {
        let pulled = &known.terms.get(&user.id)?.grant.pull;
        pulled.iter().any(|at| overlap(at, prefix.as_str())).then(|| Edge {
            name: user.name.to_string(),
            rights: directory.rights_of(user, &[]),
            pulled: pulled.clone(),
        })
    });
    edges.collect()
}
