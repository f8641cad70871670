//! Reloads that a node skips, because the subscriber has what it may read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kvs_client::{ChangesQuery, Client, Selection, Subscriber, SubscriberEvent, VersionDigest};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::harness::SecuredNode;
use super::instances::{Served, until};
use crate::wait::DEADLINE;

/// The first is in the stream of the subscriber, but not in its selection.
const KEYS: [&str; 5] = ["shop", "shop/a", "shop/a/b", "shop/a-b", "shop/c"];
const PRIVATE: &str = "cdwr--------";

/// A proxy that records what the node sends.
struct Tap {
    url: String,
    received: Arc<Mutex<Vec<u8>>>,
    _task: AbortOnDropHandle<()>,
}

impl Tap {
    async fn start(served: &Served) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (node, received) = (served.url.replace("http://", ""), Arc::default());
        let clients = stream::unfold(listener, async |it| Some((it.accept().await.ok()?.0, it)));
        let log = Arc::clone(&received);
        let forwarding = clients
            .for_each_concurrent(None, move |it| Self::forward(it, node.clone(), Arc::clone(&log)));
        let task = tokio::runtime::Handle::current().spawn(forwarding);
        Self { url, received, _task: AbortOnDropHandle::new(task) }
    }

    async fn forward(client: TcpStream, node: String, log: Arc<Mutex<Vec<u8>>>) {
        client.set_nodelay(true).unwrap();
        let Ok(node) = TcpStream::connect(node).await else { return };
        let ((mut requests, mut to_client), (mut responses, mut to_node)) =
            (client.into_split(), node.into_split());
        let record = async {
            let mut bytes = Vec::new();
            while let Ok(1..) = responses.read_buf(&mut bytes).await {
                log.lock().unwrap().extend(&bytes);
                drop(to_client.write_all(&std::mem::take(&mut bytes)).await);
            }
        };
        tokio::select! {
            () = record => {}
            _ = tokio::io::copy(&mut requests, &mut to_node) => {}
        }
    }

    fn take(&self) -> String {
        String::from_utf8(std::mem::take(&mut *self.received.lock().unwrap())).unwrap()
    }
}

/// Changes a value, the time, or who may read what. Each value is written only once.
async fn change_anything(node: &SecuredNode, value: String, random: &mut StdRng) {
    let key = KEYS.choose(random).unwrap();
    let (line, body) = match random.random_range(0..10) {
        0..2 => (format!("PUT /kv/{key}"), value),
        2 => (format!("PUT /kv/{key}?ttl=1m"), value),
        3 => (format!("DELETE /kv/{key}"), String::new()),
        4 => return node.advance(Duration::from_mins(1)),
        5 => {
            let scope = if random.random_bool(0.7) { "read" } else { "read:shop/a" };
            ("PATCH /api/users/ann".to_owned(), json!({ "scopes": [scope] }).to_string())
        }
        _ => {
            let mode = if random.random() { PRIVATE } else { "cdwr-------r" };
            let owner = node.user_id(if random.random() { "ann" } else { "ben" }).await;
            let metadata = json!({ "mode": mode, "owner": owner });
            (format!("PATCH /kv/{key}/_metadata"), metadata.to_string())
        }
    };
    let status = node.as_root(&line, body).await.status;
    assert!(status.is_success() || line.starts_with("DELETE"), "{line}: {status}");
}

async fn readable(node: &SecuredNode, token: &str) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for key in KEYS {
        let response = node.call(token, &format!("GET /kv/{key}?raw"), "").await;
        if response.status == 200 {
            values.insert(key.to_owned(), response.text());
        }
    }
    values
}

