//! Which certificates commands and nodes accept, and what they say about the others.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use kvs_client::transport::Trust;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::accounts::pem;
use crate::support::{
    DEADLINE, Foreground, LOCALHOST, Machine, http, one_line, stderr, stdout, wait,
};

type Change = fn(&mut CertificateParams);

const BACKUP: &str = "s3://bucket/kvs-0123456789ab-20231114T221320000Z.tar.zst";

/// Writes `NAME.pem` and `NAME.key` as `openssl req -x509` does: self-signed, and marked as an authority.
pub(super) fn self_signed(
    machine: &Machine,
    name: &str,
    change: Change,
) -> Issuer<'static, KeyPair> {
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "127.0.0.1");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    machine.file(&format!("{name}.pem"), &pem("CERTIFICATE", certificate.der()));
    machine.file(&format!("{name}.key"), &pem("PRIVATE KEY", key.serialized_der()));
    Issuer::new(params, key)
}

/// Starts the node `node` with `own.pem`, which is also the authority of its clients.
fn start(machine: &Machine, auth_enabled: bool) -> String {
    let tls = "{cert_file: own.pem, key_file: own.key, client_ca_file: own.pem}";
    machine.start_with("node", &format!("{LOCALHOST}auth_enabled: {auth_enabled}\ntls: {tls}"))
}

fn secured(change: Change) -> (Machine, String) {
    let machine = Machine::new();
    self_signed(&machine, "own", change);
    let url = start(&machine, false);
    (machine, url)
}

/// The error of a write, which must not doubt that the node runs.
fn error<const N: usize>(machine: &Machine, url: &str, options: [&str; N]) -> String {
    let mut put = machine.kvs(["put", "a", "1", "--server", url]);
    let error = stderr(&put.args(options).assert().code(3));
    assert!(!error.contains("is a node running"), "{error}");
    error
}

fn assert_has<const N: usize>(text: &str, words: [&str; N]) {
    for word in words {
        assert!(text.contains(word), "{word:?} in {text}");
    }
}

#[test]
fn a_self_signed_certificate_is_accepted_only_if_exactly_that_one_is_trusted() {
    let (machine, url) = secured(|_| {});
    machine.run(["put", "a", "1", "--server", &url, "--ca", "own.pem"]);
    let mut get = machine.kvs(["get", "a", "--server", &url]);
    get.env("SSL_CERT_FILE", "own.pem").assert().success();
    self_signed(&machine, "other", |_| {});
    // A file of authorities replaces those of the system.
    get.args(["--ca", "other.pem"]).assert().code(3);
    for error in [error(&machine, &url, []), error(&machine, &url, ["--ca", "other.pem"])] {
        assert_has(&error, ["is self-signed", "exactly that certificate in --ca"]);
    }
}

#[test]
fn the_name_period_and_usage_of_a_self_signed_certificate_are_checked() {
    let faults: [(Change, _); 5] = [
        (|own| own.subject_alt_names.clear(), ["common name (CN)", "subjectAltName=DNS:"]),
        (
            |own| own.subject_alt_names = vec![rcgen::SanType::DnsName("db1".try_into().unwrap())],
            ["not valid for 127.0.0.1, but only for db1", "use a name that it has"],
        ),
        (|own| own.not_after = date_time_ymd(2020, 1, 1), ["has expired", "renew it"]),
        (|own| own.not_before = date_time_ymd(3000, 1, 1), ["not valid yet", "clocks"]),
        (|own| own.extended_key_usages = vec![ClientAuth], ["excludes this use", "=serverAuth"]),
    ];
    for (change, words) in faults {
        let (machine, url) = secured(change);
        assert_has(&error(&machine, &url, ["--ca", "own.pem"]), words);
    }
}

/// The address of a server that answers everything with these bytes.
fn answering(answer: &'static [u8]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _sent = stream.read(&mut [0]).and_then(|_| stream.write_all(answer));
            // Closing it with unread data would reset the connection before the client has the answer.
            let _ended = stream.read_to_end(&mut Vec::new());
        }
    });
    address
}

