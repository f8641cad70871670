//! The certificates that a client trusts, and the one that it presents.

mod usage;
mod verifier;

use std::sync::Arc;

use reqwest::ClientBuilder;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, Error};

use self::verifier::Verifier;
use super::{CertificateFault, SetupError};

/// The TLS settings of a client. The default trusts the authorities of the system, and has no certificate.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    trust: Trust,
    identity: Option<Identity>,
    is_http1_only: bool,
}

/// The authorities whose servers a client accepts. The default is those of the system.
///
/// A server may also present exactly one of these certificates, such as one from `openssl req -x509`. Its names, its period
/// and its usage are checked all the same.
#[derive(Clone, Debug)]
pub struct Trust {
    authorities: Arc<[CertificateDer<'static>]>,
    includes_system: bool,
}

/// A client certificate with its key.
#[derive(Clone, Debug)]
pub struct Identity(Arc<CertifiedKey>);

/// Why a text in PEM cannot be used. The message continues a sentence about its file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PemError {
    /// It should have the certificates of authorities.
    #[error("has no certificate in PEM, or a damaged one")]
    Authorities,
    /// It should have a client certificate and its key.
    #[error("needs a certificate and its key in PEM")]
    Identity,
    /// Its private key is encrypted.
    #[error(
        "has a key with a passphrase, which is not supported; decrypt the key with `openssl pkey`"
    )]
    EncryptedKey,
    /// Its private key is too short, or of an unusual kind.
    #[error(
        "has a key that is damaged or not supported; use RSA with 2048 to 8192 bits, ECDSA with a NIST curve, or Ed25519"
    )]
    UnsupportedKey,
    /// No node would accept the client certificate.
    #[error("has a client certificate that nodes refuse: it {0}; {remedy}", remedy = .0.remedy("clientAuth"))]
    Certificate(CertificateFault),
}

impl PemError {
    /// Why none of the private keys in a text can be used, if it has any.
    pub fn of_key(text: &str) -> Option<Self> {
        let keys = || PrivateKeyDer::pem_slice_iter(text.as_bytes()).filter_map(Result::ok);
        if keys().any(|key| provider().key_provider.load_private_key(key).is_ok()) {
            None
        } else if text.contains("ENCRYPTED PRIVATE KEY-----") || text.contains("4,ENCRYPTED") {
            Some(Self::EncryptedKey)
        } else {
            keys().next().map(|_| Self::UnsupportedKey)
        }
    }
}

impl Tls {
    /// Settings with a client certificate use only HTTP/1.1, since HTTP/2 loses the alert with which a server refuses it.
    pub const fn new(trust: Trust, identity: Option<Identity>) -> Self {
        Self { is_http1_only: identity.is_some(), trust, identity }
    }

    pub(crate) fn http1_only(self) -> Self {
        Self { is_http1_only: true, ..self }
    }

    /// Builds an HTTP client with these settings. It works for plain HTTP on machines without CA certificates too.
    pub fn client(&self, builder: ClientBuilder) -> Result<reqwest::Client, SetupError> {
        let config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(self.trust.verifier());
        let mut config = match self.identity.clone() {
            Some(Identity(key)) => {
                config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
            }
            None => config.with_no_client_auth(),
        };
        let protocols: &[&str] =
            if self.is_http1_only { &["http/1.1"] } else { &["h2", "http/1.1"] };
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        Ok(builder.tls_backend_preconfigured(config).build()?)
    }
}

impl From<Trust> for Tls {
    fn from(trust: Trust) -> Self {
        Self::new(trust, None)
    }
}

impl Trust {
    /// Only these authorities. Certificates that cannot be decoded are ignored.
    pub fn only(authorities: impl IntoIterator<Item = CertificateDer<'static>>) -> Self {
        Self { authorities: authorities.into_iter().collect(), includes_system: false }
    }

    /// Only the authorities in a text, which must have at least one, and no damaged one.
    pub fn from_pem(text: &str) -> Result<Self, PemError> {
        let is_valid = |found: &CertificateDer<'_>| webpki::anchor_from_trusted_cert(found).is_ok();
        let found = certificates(text).filter(|all| all.iter().all(is_valid));
        found.map(Self::only).ok_or(PemError::Authorities)
    }

    /// The same authorities, and also those of the system.
    #[must_use]
    pub fn with_system(self) -> Self {
        Self { includes_system: true, ..self }
    }

    /// For clients that configure rustls themselves.
    pub fn verifier(&self) -> Arc<dyn ServerCertVerifier> {
        Arc::new(Verifier::new(self.clone(), provider()))
    }
}

impl Default for Trust {
    fn default() -> Self {
        Self::only([]).with_system()
    }
}

impl Identity {
    /// Reads a certificate, its chain and its key from one text.
    pub fn from_pem(text: &str) -> Result<Self, PemError> {
        PemError::of_key(text).map_or(Ok(()), Err)?;
        let key = PrivateKeyDer::pem_slice_iter(text.as_bytes()).filter_map(Result::ok).last();
        let (chain, key) = certificates(text).zip(key).ok_or(PemError::Identity)?;
        match CertifiedKey::from_der(chain, key, &provider()) {
            Ok(key) => Ok(Self(Arc::new(key))),
            Err(Error::InvalidCertificate(error)) => Err(match (&error).into() {
                fault @ CertificateFault::Version1 => PemError::Certificate(fault),
                _ => PemError::Identity,
            }),
            Err(_) => Err(PemError::Identity),
        }
    }
}

/// At least one.
fn certificates(text: &str) -> Option<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty())
}

/// The application may have chosen one.
fn provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| aws_lc_rs::default_provider().into())
}
