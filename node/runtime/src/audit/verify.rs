//! Verifies the log in a data directory or an archive, without its node.

mod error;

use std::path::Path;

use kvs_core::NodeId;
use kvs_core::audit::{Hash, SignedTreeHead, TreeHead, VerifiedLog, Verifier};
use kvs_storage::audit_log::archive::{Archive, AuditArchives, Header, SignedHeadWithKey};
use kvs_storage::audit_log::layout::{self, ResumePoint, TILE_LEVEL};
use kvs_storage::audit_log::{
    Deletion, PublicKey, broken_head, is_signed, last_head, leaf_of, observed_logs,
};
use kvs_storage::local;
use kvs_storage::store::{Column, Read as _, RocksOptions, RocksStore};

pub use self::error::VerifyError;
use super::acknowledgement;

/// Describes an intact log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub node: NodeId,
    /// The first entry that was checked.
    pub first: u64,
    /// How many of the entries before it the node has deleted, by its signed statement.
    pub deleted: u64,
    pub summary: VerifiedLog,
    /// The key of its heads. `None` if no head was signed.
    pub key: Option<PublicKey>,
    /// How many of the witnessed heads cover entries that were checked. Of the others, only the key was compared.
    pub witnessed: usize,
}

/// A head of the log that another node or a person kept.
#[derive(Clone, Debug)]
pub struct WitnessedHead {
    /// Names the witness in errors.
    pub witness: String,
    pub head: SignedTreeHead,
    pub key: PublicKey,
}

#[derive(Clone, Debug, Default)]
pub struct VerifyOptions {
    pub heads: Vec<WitnessedHead>,
    /// Checks only the entries in the store of a data directory, because its archives are elsewhere.
    pub without_archives: bool,
}

/// The heads of `node`'s log that another node kept in its data directory, also those from before an acknowledged rewrite.
pub fn witnessed_by(data_dir: &Path, node: NodeId) -> Result<Vec<WitnessedHead>, VerifyError> {
    let store = open(data_dir)?;
    let witness = data_dir.display().to_string();
    let mut logs =
        observed_logs(&store).map_err(|source| VerifyError::Store { after: 0, source })?;
    let earlier = acknowledgement::rewrites(&store, node)
        .map_err(|source| VerifyError::Store { after: 0, source })?;
    let logs = earlier.into_iter().map(|rewrite| rewrite.log).chain(logs.remove(&node));
    let heads =
        logs.map(|log| WitnessedHead { witness: witness.clone(), head: log.head, key: log.key });
    Ok(heads.collect())
}

/// The node whose log is in a data directory or an archive.
pub fn owner(path: &Path) -> Result<NodeId, VerifyError> {
    if path.is_file() { Ok(Archive::open(path)?.header().node) } else { owner_of(path) }
}

fn owner_of(data_dir: &Path) -> Result<NodeId, VerifyError> {
    let store = open(data_dir)?;
    let identity =
        local::identity(&store).map_err(|source| VerifyError::Store { after: 0, source })?;
    let nothing = || VerifyError::Nothing { path: data_dir.to_owned() };
    identity.map(|identity| identity.node).ok_or_else(nothing)
}

/// Verifies the log in a data directory, which is not changed. Fails at the first error from the start of the log on.
pub fn directory(data_dir: &Path, options: &VerifyOptions) -> Result<Report, VerifyError> {
    let node = owner_of(data_dir)?;
    let store = open(data_dir)?;
    let ends = Ends::read(&store, data_dir)?;
    let mut archives = Vec::new();
    if !options.without_archives {
        let (folder, base) = (AuditArchives::of(data_dir), ends.base.size());
        archives_between(&folder, ends.deleted, base, |archive| archives.push(archive))?;
    }
    let heads = check_heads(node, ends.key, ends.signed_heads(&archives), options)?;
    let begin = if options.without_archives || ends.deleted > 0 {
        // The signed heads cover this position too, so it cannot be forged.
        archives.first().map_or(&ends.base, Archive::begin).clone()
    } else {
        ResumePoint::default()
    };
    let mut walk = Walk::begin(begin, &heads, Some(&store));
    for archive in archives {
        walk.archive(node, archive)?;
    }
    walk.store(&store, &ends.base)?;
    let (first, position, summary) = walk.finish()?;
    if position != ends.end {
        let (found, saved) = (position.size(), ends.end.size());
        return Err(VerifyError::Boundary { what: "ends", found, saved });
    }
    let witnessed = options.covering(first, summary.size);
    Ok(Report { node, first, deleted: ends.deleted, summary, key: ends.key, witnessed })
}

