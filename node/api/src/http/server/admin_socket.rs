//! The admin socket: a Unix socket in the data directory that only the owner of the data can open. Its clients need
//! no other credentials.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use kvs_system::data_dir::SOCKET;
use kvs_system::listener::ACCEPT_PAUSE;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

/// Creates the socket. No other user can open it at any time: it gets its permissions in a private directory, and is
/// then moved to its path.
///
/// # Errors
///
/// The path is too long for a socket (107 bytes), or the system refuses.
pub(super) fn listen(data_dir: &Path) -> io::Result<UnixListener> {
    let hidden = data_dir.join(".sock");
    let _absent = fs::remove_dir_all(&hidden);
    DirBuilder::new().mode(0o700).create(&hidden)?;
    let unready = hidden.join("s");
    let listener = UnixListener::bind(&unready)?;
    fs::set_permissions(&unready, Permissions::from_mode(0o600))?;
    // This replaces the socket of an earlier run. The data directory is locked by this process.
    fs::rename(&unready, data_dir.join(SOCKET))?;
    fs::remove_dir(hidden)?;
    Ok(listener)
}

/// Passes each connection to `begin` until `shutdown`, and then removes the socket.
pub(super) async fn accept_until(
    listener: io::Result<UnixListener>,
    data_dir: &Path,
    begin: impl Fn(UnixStream),
    shutdown: &CancellationToken,
) {
    let listener = match listener {
        Ok(listener) => listener,
        Err(error) => {
            tracing::warn!(%error, "cannot create {SOCKET}: administration requires a token");
            return;
        }
    };
    while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, _address)) => begin(stream),
            Err(error) => {
                tracing::debug!(%error, "cannot accept a connection to {SOCKET}");
                shutdown.run_until_cancelled(tokio::time::sleep(ACCEPT_PAUSE)).await;
            }
        }
    }
    // If this fails, clients still see that no server is listening.
    let _gone = fs::remove_file(data_dir.join(SOCKET));
}
