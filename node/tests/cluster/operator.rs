//! Requests of the operator on the peer port: allowed and refused ones.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use kvs_client::{
    BackupStarted, BackupStatus, Client, ClusterFile, ClusterStatus, CreatedToken, Duties,
    DutyOrder, DutyRequest, RelayAnswer, RelayRequest,
};
use kvs_network::peer::{
    Credentials, PeerClient, PeerConnection, PeerError, PeerLimits, PeerMetrics, PeerName,
    PeerRoute, Trust,
};
use kvs_system::time::SystemClock;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::support::{
    DEADLINE, PEER_PORT, PORT, Site, TwoSites, all_connected, all_converged, gateway, wait,
};

async fn connect(site: &Site, number: u8) -> PeerConnection {
    let file = ClusterFile::load(&site.path("cluster.kvs")).unwrap();
    let name = PeerName::Operator("kvs-operator.one".into());
    let credentials =
        Credentials::new(name, &Trust::of_secrets(&file), Arc::new(SystemClock)).unwrap();
    let metrics = Arc::new(PeerMetrics::default());
    let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
    let limits = PeerLimits::default();
    let client = PeerClient::new(Arc::new(credentials), metrics, limits, tasks, shutdown);
    client.connect(SocketAddr::new(site.ip(number), PEER_PORT), None).await.unwrap()
}

