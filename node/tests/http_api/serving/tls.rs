//! TLS for clients.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_api::http::server::{Tls, TlsError};
use kvs_client::Client;
use kvs_client::peer::provider;
use kvs_client::transport::Trust;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::served::{Served, serve_with};

/// Writes a self-signed certificate for `localhost`.
pub(crate) fn certify(dir: &Path) -> kvs_config::Tls {
    certify_as(dir, IsCa::NoCa)
}

/// As `openssl req -x509` does, which marks the certificate as an authority.
pub(crate) fn certify_as_authority(dir: &Path) -> kvs_config::Tls {
    certify_as(dir, IsCa::Ca(BasicConstraints::Unconstrained))
}

fn certify_as(dir: &Path, is_ca: IsCa) -> kvs_config::Tls {
    let names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let (mut params, signing_key) =
        (CertificateParams::new(names).unwrap(), KeyPair::generate().unwrap());
    params.is_ca = is_ca;
    let cert = params.self_signed(&signing_key).unwrap();
    let (cert_file, key_file) = (dir.join("cert.pem"), dir.join("key.pem"));
    fs::write(&cert_file, pem("CERTIFICATE", cert.der())).unwrap();
    fs::write(&key_file, pem("PRIVATE KEY", signing_key.serialized_der())).unwrap();
    let (cert_file, key_file) = (Some(cert_file), Some(key_file));
    kvs_config::Tls { cert_file, key_file, ..kvs_config::Tls::default() }
}

pub(crate) fn pem(kind: &str, der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    let lines: Vec<&str> =
        text.as_bytes().chunks(64).map(|line| std::str::from_utf8(line).unwrap()).collect();
    format!("-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n", lines.join("\n"))
}

async fn secured(dir: &Path) -> (Served, Tls) {
    let served = serve_with(|settings| settings.tls = certify(dir)).await;
    let tls = served.tls.clone();
    (served, tls)
}

/// Returns a new client that trusts the certificate in the file.
fn client(dir: &Path, served: &Served) -> Client {
    let pem = fs::read(dir.join("cert.pem")).unwrap();
    let trusted = reqwest::Certificate::from_pem(&pem).unwrap();
    let http = reqwest::Client::builder().tls_certs_only([trusted]).build().unwrap();
    Client::with_http(&format!("https://{}", served.address), None, http).unwrap()
}

#[tokio::test]
async fn only_clients_that_trust_the_certificate_connect() {
    let dir = tempfile::tempdir().unwrap();
    let (served, _tls) = secured(dir.path()).await;
    client(dir.path(), &served).livez().await.unwrap();
    let stranger = Client::new(&format!("https://{}", served.address), None).unwrap();
    stranger.livez().await.unwrap_err();

    assert_eq!(served.get("/kv/_ls").await.status, 200, "plain HTTP works on loopback");
    assert_eq!(served.refused("/ca.crt", 404).await, "switched-off");
    served.stop().await;
}

/// The certificate that the node presents for this host, if it is valid with this CA.
async fn presented(served: &Served, ca: &str, host: &'static str) -> Option<Vec<u8>> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Trust::from_pem(ca).unwrap().verifier())
        .with_no_client_auth();
    let stream = TcpStream::connect(served.address).await.unwrap();
    let host = ServerName::try_from(host).unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(host, stream).await.ok()?;
    Some(stream.get_ref().1.peer_certificates()?[0].to_vec())
}

#[tokio::test]
async fn the_ca_of_the_store_certifies_the_names_of_a_node_and_renews_them() {
    let served = serve_with(|settings| {
        settings.auth_enabled = true;
        settings.advertise_address = Some("192.0.2.1:19080".parse().unwrap());
        settings.certificate_names = vec!["192.0.2.2".to_owned()];
    })
    .await;
    let ca = served.client.ca().await.unwrap().unwrap();
    for host in ["kvs.example.org", "db", "127.0.0.1", "192.0.2.1", "192.0.2.2"] {
        assert!(presented(&served, &ca, host).await.is_some(), "{host}");
    }
    assert_eq!(presented(&served, &ca, "192.0.2.3").await, None);

    let first = presented(&served, &ca, "db").await;
    assert_eq!(presented(&served, &ca, "db").await, first);
    served.clock.advance(Duration::from_hours(25));
    let renewed = presented(&served, &ca, "db").await;
    assert!(renewed.is_some() && renewed != first);
    served.stop().await;
}

#[tokio::test]
async fn a_new_certificate_is_loaded_and_an_invalid_one_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let (served, tls) = secured(dir.path()).await;
    let before = client(dir.path(), &served);
    before.livez().await.unwrap();
    certify(dir.path());
    tls.reload();
    let after = client(dir.path(), &served);
    after.livez().await.unwrap();

    fs::write(dir.path().join("key.pem"), "no key").unwrap();
    tls.reload();
    client(dir.path(), &served).livez().await.unwrap();
    served.stop().await;
}

#[tokio::test]
async fn new_paths_are_loaded_and_omitted_ones_change_nothing() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (served, tls) = secured(dir.path()).await;
    tls.update(&certify(other.path()));
    client(other.path(), &served).livez().await.unwrap();
    client(dir.path(), &served).livez().await.unwrap_err();
    tls.update(&kvs_config::Tls::default());
    client(other.path(), &served).livez().await.unwrap();
    served.stop().await;
}

#[test]
fn invalid_certificate_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let files = certify(dir.path());
    fs::write(dir.path().join("cert.pem"), "nothing").unwrap();
    let error = Tls::load(&files).unwrap_err();
    assert!(error.to_string().contains("cert.pem: there is none in it"), "{error}");

    certify(dir.path());
    let other = tempfile::tempdir().unwrap();
    let key_file = certify(other.path()).key_file;
    let error = Tls::load(&kvs_config::Tls { key_file, ..files.clone() }).unwrap_err();
    assert!(matches!(error, TlsError::Unusable { .. }), "{error}");
    assert!(error.to_string().contains("not that of the first certificate"), "{error}");

    fs::remove_file(dir.path().join("key.pem")).unwrap();
    let error = Tls::load(&files).unwrap_err().to_string();
    assert!(error.contains("a private key in PEM") && error.contains("key.pem"), "{error}");
}