#[test]
fn an_unknown_authority_and_a_wrong_scheme_are_named() {
    let (machine, url) = secured(|own| own.is_ca = IsCa::NoCa);
    assert_has(&error(&machine, &url, []), ["not signed by a trusted authority", "--ca"]);
    // Nodes serve both schemes, but proxies do not.
    let only_tls = format!("http://{}", answering(b"\x15\x03\x03\x00\x02\x02\x32"));
    assert_has(&error(&machine, &only_tls, []), ["may use TLS", "https://"]);
    let only_plain = format!("https://{}", answering(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
    assert_has(&error(&machine, &only_plain, []), ["does not use TLS", "with http://"]);
    let watch = machine.kvs(["watch", "--server", &url]).assert().code(3);
    one_line(&watch, ["not signed by a trusted authority", "--ca"]);
}

#[tokio::test]
async fn the_console_reaches_a_self_signed_node_or_says_why_not() {
    let (machine, url) = secured(|_| {});
    self_signed(&machine, "other", |_| {});
    for (ca, wanted) in [("own.pem", r#""items""#), ("other.pem", "that certificate in --ca")] {
        let ui = machine.spawn(["ui", "--no-browser", "--server", &url, "--ca", ca]);
        let mut ui = Foreground::new(ui);
        let mut last_word = |of| ui.line_with(of).rsplit(' ').next().unwrap().to_owned();
        let request = http().get(last_word("console is at") + "kv/_ls");
        let response = request.bearer_auth(last_word("token")).send().await.unwrap();
        assert_has(&response.text().await.unwrap(), [wanted]);
    }
}

#[test]
fn an_edge_joins_a_self_signed_hub() {
    let machine = Machine::new();
    self_signed(&machine, "own", |_| {});
    self_signed(&machine, "other", |_| {});
    let hub = start(&machine, true);
    machine.run(["put", "catalog/a", "1", "--local", "node"]);
    let shop = machine.start("shop");
    let join = |ca| {
        let mut invite = machine.kvs(["edge", "invite", "shop", "--pull", "catalog"]);
        invite.args(["--local", "node", "--hub", &hub, "--hub-ca", ca]);
        machine.file("shop.edge", &stdout(&invite.assert().success()));
        machine.kvs(["edge", "join", "shop.edge", "shop"]).assert()
    };
    one_line(&join("other.pem").code(1), ["is self-signed", "--hub-ca"]);
    join("own.pem").success();
    machine.wait_for(&shop, "catalog/a", "1");
}

#[test]
fn s3_is_verified_with_the_bundle_in_the_environment() {
    // This server has no backup, but it takes TLS to learn that.
    let (machine, url) = secured(|_| {});
    let variables = |bundle| {
        let key = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
        [("AWS_ENDPOINT_URL", url.as_str()), ("AWS_CA_BUNDLE", bundle)].into_iter().chain(key)
    };
    let verify =
        |bundle| machine.kvs(["backup", "verify", BACKUP]).envs(variables(bundle)).assert();
    one_line(&verify("").code(1), ["is self-signed", "AWS_CA_BUNDLE"]);
    one_line(&verify("absent.pem").code(1), ["absent.pem in AWS_CA_BUNDLE cannot be read"]);
    one_line(&verify("own.pem").code(1), ["there is no kvs-0123456789ab"]);

    machine.configure("saved", "backup_target: s3://bucket");
    for (bundle, wanted) in [("", "AWS_CA_BUNDLE"), ("own.pem", "404")] {
        machine.kvs(["restart", "saved"]).envs(variables(bundle)).assert().success();
        let create = machine.kvs(["backup", "create", "--local", "saved"]).assert().code(1);
        assert_has(&stderr(&create), [wanted]);
    }
}

/// Writes `client.pem`, and returns its certificate and key.
fn issue(machine: &Machine, issuer: &Issuer<'_, KeyPair>, change: Change) -> (Vec<u8>, KeyPair) {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    change(&mut params);
    let certificate = params.signed_by(&key, issuer).unwrap().der().to_vec();
    write_identity(machine, &certificate, &key);
    (certificate, key)
}

fn write_identity(machine: &Machine, certificate: &[u8], key: &KeyPair) {
    let text = pem("CERTIFICATE", certificate) + &pem("PRIVATE KEY", key.serialized_der());
    machine.file("client.pem", &text);
}

fn refusals(machine: &Machine) -> Vec<String> {
    let log = machine.log("node");
    let lines = log.lines().filter(|line| line.contains("refused a client certificate"));
    lines.map(str::to_owned).collect()
}

#[test]
fn both_sides_say_why_a_client_certificate_is_refused_and_the_node_only_once() {
    let machine = Machine::new();
    let own = self_signed(&machine, "own", |_| {});
    let stranger = self_signed(&machine, "other", |_| {});
    let url = start(&machine, false);
    let faults: [(_, Change, _, _); 4] = [
        (&stranger, |_| {}, "trusted authority", "tls.client_ca_file"),
        (&own, |ann| ann.not_after = date_time_ymd(2020, 1, 1), "has expired", "renew it"),
        (&own, |ann| ann.extended_key_usages = vec![ServerAuth], "=clientAuth", "=clientAuth"),
        (
            &own,
            |ann| ann.is_ca = IsCa::Ca(BasicConstraints::Unconstrained),
            "node's log",
            "CA:FALSE",
        ),
    ];
    for (index, (issuer, change, shown, logged)) in faults.into_iter().enumerate() {
        issue(&machine, issuer, change);
        for _ in 0..3 {
            let error = error(&machine, &url, ["--ca", "own.pem", "--cert", "client.pem"]);
            assert_has(&error, ["cannot connect", "has refused the client certificate", shown]);
        }
        wait::block_until("it is logged", || refusals(&machine).len() > index);
        assert_has(&refusals(&machine)[index], [logged, "127.0.0.1"]);
    }
    assert_eq!(refusals(&machine).len(), 4);
}

#[test]
fn a_certificate_of_version_1_is_named_wherever_it_is_used() {
    let machine = Machine::new();
    let own = self_signed(&machine, "own", |_| {});
    let url = start(&machine, false);
    let (mut certificate, key) = issue(&machine, &own, |_| {});
    let version = certificate.windows(5).position(|bytes| bytes == [0xA0, 3, 2, 1, 2]).unwrap();
    certificate[version + 4] = 0;
    write_identity(&machine, &certificate, &key);
    let words = ["version 1", "-extfile"];

    let get = ["get", "a", "--server", &url, "--ca", "own.pem", "--cert", "client.pem"];
    one_line(&machine.kvs(get).assert().code(1), words);
    machine.configure("old", "tls: {cert_file: client.pem, key_file: client.pem}");
    one_line(&machine.kvs(["run", "old"]).assert().code(1), words);

    present(&machine, &url, certificate, &key);
    wait::block_until("it is logged", || !refusals(&machine).is_empty());
    assert_has(&refusals(&machine)[0], words);
}

/// Connects with a certificate without checking it first, as curl does.
fn present(machine: &Machine, url: &str, certificate: Vec<u8>, key: &KeyPair) {
    let key = any_supported_type(&PrivateKeyDer::try_from(key.serialize_der()).unwrap()).unwrap();
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![certificate.into()], key));
    let trust = Trust::from_pem(&std::fs::read_to_string(machine.path("own.pem")).unwrap());
    let config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(trust.unwrap().verifier())
        .with_client_cert_resolver(Arc::new(identity));
    let session = ClientConnection::new(config.into(), "127.0.0.1".try_into().unwrap()).unwrap();
    let socket = TcpStream::connect(url.trim_start_matches("https://")).unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    let error = StreamOwned::new(session, socket).read(&mut [0]).unwrap_err();
    assert_has(&error.to_string(), ["alert"]);
}
