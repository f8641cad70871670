//! Mutual authentication of nodes: certificates on both sides of every connection, TLS 1.3 only.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_client::peer::{
    Anybody, Authority, Expiry, PROTOCOL, Signed, Verifier, connecting, for_peers, provider,
};
use kvs_client::transport::PemError;
use kvs_config::PeerTls;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{AlertDescription, ClientConfig, ServerConfig};
use thiserror::Error;
use tokio::sync::watch;
use webpki::KeyUsage;

pub use kvs_client::peer::PeerName;

pub(super) use kvs_client::peer::name_of;

use kvs_system::time::Clock;

/// No credentials were made. Previous ones stay in use.
#[derive(Debug, Error)]
pub enum CredentialsError {
    #[error("cannot read {path}: {reason}", path = .path.display())]
    File { path: PathBuf, reason: String },
    /// Peers would not accept the configured certificate as this node's.
    #[error(
        "the certificate {path} is not valid for {wanted}: {reason}; it must have the URI \
         {wanted} as a subject alternative name, allow both client and server authentication, and \
         be signed by the authority",
        path = .path.display()
    )]
    NotOurs { path: PathBuf, wanted: PeerName, reason: String },
    #[error("there is no secret to derive certificates from")]
    NoSecret,
    #[error("cannot make a certificate: {0}")]
    Making(#[from] rcgen::Error),
    #[error("the certificate and its key cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
}

/// Which certificates a node trusts, and where its own comes from.
pub enum Trust {
    /// A certificate authority derived from each secret of the cluster file. All are trusted; the
    /// first signs this node's certificate.
    ClusterSecrets(Vec<[u8; 32]>),
    /// An authority of the user's (`peer_tls`).
    Authority {
        authorities: Vec<CertificateDer<'static>>,
        /// This node's certificate, then those between it and the authority.
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        /// The file of the certificate, for errors.
        path: PathBuf,
    },
}

/// Omits secrets and keys.
impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterSecrets(seeds) => {
                f.debug_tuple("ClusterSecrets").field(&seeds.len()).finish()
            }
            Self::Authority { path, .. } => f.debug_tuple("Authority").field(path).finish(),
        }
    }
}

impl Trust {
    /// The user's authority if one is configured, else those of the cluster file.
    pub fn of(settings: &PeerTls, file: &ClusterFile) -> Result<Self, CredentialsError> {
        let PeerTls { ca_file, cert_file, key_file } = settings;
        match (ca_file, cert_file, key_file) {
            (Some(ca), Some(cert), Some(key)) => Self::load(ca, cert, key),
            _ => Ok(Self::of_secrets(file)),
        }
    }

    pub fn of_secrets(file: &ClusterFile) -> Self {
        Self::ClusterSecrets((0..file.secrets().len()).filter_map(|at| file.tls_seed(at)).collect())
    }

    /// Reads an authority of the user's from PEM files.
    pub fn load(ca: &Path, cert: &Path, key: &Path) -> Result<Self, CredentialsError> {
        let authorities = read_certificates(ca)?;
        let chain = read_certificates(cert)?;
        let pem = read_pem(key)?;
        if let Some(fault) = PemError::of_key(&pem) {
            return Err(CredentialsError::File {
                path: key.to_owned(),
                reason: format!("it {fault}"),
            });
        }
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes())
            .map_err(|error| unreadable(key, &error))?;
        Ok(Self::Authority { authorities, chain, key, path: cert.to_owned() })
    }

    fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
        match self {
            Self::ClusterSecrets(seeds) => {
                let certificate = |seed| Ok(Authority::derive(seed)?.certificate());
                seeds.iter().map(certificate).collect()
            }
            Self::Authority { authorities, .. } => Ok(authorities.clone()),
        }
    }

    /// The certificate and key for `name`: signed now by the authority of the first secret, or the
    /// user's.
    fn identify(
        &self,
        name: &PeerName,
        verifier: &Verifier,
        clock: &dyn Clock,
    ) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), CredentialsError> {
        match self {
            Self::ClusterSecrets(seeds) => {
                let first = seeds.first().ok_or(CredentialsError::NoSecret)?;
                let Signed { certificate, key } = Authority::derive(first)?.sign(name)?;
                Ok((vec![certificate], key))
            }
            Self::Authority { chain, key, path, .. } => {
                check_own_certificate(name, chain, verifier, clock).map_err(|reason| {
                    CredentialsError::NotOurs { path: path.clone(), wanted: name.clone(), reason }
                })?;
                Ok((chain.clone(), key.clone_key()))
            }
        }
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    let pem = read_pem(path)?;
    let read = CertificateDer::pem_slice_iter(pem.as_bytes());
    let all = read.collect::<Result<Vec<_>, _>>().map_err(|error| unreadable(path, &error))?;
    if all.is_empty() {
        return Err(unreadable(path, &"there is no certificate in it"));
    }
    Ok(all)
}

