//! Proxies and slow name servers on the way to a node.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::process::Command;
use std::thread;

use crate::support::{
    Foreground, LOCALHOST, Machine, NO_AUTH, namespace, one_line, stderr, stdout,
};

/// Sets this proxy and these exceptions, whatever those of the machine are.
fn variables(proxy: &str, exceptions: &str) -> [(&'static str, String); 2] {
    [("HTTP_PROXY", format!("http://ann:hunter2@{proxy}")), ("NO_PROXY", format!("a,{exceptions}"))]
}

#[test]
fn a_proxy_that_fails_or_refuses_is_named_without_its_password() {
    let machine = Machine::new();
    let refusing = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxies =
        [machine.address("absent"), refusing.local_addr().unwrap()].map(|at| at.to_string());
    let proxy = thread::spawn(move || {
        let (mut connection, _) = refusing.accept().unwrap();
        let lines = BufReader::new(&connection).lines().map(Result::unwrap);
        let request: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        connection.write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").unwrap();
        request
    });
    for proxy in proxies {
        let mut get = machine.kvs(["get", "a", "--server", "http://db.test:8080"]);
        let failed = get.envs(variables(&proxy, "")).assert().failure();
        one_line(&failed, [&format!("through the proxy http://{proxy}")]);
        assert!(!stderr(&failed).contains("hunter2"));
    }
    let credentials = "proxy-authorization: Basic YW5uOmh1bnRlcjI=".to_owned();
    assert!(proxy.join().unwrap().contains(&credentials));
}

#[test]
fn loopback_and_the_exceptions_are_reached_without_the_proxy() {
    let machine = Machine::new();
    let url = machine.start_with("node", &format!("{LOCALHOST}{NO_AUTH}"));
    let port = url.rsplit(':').next().unwrap();
    // This address leads to 127.0.0.1, but is no loopback address.
    let host = format!("0.0.0.0:{port}");
    let other = format!("http://{host}");
    let proxy = machine.address("absent").to_string();
    for (servers, exceptions, code) in [
        (format!("http://db.test:8080,{url}"), "", 0),
        (other.clone(), "fd00::/8, 0.0.0.0/8", 0),
        (other.clone(), &host, 0),
        (other.clone(), "*", 0),
        (other.clone(), "0.0.0.0:1", 3),
    ] {
        let mut ls = machine.kvs(["ls", "--server", &servers]);
        ls.envs(variables(&proxy, exceptions)).assert().code(code);
    }
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn commands_and_edges_outlast_a_slow_name_server() {
    namespace::run(&["--net"], |_| {
        let machine = Machine::new();
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
        let _silent = UdpSocket::bind("127.0.0.1:53").unwrap();
        // Each lookup of these names takes longer than any limit for a connection.
        for (name, text) in [
            ("resolv.conf", "nameserver 127.0.0.1\nsearch .\noptions timeout:11 attempts:1\n"),
            ("nsswitch.conf", "hosts: dns files\n"),
            ("hosts", "127.0.0.1 db.test down.test\n"),
        ] {
            let mut mount = Command::new("mount");
            mount.arg("--bind").arg(machine.file(name, text)).arg(format!("/etc/{name}"));
            assert!(mount.status().unwrap().success());
        }
        machine.start_with("hub", "bind_address: 127.0.0.1\n");
        let shop = machine.start("shop");
        machine.run(["put", "app/a", "1", "--local", "hub"]);
        let mut invite = machine.kvs(["edge", "invite", "shop", "--pull", "app", "--local", "hub"]);
        let invited = invite.args(["--hub", "http://db.test:8080"]).assert().success();
        machine.file("shop.edge", &stdout(&invited));

        let token = "--token-file=data-hub/root-token";
        let server = "--server=http://db.test:8080";
        let both = "--server=http://down.test:1,http://db.test:8080";
        // The watch may connect only after the last write.
        let watch = machine.spawn(["watch", "--after=start", server, token]);
        let mut watch = Foreground::new(watch);
        let commands = [
            machine.spawn(["get", "app/a", server, token]),
            machine.spawn(["get", "app/a", both, token]),
            machine.spawn(["env", "app", "--once", server, token, "--", "true"]),
            machine.spawn(["edge", "join", "shop.edge", "shop"]),
        ];
        for command in commands {
            let output = command.wait_with_output().unwrap();
            assert!(output.status.success(), "{output:?}");
        }
        machine.wait_for(&shop, "app/a", "1");
        machine.run(["put", "app/b", "2", "--local", "hub"]);
        watch.line_with("app/b");
    });
}
