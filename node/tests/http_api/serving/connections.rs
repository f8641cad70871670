//! Connections: limits, timeouts, CORS and drain.

use std::io;
use std::time::Duration;

use kvs_api::http::server::Server;
use kvs_config::Settings;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::served::{Served, serve, serve_with, use_own_address};
use crate::wait::{self, DEADLINE};

/// Sends bytes and reads until the node closes the connection.
async fn exchange(served: &Served, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    read_to_end(&mut stream).await
}

async fn read_to_end(stream: &mut TcpStream) -> String {
    let mut answer = Vec::new();
    let read = tokio::time::timeout(DEADLINE, stream.read_to_end(&mut answer)).await.unwrap();
    match read {
        Ok(_) => {}
        // Unread data resets the connection after the response.
        Err(error) => assert_eq!(error.kind(), io::ErrorKind::ConnectionReset, "{error}"),
    }
    String::from_utf8(answer).unwrap()
}

/// Returns a request with headers of `size` bytes.
fn with_headers_of(size: usize) -> Vec<u8> {
    let fixed = "host: kvs\r\nconnection: close\r\nx-a: \r\n";
    // In several headers, since a single one has its own limit.
    let padding = "x".repeat(size - fixed.len());
    let headers = fixed.replace("x-a: ", &format!("x-a: {padding}"));
    assert_eq!(headers.len(), size);
    format!("GET /livez HTTP/1.1\r\n{headers}\r\n").into_bytes()
}

