//! What lists show of a token, and the problems of clients whose tokens expire.

use std::time::Duration;

use kvs_core::TokenId;
use kvs_core::token::{Claims, LASTING, UnixSeconds};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::access::harness::{SecuredNode, sign_with};
use crate::harness::START;
use crate::wait;

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// Starts a node with the user `till`.
async fn start() -> SecuredNode {
    let node = SecuredNode::start().await;
    let till = r#"{"name":"till","scopes":["read:catalog","write:sales"]}"#;
    node.by_socket("POST /api/users", till).await.expect(201);
    node
}

async fn create(node: &SecuredNode, user: &str, ttl: &str) -> String {
    let body = json!({ "user": user, "ttl": ttl }).to_string();
    let created = node.by_socket("POST /api/tokens", body).await.expect(201).json();
    created["token"].as_str().unwrap().to_owned()
}

fn id(token: &str) -> String {
    SecuredNode::claims(token).jti.to_string()
}

/// `null` if the token is not listed.
async fn listed(node: &SecuredNode, token: &str) -> Value {
    let page = node.by_socket("GET /api/tokens", "").await.expect(200).json();
    let found = page["items"].as_array().unwrap().iter().find(|item| item["id"] == id(token));
    found.cloned().unwrap_or_default()
}

async fn whoami(node: &SecuredNode, token: &str) -> u16 {
    node.call(token, "GET /api/whoami", "").await.status.as_u16()
}

/// Waits until the node has dealt with all uses so far, which it takes in their order.
async fn until_recorded(node: &SecuredNode) {
    let last = create(node, "root", "30d").await;
    assert_eq!(whoami(node, &last).await, 200);
    let is_recorded = async || listed(node, &last).await["last_used"].is_u64();
    wait::until("the use is recorded", is_recorded).await;
}

#[tokio::test]
async fn the_last_use_is_written_once_a_day_and_not_for_short_tokens() {
    let node = start().await;
    let [lasting, short] =
        [create(&node, "till", "never").await, create(&node, "till", "47h").await];
    assert_eq!(listed(&node, &lasting).await["last_used"], Value::Null);
    for (pause, expected) in [(0, START), (23, START), (1, START + 24 * 3_600_000)] {
        node.advance(pause * HOUR);
        assert_eq!([whoami(&node, &lasting).await, whoami(&node, &short).await], [200; 2]);
        until_recorded(&node).await;
        assert_eq!(listed(&node, &lasting).await["last_used"], expected);
    }
    let node = node.restarted().await;
    let [lasting, short] = [listed(&node, &lasting).await, listed(&node, &short).await];
    assert_eq!((&lasting["lasting"], &lasting["issued"]), (&json!(true), &json!(START)));
    assert!(lasting["last_used"].is_u64());
    assert_eq!((&short["lasting"], &short["last_used"]), (&json!(false), &Value::Null));
    node.stop().await;
}

#[tokio::test]
async fn a_use_lists_a_token_without_a_record_again_unless_it_was_revoked() {
    let node = start().await;
    let model = SecuredNode::claims(&create(&node, "till", "never").await);
    assert_eq!(model.exp, UnixSeconds(START / 1_000 + LASTING.as_secs()));
    let unlisted = || node.sign(&Claims { jti: TokenId::new(Uuid::new_v4()), ..model.clone() });
    let (kept, revoked) = (unlisted(), unlisted());
    assert_eq!(listed(&node, &kept).await, Value::Null);
    assert_eq!([whoami(&node, &kept).await, whoami(&node, &revoked).await], [200; 2]);
    node.by_socket(&format!("DELETE /api/tokens/{}", id(&revoked)), "").await.expect(204);
    until_recorded(&node).await;

    let kept = listed(&node, &kept).await;
    assert_eq!((&kept["user"], &kept["lasting"]), (&json!("till"), &json!(true)));
    assert_eq!([&kept["issued"], &kept["last_used"]], [START; 2]);
    assert_eq!((listed(&node, &revoked).await, whoami(&node, &revoked).await), (Value::Null, 401));
    node.stop().await;
}

