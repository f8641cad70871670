//! Certificates that expire, or that cannot be reloaded.

use std::time::Duration;

use kvs_system::time::{Clock as _, SystemClock};
use rcgen::{CertificateParams, DnType, KeyPair, date_time_ymd};

use super::accounts::pem;
use crate::support::{Machine, stdout, wait};

const TLS: &str = "tls: {cert_file: cert.pem, key_file: key.pem}";

struct Files {
    machine: Machine,
    key: KeyPair,
}

impl Files {
    fn new(settings: &str) -> Self {
        let (machine, key) = (Machine::new(), KeyPair::generate().unwrap());
        machine.configure("one", settings);
        machine.file("key.pem", &pem("PRIVATE KEY", key.serialized_der()));
        Self { machine, key }
    }

    /// Each certificate has a name and the days that are left of its year.
    fn write(&self, file: &str, certificates: &[(&str, i64)]) {
        let certificate = |&(name, days): &(&str, i64)| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            let end = SystemClock.now().0.saturating_add_signed(days * 86_400_000);
            params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_millis(end);
            params.not_before = params.not_after - Duration::from_hours(365 * 24);
            pem("CERTIFICATE", params.self_signed(&self.key).unwrap().der())
        };
        self.machine.file(file, &certificates.iter().map(certificate).collect::<String>());
    }

    /// The codes that `kvs config check` prints.
    fn check(&self, exit_code: i32) -> String {
        codes(&stdout(&self.machine.kvs(["config", "check", "one"]).assert().code(exit_code)))
    }

    fn wait_for_codes(&self, expected: &str) {
        wait::block_until(&format!("the problems are {expected:?}"), || {
            let shown = self.machine.run(["status"]);
            if codes(&shown) == expected { Ok(()) } else { Err(shown) }
        });
    }
}

fn codes(output: &str) -> String {
    let codes =
        output.lines().filter_map(|line| Some(line.split_once("]. ")?.0.rsplit_once('[')?.1));
    codes.collect::<Vec<_>>().join(" ")
}

#[test]
fn an_expired_certificate_is_reported_until_a_new_one_is_in_use() {
    let files = Files::new(TLS);
    files.write("cert.pem", &[("node", -1)]);
    assert_eq!(files.check(1), "certificate-expired");
    files.machine.start_configured("one");
    files.wait_for_codes("certificate-expired");
    files.machine.wait_for_log("one", "has expired");

    let key = std::fs::read_to_string(files.machine.path("key.pem")).unwrap();
    files.machine.file("key.pem", "");
    files.write("cert.pem", &[("node", 300)]);
    files.wait_for_codes("certificate-expired load-failed");
    assert_eq!(files.check(1), "load-failed");
    files.machine.file("key.pem", &key);
    files.wait_for_codes("");
}

#[test]
fn the_check_covers_the_whole_chain() {
    for settings in [TLS, "peer_tls: {ca_file: ca.pem, cert_file: cert.pem, key_file: key.pem}"] {
        let files = Files::new(settings);
        files.write("ca.pem", &[("root", 300)]);
        for (days, expected) in
            [(31, ""), (29, "certificate-expiring"), (366, "certificate-not-yet-valid")]
        {
            files.write("cert.pem", &[("node", 300), ("intermediate", days)]);
            assert_eq!(files.check(0), expected, "{settings}");
        }
    }
}

#[test]
fn an_authority_for_clients_is_reported_unless_it_was_renewed() {
    let files = Files::new("tls: {cert_file: cert.pem, key_file: key.pem, client_ca_file: ca.pem}");
    files.write("cert.pem", &[("node", 300)]);
    files.write("ca.pem", &[("staff", -1), ("devices", 5)]);
    assert_eq!(files.check(0), "authority-expiring authority-expired");
    files.write("ca.pem", &[("staff", -1), ("devices", 300), ("staff", 300)]);
    assert_eq!(files.check(0), "");
}

#[test]
fn the_last_authorities_of_a_hub_and_an_issuer_are_reported() {
    let issuer = "{issuer: 'https://127.0.0.1', audience: kvs, prefix: 'x:', ca_file: ca.pem}";
    let files = Files::new(&format!("edge_file: edge.json\noidc: [{issuer}]"));
    files.write("ca.pem", &[("old", -1), ("last", 5)]);
    let ca = std::fs::read_to_string(files.machine.path("ca.pem")).unwrap();
    let invitation = serde_json::json!({ "name": "shop", "hub": ["https://127.0.0.1"], "pull": ["a"], "token": "t", "ca": ca });
    files.machine.file("edge.json", &invitation.to_string());
    assert_eq!(files.check(0), "authority-expiring authority-expiring");
}

#[test]
fn the_check_fails_for_an_unusable_key_and_names_the_cause() {
    let legacy = pem("RSA PRIVATE KEY", b"key").replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1);
    for settings in [TLS, "peer_tls: {ca_file: cert.pem, cert_file: cert.pem, key_file: key.pem}"] {
        let files = Files::new(settings);
        files.write("cert.pem", &[("node", 300)]);
        for (key, cause) in [
            (&pem("ENCRYPTED PRIVATE KEY", b"key"), "passphrase"),
            (&legacy, "passphrase"),
            (&pem("PRIVATE KEY", b"key"), "2048"),
        ] {
            files.machine.file("key.pem", key);
            let shown = stdout(&files.machine.kvs(["config", "check", "one"]).assert().code(1));
            assert!(shown.contains(cause), "{shown}");
        }
        std::fs::remove_file(files.machine.path("key.pem")).unwrap();
        assert_eq!(files.check(0), "load-failed", "the key may be on another machine");
    }
}

#[test]
fn an_older_revocation_list_does_not_hide_the_expiry_of_the_one_in_force() {
    let files =
        Files::new(&TLS.replace('}', ", client_ca_file: cert.pem, client_crl_file: crl.pem}"));
    files.write("cert.pem", &[("node", 300)]);
    let issuer = rcgen::Issuer::new(CertificateParams::default(), &files.key);
    let lists = [(2020, 4000), (2021, 2022)].map(|(start, end)| {
        let list = rcgen::CertificateRevocationListParams {
            this_update: date_time_ymd(start, 1, 1),
            next_update: date_time_ymd(end, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        pem("X509 CRL", list.signed_by(&issuer).unwrap().der())
    });
    files.machine.file("crl.pem", &lists.concat());
    assert_eq!(files.check(0), "revocation-list-expired");
}
