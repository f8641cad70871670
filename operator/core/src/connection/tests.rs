use serde_json::json;

use super::*;
use crate::build::{Environment, ResourceBuilder};
use crate::observed::{ObservedPod, Readiness};

fn block(name: &str) -> String {
    format!("-----BEGIN CERTIFICATE-----\n{name}\n-----END CERTIFICATE-----\n")
}

/// Reads a mode or the name of a Secret, followed by `+plain` if plain HTTP is allowed too.
fn tls(text: &str) -> Tls {
    let name = text.trim_end_matches("+plain");
    let (mode, secret_name) = match name {
        "Auto" => (TlsMode::Auto, None),
        "Off" => (TlsMode::Off, None),
        _ => (TlsMode::Secret, Some(name.to_owned())),
    };
    Tls { mode, secret_name, allow_plain_http: (name != text).then_some(true) }
}

/// A cluster whose pods have these earlier specs and versions.
fn situation(wanted: &str, pods: &[(&str, &str)]) -> (KvsCluster, ObservedState) {
    let member = |(at, (_, version)): (usize, &(&str, &str))| json!({ "ordinal": at, "version": version, "state": "Unknown" });
    let members: Vec<_> = pods.iter().enumerate().map(member).collect();
    let cluster = json!({
        "metadata": { "name": "db", "namespace": "apps" },
        "spec": { "storage": { "size": "1Gi" }, "tls": tls(wanted) }, "status": { "members": members },
    });
    let pod = |(spec, _): &(&str, &str)| ObservedPod {
        uid: String::new(),
        resource_version: String::new(),
        revision: String::new(),
        terminating: false,
        ready: Readiness::Never,
        problem: None,
        scheduled: true,
        supports_live_config: true,
        client_port: ClientPort::of(&tls(spec)),
    };
    let pods = (0..).zip(pods.iter().map(pod)).collect();
    (serde_json::from_value(cluster).unwrap(), ObservedState { pods, ..ObservedState::default() })
}

/// The Secret `web` has a CA, and the others have none.
fn connection(wanted: &str, pods: &[(&str, &str)]) -> Connection {
    let (cluster, observed) = situation(wanted, pods);
    let read = |certificate: Certificate| {
        let key = "-----BEGIN PRIVATE KEY-----\nkey\n-----END PRIVATE KEY-----\n";
        let (ca, chain) = match &certificate {
            Certificate::Own => (block("store"), String::new()),
            Certificate::Given(name) if name.starts_with("web") => (block("corp"), block(name)),
            Certificate::Given(name) => (String::new(), [key, &block(name), key].concat()),
        };
        (certificate, PublicFiles { ca, chain })
    };
    let files = certificates(&cluster, &observed).into_iter().map(read).collect();
    Connection::new(&cluster, &observed, &files)
}

#[track_caller]
fn check(wanted: &str, pods: &[(&str, &str)], scheme: &str, trusted: &[&str]) {
    let ca = (!trusted.is_empty()).then(|| trusted.iter().copied().map(block).collect());
    let url = format!("{scheme}://db.apps.svc:8080");
    assert_eq!(connection(wanted, pods), Connection { url, ca });
}

#[test]
fn clients_get_tls_by_default_and_only_once_every_node_serves_it() {
    assert_eq!(Tls::default(), tls("Auto"));
    check("Auto", &[], "https", &["store"]);
    check("Off", &[("Off", "0.5.0")], "http", &[]);
    check("Auto+plain", &[("Off", "0.5.0"), ("Auto+plain", "0.6.0")], "http", &[]);
    check("Auto+plain", &[("Off", "0.6.0")], "https", &["store"]);
    check("Auto", &[("Auto", "0.5.0")], "http", &[]);
    check("web", &[("web", "0.5.0")], "https", &["corp"]);
}

#[test]
fn clients_get_plain_http_only_once_every_node_accepts_it() {
    check("Off", &[("Auto", "0.6.0"), ("Off", "0.6.0")], "https", &["store"]);
    check("Off", &[("web+plain", "0.5.0")], "https", &["store", "corp"]);
    check("Off", &[("Off", "0.6.0")], "http", &[]);
}

#[test]
fn clients_trust_the_present_and_the_next_certificate_and_get_no_private_key() {
    check("web", &[("Auto", "0.6.0")], "https", &["store", "corp"]);
    check("Auto", &[("web", "0.6.0")], "https", &["store", "corp"]);
    check("web-2", &[("web", "0.6.0")], "https", &["corp"]);
    check("Auto", &[("self-signed", "0.6.0")], "https", &["store", "self-signed"]);
    check("public-2", &[("public", "0.6.0")], "https", &[]);
}

#[test]
fn the_config_map_keeps_its_time_until_the_connection_changes() {
    let (cluster, _) = situation("Auto", &[]);
    let (image, namespace) = (String::new(), String::new());
    let environment = Environment { image, namespace, monitors: false, openshift: false };
    let all = ["Auto", "Off", "web", "public"].map(|wanted| connection(wanted, &[]));
    for published in &all {
        let builder = ResourceBuilder::new(&cluster, &environment);
        let map = builder.connection_map(published, UnixMillis(7));
        for other in &all {
            assert_eq!(other.published_since(&map), (other == published).then_some(UnixMillis(7)));
        }
    }
}
