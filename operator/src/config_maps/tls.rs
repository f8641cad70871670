//! TLS to the port for clients of a cluster. The operator reads a certificate that the nodes are given, so it needs no
//! authority that vouches for it.

use std::sync::Arc;

use kvs_client::transport::Trust;
use kvs_operator_core::connection::PublicFiles;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

pub(super) fn client_config(files: &PublicFiles) -> Result<ClientConfig, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Arc::new(Verifier::new(files, provider.clone())?);
    let config = ClientConfig::builder_with_provider(provider);
    let config = config.with_protocol_versions(&[&rustls::version::TLS13])?;
    Ok(config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Accepts a given certificate, and those of the authority, since nodes load a new one later or issue their own.
#[derive(Debug)]
struct Verifier {
    leaf: Option<CertificateDer<'static>>,
    authorities: Arc<dyn ServerCertVerifier>,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn new(files: &PublicFiles, provider: Arc<CryptoProvider>) -> Result<Self, Error> {
        let read = |text: &str| -> Vec<CertificateDer<'static>> {
            CertificateDer::pem_slice_iter(text.as_bytes()).filter_map(Result::ok).collect()
        };
        let (ca, mut chain) = (read(&files.ca), read(&files.chain).into_iter());
        let leaf = chain.next();
        if leaf.is_none() && ca.is_empty() {
            return Err(Error::NoCertificatesPresented);
        }
        let authorities = Trust::only(ca.into_iter().chain(chain)).verifier();
        Ok(Self { leaf, authorities, provider })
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
        if self.leaf.as_ref() == Some(certificate) {
            return Ok(ServerCertVerified::assertion());
        }
        self.authorities.verify_server_cert(certificate, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("only TLS 1.3 is used".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use kvs_client::peer::{Authority, PeerName};
    use serde_json::json;

    use super::*;

    fn pem(certificate: &CertificateDer<'_>) -> String {
        let base64 = json!(ByteString(certificate.to_vec()));
        let base64 = base64.as_str().unwrap();
        format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n")
    }

    #[test]
    fn only_the_certificate_in_the_secret_is_accepted_without_its_authority() {
        let authority = Authority::derive(&[7; 32]).unwrap();
        let issue = || authority.sign(&PeerName::Operator("a".into())).unwrap().certificate;
        let (ours, other) = (issue(), issue());
        let provider = Arc::new(aws_lc_rs::default_provider());
        let secret = PublicFiles { ca: String::new(), chain: pem(&ours) };
        let verifier = Verifier::new(&secret, provider.clone()).unwrap();
        let name = ServerName::try_from("db.shop.svc").unwrap();
        let check = |certificate| {
            verifier.verify_server_cert(certificate, &[], &name, &[], UnixTime::now()).is_ok()
        };
        assert!(check(&ours) && !check(&other));
        assert!(Verifier::new(&PublicFiles::default(), provider).is_err());
        assert!(client_config(&secret).is_ok());
    }
}
