//! Roll calls on one node, and the event by which a subscriber learns that its access has changed.

use std::time::Duration;

use kvs_api::http::server::Server;
use reqwest::Client;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::access::harness::SecuredNode;
use crate::events::{Event, Events};
use crate::wait;

const INSTANCE: &str = "settle=10, instance";

pub(super) struct Served {
    pub(super) node: SecuredNode,
    pub(super) url: String,
    shutdown: CancellationToken,
    serving: JoinHandle<()>,
}

impl Served {
    pub(super) async fn start(is_member: bool) -> Self {
        let node = SecuredNode::with(|it| (it.port, it.clustering_enabled) = (0, is_member)).await;
        let (running, shutdown) = (&node.running.node, CancellationToken::new());
        let server = Server::bind(running.database().settings()).unwrap();
        let url = format!("http://{}", server.local_addr());
        let serving =
            running.database().lifecycle().spawn(server.serve(running.clone(), shutdown.clone()));
        Self { node, url, shutdown, serving }
    }

    pub(super) async fn open(
        &self,
        token: &str,
        prefix: &str,
        prefer: &str,
        after: &str,
    ) -> Events {
        let request = Client::new().get(format!("{}/kv/{prefix}/_changes?after={after}", self.url));
        Events::open(request.bearer_auth(token).header("prefer", prefer)).await
    }

    /// A stream that has the present content, and its cursor.
    async fn subscribe(&self, token: &str, prefix: &str, prefer: &str) -> (Events, String) {
        let mut events = self.open(token, prefix, prefer, "start").await;
        let cursor = until(&mut events, "caught-up").await.id;
        if prefer.contains("settle") {
            until(&mut events, "settled").await;
        }
        (events, cursor)
    }

    async fn start_call(&self, request: Value) -> String {
        let started =
            self.node.as_root("POST /kv/shop/main/_roll-calls", request.to_string()).await;
        started.expect(201).json()["id"].as_str().unwrap().to_owned()
    }

    async fn answer(&self, token: &str, call: Option<&str>, instances: Value) -> u16 {
        let body = json!({ "call": call, "instances": instances }).to_string();
        self.node.call(token, "POST /api/instances", body).await.status.as_u16()
    }

    async fn result(&self, token: &str, id: &str) -> Value {
        let line = format!("GET /kv/shop/main/_roll-calls?id={id}");
        let read = async || {
            let found = self.node.call(token, &line, "").await.expect(200).json();
            found["nodes"][0]["uptime"].is_u64().then_some(found)
        };
        wait::until("the node has asked", read).await
    }

    pub(super) async fn stop(self) {
        self.shutdown.cancel();
        self.serving.await.unwrap();
        self.node.stop().await;
    }
}

pub(super) async fn until(events: &mut Events, name: &str) -> Event {
    loop {
        let event = events.next().await.expect("an event");
        if event.name == name {
            return event;
        }
    }
}

/// The events up to the marker of a roll call, except other marks.
async fn until_marker(events: &mut Events, id: &str) -> Vec<String> {
    let mut before = Vec::new();
    loop {
        match events.next().await.expect("an event") {
            event if event.json()["calls"] == json!([id]) => return before,
            event if matches!(&*event.name, "settled" | "caught-up") => {}
            event => before.push(event.summary()),
        }
    }
}

fn instance(name: &str, state: &str) -> Value {
    json!({ "name": name, "prefixes": ["shop/main"], "state": state, "uptime": 40 })
}

