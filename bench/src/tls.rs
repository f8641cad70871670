//! TLS between the load generator and a node, with a certificate that is created for each run.

use std::{
    fs, io,
    path::Path,
    sync::{Arc, LazyLock},
};

use anyhow::Result;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs, version::TLS13},
};

static IDENTITY: LazyLock<Identity> =
    LazyLock::new(|| Identity::new().expect("the system provides random numbers"));

/// A self-signed certificate for loopback, its key, and a client that trusts only that certificate.
struct Identity {
    certificate_pem: String,
    key_pem: String,
    connector: TlsConnector,
}

impl Identity {
    fn new() -> Result<Self> {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let mut roots = RootCertStore::empty();
        roots.add(cert.der().clone())?;
        let client = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connector = TlsConnector::from(Arc::new(client));
        Ok(Self { certificate_pem: cert.pem(), key_pem: signing_key.serialize_pem(), connector })
    }
}

/// Writes the certificate and its key into the folder of a node, and returns the setting for them.
pub fn install(folder: &Path) -> io::Result<&'static str> {
    fs::write(folder.join("tls.crt"), &IDENTITY.certificate_pem)?;
    fs::write(folder.join("tls.key"), &IDENTITY.key_pem)?;
    Ok("tls: {cert_file: tls.crt, key_file: tls.key}\n")
}

/// Performs the handshake with a node that has the certificate of [`install`].
pub async fn handshake(stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    IDENTITY.connector.connect(stream.peer_addr()?.ip().into(), stream).await
}
