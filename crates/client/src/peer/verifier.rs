//! Verifies certificates, in the same way on both sides of a connection.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use webpki::{EndEntityCert, KeyUsage};

use super::{PeerName, algorithms};
use crate::STORE_CA_ORGANIZATION;

/// A time at which all certificates of this program are valid.
const ALWAYS: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(1_000_000_000));

/// Whether certificates expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// For certificates of an authority of the user, which may be short-lived in case a key is stolen.
    ByTheClock,
    /// For certificates of a derived authority, which end when its secret is removed from the cluster file. A node whose clock
    /// is wrong can then still connect to its peers, which report the difference.
    Never,
}

/// The signature methods, which the traits of both sides require: TLS 1.3 only, with `self.algorithms`.
macro_rules! signatures_of_tls13 {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("only TLS 1.3 is supported".into()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

/// Accepts certificates that one of the authorities has signed, and that name one node or operator.
#[derive(Debug)]
pub struct Verifier {
    anchors: Vec<TrustAnchor<'static>>,
    expiry: Expiry,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// A verifier that trusts these authorities.
    ///
    /// # Errors
    ///
    /// One of them is not a certificate.
    pub fn new(authorities: &[CertificateDer<'static>], expiry: Expiry) -> Result<Self, Error> {
        let anchor = |certificate| Ok(webpki::anchor_from_trusted_cert(certificate)?.to_owned());
        let anchors = authorities.iter().map(anchor).collect::<Result<_, _>>().map_err(convert)?;
        Ok(Self { anchors, expiry, algorithms: algorithms() })
    }

    /// Verifies a certificate with its intermediates, and returns the name in it.
    ///
    /// # Errors
    ///
    /// The certificate is invalid, or does not have exactly one name.
    pub fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<PeerName, Error> {
        let now = match self.expiry {
            Expiry::ByTheClock => now,
            Expiry::Never => ALWAYS,
        };
        let read = EndEntityCert::try_from(certificate).map_err(convert)?;
        read.verify_for_usage(
            self.algorithms.all,
            &self.anchors,
            intermediates,
            now,
            usage,
            None,
            None,
        )
        .map_err(convert)?;
        only_name(&read).ok_or_else(without_name)
    }
}

/// The name in a certificate. `None` if there is none, or more than one.
pub fn name_of(certificate: &CertificateDer<'_>) -> Option<PeerName> {
    only_name(&EndEntityCert::try_from(certificate).ok()?)
}

fn only_name(certificate: &EndEntityCert<'_>) -> Option<PeerName> {
    let mut names = certificate.valid_uri_names().filter_map(PeerName::from_uri);
    let name = names.next()?;
    names.next().is_none().then_some(name)
}

fn without_name() -> Error {
    #[derive(Debug, thiserror::Error)]
    #[error("the certificate does not name exactly one node or operator")]
    struct WithoutName;
    CertificateError::Other(OtherError(Arc::new(WithoutName))).into()
}

fn convert(error: webpki::Error) -> Error {
    use webpki::Error as Is;
    match error {
        // All derived authorities have the same name, so that of another secret causes either error.
        Is::UnknownIssuer | Is::InvalidSignatureForPublicKey => {
            CertificateError::UnknownIssuer.into()
        }
        Is::BadDer => CertificateError::BadEncoding.into(),
        error => CertificateError::Other(OtherError(Arc::new(error))).into(),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _address: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // An untrusted certificate would suggest another cluster file, although only the port is wrong.
        let name = STORE_CA_ORGANIZATION.as_bytes();
        let read = EndEntityCert::try_from(certificate).map_err(convert)?;
        if read.issuer().windows(name.len()).any(|part| part == name) {
            return Err(Error::General("it has the certificate of a client port".to_owned()));
        }
        self.check(certificate, intermediates, KeyUsage::server_auth(), now)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures_of_tls13!();
}

impl ClientCertVerifier for Verifier {
    /// The route table requires a certificate for all routes but one.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(certificate, intermediates, KeyUsage::client_auth(), now)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures_of_tls13!();
}

/// Accepts any certificate whose key the server has. Only for connections within this machine.
#[derive(Debug)]
pub struct Anybody {
    algorithms: WebPkiSupportedAlgorithms,
}

impl Default for Anybody {
    fn default() -> Self {
        Self { algorithms: algorithms() }
    }
}

impl ServerCertVerifier for Anybody {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _address: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    signatures_of_tls13!();
}
