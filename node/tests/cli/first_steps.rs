//! What a new user is told.

use crate::support::{Home, Machine, http, stderr};

#[tokio::test]
async fn a_compressed_value_is_refused_by_both_apis() {
    let node = Home::new("").start_ready().await;
    for route in ["kv", "v1/kv"] {
        let request =
            http().put(format!("{}/{route}/limit", node.url())).header("content-encoding", "gzip");
        assert_eq!(request.body("1").send().await.unwrap().status(), 415);
    }
}

#[tokio::test]
async fn a_first_request_learns_how_to_get_a_token_and_to_list_keys() {
    let node = Home::new("auth_enabled: true\n").start_ready().await;
    node.wait_until_ready().await;
    for (path, hint) in [
        ("kv/a", "kvs token create --root"),
        ("api/users", "kvs token create --root"),
        ("kv/", "/kv/_ls"),
    ] {
        let body = http()
            .get(format!("{}/{path}", node.url()))
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        assert!(body.contains(hint), "{body}");
    }
}

#[test]
fn the_hints_for_two_missing_files_give_a_cluster() {
    let machine = Machine::new();
    let ip = machine.ip("both");
    let urls = ["node1", "node2"].map(|name| {
        let hint = stderr(&machine.kvs(["start", name]).assert().failure());
        // Other programs may use the ports of the hints on 127.0.0.1.
        let line = hint.split('`').nth(1).unwrap().replace("127.0.0.1", &ip);
        let status = std::process::Command::new("sh")
            .args(["-c", &line])
            .current_dir(machine.path(""))
            .status();
        assert!(status.unwrap().success());
        machine.kvs(["start", name]).env("KVS__BIND_ADDRESS", &ip).assert().success();
        machine.status(name)["address"].clone()
    });
    assert_ne!(urls[0], urls[1]);
    machine.run(["put", "lamp", "1", "--acks", "2", "--local", "node2"]);
    assert_eq!(machine.run(["get", "lamp", "--local", "node1"]), "1\n");
}
