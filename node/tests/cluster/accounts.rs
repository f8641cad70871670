//! Users, tokens, signing keys and permissions are replicated like keys.

use std::fs;

use kvs_client::{
    Client, ClientError, MetadataPatch, ModeSetting, NewAccount, NewToken, RotateKeys,
};

use crate::support::{Home, PORT, PartitionedSite, Process, Site, all_ready, json, wait};

pub(crate) const AUTH: &str = "auth_enabled: true\n";

/// Three nodes with authentication.
struct SecuredCluster {
    nodes: [Process; 3],
    root_token: String,
    _site: Site,
}

impl SecuredCluster {
    async fn new() -> Self {
        let site = Site::new();
        let homes = site.cluster::<3>(AUTH);
        let nodes = homes.each_ref().map(Home::start);
        for node in &nodes {
            node.wait_until_ready().await;
        }
        Self { nodes, root_token: root_token(&homes).await, _site: site }
    }

    fn client(&self, node: usize, token: &str) -> Client {
        Client::new(&self.nodes[node].url(), Some(token)).unwrap()
    }

    /// Waits until a node accepts a token, or rejects it.
    async fn wait_for_token(&self, node: usize, token: &str, valid: bool) {
        let client = self.client(node, token);
        let what = format!("for node {node} the token is valid: {valid}");
        let response = async || match client.whoami().await {
            Ok(_) => valid.then_some(()),
            Err(ClientError::Problem(problem)) => (!valid && problem.status == 401).then_some(()),
            Err(_) => None,
        };
        wait::until(&what, response).await;
    }

    /// Waits until all nodes accept root's token, and returns a client of each.
    async fn root_clients(&self) -> [Client; 3] {
        for node in 0..3 {
            self.wait_for_token(node, &self.root_token, true).await;
        }
        [0, 1, 2].map(|node| self.client(node, &self.root_token))
    }
}

