//! Client certificates.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kvs_api::http::server::Tls;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber,
    date_time_ymd,
};
use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::served::{Served, serve_with};
use super::tls::{certify, pem};
use crate::wait;

/// A certificate authority.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = pem("CERTIFICATE", params.self_signed(&key).unwrap().der());
        Self { issuer: Issuer::new(params, key), certificate }
    }

    /// Issues a client certificate, and returns it with its key.
    fn identity(
        &self,
        name: &str,
        serial: u64,
        change: impl FnOnce(&mut CertificateParams),
    ) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.serial_number = Some(SerialNumber::from(serial));
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        pem("CERTIFICATE", certificate.der()) + &pem("PRIVATE KEY", &key.serialize_der())
    }

    /// Returns a revocation list.
    fn revoked(&self, serials: &[u64]) -> String {
        let (this_update, next_update) = (date_time_ymd(2020, 1, 1), date_time_ymd(4000, 1, 1));
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update,
            next_update,
            crl_number: SerialNumber::from(1 + serials.len() as u64),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        pem("X509 CRL", list.signed_by(&self.issuer).unwrap().der())
    }
}

/// A node that accepts client certificates of an authority.
struct Fixture {
    served: Served,
    tls: Tls,
    authority: Authority,
    root: String,
    dir: TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::new("the authority");
        let file = |name: &str| Some(dir.path().join(name));
        fs::write(dir.path().join("ca.pem"), &authority.certificate).unwrap();
        fs::write(dir.path().join("crl.pem"), authority.revoked(&[])).unwrap();
        let tls = kvs_config::Tls {
            client_ca_file: file("ca.pem"),
            client_crl_file: file("crl.pem"),
            ..certify(dir.path())
        };
        let served =
            serve_with(|settings| (settings.tls, settings.auth_enabled) = (tls, true)).await;
        let (tls, root) = (served.tls.clone(), served.root_token());
        let fixture = Self { served, tls, authority, root, dir };
        let ann = json!({ "name": "ann", "scopes": ["read", "write"] });
        assert_eq!(fixture.as_root(Method::POST, "/api/users", &ann).await, 201);
        fixture
    }

    async fn reports_expired(&self, user: &str) -> bool {
        let problems = self.served.node.problems().await.to_api();
        let names = |cause: &str| cause.contains(&format!("{user:?}"));
        problems.iter().any(|one| one.code == "credential-expired" && names(&one.cause))
    }

    /// Returns a client with this certificate.
    fn client(&self, identity: Option<&str>) -> reqwest::Client {
        client(self.dir.path(), identity)
    }

    async fn as_root(&self, method: Method, path: &str, body: &Value) -> u16 {
        let request = self.client(None).request(method, self.url(path)).bearer_auth(&self.root);
        request.body(body.to_string()).send().await.unwrap().status().as_u16()
    }

    /// Returns the name of the caller, or the type of the problem.
    async fn caller(&self, client: &reqwest::Client) -> String {
        let whoami = client.get(self.url("/api/whoami")).send().await.unwrap();
        let body: Value = serde_json::from_slice(&whoami.bytes().await.unwrap()).unwrap();
        assert_eq!(body["token"], Value::Null, "a certificate is no token");
        let text = body["user"].as_str().or_else(|| body["type"].as_str()).unwrap();
        text.trim_start_matches("urn:kvs:problem:").to_owned()
    }

    fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.served.address)
    }
}

fn client(dir: &Path, identity: Option<&str>) -> reqwest::Client {
    let node = fs::read(dir.join("cert.pem")).unwrap();
    let node = reqwest::Certificate::from_pem(&node).unwrap();
    let mut http = reqwest::Client::builder().tls_certs_only([node]);
    if let Some(identity) = identity {
        http = http.identity(reqwest::Identity::from_pem(identity.as_bytes()).unwrap());
    }
    http.build().unwrap()
}

