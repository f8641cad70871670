//! What an edge may read and write at its hub.

use std::sync::Arc;

use kvs_client::ANY_EDGE;
use kvs_core::access::{AccessDecision, Action};
use kvs_core::session::Session;
use kvs_core::{Head, Key, Right, Timestamp, UserId, Version};
use kvs_edge::message::{Entry, Profile};
use kvs_edge::receipt::Receipt;
use kvs_edge::roll_call::Call;
use kvs_edge::{is_within, overlap, stamp};
use kvs_runtime::database::edges::Received;
use kvs_runtime::database::edges::terms::Terms;
use kvs_runtime::database::roll_calls::{Client, Listener};
use kvs_runtime::node::accounts::has_edge_token;
use kvs_storage::caller::Caller;
use kvs_storage::records::{Change, ChangesCursor, Operation, mirrored};
use tokio::sync::OwnedMutexGuard;

use super::terms::known;
use crate::operations::write::check_disk;
use crate::operations::{Context, Error, key_access, scopes};

/// A change as the log has it.
pub(crate) type Logged = Change<ChangesCursor>;

/// A caller that is an edge of this store.
pub(crate) struct InvitedCaller<'a> {
    pub(crate) context: &'a Context,
    pub(super) user: UserId,
    pub(super) terms: Arc<Terms>,
}

impl<'a> InvitedCaller<'a> {
    /// Takes the rights and the terms that the caller has now.
    pub(crate) fn new(context: &'a mut Context) -> Result<Self, Error> {
        // This error makes an edge change to another node.
        check_disk(&context.node)?;
        scopes::update_rights(&context.node, &mut context.caller)?;
        let granted =
            |user| Some((user, context.database().edges().read()?.terms.get(&user)?.clone()));
        let (user, terms) = context.caller.user().and_then(granted).ok_or_else(|| {
            Error::NotGranted(
                "the caller is no edge of this store; invite it with `kvs edge invite`".to_owned(),
            )
        })?;
        Ok(Self { context, user, terms })
    }

    pub(super) fn pushes(&self, key: &str) -> bool {
        self.terms.owned().any(|prefix| is_within(key, prefix))
    }

    pub(super) fn pulls(&self, key: &str) -> bool {
        self.terms.grant.pull.iter().any(|prefix| is_within(key, prefix))
    }

    /// [`kvs_edge::message::Assignment::stamp`].
    pub(crate) fn stamp(&self) -> u32 {
        let Terms { grant, route, revision, .. } = &*self.terms;
        let has_authority = known(self.context, |known| {
            Some(known.authorities.contains_key(route.authority.as_ref()?))
        });
        let of_terms = stamp(&(grant, revision, has_authority, self.visibility()));
        if !route.hub.is_empty() {
            return of_terms;
        }
        let present = self.profile(None).map_or_default(|profile| profile.hub);
        let watched = self.context.node.member_addresses().watched_by(&self.terms, &present);
        watched.map_or(of_terms, |hub| stamp(&(of_terms, hub)))
    }

    /// If the edge follows the members of this hub: the addresses that it is to have, and what it has reported.
    pub(super) fn followed_members(
        &self,
        machine: Option<&String>,
    ) -> Option<(Vec<String>, Profile)> {
        let (profile, members) = (self.profile(machine)?, self.context.node.member_addresses());
        Some((members.for_edge(&self.terms, &profile.hub)?, profile))
    }

    /// Any machine of a shared invitation stands for those that are not named, or have no profile here.
    fn profile(&self, machine: Option<&String>) -> Option<Profile> {
        known(self.context, |known| {
            let own = known.reports.get(&self.user)?.get(&machine.cloned());
            let own = own.and_then(|last| last.report.profile.as_ref());
            own.or_else(|| known.profiles(self.user).next()).cloned()
        })
    }

    /// Changes with all of the caller that modes depend on, and with the release, which decides what copies keep of modes.
    pub(crate) fn visibility(&self) -> u32 {
        let caller = self.context.caller.authenticated();
        let mut groups = caller.map_or_default(|user| user.rights.groups.clone());
        groups.sort_unstable();
        stamp(&(self.user, groups, caller.map(|user| user.administers), env!("CARGO_PKG_VERSION")))
    }

    /// Hold it from reading the last report or receipt until the next one is saved. Shared edges push nothing.
    pub(super) async fn turn(&self) -> Option<OwnedMutexGuard<()>> {
        let turn = known(self.context, |known| known.turns.get(&self.user).cloned());
        Some(turn.filter(|_| !self.terms.grant.shared)?.lock_owned().await)
    }

    pub(super) fn last_report(&self, machine: Option<&String>) -> Option<Received> {
        known(self.context, |known| known.reports.get(&self.user)?.get(&machine.cloned()).cloned())
    }

    /// Makes a request for changes a part of roll calls.
    pub(crate) fn listen(&self, followed: &[String], heard: Vec<Call>) -> Listener {
        self.context.database().roll_calls().listen(Client {
            user: ANY_EDGE.to_owned(),
            name: self.name().to_owned(),
            prefixes: followed.iter().filter(|prefix| self.pulls(prefix)).cloned().collect(),
            answers: true,
            heard: heard.into_iter().map(|call| call.id).collect(),
        })
    }