async fn admin(
    connection: &PeerConnection,
    node: Option<Uuid>,
    order: Option<DutyOrder>,
) -> Result<Duties, String> {
    let body = serde_json::to_vec(&DutyRequest { node, order, seeds: Vec::new() }).unwrap();
    match connection.request(PeerRoute::OperatorCommand, body.into()).await {
        Ok(answer) => Ok(serde_json::from_slice(&answer).unwrap()),
        Err(PeerError::Refused(refusal)) => Err(refusal.code),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_can_drain_a_node_and_remove_it_but_not_read_data() {
    let site = Site::new();
    // A node that is held up for a moment must still count as reachable, or it could be removed.
    let homes = site.cluster::<3>("tamper_logging_enabled: true\ngossip_interval: 1s\n");
    let [first, second, third] = homes.map(|home| home.start());
    all_connected(&[&first, &second, &third]).await;
    third.put("mine", "1").await;
    let (to_third, to_first) = (connect(&site, 3).await, connect(&site, 1).await);
    let id = to_third.node().uuid();
    let state = admin(&to_third, None, None).await.unwrap();
    assert_eq!((state.node, state.draining, state.departure), (id, false, None));

    // Another node may have got the address meanwhile.
    let other = admin(&to_third, Some(Uuid::nil()), Some(DutyOrder::Drain)).await;
    assert_eq!(other, Err("not-me".into()));
    assert_eq!((state.not_ready, state.unwritable), (None, None));
    let drained = admin(&to_third, Some(id), Some(DutyOrder::Drain)).await.unwrap();
    assert!(drained.draining && drained.not_ready.unwrap().contains("draining"));
    assert!(!third.client().readyz().await.unwrap());
    assert!(!admin(&to_third, Some(id), Some(DutyOrder::Serve)).await.unwrap().draining);
    assert!(third.client().readyz().await.unwrap());
    admin(&to_third, Some(id), Some(DutyOrder::Serve)).await.unwrap();
    wait::until("the audit log has the two changes only", async || {
        let log = String::from_utf8(third.fetch("/api/audit").await.unwrap()).unwrap();
        let changes = log.matches(r#""admin:cluster:update""#).count();
        assert!(changes <= 2, "{log}");
        (changes == 2).then_some(())
    })
    .await;

    // A reachable member is not removed, and no route returns keys or values.
    let forget = admin(&to_first, None, Some(DutyOrder::Forget(id))).await;
    assert_eq!(forget, Err("reachable".into()));
    for route in
        [PeerRoute::FetchAll, PeerRoute::Scan, PeerRoute::Fetch, PeerRoute::Push, PeerRoute::Join]
    {
        let refused = to_first.request(route, Bytes::new()).await;
        assert!(
            matches!(refused, Err(PeerError::Refused(error)) if error.status == 403),
            "{route:?}"
        );
    }

    admin(&to_third, Some(id), Some(DutyOrder::Compare)).await.unwrap();
    let mut idle = TcpStream::connect(SocketAddr::new(site.ip(3), PORT)).await.unwrap();
    // Connections are accepted in order, so the node has the idle one once it has answered a later one.
    let mut later = TcpStream::connect(idle.peer_addr().unwrap()).await.unwrap();
    later.write_all(b"GET /livez HTTP/1.1\r\nhost: kvs\r\n\r\n").await.unwrap();
    assert_eq!(later.read(&mut [0]).await.unwrap(), 1);
    let leaving = admin(&to_third, Some(id), Some(DutyOrder::Leave)).await.unwrap();
    assert!(leaving.departure.is_some());
    // The client reconnects to another node, which accepts its writes. `idle_timeout` is far longer than the deadline.
    let closed = timeout(DEADLINE, idle.read(&mut [0])).await;
    assert_eq!(closed.expect("an idle connection is closed").unwrap(), 0);
    let left = |status: &ClusterStatus| {
        let mut peers = status.peers.iter();
        peers.any(|peer| peer.id == id && peer.standing.as_deref() == Some("left"))
    };
    first.wait_for_status("that the third has left", left).await;
    second.wait_for_status("that the third has left", left).await;
    first.wait_for_value("mine", "1").await;
    all_converged(&[&first, &second]).await;
    // The others know first: the node has left only once it has their responses to its notice.
    let has_left = async || {
        let state = admin(&to_third, Some(id), None).await.unwrap();
        state.departure.as_deref() == Some("left")
    };
    wait::until("the third says that it has left", has_left).await;
    let repeated = admin(&to_third, Some(id), Some(DutyOrder::Leave)).await.unwrap();
    assert_eq!(repeated.departure.as_deref(), Some("left"));
}

/// Sends a request of the HTTP API over the peer port. Returns the status and body of the response.
async fn relay(
    connection: &PeerConnection,
    method: &str,
    path: &str,
    body: Option<Value>,
) -> Result<(u16, Value), String> {
    let (node, method, path) = (connection.node().uuid(), method.to_owned(), path.to_owned());
    let body = serde_json::to_vec(&RelayRequest { node, method, path, body }).unwrap();
    match connection.request(PeerRoute::Relay, body.into()).await {
        Ok(answer) => {
            let RelayAnswer { status, body } = serde_json::from_slice(&answer).unwrap();
            Ok((status, body))
        }
        Err(PeerError::Refused(refusal)) => Err(refusal.code),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_can_manage_users_tokens_and_backups_but_not_read_keys() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("auth_enabled: true\n").map(|home| home.start());
    for node in [&first, &second] {
        node.wait_until_ready().await;
    }
    let node = connect(&site, 1).await;
    let ann = json!({ "name": "ann", "scopes": ["write:home", "read"] });
    let (status, created) = relay(&node, "POST", "/api/users", Some(ann.clone())).await.unwrap();
    assert_eq!((status, &created["name"]), (201, &json!("ann")));
    let (status, problem) = relay(&node, "POST", "/api/users", Some(ann)).await.unwrap();
    assert_eq!((status, problem["status"].as_u64()), (409, Some(409)), "{problem}");

    let wanted = json!({ "user": "ann", "ttl": "1h" });
    let (status, token) = relay(&node, "POST", "/api/tokens", Some(wanted)).await.unwrap();
    assert_eq!(status, 201);
    let token: CreatedToken = serde_json::from_value(token).unwrap();
    let ann_client = Client::new(&first.url(), Some(&token.token)).unwrap();
    assert_eq!(ann_client.whoami().await.unwrap().user.as_deref(), Some("ann"));
    let (status, body) = relay(&node, "DELETE", "/api/users/ann", None).await.unwrap();
    assert_eq!((status, body), (204, Value::Null));
    assert!(ann_client.whoami().await.is_err());

    let limits = Some(json!({ "max_keys": 5 }));
    assert_eq!(relay(&node, "PUT", "/kv/home/_quota", limits).await.unwrap().0, 204);
    let (_, quotas) = relay(&node, "GET", "/kv/_quota", None).await.unwrap();
    assert_eq!(quotas["items"][0]["max_keys"], 5);
    assert_eq!(relay(&node, "DELETE", "/kv/home/_quota", None).await.unwrap().0, 204);

    let (status, started) = relay(&node, "POST", "/api/backups", None).await.unwrap();
    assert_eq!(status, 202);
    let BackupStarted { name } = serde_json::from_value(started).unwrap();
    let complete = async || {
        let (_, status) = relay(&node, "GET", "/api/backup/status", None).await.unwrap();
        let status: BackupStatus = serde_json::from_value(status).unwrap();
        status.last_success.filter(|last| last.name == name)
    };
    wait::until("the backup is complete", complete).await;

    for path in ["/kv/mine", "/api/batch", "/api/audit", "/api/keysx"] {
        assert_eq!(relay(&node, "GET", path, None).await, Err("not-relayed".into()), "{path}");
    }
    let other = RelayRequest {
        node: Uuid::nil(),
        method: "GET".into(),
        path: "/api/users".into(),
        body: None,
    };
    let refused = node.request(PeerRoute::Relay, serde_json::to_vec(&other).unwrap().into()).await;
    assert!(matches!(refused, Err(PeerError::Refused(error)) if error.code == "not-me"));
    let large = vec![b' '; PeerRoute::Relay.request_limit() + 1];
    let refused = node.request(PeerRoute::Relay, large.into()).await;
    assert!(refused.is_err());
}

/// Waits until both nodes use the secrets in the file.
async fn wait_for_secrets(site: &Site, file: &ClusterFile) {
    for number in [1, 2] {
        wait::until("the secrets are in use", async || {
            let state = admin(&connect(site, number).await, None, None).await.unwrap();
            (state.secrets == file.fingerprints()).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_its_secrets_once_each_of_them_decrypts_the_signing_keys() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let start = async |auth: bool| {
        let settings = format!("auth_enabled: {auth}\n");
        let nodes = homes.each_ref().map(|home| home.with_settings(&settings).start());
        for node in &nodes {
            node.wait_until_ready().await;
        }
        nodes
    };
    let nodes = start(true).await;
    let body = Some(json!({}));
    let (status, key) = relay(&connect(&site, 1).await, "POST", "/api/keys", body).await.unwrap();
    assert_eq!(status, 201, "{key}");
    wait::until("the key is replicated", async || {
        let (_, keys) = relay(&connect(&site, 2).await, "GET", "/api/keys", None).await.unwrap();
        keys.to_string().contains(key["kid"].as_str().unwrap()).then_some(())
    })
    .await;
    // Also without authentication.
    drop(nodes);
    let nodes = start(false).await;
    let path = site.path("cluster.kvs");
    let mut file = ClusterFile::load(&path).unwrap();
    wait_for_secrets(&site, &file).await;
    // The steps of a rotation follow each other without delay.
    file.add_secret([9; 32]).unwrap();
    file.save(&path).unwrap();
    wait_for_secrets(&site, &file).await;
    file.promote(1).unwrap();
    file.save(&path).unwrap();
    wait_for_secrets(&site, &file).await;
    file.drop_secret(1).unwrap();
    file.save(&path).unwrap();
    wait_for_secrets(&site, &file).await;
    drop(nodes);
    let _nodes = start(true).await;
    let wanted = json!({ "user": "root", "ttl": "1h" });
    wait::until("tokens are signed with the first key", async || {
        let wanted = Some(wanted.clone());
        let created = relay(&connect(&site, 2).await, "POST", "/api/tokens", wanted).await.unwrap();
        (created.0 == 201 && created.1["kid"] == key["kid"]).then_some(())
    })
    .await;
}

/// The names of node metrics in a text, without suffixes like `_total`.
fn metric_names(text: &str) -> std::collections::BTreeSet<String> {
    let separator = |c: char| !(c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    let names = text.split(separator).filter(|name| name.starts_with("kvs_"));
    let names = names.filter(|name| !name.starts_with("kvs_operator_"));
    let base = |name: &str| {
        let suffixes = ["_total", "_bucket", "_count", "_sum"];
        let suffix = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix));
        suffix.unwrap_or(name).to_owned()
    };
    names.map(base).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_export_every_metric_that_dashboards_and_alerts_use() {
    let sites = TwoSites::<2, 1>::new("");
    let (fra, _iad) = sites.start().await;
    let node = &fra[gateway(&fra).await];
    let hub = super::edges::Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    let metrics = [node.fetch("/metrics").await.unwrap(), edge.fetch("/metrics").await.unwrap()];
    let metrics = String::from_utf8(metrics.concat()).unwrap();
    let known: std::collections::BTreeSet<&str> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split_whitespace().next())
        .collect();
    let files = ["dashboard.json", "alerts.yaml"];
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../charts/kvs-operator/files/");
    for file in files {
        let text = std::fs::read_to_string(format!("{folder}{file}")).unwrap();
        let unknown: Vec<_> =
            metric_names(&text).into_iter().filter(|name| !known.contains(name.as_str())).collect();
        assert!(unknown.is_empty(), "{file} uses {unknown:?}; nodes export {known:?}");
    }
}
