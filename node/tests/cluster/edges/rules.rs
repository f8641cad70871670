//! Who may read and write mirrored prefixes.

use axum::extract::{DefaultBodyLimit, State};
use kvs_client::{BatchItem, Client, UserPatch};
use kvs_edge::invitation::Invitation;
use reqwest::Method;
use serde_json::{Value, json as object};

use super::{Hub, SHOP, start_edge, until_error, until_mirrored, until_value};
use crate::support::{json, problem};

#[tokio::test(flavor = "multi_thread")]
async fn a_pulled_prefix_is_unavailable_until_it_is_copied_and_never_writable() {
    let hub = Hub::start("").await;
    hub.put("catalog/a", "1").await;
    hub.proxy.cut();
    let edge = hub.site.home(2, &hub.invite(SHOP)).start_ready().await;
    until_error(&edge, "/api/mirror").await;
    let client = edge.client();
    assert_eq!(problem(client.get("catalog/a").await), Some((503, "not-copied".to_owned())));
    assert_eq!(client.batch(vec![BatchItem::get("catalog/a")]).await.unwrap()[0].status, 503);
    edge.put("catalogue", "1").await;
    let lists = ["/kv/_tree", "/kv/catalog/_ls", "/kv/_changes", "/v1/kv/cat?recurse"];
    for path in lists {
        assert_eq!(edge.fetch(path).await, None, "{path}");
    }
    hub.proxy.repair();
    until_mirrored(&client).await;
    for path in lists {
        assert!(edge.fetch(path).await.is_some(), "{path}");
    }
    let refusal = client.put("catalog/b", json("1")).await.unwrap_err().to_string();
    assert!(refusal.contains(&hub.proxy.address().to_string()), "{refusal}");
    assert_eq!(problem(client.delete("catalog/a").await), Some((403, "mirrored".to_owned())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_scope_or_a_closed_prefix_deletes_nothing_and_stops_no_other_prefix() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    let scopes = Some(["read:state", "write:state", "delete:state"].map(String::from).to_vec());
    hub.root.update_user("shop", &UserPatch { scopes, ..UserPatch::default() }).await.unwrap();
    until_error(&edge, "catalog: the hub answers").await;
    edge.put("state/a", "2").await;
    until_value(&hub.root, "state/a", Some("2")).await;
    hub.until_listed(|edge| edge.state == "failing").await;

    hub.home.run(["chmod", "cdwr--------", "catalog"]);
    hub.invite(SHOP);
    until_error(&edge, "the mode of catalog").await;
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");

    edge.stop().await;
    hub.home.run(["chmod", "cdwr-------r", "catalog"]);
    hub.home.run(["chmod", "cdwr--------", "catalog/a"]);
    hub.put("catalog/b", "2").await;
    let edge = start_edge(&home).await;
    assert_eq!(
        (edge.text("catalog/a").await, edge.text("catalog/b").await),
        (None, Some("2".to_owned()))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn values_that_the_hub_refuses_are_named_and_block_no_others() {
    let hub = Hub::start("limits: { value_size: 1KiB }\n").await;
    let (_, edge) = hub.shop("").await;
    let _: Value = hub
        .root
        .call_route(Method::PUT, "kv/state/b/_schema", &object!({"type": "string"}))
        .await
        .unwrap();
    edge.put("state/large", &"1".repeat(2_000)).await;
    until_error(&edge, "at most 1024 bytes").await;
    edge.put("state/b", "1").await;
    edge.put("state/c", "1").await;
    assert!(until_error(&edge, "state/b is not copied").await.pending_writes >= 2);
    until_value(&hub.root, "state/c", Some("1")).await;
    edge.delete("state/large").await;
    hub.root.delete_schema("state/b").await.unwrap();
    until_value(&hub.root, "state/b", Some("1")).await;
    until_mirrored(&edge.client()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_an_edge_reaches_nothing_but_its_prefixes() {
    let hub = Hub::start("").await;
    hub.put("secret", "1").await;
    let token =
        Invitation::parse(&hub.home.run(format!("edge invite {SHOP}").split(' '))).unwrap().token;
    let client = Client::new(&hub.process.url(), token.as_deref()).unwrap();
    let send = async |request: Value| {
        client.call_route::<Value>(Method::POST, "api/mirror", &request).await
    };
    let compare = |prefix| object!({"compare": {"range": {"prefix": prefix, "after": "a", "last": "z"}, "digest": ""}});
    for request in [
        object!({"read": ["secret"]}),
        object!({"write": [{"key": "catalog/a"}]}),
        compare("secret"),
    ] {
        assert_eq!(problem(send(request).await), Some((409, "not-invited".to_owned())));
    }
    assert_eq!(send(compare("state")).await.unwrap()["compare"]["found"]["hashes"], object!({}));
    let changes =
        send(object!({"changes": {"prefixes": ["secret"], "after": "start", "wait": false, "was_cut_off": false}}))
            .await
            .unwrap();
    assert_eq!(
        (&changes["changes"]["entries"], &changes["changes"]["refused"][0][0]),
        (&Value::Null, &object!("secret"))
    );
    assert_eq!(client.get("secret").await.unwrap_err().status(), Some(403));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_is_too_large_for_a_proxy_holds_up_no_other_key() {
    let forward = async |State(hub): State<String>,
                         headers: http::HeaderMap,
                         body: bytes::Bytes| {
        let request = crate::support::http().post(hub + "/api/mirror").headers(headers).body(body);
        let response = request.send().await.map_err(|_closed| http::StatusCode::BAD_GATEWAY);
        response.map(http::Response::<reqwest::Body>::from)
    };
    let hub = Hub::start("").await;
    let proxy = axum::Router::new().fallback(forward).layer(DefaultBodyLimit::max(65_000));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let arguments = format!("shop --push state --hub {}", listener.local_addr().unwrap());
    let serving = axum::serve(listener, proxy.with_state(hub.process.url())).into_future();
    let _proxy: tokio::task::JoinSet<_> = [serving].into_iter().collect();

    let edge = start_edge(&hub.site.home(2, &super::invite(&hub.home, &arguments))).await;
    edge.put("state/large", &format!("{:?}", "x".repeat(66_000))).await;
    edge.put("state/small", "1").await;
    until_value(&hub.root, "state/small", Some("1")).await;
    until_error(&edge, "state/large is not copied: a proxy").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_keeps_the_writes_that_a_quota_of_its_hub_refuses() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    hub.home.run("quota set state/sales --keys 1".split(' '));
    edge.put("state/sales/1", "1").await;
    until_value(&hub.root, "state/sales/1", Some("1")).await;
    edge.put("state/sales/2", "2").await;
    until_error(&edge, "state/sales has 1 of 1 keys").await;
    edge.stop().await;
    let edge = home.start_ready().await;
    edge.delete("state/sales/1").await;
    until_value(&hub.root, "state/sales/2", Some("2")).await;
}