    /// Returns the edge's name in a roll call. With a shared invitation, the name includes the machine, which must
    /// already have sent a report.
    pub(crate) fn instance_name(&self, machine: Option<&String>) -> Result<String, Error> {
        match machine.filter(|_| self.terms.grant.shared) {
            None => Ok(self.name().to_owned()),
            Some(machine) if self.last_report(Some(machine)).is_some() => {
                Ok(format!("{} on {machine}", self.name()))
            }
            Some(_) => Err(Error::NotGranted("this machine has not reported yet".to_owned())),
        }
    }

    fn name(&self) -> &str {
        self.context.caller.authenticated().map_or("", |user| user.name.as_str())
    }

    pub(super) fn receipt(&self) -> Receipt {
        known(self.context, |known| known.receipts.get(&self.user).cloned()).unwrap_or_default()
    }

    /// Checks that the edge may mirror the whole prefix of a key. It would take what a refusal hides for deleted.
    pub(super) async fn check(&self, key: &str) -> Result<Key, Error> {
        let Context { node, caller, .. } = self.context;
        let mut prefixes = self.terms.owned().chain(&self.terms.grant.pull);
        let Some(prefix) = prefixes.find(|prefix| is_within(key, prefix)) else {
            return Err(Error::NotGranted(format!("{key} is not assigned to this edge")));
        };
        node.check_copied(prefix, |pulled| overlap(prefix, pulled))?;
        // Its scopes ended with the update, so that they do not outlast it.
        if self.terms.draining.contains(prefix)
            && caller.authenticated().is_some_and(|user| has_edge_token(user))
        {
            return Ok(Key::client(key)?);
        }
        let prefix = Key::client(prefix)?;
        scopes::check_rights_on(caller, &[Right::Read], &prefix)?;
        if self.pushes(prefix.as_str()) {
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
        if self.pushes(key.as_str()) { Caller::local_admin() } else { self.context.caller.clone() }
    }

    /// A key right after a change, unless it is hidden. A value that was written since could be a part of a later deployment.
    pub(super) async fn entry_after(
        &self,
        Logged { key, head, operation, .. }: &Logged,
        version: Option<&Version>,
    ) -> Result<Option<Entry>, Error> {
        let (database, reader) = (self.context.database(), self.reader(key));
        if !database.may_read(&reader, key, Some(head.clone())).await? {
            return Ok(None);
        }
        let mut shown = Session::new();
        shown.add(head.origin.node, head.timestamp);
        self.context.session.merge(&shown);
        // It crosses with its value until it has expired by the safe time.
        let expired = match operation {
            Operation::Expire => database.newest(&reader, key).await?,
            _ => None,
        };
        let version = version.or(expired.as_ref().filter(|newest| newest.uuid == head.uuid));
        let entry = mirrored::entry(key, version, database.safe_time())?;
        let entry = Entry { written: Some(head.timestamp.millis()), ..entry };
        if self.pushes(key.as_str()) {
            return Ok(Some(entry));
        }
        Ok(Some(self.context.node.with_readers(entry, key, Some(head.clone())).await?))
    }

    /// Whether a hidden key may have become so by a change of its owner, of which the edge had not heard at `since`.
    pub(super) async fn has_lost(
        &self,
        Logged { key, head, .. }: &Logged,
        since: Timestamp,
    ) -> Result<bool, Error> {
        let (database, caller) = (self.context.database(), &self.context.caller);
        // A mode only asks whether the reader is the owner, so this mostly spares the read of the history.
        let owner = Some(self.user).filter(|user| head.owner != Some(*user));
        if !database.may_read(caller, key, Some(Head { owner, ..head.clone() })).await? {
            return Ok(false);
        }
        let (key, head) = (key.clone(), head.clone());
        Ok(database.view(caller, move |view| view.was_readable(&key, &head, since)).await?)
    }

    /// Reads a key. The answer counts only if [`Self::check`] passes afterwards.
    pub(super) async fn entry(&self, key: &Key) -> Result<Entry, Error> {
        let database = self.context.database();
        let newest = database.newest(&self.reader(key), key).await?;
        if let Some(version) = &newest {
            self.context.session.show(version);
        }
        let (node, head) = (&self.context.node, newest.as_ref().map(Version::head));
        let entry = mirrored::entry(key, newest.as_ref(), database.safe_time())?;
        if self.pushes(key.as_str()) {
            let lineage = head.and_then(|head| head.lineage);
            let is_foreign = lineage.is_some_and(|it| it.author != Some(self.user));
            let group = entry.privacy().and_then(|privacy| node.group_name(privacy.group));
            return Ok(Entry { is_foreign, group, ..entry });
        }
        if head.is_none() && !database.may_read(&self.reader(key), key, None).await? {
            return Ok(Entry { is_hidden: true, ..entry });
        }
        let is_restored = head.as_ref().is_some_and(|head| !node.knows_member(head.origin.node));
        Ok(node.with_readers(Entry { is_restored, ..entry }, key, head).await?)
    }
}
