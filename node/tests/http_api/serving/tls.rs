//! TLS for clients.

use std::fs;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_api::http::server::{Tls, TlsError};
use kvs_client::Client;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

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
    let tls = served.tls.clone().unwrap();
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

    let mut plain = TcpStream::connect(served.address).await.unwrap();
    plain.write_all(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut answer = Vec::new();
    // The connection is closed, perhaps with a reset.
    let _ended =
        tokio::time::timeout(Duration::from_secs(30), plain.read_to_end(&mut answer)).await;
    assert!(!answer.starts_with(b"HTTP/"), "{answer:?}");
    client(dir.path(), &served).livez().await.unwrap();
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
    assert!(Tls::load(&kvs_config::Tls::default()).unwrap().is_none());
}
