//! Encrypts archives with [age](https://age-encryption.org/v1), and decrypts them. A manifest describes the archive within
//! the encryption, so `age --decrypt` turns such a backup into one that every release restores.

use std::fmt;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::sync::Arc;

use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, IdentityFile, Recipient};
use thiserror::Error;

use super::BackupName;
use super::storage::{BackupSource, BackupStorage, BackupStorageError};

const MAGIC: &[u8] = b"age-encryption.org/";
/// The header is followed by a nonce, and by chunks that each end with a tag.
const NONCE_BYTES: u64 = 16;
const CHUNK_BYTES: u64 = 64 << 10;
const TAG_BYTES: u64 = 16;
/// Enough for hundreds of post-quantum recipients.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// None of these quotes a key.
#[derive(Debug, Error)]
pub enum KeyError {
    #[error("it is encrypted, and there is no key")]
    Missing,
    #[error(
        "the key is not a private key of age, which begins with AGE-SECRET-KEY- and has no passphrase"
    )]
    Malformed,
    #[error("it is encrypted for other keys than the given one")]
    Wrong,
    #[error("its header is damaged or cannot be read: {0}")]
    Header(String),
}

/// The result is complete only after its `finish`.
pub(super) fn encrypt<W: Write>(recipients: &[String], into: W) -> io::Result<StreamWriter<W>> {
    let recipients: Result<Vec<_>, _> = recipients.iter().map(|text| recipient(text)).collect();
    let recipients =
        recipients.map_err(|reason| io::Error::other(format!("backup_recipients: {reason}")))?;
    Encryptor::with_recipients(recipients.iter().map(AsRef::as_ref))
        .map_err(io::Error::other)?
        .wrap_output(into)
}

#[expect(deprecated, reason = "`age-keygen` makes X25519 keys by default")]
fn recipient(text: &str) -> Result<Box<dyn Recipient>, &'static str> {
    Ok(match text.parse::<age::x25519::Recipient>() {
        Ok(ordinary) => Box::new(ordinary),
        Err(_) => Box::new(text.parse::<age::pq::Recipient>()?),
    })
}

/// Judges a file by its first bytes, since a copy may have any name.
pub fn is_encrypted(file: impl Read) -> io::Result<bool> {
    let mut start = Vec::new();
    file.take(MAGIC.len() as u64).read_to_end(&mut start)?;
    Ok(start == MAGIC)
}

/// The size that an encrypted file must have for a content of this size. It needs no key, and reads only the header.
pub(super) fn complete_size(file: impl Read, content: u64) -> io::Result<u64> {
    let mut size = NONCE_BYTES + content.div_ceil(CHUNK_BYTES) * TAG_BYTES;
    for line in BufReader::new(file.take(MAX_HEADER_BYTES)).split(b'\n') {
        let line = line?;
        size += line.len() as u64 + 1;
        if line.starts_with(b"--- ") {
            break;
        }
    }
    Ok(size.saturating_add(content))
}

/// Presents one encrypted file as a plain archive, beside the manifests of its storage.
pub struct Decrypted {
    storage: Arc<dyn BackupStorage>,
    file: String,
    keys: Vec<Box<dyn Identity + Send + Sync>>,
}

impl Decrypted {
    /// `keys` is the text of a file from `age-keygen`. One of them must fit, so that a wrong one changes nothing.
    pub fn new(
        storage: Arc<dyn BackupStorage>,
        file: &str,
        keys: Option<&str>,
    ) -> Result<Self, KeyError> {
        let lines: Vec<_> = keys
            .ok_or(KeyError::Missing)?
            .trim_start_matches('\u{feff}')
            .lines()
            .map(str::trim)
            .collect();
        let keys = IdentityFile::from_buffer(lines.join("\n").as_bytes()).ok();
        let keys =
            keys.and_then(|file| file.into_identities().ok()).filter(|keys| !keys.is_empty());
        let source =
            Self { storage, file: file.to_owned(), keys: keys.ok_or(KeyError::Malformed)? };
        match source.decrypt() {
            Ok(_) => Ok(source),
            Err(DecryptError::NoMatchingKeys) => Err(KeyError::Wrong),
            Err(error) => Err(KeyError::Header(error.to_string())),
        }
    }

    fn decrypt(&self) -> Result<Box<dyn Read + Send>, DecryptError> {
        let data = BufReader::new(self.storage.open(&self.file).map_err(io::Error::other)?);
        let keys = self.keys.iter().map(|key| -> &dyn Identity { key.as_ref() });
        Ok(Box::new(Decryptor::new_buffered(data)?.decrypt(keys)?))
    }
}

impl BackupSource for Decrypted {
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError> {
        if BackupName::of_manifest(file).is_some() {
            return self.storage.open(file);
        }
        self.decrypt().map_err(|error| {
            BackupStorageError::failed(self, format!("decrypt {} in", self.file), error)
        })
    }

    fn place(&self) -> &dyn BackupStorage {
        &*self.storage
    }
}

impl fmt::Display for Decrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.storage)
    }
}

impl fmt::Debug for Decrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decrypted").field("file", &self.file).finish_non_exhaustive()
    }
}
