//! Certificates: those of a user's own authority, wrong clocks, and replaced secrets.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_system::time::ManualClock;
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
    date_time_ymd,
};

use super::harness::{Site, cluster, credentials, node, node_credentials, within_deadline};
use crate::peer::{
    Credentials, CredentialsError, PeerError, PeerLimits, PeerName, PeerRoute, Trust,
};

/// A user's certificate authority, in a folder.
struct Authority {
    dir: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

impl Authority {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(dir.path().join("ca.pem"), pem("CERTIFICATE", certificate.der())).unwrap();
        Self { dir, issuer: Issuer::new(params, key) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Signs a certificate for these URIs that is valid in 2023.
    fn sign(&self, uris: &[String]) -> Trust {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(2023, 1, 1);
        params.not_after = date_time_ymd(2024, 1, 1);
        let uri = |uri: &String| SanType::URI(uri.clone().try_into().unwrap());
        params.subject_alt_names = uris.iter().map(uri).collect();
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        std::fs::write(self.path("cert.pem"), pem("CERTIFICATE", certificate.der())).unwrap();
        std::fs::write(self.path("key.pem"), pem("PRIVATE KEY", &key.serialize_der())).unwrap();
        self.load().unwrap()
    }

    fn load(&self) -> Result<Trust, CredentialsError> {
        let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| self.path(name));
        Trust::load(&ca, &cert, &key)
    }

    fn node(&self, number: u8) -> Arc<Credentials> {
        let name = PeerName::Node(node(number));
        credentials(name.clone(), &self.sign(&[name.to_string()]))
    }
}

#[tokio::test]
async fn nodes_with_certificates_of_one_authority_connect() {
    let authority = Authority::new();
    let site = Site::with(authority.node(1), PeerLimits::default());
    let connection =
        site.client(authority.node(2)).connect(site.address, Some(node(1))).await.unwrap();
    assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
}

#[tokio::test]
async fn nodes_of_another_authority_or_of_none_are_refused() {
    let site = Site::with(Authority::new().node(1), PeerLimits::default());
    for other in [Authority::new().node(2), node_credentials(2, &[7])] {
        let error = site.client(other).connect(site.address, None).await.unwrap_err();
        assert!(matches!(error, PeerError::Outsider { .. }), "{error}");
    }
}

#[tokio::test]
async fn an_expired_certificate_of_the_users_is_refused() {
    let authority = Authority::new();
    let site = Site::with(authority.node(1), PeerLimits::default());
    let name = PeerName::Node(node(2));
    let trust = authority.sign(&[name.to_string()]);
    // 2025.
    let later = Arc::new(ManualClock::at(1_740_000_000_000));
    let error = Credentials::new(name, &trust, later).unwrap_err().to_string();
    assert!(error.contains("expired") || error.contains("Expired"), "{error}");
    drop(site);
}

#[test]
fn a_certificate_for_another_node_is_refused_at_the_start() {
    let authority = Authority::new();
    let own = PeerName::Node(node(1));
    let other = PeerName::Node(node(2)).to_string();
    for uris in [vec![], vec![other.clone()], vec![own.to_string(), other]] {
        let trust = authority.sign(&uris);
        let clock = Arc::new(ManualClock::at(1_700_000_000_000));
        let error = Credentials::new(own.clone(), &trust, clock).unwrap_err();
        assert!(matches!(error, CredentialsError::NotOurs { .. }), "{error}");
        assert!(error.to_string().contains(&own.to_string()), "{error}");
    }
}

#[test]
fn errors_name_the_file_without_a_certificate_or_key() {
    let authority = Authority::new();
    authority.sign(&[]);
    for name in ["ca.pem", "cert.pem", "key.pem"] {
        let path = authority.path(name);
        let before = std::fs::read(&path).unwrap();
        for wrong in ["", "garbage", "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n"]
        {
            std::fs::write(&path, wrong).unwrap();
            let error = authority.load().unwrap_err().to_string();
            assert!(error.contains(name), "{error}");
        }
        std::fs::remove_file(&path).unwrap();
        assert!(authority.load().unwrap_err().to_string().contains(name));
        std::fs::write(&path, before).unwrap();
    }
    assert!(Trust::load(Path::new("no"), Path::new("no"), Path::new("no")).is_err());
}

#[tokio::test]
async fn nodes_with_wrong_clocks_connect() {
    let trust = Trust::of_secrets(&cluster(&[7]));
    // 1970, and the year 5138.
    let at = |number, now| {
        let clock = Arc::new(ManualClock::at(now));
        Arc::new(Credentials::new(PeerName::Node(node(number)), &trust, clock).unwrap())
    };
    let site = Site::with(at(1, 0), PeerLimits::default());
    let connection =
        site.client(at(2, 100_000_000_000_000)).connect(site.address, None).await.unwrap();
    assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
}

/// The steps that replace secret 1 by secret 2.
const STEPS: [&[u8]; 4] = [&[1], &[1, 2], &[2, 1], &[2]];

#[tokio::test]
async fn nodes_one_step_of_a_rotation_apart_connect() {
    for (at, here) in STEPS.iter().enumerate() {
        for there in &STEPS[at.saturating_sub(1)..(at + 2).min(STEPS.len())] {
            let site = Site::start(here);
            let connection =
                site.client(node_credentials(2, there)).connect(site.address, Some(node(1))).await;
            let connection =
                connection.unwrap_or_else(|error| panic!("{there:?} to {here:?}: {error}"));
            assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
        }
    }
}

#[tokio::test]
async fn a_rotation_at_most_requires_reconnecting() {
    let site = Site::start(&[1]);
    let other = node_credentials(2, &[1]);
    let mut connection =
        site.client(other.clone()).connect(site.address, Some(node(1))).await.unwrap();
    for step in &STEPS[1..] {
        for credentials in [&site.credentials, &other] {
            credentials.replace(&Trust::of_secrets(&cluster(step))).unwrap();
            // Where the old certificate is no longer trusted, reconnecting is enough.
            if connection.is_closed()
                || connection.request(PeerRoute::Hello, "hello".into()).await.is_err()
            {
                connection = site.client(other.clone()).connect(site.address, None).await.unwrap();
            }
            assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
        }
    }
}

#[tokio::test]
async fn connections_with_a_dropped_secret_are_closed() {
    let site = Site::start(&[1, 2]);
    let dropped = site.connect(&[1]).await;
    let member =
        site.client(node_credentials(3, &[2, 1])).connect(site.address, None).await.unwrap();
    site.credentials.replace(&Trust::of_secrets(&cluster(&[2]))).unwrap();
    within_deadline(dropped.closed()).await;
    assert_eq!(member.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
    let client = site.client(node_credentials(2, &[1]));
    let error = client.connect(site.address, None).await.unwrap_err();
    assert!(matches!(error, PeerError::Outsider { .. }), "{error}");
}

#[tokio::test]
async fn a_client_closes_connections_to_nodes_that_it_no_longer_trusts() {
    let site = Site::start(&[1]);
    let credentials = node_credentials(2, &[1, 2]);
    let connection = site.client(credentials.clone()).connect(site.address, None).await.unwrap();
    credentials.replace(&Trust::of_secrets(&cluster(&[2]))).unwrap();
    within_deadline(connection.closed()).await;
    let error = connection.request(PeerRoute::Hello, "hello".into()).await.unwrap_err();
    assert!(error.to_string().contains("no longer trusted"), "{error}");
}
