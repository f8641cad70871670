//! Limits for bodies and messages, and streams: the receiver sets the pace, and either side can end
//! them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use hyper::Method;

use super::harness::{
    MESSAGE, RawClient, Site, node_credentials, operator_credentials, sized_body, streamed_body,
    until, within_deadline,
};
use crate::peer::{Callers, PeerError, PeerLimits, PeerRoute, RefusalReason};

#[tokio::test]
async fn a_body_may_be_as_large_as_its_route_allows_and_no_larger() {
    let site = Site::start(&[7]);
    let mut node = RawClient::connect(&site, &node_credentials(2, &[7])).await;
    let mut operator = RawClient::connect(&site, &operator_credentials("one", &[7])).await;
    let mut times = 0;
    for route in PeerRoute::all().filter(|route| !route.streams() && *route != PeerRoute::Join) {
        let client = if route.callers() == Callers::Operator { &mut operator } else { &mut node };
        let limit = route.request_limit();
        let reply = client.send(Method::POST, &route.path(), sized_body(limit)).await;
        assert_eq!(reply, (200, limit.to_string()), "{}", route.name());
        let (status, body) = client.send(Method::POST, &route.path(), sized_body(limit + 1)).await;
        assert!(status == 413 && body.contains("too-large"), "{}: {body}", route.name());
        times += 1;
    }
    site.wait_for_refusals(RefusalReason::TooLarge, times).await;
}

#[tokio::test]
async fn a_body_without_a_length_is_refused_at_the_limit() {
    let site = Site::start(&[7]);
    let mut client = RawClient::connect(&site, &node_credentials(2, &[7])).await;
    let path = PeerRoute::Hello.path();
    let limit = PeerRoute::Hello.request_limit();
    let exact = stream::iter([vec![1; limit - 1].into(), Bytes::from_static(b"1")]);
    assert_eq!(client.send(Method::POST, &path, streamed_body(exact)).await.0, 200);
    let over = stream::iter([vec![1; limit].into(), Bytes::from_static(b"1")]);
    assert_eq!(client.send(Method::POST, &path, streamed_body(over)).await.0, 413);
    let endless = stream::repeat(Bytes::from_static(&[1; 1_000]));
    assert_eq!(client.send(Method::POST, &path, streamed_body(endless)).await.0, 413);
    site.wait_for_refusals(RefusalReason::TooLarge, 2).await;
    site.still_replies(&[7]).await;
}

#[tokio::test]
async fn receiving_a_body_times_out() {
    let limits = PeerLimits { body: Duration::from_millis(50), ..PeerLimits::default() };
    let site = Site::with(node_credentials(1, &[7]), limits);
    let mut client = RawClient::connect(&site, &node_credentials(2, &[7])).await;
    let begun = stream::once(async { Bytes::from_static(b"x") }).chain(stream::pending());
    let (status, body) =
        client.send(Method::POST, &PeerRoute::Push.path(), streamed_body(begun)).await;
    assert!(status == 408 && body.contains("slow-body"), "{body}");
    site.wait_for_refusals(RefusalReason::SlowBody, 1).await;
}

#[tokio::test]
async fn headers_beyond_the_limit_are_refused() {
    let site = Site::start(&[7]);
    let mut client = RawClient::connect(&site, &node_credentials(2, &[7])).await;
    let path = format!("/peer/v1/{}", "x".repeat(20_000));
    let (status, _) = client.send(Method::POST, &path, sized_body(0)).await;
    assert_eq!(status, 431);
    assert!(site.probe.calls.lock().unwrap().is_empty());
}

#[tokio::test]
async fn the_client_does_not_send_too_large_requests() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let limit = PeerRoute::Hello.request_limit();
    let exact = connection.request(PeerRoute::Hello, vec![1; limit].into()).await.unwrap();
    assert_eq!(exact, limit.to_string());
    let error = connection.request(PeerRoute::Hello, vec![1; limit + 1].into()).await.unwrap_err();
    assert!(matches!(error, PeerError::TooLarge { what: "the request", .. }), "{error}");
    assert_eq!(site.probe.calls.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn a_message_of_a_stream_may_be_as_large_as_its_route_allows_and_no_larger() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "large".into()).await.unwrap();
    let first = within_deadline(messages.next()).await.unwrap().unwrap();
    assert_eq!(first.len(), PeerRoute::Stream.response_limit());
    let second = within_deadline(messages.next()).await.unwrap();
    assert!(matches!(second, Err(PeerError::Refused(_))), "{second:?}");
    assert!(messages.next().await.is_none());
}

