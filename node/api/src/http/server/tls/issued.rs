//! Issues the certificates that a node presents unless it is given one.
//!
//! A node cannot know the names under which DNS, Services and load balancers offer it, so it certifies the name that a client
//! asks for. That gives the client nothing: the key stays in the node's memory, and the CA signs for no other server.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::peer::{Signed, StoreCa, provider};
use kvs_config::Settings;
use kvs_runtime::database::Database;
use kvs_system::config::host_name;
use quick_cache::sync::Cache;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

/// Clients choose the names, so their number must be limited.
const CACHED_CERTIFICATES: usize = 64;
/// The age at which a certificate is replaced.
const RENEWAL: Duration = Duration::from_hours(24);

/// How a client has addressed the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Destination {
    /// Clients send no name if they connect to an address.
    name: Option<String>,
    address: IpAddr,
}

#[derive(Clone, Debug)]
struct Issued {
    certificate: Arc<CertifiedKey>,
    by: Arc<StoreCa>,
    at: Duration,
}

#[derive(Debug)]
pub(super) struct Issuer {
    database: Arc<Database>,
    issued: Cache<Destination, Issued>,
}

impl Issuer {
    pub(super) fn new(database: Arc<Database>) -> Self {
        Self { database, issued: Cache::new(CACHED_CERTIFICATES) }
    }

    /// For a connection that has arrived at this address of the machine.
    pub(super) fn resolver(self: Arc<Self>, local: IpAddr) -> Arc<dyn ResolvesServerCert> {
        Arc::new(Resolver { issuer: self, address: local.to_canonical() })
    }

    /// `None` while the node waits for its cluster file.
    fn certificate(&self, destination: Destination) -> Option<Arc<CertifiedKey>> {
        let ca = self.database.authenticator().store_ca()?;
        let now = Duration::from_millis(self.database.now().0);
        let is_current =
            |known: &Issued| Arc::ptr_eq(&known.by, &ca) && known.at.abs_diff(now) < RENEWAL;
        if let Some(known) = self.issued.get(&destination).filter(is_current) {
            return Some(known.certificate);
        }
        let certificate = issue(&ca, names(self.database.settings(), &destination), now)
            .inspect_err(|error| tracing::error!(%error, "cannot issue a certificate"))
            .ok()?;
        self.issued
            .insert(destination, Issued { certificate: certificate.clone(), by: ca, at: now });
        Some(certificate)
    }
}

fn issue(
    ca: &StoreCa,
    names: Vec<String>,
    now: Duration,
) -> Result<Arc<CertifiedKey>, Box<dyn Error>> {
    let Signed { certificate, key } = ca.issue(names, now)?;
    Ok(Arc::new(CertifiedKey::from_der(vec![certificate], key, &provider())?))
}

fn names(settings: &Settings, destination: &Destination) -> Vec<String> {
    let mut names = Vec::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    names.extend(destination.name.clone());
    names.push(destination.address.to_string());
    names.extend(settings.advertise_address.as_ref().map(|at| at.seed(0).host().to_owned()));
    names.push(host_name());
    // Some verifiers refuse a whole certificate for one malformed name, and that of a machine can be anything.
    names.retain(|name| ServerName::try_from(name.as_str()).is_ok());
    names.extend(settings.certificate_names.iter().cloned());
    names = names.into_iter().map(|name| name.trim_end_matches('.').to_owned()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

#[derive(Debug)]
struct Resolver {
    issuer: Arc<Issuer>,
    address: IpAddr,
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().map(str::to_owned);
        self.issuer.certificate(Destination { name, address: self.address })
    }
}
