//! Calls every route of the route table with every kind of credentials. A route without an example here fails the test.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_api::http::{Access, ROUTES, Route};
use kvs_core::token::{Claims, UnixSeconds};
use kvs_core::{Right, ScopeSet, TokenId, UserId};
use serde_json::json;
use uuid::Uuid;

use crate::access::harness::{SecuredNode, sign_with};
use crate::harness::{Response, START};

/// A valid call, and the status for a caller with permission.
struct Example {
    path: String,
    body: String,
    right: u16,
}

fn example(route: &Route, token: &str, is_member: bool) -> Example {
    let path = route.path.replace("{key}", "home/x").replace("{prefix}", "home");
    let path = path
        .replace("users/{name}", "users/bob")
        .replace("groups/{name}", "groups/team")
        .replace("edges/{name}", "edges/shop")
        .replace("enrolments/{name}", "enrolments/shops")
        .replace("{user}", "bob")
        .replace("{file}", "style.css")
        .replace("{token}", token);
    let nothing = || ("", String::new());
    let ((query, body), right) = match route.operation {
        "read_value" | "read_metadata" | "list_revisions" | "list_children" | "read_tree"
        | "export" | "list_changes" | "list_conflicts" | "livez" | "readyz" | "health" | "ca"
        | "members" | "metrics" | "openapi" | "docs" | "docs_script" | "docs_style"
        | "docs_start" | "cluster_drain" | "cluster_restart" | "list_users" | "read_user"
        | "list_groups" | "read_group" | "list_group_members" | "list_tokens" | "read_token"
        | "list_token_keys" | "whoami" | "list_backups" | "backup_status"
        | "list_audit_entries" | "audit_head" | "consul_read" | "consul_delete"
        | "consul_agent" | "consul_leader" | "consul_datacenters" | "consul_services"
        | "console" | "console_file" | "list_sign_ins" | "list_recent" | "list_retentions"
        | "list_schemas" | "list_violations" | "read_schema" | "list_edges" | "cluster_upgrade"
        | "read_usage" | "list_quotas" | "list_enrolments" | "cluster_store" | "list_rewrites" => {
            (nothing(), 200)
        }
        "sign_in" => {
            let code = json!({
                "issuer": "https://nobody.example",
                "code": "x",
                "code_verifier": "x",
                "redirect_uri": "https://kvs.example/console/",
            });
            (("", code.to_string()), 401)
        }
        // The token of root is not from a sign-in.
        "sign_out" => (nothing(), 422),
        "preview_rollback" | "rollback" => (("?to=1", String::new()), 200),
        "deploy" => (("?dry_run", r#"{"id":"d-2","previous":"d-1"}"#.to_owned()), 200),
        "patch_deployment" => (("", r#"{"state":"applied"}"#.to_owned()), 200),
        "list_deployments" | "read_deployment" | "release_prefix" | "read_delivery"
        | "lift_holds" | "revoke_user_tokens" => (nothing(), 200),
        "read_roll_call" => (("?id=c-1", String::new()), 404),
        "answer_roll_call" => (
            ("", r#"{"instances":[{"name":"a","prefixes":["home"],"state":"failed"}]}"#.to_owned()),
            204,
        ),
        "erase_history" => (("?dry_run", String::new()), 200),
        "set_quota" => (("", r#"{"max_keys":1000}"#.to_owned()), 204),
        "set_retention" => (("", r#"{"period":"1d"}"#.to_owned()), 204),
        "set_schema" | "validate_value" | "check_reversals" => (("", "{}".to_owned()), 200),
        "invite_edge" => (("", r#"{"pull":["home"]}"#.to_owned()), 200),
        "update_edges" => (("", r#"{"pattern":"*","add_pull":["home"]}"#.to_owned()), 200),
        "create_enrolment" => {
            (("", r#"{"names":"*","grant":{"pull":["home"]},"uses":1,"ttl":"1h"}"#.to_owned()), 200)
        }
        "mirror_login" => (("", r#"{"name":"shop","secret":"x"}"#.to_owned()), 409),
        "mirror" => (("", r#"{"read":["home/x"]}"#.to_owned()), 409),
        "parse_file" => (("?from=env", "A=1".to_owned()), 200),
        "console_root" | "console_without_slash" => (nothing(), 302),
        "delete_value"
        | "delete_user"
        | "delete_group"
        | "add_group_member"
        | "remove_group_member"
        | "delete_retention"
        | "delete_quota"
        | "delete_schema"
        | "revoke_token" => (nothing(), 204),
        "cluster_status" | "cluster_sync" if is_member => (nothing(), 200),
        // The node is the only member.
        "cluster_leave" | "cluster_rejoin" | "site_leave" | "site_rejoin" if is_member => {
            (nothing(), 409)
        }
        // The node has no cluster and no hub.
        "cluster_status" | "cluster_sync" | "cluster_leave" | "cluster_rejoin" | "site_leave"
        | "site_rejoin" | "download_backup" | "delete_backup" | "edge_status" | "leave_hub" => {
            (nothing(), 404)
        }
        // It is only for the admin socket.
        "check_hub" => (("", r#"{"invitation":"","is_known":false}"#.to_owned()), 422),
        "cluster_merge" => (("", "no versions".to_owned()), 422),
        "create_backup" => (nothing(), 202),
        "site_forget" => (("", r#"{"site":"x"}"#.to_owned()), 404),
        "cluster_forget" | "acknowledge_rewrite" => (("", r#"{"node":"x"}"#.to_owned()), 404),
        "write_value" | "consul_write" => (("", "1".to_owned()), 200),
        "patch_value" => (("", "2".to_owned()), 200),
        "batch" => (("", r#"{"items":[{"op":"get","key":"home/x"}]}"#.to_owned()), 200),
        "copy_keys" | "move_keys" => {
            (("", r#"{"from":"home/x","to":"home/y","replace":true}"#.to_owned()), 200)
        }
        "restore_revision" => (("", json!({ "uuid": Uuid::nil() }).to_string()), 404),
        "patch_metadata" | "replace_metadata" => (("", r#"{"ttl":"1h"}"#.to_owned()), 200),
        "cluster_mode" => (("", r#"{"mode":"normal"}"#.to_owned()), 200),
        "create_user" | "create_group" => (("", r#"{"name":"new"}"#.to_owned()), 201),
        "update_user" | "update_group" => (("", r#"{"scopes":["read"]}"#.to_owned()), 200),
        "create_token" | "rotate_token_keys" | "start_roll_call" => (("", "{}".to_owned()), 201),
        "read_group_id" => (("?key=home/x", String::new()), 200),
        "explain" => (("?key=home/x&action=read", String::new()), 200),
        other => panic!("the route {other} has no example here: say how it is called rightly"),
    };
    Example { path: format!("{path}{query}"), body, right }
}

/// Returns headers with invalid credentials, and the type of the problem for each.
fn bad_credentials(node: &SecuredNode) -> Vec<(&'static str, String, &'static str)> {
    let good = SecuredNode::claims(&node.root);
    let secrets = node.secrets();
    let (kid, seed) = (secrets.signing_key().id(), secrets.signing_key().seed());
    let bearer = |token: String| format!("Bearer {token}");
    let sign = |claims: Claims| bearer(sign_with(seed, kid, &claims));
    let (_, rest) = node.root.split_once('.').unwrap();
    let (payload, _) = rest.split_once('.').unwrap();
    let with_header = |alg: &str, signature: &[u8]| {
        let header = json!({ "alg": alg, "typ": "JWT", "kid": kid }).to_string();
        bearer(format!("{}.{payload}.{}", BASE64.encode(header), BASE64.encode(signature)))
    };
    let public = {
        use aws_lc_rs::signature::KeyPair as _;
        let pair = aws_lc_rs::signature::Ed25519KeyPair::from_seed_unchecked(seed).unwrap();
        pair.public_key().as_ref().to_vec()
    };
    let hs256 = {
        let header = json!({ "alg": "HS256", "typ": "JWT", "kid": kid }).to_string();
        let signed = format!("{}.{payload}", BASE64.encode(header));
        let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &public);
        let tag = aws_lc_rs::hmac::sign(&key, signed.as_bytes());
        bearer(format!("{signed}.{}", BASE64.encode(tag.as_ref())))
    };
    let expired = Claims { exp: UnixSeconds(START / 1000), ..good.clone() };
    let stranger = UserId::new(Uuid::from_u128(77));
    let mut flipped = node.root.clone().into_bytes();
    let at = flipped.len() - 10;
    flipped[at] = if flipped[at] == b'A' { b'B' } else { b'A' };
    vec![
        ("garbage", bearer("garbage".to_owned()), "token-malformed"),
        ("three parts of nothing", bearer("..".to_owned()), "token-malformed"),
        ("another scheme", "Basic cm9vdDpyb290".to_owned(), "credentials-malformed"),
        ("no scheme", node.root.clone(), "credentials-malformed"),
        ("expired", sign(expired), "token-expired"),
        ("for another cluster", sign(Claims { aud: "x".into(), ..good.clone() }), "token-audience"),
        ("of another issuer", sign(Claims { iss: "x".into(), ..good.clone() }), "token-issuer"),
        ("of an unknown key", bearer(sign_with(seed, "0123", &good)), "token-key"),
        ("of another's key", bearer(sign_with(&[5; 32], kid, &good)), "token-signature"),
        ("one letter changed", bearer(String::from_utf8(flipped).unwrap()), "token-signature"),
        ("unsigned", with_header("none", b""), "token-algorithm"),
        ("HS256 with the public key", hs256, "token-algorithm"),
        ("of an unknown user", sign(Claims { sub: stranger, ..good }), "token-user"),
    ]
}

/// Returns whether the route checks credentials.
fn looks(route: &Route) -> bool {
    !matches!(route.access, Access::Public | Access::PublicIf(_))
}

#[track_caller]
fn expect(what: &str, route: &Route, answer: &Response, status: u16, kind: &str) {
    if route.path.starts_with("/v1/") && !kind.is_empty() {
        return expect_text(what, route, answer, kind);
    }
    let found = (answer.status.as_u16(), answer.kind());
    let wanted = (status, kind.to_owned());
    let kind_counts = !kind.is_empty();
    let same = found.0 == wanted.0 && (!kind_counts || found.1 == wanted.1);
    assert!(same, "{} with {what}: {found:?}, not {wanted:?}: {}", route.operation, answer.text());
}

/// Consul's clients get texts, and 403 for every denial.
#[track_caller]
fn expect_text(what: &str, route: &Route, answer: &Response, kind: &str) {
    let is_invalid = kind.starts_with("token-") || kind == "credentials-malformed";
    let begin = if is_invalid { "ACL not found" } else { "Permission denied" };
    let is_same = answer.status == 403 && answer.text().starts_with(begin);
    assert!(is_same, "{} with {what}: {answer:?}, not {begin}", route.operation);
}

/// Creates the keys and accounts of the examples.
async fn prepare(node: &SecuredNode) -> String {
    node.as_root("PUT /kv/home/x", "1").await;
    node.as_root("PUT /kv/home/x/_metadata", "{}").await.expect(200);
    node.as_root("PUT /kv/home/_schema", "{}").await.expect(200);
    node.as_root("POST /kv/home/_deployments", r#"{"id":"d-1"}"#).await;
    for (list, name) in [("users", "bob"), ("groups", "team")] {
        node.as_root(&format!("POST /api/{list}"), json!({ "name": name }).to_string()).await;
        node.as_root(&format!("DELETE /api/{list}/new"), "").await;
    }
    node.as_root("PUT /api/groups/team/members/bob", "").await.expect(204);
    let made = node.as_root("POST /api/tokens", r#"{"user":"bob"}"#).await.expect(201);
    made.json()["id"].as_str().unwrap().to_owned()
}

/// Creates a token of root with these scopes.
fn limited(node: &SecuredNode, scopes: ScopeSet) -> String {
    let jti = TokenId::new(Uuid::new_v4());
    node.sign(&Claims { scopes, jti, ..SecuredNode::claims(&node.root) })
}

#[tokio::test]
async fn every_route_authorizes_every_kind_of_credentials() {
    check_every_route(true).await;
}

#[tokio::test]
async fn the_same_applies_without_clustering() {
    check_every_route(false).await;
}

async fn check_every_route(is_member: bool) {
    let node = SecuredNode::with(|settings| {
        settings.clustering_enabled = is_member;
        // One client sends thousands of invalid credentials.
        settings.rate_limiting_enabled = false;
    })
    .await;
    let revoked = node.token("root", None).await;
    let id = node.id_of(&revoked).await;
    node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
    let mut bad = bad_credentials(&node);
    bad.push(("revoked", format!("Bearer {revoked}"), "token-revoked"));
    // The log needs a signed head.
    node.entries().await;
    // A node that was asked to restart refuses some other calls.
    let mut routes: Vec<_> = ROUTES.iter().collect();
    routes.sort_by_key(|route| route.operation == "cluster_restart");
    for route in routes {
        let token = prepare(&node).await;
        let Example { path, body, right } = example(route, &token, is_member);
        let line = format!("{} {path}", route.method);
        for (what, header, kind) in &bad {
            let headers = [("authorization", header.as_str())];
            let answer = node.send(&line, &headers, body.clone()).await;
            if looks(route) {
                expect(what, route, &answer, 401, kind);
            } else {
                expect(what, route, &answer, right, "");
            }
        }
        let good = format!("Bearer {}", node.root);
        let twice = [("authorization", good.as_str()), ("authorization", good.as_str())];
        let answer = node.send(&line, &twice, body.clone()).await;
        let (status, kind) =
            if looks(route) { (401, "credentials-malformed") } else { (right, "") };
        expect("credentials twice", route, &answer, status, kind);

        let none = node.call("", &line, body.clone()).await;
        match route.access {
            Access::Public | Access::PublicIf(_) | Access::PublicInPart => {
                expect("nothing", route, &none, right, "");
            }
            _ => expect("nothing", route, &none, 401, "credentials-missing"),
        }
        for needed in route.rights() {
            let all_else: ScopeSet =
                Right::all().filter(|held| held != needed).map(kvs_core::Scope::of).collect();
            let token = limited(&node, all_else);
            let answer = node.call(&token, &line, body.clone()).await;
            expect("every right but the one", route, &answer, 403, "scope-missing");
            if needed.is_limitable() {
                let elsewhere = Right::all().map(|held| {
                    if held.is_limitable() { format!("{held}:elsewhere") } else { held.to_string() }
                });
                let token = limited(&node, ScopeSet::parse(elsewhere).unwrap());
                let answer = node.call(&token, &line, body.clone()).await;
                if FILTERED.contains(&route.operation) {
                    expect("another prefix", route, &answer, 200, "");
                    assert!(!answer.text().contains("home/x"), "{}", answer.text());
                } else {
                    expect("another prefix", route, &answer, 403, "scope-missing");
                }
            }
        }
        let enough: Vec<String> = route.rights().iter().map(ToString::to_string).collect();
        if !enough.is_empty() && route.operation.starts_with("list_") {
            let token = limited(&node, ScopeSet::parse(enough).unwrap());
            let answer = node.call(&token, &line, body.clone()).await;
            expect("the right alone", route, &answer, right, "");
        }
        let answer = node.as_root(&line, body).await;
        expect("what is right", route, &answer, right, "");
    }
    node.stop().await;
}

/// Operations on a key, with the mode bits that each needs and the status without them.
const BITS: [(&str, &[(char, u16)]); 12] = [
    ("read_value", &[('r', 404)]),
    ("write_value", &[('w', 403)]),
    ("patch_value", &[('r', 404), ('w', 403)]),
    ("delete_value", &[('d', 403)]),
    ("consul_read", &[('r', 404)]),
    ("consul_write", &[('w', 403)]),
    ("consul_delete", &[('d', 403)]),
    ("list_revisions", &[('r', 404)]),
    ("restore_revision", &[('r', 404)]),
    ("read_metadata", &[('r', 404)]),
    ("patch_metadata", &[('r', 404), ('w', 403)]),
    ("replace_metadata", &[('r', 404), ('w', 403)]),
];

/// Operations on many keys, which omit unreadable ones, or on none.
const FILTERED: [&str; 9] = [
    "list_retentions",
    "list_schemas",
    "list_children",
    "read_tree",
    "export",
    "list_changes",
    "list_conflicts",
    "consul_agent",
    "parse_file",
];

/// Operations that need a scope for their path, and whose status does not depend on modes.
const SCOPED: &[&str] = &[
    "deploy",
    "list_deployments",
    "read_deployment",
    "patch_deployment",
    "release_prefix",
    "read_delivery",
    "check_reversals",
    "lift_holds",
    "start_roll_call",
    "read_roll_call",
    "erase_history",
    "list_recent",
    "list_violations",
    "preview_rollback",
    "rollback",
    "set_retention",
    "delete_retention",
    "read_schema",
    "read_usage",
    "set_quota",
    "delete_quota",
    "set_schema",
    "delete_schema",
    "validate_value",
];

/// Operations that create a key.
const CREATING: [(&str, &str); 2] = [
    ("PUT /kv/home/new", "1"),
    ("POST /kv/_batch", r#"{"items":[{"op":"put","key":"home/new","value":1}]}"#),
];

#[tokio::test]
async fn without_the_create_bit_only_new_keys_are_denied() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read", "write", "delete"]).await;
    let owner = node.user_id("alice").await;
    for (mode, may) in [("-dwr--------", false), ("c--r--------", true)] {
        node.set("home", json!({ "owner": owner, "mode": mode })).await;
        for (line, body) in CREATING {
            let answer = node.call(&alice, line, body).await;
            let items = answer.json()["items"][0]["status"].as_u64();
            let status = items.unwrap_or_else(|| answer.status.as_u16().into());
            let wanted: &[u64] = if may { &[201] } else { &[403, 404] };
            assert!(wanted.contains(&status), "{mode} {line}: {}", answer.text());
            let there = node.as_root("GET /kv/home/new", "").await.status == 200;
            assert_eq!(there, may, "{mode} {line}");
            node.as_root("DELETE /kv/home/new", "").await;
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn each_cleared_mode_bit_denies_only_its_operations() {
    let node = SecuredNode::start().await;
    let alice = node.user("alice", &["read", "write", "delete"]).await;
    let owner = node.user_id("alice").await;
    for route in ROUTES.iter().filter(|route| matches!(route.access, Access::Keys(_))) {
        let found = BITS.iter().find(|(operation, _)| *operation == route.operation);
        let Some((_, needed)) = found else {
            let is_listed =
                FILTERED.contains(&route.operation) || SCOPED.contains(&route.operation);
            assert!(is_listed, "{} has no row", route.operation);
            continue;
        };
        for (at, bit) in ['c', 'd', 'w', 'r'].into_iter().enumerate() {
            node.as_root("PUT /kv/home/x", "1").await;
            // All bits of the owner except this one.
            let mut mode = "cdwr--------".to_owned();
            mode.replace_range(at..=at, "-");
            node.set("home/x", json!({ "owner": owner, "mode": mode })).await;
            let Example { path, body, right } = example(route, "", true);
            // Without an owner field, this would change the owner, which needs more than a bit.
            let body = match route.operation {
                "replace_metadata" => json!({ "owner": owner, "mode": mode }).to_string(),
                _ => body,
            };
            let answer = node.call(&alice, &format!("{} {path}", route.method), body).await;
            let denied = needed.iter().find(|(needs, _)| *needs == bit);
            let status = denied.map_or(right, |(_, status)| *status);
            expect(&format!("{bit} off"), route, &answer, status, "");
            node.as_root("PUT /kv/home/x/_metadata", "{}").await.expect(200);
        }
    }
    node.stop().await;
}