/// More than can be in flight to a receiver that reads nothing: the windows and buffers of HTTP/2,
/// TLS and the sockets.
const IN_FLIGHT: usize = 12 << 20;

#[tokio::test]
async fn messages_arrive_as_they_were_sent_and_an_error_ends_them() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "three".into()).await.unwrap();
    for expected in ["one", "", "three"] {
        assert_eq!(within_deadline(messages.next()).await.unwrap().unwrap(), expected);
    }
    let Some(Err(PeerError::Refused(error))) = within_deadline(messages.next()).await else {
        panic!()
    };
    assert_eq!((error.code.as_str(), error.text.as_str()), ("rebuilding", "later"));
    assert!(messages.next().await.is_none());
}

#[tokio::test]
async fn a_slow_reader_slows_its_sender_and_not_other_requests() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    for _ in 0..200 {
        connection.request(PeerRoute::Hello, "hello".into()).await.unwrap();
    }
    let produced = site.probe.produced.load(Ordering::SeqCst);
    assert!(produced > 0 && produced < (IN_FLIGHT / MESSAGE) as u64, "{produced}");
    for number in 0..1_000u64 {
        let message = within_deadline(messages.next()).await.unwrap().unwrap();
        assert_eq!(message.len(), MESSAGE);
        assert_eq!(message[..8], number.to_be_bytes());
    }
    let produced = site.probe.produced.load(Ordering::SeqCst);
    assert!((1_000..1_000 + (IN_FLIGHT / MESSAGE) as u64).contains(&produced), "{produced}");
    assert!(site.metrics.bytes_out() >= 1_000 * MESSAGE as u64);
}

#[tokio::test]
async fn a_stream_that_is_dropped_is_dropped_at_the_other_side() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    within_deadline(messages.next()).await.unwrap().unwrap();
    drop(messages);
    until("the stream is gone", || site.probe.dropped.load(Ordering::SeqCst) == 1).await;
    assert!(!connection.is_closed(), "the connection goes on");
    assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
}

#[tokio::test]
async fn closing_a_connection_ends_its_streams_on_both_sides() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    within_deadline(messages.next()).await.unwrap().unwrap();
    connection.close();
    within_deadline(connection.closed()).await;
    let last = loop {
        match within_deadline(messages.next()).await {
            Some(Ok(_)) => {}
            Some(Err(error)) => break error,
            None => panic!("as if the other side had ended it"),
        }
    };
    assert!(matches!(&last, PeerError::Closed(why) if why == "it was closed here"), "{last}");
    until("the stream is gone", || site.probe.dropped.load(Ordering::SeqCst) == 1).await;
    let error = connection.request(PeerRoute::Hello, "hello".into()).await.unwrap_err();
    assert!(matches!(error, PeerError::Closed(_)), "{error}");
}

#[tokio::test]
async fn a_stream_keeps_its_connection_open() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let closed = connection.closed();
    let mut messages = connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    drop(connection);
    for _ in 0..300 {
        within_deadline(messages.next()).await.unwrap().unwrap();
    }
    drop(messages);
    within_deadline(closed).await;
    until("the connection is gone", || site.metrics.connections_in() == 0).await;
}

#[tokio::test]
async fn a_shutdown_ends_all_streams() {
    let site = Site::start(&[7]);
    let connection = site.connect(&[7]).await;
    let mut messages = connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    within_deadline(messages.next()).await.unwrap().unwrap();
    site.shutdown.cancel();
    within_deadline(async { while messages.next().await.is_some() {} }).await;
    drop((messages, connection));
    site.tasks.close();
    within_deadline(site.tasks.wait()).await;
    assert_eq!(site.probe.dropped.load(Ordering::SeqCst), 1);
}
