//! The hub turns TLS on, and then gets a certificate of another authority.

use std::fs;

use rcgen::{CertifiedKey, generate_simple_self_signed};

use super::{Hub, start_edge, until_error};
use crate::cli::accounts::pem;
use crate::support::text;

/// A self-signed certificate and its key.
pub(super) fn new_authority(hub: &Hub) -> (String, String) {
    let names = [hub.proxy.address().ip().to_string()];
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(names).unwrap();
    let (cert, key) =
        (pem("CERTIFICATE", cert.der()), pem("PRIVATE KEY", signing_key.serialized_der()));
    // As an editor on Windows saves them.
    (format!("\u{feff}{cert}"), format!("\u{feff}{key}"))
}

async fn restart_with_new_authority(hub: Hub) -> (Hub, String) {
    let authority = new_authority(&hub);
    (restart_with(hub, &authority).await, authority.0)
}

/// The hub may not serve yet.
pub(super) async fn restart_with(mut hub: Hub, (cert, key): &(String, String)) -> Hub {
    fs::write(hub.home.folder().join("tls.crt"), cert).unwrap();
    fs::write(hub.home.folder().join("tls.key"), key).unwrap();
    hub.process.stop().await;
    hub.home = hub
        .home
        .without_setting("tls")
        .with_settings("tls: { cert_file: tls.crt, key_file: tls.key }\n");
    hub.process = hub.home.start();
    hub
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_follows_the_authority_and_the_address_in_the_files_that_its_invitation_names() {
    let hub = Hub::start("").await;
    let (ca, url) = (hub.site.path("ca.crt"), hub.site.path("url"));
    let files = format!("--edge-ca-file {} --edge-url-file {}", text(&ca), text(&url));
    let invitation = hub.invite(&format!("shop --pull catalog {files}"));
    fs::write(&url, format!("http://{}", hub.proxy.address())).unwrap();
    let edge = start_edge(&hub.site.home(2, &invitation)).await;

    let (hub, authority) = restart_with_new_authority(hub).await;
    hub.put("catalog/a", "1").await;
    edge.wait_for_value("catalog/a", "1").await;
    fs::write(&url, format!("https://{}\n", hub.proxy.address())).unwrap();
    until_error(&edge, &format!("certificate into {}", text(&ca))).await;
    fs::write(&ca, authority).unwrap();
    hub.put("catalog/b", "1").await;
    edge.wait_for_value("catalog/b", "1").await;

    let (hub, authority) = restart_with_new_authority(hub).await;
    hub.put("catalog/a", "2").await;
    until_error(&edge, &format!("certificate into {}", text(&ca))).await;
    fs::write(&ca, "no certificate").unwrap();
    until_error(&edge, "it has no certificate in PEM").await;
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
    fs::write(&ca, authority).unwrap();
    edge.wait_for_value("catalog/a", "2").await;

    // The invitation has an address without TLS, which must not come back.
    fs::write(&url, "").unwrap();
    until_error(&edge, "it is missing or empty").await;
    hub.put("catalog/a", "3").await;
    edge.wait_for_value("catalog/a", "3").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_announced_authority_is_skipped_silently() {
    let hub = Hub::start("").await;
    hub.invite("shop --pull catalog");
    let [old, new] = [(); 2].map(|()| new_authority(&hub).0.replace('\u{feff}', ""));
    let path = hub.site.path("both.pem");
    let update = format!("edge update shop --hub-ca {}", text(&path));
    fs::write(&path, old.clone() + &new.replace("CERTIFICATE", "TRUSTED CERTIFICATE")).unwrap();
    assert!(hub.refusal(&update).contains("only 1 of 2"));
    fs::write(&path, old.trim_end().to_owned() + &new.replace('\n', "\n  ")).unwrap();
    assert!(hub.run(&update).contains("new authorities"));
}
