//! TLS 1.2 and 1.3 for clients. Certificates are from the store's CA, or from files that are reloaded when they change.

mod client;
mod files;
mod issued;
mod refusals;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_runtime::database::Database;
use kvs_runtime::node::loaded::{FileSet, Loaded};
use kvs_runtime::node::{Node, expiry};
use kvs_storage::caller::Certificate;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub use self::files::TlsError;
use self::issued::Issuer;
use self::refusals::Refusals;

/// How often to check whether the files have changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// What the settings name: a certificate of the server, and authorities for those of clients. The default has neither.
#[derive(Clone, Debug)]
pub struct Tls {
    files: Arc<Mutex<kvs_config::Tls>>,
    current: Arc<watch::Sender<Arc<ServerConfig>>>,
    loaded: Arc<Mutex<Loaded>>,
    /// The files as they were before the first load. They may change while the store is being opened.
    first_state: Arc<files::FileState>,
    pub(super) refusals: Arc<Refusals>,
}

/// Accepts the handshakes of clients.
#[derive(Debug)]
pub(super) struct Acceptor {
    pub(super) tls: Tls,
    /// `None` if the certificate is from a file.
    issuer: Option<Arc<Issuer>>,
}

impl Acceptor {
    pub(super) fn new(tls: Tls, database: Arc<Database>) -> Self {
        let issuer = tls.files().cert_file.is_none().then(|| Arc::new(Issuer::new(database)));
        Self { tls, issuer }
    }

    /// For a connection that has arrived at this address of the machine.
    pub(super) fn at(&self, local: IpAddr) -> TlsAcceptor {
        let mut config = self.tls.current.borrow().clone();
        if let Some(issuer) = &self.issuer {
            Arc::make_mut(&mut config).cert_resolver = issuer.clone().resolver(local);
        }
        config.into()
    }
}

impl Default for Tls {
    fn default() -> Self {
        Self::load(&kvs_config::Tls::default()).expect("without files, nothing can fail")
    }
}

impl Tls {
    /// Reads the files of the settings.
    pub fn load(settings: &kvs_config::Tls) -> Result<Self, TlsError> {
        let first_state = Arc::new(files::state(settings));
        let current = Arc::new(watch::Sender::new(Arc::new(files::read(settings)?)));
        let files = Arc::new(Mutex::new(settings.clone()));
        let loaded = Arc::new(Mutex::new(Loaded::with(expiry::of_tls(settings))));
        Ok(Self { files, current, loaded, first_state, refusals: Arc::default() })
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
            Ok(config) => {
                self.current.send_replace(Arc::new(config));
                *self.loaded() = Loaded::with(expiry::of_tls(&self.files()));
                tracing::info!("reloaded the TLS certificates");
            }
            Err(error) => {
                if self.loaded().fail(&error.to_string()) {
                    tracing::error!(%error, "cannot reload the TLS certificates; the current ones stay in use");
                }
            }
        }
    }

    /// Applies changed settings and reloads the files. Only a restart changes between a file and the store's CA.
    pub fn update(&self, settings: &kvs_config::Tls) {
        if settings.cert_file.is_some() == self.files().cert_file.is_some() {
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
