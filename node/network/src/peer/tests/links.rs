//! Links between sites, through a proxy.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use kvs_core::wire::Presence;
use kvs_load::proxy::{Line, Proxy};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::harness::{
    LARGE, MESSAGE, Probe, cluster, error_reply, node, node_credentials, operator_credentials,
    until, within_deadline,
};
use crate::peer::link::{Link, LinkAcceptor, LinkEndpoint, LinkPort};
use crate::peer::{Callers, Credentials, PeerClient, PeerConnection, PeerLimits, PeerRoute, Trust};

fn endpoint(site: &str, credentials: Arc<Credentials>) -> LinkEndpoint {
    let limits = PeerLimits { link_silence: Duration::from_secs(2), ..PeerLimits::default() };
    let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
    let client = PeerClient::new(credentials.clone(), Arc::default(), limits, tasks, shutdown);
    LinkEndpoint { site: site.parse().unwrap(), credentials, client }
}

struct Acceptor {
    refusal: Option<&'static str>,
    links: mpsc::UnboundedSender<Link>,
}

impl LinkAcceptor for Acceptor {
    fn refusal(&self) -> Option<String> {
        self.refusal.map(str::to_owned)
    }

    fn presence(&self) -> Presence {
        Presence::default()
    }

    fn accept(&self, link: Link) {
        self.links.send(link).unwrap();
    }
}

/// The link port of node 1 at the site `fra`.
struct Port {
    endpoint: LinkEndpoint,
    proxy: Proxy,
    links: mpsc::UnboundedReceiver<Link>,
}

struct End {
    endpoint: LinkEndpoint,
    connection: PeerConnection,
    closed: JoinHandle<String>,
}

impl Port {
    fn open(line: Line, refusal: Option<&'static str>) -> Self {
        let endpoint = endpoint("fra", node_credentials(1, &[7]));
        let port = LinkPort::bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let proxy = Proxy::start(vec![port.local_addr()], line).unwrap();
        let (sender, links) = mpsc::unbounded_channel();
        let acceptor = Arc::new(Acceptor { refusal, links: sender });
        endpoint.client.tasks.spawn(port.serve(endpoint.clone(), acceptor));
        Self { endpoint, proxy, links }
    }

    /// Returns the end that has dialled, and the one that has accepted.
    async fn link(&mut self) -> [End; 2] {
        let dialler = endpoint("iad", node_credentials(2, &[7]));
        let dialled =
            dialler.dial(&self.proxy.address().to_string(), &Presence::default()).await.unwrap();
        let accepted = within_deadline(self.links.recv()).await.unwrap();
        assert_eq!((dialled.site.as_str(), dialled.connection.node()), ("fra", node(1)));
        assert_eq!((accepted.site.as_str(), accepted.connection.node()), ("iad", node(2)));
        [(dialler, dialled), (self.endpoint.clone(), accepted)].map(|(endpoint, link)| End {
            connection: link.connection.clone(),
            closed: endpoint.client.tasks.spawn(link.serve(Arc::new(Probe::default()))),
            endpoint,
        })
    }
}

#[tokio::test]
async fn both_ends_serve_replication_and_nothing_else() {
    let mut port = Port::open(Line::default(), None);
    for End { connection, .. } in port.link().await {
        assert_eq!(connection.request(PeerRoute::Hello, "hello".into()).await.unwrap(), "5");
        let others = PeerRoute::all().filter(|route| route.callers() != Callers::Nodes);
        for route in others.filter(|route| *route != PeerRoute::Hello) {
            let reply = connection.request(route, "".into()).await;
            assert_eq!(error_reply(reply), (403, "not-allowed".into()), "{}", route.name());
        }
    }
}

#[tokio::test]
async fn no_link_opens_for_an_operator_an_unknown_secret_or_after_a_refusal() {
    for (credentials, refusal, reason) in [
        (operator_credentials("one", &[7]), None, "ended before a node answered"),
        (node_credentials(2, &[8, 7]), None, "another cluster"),
        (node_credentials(2, &[7]), Some("not now"), "site fra refuses the link: not now"),
    ] {
        let port = Port::open(Line::default(), refusal);
        let dialled = endpoint("iad", credentials)
            .dial(&port.proxy.address().to_string(), &Presence::default())
            .await;
        let error = dialled.unwrap_err().to_string();
        assert!(error.contains(reason) && port.links.is_empty(), "{error}");
    }
}

#[tokio::test]
async fn either_end_closes_a_link_whose_secret_is_removed() {
    for at in 0..2 {
        let mut port = Port::open(Line::default(), None);
        let mut ends = port.link().await;
        ends[at].endpoint.credentials.replace(&Trust::of_secrets(&cluster(&[8]))).unwrap();
        for (at, words) in [(at, "no longer trusted"), (1 - at, "closed the connection")] {
            let reason = within_deadline(&mut ends[at].closed).await.unwrap();
            assert!(reason.contains(words), "{reason}");
        }
    }
}

#[tokio::test]
async fn a_slow_transfer_keeps_a_link_open_and_silence_closes_both_ends() {
    // The request takes 3 s, during which its receiver sends only heartbeats.
    let mut port = Port::open(Line { bytes_per_second: Some(256 << 10), ..Line::default() }, None);
    let ends = port.link().await;
    let reply = ends[0].connection.request(PeerRoute::Push, vec![7; LARGE].into()).await;
    assert_eq!(reply.unwrap(), LARGE.to_string());
    let (site, traffic) = ends[0].endpoint.client.metrics.links().pop_first().unwrap();
    assert_eq!(site.as_str(), "fra");
    assert!((LARGE as u64..port.proxy.bytes()).contains(&traffic.sent.load(Ordering::Relaxed)));
    port.proxy.black_hole();
    for end in ends {
        let reason = within_deadline(end.closed).await.unwrap();
        assert!(reason.contains("nothing arrived for 2s"), "{reason}");
    }
}

/// What arrives before the receiver has read anything is what can be in flight. On the peer port, that is 1 MiB.
#[tokio::test]
async fn streams_in_both_directions_have_megabytes_in_flight() {
    // 100 Mbit/s for a round trip of 300 ms, twice, since HTTP/2 renews a window once half of it is used.
    const IN_FLIGHT: u64 = 7_500_000;
    let mut port = Port::open(Line::default(), None);
    let ends = port.link().await;
    let receive = async |end: &End| {
        let mut messages = end.connection.stream(PeerRoute::Stream, "x".into()).await.unwrap();
        let (_site, traffic) = end.endpoint.client.metrics.links().pop_first().unwrap();
        until("megabytes arrive", || traffic.received.load(Ordering::Relaxed) >= IN_FLIGHT).await;
        for number in 0..(32 << 20) / MESSAGE as u64 {
            assert_eq!(messages.next().await.unwrap().unwrap()[..8], number.to_be_bytes());
        }
    };
    tokio::join!(receive(&ends[0]), receive(&ends[1]));
}