#[tokio::test]
async fn a_roll_call_follows_the_deployment_and_counts_each_kind_of_client() {
    let served = Served::start(true).await;
    let (shop, bi) =
        (served.node.user("shop", &["read:shop"]).await, served.node.user("bi", &["read"]).await);
    let (mut asked, _) = served.subscribe(&shop, "shop/main", INSTANCE).await;
    let others = [
        (&shop, "shop/main/a", INSTANCE),
        (&shop, "shop/canary", INSTANCE),
        (&bi, "shop", "settle=10"),
        (&bi, "shop", ""),
    ];
    let mut streams = Vec::new();
    for (token, prefix, prefer) in others {
        streams.push(served.subscribe(token, prefix, prefer).await);
    }
    let deployment =
        json!({ "id": "d-1", "items": [{ "op": "put", "key": "shop/main/b", "value": 1 }] });
    served
        .node
        .as_root("POST /kv/shop/main/_deployments", deployment.to_string())
        .await
        .expect(201);
    let id = served.start_call(json!({ "min_uptime": { "shop": 41 } })).await;
    assert_eq!(until_marker(&mut asked, &id).await, ["put shop/main/b"]);
    assert_eq!(served.answer(&shop, Some(&id), json!([instance("web-1", "running")])).await, 204);
    let found = served.result(&shop, &id).await;
    let (of_shop, of_bi) = (&found["users"]["shop"], &found["users"]["bi"]);
    assert_eq!([&found["deployment"], &found["complete"]], [&json!("d-1"), &json!(false)]);
    assert_eq!(
        [&of_shop["running"], &of_shop["old_running"], &of_shop["silent"], &of_bi["unknown"]],
        [1, 0, 1, 2]
    );
    assert_eq!(
        of_bi["instances"],
        json!([{ "name": "", "prefixes": ["shop"], "uptime": 0, "state": "unknown" }])
    );

    // A new stream is asked too, after its content.
    let mut late = served.open(&shop, "shop/main", INSTANCE, "start").await;
    assert_eq!(until_marker(&mut late, &id).await, ["put shop/main/b"]);
    for name in ["web-2", "web-3"] {
        served.answer(&shop, Some(&id), json!([instance(name, "busy")])).await;
    }
    assert_eq!(served.result(&shop, &id).await["complete"], true);
    drop((asked, streams, late));
    served.stop().await;
}

#[tokio::test]
async fn paths_and_prefixes_are_shown_only_to_those_who_may_read_their_keys() {
    let served = Served::start(false).await;
    let shop = served.node.user("shop", &["read:shop"]).await;
    served.node.as_root("PUT /kv/shop/main/db", "{}").await.expect(201);
    served.node.set("shop/main/db", json!({ "mode": "cdwr--------" })).await;
    let failed = json!({ "name": "web-1", "prefixes": ["shop/main/db"], "state": "failed", "path": "shop/main/db/_port", "error": "hunter2" });
    assert_eq!(served.answer(&shop, None, json!([failed])).await, 204);
    let id = served.start_call(json!({})).await;
    for (token, path) in [(&served.node.root, json!("shop/main/db/_port")), (&shop, Value::Null)] {
        let found = served.result(token, &id).await;
        let listed = &found["users"]["shop"]["instances"][0];
        assert_eq!((&listed["state"], &listed["path"]), (&json!("failed"), &path));
        assert_eq!(found.to_string().contains("/db"), !path.is_null(), "{found}");
        assert!(!found.to_string().contains("hunter2"));
    }
    served.stop().await;
}

#[tokio::test]
async fn minimum_uptimes_must_be_small_and_fit_a_signed_integer() {
    let served = Served::start(true).await;
    served.start_call(json!({ "min_uptime": { "web": i64::MAX } })).await;
    let beyond = json!({ "min_uptime": { "web": 1u64 << 63 } }).to_string();
    served.node.as_root("POST /kv/shop/main/_roll-calls", beyond).await.expect(422);
    // The JSON has six bytes around the name.
    let with_bytes = |bytes: usize| json!({ "min_uptime": { "n".repeat(bytes - 6): 1 } });
    served.start_call(with_bytes(16 << 10)).await;
    let beyond = with_bytes((16 << 10) + 1).to_string();
    served.node.as_root("POST /kv/shop/main/_roll-calls", beyond).await.expect(422);
    served.stop().await;
}

