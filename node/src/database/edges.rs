//! What a store knows as an edge and as a hub. It is kept in system records, from format 4 on, and here in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use foldhash::HashMap;
use kvs_core::{
    Body, Command, Condition, ContentType, Expiry, Key, KeyError, NodeId, RecordId, Timestamp,
    UnixMillis, UserId, Value, Version, VersionId, rules,
};
use kvs_edge::invitation::{Grant, Invitation};
use kvs_edge::message::Report;
use kvs_edge::mirror::State;
use kvs_edge::status::{CopyState, Direction};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::storage::records;
use crate::storage::store::{Read, StoreError, rows};
use crate::storage::writer::{CommitObserver, Outcome, Write};

const FOLDER: &str = "_system/edges";
/// Machines that share an invitation come and go.
const SHARED_REPORT_LIFETIME: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EdgeRecord {
    /// At an edge. `None` once it has left its hub.
    Own(Option<Box<OwnMirror>>),
    /// At a hub. It counts for as long as the user exists. After that, it still shows that an edge was of this store.
    Grant(UserId, Grant),
    /// At a hub, with the name of the machine if the invitation is shared.
    Report(UserId, Option<String>, Report),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OwnMirror {
    pub state: State,
    /// The node that runs the mirror.
    pub runner: Option<NodeId>,
    /// Whether that node cannot connect or log in to the hub.
    #[serde(default)]
    pub is_disconnected: bool,
    pub session: Option<String>,
    /// The renewed token, encrypted with that of the invitation: a backup alone must not open the hub.
    pub token: Option<String>,
}

#[derive(Debug)]
pub struct Received {
    pub report: Report,
    pub at: UnixMillis,
    expires: Option<UnixMillis>,
}

#[derive(Debug, Default)]
pub struct Edges {
    /// Spares the requests of other stores the lock.
    is_used: AtomicBool,
    known: RwLock<KnownEdges>,
}

#[derive(Debug, Default)]
pub struct KnownEdges {
    pub own: Option<Box<OwnMirror>>,
    /// For reads of the history: the state of `own` if it has evicted copies, or else an empty one.
    evicting: Option<Arc<State>>,
    /// The grant in this node's last valid invitation, which `own` may not have yet.
    pub invited: Option<Grant>,
    /// [`Invitation::filled`] of that invitation.
    filled: Vec<String>,
    /// On the node that runs the mirror, a later state than the saved one.
    pub running: Option<State>,
    /// Why this node cannot run the mirror.
    pub obstacle: Option<String>,
    pub grants: BTreeMap<UserId, Grant>,
    /// The users that were granted each pushed prefix, deleted ones included.
    pub pushers: HashMap<String, Vec<UserId>>,
    pub reports: BTreeMap<UserId, BTreeMap<Option<String>, Received>>,
}

impl EdgeRecord {
    /// Never fails.
    pub fn to_write(&self) -> Result<Write, KeyError> {
        let (name, expiry) = match self {
            Self::Own(_) => ("own".to_owned(), Expiry::Never),
            Self::Grant(user, _) => (user.to_string(), Expiry::Never),
            Self::Report(user, None, _) => (format!("{user}/report"), Expiry::Never),
            Self::Report(user, Some(machine), _) => {
                let hash = blake3::hash(machine.as_bytes()).to_hex();
                (format!("{user}/{}", &hash[..32]), Expiry::After(SHARED_REPORT_LIFETIME))
            }
        };
        let json = serde_json::to_vec(self).unwrap_or_default();
        let body = Body::Value(Value::plain(ContentType::JSON, json.into()));
        let (uuid, condition) = (VersionId::new(Uuid::new_v4()), Condition::Always);
        let command = Command::Put { body, expiry, condition, uuid, author: None };
        Ok(Write { record: RecordId::value(Key::system(&format!("{FOLDER}/{name}"))?), command })
    }
}

impl Received {
    pub fn is_valid(&self, now: UnixMillis) -> bool {
        self.expires.is_none_or(|expires| now < expires)
    }
}

impl KnownEdges {
    pub fn set_invitation(&mut self, invitation: &Invitation) {
        self.invited = Some(invitation.grant.clone());
        self.filled.clone_from(&invitation.filled);
        self.filled.retain(|prefix| invitation.grant.push.contains(prefix));
    }

    /// The pushed prefixes whose keys have yet to return from the hub.
    pub fn awaited(&self) -> impl Iterator<Item = &str> {
        self.filled.iter().map(String::as_str).filter(|prefix| {
            let mut pushed =
                self.own.iter().flat_map(|own| own.state.status.in_direction(Direction::Push));
            !pushed
                .any(|at| at.state == CopyState::Copied && kvs_edge::is_within(prefix, &at.prefix))
        })
    }
}

impl Edges {
    pub(crate) fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let edges = Self::default();
        for (row_key, version) in records::versions_in(store, rows::system_range(FOLDER)?)? {
            edges.update(&rows::record_of(&row_key)?.key, &version);
        }
        Ok(edges)
    }

    /// `None` if the store never was an edge or a hub.
    pub fn read(&self) -> Option<RwLockReadGuard<'_, KnownEdges>> {
        let is_used = self.is_used.load(Ordering::Acquire);
        is_used.then(|| self.known.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, KnownEdges> {
        self.is_used.store(true, Ordering::Release);
        self.known.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_edge(&self, user: UserId) -> bool {
        self.read().is_some_and(|known| known.grants.contains_key(&user))
    }

    pub fn own(&self) -> Option<Box<OwnMirror>> {
        self.read()?.own.clone()
    }

    /// `None` if this store never was an edge.
    pub(super) fn evicting(&self) -> Option<Arc<State>> {
        self.read()?.evicting.clone()
    }

    /// Up to where the hub has the deletes of this store. Only a tombstone deletes a key there, so later ones must stay.
    pub fn purge_limit(&self) -> Timestamp {
        let limit = || {
            let known = self.read()?;
            let state = &known.own.as_ref()?.state;
            state.status.in_direction(Direction::Push).next().map(|_| state.confirmed_up_to)
        };
        limit().unwrap_or(Timestamp::MAX)
    }

    fn update(&self, key: &Key, version: &Version) {
        if !kvs_edge::is_within(key.as_str(), FOLDER) {
            return;
        }
        let Some(record) = rules::parse(version) else { return };
        let known = &mut *self.write();
        match record {
            EdgeRecord::Own(own) => {
                let state = own.as_ref().map(|own| &own.state);
                let state = state.filter(|state| state.evicted_prefixes().next().is_some());
                known.evicting = Some(Arc::new(state.cloned().unwrap_or_default()));
                known.own = own;
            }
            EdgeRecord::Grant(user, grant) => {
                for prefix in known.grants.insert(user, grant.clone()).unwrap_or_default().push {
                    known.pushers.entry(prefix).or_default().retain(|other| *other != user);
                }
                for prefix in grant.push {
                    known.pushers.entry(prefix).or_default().push(user);
                }
            }
            EdgeRecord::Report(user, machine, report) => {
                let (at, reports) =
                    (version.timestamp.millis(), known.reports.entry(user).or_default());
                if reports
                    .insert(machine, Received { report, at, expires: version.expires_at })
                    .is_none()
                {
                    reports.retain(|machine, other| {
                        machine.is_none() || at.since(other.at) < SHARED_REPORT_LIFETIME
                    });
                }
            }
        }
    }
}

impl CommitObserver for Edges {
    fn committed(&self, outcome: &Outcome) {
        for (key, version) in &outcome.system {
            self.update(key, version);
        }
    }
}