#[tokio::test]
async fn a_certificate_identifies_a_user_and_a_token_takes_precedence() {
    let fixture = Fixture::new().await;
    let ann = fixture.client(Some(&fixture.authority.identity("ann", 1, |_| {})));
    assert_eq!(fixture.caller(&ann).await, "ann");
    let put = ann.put(fixture.url("/kv/x")).body("1").send().await.unwrap();
    assert_eq!(put.status(), 201);
    let denied = ann.delete(fixture.url("/kv/x")).send().await.unwrap();
    assert_eq!(denied.status(), 403);
    let metadata = ann.get(fixture.url("/kv/x/_metadata")).send().await.unwrap();
    let metadata: Value = serde_json::from_slice(&metadata.bytes().await.unwrap()).unwrap();
    assert!(metadata["owner"].is_string(), "what she writes is hers: {metadata}");

    let as_root =
        ann.get(fixture.url("/api/whoami")).bearer_auth(&fixture.root).send().await.unwrap();
    let as_root: Value = serde_json::from_slice(&as_root.bytes().await.unwrap()).unwrap();
    assert_eq!(as_root["user"], "root");
    // An invalid token is refused despite a valid certificate.
    let wrong = ann.get(fixture.url("/api/whoami")).bearer_auth("wrong").send().await.unwrap();
    assert_eq!(wrong.status(), 401);
    assert_eq!(fixture.caller(&fixture.client(None)).await, "credentials-missing");
    fixture.served.stop().await;
}

#[tokio::test]
async fn certificates_of_unknown_and_disabled_users_are_refused() {
    let fixture = Fixture::new().await;
    let known = |name: &str| fixture.client(Some(&fixture.authority.identity(name, 1, |_| {})));
    assert_eq!(fixture.caller(&known("ben")).await, "identity-unmapped");
    assert_eq!(fixture.caller(&known("a  b")).await, "certificate-unmapped");
    let ann = known("ann");
    assert_eq!(fixture.caller(&ann).await, "ann");
    let disabled = json!({ "disabled": true });
    assert_eq!(fixture.as_root(Method::PATCH, "/api/users/ann", &disabled).await, 200);
    assert_eq!(fixture.caller(&ann).await, "identity-unmapped");
    // Public routes ignore the certificate.
    assert_eq!(ann.get(fixture.url("/livez")).send().await.unwrap().status(), 200);
    fixture.served.stop().await;
}

