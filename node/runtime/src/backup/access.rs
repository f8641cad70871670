//! Which access a restore brings back. Credentials stay valid only with the cluster file of the backup.

use std::path::Path;

use kvs_client::ClusterFile;
use kvs_core::account::AccountPath;
use kvs_core::store_merge::endings::Endings;
use kvs_core::{Command, UnixMillis, VersionId};
use kvs_storage::local::{self, Identity};
use kvs_storage::store::{Batch, Flush, Read, RocksOptions, RocksStore, Store as _, StoreError};
use kvs_storage::writer::{Applier, RevisionLimits, Write};
use kvs_system::config::CLUSTER_FILE;
use kvs_system::data_dir::DataLock;
use uuid::Uuid;

use super::{Manifest, RestoreError};
use crate::auth::{self, ClusterKeys};
use crate::cluster::STANDALONE_CLUSTER_FILE;
use crate::database::edges::terms::{EnrolmentTerms, Terms};
use crate::database::edges::{EdgeRecord, Edges};

/// What a person must know about a restored data directory.
#[derive(Debug)]
pub struct Findings {
    /// The names of the edges and enrolments that the store is the hub of.
    pub edges: Vec<String>,
    /// The name that the store has as an edge.
    pub own_edge: Option<String>,
    /// The tokens that last until they are revoked: the name of the user, and the id.
    pub lasting_tokens: Vec<(String, Uuid)>,
    /// A restore deletes them unless the cluster file is that of the backup.
    pub has_signing_keys: bool,
    /// The directory has the file of a standalone node, which belongs to another store.
    pub has_unused_file: bool,
}

impl Findings {
    /// Examines a data directory on which no node has started since its restore.
    pub fn of(data_dir: &Path, now: UnixMillis) -> Result<Self, RestoreError> {
        let _lock = DataLock::take(data_dir)?;
        let file = ClusterFile::load(&data_dir.join(CLUSTER_FILE))?;
        let store = RocksStore::open(data_dir, &RocksOptions::SMALL)?;
        let (accounts, edges) = (auth::stored_directory(&store, now)?, Edges::load(&store)?);
        let is_edge = |id| {
            let known = edges.read();
            known.is_some_and(|it| it.terms.contains_key(&id) || it.enrolments.contains_key(&id))
        };
        let users = accounts.users(now).filter(|user| !user.disabled && is_edge(user.id));
        let standalone = data_dir.join(STANDALONE_CLUSTER_FILE);
        let is_same = |other: ClusterFile| other.cluster() == file.cluster();
        let lasting = accounts.lasting_tokens(now);
        let mut lasting_tokens: Vec<_> =
            lasting.map(|(user, token)| (user.name.to_string(), token.id.uuid())).collect();
        lasting_tokens.sort();
        Ok(Self {
            lasting_tokens,
            edges: users.map(|user| user.name.to_string()).collect(),
            own_edge: edges.own().map(|own| own.state.status.name),
            has_signing_keys: !signing_keys(&store)?.is_empty(),
            has_unused_file: standalone.exists()
                && !ClusterFile::load(&standalone).is_ok_and(is_same),
        })
    }
}

/// Whether a cluster file belongs to a store. That of a standalone node does not name its cluster, but has the first signing
/// key of its file, even after that was revoked.
pub(super) fn is_own(
    store: &dyn Read,
    manifest: &Manifest,
    file: &ClusterFile,
) -> Result<bool, StoreError> {
    Ok(match manifest.cluster {
        Some(cluster) => cluster == file.cluster(),
        None => signing_keys(store)?.iter().any(|id| id == file.signing_key().id()),
    })
}

/// Refuses a file of the store's cluster that does not have its last secrets. An old secret may have leaked, and cannot
/// decrypt the later signing keys. A store that is to `revoke_tokens` needs none of these keys.
pub(super) fn check_secrets(
    store: &dyn Read,
    file: &ClusterFile,
    endings: &Endings,
    revoke_tokens: bool,
) -> Result<(), RestoreError> {
    let mut is_current = false;
    for fingerprint in file.fingerprints() {
        match endings.is_dropped(&fingerprint) {
            Some(true) => return Err(RestoreError::DroppedSecret { fingerprint }),
            known => is_current |= known.is_some(),
        }
    }
    // Older keys may have been out of reach since an earlier restore.
    let accounts = auth::stored_directory(store, UnixMillis(0))?;
    let keys = accounts.signing_keys(UnixMillis(0)).map(|(_, key)| key);
    let newest = keys.filter(|key| key.sealed.is_some()).max_by_key(|key| key.created_at);
    let can_sign = newest.is_none_or(|key| ClusterKeys::of(file).can_sign_with(key));
    if is_current || can_sign || revoke_tokens { Ok(()) } else { Err(RestoreError::OtherSecret) }
}

fn signing_keys(store: &dyn Read) -> Result<Vec<String>, StoreError> {
    let id_of = |(key, _)| match AccountPath::parse(&key)? {
        AccountPath::SigningKey(id) => Some(id.as_str().to_owned()),
        _ => None,
    };
    Ok(auth::stored(store, UnixMillis(0))?.into_iter().filter_map(id_of).collect())
}

/// Notes the cluster of a store's own file, so that a standalone node keeps its tokens as a member does.
pub(super) fn keep_credentials(store: &RocksStore, cluster: Uuid) -> Result<(), StoreError> {
    let identity = Identity { cluster: Some(cluster), ..local::backup::inspect(store)?.identity };
    let (name, value) = local::cluster::identity_row(&identity);
    store.write(&Batch::local(&name, &value), Flush::Synced)
}

/// Ends all invitations and enrolment files. Their secrets do not depend on the cluster file, as tokens do, and some may
/// have been revoked since the backup. Edges keep their users and prefixes, so a new invitation is all that they need.
pub(super) fn lock_out_edges(
    store: &RocksStore,
    path: &Path,
    now: UnixMillis,
) -> Result<(), RestoreError> {
    let edges = Edges::load(store)?;
    let Some(known) = edges.read() else { return Ok(()) };
    let invited = known.terms.iter().map(|(user, terms)| {
        EdgeRecord::Grant(*user, Terms { secrets: Vec::new(), ..Terms::clone(terms) }).to_write()
    });
    let enrolments = known.enrolments.iter().map(|(user, file)| {
        let (secret_hash, expires) = (String::new(), file.expires.min(now));
        EdgeRecord::Enrolment(*user, EnrolmentTerms { secret_hash, expires, ..file.clone() })
            .to_write()
    });
    let in_use = known.secrets.iter().map(|(user, secret)| {
        let command = Command::delete(VersionId::new(Uuid::new_v4()));
        EdgeRecord::Secret(*user, secret.clone()).to_write().map(|write| Write { command, ..write })
    });
    let writes: Result<Vec<_>, _> = invited.chain(enrolments).chain(in_use).collect();
    let writes = writes.map_err(|error| StoreError::Failed(error.to_string()))?;
    let state = local::open(store, path, now)?;
    let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
    applier.apply(store, writes, &[], now, Flush::Synced)?;
    Ok(local::close(store, applier.last_sequence() + 1, applier.last_timestamp())?)
}
