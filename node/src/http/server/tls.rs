//! TLS 1.2 and 1.3 for clients. Certificates are reloaded when their files change.

mod client;
mod files;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub use self::files::TlsError;
use crate::storage::caller::Certificate;

/// How often to check whether the files have changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The certificate of the server, and the authorities for those of clients.
#[derive(Clone, Debug)]
pub struct Tls {
    files: Arc<Mutex<kvs_config::Tls>>,
    current: Arc<watch::Sender<Arc<ServerConfig>>>,
}

impl Tls {
    /// Reads the files of the settings; `None` if TLS is off.
    pub fn load(settings: &kvs_config::Tls) -> Result<Option<Self>, TlsError> {
        let Some(config) = files::read(settings)? else { return Ok(None) };
        let current = Arc::new(watch::Sender::new(Arc::new(config)));
        let files = Arc::new(Mutex::new(settings.clone()));
        Ok(Some(Self { files, current }))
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

    /// Reloads the files whenever they change, until `end`.
    pub(super) async fn watch_files(self, end: CancellationToken) {
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        let mut state = files::state(&self.files());
        while end.run_until_cancelled(ticks.tick()).await.is_some() {
            let current = files::state(&self.files());
            if current != state {
                state = current;
                self.reload();
            }
        }
    }

    /// Reloads the files. If they are invalid, the current certificates stay in use.
    pub fn reload(&self) {
        match files::read(&self.files()) {
            Ok(Some(config)) => {
                self.current.send_replace(Arc::new(config));
                tracing::info!("reloaded the TLS certificates");
            }
            Ok(None) => tracing::warn!("TLS can only be disabled by a restart"),
            Err(error) => {
                tracing::error!(%error, "cannot reload the TLS certificates; the current ones stay in use");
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

    fn files(&self) -> kvs_config::Tls {
        self.files.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
