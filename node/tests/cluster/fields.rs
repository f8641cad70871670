//! Accounts and metadata that are changed on two nodes, neither of which knows the other's change.

use kvs_client::{Client, Conflict, PageOptions};
use reqwest::Method;
use serde_json::{Value, json};

use crate::cluster::accounts::{AUTH, root_token};
use crate::support::{Home, Process, Site, wait};

/// Two nodes with authentication.
struct Pair {
    homes: [Home; 2],
    nodes: [Option<Process>; 2],
    root: String,
    _site: Site,
}

impl Pair {
    async fn new() -> Self {
        let site = Site::new();
        let homes = site.cluster::<2>(&format!("{AUTH}serve_while_syncing: true\n"));
        let nodes = homes.each_ref().map(|home| Some(home.start()));
        let mut pair = Self { root: root_token(&homes).await, homes, nodes, _site: site };
        pair.reunite().await;
        pair
    }

    fn client(&self, at: usize, token: &str) -> Client {
        Client::new(&format!("http://{}", self.homes[at].address()), Some(token)).unwrap()
    }

    /// Sends a request such as `PATCH /api/users/ann {"disabled":true}`. Returns the status and the body.
    async fn call(&self, at: usize, token: &str, line: &str) -> Option<(u16, Value)> {
        let mut words = line.splitn(3, ' ');
        let method = Method::from_bytes(words.next().unwrap().as_bytes()).unwrap();
        let url = format!("http://{}{}", self.homes[at].address(), words.next().unwrap());
        let http = kvs_client::http_client(&url, || reqwest::Client::builder().no_proxy()).unwrap();
        let request = http.request(method, url).bearer_auth(token);
        let request = request.header("content-type", "application/json");
        let response =
            request.body(words.next().unwrap_or_default().to_owned()).send().await.ok()?;
        let status = response.status().as_u16();
        Some((status, serde_json::from_slice(&response.bytes().await.ok()?).unwrap_or_default()))
    }

    async fn status(&self, at: usize, token: &str, line: &str) -> u16 {
        self.call(at, token, line).await.unwrap().0
    }

    /// Sends requests as root, and returns the body of the last response.
    async fn run(&self, at: usize, lines: &[&str]) -> Value {
        let mut last = Value::Null;
        for line in lines {
            let (status, body) = self.call(at, &self.root, line).await.unwrap();
            assert!(matches!(status, 200 | 201 | 204), "{line}: {status} {body}");
            last = body;
        }
        last
    }

