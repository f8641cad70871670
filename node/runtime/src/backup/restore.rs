//! Restores a backup as the store of a new node.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use kvs_client::ClusterFile;
use kvs_client::cluster_file::FileError;
use kvs_core::members::{Member, MemberState};
use kvs_core::{Body, Command, ContentType, NodeId, UnixMillis, Value, VersionId};
use kvs_storage::audit_log::archive::AuditArchives;
use kvs_storage::audit_log::{self, RetireError};
use kvs_storage::digest;
use kvs_storage::local::{self, Identity};
use kvs_storage::store::{Flush, OpenError, RocksOptions, RocksStore, StoreError, free_space};
use kvs_storage::writer::{Applier, RevisionLimits, Write};
use kvs_system::config::CLUSTER_FILE;
use kvs_system::data_dir::{DataLock, LockError, file_names};
use tempfile::TempDir;
use thiserror::Error;
use uuid::Uuid;

use super::access;
use super::archive::{self, Progress};
use super::catalog::{self, CatalogError};
use super::create::remove;
use super::ended::Recorded;
use super::ended::replay::{Replayed, replay};
use super::storage::{self, BackupSource, BackupStorageError, Folder};
use super::{BackupName, Manifest};
use crate::cluster::STANDALONE_CLUSTER_FILE;

/// A folder in the data directory that exists during a restore. No node starts while it has files.
pub(super) const RESTORING: &str = "restoring";

/// A file with the name of the restored backup. It exists until a node starts.
const RESTORED: &str = "restored";

/// What an empty data directory may contain.
const IGNORED: [&str; 3] = [CLUSTER_FILE, STANDALONE_CLUSTER_FILE, "lost+found"];

/// Each of these shows that a directory is a node's.
const OF_A_NODE: [&str; 2] = ["kvs.lock", RESTORING];

#[derive(Debug)]
pub struct RestoreOptions<'a> {
    pub storage: &'a dyn BackupSource,
    pub name: &'a BackupName,
    /// The data directory of the new node.
    pub data_dir: &'a Path,
    /// The cluster to join. By default that of the cluster file in the data directory, also that of a standalone node
    /// if it belongs to the backup, or else a new one.
    pub cluster: Option<ClusterFile>,
    /// The display name of the new node.
    pub node_name: &'a str,
    /// Whether the node revokes all tokens before it serves.
    pub revoke_tokens: bool,
    /// Wall time.
    pub now: UnixMillis,
}

#[derive(Debug)]
pub struct Restored {
    pub manifest: Manifest,
    /// The new node.
    pub node: NodeId,
    pub cluster: Uuid,
    /// Whether the cluster is a new one.
    pub new_cluster: bool,
    /// Number of records, with the node's own one as a member.
    pub records: u64,
    pub replayed: Replayed,
}