fn read_pem(path: &Path) -> Result<String, CredentialsError> {
    Ok(kvs_system::text::pem(&std::fs::read(path).map_err(|error| unreadable(path, &error))?))
}

fn unreadable(path: &Path, reason: &impl ToString) -> CredentialsError {
    CredentialsError::File { path: path.to_owned(), reason: reason.to_string() }
}

/// Checks at the start what every peer would check later.
fn check_own_certificate(
    name: &PeerName,
    chain: &[CertificateDer<'_>],
    verifier: &Verifier,
    clock: &dyn Clock,
) -> Result<(), String> {
    let (certificate, intermediates) = chain.split_first().ok_or("it has no certificate")?;
    let now = unix_time(clock);
    for usage in [KeyUsage::client_auth(), KeyUsage::server_auth()] {
        let found = verifier
            .check(certificate, intermediates, usage, now)
            .map_err(|error| error.to_string())?;
        if found != *name {
            return Err(format!("it is for {found}"));
        }
    }
    Ok(())
}

/// This node's certificate and the authorities that it trusts. They can be replaced while
/// connections are open; connections with peers that are no longer trusted are then closed.
#[derive(Debug)]
pub struct Credentials {
    name: PeerName,
    clock: Arc<dyn Clock>,
    current: watch::Sender<Arc<Configs>>,
}

#[derive(Debug)]
struct Configs {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    verifier: Arc<Verifier>,
}

impl Credentials {
    pub fn new(
        name: PeerName,
        trust: &Trust,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, CredentialsError> {
        let configs = Configs::new(&name, trust, &clock)?;
        let current = watch::Sender::new(Arc::new(configs));
        Ok(Self { name, clock, current })
    }

    pub const fn name(&self) -> &PeerName {
        &self.name
    }

    /// On an error, the previous certificate and authorities stay in use.
    pub fn replace(&self, trust: &Trust) -> Result<(), CredentialsError> {
        let configs = Configs::new(&self.name, trust, &self.clock)?;
        self.current.send_replace(Arc::new(configs));
        Ok(())
    }

    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        self.current.borrow().server.clone()
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        self.current.borrow().client.clone()
    }

    /// Waits until `chain`, which was trusted for `usage`, no longer is.
    pub(super) async fn until_untrusted(&self, chain: &[CertificateDer<'static>], usage: KeyUsage) {
        let Some((certificate, intermediates)) = chain.split_first() else {
            return std::future::pending().await;
        };
        let untrusted = |configs: &Arc<Configs>| {
            let now = unix_time(&*self.clock);
            configs.verifier.check(certificate, intermediates, usage, now).is_err()
        };
        if self.current.subscribe().wait_for(untrusted).await.is_err() {
            // The sender is dropped: nothing changes any more.
            std::future::pending::<()>().await;
        }
    }
}

impl Configs {
    fn new(
        name: &PeerName,
        trust: &Trust,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, CredentialsError> {
        // Nodes must connect whatever their clocks show, unless the user's own certificates end.
        let expiry = match trust {
            Trust::ClusterSecrets(_) => Expiry::Never,
            Trust::Authority { .. } => Expiry::ByTheClock,
        };
        let verifier = Arc::new(Verifier::new(&trust.authorities()?, expiry)?);
        let (chain, key) = trust.identify(name, &verifier, &**clock)?;
        let clock = Arc::new(TlsClock(clock.clone()));
        let client = connecting(clock.clone(), verifier.clone(), chain.clone(), key.clone_key())?;
        let mut server = ServerConfig::builder_with_details(provider(), clock)
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain, key)?;
        server.alpn_protocols = vec![PROTOCOL.to_vec()];
        // A resumed session would outlive the secret that it began with.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(Self { server: Arc::new(server), client: Arc::new(client), verifier })
    }
}

/// For a node that has no cluster file yet: it has no certificate and accepts any. Only for
/// connections within this machine.
pub(super) fn anonymous_config() -> Result<Arc<ClientConfig>, CredentialsError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Anybody::default()))
        .with_no_client_auth();
    Ok(Arc::new(for_peers(config)))
}

/// Whether an alert means that this node's certificate, or its absence, was refused.
pub(super) const fn refuses_certificate(alert: AlertDescription) -> bool {
    use AlertDescription as Is;
    matches!(
        alert,
        Is::BadCertificate
            | Is::UnsupportedCertificate
            | Is::CertificateRevoked
            | Is::CertificateExpired
            | Is::CertificateUnknown
            | Is::CertificateRequired
            | Is::UnknownCA
            | Is::AccessDenied
            | Is::DecryptError
    )
}

#[derive(Debug)]
struct TlsClock(Arc<dyn Clock>);

impl TimeProvider for TlsClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(unix_time(&*self.0))
    }
}

fn unix_time(clock: &dyn Clock) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(clock.now().0))
}
