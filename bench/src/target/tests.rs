use super::*;

const VALUE: Bytes = Bytes::from_static(br#"{"v":"x"}"#);

fn endpoint(address: SocketAddr) -> Endpoint {
    Endpoint::new(Protocol::Kvs, address)
}

fn item(key: &str) -> (String, Bytes) {
    (key.to_owned(), VALUE)
}

async fn connection(stub: &stub::Stub) -> KvsConnection {
    KvsConnection::connect(endpoint(stub.address)).await.expect("the stub listens")
}

#[tokio::test]
async fn written_values_are_read_over_one_connection() {
    let stub = stub::start().await;
    let mut connection = connection(&stub).await;
    connection.ready().await.expect("it is ready");
    for key in ["a/b", "a/c", "a/b"] {
        connection.put(key, &VALUE).await.expect("it is written");
        connection.get(key).await.expect("it is read");
    }
    let answer = connection.read("a/c").await.expect("it is read");
    assert_eq!(answer.body().as_ref(), br#"{"data":{"v":"x"}}"#);
}

#[tokio::test]
async fn a_batch_is_written_whole() {
    let stub = stub::start().await;
    let mut connection = connection(&stub).await;
    connection.put_all(&[item("a"), item("b/c")]).await.expect("it is written");
    connection.get("b/c").await.expect("it is read");
}

#[tokio::test]
async fn a_batch_for_consul_is_split_into_transactions_that_it_accepts() {
    let stub = stub::start().await;
    let consul = Endpoint { protocol: Protocol::Consul, ..endpoint(stub.address) };
    let mut connection = consul.connect().await.expect("the stub listens");
    let items: Vec<_> = (0..100).map(|number| item(&format!("a/{number}"))).collect();
    connection.put_all(&items).await.expect("it is written");
    for (key, _) in &items {
        connection.get(key).await.expect("it is read");
    }
    assert!(connection.get("a/100").await.is_err());
}

#[tokio::test]
async fn the_suffix_follows_the_key() {
    let stub = stub::start().await;
    connection(&stub).await.put("a/b", &VALUE).await.expect("it is written");
    for protocol in [Protocol::Kvs, Protocol::Consul] {
        let endpoint = Endpoint { protocol, suffix: "/b", ..endpoint(stub.address) };
        endpoint.connect().await.expect("the stub listens").get("a").await.expect("it is read");
    }
}

#[tokio::test]
async fn the_layout_applies_to_every_request() {
    let stub = stub::start().await;
    let grouped = Endpoint { layout: Layout::Grouped, ..endpoint(stub.address) };
    let mut grouped = grouped.connect().await.expect("the stub listens");
    grouped.put("a/123", &VALUE).await.expect("it is written");
    grouped.put_all(&[item("a/456")]).await.expect("it is written");
    for (key, stored) in [("a/123", "a/1/23"), ("a/456", "a/4/56")] {
        grouped.get(key).await.expect("it is read");
        connection(&stub).await.get(stored).await.expect("it is in its group");
    }
}

#[tokio::test]
async fn a_missing_key_is_an_error() {
    let stub = stub::start().await;
    let error = connection(&stub).await.get("never/written").await.expect_err("it is not there");
    assert!(error.to_string().starts_with("answered 404"), "{error}");
}

#[tokio::test]
async fn a_batch_of_which_one_item_fails_is_an_error() {
    let stub = stub::start().await;
    let items = [item("a"), item("refused"), item("c")];
    let error = connection(&stub).await.put_all(&items).await.expect_err("one was refused");
    assert_eq!(error.to_string(), "2 of 3 items of a batch succeeded");
}

#[tokio::test]
async fn a_closed_connection_is_an_error_and_not_a_wait() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let (connection, accepted) =
        tokio::join!(KvsConnection::connect(endpoint(address)), listener.accept());
    drop(accepted);
    assert!(connection.expect("it was accepted").get("a").await.is_err());
}