/// Verifies one archive.
pub fn archive(path: &Path, options: &VerifyOptions) -> Result<Report, VerifyError> {
    let archive = Archive::open(path)?;
    let Header { node, first, count, .. } = *archive.header();
    let end = first.saturating_add(count);
    let signed = archive.signed_head();
    let name = format!("archive {}", path.display());
    let key = signed.as_ref().map(|(_, key)| *key);
    // The archive's own head must cover its entries. Witnessed heads may be later.
    let own: Vec<_> = signed.into_iter().map(|signed| (name.clone(), signed)).collect();
    let mut heads = check_heads(node, key, own.clone(), options)?;
    heads.retain(|head| head.size <= end || own.iter().any(|(_, (own, _))| own.head == *head));
    let mut walk = Walk::begin(archive.begin().clone(), &heads, None);
    walk.archive(node, archive)?;
    let (first, _, summary) = walk.finish()?;
    if summary.signed <= first {
        return Err(VerifyError::Unsigned { place: name });
    }
    let witnessed = options.covering(first, summary.size);
    Ok(Report { node, first, deleted: 0, summary, key, witnessed })
}

impl VerifyOptions {
    /// The number of witnessed heads that cover entries from `first` on, and none after `size`.
    fn covering(&self, first: u64, size: u64) -> usize {
        let sizes = self.heads.iter().map(|witnessed| witnessed.head.head.size);
        sizes.filter(|at| *at > first && *at <= size).count()
    }
}

/// Checks that all heads belong to the node and are signed with its only key. Returns them together with the witnessed
/// ones.
fn check_heads(
    node: NodeId,
    key: Option<PublicKey>,
    own: Vec<(String, SignedHeadWithKey)>,
    options: &VerifyOptions,
) -> Result<Vec<TreeHead>, VerifyError> {
    let witnessed =
        options.heads.iter().map(|head| (head.witness.clone(), (head.head.clone(), head.key)));
    let mut known = key;
    let mut heads = Vec::new();
    for (place, (signed, key)) in own.into_iter().chain(witnessed) {
        let head = signed.head;
        if !is_signed(&key, &signed) {
            return Err(VerifyError::Signature { place, size: head.size });
        }
        if head.node != node {
            return Err(VerifyError::Owner { place, found: head.node, node });
        }
        if *known.get_or_insert(key) != key {
            return Err(VerifyError::Key { by: place });
        }
        heads.push(head);
    }
    Ok(heads)
}

fn open(data_dir: &Path) -> Result<RocksStore, VerifyError> {
    if !RocksStore::is_in(data_dir) {
        return Err(VerifyError::Nothing { path: data_dir.to_owned() });
    }
    Ok(RocksStore::open_read_only(data_dir, &RocksOptions::SMALL)?)
}

/// Calls `each` with the archives of the entries from `first` until before `base`, in their order. Fails at a gap.
pub(crate) fn archives_between(
    archives: &AuditArchives,
    first: u64,
    base: u64,
    mut each: impl FnMut(Archive),
) -> Result<(), VerifyError> {
    let mut next = first;
    for path in archives.files_from(first)? {
        let archive = Archive::open(&path)?;
        // After a crash, the last archive can have entries that are still in the store.
        if next >= base || archive.header().first != next {
            break;
        }
        next = next.saturating_add(archive.header().count);
        each(archive);
    }
    if next < base {
        let folder = archives.folder().to_owned();
        return Err(VerifyError::NoArchive { from: next, until: base, folder });
    }
    Ok(())
}

/// What [`Column::Local`] has about the log.
struct Ends {
    /// The number of entries that the node has deleted.
    deleted: u64,
    base: ResumePoint,
    end: ResumePoint,
    /// The last signed head, and the one that the log does not extend.
    heads: Vec<SignedTreeHead>,
    key: Option<PublicKey>,
}