#[tokio::test]
async fn a_subscriber_has_what_it_may_read_after_each_reload_and_downloads_only_if_that_differs() {
    for seed in 0..2 {
        let (served, mut random) = (Served::start(seed == 0).await, StdRng::seed_from_u64(seed));
        let (node, tap) = (&served.node, Tap::start(&served).await);
        let ann = node.user("ann", &["read"]).await;
        node.user("ben", &[]).await;
        for key in KEYS {
            node.as_root(&format!("PUT /kv/{key}"), "0").await.expect(201);
        }
        let client = Client::new(&tap.url, Some(&ann)).unwrap();
        let mut stream = client.follow(ChangesQuery::new(["shop"])).await.unwrap();
        let (mut subscriber, mut selection) = (Subscriber::default(), Selection::default());
        selection.add_below("shop");
        subscriber.select(selection.clone());
        let (mut before, mut skips) = (None, 0);
        for step in 1..=100 {
            change_anything(node, step.to_string(), &mut random).await;
            subscriber.reload();
            let load = async {
                while !matches!(subscriber.next(&mut stream).await, SubscriberEvent::Loaded) {}
            };
            timeout(DEADLINE, load).await.unwrap();
            let mut expected = readable(node, &ann).await;
            let is_same = before.replace(expected.clone()).as_ref() == Some(&expected);
            expected.remove("shop");
            let values = subscriber.values(&selection).into_iter();
            let values: BTreeMap<_, _> = values
                .map(|(key, it)| (key, String::from_utf8_lossy(it.value.as_bytes()).into_owned()))
                .collect();
            assert_eq!(values, expected, "seed {seed}, step {step}");
            let is_skipped = tap.take().contains("event: unchanged");
            assert_eq!(is_skipped, is_same, "seed {seed}, step {step}");
            skips += u32::from(is_skipped);
        }
        assert!((20..80).contains(&skips), "{skips}");
        drop((stream, tap));
        served.stop().await;
    }
}

#[tokio::test]
async fn a_digest_replaces_the_listing_only_with_a_known_cursor_and_for_readable_keys() {
    let served = Served::start(true).await;
    let (node, ann) = (&served.node, served.node.user("ann", &["read"]).await);
    node.as_root("PUT /kv/shop/a", "1").await.expect(201);
    node.as_root("PUT /kv/shop/secret", "1").await.expect(201);
    let mut events = served.open(&ann, "shop", "", "start").await;
    let puts = [until(&mut events, "put").await.json(), until(&mut events, "put").await.json()];
    let cursor = until(&mut events, "caught-up").await.id;
    let [of_one, of_both] = [1, 2].map(|count| {
        VersionDigest::of(puts[..count].iter().map(|put| {
            let uuid = put["uuid"].as_str().unwrap().parse().unwrap();
            (put["key"].as_str().unwrap(), uuid, put["timestamp"].as_u64().unwrap())
        }))
    });
    node.set("shop/secret", json!({ "mode": PRIVATE })).await;
    for (token, reload, digest, expected) in [
        (&ann, cursor.as_str(), of_one.as_str(), "unchanged"),
        (&node.root, &cursor, &of_both, "unchanged"),
        (&ann, &cursor, &of_both, "put shop/a"),
        (&node.root, &cursor, &of_one, "put shop/a"),
        (&ann, &cursor, "malformed", "put shop/a"),
        (&ann, "unknown", &of_one, "put shop/a"),
    ] {
        let prefer = format!("settle=10, reload={reload}, digest={digest}");
        assert_eq!(served.open(token, "shop", &prefer, "start").await.summary().await, expected);
    }

    // A stream that breaks after the event continues without the listing.
    let prefer = format!("reload={cursor}, digest={of_one}");
    let mut events = served.open(&ann, "shop", &prefer, "start").await;
    let skipped = until(&mut events, "unchanged").await.id;
    assert_eq!(events.summary().await, "caught-up");
    node.as_root("PUT /kv/shop/b", "1").await.expect(201);
    assert_eq!(events.summary().await, "put shop/b");
    events = served.open(&ann, "shop", "", &skipped).await;
    assert_eq!([events.summary().await, events.summary().await], ["put shop/b", "caught-up"]);
    drop(events);
    served.stop().await;
}