#[tokio::test]
async fn the_size_of_headers_is_limited() {
    let served = serve().await;
    let limit = 32 << 10;
    let answer = exchange(&served, &with_headers_of(limit)).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    let answer = exchange(&served, &with_headers_of(limit + 1)).await;
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");
    assert!(answer.contains("headers-too-large") && answer.contains("32768 bytes"), "{answer}");
    let answer = exchange(&served, &with_headers_of(4 * limit)).await;
    assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 431"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn data_that_is_not_http_is_refused() {
    let served = serve().await;
    let answer = exchange(&served, b"\x15\x03\x01 hello\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn an_incomplete_request_times_out() {
    let served = serve_with(|settings| {
        settings.limits.request_timeout = kvs_config::Duration::millis(100);
    })
    .await;
    for begun in ["P", "PRI * HTTP/2.0\r\n", "GET /livez HTTP/1.1\r\nhost: k"] {
        let answer = exchange(&served, begun.as_bytes()).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 408"), "{begun:?}: {answer}");
    }
    let answer =
        exchange(&served, b"PUT /kv/a HTTP/1.1\r\nhost: k\r\ncontent-length: 5\r\n\r\n12").await;
    assert!(answer.starts_with("HTTP/1.1 408") && answer.contains("too-slow"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn an_idle_connection_outlives_the_request_timeout() {
    let served = serve_with(|settings| {
        settings.limits.request_timeout = kvs_config::Duration::millis(100);
    })
    .await;
    let request = b"HEAD /livez HTTP/1.1\r\nhost: k\r\n\r\n";
    let mut silent = TcpStream::connect(served.address).await.unwrap();
    let mut used = TcpStream::connect(served.address).await.unwrap();
    used.write_all(request).await.unwrap();
    read_head(&mut used).await;
    let mut slow = TcpStream::connect(served.address).await.unwrap();
    slow.write_all(request).await.unwrap();
    read_head(&mut slow).await;
    // This connection is closed after the request timeout.
    slow.write_all(b"HEAD /li").await.unwrap();
    assert_eq!(read_to_end(&mut slow).await, "");
    for idle in [&mut silent, &mut used] {
        idle.write_all(request).await.unwrap();
        assert!(read_head(idle).await.starts_with("HTTP/1.1 200"));
    }
    served.stop().await;
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_its_timeout() {
    let served = serve_with(|settings| {
        settings.idle_timeout = kvs_config::Duration::millis(100);
    })
    .await;
    let mut silent = TcpStream::connect(served.address).await.unwrap();
    let mut used = TcpStream::connect(served.address).await.unwrap();
    used.write_all(b"HEAD /livez HTTP/1.1\r\nhost: k\r\n\r\n").await.unwrap();
    assert!(read_head(&mut used).await.starts_with("HTTP/1.1 200"));
    assert_eq!(read_to_end(&mut used).await, "");
    assert_eq!(read_to_end(&mut silent).await, "");
    served.stop().await;
}

#[tokio::test]
async fn a_connection_survives_a_refusal_before_a_short_body() {
    let served = serve().await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let head = b"PUT /kv/a/_ls HTTP/1.1\r\nhost: k\r\ncontent-length: 5\r\n\r\n";
    stream.write_all(head).await.unwrap();
    wait::until("the request is refused", async || {
        let refused = r#"kvs_requests_total{operation="none",status="4xx"} 1"#;
        served.get("/metrics").await.text().contains(refused)
    })
    .await;
    let rest = b"12345GET /livez HTTP/1.1\r\nhost: k\r\nconnection: close\r\n\r\n";
    stream.write_all(rest).await.unwrap();
    let answers = read_to_end(&mut stream).await;
    assert!(answers.starts_with("HTTP/1.1 405") && answers.contains("HTTP/1.1 200"), "{answers}");
    served.stop().await;
}

#[tokio::test]
async fn a_refusal_before_a_long_body_closes_the_connection() {
    let served = serve().await;
    let put = "PUT /kv/a/_ls HTTP/1.1\r\nhost: k\r\n";
    let patient = "expect: 100-continue\r\ncontent-length: 5\r\n\r\n";
    for rest in [patient, "content-length: 65537\r\n\r\n"] {
        let answer = exchange(&served, format!("{put}{rest}").as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 405"), "{answer}");
        assert!(answer.contains("\r\nconnection: close\r\n"), "{answer}");
    }
    let body = "1".repeat(65_536);
    let short = format!("{put}connection: close\r\ncontent-length: 65536\r\n\r\n{body}");
    let answer = exchange(&served, short.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 405"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn a_write_completes_although_its_client_disconnects() {
    let served = serve().await;
    for at in 0..20 {
        let mut stream = TcpStream::connect(served.address).await.unwrap();
        let request =
            format!("PUT /kv/hung-up/{at} HTTP/1.1\r\nhost: k\r\ncontent-length: 1\r\n\r\n1");
        stream.write_all(request.as_bytes()).await.unwrap();
        drop(stream);
    }
    wait::until("all twenty values are there", async || {
        let listed = served.get("/kv/hung-up/_ls").await.json();
        listed["items"].as_array().unwrap().len() == 20
    })
    .await;
    served.stop().await;
}

#[tokio::test]
async fn http_2_works_with_prior_knowledge() {
    let served = serve().await;
    let client = reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let put = client.put(served.url("/kv/a/b")).body("[1]").send().await.unwrap();
    assert_eq!((put.version(), put.status().as_u16()), (reqwest::Version::HTTP_2, 201));
    let get = client.get(served.url("/kv/a/b?raw")).send().await.unwrap();
    assert_eq!(get.text().await.unwrap(), "[1]");
    let large = client.get(served.url("/livez")).header("x-a", "x".repeat(32 << 10)).send().await;
    assert_eq!(large.unwrap().status().as_u16(), 431);
    drop(client);
    served.stop().await;
}

#[tokio::test]
async fn cors_allows_only_configured_origins() {
    let allowed = "https://app.example.org";
    let served = serve_with(|settings| settings.cors_allowed_origins = vec![allowed.into()]).await;
    let allowed_origin = async |served: &Served, origin: &str| {
        let request = reqwest::Client::new()
            .request(reqwest::Method::OPTIONS, served.url("/kv/a"))
            .header("origin", origin)
            .header("access-control-request-method", "PUT");
        let response = request.send().await.unwrap();
        let allow = response.headers().get("access-control-allow-origin");
        allow.map(|value| value.to_str().unwrap().to_owned())
    };
    assert_eq!(allowed_origin(&served, allowed).await.as_deref(), Some(allowed));
    assert_eq!(allowed_origin(&served, "https://evil.example.org").await, None);
    served.stop().await;
    let closed = serve().await;
    assert_eq!(allowed_origin(&closed, allowed).await, None);
    closed.stop().await;
}

#[tokio::test]
async fn a_port_in_use_is_reported_with_a_solution() {
    let served = serve().await;
    let taken = Settings { port: served.address.port(), ..Settings::default() };
    let error = Server::bind(&taken).unwrap_err().to_string();
    let expected = format!("cannot listen on {}: another program listens there", served.address);
    assert!(error.starts_with(&expected), "{error}");
    served.stop().await;
}

#[tokio::test]
async fn an_address_of_another_machine_is_refused() {
    // An address for documentation (RFC 5737), which no machine has.
    let bind_address = "192.0.2.1".parse().unwrap();
    let elsewhere = Settings { bind_address, port: 0, ..Settings::default() };
    let error = Server::bind(&elsewhere).unwrap_err().to_string();
    assert!(error.contains("this machine does not have that address"), "{error}");
}

#[tokio::test]
async fn open_requests_are_dropped_after_the_drain_timeout() {
    let served = serve_with(|settings| {
        settings.drain_timeout = kvs_config::Duration::millis(100);
        settings.limits.request_timeout = kvs_config::Duration::minutes(10);
    })
    .await;
    let mut stuck = TcpStream::connect(served.address).await.unwrap();
    let begun = b"PUT /kv/a HTTP/1.1\r\nhost: k\r\ncontent-length: 5\r\n\r\n12";
    stuck.write_all(begun).await.unwrap();
    tokio::time::timeout(Duration::from_secs(20), served.stop()).await.unwrap();
    assert!(!read_to_end(&mut stuck).await.starts_with("HTTP/1.1 2"));
}

/// Reads the headers of a response from a connection that may stay open.
async fn read_head(stream: &mut TcpStream) -> String {
    let mut read = Vec::new();
    while !read.windows(4).any(|end| end == b"\r\n\r\n") {
        let byte = tokio::time::timeout(DEADLINE, stream.read_u8()).await.unwrap().unwrap();
        read.push(byte);
    }
    String::from_utf8(read).unwrap()
}

#[tokio::test]
async fn before_it_stops_a_node_closes_connections_after_their_next_response() {
    let served = serve().await;
    let request = b"HEAD /livez HTTP/1.1\r\nhost: k\r\n\r\n";
    let mut open = TcpStream::connect(served.address).await.unwrap();
    open.write_all(request).await.unwrap();
    assert!(!read_head(&mut open).await.contains("connection: close"));

    served.node.database().lifecycle().begin_draining();
    open.write_all(request).await.unwrap();
    let last = read_to_end(&mut open).await;
    assert!(last.starts_with("HTTP/1.1 200") && last.contains("connection: close"), "{last}");
    // New connections are still accepted.
    let answer = exchange(&served, request).await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn browsers_may_cache_preflight_responses() {
    let served = serve_with(|settings| settings.cors_allowed_origins = vec!["*".into()]).await;
    let request = reqwest::Client::new()
        .request(reqwest::Method::OPTIONS, served.url("/kv/a"))
        .header("origin", "https://app.example.org")
        .header("access-control-request-method", "PUT");
    let response = request.send().await.unwrap();
    assert_eq!(response.headers()["access-control-max-age"], "7200");
    served.stop().await;
}

#[tokio::test]
async fn a_drain_finishes_open_requests_and_refuses_connections() {
    let served = serve_with(use_own_address).await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let head = "PUT /kv/a HTTP/1.1\r\nhost: k\r\nexpect: 100-continue\r\ncontent-length: 3\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    // The response `100 Continue` shows that the node handles the request.
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).await.unwrap();
    assert!(interim.starts_with(b"HTTP/1.1 100"), "{}", interim.escape_ascii());

    served.shutdown.cancel();
    wait::until("connections are refused", async || {
        TcpStream::connect(served.address).await.is_err()
    })
    .await;
    stream.write_all(b"[1]").await.unwrap();
    let mut answer = String::new();
    let read = tokio::time::timeout(DEADLINE, stream.read_to_string(&mut answer)).await.unwrap();
    read.unwrap();
    assert!(answer.starts_with("HTTP/1.1 201"), "{answer}");
    served.stop().await;
}

#[tokio::test]
async fn idle_connections_do_not_delay_a_drain() {
    let served = serve().await;
    let mut idle = TcpStream::connect(served.address).await.unwrap();
    idle.write_all(b"GET /livez HTTP/1.1\r\nhost: k\r\n\r\n").await.unwrap();
    let mut byte = [0; 1];
    idle.read_exact(&mut byte).await.unwrap();
    let mut silent = TcpStream::connect(served.address).await.unwrap();
    served.stop().await;
    let mut rest = Vec::new();
    idle.read_to_end(&mut rest).await.unwrap();
    // A connection that was not accepted yet is reset.
    let _ended = silent.read_to_end(&mut rest).await;
}

async fn put_text(client: &reqwest::Client, url: String, bytes: usize) -> u16 {
    let request = client.put(url).header("content-type", "text/plain");
    request.body(vec![b'x'; bytes]).send().await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_that_wait_for_memory_do_not_stall_their_http_2_connection() {
    let served = serve_with(|_settings| {}).await;
    let pools = served.node.database().pools();
    let (pool, places) = (pools.responses.clone(), pools.waiting_uploads.capacity());
    let all = pool.try_take(kvs_core::audit::Subject::Node, usize::MAX).unwrap();
    let client = reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let put = |bytes| put_text(&client, served.url("/kv/a"), bytes);
    assert_eq!(put(1).await, 201);
    let meanwhile = async {
        crate::wait::until("all places are taken", async || pool.waiting() == places).await;
        assert_eq!([put(300_000).await, put(60_000).await], [503, 200]);
        drop(all);
    };
    let uploads = futures_util::future::join_all((0..places).map(|_| put(300_000)));
    assert_eq!(tokio::join!(uploads, meanwhile).0, vec![200; places]);
    drop(client);
    served.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_that_wait_for_seats_neither_stall_their_http_2_connection_nor_are_refused() {
    use kvs_core::audit::Subject;

    let served = serve_with(|_settings| {}).await;
    let database = served.node.database();
    database.writer().sharing().note(Subject::User(kvs_core::UserId::new(uuid::Uuid::nil())));
    // Together, they exceed the window of the connection.
    let count = database.pools().waiting_uploads.capacity() + 16;
    let seats = database.pools().upload_seats.clone();
    let all = seats.try_take(Subject::Node, usize::MAX).unwrap();
    let client = reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let put = |bytes| put_text(&client, served.url("/kv/a"), bytes);
    assert_eq!(put(1).await, 201);
    let meanwhile = async {
        crate::wait::until("all wait", async || seats.waiting() == count).await;
        drop(all);
    };
    let uploads = futures_util::future::join_all((0..count).map(|_| put(300_000)));
    assert_eq!(tokio::join!(uploads, meanwhile).0, vec![200; count]);
    drop(client);
    served.stop().await;
}
