//! Backups in S3. `KVS_TEST_S3` is the URL of a server that has a bucket `kvs-test` and accepts the key `S3RVER`;
//! `e2e/interop/with-s3` starts two kinds.

use std::fmt::Write as _;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use assert_cmd::Command;
use kvs_testing::age;
use serde_json::Value;

use crate::support::{Machine, NO_AUTH, one_line, stdout};

const KEY: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "S3RVER"),
    ("AWS_SECRET_ACCESS_KEY", "S3RVER"),
    ("AWS_REGION", "us-east-1"),
];

fn with_key(mut command: Command, endpoint: &str) -> Command {
    command.envs(KEY).env("KVS_BACKUP_KEY", age::PRIVATE_KEY).env("AWS_ENDPOINT_URL", endpoint);
    command
}

/// Starts a node that backs up to S3, and returns its URL.
fn start(machine: &Machine, endpoint: &str, recipients: &str) -> String {
    let prefix = machine.path("").file_name().unwrap().to_string_lossy().replace('.', "");
    let settings = format!(
        "{NO_AUTH}backup_target: s3://kvs-test/{prefix}\n\
         backup_s3:\n  endpoint: {endpoint}\n  access_key_id: S3RVER\n  \
         secret_access_key_file: secret\nbackup_recipients: [{recipients}]\n"
    );
    machine.file("secret", "S3RVER\n");
    machine.start_with("node1", &settings)
}

#[test]
#[ignore = "needs an S3 server in KVS_TEST_S3"]
fn a_backup_is_uploaded_to_a_bucket_and_restored_from_it() {
    round_trip("");
}

#[test]
#[ignore = "needs an S3 server in KVS_TEST_S3"]
fn an_encrypted_backup_is_uploaded_and_restored_in_the_same_way() {
    round_trip(age::RECIPIENT);
}

fn round_trip(recipients: &str) {
    let endpoint =
        std::env::var("KVS_TEST_S3").expect("KVS_TEST_S3 must be the URL of an S3 server");
    let machine = Machine::new();
    let url = start(&machine, &endpoint, recipients);
    // More than one part of a multipart upload; a part has 16 MiB.
    let value = |at: u64| {
        let mut state = at;
        let mut text = String::new();
        while text.len() < 900_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            write!(text, "{:016x}", state ^ state >> 31).unwrap();
        }
        text
    };
    let lines: Vec<String> =
        (1..=45).map(|at| format!(r#"{{"key":"k/{at}","data":"{}"}}"#, value(at))).collect();
    machine.kvs(["import", "--server", &url]).write_stdin(lines.join("\n")).assert().success();
    let create = ["backup", "create", "--json", "--server", &url];
    let made: Value =
        serde_json::from_str(&stdout(&machine.kvs(create).assert().success())).unwrap();
    assert!(made["size"].as_u64().unwrap() > 17 << 20, "{made}");
    assert_eq!(made["encrypted"], !recipients.is_empty());
    assert!(machine.run(["backup", "list", "--server", &url]).contains(" ok"));
    let status = ["backup", "status", "--json", "--server", &url];
    let status: Value =
        serde_json::from_str(&stdout(&machine.kvs(status).assert().success())).unwrap();
    let name = made["name"].as_str().unwrap();
    let file = format!("{}/{name}.tar.zst", status["target"].as_str().unwrap());

    let output =
        stdout(&with_key(machine.kvs(["backup", "verify", &file]), &endpoint).assert().success());
    assert!(output.contains("is valid: 46 records"), "{output}");
    // The node replaces its record of ended access before it stops, and reads it back when it starts.
    for key in ["k/1", "k/2"] {
        machine.run(["chmod", "cdwr--------", key, "--server", &url]);
        machine.run(["restart", "node1"]);
    }
    let restore = ["backup", "restore", &file, "--data-dir", "data-node2"];
    let report = stdout(&with_key(machine.kvs(restore), &endpoint).assert().success());
    assert!(report.contains("the mode of k/1, the mode of k/2"), "{report}");
    let export = |url: &str| stdout(&machine.kvs(["export", "--server", url]).assert().success());
    let before = export(&url);
    let second = machine.start("node2");
    assert_eq!(export(&second), before);

    machine.kvs(["backup", "delete", name, "--server", &url]).assert().success();
    let listed = stdout(&machine.kvs(["backup", "list", "--server", &url]).assert().success());
    assert!(listed.contains("there is no backup in s3://kvs-test"), "{listed}");
    let gone = with_key(machine.kvs(["backup", "verify", &file]), &endpoint).assert().code(1);
    one_line(&gone, ["there is no", name]);
}

#[test]
fn redirects_are_not_followed() {
    let (first, second) = (listen(), listen());
    let (requests, redirected) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let target = second.local_addr().unwrap();
    answer(first.try_clone().unwrap(), requests.clone(), move |path| {
        format!(
            "HTTP/1.1 307 Temporary Redirect\r\nlocation: http://{target}{path}\r\n\
                 content-length: 0\r\nconnection: close\r\n\r\n"
        )
    });
    answer(second, redirected.clone(), |_| {
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}".to_owned()
    });
    let machine = Machine::new();
    let endpoint = format!("http://{}", first.local_addr().unwrap());
    let file = "s3://kvs-test/x/kvs-0123456789ab-20231114T221320000Z.tar.zst";
    let refused = with_key(machine.kvs(["backup", "verify", file]), &endpoint).assert().code(1);
    one_line(&refused, ["s3://kvs-test/x"]);
    assert!(requests.load(Ordering::SeqCst) > 0);
    assert_eq!(redirected.load(Ordering::SeqCst), 0);
}

#[test]
fn an_endpoint_without_tls_must_be_on_this_machine() {
    let machine = Machine::new();
    let file = "s3://kvs-test/kvs-0123456789ab-20231114T221320000Z.tar.zst";
    let verify = machine.kvs(["backup", "verify", file]);
    let refused = with_key(verify, "http://192.0.2.1:9000").assert().code(1);
    one_line(&refused, ["AWS_ENDPOINT_URL", "https://host"]);
}

fn listen() -> TcpListener {
    TcpListener::bind(("127.0.0.1", 0)).unwrap()
}

/// Answers each request with `respond(path)` and counts it, until the process ends.
fn answer(
    listener: TcpListener,
    count: Arc<AtomicUsize>,
    respond: impl Fn(&str) -> String + Send + 'static,
) {
    thread::spawn(move || {
        for connection in listener.incoming() {
            let Ok(mut connection) = connection else { return };
            count.fetch_add(1, Ordering::SeqCst);
            let mut request = [0; 4096];
            let Ok(length) = connection.read(&mut request) else { continue };
            let text = String::from_utf8_lossy(&request[..length]).into_owned();
            let path = text.split(' ').nth(1).unwrap_or("/").to_owned();
            // The client may have closed the connection.
            let _ = connection.write_all(respond(&path).as_bytes());
        }
    });
}
