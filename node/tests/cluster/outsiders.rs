//! Nodes of other clusters, nodes without a cluster file, and random data on the peer port.

use std::fs::{self, Permissions};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::time::Duration;

use kvs_client::ClusterFile;
use rand::RngExt as _;

use crate::support::{Home, KVS, PEER_PORT, PORT, Seed, Site, all_connected, all_converged, wait};

/// For responses that may not arrive.
const TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_another_cluster_file_is_refused_and_both_nodes_log_it() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("").map(|home| home.start());
    all_connected(&[&first, &second]).await;
    first.put("secret", "1").await;
    site.cluster_file("other.kvs");
    let outsider = site.member(3, 3, "").with_settings("cluster_file: ../other.kvs\n").start();
    outsider.logs(["do not accept each other", &site.ip(1).to_string()]).await;
    first.logs(["refused on the peer port", "outsider"]).await;
    assert!(!outsider.client().readyz().await.unwrap());
    for node in [&first, &second] {
        let members = node.client().members().await.unwrap().members;
        assert_eq!(members.len(), 2, "{members:?}");
    }
    first.put("still", "1").await;
    second.wait_for_value("still", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_the_file_of_another_cluster() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("");
    let nodes = [first.start(), second.start()];
    all_connected(&nodes.each_ref()).await;
    let [running, stopping] = nodes;
    stopping.stop().await;
    let other = ClusterFile::load(&site.cluster_file("other.kvs")).unwrap().cluster();
    let own = running.status().await.unwrap().cluster;
    let mut wrong = second.with_settings("cluster_file: ../other.kvs\n").start();
    let status = wrong.wait_for_exit().await;
    assert!(!status.success());
    wrong.logs([&own.to_string(), &other.to_string(), "give this node the file"]).await;
    // Its data is unchanged.
    let second = second.start();
    all_connected(&[&running, &second]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_a_public_address_does_not_start_with_seeds_but_no_cluster_file() {
    let site = Site::new();
    let everywhere = SocketAddr::new([0, 0, 0, 0].into(), 0);
    let home = site.home(1, "seed_nodes: [\"192.0.2.1:8080\"]\n").at_address(everywhere);
    let mut node = home.start();
    assert!(!node.wait_for_exit().await.success());
    let error = node.logs(["kvs cluster new --out", "cluster_file"]).await;
    assert!(error.contains("192.0.2.1:8080"), "{error}");
    assert!(!home.data().join("cluster.kvs").exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, to run a node as another user"]
async fn only_nodes_of_one_user_get_the_cluster_file_from_each_other() {
    let site = Site::new();
    // The folder of the build may be closed to the guest.
    let program = site.path("kvs");
    fs::copy(KVS, &program).unwrap();
    fs::set_permissions(site.path(""), Permissions::from_mode(0o755)).unwrap();
    let of_guest = |home: Home| {
        chown(home.data(), Some(54_321), Some(54_321)).unwrap();
        let launcher = ["setpriv", "--reuid=54321", "--regid=54321", "--clear-groups"];
        home.with_program(&program).with_launcher(&launcher)
    };
    let joining =
        |number, seed| site.home(number, &format!("seed_nodes: ['{}:{PORT}']\n", site.ip(seed)));
    let own = site.home(1, "").start_ready().await;
    let _foreign = of_guest(site.home(2, "")).start_ready().await;
    // Root can read the file of the guest, but must not adopt it.
    for home in [of_guest(joining(3, 1)), joining(4, 2)] {
        let node = home.start();
        node.logs(["no cluster file that belongs to the user", "kvs cluster invite"]).await;
        assert!(!home.data().join("cluster.kvs").exists());
    }
    all_connected(&[&own, &joining(5, 1).start()]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_node_with_data_that_may_only_join_stops_and_logs_the_way_out() {
    let site = Site::new();
    let standalone = site.home(1, "clustering_enabled: false\n");
    let node = standalone.start();
    node.wait_until_ready().await;
    node.put("mine", "1").await;
    node.stop().await;
    site.cluster_file("cluster.kvs");
    let mut node = site.member(1, 2, "join_only: true\n").start();
    assert!(!node.wait_for_exit().await.success());
    node.logs(["standalone node", "kvs cluster join"]).await;
    let node = standalone.start();
    node.wait_until_ready().await;
    node.wait_for_value("mine", "1").await;
}

/// On Kubernetes, pods of other clusters get the addresses of deleted ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_cluster_at_a_reused_address_is_not_mistaken_for_the_member() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    let id = third.status().await.unwrap().node;
    third.kill();

    site.cluster_file("other.kvs");
    let other = site.home(4, "cluster_file: ../other.kvs\n");
    let reused = SocketAddr::new(site.ip(3), PORT);
    let other = other.at_address(reused).start();
    other.wait_until_ready().await;
    other.put("theirs", "1").await;
    first.put("ours", "1").await;
    second.wait_for_value("ours", "1").await;
    let down = |status: &kvs_client::ClusterStatus| {
        status.peers.iter().any(|peer| peer.id == id && !peer.reachable)
    };
    first.wait_for_status("that the third is unreachable", down).await;
    assert_eq!(other.text("ours").await, None);
    assert_eq!(first.text("theirs").await, None);

    let moved = SocketAddr::new(site.ip(5), PORT);
    let third = homes[2].at_address(moved).start();
    all_connected(&[&first, &second, &third]).await;
    all_converged(&[&first, &second, &third]).await;
    assert_eq!(third.text("theirs").await, None);
    third.wait_for_value("ours", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_data_on_the_peer_port_disturbs_nothing() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("").map(|home| home.start());
    all_connected(&[&first, &second]).await;
    let target = SocketAddr::new(site.ip(1), PEER_PORT);
    let noise: Vec<u8> = Seed::choose().part(0).random_iter().take(60_000).collect();
    let udp = UdpSocket::bind((site.ip(9), 0)).unwrap();
    for length in [0, 1, 40, 41, 100, 1_400, 60_000] {
        for _ in 0..20 {
            udp.send_to(&noise[..length], target).unwrap();
        }
    }
    // Connections without any data, with random data, without TLS, and with an invalid handshake.
    let silent: Vec<TcpStream> =
        (0..50).map(|_| TcpStream::connect_timeout(&target, TIMEOUT).unwrap()).collect();
    for start in [&noise[..], b"GET /birth HTTP/1.1\r\nhost: x\r\n\r\n", b"\x16\x03\x01\xff\xff"] {
        let mut tcp = TcpStream::connect_timeout(&target, TIMEOUT).unwrap();
        tcp.set_read_timeout(Some(TIMEOUT)).unwrap();
        // The node may close the connection at any time.
        let _ = tcp.write_all(start);
        let _ = tcp.shutdown(std::net::Shutdown::Write);
        let mut response = Vec::new();
        let _ = tcp.read_to_end(&mut response);
        assert!(!String::from_utf8_lossy(&response).contains("secret"));
    }
    first.logs(["a datagram was dropped", &site.ip(9).to_string()]).await;
    for index in 0..20 {
        let key = format!("during/{index}");
        first.put(&key, "1").await;
        second.wait_for_value(&key, "1").await;
    }
    drop(silent);
    let refused = async || {
        let metrics = String::from_utf8(first.fetch("/metrics").await?).unwrap();
        let counted = |line: &&str| {
            line.starts_with("kvs_gossip_refusals") && line.rsplit(' ').next() != Some("0")
        };
        metrics.lines().find(counted).map(str::to_owned)
    };
    println!("{}", wait::until("the metrics count dropped datagrams", refused).await);
    all_connected(&[&first, &second]).await;
    first.wait_for_members(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_events_are_not_logged_as_refusals_or_damage() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("");
    let second = second.with_settings("tamper_logging_enabled: false\n");
    let (staying, lost) = (first.start(), second.start());
    all_connected(&[&staying, &lost]).await;
    let peer_port = SocketAddr::new(site.ip(1), PEER_PORT);
    // A health check of a load balancer.
    drop(TcpStream::connect(peer_port).unwrap());
    lost.kill();
    second.wipe();
    let replacement = second.start();
    all_connected(&[&staying, &replacement]).await;
    let is_asked_for_its_audit_log = async || {
        let metrics = String::from_utf8(replacement.fetch("/metrics").await?).unwrap();
        let is_audit = |line: &&str| line.starts_with("kvs_peer_bytes") && line.contains("audit");
        metrics.lines().filter(is_audit).any(|line| !line.ends_with(" 0")).then_some(())
    };
    wait::until("the other node asks for the audit log", is_asked_for_its_audit_log).await;
    for node in [&staying, &replacement] {
        let log = node.log();
        assert!(!log.contains("was dropped") && !log.contains("refused on the peer port"));
    }

    TcpStream::connect(peer_port).unwrap().write_all(b"GET /health HTTP/1.1\r\n\r\n").unwrap();
    staying.logs(["refused on the peer port", "clients must use `port`"]).await;
}
