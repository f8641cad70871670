//! A transfer times out only when nothing arrives, however long it takes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use kvs_load::proxy::{Line, Proxy};

use super::harness::{LARGE, Site, node, node_credentials, within_deadline};
use crate::peer::{PeerClient, PeerConnection, PeerError, PeerLimits, PeerRoute};

/// Every limit is shorter than the 2 s that [`LARGE`] bytes take over the link.
fn limits() -> PeerLimits {
    let (ping, silence) = (Duration::from_millis(700), Duration::from_millis(1_400));
    PeerLimits { ping, body: silence, reply: silence, ..PeerLimits::default() }
}

/// A connection over a link of 400 kB/s.
struct SlowLink {
    connection: PeerConnection,
    proxy: Proxy,
    _site: Site,
}

impl SlowLink {
    async fn new() -> Self {
        let site = Site::with(node_credentials(1, &[7]), limits());
        let line = Line { bytes_per_second: Some(400_000), ..Line::default() };
        let proxy = Proxy::start(vec![site.address], line).unwrap();
        let (tasks, shutdown) = (site.tasks.clone(), site.shutdown.clone());
        let client =
            PeerClient::new(node_credentials(2, &[7]), Arc::default(), limits(), tasks, shutdown);
        let connection = client.connect(proxy.address(), Some(node(1))).await.unwrap();
        Self { connection, proxy, _site: site }
    }
}

#[tokio::test]
async fn a_large_reply_crosses_a_slow_link() {
    let link = SlowLink::new().await;
    let reply = within_deadline(link.connection.request(PeerRoute::Fetch, "large".into())).await;
    assert_eq!(reply.unwrap().len(), LARGE);
}

#[tokio::test]
async fn a_large_request_crosses_a_slow_link() {
    let link = SlowLink::new().await;
    let request = link.connection.request(PeerRoute::Push, vec![7; LARGE].into());
    assert_eq!(within_deadline(request).await.unwrap(), LARGE.to_string());
}

#[tokio::test]
async fn a_stream_goes_on_over_a_slow_link_and_times_out_once_nothing_arrives() {
    let link = SlowLink::new().await;
    let mut messages = link.connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
    for _ in 0..12 {
        within_deadline(messages.next()).await.unwrap().unwrap();
    }
    link.proxy.black_hole();
    let error = loop {
        if let Err(error) = within_deadline(messages.next()).await.unwrap() {
            break error;
        }
    };
    assert!(matches!(&error, PeerError::Closed(why) if why.contains("nothing arrived")), "{error}");
}
