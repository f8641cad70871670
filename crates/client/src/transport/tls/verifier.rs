//! Verifies the certificate of a server as rustls does. It also accepts a trusted authority's own certificate, and one from
//! the authority of a store at any time.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::{Trust, usage};
use crate::STORE_CA_ORGANIZATION;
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

    /// Whether a certificate from the authority of a store has failed only because of the clock. An edge that boots in 1970
    /// must still reach its hub. The period protects nothing there, since the key never leaves the memory of a node, and a
    /// leak calls for a new authority.
    fn is_only_mistimed(&self, certificate: &ParsedCertificate<'_>, error: &Error) -> bool {
        let Error::InvalidCertificate(
            CertificateError::NotValidYetContext { not_before: time, .. }
            | CertificateError::ExpiredContext { not_after: time, .. },
        ) = error
        else {
            return false;
        };
        let name = STORE_CA_ORGANIZATION.as_bytes();
        let mut roots = self.roots.clone();
        roots.roots.retain(|root| root.subject.windows(name.len()).any(|part| part == name));
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(certificate, &roots, &[], *time, algorithms)
            .is_ok()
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
            Err(error) if self.is_only_mistimed(&parsed, &error) => {}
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{
        BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd,
    };

    use super::*;

    /// Returns the certificate of an authority, and one from it for `db` in the year 2030.
    fn chain(organization: &str) -> [CertificateDer<'static>; 2] {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::OrganizationName, organization);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = params.self_signed(&key).unwrap();
        let mut node = CertificateParams::new(["db".to_owned()]).unwrap();
        (node.not_before, node.not_after) = (date_time_ymd(2030, 1, 1), date_time_ymd(2031, 1, 1));
        let node = node.signed_by(&KeyPair::generate().unwrap(), &Issuer::new(params, key));
        [authority.der().clone(), node.unwrap().der().clone()]
    }

    #[test]
    fn only_the_trusted_authority_of_a_store_excuses_a_wrong_clock() {
        let ([own_ca, own], [other_ca, other]) = (chain(STORE_CA_ORGANIZATION), chain("Other"));
        let [_, of_other_store] = chain(STORE_CA_ORGANIZATION);
        let verifier = Trust::only([own_ca, other_ca]).verifier();
        for seconds in [0, 4_000_000_000] {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
            let accepts = |certificate: &CertificateDer<'_>, name: &str| {
                let name = ServerName::try_from(name).unwrap();
                verifier.verify_server_cert(certificate, &[], &name, &[], now).is_ok()
            };
            assert!(accepts(&own, "db") && !accepts(&own, "db2"));
            assert!(!accepts(&other, "db") && !accepts(&of_other_store, "db"));
        }
    }
}
