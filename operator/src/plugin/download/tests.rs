use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers};

use super::*;

const ARCHIVE: &[u8] = include_bytes!(
    "../../../../node/tests/released/0.3.0-0bc2504/backups/kvs-8526a8fb63dc-20270101T183158317Z.tar.zst"
);

/// Downloads into a new folder. Returns whether that succeeded, and the mode and content of each file there.
async fn download(served: &[u8], meanwhile: fn(&Path)) -> (bool, Vec<(u32, Vec<u8>)>) {
    let folder = std::env::temp_dir().join(format!("kvs-download-{:x}", rand::random::<u64>()));
    fs::create_dir(&folder).unwrap();
    let (server, path) = (MockServer::start().await, folder.join("copy"));
    let response = ResponseTemplate::new(200).set_body_bytes(served);
    let respond = move |_: &Request| {
        meanwhile(&path);
        response.clone()
    };
    Mock::given(matchers::path("/api/backups/kvs-1")).respond_with(respond).mount(&server).await;
    let backup = serde_json::from_value(json!({ "name": "kvs-1", "size": ARCHIVE.len() })).unwrap();
    let saved =
        save(&Client::new(&server.uri(), None).unwrap(), &backup, &folder.join("copy")).await;
    let read = |path: PathBuf| {
        (path.metadata().unwrap().permissions().mode() & 0o777, fs::read(path).unwrap())
    };
    let files = fs::read_dir(&folder).unwrap().map(|entry| read(entry.unwrap().path())).collect();
    fs::remove_dir_all(folder).unwrap();
    (saved.is_ok(), files)
}

#[tokio::test]
async fn only_an_intact_backup_leaves_a_file_and_that_is_private() {
    assert_eq!(download(ARCHIVE, |_| ()).await, (true, vec![(PRIVATE, ARCHIVE.to_vec())]));
    assert_eq!(download(&ARCHIVE[..100], |_| ()).await, (false, vec![]));
    let mut damaged = ARCHIVE.to_vec();
    damaged[1000] ^= 1;
    assert_eq!(download(&damaged, |_| ()).await, (false, vec![]));
}

#[tokio::test]
async fn a_file_that_appears_meanwhile_is_kept() {
    let (is_saved, files) = download(ARCHIVE, |path| fs::write(path, "mine").unwrap()).await;
    assert_eq!((is_saved, files.len(), &*files[0].1), (false, 1, &b"mine"[..]));
}
