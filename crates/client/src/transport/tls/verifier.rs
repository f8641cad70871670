//! Verifies the certificate of a server as rustls does, and also accepts a trusted authority's own certificate.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::{Trust, usage};
use crate::transport::CertificateFault;

#[derive(Debug)]
pub(super) struct Verifier {
    trust: Trust,
    roots: RootCertStore,
    provider: Arc<CryptoProvider>,
    /// Loaded at the first use, which plain HTTP never reaches. `None` on a machine without CA certificates.
    system: OnceLock<Option<rustls_platform_verifier::Verifier>>,
}

impl Verifier {
    pub(super) fn new(trust: Trust, provider: Arc<CryptoProvider>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trust.authorities.iter().cloned());
        Self { trust, roots, provider, system: OnceLock::new() }
    }

    /// Those of the system count too, since `SSL_CERT_FILE` is a usual way to name an authority.
    fn is_trusted_authority(&self, certificate: &CertificateDer<'_>) -> bool {
        let is_among = |all: &[CertificateDer<'_>]| all.iter().any(|one| **one == **certificate);
        is_among(&self.trust.authorities)
            || (self.trust.includes_system
                && is_among(&rustls_native_certs::load_native_certs().certs))
    }

    fn system(&self) -> Option<&impl ServerCertVerifier> {
        let load = || rustls_platform_verifier::Verifier::new(self.provider.clone()).ok();
        self.trust.includes_system.then(|| self.system.get_or_init(load).as_ref())?
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let by_system =
            || Some(self.system()?.verify_server_cert(certificate, intermediates, name, ocsp, now));
        let parsed = match ParsedCertificate::try_from(certificate) {
            Ok(parsed) => parsed,
            Err(error) => return by_system().unwrap_or(Err(error)),
        };
        let algorithms = self.provider.signature_verification_algorithms.all;
        let roots = &self.roots;
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            roots,
            intermediates,
            now,
            algorithms,
        ) {
            Ok(()) => {}
            // webpki checks the period before it finds this fault, and the usage only afterwards.
            Err(error)
                if fault(&error) == Some(CertificateFault::Authority)
                    && self.is_trusted_authority(certificate) =>
            {
                if !usage::allows_servers(certificate) {
                    return Err(CertificateError::InvalidPurpose.into());
                }
            }
            Err(error) => return either(error, by_system()),
        }
        verify_server_name(&parsed, name).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// The result of the system, unless the given authorities have found a more specific fault.
fn either(
    own: Error,
    system: Option<Result<ServerCertVerified, Error>>,
) -> Result<ServerCertVerified, Error> {
    let is_unknown = fault(&own) == Some(CertificateFault::UnknownAuthority);
    system.filter(|result| result.is_ok() || is_unknown).unwrap_or(Err(own))
}

fn fault(error: &Error) -> Option<CertificateFault> {
    match error {
        Error::InvalidCertificate(error) => Some(error.into()),
        _ => None,
    }
}
