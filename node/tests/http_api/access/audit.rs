//! Entries of the tamper-evident log for requests, allowed and denied.

use std::net::Ipv6Addr;

use kvs_core::audit::{Entry, Event, Outcome, Subject};
use kvs_core::{Right, TokenId, UserId};
use kvs_storage::audit_log::layout;
use kvs_storage::store::{Batch, Column, Flush};
use serde_json::{Value, json};

use crate::access::harness::SecuredNode;

async fn user(node: &SecuredNode, name: &str) -> Subject {
    Subject::User(node.user_id(name).await.parse::<UserId>().unwrap())
}

/// The entries from `from` on, without what the tests do not compare.
fn events(entries: &[Entry], from: usize) -> Vec<(Event, Subject, Outcome)> {
    entries[from..].iter().map(|entry| (entry.event, entry.subject, entry.outcome)).collect()
}

#[tokio::test]
async fn every_denial_names_the_user_and_the_missing_right() {
    let node = SecuredNode::start().await;
    let ann = node.user("ann", &["read", "write"]).await;
    let by_ann = user(&node, "ann").await;
    node.as_root("PUT /kv/home/x", "1").await.expect(201);
    node.set("home", json!({ "mode": "cdwr--------" })).await;
    for (line, body, status, right) in [
        ("GET /kv/home/x", "", 404, Right::Read),
        ("HEAD /kv/home/x", "", 404, Right::Read),
        ("GET /kv/home/x/_history", "", 404, Right::Read),
        ("GET /kv/home/x/_metadata", "", 404, Right::Read),
        ("PUT /kv/home/x", "2", 403, Right::Write),
        ("PATCH /kv/home/x", "{}", 404, Right::Read),
        ("DELETE /kv/home/x", "", 403, Right::Delete),
        ("PATCH /kv/home/x/_metadata", r#"{"mode":0}"#, 404, Right::Write),
        ("GET /api/users", "", 403, Right::ReadUsers),
        ("POST /cluster/drain", "", 403, Right::UpdateCluster),
        ("GET /api/audit", "", 403, Right::ReadAudit),
        ("GET /kv/_system/users/ann", "", 403, Right::Read),
    ] {
        let before = node.entries().await.len();
        node.call(&ann, line, body).await.expect(status);
        let events = events(&node.entries().await, before);
        let denied = [(Event::Denial(right), by_ann, Outcome::Refused)];
        assert_eq!(events, denied, "{line}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_batch_has_a_denial_for_each_item_that_is_denied() {
    let node = SecuredNode::start().await;
    let ann = node.user("ann", &["read", "write"]).await;
    let by_ann = user(&node, "ann").await;
    node.as_root("PUT /kv/home/x", "1").await.expect(201);
    node.set("home", json!({ "mode": "cdwr--------" })).await;
    let before = node.entries().await.len();
    let items = json!({ "items": [
        { "op": "get", "key": "home/x" },
        { "op": "get", "key": "home/never" },
        { "op": "put", "key": "home/x", "value": 1 },
        { "op": "delete", "key": "home/x" },
        { "op": "get", "key": "_system/users/ann" },
    ]});
    node.call(&ann, "POST /kv/_batch", items.to_string()).await.expect(200);
    let mut rights: Vec<Right> = Vec::new();
    for (event, subject, outcome) in events(&node.entries().await, before) {
        let Event::Denial(right) = event else { panic!("{event:?}") };
        assert_eq!((subject, outcome), (by_ann, Outcome::Refused));
        rights.push(right);
    }
    rights.sort_unstable();
    assert_eq!(rights, [Right::Read, Right::Write, Right::Write, Right::Delete]);
    node.stop().await;
}

#[tokio::test]
async fn administrative_requests_are_logged_with_their_outcome() {
    let node = SecuredNode::start().await;
    let root = user(&node, "root").await;
    let before = node.entries().await.len();
    node.as_root("POST /api/users", r#"{"name":"ann"}"#).await.expect(201);
    node.as_root("POST /api/users", r#"{"name":"ann"}"#).await.expect(409);
    node.as_root("GET /api/users", "").await.expect(200);
    node.by_socket("POST /cluster/mode", r#"{"mode":"read_only"}"#).await.expect(200);
    let events = events(&node.entries().await, before);
    assert!(matches!(events[0], (Event::Write(_), by, Outcome::Done) if by == root), "{events:?}");
    let rest = [
        (Event::Admin(Right::CreateUsers), root, Outcome::Done),
        (Event::Admin(Right::CreateUsers), root, Outcome::Failed),
        (Event::Admin(Right::UpdateCluster), Subject::Socket, Outcome::Done),
    ];
    assert_eq!(events[1..], rest);
    node.stop().await;
}

#[tokio::test]
async fn the_first_accounts_and_the_first_token_are_logged_as_the_nodes_own() {
    let node = SecuredNode::start().await;
    let events = events(&node.entries().await, 0);
    assert_eq!(events[0].0, Event::Started);
    assert!(events.len() > 5, "{events:?}");
    let of_accounts = |(event, subject, _): &(Event, Subject, Outcome)| match event {
        Event::Write(_) => *subject == Subject::Node,
        // These come with the cluster file, so no node wrote them.
        Event::AccountApplied(_) => matches!(subject, Subject::Peer(_)),
        _ => false,
    };
    assert!(events[1..].iter().all(of_accounts), "{events:?}");
    node.stop().await;
}

#[tokio::test]
async fn use_of_an_administrators_token_is_logged_once_a_minute() {
    let node = SecuredNode::start().await;
    let ann = node.user("ann", &["read", "write"]).await;
    let token: TokenId = node.id_of(&node.root).await.parse().unwrap();
    let root = user(&node, "root").await;
    for _ in 0..2 {
        for key in ["a", "b"] {
            node.as_root(&format!("PUT /kv/{key}"), "1").await;
            node.call(&ann, &format!("GET /kv/{key}"), "").await.expect(200);
        }
        node.advance(std::time::Duration::from_mins(1));
    }
    let entries = events(&node.entries().await, 0);
    let uses: Vec<_> =
        entries.iter().filter(|(event, ..)| matches!(event, Event::TokenUse(_))).collect();
    let used = (Event::TokenUse(token), root, Outcome::Done);
    assert_eq!(uses, [&used, &used]);
    node.stop().await;
}

#[tokio::test]
async fn failed_logins_are_counted_by_address() {
    let node = SecuredNode::start().await;
    let before = node.entries().await.len();
    for _ in 0..20 {
        node.call("", "GET /kv/a", "").await.expect(401);
        node.call("garbage", "DELETE /kv/a", "").await.expect(401);
    }
    let address = Subject::Address("::ffff:10.0.0.7".parse::<Ipv6Addr>().unwrap().octets());
    let events = events(&node.entries().await, before);
    let mut counted = 0;
    for (event, subject, outcome) in events {
        let Event::LoginFailures(count) = event else { panic!("{event:?}") };
        assert_eq!((subject, outcome), (address, Outcome::Refused));
        counted += count;
    }
    assert_eq!(counted, 40);
    node.stop().await;
}

#[tokio::test]
async fn an_auditor_lists_the_events_of_a_key_and_its_metadata() {
    let node = SecuredNode::start().await;
    let auditor = node.user("auditor", &["admin:audit:read"]).await;
    let (ann, root) = (node.user("ann", &["read"]).await, node.user_id("root").await);
    node.as_root("PUT /kv/a", "1").await.expect(201);
    node.set("a", json!({ "mode": "cdwr--------" })).await;
    node.call(&ann, "GET /kv/a", "").await.expect(404);
    node.as_root("PUT /kv/other", "1").await.expect(201);
    node.as_root("DELETE /kv/a", "").await.expect(204);
    // The first call writes the counted events, the second signs them.
    node.entries().await;
    node.entries().await;
    let listed = node.call(&auditor, "GET /api/audit?key=a&proofs", "").await.expect(200).json();
    let summary = |entry: &Value| {
        let text = |name: &str| entry[name].as_str().unwrap().to_owned();
        (text("event"), text("subject"))
    };
    let listed: Vec<_> = listed["entries"].as_array().unwrap().iter().map(summary).collect();
    let (root, ann) = (format!("user:{root}"), format!("user:{}", node.user_id("ann").await));
    let expected = [("write", &root), ("metadata", &root), ("denial", &ann), ("delete", &root)];
    let expected = expected.map(|(event, subject)| (event.to_owned(), subject.clone()));
    assert_eq!(listed, expected);
    node.by_socket("GET /api/audit/head", "").await.expect(200);
    node.call("", "GET /api/audit", "").await.assert_kind(401, "credentials-missing");
    node.stop().await;
}

#[tokio::test]
async fn entries_say_which_account_was_changed_and_how_also_after_its_deletion() {
    let node = SecuredNode::start().await;
    let from = node.entries().await.len();
    let token = node.id_of(&node.user("backdoor", &["read"]).await).await;
    for (line, body) in [
        ("POST /api/groups", r#"{"name":"ops"}"#),
        ("PUT /api/groups/ops/members/backdoor", ""),
        ("PATCH /api/users/backdoor", r#"{"scopes":["write"],"disabled":true}"#),
        ("DELETE /api/groups/ops", ""),
        ("DELETE /api/users/backdoor", ""),
        ("POST /api/users", r#"{"name":"ann"}"#),
        ("DELETE /api/users/ann/tokens", ""),
        ("PUT /api/edges/shop", r#"{"pull":["a"]}"#),
        ("PUT /api/edges/shop", r#"{"route":{"hub":["http://hub.test"]}}"#),
    ] {
        assert!(node.as_root(line, body).await.status.is_success(), "{line}");
    }
    let changes = async || {
        let page = node.by_socket(&format!("GET /api/audit?from={from}"), "").await;
        let page = page.expect(200).json();
        let by_root = page["entries"].as_array().unwrap().iter().filter(|it| it["user"] == "root");
        let text =
            |it: &Value| Some(format!("{}: {}", it["account"].as_str()?, it["change"].as_str()?));
        by_root.filter_map(text).collect::<Vec<_>>()
    };
    let listed = changes().await;
    for expected in [
        "user backdoor: created with scopes [read]",
        &format!("token {token} of user backdoor: created with scopes [read]"),
        "group ops: created with scopes []",
        "user backdoor in group ops: added",
        "user backdoor: disabled, scopes changed from [read] to [write]",
        "user backdoor in group ops: removed",
        "group ops: deleted",
        "user backdoor: deleted",
        "all tokens of user ann: revoked",
        "edge shop: invited, pulled prefixes set to [a]",
        "edge shop: invited, addresses set to [http://hub.test]",
    ] {
        assert!(listed.iter().any(|change| change == expected), "{expected} in {listed:#?}");
    }

    // The entry has signed the key of its record, so a note cannot blame another account.
    let mut batch = Batch::default();
    let forged = br#"{"key":"_system/users/innocent","change":"created"}"#;
    for entry in &node.entries().await[from..] {
        batch.put(Column::Audit, &layout::note(entry.sequence), forged);
    }
    node.running.node.database().store().write(&batch, Flush::Later).unwrap();
    assert_eq!(changes().await, [""; 0]);
    node.stop().await;
}

#[tokio::test]
async fn a_proof_that_needs_a_removed_archive_is_refused() {
    let node = SecuredNode::with(|settings| settings.audit_segment = 256).await;
    for batch in 0..6 {
        let item = |at| json!({ "op": "put", "key": format!("{batch}/{at}"), "value": 1 });
        let items: Vec<Value> = (0..100).map(item).collect();
        node.as_root("POST /kv/_batch", json!({ "items": items }).to_string()).await.expect(200);
    }
    node.entries().await;
    node.by_socket("GET /api/audit/head?since=100", "").await.expect(200);
    let folder = node.dir.path().join("audit");
    for archive in std::fs::read_dir(&folder).unwrap() {
        std::fs::remove_file(archive.unwrap().path()).unwrap();
    }
    let refused = node.by_socket("GET /api/audit/head?since=100", "").await;
    refused.assert_kind(404, "archive-absent");
    node.by_socket("GET /api/audit/head?since=256", "").await.expect(200);
    node.stop().await;
}
