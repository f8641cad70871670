//! What would stop a running node in the middle of starting over, and can be known while it still serves.

use std::fs;

use kvs_config::Settings;
use kvs_storage::store::{RocksStore, free_space};

use crate::backup::storage::Folder;

/// For a node with `peer_tls` that is stopped, and gets a new id when it starts.
pub const NEEDS_CERTIFICATE: &str =
    "its start fails until `peer_tls` has a certificate for its new id, which the error names";

/// `is_kept` is whether the store becomes a backup. The error says how to go on.
pub fn check(settings: &Settings, is_kept: bool) -> Result<(), String> {
    if settings.peer_tls.cert_file.is_some() {
        return Err(format!(
            "the node gets a new id, and cannot run with its present certificate; stop it, and repeat the command \
             with its configuration file; {NEEDS_CERTIFICATE}"
        ));
    }
    let data_dir = &settings.data_dir;
    let files = fs::read_dir(RocksStore::directory(data_dir)).into_iter().flatten().flatten();
    // Tables are compressed, so the archive is hardly smaller.
    let size: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    let needed = size.saturating_add(Folder::left_free(settings.disk_reserve.as_len() as u64));
    match free_space(data_dir) {
        Ok(free) if is_kept && free < needed => Err(format!(
            "the node has no room to keep its store as a backup; free {} MiB more in {}, or lower `disk_reserve`",
            (needed - free).div_ceil(1 << 20),
            data_dir.display()
        )),
        _ => Ok(()),
    }
}
