//! How a new node gets the cluster file of a seed on its machine. The seed only names its data directory, and the new
//! node reads the file there, so the permissions of that file decide who joins.
//!
//! Any user's process can listen on the port of a seed, so the new node does not trust the answer either. It takes only a
//! file of its own user, and only with a proof that a node with this file listens at that very address. Otherwise, that
//! process could name the directory of another cluster of the same user, and relay the connections to it.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use bytes::Bytes;
use kvs_client::ClusterFile;
use kvs_client::cluster_file::MAX_SIZE;
use kvs_network::peer::{ErrorReply, PeerConnection, PeerRoute};
use kvs_system::config::CLUSTER_FILE;
use rustix::fs::{Mode, OFlags, open, openat};
use rustix::process::geteuid;
use tokio::sync::watch;

/// What a person does if a new node cannot get the file by itself.
pub(super) const REMEDY: &str = "run `kvs cluster invite` there and `kvs cluster join` here, or set \
                                 `cluster_file` to a copy of its file";

/// The permission bits of users outside the group.
const OTHERS: u32 = 0o007;

/// What a seed needs to answer new nodes.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct Offer {
    pub(in crate::cluster) file: watch::Receiver<ClusterFile>,
    /// The address that the peer port is bound to.
    pub(in crate::cluster) address: SocketAddr,
}

/// The answer of a seed: the proof, followed by the path of its data directory. The request is the address that the new
/// node has dialled.
pub(in crate::cluster) fn answer(
    offer: Option<&Offer>,
    data_dir: &Path,
    request: &[u8],
) -> Result<Bytes, ErrorReply> {
    let offer = offer.filter(|offer| request == offer.address.to_string().as_bytes());
    let Some((offer, folder)) = offer.zip(std::path::absolute(data_dir).ok()) else {
        let text = format!("it does not pass its cluster file on to this node; {REMEDY}");
        return Err(ErrorReply::new(403, "no-birth", text));
    };
    let proof = proof(&offer.file.borrow(), offer.address);
    Ok([proof.as_slice(), folder.as_os_str().as_bytes()].concat().into())
}

/// Asks a seed where its file is, and reads it. Every failure to read has the same text, since anybody can see that text
/// and must learn nothing about the folders of this user.
pub(super) async fn fetch(seed: &PeerConnection) -> Result<ClusterFile, String> {
    let address = seed.address();
    let answer = seed.request(PeerRoute::ClusterFile, address.to_string().into()).await;
    let answer = answer.map_err(|error| error.explain())?;
    let user = geteuid().as_raw();
    let file = kvs_system::task::spawn_blocking(move || read(&answer, address, user)).await;
    file.ok().flatten().ok_or_else(|| {
        format!(
            "it names no cluster file that belongs to the user of this node, so it has another user, \
             another container or an earlier release; {REMEDY}"
        )
    })
}

/// The file that an answer from `address` leads to, if it belongs to `user`. The name of the file is fixed and no link is
/// followed to it, because a user also owns files whose content others have chosen, such as mail.
fn read(answer: &[u8], address: SocketAddr, user: u32) -> Option<ClusterFile> {
    let (claimed, folder) = answer.split_first_chunk::<32>()?;
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let folder = Path::new(OsStr::from_bytes(folder));
    let folder = File::from(open(folder, flags | OFlags::DIRECTORY, Mode::empty()).ok()?);
    if folder.metadata().ok()?.uid() != user {
        return None;
    }
    let file = openat(&folder, CLUSTER_FILE, flags | OFlags::NOFOLLOW, Mode::empty()).ok()?;
    let file = File::from(file);
    let found = file.metadata().ok()?;
    if !found.is_file() || found.uid() != user || found.mode() & OTHERS != 0 {
        return None;
    }
    let mut text = String::new();
    file.take(MAX_SIZE).read_to_string(&mut text).ok()?;
    let file = ClusterFile::parse(&text).ok()?;
    // Hashes are compared in constant time.
    (blake3::Hash::from(proof(&file, address)) == *claimed).then_some(file)
}

/// Only a node with this file can compute the proof. The signing key stays the same while secrets are rotated.
fn proof(file: &ClusterFile, address: SocketAddr) -> [u8; 32] {
    let key =
        blake3::derive_key("kvs cluster file 1: address of a seed", file.signing_key().seed());
    blake3::keyed_hash(&key, address.to_string().as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use proptest::prelude::*;

    use super::*;

    const SEED: &str = "127.0.0.1:9080";

    fn file() -> ClusterFile {
        ClusterFile::new([1; 16], [2; 32], [3; 32])
    }

    fn answer_to(request: &str, folder: &Path) -> Result<Bytes, ErrorReply> {
        let offer = Offer { file: watch::channel(file()).1, address: SEED.parse().unwrap() };
        answer(Some(&offer), folder, request.as_bytes())
    }

    #[test]
    fn a_node_takes_only_a_private_file_of_its_user_that_belongs_to_the_address_of_its_seed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(CLUSTER_FILE);
        file().save(&path).unwrap();
        let answer = answer_to(SEED, folder.path()).unwrap();
        let (address, user) = (SEED.parse().unwrap(), geteuid().as_raw());
        assert_eq!(read(&answer, address, user), Some(file()));
        assert_eq!(read(&answer, address, user + 1), None);
        assert_eq!(read(&answer, "127.0.0.1:9081".parse().unwrap(), user), None);
        assert_eq!(read(file().to_text().as_bytes(), address, user), None);

        fs::set_permissions(&path, Permissions::from_mode(0o604)).unwrap();
        assert_eq!(read(&answer, address, user), None);
        fs::remove_file(&path).unwrap();
        ClusterFile::new([1; 16], [4; 32], [5; 32]).save(&path).unwrap();
        assert_eq!(read(&answer, address, user), None);
        fs::remove_file(&path).unwrap();
        file().save(&folder.path().join("mail")).unwrap();
        symlink("mail", &path).unwrap();
        assert_eq!(read(&answer, address, user), None);
    }

    #[test]
    fn a_seed_answers_only_for_its_own_address_and_otherwise_names_the_remedy() {
        let folder = Path::new("/data");
        assert_eq!(&answer_to(SEED, folder).unwrap()[32..], b"/data");
        for request in ["", "127.0.0.1:9081"] {
            assert!(answer_to(request, folder).unwrap_err().text.ends_with(REMEDY));
        }
    }

    proptest! {
        #[test]
        fn an_answer_without_the_proof_leads_to_no_file(
            noise in proptest::collection::vec(any::<u8>(), 0..40),
        ) {
            let folder = tempfile::tempdir().unwrap();
            fs::write(folder.path().join(CLUSTER_FILE), file().to_text()).unwrap();
            fs::set_permissions(folder.path().join(CLUSTER_FILE), Permissions::from_mode(0o600)).unwrap();
            let answer = [noise.as_slice(), folder.path().as_os_str().as_bytes()].concat();
            prop_assert_eq!(read(&answer, SEED.parse().unwrap(), geteuid().as_raw()), None);
        }
    }
}