/// The token that one of the nodes creates at the first start.
pub(crate) async fn root_token(homes: &[Home]) -> String {
    let read = |home: &Home| fs::read_to_string(home.data().join("root-token")).ok();
    let found = async || homes.iter().find_map(read);
    wait::until("root has a token", found).await.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn users_created_and_tokens_revoked_on_one_node_are_replicated() {
    let cluster = SecuredCluster::new().await;
    let [first, second, _] = cluster.root_clients().await;
    let scopes = ["read", "write", "delete"].map(str::to_owned).to_vec();
    first.create_user(&NewAccount { name: "ann".to_owned(), scopes }).await.unwrap();
    let ann = first
        .create_token(&NewToken { user: Some("ann".to_owned()), ..NewToken::default() })
        .await
        .unwrap();
    for node in 0..3 {
        cluster.wait_for_token(node, &ann.token, true).await;
    }
    let known = async || {
        second.tokens(Some("ann")).await.ok()?.iter().find(|t| t.id == ann.about.id).map(drop)
    };
    wait::until("the token's record is replicated", known).await;
    second.revoke_token(ann.about.id).await.unwrap();
    for node in [1, 0, 2] {
        cluster.wait_for_token(node, &ann.token, false).await;
    }
    let anonymous = Client::new(&cluster.nodes[2].url(), None).unwrap();
    assert_eq!(anonymous.get("a").await.unwrap_err().status(), Some(401));
}

#[tokio::test(flavor = "multi_thread")]
async fn with_the_session_of_its_administrator_a_new_user_can_use_any_node_at_once() {
    let cluster = SecuredCluster::new().await;
    let administrators = cluster.root_clients().await;
    for round in 0..30 {
        let (administrator, elsewhere) = (&administrators[round % 3], (round + 1) % 3);
        let (name, scopes) = (format!("user{round}"), vec!["write".to_owned()]);
        administrator.create_user(&NewAccount { name: name.clone(), scopes }).await.unwrap();
        let token = NewToken { user: Some(name), ..NewToken::default() };
        let user = administrator.create_token(&token).await.unwrap();
        let user = cluster.client(elsewhere, &user.token);
        user.join_session(&administrator.session().unwrap());
        user.put(&format!("home/{round}"), json("1")).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_request_without_a_token_is_denied_before_its_session_is_awaited() {
    let site = PartitionedSite::new(&format!("{AUTH}session_wait: 20s\n"));
    let [first, _second, third] = site.start();
    all_ready(&[&first, &third]).await;
    let client = Client::new(&first.url(), Some(&root_token(&site.homes).await)).unwrap();
    let write = async || client.put("a", json("1")).await.ok();
    wait::until("root writes", write).await;
    site.network.isolate(3);
    write().await.unwrap();
    let anonymous = Client::new(&third.url(), None).unwrap();
    anonymous.join_session(&client.session().unwrap());
    assert_eq!(anonymous.get("a").await.unwrap_err().status(), Some(401));
    let guest = Client::new(&third.url(), Some("a.b.c")).unwrap();
    guest.join_session(&client.session().unwrap());
    assert_eq!(guest.put("a", json("1")).await.unwrap_err().status(), Some(401));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_received_the_cluster_file_from_its_seed_accepts_roots_token() {
    let site = Site::new();
    let first = site.home(1, AUTH);
    let seeds = format!("{AUTH}seed_nodes: [\"{}:{PORT}\"]\n", site.ip(1));
    let second = site.home(2, &seeds);
    let nodes = [first.start(), second.start()];
    for node in &nodes {
        node.wait_until_ready().await;
    }
    let root = fs::read_to_string(first.data().join("root-token")).unwrap();
    for node in &nodes {
        let client = Client::new(&node.url(), Some(root.trim())).unwrap();
        let known = async || client.whoami().await.ok().and_then(|whoami| whoami.user);
        let user = wait::until("the token is valid", known).await;
        assert_eq!(user, "root");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_not_synced_rejects_all_credentials_with_503() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let seeds = format!("{AUTH}seed_nodes: [\"{}:{PORT}\"]\n", site.ip(9));
    let node = site.member(1, 1, &seeds).start();
    let responds = async || node.client().health().await.ok();
    wait::until("the node responds", responds).await;
    assert!(!node.client().readyz().await.unwrap());
    let client = Client::new(&node.url(), Some("any")).unwrap();
    assert_eq!(client.whoami().await.unwrap_err().status(), Some(503));
    assert_eq!(client.users().await.unwrap_err().status(), Some(503));
    assert_eq!(client.health().await.unwrap().node_id, None, "public routes respond");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chmod_and_a_concurrent_write_on_another_node_both_take_effect() {
    let cluster = SecuredCluster::new().await;
    let [first, second, third] = cluster.root_clients().await;
    first.put("home/x", json("1")).await.unwrap();
    let replicated = async || third.get("home/x").await.ok().map(drop);
    wait::until("the key is replicated", replicated).await;
    let mode = Some(ModeSetting::Text("cdwr--------".to_owned()));
    let patch = MetadataPatch { mode, ..MetadataPatch::default() };
    let (patched, written) =
        tokio::join!(first.patch_metadata("home/x", &patch), second.put("home/x", json("2")));
    patched.unwrap();
    written.unwrap();
    for client in [&first, &second, &third] {
        let both = async || {
            let (stored, metadata) =
                (client.get("home/x").await.ok()?, client.metadata("home/x").await.ok()?);
            let both = stored.value.as_bytes() == b"2" && metadata.mode.text == "cdwr--------";
            both.then_some(())
        };
        wait::until("both took effect", both).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_signing_key_is_used_once_all_nodes_have_it_and_older_tokens_stay_valid() {
    let cluster = SecuredCluster::new().await;
    let [first, ..] = cluster.root_clients().await;
    let rotated = first.rotate_keys(RotateKeys::default()).await.unwrap();
    let signed = async || {
        let made = first.create_token(&NewToken::default()).await.ok()?;
        (made.about.kid == rotated.kid).then_some(made.token)
    };
    let token = wait::until("the new key signs tokens", signed).await;
    for node in 0..3 {
        cluster.wait_for_token(node, &token, true).await;
        cluster.wait_for_token(node, &cluster.root_token, true).await;
    }
}