/// Why a backup was not restored. The data directory has no data that a node would use.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error(
        "{dir} has {what} in it: a backup is restored only into an empty directory, or into that of a node \
         without its store; choose another",
        dir = .dir.display()
    )]
    NotEmpty { dir: PathBuf, what: String },
    #[error(
        "{dir} has a store in it, which a restore never replaces: choose another directory, or stop the node, \
         rename {dir}/store and repeat this command; keep all other files there, such as backups and the \
         cluster file",
        dir = .dir.display()
    )]
    HasStore { dir: PathBuf },
    /// All hashes are right: the store was damaged before it was backed up.
    #[error("backup {name} has a damaged store: {reason}; use an earlier backup")]
    Damaged { name: BackupName, reason: String },
    #[error(transparent)]
    Locked(#[from] LockError),
    #[error(transparent)]
    Backup(#[from] CatalogError),
    #[error(
        "the backup is of cluster {found}, and the cluster file of cluster {wanted}: give the file of its cluster, or none \
         to make a new cluster of it; a {CLUSTER_FILE} in the data directory counts as given"
    )]
    Foreign { found: Uuid, wanted: Uuid },
    /// The data directory has another cluster file than the given one.
    #[error(
        "{path} is of cluster {found}, and the file that was given of cluster {wanted}",
        path = .path.display()
    )]
    OtherFile { path: PathBuf, found: Uuid, wanted: Uuid },
    #[error(
        "the cluster file is from before a rotation: it has the secret {fingerprint}, which the cluster has dropped; give \
         the current file, or none to make a new cluster, whose clients all need new tokens"
    )]
    DroppedSecret { fingerprint: String },
    #[error(
        "the cluster file is from before or after a rotation, and cannot decrypt the key that signs the backup's tokens; \
         give the file that the cluster had at the time of the backup; if yours is newer, add --revoke-tokens instead, \
         after which all clients need new tokens"
    )]
    OtherSecret,
    #[error("cannot read which access was ended after the backup")]
    Record(#[source] BackupStorageError),
    #[error(
        "{file} in {place} is damaged, so it is unknown which access was ended after the backup; to restore without that \
         record, move it away, or copy the backup to another folder"
    )]
    DamagedRecord { place: String, file: String },
    #[error(transparent)]
    ClusterFile(#[from] FileError),
    #[error("the backup takes {needed} bytes, and {dir} has room for {free}", dir = .dir.display())]
    NoRoom { dir: PathBuf, needed: u64, free: u64 },
    /// All hashes are right, but the records are not those that the manifest describes.
    #[error(
        "backup {name}: its files have {found_records} records with the digest {found}, and its \
         manifest {records} with {wanted}"
    )]
    Content { name: BackupName, found: String, found_records: u64, wanted: String, records: u64 },
    /// The tamper-evident log in the backup cannot be archived.
    #[error(transparent)]
    Audit(#[from] RetireError),
    #[error("cannot write {path}", path = .path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Creates the data directory of a new node from a backup. The node has a new id, and is the first member of its
/// cluster.
///
/// After an interrupted restore, no node starts on the directory, and the backup can be restored there again. If only
/// the last step was missing, the result is used as it is.
pub fn restore(
    options: &RestoreOptions<'_>,
    progress: &Progress,
) -> Result<Restored, RestoreError> {
    let dir = options.data_dir;
    let manifest = catalog::read_manifest(options.storage, options.name)?;
    if is_restored(dir, options.name) {
        return options.inspect(manifest);
    }
    check_target(dir)?;
    let _lock = DataLock::take(dir)?;
    let given = options.given_file(&manifest)?;
    remove_interrupted(dir).map_err(failed(dir))?;
    check_room(dir, manifest.bytes())?;
    let staging = Staging::create(dir)?;
    staging.unpack(options, &manifest, progress)?;
    let (restored, file) = staging.verify_and_convert(options, manifest, given)?;
    set_archives_aside(dir, options.now)?;
    staging.finish(&file, options.name)?;
    Ok(restored)
}

/// Restores a backup into a temporary folder below `scratch`, so that exactly those backups pass that can be restored.
pub fn verify(
    storage: &dyn BackupSource,
    name: &BackupName,
    scratch: &Path,
    progress: &Progress,
) -> Result<Manifest, RestoreError> {
    let folder = private_folder(".kvs-verify-", scratch).map_err(failed(scratch))?;
    let (data_dir, now) = (&folder.path().join("data"), name.time().unwrap_or(UnixMillis(0)));
    let options = RestoreOptions {
        storage,
        name,
        data_dir,
        cluster: None,
        node_name: "verify",
        revoke_tokens: false,
        now,
    };
    Ok(restore(&options, progress)?.manifest)
}

/// A temporary folder for an unpacked store. The files that RocksDB adds there would be readable for other users.
pub fn private_folder(prefix: &str, parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new()
        .prefix(prefix)
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in(parent)
}

/// Must be called before a node opens the store of a data directory.
pub fn check_restore_finished(data_dir: &Path) -> Result<(), OpenError> {
    if is_interrupted(data_dir) {
        let reason =
            "a restore into it was interrupted or has failed: run `kvs backup restore` again";
        return Err(OpenError::Failed { path: data_dir.to_owned(), reason: reason.into() });
    }
    Ok(())
}

/// Must be called before a node writes to its store. From then on, the directory no longer counts as restored.
pub fn forget_restore(data_dir: &Path) -> Result<(), OpenError> {
    remove_note(data_dir).map_err(|error| OpenError::Failed {
        path: data_dir.to_owned(),
        reason: format!("cannot delete {RESTORED} in it: {error}"),
    })
}

fn remove_note(data_dir: &Path) -> io::Result<()> {
    match fs::remove_file(data_dir.join(RESTORED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Whether this backup was restored into the directory, and no node has started there since.
fn is_restored(data_dir: &Path, name: &BackupName) -> bool {
    let note = fs::read_to_string(data_dir.join(RESTORED));
    note.is_ok_and(|note| note == name.as_str())
        && RocksStore::is_in(data_dir)
        && !is_interrupted(data_dir)
}

/// Whether a restore began, and the directory has no complete store.
fn is_interrupted(data_dir: &Path) -> bool {
    data_dir.join(RESTORING).exists() && !RocksStore::is_in(data_dir) || is_half_moved(data_dir)
}

/// Whether a restore has moved its store into place, but not yet its last file. Any other store is complete, or is
/// the node's own, which a person has put back.
fn is_half_moved(data_dir: &Path) -> bool {
    let staging = data_dir.join(RESTORING);
    RocksStore::is_in(data_dir)
        && !RocksStore::is_in(&staging)
        && staging.join(CLUSTER_FILE).exists()
}

/// Deletes what an interrupted restore left. The folder that marks it is deleted last.
fn remove_interrupted(data_dir: &Path) -> io::Result<()> {
    if is_half_moved(data_dir) {
        remove(AuditArchives::of(data_dir).folder())?;
        remove(&RocksStore::directory(data_dir))?;
    }
    remove_note(data_dir)?;
    remove(&data_dir.join(RESTORING))
}

impl RestoreOptions<'_> {
    /// Describes what an earlier restore with the same options created.
    fn inspect(&self, manifest: Manifest) -> Result<Restored, RestoreError> {
        let _lock = DataLock::take(self.data_dir)?;
        let path = self.data_dir.join(CLUSTER_FILE);
        let file = ClusterFile::load(&path)?;
        let found = file.cluster();
        if let Some(given) = self.cluster.as_ref().filter(|given| given.cluster() != found) {
            return Err(RestoreError::OtherFile { path, found, wanted: given.cluster() });
        }
        let store = RocksStore::open(self.data_dir, &RocksOptions::SMALL)?;
        if self.revoke_tokens {
            local::backup::set_must_revoke_tokens(&store, true)?;
        }
        // A person may have fetched the record of ended access since.
        let keeps_access = access::is_own(&store, &manifest, &file)?;
        let replayed = self.end_access((&store, self.data_dir), &manifest, &file, keeps_access)?;
        let identity = local::backup::inspect(&store)?.identity;
        let records = digest::of_index(&store, &identity.digest_key)?.count.into();
        // Only a file that the restore has created may be shared.
        let new_cluster = local::cluster::may_share_file(&store)?;
        remove(&self.data_dir.join(RESTORING)).map_err(failed(self.data_dir))?;
        Ok(Restored {
            manifest,
            node: identity.node,
            cluster: found,
            new_cluster,
            records,
            replayed,
        })
    }

    /// Repeats what was ended after the backup, and refuses a cluster file that was ended itself. The records are beside
    /// the backup, or in the folder that the node had for backups.
    fn end_access(
        &self,
        (store, path): (&RocksStore, &Path),
        manifest: &Manifest,
        file: &ClusterFile,
        keeps_access: bool,
    ) -> Result<Replayed, RestoreError> {
        let key = local::backup::inspect(store)?.identity.digest_key;
        let cluster = manifest.cluster.or(keeps_access.then(|| file.cluster()));
        let own_folder = Folder::new(&self.data_dir.join(storage::DEFAULT), 0);
        let mut recorded = Recorded::default();
        for place in [self.storage.place(), own_folder.place()] {
            recorded.read(place, (&key, NodeId::new(manifest.node)), cluster)?;
        }
        let replayed = replay((store, path), &recorded, keeps_access, self.now)?;
        if keeps_access {
            access::check_secrets(store, file, &recorded.endings, self.revoke_tokens)?;
        }
        Ok(replayed)
    }

    /// The cluster file that the new node must have. The manifest shows most wrong ones before anything is unpacked.
    fn given_file(&self, manifest: &Manifest) -> Result<Option<ClusterFile>, RestoreError> {
        let path = self.data_dir.join(CLUSTER_FILE);
        let own = path.exists().then(|| ClusterFile::load(&path)).transpose()?;
        if let (Some(own), Some(given)) = (&own, &self.cluster)
            && own.cluster() != given.cluster()
        {
            let (found, wanted) = (own.cluster(), given.cluster());
            return Err(RestoreError::OtherFile { path, found, wanted });
        }
        let Some(file) = self.cluster.clone().or(own) else { return Ok(None) };
        match manifest.cluster.filter(|found| *found != file.cluster()) {
            None => Ok(Some(file)),
            Some(found) => Err(RestoreError::Foreign { found, wanted: file.cluster() }),
        }
    }
}

/// Where the store is prepared, within the data directory.
struct Staging<'a> {
    dir: &'a Path,
    path: PathBuf,
}

impl<'a> Staging<'a> {
    fn create(dir: &'a Path) -> Result<Self, RestoreError> {
        let staging = Self { dir, path: dir.join(RESTORING) };
        fs::create_dir(&staging.path).map_err(failed(&staging.path))?;
        sync(dir)?;
        let store = RocksStore::directory(&staging.path);
        fs::create_dir(&store).map_err(failed(&store))?;
        Ok(staging)
    }

    fn unpack(
        &self,
        options: &RestoreOptions<'_>,
        manifest: &Manifest,
        progress: &Progress,
    ) -> Result<(), RestoreError> {
        let data = options.storage.open(&options.name.archive()).map_err(CatalogError::from)?;
        let store = RocksStore::directory(&self.path);
        let damage = |source| CatalogError::Damage { name: options.name.clone(), source };
        archive::unpack(manifest, data, Some(&store), progress).map_err(damage)?;
        sync(&store)
    }

    fn open_verified(&self, name: &BackupName) -> Result<RocksStore, RestoreError> {
        let damaged = |reason| RestoreError::Damaged { name: name.clone(), reason };
        let store = match RocksStore::open(&self.path, &RocksOptions::SMALL) {
            Err(OpenError::Damaged { reason, .. }) => return Err(damaged(reason)),
            opened => opened?,
        };
        match store.verify(|| false) {
            Err(StoreError::Damaged(reason)) => Err(damaged(reason)),
            verified => Ok(verified.map(|()| store)?),
        }
    }

    /// The file of a standalone node in the data directory. It may be left from any earlier store, so it counts only if it
    /// belongs to the backup.
    fn standalone_file(
        &self,
        store: &RocksStore,
        manifest: &Manifest,
    ) -> Result<Option<ClusterFile>, RestoreError> {
        let path = self.dir.join(STANDALONE_CLUSTER_FILE);
        let Some(file) = path.exists().then(|| ClusterFile::load(&path)).transpose()? else {
            return Ok(None);
        };
        Ok(access::is_own(store, manifest, &file)?.then_some(file))
    }

    /// Compares the store with the manifest, and turns it into that of a new node.
    fn verify_and_convert(
        &self,
        options: &RestoreOptions<'_>,
        manifest: Manifest,
        given: Option<ClusterFile>,
    ) -> Result<(Restored, ClusterFile), RestoreError> {
        let store = self.open_verified(options.name)?;
        let Identity { node, digest_key: key, .. } = local::backup::inspect(&store)?.identity;
        let root = digest::derive(&store, &key)?;
        if (root.to_string(), u64::from(root.count)) != (manifest.root.clone(), manifest.records) {
            return Err(RestoreError::Content {
                name: options.name.clone(),
                found: root.to_string(),
                found_records: root.count.into(),
                wanted: manifest.root,
                records: manifest.records,
            });
        }
        let kept = if given.is_some() { given } else { self.standalone_file(&store, &manifest)? };
        let new_cluster = kept.is_none();
        let file = kept
            .unwrap_or_else(|| ClusterFile::new(rand::random(), rand::random(), rand::random()));
        let cluster = file.cluster();
        // The log belongs to the node that made the backup.
        audit_log::retire(&store, &self.path, Some(node))?;
        // A standalone node's backup can start a cluster with any file, such as one that the operator has made.
        let keeps_access = !new_cluster && access::is_own(&store, &manifest, &file)?;
        if keeps_access {
            access::keep_credentials(&store, cluster)?;
        }
        local::backup::convert_to_new_node(&store, cluster, new_cluster, options.now)?;
        let replayed = options.end_access((&store, &self.path), &manifest, &file, keeps_access)?;
        if !keeps_access {
            access::lock_out_edges(&store, &self.path, options.now)?;
        }
        local::backup::set_must_revoke_tokens(&store, options.revoke_tokens)?;
        let node = add_member(&store, &self.path, options.node_name, options.now)?;
        let records = digest::of_index(&store, &key)?.count.into();
        Ok((Restored { manifest, node, cluster, new_cluster, records, replayed }, file))
    }

    /// Moves the store to its place. The cluster file is moved last, since a node does not start without it.
    fn finish(&self, file: &ClusterFile, name: &BackupName) -> Result<(), RestoreError> {
        // Written first, so that the folder is only empty after the last step.
        file.save(&self.path.join(CLUSTER_FILE))?;
        let note = self.path.join(RESTORED);
        fs::write(&note, name.as_str()).map_err(failed(&note))?;
        sync(&note)?;
        sync(&self.path)?;
        let (from, to) = (RocksStore::directory(&self.path), RocksStore::directory(self.dir));
        fs::rename(&from, &to).map_err(failed(&to))?;
        let (from, to) = (RocksStore::state_file(&self.path), RocksStore::state_file(self.dir));
        fs::rename(&from, &to).map_err(failed(&to))?;
        digest::delete_saved(self.dir);
        let (from, to) = (AuditArchives::of(&self.path), AuditArchives::of(self.dir));
        if from.folder().exists() {
            fs::rename(from.folder(), to.folder()).map_err(failed(to.folder()))?;
        }
        let to = self.dir.join(RESTORED);
        fs::rename(&note, &to).map_err(failed(&to))?;
        let (from, to) = (self.path.join(CLUSTER_FILE), self.dir.join(CLUSTER_FILE));
        sync(self.dir)?;
        fs::rename(&from, &to).map_err(failed(&to))?;
        sync(self.dir)?;
        fs::remove_dir(&self.path).map_err(failed(&self.path))?;
        sync(self.dir)
    }
}

/// Keeps the audit archives of the node that had the directory before, which the new node would overwrite.
fn set_archives_aside(dir: &Path, now: UnixMillis) -> Result<(), RestoreError> {
    let archives = AuditArchives::of(dir);
    let aside = archives.folder().with_extension(format!("before-{}", now.0));
    if archives.folder().exists() {
        fs::rename(archives.folder(), &aside).map_err(failed(&aside))?;
    }
    Ok(())
}

/// Makes the new node the first member of its cluster.
pub(super) fn add_member(
    store: &RocksStore,
    path: &Path,
    name: &str,
    now: UnixMillis,
) -> Result<NodeId, RestoreError> {
    let state = local::open(store, path, now)?;
    let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
    let identity = state.identity;
    let member = Member {
        node: identity.node,
        name: name.to_owned(),
        first_started: identity.first_started,
        admission: rand::random(),
        state: MemberState::Joined,
    };
    let record =
        Member::record(member.node).map_err(|error| StoreError::Failed(error.to_string()))?;
    let value = Value::plain(ContentType::JSON, member.to_json().into());
    let command = Command::put(Body::Value(value), VersionId::new(Uuid::new_v4()));
    applier.apply(store, [Write { record, command }], &[], now, Flush::Synced)?;
    local::close(store, applier.last_sequence() + 1, applier.last_timestamp())?;
    Ok(identity.node)
}

/// Accepts an empty directory, and that of a node whose store is gone.
fn check_target(dir: &Path) -> Result<(), RestoreError> {
    if !is_half_moved(dir) && !names(&RocksStore::directory(dir))?.is_empty() {
        return Err(RestoreError::HasStore { dir: dir.to_owned() });
    }
    let names = names(dir)?;
    let is_of_node = names.iter().any(|name| OF_A_NODE.contains(&name.as_str()));
    match names.into_iter().find(|name| !IGNORED.contains(&name.as_str())) {
        Some(what) if !is_of_node => Err(RestoreError::NotEmpty { dir: dir.to_owned(), what }),
        _ => Ok(()),
    }
}

fn names(dir: &Path) -> Result<Vec<String>, RestoreError> {
    file_names(dir).map_err(|source| LockError::Io { path: dir.to_owned(), source }.into())
}

fn check_room(dir: &Path, needed: u64) -> Result<(), RestoreError> {
    let free = free_space(dir).map_err(failed(dir))?;
    if needed <= free {
        return Ok(());
    }
    Err(RestoreError::NoRoom { dir: dir.to_owned(), needed, free })
}

fn sync(path: &Path) -> Result<(), RestoreError> {
    File::open(path).and_then(|file| file.sync_all()).map_err(failed(path))
}

fn failed(path: &Path) -> impl Fn(io::Error) -> RestoreError {
    move |source| RestoreError::Io { path: path.to_owned(), source }
}