#[tokio::test]
async fn a_list_shows_what_a_token_permits_now_and_omits_those_that_never_will() {
    let node = start().await;
    let (token, of_root) =
        (create(&node, "till", "never").await, create(&node, "root", "1h").await);
    assert_eq!(listed(&node, &token).await["scopes"], json!(["read", "write", "delete"]));
    for (change, effective) in [
        ("{}", json!(["read:catalog", "write:sales"])),
        (r#"{"scopes":["read","admin:*"]}"#, json!(["read"])),
        (r#"{"disabled":true}"#, json!([])),
    ] {
        node.by_socket("PATCH /api/users/till", change).await.expect(200);
        assert_eq!(listed(&node, &token).await["effective_scopes"], effective, "{change}");
    }
    node.by_socket("DELETE /api/users/till", "").await.expect(204);
    assert_eq!(listed(&node, &token).await, Value::Null);
    node.by_socket(&format!("GET /api/tokens/{}", id(&token)), "").await.expect(404);
    assert_eq!(listed(&node, &of_root).await["user"], "root");
    node.by_socket("POST /api/keys", r#"{"revoke_old":true}"#).await.expect(201);
    assert_eq!(listed(&node, &of_root).await, Value::Null);
    node.stop().await;
}

/// Presents a token three times, with this pause before each.
pub(super) async fn insist(node: &SecuredNode, token: &str, pause: Duration) {
    for _ in 0..3 {
        assert_eq!(node.problem("credential-expired").await, None);
        node.advance(pause);
        assert_eq!(whoami(node, token).await, 401);
    }
}

#[tokio::test]
async fn a_job_with_an_expired_token_is_named_to_administrators_until_it_has_a_new_one() {
    let node = start().await;
    let token = create(&node, "till", "1h").await;
    insist(&node, &token, HOUR).await;
    node.advance(HOUR);
    let cause = node.problem("credential-expired").await.unwrap();
    assert!(cause.contains(&format!("\"till\" uses the token {}", id(&token))), "{cause}");

    assert!(node.as_root("GET /health", "").await.text().contains("till"));
    let metrics = node.call("", "GET /metrics", "").await.expect(200).text();
    assert!(metrics.contains(r#"kvs_problems{code="credential-expired",severity="warning"} 1"#));
    assert!(!metrics.contains("till"));
    let reader = node.user("reader", &["read"]).await;
    for caller in ["", &reader] {
        assert!(!node.call(caller, "GET /health", "").await.expect(200).text().contains("till"));
    }
    create(&node, "till", "never").await;
    assert_eq!(node.problem("credential-expired").await, None);
    node.stop().await;
}

#[tokio::test]
async fn an_expired_token_is_no_problem_if_it_is_forged_or_revoked() {
    let node = start().await;
    let token = create(&node, "till", "1h").await;
    let kid = node.secrets().signing_key().id().to_owned();
    insist(&node, &sign_with(&[7; 32], &kid, &SecuredNode::claims(&token)), HOUR).await;
    insist(&node, &token, HOUR).await;
    assert!(node.problem("credential-expired").await.is_some());
    node.by_socket(&format!("DELETE /api/tokens/{}", id(&token)), "").await.expect(204);
    insist(&node, &token, HOUR).await;
    assert_eq!(node.problem("credential-expired").await, None);
    node.stop().await;
}

#[tokio::test]
async fn the_token_of_a_weekly_job_is_reported_before_it_expires_even_after_a_restart() {
    let node = start().await;
    let token = create(&node, "till", "30d").await;
    node.advance(21 * DAY);
    assert_eq!(whoami(&node, &token).await, 200);
    until_recorded(&node).await;
    assert_eq!(node.problem("credential-expiring").await, None);
    let node = node.restarted().await;
    node.advance(6 * DAY);
    assert!(node.problem("credential-expiring").await.unwrap().contains("\"till\""));
    create(&node, "till", "30d").await;
    assert_eq!(node.problem("credential-expiring").await, None);
    node.stop().await;
}
