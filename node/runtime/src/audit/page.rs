//! Reads a page of this node's log, in the types of the API.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use kvs_client::{AuditEntry, AuditHead, AuditPage};
use kvs_core::audit::{
    AccountNames, AccountNote, Entry, Event, Hash, KeyHash, KeyHasher, Outcome, SignedTreeHead,
    Subject,
};
use kvs_core::{Key, RecordId, UnixMillis};
use kvs_storage::audit_log::{LogReader, PublicKey, hex, layout};
use kvs_storage::store::{Column, Read, StoreError};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::auth::Authenticator;

/// The entries that a caller asks for. Nodes send this to each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EntryQuery {
    pub from: u64,
    pub limit: usize,
    /// The text of a valid key.
    pub key: Option<String>,
    pub proofs: bool,
}

/// A snapshot of the log, with what it takes to name keys and accounts.
pub(crate) struct PageReader<'a> {
    pub(crate) store: &'a dyn Read,
    pub(crate) log: LogReader<'a>,
    pub(crate) hasher: KeyHasher,
    pub(crate) authenticator: &'a Authenticator,
    pub(crate) now: UnixMillis,
    /// The most entries that one page looks at.
    pub(crate) scan: usize,
}

impl PageReader<'_> {
    /// The matching entries that `head` covers. The page lists no members.
    pub(crate) fn page(
        &self,
        query: &EntryQuery,
        head: AuditHead,
    ) -> Result<AuditPage, StoreError> {
        let about = query.key.as_deref().map(|key| self.hashes_of(key));
        let is_wanted = |entry: &Entry| {
            about.as_ref().is_none_or(|about| entry.key.is_some_and(|key| about.contains(&key)))
        };
        let (size, mut sequence) = (head.size, query.from.max(self.log.deleted()));
        let end = size.min(sequence.saturating_add(self.scan as u64));
        let (mut entries, mut absent) = (Vec::new(), sequence - query.from);
        while sequence < end && entries.len() < query.limit {
            match self.log.entry(sequence)? {
                None => absent += 1,
                Some(entry) if is_wanted(&entry) => {
                    let proof = query.proofs.then(|| self.log.inclusion(sequence, size));
                    let proof = proof.transpose()?.flatten().map(|proof| view_proof(&proof));
                    entries.push(AuditEntry { proof, ..self.describe(sequence, &entry)? });
                }
                Some(_) => {}
            }
            sequence += 1;
        }
        let next = (sequence < size).then_some(sequence);
        let (members, former_members) = (BTreeMap::new(), BTreeMap::new());
        Ok(AuditPage { head, entries, next, absent, members, former_members, last_change: None })
    }

    /// The hashes of a key in the log: one for its value and one for its metadata.
    fn hashes_of(&self, key: &str) -> Vec<KeyHash> {
        let Ok(key) = Key::client(key) else { return Vec::new() };
        let records = [RecordId::value(key.clone()), RecordId::meta(key)];
        records.iter().map(|record| self.hasher.hash(record)).collect()
    }

    fn describe(&self, sequence: u64, entry: &Entry) -> Result<AuditEntry, StoreError> {
        let (row, note) = (self.log.row(sequence)?.unwrap_or_default(), self.note(entry)?);
        // An id takes the place of a name that cannot be read.
        let former = |id: Uuid| {
            String::from_utf8(self.store.get(Column::Audit, &layout::former_name(id)).ok()??).ok()
        };
        let directory = self.authenticator.directory();
        let names = AccountNames { directory: &directory, now: self.now, former: &former };
        Ok(AuditEntry {
            user: if let Subject::User(id) = entry.subject { names.user(id) } else { None },
            account: note.as_ref().and_then(|note| note.account(&names)),
            change: note.map(|note| note.change),
            ..view_entry(entry, &row)
        })
    }

    /// The note of an entry, unless it names another record than the entry has signed.
    fn note(&self, entry: &Entry) -> Result<Option<AccountNote>, StoreError> {
        let row = self.store.get(Column::Audit, &layout::note(entry.sequence))?;
        let note = row.and_then(|row| serde_json::from_slice::<AccountNote>(&row).ok());
        Ok(note.filter(|note| {
            Key::system(&note.key)
                .is_ok_and(|key| Some(self.hasher.hash(&RecordId::value(key))) == entry.key)
        }))
    }
}

pub fn view_head(
    SignedTreeHead { head, signature }: &SignedTreeHead,
    key: &PublicKey,
) -> AuditHead {
    AuditHead {
        cluster: head.cluster,
        node: head.node.uuid(),
        size: head.size,
        root: hex(&head.root),
        time: head.time.0,
        signature: hex(signature),
        key: hex(key),
        proof: None,
        peers: Vec::new(),
    }
}

pub fn view_proof(proof: &[Hash]) -> Vec<String> {
    proof.iter().map(|hash| hex(hash)).collect()
}

fn view_entry(entry: &Entry, row: &[u8]) -> AuditEntry {
    let (hash, bytes) = row.split_at_checked(32).unwrap_or_default();
    let (event, uuid, right, count) = match entry.event {
        Event::Write(version) => ("write", Some(version.uuid()), None, None),
        Event::Delete(version) => ("delete", Some(version.uuid()), None, None),
        Event::Metadata(version) => ("metadata", Some(version.uuid()), None, None),
        Event::AccountApplied(version) => ("account-applied", Some(version.uuid()), None, None),
        Event::TokenUse(token) => ("token-use", Some(token.uuid()), None, None),
        Event::PeerRewrote(node) => ("peer-rewrote", Some(node.uuid()), None, None),
        Event::Denial(right) => ("denial", None, Some(right.to_string()), None),
        Event::Admin(right) => ("admin", None, Some(right.to_string()), None),
        Event::LoginFailures(count) => ("login-failures", None, None, Some(count)),
        Event::Started => ("started", None, None, None),
    };
    AuditEntry {
        sequence: entry.sequence,
        time: entry.time.0,
        event: event.to_owned(),
        uuid,
        right,
        count,
        subject: subject(entry.subject),
        user: None,
        account: None,
        change: None,
        key: entry.key.map(|key| hex(&key.0)),
        outcome: outcome(entry.outcome).to_owned(),
        hash: hex(hash),
        bytes: hex(bytes),
        proof: None,
    }
}

fn subject(subject: Subject) -> String {
    match subject {
        Subject::Anonymous => "anonymous".to_owned(),
        Subject::Socket => "socket".to_owned(),
        Subject::Node => "node".to_owned(),
        Subject::User(user) => format!("user:{user}"),
        Subject::Peer(node) => format!("peer:{node}"),
        Subject::Address(address) => format!("address:{}", Ipv6Addr::from(address).to_canonical()),
    }
}

const fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Done => "done",
        Outcome::Refused => "refused",
        Outcome::Failed => "failed",
    }
}
