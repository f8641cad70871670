//! Decides whether a copy of a store may get new secrets.

use kvs_config::Settings;
use kvs_core::account::{AccountPath, Revoked};
use kvs_core::{UnixMillis, UserId};
use kvs_edge::invitation::Invitation;
use kvs_storage::local;
use kvs_storage::local::cluster::expects_members;
use kvs_storage::store::{Column, Store, StoreError, rows};

use super::place;
use crate::auth;
use crate::cluster::own_file_path;
use crate::cluster::replication::stored_members;
use crate::database::edges::Edges;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is no copy, or its hub already knows it under this name.
    Keep,
    /// Its secrets are not this node's to change.
    Warn,
    /// New secrets would lock out its own edges.
    Refuse,
    Renew,
}

/// Which others depend on the identity of a store.
#[derive(Clone, Debug)]
pub struct Ties {
    /// The name under which it has reached a hub.
    pub name: Option<String>,
    pub has_other_members: bool,
    /// Edges that have reported to this store.
    pub has_edges: bool,
}

impl Ties {
    pub(super) fn of(store: &dyn Store, now: UnixMillis) -> Result<Self, StoreError> {
        let edges = Edges::load(store)?;
        let deleted = deleted_users(store, now)?;
        let exists = |user| !deleted.contains(&user);
        let has_edges = edges.read().is_some_and(|known| known.reports.keys().copied().any(exists));
        Ok(Self {
            name: edges
                .own()
                .filter(|own| own.state.contact.is_some())
                .map(|own| own.state.status.name),
            has_other_members: stored_members(store)?.iter().count() > 1 || is_joining(store)?,
            has_edges,
        })
    }

    /// The verdict on a copy with these ties.
    pub fn verdict(self, settings: &Settings, invitation: Option<&Invitation>) -> Verdict {
        let named = invitation.filter(|invitation| !invitation.is_unnamed());
        if self.name.is_some_and(|name| named.is_none_or(|invitation| invitation.name == name)) {
            Verdict::Keep
        } else if self.has_other_members || expects_members(settings) || is_file_provided(settings)
        {
            Verdict::Warn
        } else if self.has_edges {
            Verdict::Refuse
        } else {
            Verdict::Renew
        }
    }
}

fn deleted_users(store: &dyn Store, now: UnixMillis) -> Result<Vec<UserId>, StoreError> {
    let deleted = |(key, _)| match AccountPath::parse(&key)? {
        AccountPath::Revocation(revocation) if let Revoked::User(user) = *revocation.what() => {
            Some(user)
        }
        _ => None,
    };
    Ok(auth::stored(store, now)?.into_iter().filter_map(deleted).collect())
}

/// Whether the node is about to get the data of a cluster, or has only a part of it.
fn is_joining(store: &dyn Store) -> Result<bool, StoreError> {
    let state = local::cluster::read(store)?;
    Ok(store.get(Column::Local, rows::local::RESET)?.is_some()
        || state.bootstrap.is_some()
        || !state.initialized && local::cluster::has_started_over(store)?)
}

fn is_file_provided(settings: &Settings) -> bool {
    let path = own_file_path(settings, false);
    settings.cluster_file.is_some() || path.is_symlink() || place::is_mounted(&path)
}
