//! Callers that do not belong to the cluster: they are refused, counted, logged with their address,
//! and have no effect. Only the cluster file can be requested without a certificate.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use kvs_testing::loopback;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::harness::{
    RawClient, Site, error_reply, node, node_credentials, operator_credentials, send, sized_body,
    skip, tls, tls12_hello, trusting_config, until, within_deadline,
};
use crate::peer::{
    PeerClient, PeerError, PeerLimits, PeerName, PeerRole, PeerRoute, RefusalReason,
};

#[tokio::test]
async fn a_node_is_identified_by_its_certificate() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    assert_eq!(connection.node(), node(1));
    assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
    let calls = site.probe.calls.lock().unwrap().clone();
    let (caller, route, length) = &calls[0];
    assert_eq!((&caller.role, *route, *length), (&PeerRole::Node(node(2)), PeerRoute::Hello, 5));
    assert!(caller.address.ip().is_loopback());
    assert_eq!(site.metrics.requests_in(PeerRoute::Hello), 1);
    assert_eq!((site.metrics.bytes_in(), site.metrics.bytes_out()), (5, 1));
    assert_eq!(site.metrics.connections_in(), 1);
}

#[tokio::test]
async fn without_a_certificate_only_the_cluster_file_is_served() {
    let site = Site::start(&[7]);
    let connection = site.anonymous().connect(site.address, None).await.unwrap();
    let closed = PeerRoute::all().filter(|route| *route != PeerRoute::ClusterFile);
    let mut times = 0;
    for route in closed {
        let reply = if route.streams() {
            error_reply(connection.stream(route, "x".into()).await)
        } else {
            error_reply(connection.request(route, "x".into()).await)
        };
        assert_eq!(reply, (401, "no-certificate".to_owned()), "{}", route.name());
        times += 1;
    }
    site.wait_for_refusals(RefusalReason::NoCertificate, times).await;
    assert!(site.probe.calls.lock().unwrap().is_empty(), "without effect");
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn a_client_with_another_secret_is_refused() {
    let site = Site::start(&[7]);
    let client = site.client(node_credentials(2, &[8]));
    let error = client.connect(site.address, None).await.unwrap_err();
    assert!(matches!(&error, PeerError::Outsider { .. }), "{error}");
    site.wait_for_refusals(RefusalReason::Outsider, 1).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn a_certificate_from_another_secret_is_refused_whatever_its_client_trusts() {
    let site = Site::start(&[7]);
    let config = trusting_config(&node_credentials(2, &[8]));
    let mut stream = tls(site.address, config).await.unwrap();
    let error = within_deadline(stream.read(&mut [0])).await.unwrap_err().to_string();
    assert!(error.contains("UnknownCA"), "{error}");
    site.wait_for_refusals(RefusalReason::Outsider, 1).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn a_client_sends_no_request_if_its_certificate_is_refused() {
    let old = Site::start(&[7]);
    // The client trusts the server, but not the other way round.
    let client = old.client(node_credentials(2, &[8, 7]));
    let error = client.connect(old.address, None).await.unwrap_err();
    let PeerError::Outsider { reason, .. } = &error else { panic!("{error}") };
    assert!(reason.contains("does not trust this node's"), "{reason}");
    assert!(old.probe.calls.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_client_sends_no_request_to_another_node_than_expected() {
    let site = Site::start(&[7]);
    let client = site.client(node_credentials(2, &[7]));
    let error = client.connect(site.address, Some(node(9))).await.unwrap_err();
    let PeerError::NotExpected { expected, found, .. } = error else { panic!("{error}") };
    assert_eq!((expected, found), (node(9), PeerName::Node(node(1))));
    until("the connection is gone", || site.metrics.connections_in() == 0).await;
    assert!(site.probe.calls.lock().unwrap().is_empty());
}

#[tokio::test]
async fn the_operator_cannot_use_routes_for_nodes() {
    let site = Site::start(&[7]);
    let client = site.client(operator_credentials("one", &[7]));
    let connection = client.connect(site.address, None).await.unwrap();
    assert_eq!(connection.request(PeerRoute::Status, "x".into()).await.unwrap(), "1");
    let reply = error_reply(connection.request(PeerRoute::Push, "x".into()).await);
    assert_eq!(reply, (403, "not-allowed".to_owned()));
    let reply = error_reply(connection.stream(PeerRoute::Stream, "x".into()).await);
    assert_eq!(reply, (403, "not-allowed".to_owned()));
    site.wait_for_refusals(RefusalReason::NotAllowed, 2).await;
}

#[tokio::test]
async fn connections_without_tls_are_refused() {
    let site = Site::start(&[7]);
    let garbage: Vec<u8> = (0..=255).cycle().skip(99).take(5_000).collect();
    send(site.address, &garbage).await;
    send(site.address, b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await;
    send(site.address, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
    send(site.address, &vec![0xff; 100_000]).await;
    site.wait_for_refusals(RefusalReason::NotTls, 4).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn older_tls_and_other_protocols_are_refused() {
    let site = Site::start(&[7]);
    let received = send(site.address, &tls12_hello()).await;
    assert_eq!(received.first(), Some(&0x15), "an alert");
    let mut config = trusting_config(&node_credentials(2, &[7]));
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    assert!(tls(site.address, config).await.is_err());
    site.wait_for_refusals(RefusalReason::OtherTls, 2).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn a_disconnect_during_the_handshake_is_counted() {
    let site = Site::start(&[7]);
    drop(TcpStream::connect(site.address).await.unwrap());
    site.wait_for_refusals(RefusalReason::BrokenOff, 1).await;
}

#[tokio::test]
async fn a_slow_handshake_is_aborted() {
    let handshake = Duration::from_hours(1);
    let limits = PeerLimits { handshake, ..PeerLimits::default() };
    let site = Site::with(node_credentials(1, &[7]), limits);
    let hello = tls12_hello();
    let mut stream = TcpStream::connect(site.address).await.unwrap();
    stream.write_all(&hello[..9]).await.unwrap();
    // Connections are accepted in their order, so the time for the slow one runs after this.
    site.still_replies(&[7]).await;
    skip(handshake).await;
    assert_eq!(within_deadline(stream.read(&mut [0])).await.unwrap_or(0), 0, "closed");
    site.wait_for_refusals(RefusalReason::Slow, 1).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn a_connection_without_a_certificate_is_closed_after_a_while() {
    // The client itself would close the connection after twice this time of silence.
    let handshake = PeerLimits::default().ping;
    let limits = PeerLimits { handshake, ..PeerLimits::default() };
    let site = Site::with(node_credentials(1, &[7]), limits);
    let connection = site.anonymous().connect(site.address, None).await.unwrap();
    skip(handshake).await;
    within_deadline(connection.closed()).await;
    assert!(connection.is_closed());
}

#[tokio::test]
async fn too_many_unauthenticated_connections_are_refused_and_nodes_stay_connected() {
    let limits = PeerLimits { unauthenticated_per_address: 2, ..PeerLimits::default() };
    let site = Site::with(node_credentials(1, &[7]), limits);
    // Two with certificates do not count.
    let (_first, second) = (site.connect(&[7]).await, site.connect(&[7]).await);
    let silent = [
        TcpStream::connect(site.address).await.unwrap(),
        TcpStream::connect(site.address).await.unwrap(),
    ];
    assert!(send(site.address, b"").await.is_empty());
    site.wait_for_refusals(RefusalReason::TooManyStrangers, 1).await;
    assert_eq!(second.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
    drop(silent);
    until("they are gone", || site.metrics.refusals(RefusalReason::BrokenOff) == 2).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn connections_beyond_the_limit_are_refused() {
    let limits = PeerLimits { connections: 1, ..PeerLimits::default() };
    let site = Site::with(node_credentials(1, &[7]), limits);
    let connection = site.connect(&[7]).await;
    let client = site.client(node_credentials(3, &[7]));
    let error = client.connect(site.address, None).await.unwrap_err();
    assert!(matches!(error, PeerError::Closed(_)), "{error}");
    site.wait_for_refusals(RefusalReason::TooManyConnections, 1).await;
    drop(connection);
    until("there is room", || site.metrics.connections_in() == 0).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn garbage_instead_of_http_only_ends_its_connection() {
    let site = Site::start(&[7]);
    let mut stream = tls(site.address, trusting_config(&node_credentials(2, &[7]))).await.unwrap();
    let garbage: Vec<u8> = (0..=255).cycle().take(100_000).collect();
    within_deadline(async {
        // The server may close the connection before it has read everything.
        let _ = stream.write_all(&garbage).await;
        let _ = stream.read_to_end(&mut Vec::new()).await;
    })
    .await;
    until("the connection is gone", || site.metrics.connections_in() == 0).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn other_paths_and_methods_are_refused() {
    let site = Site::start(&[7]);
    let mut client = RawClient::connect(&site, &node_credentials(2, &[7])).await;
    for (method, path) in [
        (Method::GET, "/peer/v1/hello"),
        (Method::POST, "/kv/home"),
        (Method::POST, "/peer/v1/hello/"),
        (Method::PUT, "/"),
    ] {
        let (status, body) = client.send(method, path, sized_body(0)).await;
        assert!(status == 404 && body.contains("unknown-route"), "{status} {body}");
    }
    site.wait_for_refusals(RefusalReason::UnknownRoute, 4).await;
}

#[tokio::test]
async fn errors_of_the_handler_are_counted_and_returned() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let reply = error_reply(connection.request(PeerRoute::Join, "x".into()).await);
    assert_eq!(reply, (409, "other-cluster".to_owned()));
    site.wait_for_refusals(RefusalReason::Declined, 1).await;
}

#[tokio::test]
async fn an_unreachable_address_and_one_without_a_node_have_errors_of_their_own() {
    let site = Site::start(&[7]);
    let client: PeerClient = site.client(node_credentials(2, &[7]));
    let gone = loopback::address();
    let error = client.connect(gone, None).await.unwrap_err();
    assert!(matches!(error, PeerError::Unreachable { address, .. } if address == gone), "{error}");

    let plain = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = plain.local_addr().unwrap();
    let responding = async {
        let (mut stream, _) = plain.accept().await.unwrap();
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    };
    let (error, ()) = tokio::join!(client.connect(address, None), responding);
    let error = error.unwrap_err();
    assert!(matches!(error, PeerError::NotANode { .. }), "{error}");
}

#[tokio::test]
async fn connecting_to_a_silent_server_times_out() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let site = Site::start(&[7]);
    let limits = PeerLimits { connect: Duration::from_millis(50), ..PeerLimits::default() };
    let (tasks, shutdown) = (site.tasks.clone(), site.shutdown.clone());
    let client =
        PeerClient::new(node_credentials(2, &[7]), Arc::default(), limits, tasks, shutdown);
    let error = client.connect(silent.local_addr().unwrap(), None).await.unwrap_err();
    assert!(matches!(error, PeerError::TimedOut { what: "handshake", .. }), "{error}");
}

#[tokio::test]
async fn a_node_without_a_cluster_file_can_request_one_on_this_machine() {
    let site = Site::start(&[7]);
    let connection = site.anonymous().connect(site.address, None).await.unwrap();
    assert_eq!(connection.request(PeerRoute::ClusterFile, "please".into()).await.unwrap(), "6");
    let calls = site.probe.calls.lock().unwrap().clone();
    assert_eq!(calls[0].0.role, PeerRole::Anonymous);
    assert!(RefusalReason::ALL.into_iter().all(|reason| site.metrics.refusals(reason) == 0));
}

#[tokio::test]
async fn a_node_of_the_cluster_can_request_the_file_too() {
    let site = Site::start(&[7]);
    let connection =
        site.client(node_credentials(2, &[7])).connect(site.address, None).await.unwrap();
    assert_eq!(connection.request(PeerRoute::ClusterFile, "please".into()).await.unwrap(), "6");
}

#[tokio::test]
async fn the_cluster_file_is_never_requested_across_a_network() {
    let site = Site::start(&[7]);
    // Refused before connecting: nothing answers at an address for documentation (RFC 5737).
    let error = site.anonymous().connect(([192, 0, 2, 1], 9).into(), None).await.unwrap_err();
    assert!(matches!(error, PeerError::Outsider { .. }), "{error}");
}
