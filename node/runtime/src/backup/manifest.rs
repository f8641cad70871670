//! Describes a backup, with the hashes of its files.

use kvs_core::{Format, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use thiserror::Error;
use uuid::Uuid;

use super::BackupName;

/// The newest format of backups, which is the one that is written.
pub(super) const FORMAT: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// Format of the backup.
    pub format: u64,
    pub name: String,
    /// Version of the program that made it.
    pub program: String,
    /// Unix milliseconds.
    pub created: u64,
    /// The cluster of the node, if it had one.
    pub cluster: Option<Uuid>,
    pub node: Uuid,
    pub node_name: String,
    pub store_format: u64,
    /// Upper bound of all timestamps in the backup.
    pub clock: Timestamp,
    /// The node had everything that its cluster wrote up to this.
    pub held: Timestamp,
    /// Up to which tombstones were purged.
    pub horizon: Timestamp,
    /// Root of the digest tree.
    pub root: String,
    /// Number of records, with tombstones.
    pub records: u64,
    pub archive: FileDigest,
    /// The store's files, in the archive's order.
    pub files: Vec<FileEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileDigest {
    pub size: u64,
    /// Hexadecimal digits.
    pub blake3: String,
}

/// A file of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileEntry {
    pub name: String,
    pub size: u64,
    /// Hexadecimal digits.
    pub blake3: String,
}

/// The content of the manifest's file. Its own hash makes damage visible.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Checksummed<'a> {
    blake3: String,
    #[serde(borrow)]
    manifest: &'a RawValue,
}

/// The only field that is known of newer formats.
#[derive(Deserialize)]
struct FormatOnly {
    format: u64,
}

#[derive(Debug, Error)]
pub enum ManifestError {
    #[error("its manifest is damaged: {0}")]
    Damaged(String),
    #[error(
        "it has backup format {found}, and this program reads up to {FORMAT}; use the release that \
         made it, or a later one"
    )]
    Newer { found: u64 },
    #[error(
        "it has store format {found}, and this program reads up to {}; use the release \
         that made it, or a later one",
        Format::NEWEST.number()
    )]
    NewerStore { found: u64 },
    #[error("its manifest is that of {0}")]
    OtherName(String),
}

impl Manifest {
    pub(super) fn to_bytes(&self) -> Result<Vec<u8>, serde_json::Error> {
        let text = serde_json::to_string_pretty(self)?;
        let blake3 = blake3::hash(text.as_bytes()).to_hex().to_string();
        let manifest = RawValue::from_string(text)?;
        serde_json::to_vec(&Checksummed { blake3, manifest: &manifest })
    }

    /// Decodes the manifest of a backup.
    pub fn read(name: &BackupName, bytes: &[u8]) -> Result<Self, ManifestError> {
        let damaged = |error: serde_json::Error| ManifestError::Damaged(error.to_string());
        let checksummed: Checksummed<'_> = serde_json::from_slice(bytes).map_err(damaged)?;
        let text = checksummed.manifest.get();
        if blake3::hash(text.as_bytes()).to_hex().as_str() != checksummed.blake3 {
            return Err(ManifestError::Damaged("its hash does not match its content".into()));
        }
        let FormatOnly { format: found } = serde_json::from_str(text).map_err(damaged)?;
        if found > FORMAT {
            return Err(ManifestError::Newer { found });
        }
        let manifest: Self = serde_json::from_str(text).map_err(damaged)?;
        manifest.check(name)?;
        Ok(manifest)
    }

    fn check(&self, name: &BackupName) -> Result<(), ManifestError> {
        if self.store_format > Format::NEWEST.number().into() {
            return Err(ManifestError::NewerStore { found: self.store_format });
        }
        if self.name != name.as_str() {
            return Err(ManifestError::OtherName(self.name.clone()));
        }
        match self.files.iter().find(|file| !is_plain(&file.name)) {
            Some(file) => Err(ManifestError::Damaged(format!("{:?} is no file name", file.name))),
            None => Ok(()),
        }
    }

    /// Total size of the store's files.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.size).fold(0, u64::saturating_add)
    }
}

/// Whether a name is one as RocksDB uses them. It cannot lead to another folder.
pub(super) fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=64).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(plain)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::backup) fn manifest() -> Manifest {
        let whole = |size| FileDigest { size, blake3: "00".repeat(32) };
        let file = FileEntry { name: "CURRENT".into(), size: 7, blake3: "11".repeat(32) };
        Manifest {
            format: FORMAT,
            name: "kvs-0123456789ab-20231114T221320123Z".into(),
            program: "0.1.0".into(),
            created: 1_700_000_000_123,
            cluster: Some(Uuid::from_u128(5)),
            node: Uuid::from_u128(6),
            node_name: "node".into(),
            store_format: 1,
            clock: Timestamp::from_bits(9),
            held: Timestamp::from_bits(8),
            horizon: Timestamp::from_bits(7),
            root: "00".into(),
            records: 3,
            archive: whole(99),
            files: vec![file],
        }
    }

    fn read(manifest: &Manifest) -> Result<Manifest, ManifestError> {
        let name = BackupName::parse("kvs-0123456789ab-20231114T221320123Z").unwrap();
        Manifest::read(&name, &manifest.to_bytes().unwrap())
    }

    #[test]
    fn a_manifest_is_decoded_as_it_was_encoded() {
        assert_eq!(read(&manifest()).unwrap(), manifest());
    }

    #[test]
    fn every_flipped_byte_and_truncation_is_detected() {
        let name = BackupName::parse(&manifest().name).unwrap();
        let bytes = manifest().to_bytes().unwrap();
        for at in 0..bytes.len() {
            for flip in [0x01, 0x20, 0x80] {
                let mut wrong = bytes.clone();
                wrong[at] ^= flip;
                assert!(Manifest::read(&name, &wrong).is_err(), "byte {at} ^ {flip}");
            }
            assert!(Manifest::read(&name, &bytes[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn a_newer_backup_or_store_is_refused_with_both_numbers() {
        let newer = Manifest { format: FORMAT + 1, ..manifest() };
        let error = read(&newer).unwrap_err().to_string();
        assert!(error.contains("format 2") && error.contains("up to 1"), "{error}");
        let newer = Manifest { store_format: 9, ..manifest() };
        let error = read(&newer).unwrap_err().to_string();
        assert!(error.contains("store format 9") && error.contains("up to 4"), "{error}");
    }

    #[test]
    fn a_file_name_that_leads_elsewhere_is_refused() {
        let name = |name: &str| {
            let mut wrong = manifest();
            name.clone_into(&mut wrong.files[0].name);
            read(&wrong)
        };
        for wrong in
            ["", "../x", "/etc/passwd", "a/b", ".", "..", ".hidden", "a\0", &"a".repeat(65)]
        {
            assert!(name(wrong).is_err(), "{wrong:?}");
        }
        assert!(name(&"a".repeat(64)).is_ok());
        let other = Manifest { name: "kvs-other".into(), ..manifest() };
        assert!(matches!(read(&other), Err(ManifestError::OtherName(_))));
    }
}