    /// Creates a token, and returns it with its id.
    async fn token(&self, at: usize, user: &str) -> [String; 2] {
        let created = self.run(at, &[&format!(r#"POST /api/tokens {{"user":"{user}"}}"#)]).await;
        ["token", "id"].map(|name| created[name].as_str().unwrap().to_owned())
    }

    async fn start(&mut self, at: usize) {
        self.nodes[at].get_or_insert_with(|| self.homes[at].start());
        let client = self.client(at, &self.root);
        wait::until("root is known", async || client.whoami().await.ok()).await;
    }

    /// Lets only this node run.
    async fn alone(&mut self, at: usize) {
        if let Some(other) = self.nodes[1 - at].take() {
            other.kill();
        }
        self.start(at).await;
        // A node that has started waits for its peers before it accepts writes.
        let write =
            async || self.call(at, &self.root, "PUT /kv/up 1").await.filter(|got| got.0 < 300);
        wait::until("the node accepts writes", write).await;
    }

    async fn reunite(&mut self) {
        self.start(0).await;
        self.start(1).await;
        let clients = [0, 1].map(|at| self.client(at, &self.root));
        let equal = async || {
            let (first, second) =
                (clients[0].cluster().await.ok()?, clients[1].cluster().await.ok()?);
            (first.root? == second.root?).then_some(())
        };
        wait::until("both nodes have the same data", equal).await;
        // A commit changes the digest before the accounts in memory. A further status waits for the end of that commit.
        for client in &clients {
            client.cluster().await.unwrap();
        }
    }

    /// The key and both values of each conflict that a caller sees, sorted.
    async fn conflicts(&self, at: usize, token: &str) -> Vec<Value> {
        let page = self.client(at, token).conflicts("", &PageOptions::default()).await.unwrap();
        let mut items: Vec<Conflict> = page.items;
        items.retain(|conflict| conflict.key != "up");
        items.sort_by(|one, other| one.key.cmp(&other.key));
        items.iter().map(|item| json!([item.key, item.lost.data, item.winner.data])).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_one_field_undoes_no_change_of_another() {
    let mut pair = Pair::new().await;
    let before = [
        r#"POST /api/users {"name":"ann","scopes":["read","write"]}"#,
        r#"POST /api/users {"name":"bob","scopes":["read"]}"#,
        r#"POST /api/users {"name":"eve"}"#,
        r#"POST /api/users {"name":"joe"}"#,
        r#"POST /api/groups {"name":"gone"}"#,
        r#"POST /api/groups {"name":"staff"}"#,
        "PUT /api/groups/staff/members/ann",
        r#"PATCH /kv/put/_metadata {"ttl":"1h"}"#,
        r#"PATCH /kv/cleared/_metadata {"ttl":"1h"}"#,
        r#"PATCH /kv/private/_metadata {"mode":"cdwr--------"}"#,
        r#"PATCH /kv/private/sub/_metadata {"mode":"cdwrcdwrcdwr"}"#,
        r#"PATCH /kv/public/_metadata {"mode":"cdwr---r---r"}"#,
    ];
    pair.run(0, &before).await;
    let ([ann, _], [bob, _]) = (pair.token(0, "ann").await, pair.token(0, "bob").await);
    pair.reunite().await;

    pair.alone(0).await;
    let private = ["hr", "put", "cleared", "public/sub"];
    for prefix in private {
        let chmod = format!(r#"PATCH /kv/{prefix}/_metadata {{"mode":"cdwr--------"}}"#);
        pair.run(0, &[&chmod, &format!("PUT /kv/{prefix}/secret 1")]).await;
    }
    let first = [
        "PUT /kv/private/sub/_metadata {}",
        "PUT /kv/private/sub/secret 1",
        r#"PATCH /api/users/ann {"disabled":true}"#,
        "DELETE /api/groups/staff/members/ann",
        "DELETE /api/groups/gone",
        "DELETE /api/users/eve",
        r#"POST /api/users {"name":"eve"}"#,
        "DELETE /api/users/joe",
        r#"POST /api/users {"name":"joe"}"#,
    ];
    pair.run(0, &first).await;
    let new_users = [pair.token(0, "eve").await, pair.token(0, "joe").await];

    pair.alone(1).await;
    let later = [
        r#"PATCH /kv/hr/_metadata {"ttl":"30d"}"#,
        r#"PUT /kv/put/_metadata {"ttl":"30d"}"#,
        "PUT /kv/cleared/_metadata {}",
        r#"PATCH /kv/private/sub/_metadata {"ttl":"30d"}"#,
        r#"PATCH /kv/public/sub/_metadata {"ttl":"30d"}"#,
        r#"PATCH /api/users/ann {"scopes":["read"]}"#,
        r#"PATCH /api/groups/staff {"scopes":["write"]}"#,
        "PUT /api/groups/staff/members/bob",
        r#"PATCH /api/groups/gone {"scopes":["write"]}"#,
        r#"PATCH /api/users/eve {"disabled":true}"#,
        "DELETE /api/users/joe",
    ];
    pair.run(1, &later).await;

    pair.reunite().await;
    for at in 0..2 {
        for prefix in private.into_iter().chain(["private/sub"]) {
            let metadata = pair.run(at, &[&format!("GET /kv/{prefix}/_metadata")]).await;
            assert_eq!(
                metadata["ttl"].as_str(),
                (prefix != "cleared").then_some("30d"),
                "{prefix}"
            );
            assert_eq!(pair.status(at, &bob, &format!("GET /kv/{prefix}/secret")).await, 404);
        }
        assert_eq!(pair.status(at, &ann, "GET /api/whoami").await, 401);
        let user = pair.run(at, &["GET /api/users/ann"]).await;
        assert_eq!(json!([user["scopes"], user["groups"]]), json!([["read"], []]));
        assert_eq!(pair.run(at, &["GET /api/users/bob"]).await["groups"], json!(["staff"]));
        assert_eq!(pair.status(at, &pair.root, "GET /api/groups/gone").await, 404);
        for [token, _] in &new_users {
            assert_eq!(pair.status(at, token, "GET /api/whoami").await, 200);
        }
        assert_eq!(pair.conflicts(at, &pair.root).await, [Value::Null; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_metadata_of_a_key_undoes_no_chmod_of_it_or_of_its_prefix() {
    let mut pair = Pair::new().await;
    let bob = pair.run(0, &[r#"POST /api/users {"name":"bob","scopes":["read"]}"#]).await;
    let owned =
        format!(r#"PATCH /kv/owned/_metadata {{"owner":{},"mode":"cdwr--wr---r"}}"#, bob["id"]);
    let public = r#"PATCH /kv/public/_metadata {"mode":"cdwr--wr---r"}"#;
    let keys = ["hr/sub/key", "public/sub/key", "owned/key", "hr/open/key"];
    pair.run(0, &[&owned, public]).await;
    for key in keys {
        pair.run(0, &[&format!("PUT /kv/{key} 1")]).await;
    }
    let [bob, _] = pair.token(0, "bob").await;
    pair.reunite().await;
    for (at, prefixes, change) in [
        (0, &["hr", "public", "owned/key"][..], r#"{"mode":"cdwr--------"}"#),
        (1, &["hr/sub", "public/sub", "owned/key"], r#"{"ttl":"30d"}"#),
        (1, &["hr/open"], r#"{"mode":"cdwr--wr---r"}"#),
    ] {
        pair.alone(at).await;
        for prefix in prefixes {
            pair.run(at, &[&format!("PATCH /kv/{prefix}/_metadata {change}")]).await;
        }
    }
    pair.reunite().await;
    for at in 0..2 {
        for (key, status) in keys.into_iter().zip([404, 404, 404, 200]) {
            assert_eq!(pair.status(at, &bob, &format!("GET /kv/{key}")).await, status, "{key}");
        }
        assert_eq!(pair.run(at, &["GET /kv/public/sub/_metadata"]).await["ttl"], "30d");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_changes_of_one_field_are_listed_for_those_who_may_read_it() {
    let mut pair = Pair::new().await;
    let before = [
        r#"POST /api/users {"name":"ann"}"#,
        r#"POST /api/users {"name":"bob","scopes":["read"]}"#,
        r#"POST /api/users {"name":"hal","scopes":["read","admin:users:read"]}"#,
        r#"POST /api/groups {"name":"staff"}"#,
        "PUT /api/groups/staff/members/ann",
    ];
    pair.run(0, &before).await;
    let ([bob, _], [hal, _]) = (pair.token(0, "bob").await, pair.token(0, "hal").await);
    pair.reunite().await;
    for (at, ttl, mode, disabled, method) in
        [(0, "1h", 0xFFF, true, "DELETE"), (1, "2h", 0xF00, false, "PUT")]
    {
        pair.alone(at).await;
        let lines = [
            format!(r#"PATCH /kv/open/_metadata {{"ttl":"{ttl}"}}"#),
            format!(r#"PATCH /kv/secret/_metadata {{"mode":{mode}}}"#),
            format!(r#"PATCH /api/users/ann {{"disabled":{disabled}}}"#),
            format!("{method} /api/groups/staff/members/ann"),
        ];
        pair.run(at, &lines.each_ref().map(String::as_str)).await;
    }
    pair.reunite().await;
    let all = [
        json!(["/api/groups/staff/members/ann", {"member": false}, {"member": true}]),
        json!(["/api/users/ann", {"disabled": true}, {"disabled": false}]),
        json!(["open/_metadata", {"ttl": "1h"}, {"ttl": "2h"}]),
        json!(["secret/_metadata", {"mode": "cdwrcdwrcdwr"}, {"mode": "cdwr--------"}]),
    ];
    for at in 0..2 {
        assert_eq!(pair.conflicts(at, &pair.root).await, all);
        assert_eq!(pair.conflicts(at, &hal).await, all[1..3]);
        assert_eq!(pair.conflicts(at, &bob).await, all[2..3]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_revokes_a_token_whose_record_it_lacks() {
    let mut pair = Pair::new().await;
    let users = [
        r#"POST /api/users {"name":"ann","scopes":["read"]}"#,
        r#"POST /api/users {"name":"hal","scopes":["read","admin:tokens:revoke"]}"#,
    ];
    pair.run(0, &users).await;
    let [hal, _] = pair.token(0, "hal").await;
    pair.reunite().await;
    pair.alone(0).await;
    let [unused, used] = [pair.token(0, "ann").await, pair.token(0, "ann").await];
    let [of_root, of_root_id] = pair.token(0, "root").await;

    pair.alone(1).await;
    let revoke = |id: &str| format!("DELETE /api/tokens/{id}");
    assert_eq!(pair.status(1, &hal, &revoke(&of_root_id)).await, 404, "it may have any scope");
    for token in [&used[0], &of_root] {
        assert_eq!(pair.status(1, token, "GET /api/whoami").await, 200);
    }
    assert_eq!(pair.status(1, &hal, &revoke(&of_root_id)).await, 403);
    assert_eq!(pair.status(1, &hal, &revoke(&used[1])).await, 204);
    pair.run(1, &[&revoke(&unused[1])]).await;
    assert_eq!(pair.status(1, &unused[0], "GET /api/whoami").await, 401);

    pair.reunite().await;
    for at in 0..2 {
        for [token, _] in [&unused, &used] {
            assert_eq!(pair.status(at, token, "GET /api/whoami").await, 401);
        }
        assert_eq!(pair.run(at, &["GET /api/tokens?user=ann"]).await["items"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_use_that_is_recorded_after_a_revocation_elsewhere_does_not_undo_it() {
    let mut pair = Pair::new().await;
    let created = pair.run(0, &[r#"POST /api/tokens {"user":"root","ttl":"30d"}"#]).await;
    let [token, id] = ["token", "id"].map(|name| created[name].as_str().unwrap());
    let read = format!("GET /api/tokens/{id}");
    pair.reunite().await;
    pair.alone(0).await;
    pair.run(0, &[&format!("DELETE /api/tokens/{id}")]).await;
    pair.alone(1).await;
    assert_eq!(pair.status(1, token, "GET /api/whoami").await, 200);
    let is_recorded = async || pair.run(1, &[&read]).await["last_used"].is_u64();
    wait::until("the use is recorded", is_recorded).await;

    pair.reunite().await;
    for at in 0..2 {
        assert_eq!(pair.status(at, token, "GET /api/whoami").await, 401);
        assert_eq!(pair.status(at, &pair.root, &read).await, 404);
        assert_eq!(pair.conflicts(at, &pair.root).await, [Value::Null; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_change_of_accounts_waits_for_its_acks() {
    let pair = Pair::new().await;
    let [_, token] = pair.token(0, "root").await;
    let client = pair.client(0, &pair.root);
    let both = client.with_acks("2");
    wait::until("both nodes confirm", async || both.put("a", crate::support::json("1")).await.ok())
        .await;
    for line in [
        r#"POST /api/users?acks=N {"name":"ann"}"#,
        r#"PATCH /api/users/ann?acks=N {"scopes":["read"]}"#,
        r#"POST /api/groups?acks=N {"name":"staff"}"#,
        r#"PATCH /api/groups/staff?acks=N {"scopes":["read"]}"#,
        "PUT /api/groups/staff/members/ann?acks=N",
        "DELETE /api/groups/staff/members/ann?acks=N",
        r#"POST /api/tokens?acks=N {"user":"ann"}"#,
        &format!("DELETE /api/tokens/{token}?acks=N"),
        "POST /api/keys?acks=N {}",
        "DELETE /api/groups/staff?acks=N",
        "DELETE /api/users/ann?acks=N",
    ] {
        assert_eq!(pair.status(0, &pair.root, &line.replace("=N", "=3")).await, 503, "{line}");
        pair.run(0, &[&line.replace("=N", "=2")]).await;
        let root = async |at| pair.client(at, &pair.root).cluster().await.unwrap().root;
        assert_eq!(root(1).await, root(0).await, "{line}");
    }
    let refused = client.with_acks("3").delete_user("root").await.unwrap_err();
    assert_eq!(refused.status(), Some(503));
}
