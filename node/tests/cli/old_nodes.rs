//! Commands at a node whose release is too old for them.

use serde_json::json;

use super::pipelines::issuer::MockServer;
use crate::support::{Machine, one_line, stderr};

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_takes_changes_back_asks_nothing_of_a_node_that_is_too_old() {
    let (machine, node) = (Machine::new(), MockServer::start().await);
    node.respond_with("/livez", &json!({ "status": "ok", "mode": "normal", "version": "0.4.0" }));
    let commands = [["deployment", "undo", "shop", "--hold"], ["rollback", "shop", "--to", "1h"]];
    for command in commands {
        let failed = machine.kvs(command).args(["--server", &node.url]).assert().code(1);
        one_line(&failed, ["runs release 0.4.0", "needs 0.5 or later", "upgrade the node"]);
    }
    assert_eq!([node.requests().len(), node.request_count("/livez")], [commands.len(); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_names_the_members_that_are_too_old_for_it() {
    let (machine, node) = (Machine::new(), MockServer::start().await);
    let member = |name: &str, version: &str| {
        json!({
            "id": uuid::Uuid::nil(), "name": name, "state": "alive", "address": "", "joined": 0, "last_seen": 0,
            "version": version,
        })
    };
    node.respond_with("/livez", &json!({ "status": "ok", "mode": "normal", "version": "0.5.0" }));
    node.respond_with(
        "/members/",
        &json!({ "members": [member("db1", "0.5.0"), member("db2", "0.4.0")] }),
    );
    node.respond_with("/api/users/ann/tokens", &json!({ "revoked": [], "issued_for": [] }));
    node.fails("/api/users/ann/tokens?dry_run=true", 400);
    let revoked =
        machine.kvs(["token", "revoke", "--user", "ann", "--server", &node.url]).assert().success();
    assert!(stderr(&revoked).contains("until you upgrade them: db2"), "{revoked:?}");
    assert!(
        stderr(&revoked).contains("leaves valid what a revoked token has created"),
        "{revoked:?}"
    );
}