#[tokio::test]
async fn unknown_issuers_wrong_usages_and_expired_certificates_are_refused() {
    let fixture = Fixture::new().await;
    let stranger = Authority::new("the authority").identity("ann", 1, |_| {});
    let server = fixture.authority.identity("ann", 2, |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let ended =
        fixture.authority.identity("ann", 3, |params| params.not_after = date_time_ymd(2020, 1, 1));
    for (what, identity) in [("stranger", stranger), ("server", server), ("ended", ended)] {
        let sent = fixture.client(Some(&identity)).get(fixture.url("/livez")).send().await;
        assert!(sent.is_err(), "{what}: {sent:?}");
    }
    fixture.served.stop().await;
}

#[tokio::test]
async fn a_certificate_that_expires_during_a_connection_is_refused() {
    let fixture = Fixture::new().await;
    // The node has a manual clock, but handshakes use the system clock.
    let until =
        fixture.authority.identity("ann", 1, |params| params.not_after = date_time_ymd(3000, 1, 1));
    let ann = fixture.client(Some(&until));
    assert_eq!(fixture.caller(&ann).await, "ann");
    fixture.served.clock.advance(Duration::from_hours(24 * 366 * 1_000));
    for _ in 0..3 {
        assert!(!fixture.reports_expired("ann").await);
        assert_eq!(fixture.caller(&ann).await, "token-expired");
        fixture.served.clock.advance(Duration::from_secs(3));
    }
    assert!(fixture.reports_expired("ann").await);
    fixture.served.stop().await;
}

#[tokio::test]
async fn the_warning_about_a_certificate_outlasts_it_since_a_handshake_names_no_user() {
    let fixture = Fixture::new().await;
    let end = date_time_ymd(3000, 1, 1);
    let ann = fixture.authority.identity("ann", 1, |params| params.not_after = end);
    let left = u64::try_from(end.unix_timestamp()).unwrap() - crate::harness::START / 1_000;
    fixture.served.clock.advance(Duration::from_secs(left - 60));
    assert_eq!(fixture.caller(&fixture.client(Some(&ann))).await, "ann");
    for (hours, expected) in [(0, false), (1, true), (24, false)] {
        fixture.served.clock.advance(Duration::from_hours(hours));
        assert_eq!(fixture.reports_expired("ann").await, expected, "{hours}");
    }
    fixture.served.stop().await;
}

#[tokio::test]
async fn a_reload_refuses_revoked_certificates_also_on_open_connections() {
    let fixture = Fixture::new().await;
    let (ann, other) = (
        fixture.authority.identity("ann", 7, |_| {}),
        fixture.authority.identity("ann", 8, |_| {}),
    );
    let (revoked, stays) = (fixture.client(Some(&ann)), fixture.client(Some(&other)));
    for client in [&revoked, &stays] {
        assert_eq!(fixture.caller(client).await, "ann");
    }
    // The newest list counts, wherever it is in the file.
    let lists = [&[][..], &[7], &[]].map(|serials| fixture.authority.revoked(serials));
    fs::write(fixture.dir.path().join("crl.pem"), lists.concat()).unwrap();
    fixture.tls.reload();
    // An open connection is closed after its current response.
    let is_refused = async || revoked.get(fixture.url("/livez")).send().await.is_err();
    wait::until("the revoked certificate is refused", is_refused).await;
    assert_eq!(fixture.caller(&stays).await, "ann");

    // An invalid file changes nothing.
    fs::write(fixture.dir.path().join("crl.pem"), "no list").unwrap();
    fixture.tls.reload();
    assert!(fixture.client(Some(&ann)).get(fixture.url("/livez")).send().await.is_err());
    assert_eq!(fixture.caller(&stays).await, "ann");
    fixture.served.stop().await;
}

#[tokio::test]
async fn other_origins_cannot_use_the_certificate_of_a_browser() {
    let fixture = Fixture::new().await;
    let ann = fixture.client(Some(&fixture.authority.identity("ann", 1, |_| {})));
    let own = fixture.url("");
    for (origin, wanted) in [
        ("https://evil.example", 403),
        ("null", 403),
        (own.replace("https", "http").as_str(), 403),
        (own.as_str(), 201),
    ] {
        let put = ann.put(fixture.url("/kv/x")).header("origin", origin).body("1").send().await;
        assert_eq!(put.unwrap().status(), wanted, "{origin}");
    }
    fixture.served.stop().await;
}

#[test]
fn invalid_ca_and_crl_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("the authority");
    let (ca, crl) = (dir.path().join("ca.pem"), dir.path().join("crl.pem"));
    let files = kvs_config::Tls {
        client_ca_file: Some(ca.clone()),
        client_crl_file: Some(crl.clone()),
        ..certify(dir.path())
    };
    let error = Tls::load(&files).unwrap_err().to_string();
    assert!(error.contains("ca.pem"), "{error}");
    fs::write(&ca, &authority.certificate).unwrap();
    fs::write(&crl, &authority.certificate).unwrap();
    let error = Tls::load(&files).unwrap_err().to_string();
    assert!(error.contains("crl.pem: there is none in it"), "{error}");
    fs::write(&crl, pem("X509 CRL", b"unsupported")).unwrap();
    let error = Tls::load(&files).unwrap_err().to_string();
    assert!(error.contains("crl.pem") && error.contains("version 2"), "{error}");
    fs::write(&crl, authority.revoked(&[1])).unwrap();
    Tls::load(&files).unwrap();
}
