//! A node whose limit of memory the kernel enforces.

use std::convert::identity;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use bytes::Bytes;
use futures_util::future::join_all;
use http_body_util::{BodyExt as _, Full};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::json;

use crate::support::{Foreground, KVS, Machine, fetch, noise, wait};

const LIMIT: u64 = 256 << 20;
const UPLOADS: usize = 200;

/// A control group with the [`LIMIT`], and no swap.
struct Group {
    folder: PathBuf,
}

impl Group {
    fn new() -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        // In version 2, a group with processes cannot have children with limits.
        let (parent, limit, swap) = match own.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, path)) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max", "memory.swap.max"),
        };
        let folder = PathBuf::from(parent).join(format!("kvs-test-{}", std::process::id()));
        fs::create_dir(&folder).unwrap();
        let group = Self { folder };
        fs::write(group.folder.join(limit), LIMIT.to_string()).unwrap();
        fs::write(group.folder.join(swap), "0").unwrap();
        group
    }

    fn start(&self, machine: &Machine) -> Foreground {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"echo $$ >"$1/cgroup.procs" && exec "$0" node1.yaml"#, KVS]);
        shell.arg(&self.folder).env_clear().env("HOME", machine.path("home"));
        Foreground::new(shell.current_dir(machine.path("")).stdout(Stdio::piped()).spawn().unwrap())
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        fs::remove_dir(&self.folder).unwrap();
    }
}

#[derive(Clone, Copy, Debug)]
enum Flood {
    WithLength,
    Chunked,
    Http2Connections,
    Http2Streams,
}

fn largest_batch() -> Bytes {
    let mut random = StdRng::seed_from_u64(1);
    let put = |at| json!({ "op": "put", "key": format!("busy/{at}"), "value": noise(&mut random, 16_700) });
    json!({ "items": (0..1_000).map(put).collect::<Vec<_>>() }).to_string().into()
}

/// Writes more small values than the row cache holds, in batches that are small enough to enter it.
async fn fill_cache(url: &str, token: &str) {
    let (client, mut random) = (reqwest::Client::new(), StdRng::seed_from_u64(2));
    for batch in 0..600 {
        let put = |at| json!({ "op": "put", "key": format!("{batch}/{at}"), "value": noise(&mut random, 256) });
        let body = json!({ "items": (0..200).map(put).collect::<Vec<_>>() }).to_string();
        let request = client.post(format!("{url}/kv/_batch")).bearer_auth(token).body(body);
        assert_eq!(request.send().await.unwrap().status(), 200);
    }
}

/// Returns the statuses, with 0 for a connection that broke.
async fn upload(flood: Flood, url: &str, token: &str, batch: &Bytes) -> Vec<u16> {
    let http2 = || reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let (plain, shared) = (reqwest::Client::new(), http2());
    let uploads = (0..UPLOADS).map(|_| {
        let (client, body) = match flood {
            Flood::WithLength => (plain.clone(), batch.clone().into()),
            // This hides the length.
            Flood::Chunked => {
                (plain.clone(), reqwest::Body::wrap(Full::new(batch.clone()).map_frame(identity)))
            }
            Flood::Http2Connections => (http2(), batch.clone().into()),
            Flood::Http2Streams => (shared.clone(), batch.clone().into()),
        };
        client.post(format!("{url}/kv/_batch")).bearer_auth(token).body(body).send()
    });
    let answers = join_all(uploads).await.into_iter();
    answers.map(|answer| answer.map_or(0, |answer| answer.status().as_u16())).collect()
}

/// Writes and reads small and large values until a request fails, and counts them.
async fn work_quietly(url: &str, token: &str, requests: &mut u64) -> String {
    let (client, url) = (reqwest::Client::new(), format!("{url}/kv/quiet/a"));
    let values = [10, 200_000].map(|bytes| json!("x".repeat(bytes)).to_string());
    let mut pace = kvs_system::time::ticks(std::time::Duration::from_millis(20));
    loop {
        for value in &values {
            for request in [client.put(&url).body(value.clone()), client.get(&url)] {
                pace.tick().await;
                let answer = async {
                    request.bearer_auth(token).send().await?.error_for_status()?.bytes().await
                };
                if let Err(error) = answer.await {
                    return format!("{error:?}");
                }
                *requests += 1;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root for a control group, and three minutes"]
async fn a_small_node_survives_many_large_uploads_and_serves_a_quiet_user() {
    let (group, machine) = (Group::new(), Machine::new());
    machine.configure("node1", "");
    let mut node = group.start(&machine);
    node.line_with("freed memory is returned to the system at once");
    let url = format!("http://{}", machine.address("node1"));
    wait::until("the node is ready", async || fetch(&format!("{url}/readyz")).await).await;
    let root = fs::read_to_string(machine.path("data-node1/root-token")).unwrap();
    let [busy, quiet] = ["busy", "quiet"].map(|name| {
        let (server, token) = (format!("--server={url}"), format!("--token={}", root.trim()));
        machine.run(["user", "create", name, "--scope=read", "--scope=write", &server, &token]);
        machine.run(["token", "create", "--user", name, &server, &token]).trim().to_owned()
    });
    fill_cache(&url, &quiet).await;
    let batch = largest_batch();
    for flood in [Flood::WithLength, Flood::Chunked, Flood::Http2Connections, Flood::Http2Streams] {
        let mut requests = 0;
        let statuses = tokio::select! {
            statuses = upload(flood, &url, &busy, &batch) => statuses,
            error = work_quietly(&url, &quiet, &mut requests) => panic!("{flood:?}: {error}"),
        };
        let written = statuses.iter().filter(|status| **status == 200).count();
        println!("{flood:?}: {written} batches were written beside {requests} quiet requests");
        assert!(statuses.iter().all(|it| [200, 408, 503, 0].contains(it)), "{statuses:?}");
        let single = reqwest::Client::new().post(format!("{url}/kv/_batch")).bearer_auth(&busy);
        assert_eq!(single.body(batch.clone()).send().await.unwrap().status(), 200, "{flood:?}");
    }
}
