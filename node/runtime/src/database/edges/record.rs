//! The system records of edges and hubs.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs_core::{
    Body, Command, Condition, ContentType, Expiry, Key, KeyError, NodeId, RecordId, UnixMillis,
    UserId, Value, VersionId,
};
use kvs_edge::message::Report;
use kvs_edge::mirror::{Journal, State};
use kvs_edge::receipt::Receipt;
use kvs_storage::writer::Write;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Routes;
use super::terms::{EnrolmentTerms, Secret, Terms, authority_id};

pub(super) const FOLDER: &str = "_system/edges";
/// Machines that share an invitation come and go.
pub(super) const SHARED_REPORT_LIFETIME: Duration = Duration::from_hours(1);

/// Administrators and edges never write the same record, so that neither undoes the other during a partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EdgeRecord {
    /// At an edge. `None` once it has left its hub.
    Own(Option<Box<OwnMirror>>),
    /// At an edge.
    Journal(NodeId, Journal),
    /// At an edge.
    Routes(Routes),
    /// At an edge: the users of a node who need a new credential, each with whether the old one has expired.
    Clients(NodeId, BTreeSet<(String, bool)>),
    /// At a hub, as all that follow. It counts for as long as the user exists. After that, it still shows that an edge was of this store.
    Grant(UserId, Terms),
    Enrolment(UserId, EnrolmentTerms),
    /// Certificates in PEM.
    Authority(String),
    /// With the name of the machine if the invitation is shared.
    Report(UserId, Option<String>, Box<StoredReport>),
    /// The last report of a store that may not push, since another one has taken its name.
    Displaced(UserId, Box<Report>),
    Receipt(UserId, Receipt),
    /// The secret that the edge uses.
    Secret(UserId, Secret),
    /// The edge has given up [`Terms::draining`] of this revision.
    Drained(UserId, u64),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredReport {
    #[serde(flatten)]
    pub report: Report,
    /// When the edge last reported that its pulled prefixes were up to date.
    pub current_at: Option<UnixMillis>,
    /// The last two times at which another copy of its store had reported in between, the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interleaved: Vec<UnixMillis>,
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

impl EdgeRecord {
    pub fn id_of_terms(user: UserId) -> Result<RecordId, KeyError> {
        Self::Grant(user, Terms::default()).id()
    }

    fn id(&self) -> Result<RecordId, KeyError> {
        let name = match self {
            Self::Own(_) => "own".to_owned(),
            Self::Journal(node, _) => format!("own/{node}"),
            Self::Routes(_) => "own/routes".to_owned(),
            Self::Clients(node, _) => format!("own/{node}/clients"),
            Self::Grant(user, _) => user.to_string(),
            Self::Enrolment(user, _) => format!("{user}/enrolment"),
            Self::Authority(pem) => format!("authorities/{}", authority_id(pem)),
            Self::Report(user, None, _) => format!("{user}/report"),
            Self::Report(user, Some(machine), _) => {
                format!("{user}/{}", &blake3::hash(machine.as_bytes()).to_hex()[..32])
            }
            Self::Displaced(user, _) => format!("{user}/displaced"),
            Self::Receipt(user, _) => format!("{user}/receipt"),
            Self::Secret(user, _) => format!("{user}/secret"),
            Self::Drained(user, _) => format!("{user}/drained"),
        };
        Ok(RecordId::value(Key::system(&format!("{FOLDER}/{name}"))?))
    }

    /// Never fails.
    pub fn to_write(&self) -> Result<Write, KeyError> {
        let expiry = match self {
            Self::Report(_, Some(_), _) => Expiry::After(SHARED_REPORT_LIFETIME),
            _ => Expiry::Never,
        };
        let json = serde_json::to_vec(self).unwrap_or_default();
        let body = Body::Value(Value::plain(ContentType::JSON, json.into()));
        let (uuid, condition) = (VersionId::new(Uuid::new_v4()), Condition::Always);
        let command = Command::Put { body, expiry, condition, uuid, author: None };
        Ok(Write { record: self.id()?, command })
    }
}
