//! What an edge may read and write at its hub.

use kvs_core::access::{AccessDecision, Action};
use kvs_core::{Key, Right, UserId};
use kvs_edge::invitation::Grant;
use kvs_edge::message::Entry;
use kvs_edge::{is_within, overlap};

use crate::operations::write::check_disk;
use crate::operations::{Context, Error, key_access, scopes};
use crate::storage::caller::Caller;
use crate::storage::records::mirrored;

/// A caller that is an edge of this store.
pub(crate) struct InvitedCaller<'a> {
    pub(super) context: &'a Context,
    pub(super) user: UserId,
    pub(super) grant: Grant,
}

impl<'a> InvitedCaller<'a> {
    /// Takes the rights and the grant that the caller has now.
    pub(crate) fn new(context: &'a mut Context) -> Result<Self, Error> {
        // This error makes an edge change to another node.
        check_disk(&context.node)?;
        scopes::update_rights(&context.node, &mut context.caller)?;
        let granted =
            |user| Some((user, context.database().edges().read()?.grants.get(&user)?.clone()));
        let (user, grant) = context.caller.user().and_then(granted).ok_or_else(|| {
            Error::NotGranted(
                "the caller is no edge of this store; invite it with `kvs edge invite`".to_owned(),
            )
        })?;
        Ok(Self { context, user, grant })
    }

    pub(super) fn pushes(&self, key: &Key) -> bool {
        self.grant.push.iter().any(|prefix| is_within(key.as_str(), prefix))
    }

    /// Checks that the edge may mirror the whole prefix of a key. It would take what a refusal hides for deleted.
    pub(super) async fn check(&self, key: &str) -> Result<Key, Error> {
        let Context { node, caller, .. } = self.context;
        let Some(prefix) = self.grant.prefixes().find(|prefix| is_within(key, prefix)) else {
            return Err(Error::NotGranted(format!(
                "the last invitation of this edge does not have {key}"
            )));
        };
        node.check_copied(prefix, |pulled| overlap(prefix, pulled))?;
        let prefix = Key::client(prefix)?;
        scopes::check_rights_on(caller, &[Right::Read], &prefix)?;
        if self.pushes(&prefix) {
            scopes::check_rights_on(caller, &[Right::Write, Right::Delete], &prefix)?;
        } else {
            let acl = key_access::acl(self.context, &prefix).await?;
            if let AccessDecision::Denied(_) =
                caller.decide(Action::Read, &acl.to_read(&prefix), node.database().now())
            {
                return Err(Error::NotGranted(format!(
                    "the mode of {prefix} does not let this edge read it"
                )));
            }
        }
        Ok(Key::client(key)?)
    }

    /// Modes hide pulled keys, but not those that the edge owns.
    pub(super) fn reader(&self, key: &Key) -> Caller {
        if self.pushes(key) { Caller::local_admin() } else { self.context.caller.clone() }
    }

    /// Reads a key. The answer counts only if [`Self::check`] passes afterwards.
    pub(super) async fn entry(&self, key: &Key) -> Result<Entry, Error> {
        let database = self.context.database();
        let newest = database.newest(&self.reader(key), key).await?;
        if let Some(version) = &newest {
            self.context.session.show(version);
        }
        Ok(mirrored::entry(key, newest.as_ref(), database.safe_time())?)
    }
}
