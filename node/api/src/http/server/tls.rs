//! TLS 1.2 and 1.3 for clients. Certificates are reloaded when their files change.

mod client;
mod files;
mod refusals;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_runtime::node::loaded::{FileSet, Loaded};
use kvs_runtime::node::{Node, expiry};
use kvs_storage::caller::Certificate;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub use self::files::TlsError;
use self::refusals::Refusals;

/// How often to check whether the files have changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The certificate of the server, and the authorities for those of clients.
#[derive(Clone, Debug)]
pub struct Tls {
    files: Arc<Mutex<kvs_config::Tls>>,
    current: Arc<watch::Sender<Arc<ServerConfig>>>,
    loaded: Arc<Mutex<Loaded>>,
    /// The files as they were before the first load. They may change while the store is being opened.
    first_state: Arc<files::FileState>,
    pub(super) refusals: Arc<Refusals>,
}

impl Tls {
    /// Reads the files of the settings; `None` if TLS is off.
    pub fn load(settings: &kvs_config::Tls) -> Result<Option<Self>, TlsError> {
        let first_state = Arc::new(files::state(settings));
        let Some(config) = files::read(settings)? else { return Ok(None) };
        let current = Arc::new(watch::Sender::new(Arc::new(config)));
        let files = Arc::new(Mutex::new(settings.clone()));
        let loaded = Arc::new(Mutex::new(Loaded::with(expiry::of_tls(settings))));
        Ok(Some(Self { files, current, loaded, first_state, refusals: Arc::default() }))
    }

    /// The acceptor for new connections.
    pub(super) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(self.current.borrow().clone())
    }

    /// Notifies when certificates were reloaded.
    pub(super) fn changes(&self) -> watch::Receiver<Arc<ServerConfig>> {
        self.current.subscribe()
    }

    /// Maps a client certificate to a user.
    pub(super) fn map_certificate(&self, certificate: &CertificateDer<'_>) -> Certificate {
        client::map(certificate, self.files().client_name)
    }

    /// Reloads the files whenever they change, and reports their state to the node, until `end`.
    pub(super) async fn watch_files(self, node: Arc<Node>, end: CancellationToken) {
        let mut ticks = kvs_system::time::ticks(CHECK_INTERVAL);
        let mut state = *self.first_state;
        while end.run_until_cancelled(ticks.tick()).await.is_some() {
            let current = files::state(&self.files());
            if current != state || self.loaded().has_failed() {
                state = current;
                self.reload();
            }
            node.loaded.report(FileSet::Tls, self.loaded().clone());
        }
    }

    /// Reloads the files. If they are invalid, the current certificates stay in use.
    pub fn reload(&self) {
        match files::read(&self.files()) {
            Ok(Some(config)) => {
                self.current.send_replace(Arc::new(config));
                *self.loaded() = Loaded::with(expiry::of_tls(&self.files()));
                tracing::info!("reloaded the TLS certificates");
            }
            Ok(None) => tracing::warn!("TLS can only be disabled by a restart"),
            Err(error) => {
                if self.loaded().fail(&error.to_string()) {
                    tracing::error!(%error, "cannot reload the TLS certificates; the current ones stay in use");
                }
            }
        }
    }

    /// Applies changed settings and reloads the files.
    pub fn update(&self, settings: &kvs_config::Tls) {
        if settings.cert_file.is_some() {
            self.files.lock().unwrap_or_else(PoisonError::into_inner).clone_from(settings);
        }
        self.reload();
    }

    fn loaded(&self) -> MutexGuard<'_, Loaded> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn files(&self) -> kvs_config::Tls {
        self.files.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
