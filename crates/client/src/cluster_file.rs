//! The cluster file, with the secrets that the nodes of a cluster share.
//!
//! All keys between nodes are derived from them: those that encrypt datagrams, the authority that signs certificates, and the
//! key of the digest tree. A file has up to [`MAX_SECRETS`] secrets, so that one can be replaced without downtime: add a new
//! one on all nodes, make it the first on all nodes, and then remove the old one. The authority that clients
//! trust is replaced in the same steps.

mod disk;
mod secret;
mod text;

#[cfg(test)]
mod tests;

use kvs_types::SiteName;
use uuid::{Builder, Uuid};

pub use self::disk::{FileError, MAX_SIZE};
#[cfg(feature = "peer")]
pub(crate) use self::secret::hex;
pub use self::secret::{Secret, SigningKey};
pub use self::text::ParseError;

/// The newest format of the file that this release reads, and the one it writes.
pub const CLUSTER_FILE_FORMAT: u64 = 1;

/// The most secrets of a file. Replacing one needs two.
pub const MAX_SECRETS: usize = 8;

/// The content of a cluster file. Debug output contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterFile {
    cluster: Uuid,
    /// 1 to [`MAX_SECRETS`] different ones. Nodes use the first and accept all.
    secrets: Vec<Secret>,
    signing_key: SigningKey,
    /// The seeds of the authorities for clients. Empty until the first one is replaced, so that 0.5 can read the file.
    authorities: Vec<Secret>,
}

/// A cluster file with addresses of members, which is all that a new node needs. It serves as a cluster file too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// The secrets of the cluster.
    pub file: ClusterFile,
    /// As in the setting of this name. A plain cluster file has none.
    pub seed_nodes: Vec<String>,
    /// The site of the new node.
    pub site: Option<SiteName>,
    /// The addresses of other sites. An invitation for a new site has these instead of `seed_nodes`.
    pub links: Vec<String>,
}

/// Why the secrets cannot be changed in this way. The file is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RingError {
    /// There are [`MAX_SECRETS`] secrets.
    #[error(
        "the file already has {MAX_SECRETS} secrets, which is the maximum; drop one that is not used"
    )]
    Full,
    /// The secret is a duplicate.
    #[error("the file already has this secret")]
    Twice,
    /// There is no secret with this number.
    #[error("there is no secret {number}: the file has {count}")]
    Absent {
        /// Counted from 1.
        number: usize,
        /// The number of secrets.
        count: usize,
    },
    /// The first secret is in use.
    #[error(
        "the first secret is in use; first promote another one, and copy the file to all nodes"
    )]
    First,
}

impl ClusterFile {
    /// A new cluster. The arguments are random bytes: for the id, the first secret, and the seed of the first signing key.
    pub fn new(id: [u8; 16], secret: [u8; 32], seed: [u8; 32]) -> Self {
        Self {
            cluster: Builder::from_random_bytes(id).into_uuid(),
            secrets: vec![Secret::new(secret)],
            signing_key: SigningKey::new(seed),
            authorities: Vec::new(),
        }
    }

    /// The id of the cluster.
    pub const fn cluster(&self) -> Uuid {
        self.cluster
    }

    /// All secrets. Nodes use the first and accept all.
    pub fn secrets(&self) -> &[Secret] {
        &self.secrets
    }

    /// The first key that signs tokens.
    pub const fn signing_key(&self) -> &SigningKey {
        &self.signing_key
    }

    /// Adds a secret, which nodes accept but do not use yet.
    ///
    /// # Errors
    ///
    /// There are too many secrets, or this is a duplicate.
    pub fn add_secret(&mut self, random: [u8; 32]) -> Result<(), RingError> {
        add(&mut self.secrets, random)
    }

    /// Makes the secret with this index the first.
    ///
    /// # Errors
    ///
    /// There is no such secret.
    pub fn promote(&mut self, at: usize) -> Result<(), RingError> {
        promote(&mut self.secrets, at)
    }

    /// Removes the secret with this index.
    ///
    /// # Errors
    ///
    /// There is no such secret, or it is the first.
    pub fn drop_secret(&mut self, at: usize) -> Result<(), RingError> {
        remove(&mut self.secrets, at)
    }

    /// The number of authorities that clients must trust.
    pub fn ca_count(&self) -> usize {
        self.ca_seeds().len()
    }

    /// Adds an authority, which clients are given but which does not sign yet.
    ///
    /// # Errors
    ///
    /// There are too many authorities, or this is a duplicate.
    pub fn add_ca(&mut self, random: [u8; 32]) -> Result<(), RingError> {
        self.change_authorities(|ring| add(ring, random))
    }

    /// Lets the authority with this index sign.
    ///
    /// # Errors
    ///
    /// There is no such authority.
    pub fn promote_ca(&mut self, at: usize) -> Result<(), RingError> {
        self.change_authorities(|ring| promote(ring, at))
    }

    /// Removes the authority with this index.
    ///
    /// # Errors
    ///
    /// There is no such authority, or it is the one that signs.
    pub fn drop_ca(&mut self, at: usize) -> Result<(), RingError> {
        self.change_authorities(|ring| remove(ring, at))
    }

    fn change_authorities(
        &mut self,
        change: impl FnOnce(&mut Vec<Secret>) -> Result<(), RingError>,
    ) -> Result<(), RingError> {
        let mut ring = self.ca_seeds().into_iter().map(Secret::new).collect();
        change(&mut ring)?;
        self.authorities = ring;
        Ok(())
    }
}

fn add(ring: &mut Vec<Secret>, random: [u8; 32]) -> Result<(), RingError> {
    let secret = Secret::new(random);
    if ring.contains(&secret) {
        return Err(RingError::Twice);
    }
    if ring.len() >= MAX_SECRETS {
        return Err(RingError::Full);
    }
    ring.push(secret);
    Ok(())
}

fn promote(ring: &mut [Secret], at: usize) -> Result<(), RingError> {
    check(ring, at)?;
    ring[..=at].rotate_right(1);
    Ok(())
}

fn remove(ring: &mut Vec<Secret>, at: usize) -> Result<(), RingError> {
    check(ring, at)?;
    if at == 0 {
        return Err(RingError::First);
    }
    ring.remove(at);
    Ok(())
}

const fn check(ring: &[Secret], at: usize) -> Result<(), RingError> {
    let count = ring.len();
    if at < count { Ok(()) } else { Err(RingError::Absent { number: at + 1, count }) }
}
