//! A shared edge as the cache of one machine: when it is ready, and which tokens it ignores.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_client::{BatchItem, Client};

use super::{AUTH, Hub, start_edge, until_error, until_status};
use crate::support::{Home, Process, Site, all_ready, http, json};

const CACHE: &str = "cache --pull config --shared";

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_edge_is_ready_from_its_first_copy_on() {
    let hub = Hub::start("").await;
    hub.proxy.cut();
    let invitation = hub.invite(CACHE);
    let home = hub.site.home(2, &invitation);
    let edge = home.start_ready().await;
    until_error(&edge, "/api/mirror").await;
    let answer = http().get(edge.url() + "/readyz").send().await.unwrap();
    assert_eq!(answer.status(), 503);
    assert!(answer.text().await.unwrap().contains("first copy"));

    let site = Site::new();
    let members = site.cluster::<2>(&invitation).map(|member| member.start());
    all_ready(&members.each_ref()).await;
    drop(members);

    hub.proxy.repair();
    edge.wait_until_ready().await;
    hub.proxy.cut();
    hub.invite("cache --pull other --shared");
    until_status(&edge.client(), |status| status.prefixes[0].prefix == "other").await;
    assert!(edge.client().readyz().await.unwrap());
    edge.kill();
    home.start_ready().await.wait_until_ready().await;
}

fn root_token(home: &Home) -> String {
    home.run("token create --user root".split(' ')).trim().to_owned()
}

fn client(edge: &Process, token: &str) -> Client {
    Client::with_http(&edge.url(), Some(token), http()).unwrap()
}

async fn status_of_read(edge: &Process, token: &str, key: &str) -> Option<u16> {
    client(edge, token).get(key).await.map_or_else(|error| error.status(), |_| Some(200))
}

/// A token with another header, and so with a wrong signature.
fn with_key(token: &str, key: &str) -> String {
    let header = BASE64.encode(format!(r#"{{"alg":"EdDSA","kid":"{key}"}}"#));
    format!("{header}.{}", token.split_once('.').unwrap().1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_for_the_hub_reads_like_none_at_a_shared_edge() {
    let hub = Hub::start("").await;
    hub.put("config/a", "1").await;
    let open = format!("{AUTH}allow_anonymous_read: true\nallow_anonymous_write: true\n");
    let home = hub.site.home(2, &hub.invite(CACHE)).with_settings(&open);
    let edge = start_edge(&home).await;
    edge.wait_until_ready().await;
    home.run(["put", "private", "1"]);
    home.run(["chmod", "cdwr--------", "private"]);
    let (of_hub, of_edge) = (root_token(&hub.home), root_token(&home));
    let claims = BASE64.encode(r#"{"iss":"https://kubernetes.test","aud":["kvs"]}"#);
    let of_account = with_key(&format!(".{claims}.AAAA"), "other");

    for token in [&of_hub, &of_account] {
        assert_eq!(status_of_read(&edge, token, "config/a").await, Some(200));
        assert_eq!(status_of_read(&edge, token, "private").await, Some(404));
        let client = client(&edge, token);
        assert_eq!(client.whoami().await.unwrap_err().status(), Some(401));
        for key in ["config/a", "new"] {
            let refusal = client.put(key, json("2")).await.unwrap_err().to_string();
            assert!(refusal.contains("send writes to its hub"), "{refusal}");
        }
        let items = vec![BatchItem::get("config/a"), BatchItem::put("new", json("2"))];
        let results = client.batch(items).await.unwrap();
        assert_eq!((results[0].status, results[1].status), (200, 403));
    }
    assert_eq!(status_of_read(&edge, &of_edge, "private").await, Some(200));
    for wrong in [with_key(&of_edge, "replaced").as_str(), "malformed"] {
        assert_eq!(status_of_read(&edge, wrong, "config/a").await, Some(401));
    }
    edge.stop().await;

    let closed = home.with_settings("allow_anonymous_read: false\n");
    for (home, invitation) in [(closed, CACHE), (home, "cache --pull config")] {
        hub.invite(invitation);
        let edge = home.start_ready().await;
        edge.wait_until_ready().await;
        assert_eq!(status_of_read(&edge, &of_hub, "config/a").await, Some(401), "{invitation}");
        edge.stop().await;
    }
}
