//! How often the node allocates memory for a request. Unlike a time, that number does not depend on the machine.
//!
//! All threads of the process are counted, so this program has a single test, whose client allocates nothing. The
//! allocations of RocksDB itself are not counted.

use std::alloc::System;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;

use kvs_api::http::server::Server;
use kvs_config::Settings;
use kvs_runtime::node::running::Running;
use kvs_system::time::SystemClock;
use kvs_testing::wait::{self, DEADLINE};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The median of so many requests includes neither background work nor the filling of caches.
const REQUESTS: usize = 201;

/// A connection of an ordinary user.
struct Connection {
    stream: TcpStream,
    token: String,
    response: Vec<u8>,
}

impl Connection {
    /// Creates the user, who owns the prefix `app`.
    fn open(address: SocketAddr, root_token: &str) -> Self {
        let run = |line: &str| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_kvs"));
            command.args(line.split(' ')).args(["--server", &format!("http://{address}")]);
            let output = command.args(["--token", root_token]).output().unwrap();
            assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap().trim().to_owned()
        };
        run("user create app --scope read --scope write");
        run("chmod cdwr--wr---r app");
        run("chown app app");
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        Self { stream, token: run("token create --user app"), response: vec![0; 1 << 20] }
    }

    fn request(&self, line: &str, body: &str) -> String {
        let (token, length) = (&self.token, body.len());
        let length =
            if length > 0 { format!("content-length: {length}\r\n") } else { String::new() };
        format!(
            "{line} HTTP/1.1\r\nhost: kvs\r\nauthorization: Bearer {token}\r\n{length}\r\n{body}"
        )
    }

    /// Returns the body of the response, which must be a success.
    fn send(&mut self, request: &str) -> &str {
        self.stream.write_all(request.as_bytes()).unwrap();
        let mut received = 0;
        loop {
            let count = self.stream.read(&mut self.response[received..]).unwrap();
            assert_ne!(count, 0, "the node has closed the connection");
            received += count;
            if whole_body(&self.response[..received]).is_some() {
                return whole_body(&self.response[..received]).unwrap();
            }
        }
    }

    fn allocations(&mut self, request: &str) -> usize {
        let mut counts = [(); REQUESTS].map(|()| {
            let region = Region::new(ALLOCATOR);
            self.send(request);
            let change = region.change();
            change.allocations + change.reallocations
        });
        counts.sort_unstable();
        counts[REQUESTS / 2]
    }
}

fn whole_body(response: &[u8]) -> Option<&str> {
    let (head, body) = str::from_utf8(response).unwrap().split_once("\r\n\r\n")?;
    assert!(head.starts_with("HTTP/1.1 20"), "{head}\n{body}");
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    (body.len() == length.parse::<usize>().unwrap()).then_some(body)
}

#[test]
fn requests_stay_within_their_budgets_of_allocations() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().to_owned();
    let settings = Settings { data_dir, port: 0, peer_port: Some(0), ..Settings::default() };
    let server = Server::bind(&settings).unwrap();
    let (address, clock) = (server.local_addr(), Arc::new(SystemClock));
    let running = Running::start_at(settings, clock, address).unwrap();
    let shutdown = CancellationToken::new();
    let serving = TaskTracker::new().spawn(server.serve(running.node.clone(), shutdown.clone()));
    let root_token = wait::block_until("the first token exists", || {
        let is_ready = running.node.database().authenticator().is_ready();
        std::fs::read_to_string(folder.path().join("root-token")).ok().filter(|_| is_ready)
    });

    let mut connection = Connection::open(address, root_token.trim());
    let value = format!("\"{}\"", "v".repeat(254));
    // Each key has a history, and their lengths differ.
    for number in (0..100).cycle().take(200) {
        let line = format!("PUT /kv/app/services/checkout/production/setting-{number}");
        connection.send(&connection.request(&line, &value));
    }
    let mut exceeded = Vec::new();
    for (line, body, shown_keys, budget) in [
        ("GET /kv/app/services/checkout/production/setting-7", "", 0, 15),
        ("PUT /kv/app/services/checkout/production/setting-7", &*value, 0, 40),
        ("GET /v1/kv/app/services/?recurse", "", 100, 50),
        ("GET /kv/app/services/_tree", "", 100, 50),
    ] {
        let request = connection.request(line, body);
        let count = connection.allocations(&request);
        assert_eq!(connection.send(&request).matches("/setting-").count(), shown_keys, "{line}");
        if count > budget {
            exceeded.push(format!("{line}: {count} allocations instead of at most {budget}"));
        }
    }

    drop(connection);
    shutdown.cancel();
    runtime.block_on(serving).unwrap();
    runtime.block_on(running.stop()).unwrap();
    assert!(exceeded.is_empty(), "{exceeded:#?}");
}