#[tokio::test]
async fn only_edges_and_the_operator_answer_for_others_and_an_edge_counts_once() {
    let served = Served::start(true).await;
    let node = &served.node;
    let (shop, operator) = (
        node.user("shop", &["read"]).await,
        node.user("kvs-operator:config-maps.fra", &["read"]).await,
    );
    node.as_root("PUT /api/edges/store-1", r#"{"pull":["shop"]}"#).await.expect(200);
    let (edge, stranger) =
        (node.token("store-1", None).await, node.user("other", &["read:other"]).await);
    let id = served.start_call(json!({})).await;
    let of_user = |user, state| json!({ "name": "made-up", "prefixes": ["shop"], "state": state, "user": user });
    for (token, instances, status) in [
        (&shop, json!([of_user("web", "refusing")]), 409),
        (&shop, json!([instance("a", "running"), instance("b", "running")]), 409),
        (&stranger, json!([instance("a", "refusing")]), 422),
        (&operator, json!([of_user("web", "refusing"), of_user("jobs", "running")]), 204),
        (&edge, json!([of_user("till", "running"), of_user("edge:till", "running")]), 204),
        (&edge, json!([of_user("till", "running")]), 204),
    ] {
        assert_eq!(served.answer(token, Some(&id), instances.clone()).await, status, "{instances}");
    }
    assert_eq!(served.answer(&shop, None, json!([instance("a", "running")])).await, 422);
    let found = served.result(&shop, &id).await;
    let users = found["users"].as_object().unwrap();
    assert!(users.keys().eq(["configmap:jobs", "configmap:web", "edge:till"]), "{users:?}");
    assert_eq!(
        (&users["edge:till"]["running"], &users["edge:till"]["instances"][0]["name"]),
        (&json!(1), &json!("store-1"))
    );
    served.stop().await;
}

#[tokio::test]
async fn a_roll_call_needs_a_user_whose_calls_are_limited_apart_from_those_of_others() {
    let node = SecuredNode::with(|settings| settings.allow_anonymous_read = true).await;
    let (ann, line) = (node.user("ann", &["read"]).await, "POST /kv/shop/_roll-calls");
    node.call("", line, "{}").await.expect(401);
    let mut started = 0;
    while node.call(&ann, line, "{}").await.status == 201 {
        started += 1;
        assert!(started < 1_000, "there is no limit");
    }
    assert!(started >= 32, "{started}");
    let id = node.as_root(line, "{}").await.expect(201).json()["id"].clone();
    node.as_root(&format!("GET /kv/other/_roll-calls?id={}", id.as_str().unwrap()), "")
        .await
        .expect(404);
    node.stop().await;
}

#[tokio::test]
async fn a_subscriber_learns_of_a_mode_that_it_cannot_see_before_the_next_marker() {
    let served = Served::start(true).await;
    let shop = served.node.user("shop", &["read:shop/main"]).await;
    let (mut events, _) = served.subscribe(&shop, "shop/main", INSTANCE).await;
    for (key, expected) in
        [("shop/canary", &[][..]), ("shop/main/password", &["rights"]), ("shop", &["rights"])]
    {
        served.node.set(key, json!({ "mode": "cdwr--------" })).await;
        assert_eq!(
            until_marker(&mut events, &served.start_call(json!({})).await).await,
            expected,
            "{key}"
        );
    }
    drop(events);
    served.stop().await;
}

#[tokio::test]
async fn a_resumed_subscriber_learns_of_a_change_of_access_while_it_was_away() {
    for is_member in [true, false] {
        let served = Served::start(is_member).await;
        let (node, shop) = (&served.node, served.node.user("shop", &["read:shop"]).await);
        for (line, body, is_of_access) in [
            ("PUT /kv/other", "1", false),
            ("PATCH /kv/shop/main/password/_metadata", r#"{"mode":"cdwr--------"}"#, true),
            ("PATCH /api/users/shop", r#"{"scopes":["read:shop/main"]}"#, true),
        ] {
            node.advance(Duration::from_secs(1));
            let (_, cursor) = served.subscribe(&shop, "shop/main", "settle=10").await;
            assert!(node.as_root(line, body).await.status.is_success());
            let first = served.open(&shop, "shop/main", "settle=10", &cursor).await.summary().await;
            assert_eq!(
                first,
                if is_of_access { "rights" } else { "settled" },
                "{line}, {is_member}"
            );
        }
        served.stop().await;
    }
}
