//! The record of ended access: a file beside the backups with what was revoked, deleted, narrowed or erased. Each node
//! [keeps its own](recorder) current, and a restore [replays](replay) those of all nodes of the store.
//!
//! The file is encrypted with a key that is in the store. A node can therefore read it back, and so can whoever can open a
//! backup, but it reveals nothing beside encrypted backups.

mod edges;
pub(super) mod recorder;
pub(super) mod replay;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use kvs_core::digest::DigestKey;
use kvs_core::store_merge::endings::{Endings, SavedEndings};
use kvs_core::{NodeId, UnixMillis};
use uuid::Uuid;

use super::RestoreError;
use super::storage::{self, BackupStorage, BackupStorageError};

const PREFIX: &str = "ended-";
/// The beginning of each file, with the number of its format.
const HEADER: &[u8] = b"kvs ended 1\n";
/// The hexadecimal digits of a store's and of a node's id in the name of a file.
const ID_DIGITS: usize = 12;

/// Whether a file in a storage is the record of any store.
pub(super) fn is_record(file: &str) -> bool {
    file.starts_with(PREFIX)
}

/// Names, encrypts and decrypts the records of one store.
struct RecordFiles {
    /// What their names begin with.
    prefix: String,
    key: [u8; 32],
}

impl RecordFiles {
    /// The key of the digest tree stays with the data, also in a restore.
    fn of(store: &DigestKey) -> Self {
        let id = blake3::derive_key("kvs ended 1: name", store.bytes());
        let prefix = format!("{PREFIX}{}-", &blake3::Hash::from(id).to_hex()[..ID_DIGITS]);
        Self { prefix, key: blake3::derive_key("kvs ended 1: key", store.bytes()) }
    }

    fn name(&self, node: NodeId) -> String {
        format!("{}{}.bin", self.prefix, &node.uuid().simple().to_string()[..ID_DIGITS])
    }

    fn seal(&self, saved: &SavedEndings) -> Option<Vec<u8>> {
        let mut content = zstd::encode_all(saved.encode().as_slice(), 1).ok()?;
        let key = RandomizedNonceKey::new(&AES_256_GCM, &self.key).ok()?;
        let nonce = key.seal_in_place_append_tag(Aad::from(HEADER), &mut content).ok()?;
        Some([HEADER, nonce.as_ref().as_slice(), &content].concat())
    }

    /// Returns nothing if the file is damaged.
    fn open(&self, file: &[u8]) -> Option<SavedEndings> {
        let (nonce, content) = file.strip_prefix(HEADER)?.split_at_checked(NONCE_LEN)?;
        let (nonce, mut content) =
            (Nonce::try_assume_unique_for_key(nonce).ok()?, content.to_vec());
        let key = RandomizedNonceKey::new(&AES_256_GCM, &self.key).ok()?;
        let packed = key.open_in_place(nonce, Aad::from(HEADER), &mut content).ok()?;
        SavedEndings::decode(&zstd::decode_all(&*packed).ok()?).ok()
    }
}

/// What the nodes of a store have recorded.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    pub(super) endings: Endings,
    /// When the latest of their files was written. Nothing if there is none.
    pub(super) written: Option<UnixMillis>,
}

impl Recorded {
    /// Adds the record of the `node` that made a backup, and those of the other and later nodes of its `cluster`.
    pub(super) fn read(
        &mut self,
        place: &dyn BackupStorage,
        (store, node): (&DigestKey, NodeId),
        cluster: Option<Uuid>,
    ) -> Result<(), RestoreError> {
        let files = RecordFiles::of(store);
        let (own, listed) = (files.name(node), place.list().ok());
        // A caller who may not list a bucket cannot tell a missing file from a forbidden one either.
        let may_list = listed.is_some();
        let names = listed.map_or_else(
            || vec![own.clone()],
            |listed| listed.into_iter().map(|stored| stored.file).collect(),
        );
        for file in names.into_iter().filter(|file| file.starts_with(&files.prefix)) {
            let bytes = match storage::read(place, &file) {
                Err(BackupStorageError::Absent { .. }) => continue,
                Err(_) if !may_list => continue,
                bytes => bytes.map_err(RestoreError::Record)?,
            };
            let Some(saved) = files.open(&bytes) else {
                return Err(RestoreError::DamagedRecord { place: place.to_string(), file });
            };
            if file == own || cluster.is_some() && saved.cluster == cluster {
                self.endings.extend(&saved.endings);
                self.written = self.written.max(Some(saved.written));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_opens_only_whole_and_with_the_key_of_its_store() {
        let [files, other] = [1, 2].map(|byte| RecordFiles::of(&DigestKey::new([byte; 32])));
        let saved =
            SavedEndings { cluster: None, written: UnixMillis(7), endings: Endings::default() };
        let file = files.seal(&saved).unwrap();
        assert_eq!((files.open(&file), other.open(&file)), (Some(saved), None));
        assert_ne!(files.prefix, other.prefix);
        for at in 0..file.len() {
            let mut flipped = file.clone();
            flipped[at] ^= 1;
            assert_eq!((files.open(&flipped), files.open(&file[..at])), (None, None), "{at}");
        }
    }
}
