//! A write that asks for nothing special waits for one other member, as far as that is possible.

use std::time::Duration;

use kvs_system::time::monotonic;

use super::sessions::SLOW_DETECTION;
use crate::support::{Process, Site, all_connected, http, wait};

const BATCH: &str = r#"POST /kv/_batch {"items":[{"op":"put","key":"fast/a","value":1},{"op":"put","key":"last","value":2}]}"#;

/// Sends a method, a path and a body, which must succeed in full. Returns the header `Kvs-Acks`.
async fn copies(node: &Process, line: &str) -> Option<u8> {
    let mut parts = line.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let request = http().request(method.parse().unwrap(), format!("{}{path}", node.url()));
    let request = request.header("content-type", "application/json").body(body.to_owned());
    let response = request.header("prefer", "handling=strict").send().await.unwrap();
    assert!(response.status().is_success(), "{line}: {response:?}");
    response.headers().get("kvs-acks").map(|count| count.to_str().unwrap().parse().unwrap())
}

/// Repeats the request, since a member on a busy machine can take longer than a write waits.
async fn write_to_two_disks(node: &Process, line: &str) {
    wait::until(line, async || copies(node, line).await == Some(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_write_is_on_two_disks_unless_it_asks_for_one() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("").map(|home| home.start());
    all_connected(&[&first, &second]).await;
    for line in [
        "PUT /kv/a 1",
        "PUT /kv/a?sites=1 2",
        r#"POST /kv/_copy {"from":"a","to":"b"}"#,
        r#"PATCH /kv/fast/_metadata {"acks":1}"#,
        "PUT /v1/kv/c 3",
        "DELETE /v1/kv/c",
    ] {
        write_to_two_disks(&first, line).await;
    }
    for line in ["PUT /kv/a?acks=1 4", "PUT /kv/fast/a 5"] {
        assert_eq!(copies(&first, line).await, Some(1), "{line}");
    }
    for read in [r#"POST /kv/_batch {"items":[{"op":"get","key":"a"}]}"#, "POST /kv/a/_validate 1"]
    {
        assert_eq!(copies(&first, read).await, None, "{read}");
    }
    // The metadata of one key does not decide for the other.
    write_to_two_disks(&first, BATCH).await;
    first.kill();
    assert_eq!(second.text("last").await.as_deref(), Some("2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_waits_for_a_member_that_hangs_and_succeeds_without_it() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>(SLOW_DETECTION).map(|home| home.start());
    all_connected(&[&first, &second]).await;
    write_to_two_disks(&first, "PUT /kv/a 1").await;
    let while_frozen = async {
        let began = monotonic();
        assert_eq!(copies(&first, "PUT /kv/a 2").await, Some(1));
        assert!(began.elapsed() >= Duration::from_secs(1));
        assert_eq!(copies(&first, BATCH).await, Some(1));
    };
    second.frozen(Box::pin(while_frozen)).await;
    write_to_two_disks(&first, "PUT /kv/a 3").await;
    second.kill();
    assert_eq!(copies(&first, "PUT /kv/a 4").await, Some(1));
}
