//! Sessions across commands: `kvs get` reads what `kvs put` wrote, also if a load balancer sends the two to
//! different nodes. `~/.kvs/sessions` has a file for each server.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use kvs_client::Client;

/// The clients of this process, and where their sessions are saved when it ends.
static CLIENTS: Mutex<Vec<(PathBuf, Client)>> = Mutex::new(Vec::new());

/// Continues the session of the last command to this server.
pub(crate) fn resume(client: &Client, home: Option<&Path>) {
    let Some(home) = home else { return };
    let name = blake3::hash(client.base_url().as_str().as_bytes()).to_hex();
    let path = home.join(".kvs/sessions").join(&name[..16]);
    // Without the file, there is nothing to continue.
    if let Ok(session) = fs::read_to_string(&path) {
        client.join_session(&session);
    }
    CLIENTS.lock().unwrap_or_else(PoisonError::into_inner).push((path, client.clone()));
}

/// Saves all sessions. A command that succeeded does not fail because of a home that cannot be written: the
/// next one may then be answered with something older.
pub fn save() {
    for (path, client) in CLIENTS.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
        if let Some(session) = client.session() {
            let _ = write(&path, &session);
        }
    }
}

fn write(path: &Path, session: &str) -> io::Result<()> {
    if fs::read_to_string(path).is_ok_and(|saved| saved == session) {
        return Ok(());
    }
    if let Some(folder) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    let new = path.with_extension(std::process::id().to_string());
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(session.as_bytes())?;
    fs::rename(new, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_command_to_a_server_continues_the_session() {
        let home = tempfile::tempdir().unwrap();
        let client = |url| Client::new(url, None).unwrap();
        let first = client("http://db1:8080");
        resume(&first, Some(home.path()));
        first.join_session("known");
        save();
        let [second, other] = ["http://db1:8080", "http://db2:8080"].map(client);
        for client in [&second, &other] {
            resume(client, Some(home.path()));
        }
        assert_eq!(second.session().as_deref(), Some("known"));
        assert_eq!(other.session(), None);
    }
}
