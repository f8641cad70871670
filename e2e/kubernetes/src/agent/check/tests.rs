use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use kvs_testing::seed::Seed;
use kvs_testing::wait;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;
use crate::agent::traffic::Traffic;
use crate::agent::trust::Trust;
use crate::load::Order;

/// The values that were written to each key, the last one at the end.
type Store = Arc<Mutex<BTreeMap<String, Vec<Bytes>>>>;

async fn read(State(store): State<Store>, Path(key): Path<String>) -> Response {
    match store.lock().unwrap().get(&key).and_then(|values| values.last()) {
        Some(value) => ([(ETAG, "\"1\"")], value.clone()).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

async fn write(State(store): State<Store>, Path(key): Path<String>, value: Bytes) {
    store.lock().unwrap().entry(key).or_default().push(value);
}

#[tokio::test]
async fn a_lost_write_of_the_load_is_found() {
    let (store, http) = (Store::default(), Trust::new(String::new()).unwrap().http);
    let routes = Router::new().route("/kv/{*key}", get(read).put(write)).with_state(store.clone());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut server = JoinSet::new();
    server.spawn(async { axum::serve(listener, routes).await });

    // Each load begins with this key. A writer continues with the next one once its write is acknowledged.
    let (first, next) = ("load/w0/k0", "load/w0/k1");
    let writes_of = |key: &str| store.lock().unwrap().get(key).map_or(0, Vec::len);
    let ledger = Arc::new(Ledger::new(Seed(0)));
    let order =
        Order { url: url.clone(), prefix: "load".into(), writes: 160, reads: 0, token: None };
    for round in 1..=2 {
        let mut traffic = Traffic::begin(&http, &order, &ledger);
        wait::until("the first key is written", async || writes_of(next) >= round).await;
        traffic.end().await;
    }
    let nodes = [url];
    let complete = check(&http, &ledger, &nodes, None).await;
    assert!(complete.wrong == 0 && complete.keys > 0, "{complete:?}");

    // At first the key has an earlier value, and then none.
    while writes_of(first) > 0 {
        store.lock().unwrap().get_mut(first).unwrap().pop();
        let checked = check(&http, &ledger, &nodes, None).await;
        assert!(checked.wrong == 1 && checked.examples[0].contains(first), "{checked:?}");
    }
}
