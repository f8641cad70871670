//! Blocking queries of Consul's clients, over real connections.

use kvs_config::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::served::{serve, serve_with};

#[tokio::test]
async fn a_request_can_be_held_for_longer_than_the_timeout_for_requests() {
    let served = serve_with(|settings| {
        settings.limits.request_timeout = Duration::millis(100);
    })
    .await;
    let held = served.get("/v1/kv/a?index=1&wait=500ms").await;
    assert_eq!((held.status.as_u16(), held.text().as_str()), (404, ""));
    served.stop().await;
}

#[tokio::test]
async fn a_client_that_disconnects_is_not_waited_for() {
    let served = serve().await;
    let mut client = TcpStream::connect(served.address).await.unwrap();
    client.write_all(b"GET /v1/kv/a?index=1 HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
    served.wait_for_metric("kvs_blocking_queries 1").await;
    drop(client);
    served.wait_for_metric("kvs_blocking_queries 0").await;
    served.stop().await;
}

#[tokio::test]
async fn a_node_that_stops_answers_held_requests() {
    let served = serve().await;
    let held = served.get("/v1/kv/a?index=1");
    let stopping = async {
        served.wait_for_metric("kvs_blocking_queries 1").await;
        served.shutdown.cancel();
    };
    let (held, ()) = tokio::join!(held, stopping);
    assert_eq!(held.status, 404);
    served.stop().await;
}
