//! What an edge may read and write at its hub.

use kvs_core::access::{AccessDecision, Action};
use kvs_core::{Key, Right, UserId};
use kvs_edge::invitation::Grant;
use kvs_edge::message::Entry;
use kvs_edge::{is_within, overlap};

use crate::http::request::auth;
use crate::http::routes::node::health;
use crate::http::{Call, Problem, key_access};
use crate::storage::caller::Caller;
use crate::storage::records::mirrored;

/// A request of an invited edge.
pub(super) struct EdgeCall {
    pub(super) call: Call,
    pub(super) user: UserId,
    pub(super) grant: Grant,
}

impl EdgeCall {
    /// Takes the rights and the grant that the caller has now.
    pub(super) fn new(mut call: Call) -> Result<Self, Problem> {
        // Status 503 makes an edge change to another node.
        health::check_disk(&call.node)?;
        auth::update_rights(&call.node, &mut call.caller)?;
        let granted =
            |user| Some((user, call.node.database().edges().read()?.grants.get(&user)?.clone()));
        let (user, grant) = call.caller.user().and_then(granted).ok_or_else(|| {
            Problem::NotGranted(
                "the caller is no edge of this store; invite it with `kvs edge invite`".to_owned(),
            )
        })?;
        Ok(Self { call, user, grant })
    }

    pub(super) fn pushes(&self, key: &Key) -> bool {
        self.grant.push.iter().any(|prefix| is_within(key.as_str(), prefix))
    }

    /// Checks that the edge may mirror the whole prefix of a key. It would take what a refusal hides for deleted.
    pub(super) async fn check(&self, key: &str) -> Result<Key, Problem> {
        let Call { node, caller, .. } = &self.call;
        let Some(prefix) = self.grant.prefixes().find(|prefix| is_within(key, prefix)) else {
            return Err(Problem::NotGranted(format!(
                "the last invitation of this edge does not have {key}"
            )));
        };
        node.check_copied(|pulled| overlap(prefix, pulled))?;
        let prefix = Key::client(prefix)?;
        auth::check_rights_on(caller, &[Right::Read], &prefix)?;
        if self.pushes(&prefix) {
            auth::check_rights_on(caller, &[Right::Write, Right::Delete], &prefix)?;
        } else {
            let acl = key_access::context(&self.call, &prefix).await?;
            if let AccessDecision::Denied(_) =
                caller.decide(Action::Read, &acl.to_read(&prefix), node.database().now())
            {
                return Err(Problem::NotGranted(format!(
                    "the mode of {prefix} does not let this edge read it"
                )));
            }
        }
        Ok(Key::client(key)?)
    }

    /// Modes hide pulled keys, but not those that the edge owns.
    pub(super) fn reader(&self, key: &Key) -> Caller {
        if self.pushes(key) { Caller::local_admin() } else { self.call.caller.clone() }
    }

    /// Reads a key. The answer counts only if [`Self::check`] passes afterwards.
    pub(super) async fn entry(&self, key: &Key) -> Result<Entry, Problem> {
        let database = self.call.node.database();
        let newest = database.newest(&self.reader(key), key).await?;
        if let Some(version) = &newest {
            self.call.session.show(version);
        }
        Ok(mirrored::entry(key, newest.as_ref(), database.safe_time())?)
    }
}