impl Ends {
    fn read(store: &RocksStore, data_dir: &Path) -> Result<Self, VerifyError> {
        let failed = |source| VerifyError::Store { after: 0, source };
        let end = ResumePoint::read(store, layout::END).map_err(failed)?;
        let key = store.get(Column::Local, layout::PUBLIC).map_err(failed)?;
        if end.size() == 0 && key.is_none() {
            return Err(VerifyError::Nothing { path: data_dir.to_owned() });
        }
        Ok(Self {
            deleted: Deletion::read(store).map_err(failed)?.count(),
            base: ResumePoint::read(store, layout::BASE).map_err(failed)?,
            end,
            heads: last_head(store)
                .map_err(failed)?
                .into_iter()
                .chain(broken_head(store).map_err(failed)?)
                .collect(),
            key: key.and_then(|key| key.try_into().ok()),
        })
    }

    /// All heads in the store and the archives, with their keys, and where they were found.
    fn signed_heads(&self, archives: &[Archive]) -> Vec<(String, SignedHeadWithKey)> {
        let own =
            |key| self.heads.iter().map(move |head| ("the store".to_owned(), (head.clone(), key)));
        let own = self.key.into_iter().flat_map(own);
        let archived = archives.iter().filter_map(|archive| {
            Some((format!("archive {}", archive.path().display()), archive.signed_head()?))
        });
        own.chain(archived).collect()
    }
}

/// Reads the log from its start, archives first.
struct Walk<'a> {
    first: u64,
    verifier: Verifier,
    position: ResumePoint,
    /// The store with the subtrees to compare, if any.
    subtrees: Option<&'a RocksStore>,
}

impl<'a> Walk<'a> {
    fn begin(position: ResumePoint, heads: &[TreeHead], subtrees: Option<&'a RocksStore>) -> Self {
        let verifier = Verifier::resume(position.frontier.clone(), position.previous, heads);
        Self { first: position.size(), verifier, position, subtrees }
    }

    fn archive(&mut self, node: NodeId, archive: Archive) -> Result<(), VerifyError> {
        if archive.header().node != node || *archive.begin() != self.position {
            return Err(VerifyError::Foreign { path: archive.path().to_owned() });
        }
        let place = format!("archive {}", archive.path().display());
        archive.rows(|sequence, row| self.push(&place, sequence, row))
    }

    fn store(&mut self, store: &RocksStore, base: &ResumePoint) -> Result<(), VerifyError> {
        let (found, saved) = (self.position.size(), base.size());
        if self.position != *base {
            return Err(VerifyError::Boundary { what: "begins", found, saved });
        }
        let mut rows = store.scan(Column::Audit, &layout::entry(saved), &[layout::NODE]);
        loop {
            let after = self.position.size();
            let row = rows.next().map_err(|source| VerifyError::Store { after, source })?;
            let Some((key, row)) = row else { return Ok(()) };
            let sequence = key.try_into().map(u64::from_be_bytes);
            let sequence = sequence.map_err(|_length| VerifyError::Stray { after })?;
            self.push("the store", sequence, row)?;
        }
    }

    fn push(&mut self, place: &str, sequence: u64, row: &[u8]) -> Result<(), VerifyError> {
        let entry = |source| VerifyError::Entry { place: place.to_owned(), source };
        self.verifier.push(sequence, row).map_err(entry)?;
        self.position.previous = leaf_of(row);
        let full = self.position.frontier.append(self.position.previous);
        for node in full.into_iter().filter(|node| node.level >= TILE_LEVEL) {
            self.compare(node.level, node.index, node.hash)?;
        }
        Ok(())
    }

    /// Compares a complete subtree with its row in the store.
    fn compare(&self, level: u32, index: u64, hash: Hash) -> Result<(), VerifyError> {
        let Some(store) = self.subtrees else { return Ok(()) };
        let after = self.position.size();
        let row = store.get(Column::Audit, &layout::node(level, index));
        let row = row.map_err(|source| VerifyError::Store { after, source })?;
        if row.as_deref() == Some(&hash[..]) {
            return Ok(());
        }
        Err(VerifyError::Node { first: index << level, count: 1 << level })
    }

    fn finish(self) -> Result<(u64, ResumePoint, VerifiedLog), VerifyError> {
        let summary = self.verifier.finish();
        let entry = |source| VerifyError::Entry { place: "its end".to_owned(), source };
        Ok((self.first, self.position, summary.map_err(entry)?))
    }
}
