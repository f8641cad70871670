//! Streams and commands show every atomic batch whole, or warn that they cannot.

use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::{Command, Key, RecordId};
use kvs_storage::{
    local, planted_conflict,
    store::{Flush, RocksOptions, RocksStore},
    writer::{Applier, RevisionLimits, Write},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::followers::User;
use crate::support::{DEADLINE, Home, Process, Site, all_connected, all_converged, http, wait};

const TEMPLATE: &str = "{{ get('app/a') }}={{ get('app/b') }}\n";
const WARNING: &str = "cannot prove that it has all writes of each batch";

async fn put_atomically(node: &Process, values: &[(&str, Value)]) {
    let put = |(key, value): &(&str, Value)| json!({ "op": "put", "key": key, "value": value });
    let body = json!({ "atomic": true, "items": values.iter().map(put).collect::<Vec<_>>() });
    let request = http().post(format!("{}/kv/_batch", node.url())).body(body.to_string());
    assert_eq!(request.send().await.unwrap().status(), 200);
}

/// Copies one key between two stopped nodes, as a repair that breaks off does.
pub(super) fn copy_version(key: &str, from: &Home, to: &Home) {
    let key = Key::client(key).or_else(|_| Key::system(key)).unwrap();
    let version = planted_conflict::read(&key, &from.data()).unwrap().unwrap();
    let (store, now) =
        (RocksStore::open(&to.data(), &RocksOptions::SMALL).unwrap(), version.timestamp.millis());
    let state = local::open(&store, &to.data(), now).unwrap();
    let mut applier = Applier::new(&state, RevisionLimits { count: 2, max_age: None });
    let write = Write { record: RecordId::value(key), command: Command::Merge(version) };
    applier.apply(&store, [write], &[], now, Flush::Synced).unwrap();
    local::close(&store, applier.last_sequence() + 1, applier.last_timestamp()).unwrap();
}

/// Returns the second of two nodes, which has half of a batch. The first one has all of it, and is stopped.
async fn node_with_half(homes: &[Home; 2]) -> Process {
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    put_atomically(&first, &[("app/a", json!(1)), ("app/b", json!(1)), ("other", json!(1))]).await;
    all_converged(&[&first, &second]).await;
    second.stop().await;
    put_atomically(&first, &[("app/a", json!(2)), ("app/b", json!(2))]).await;
    first.stop().await;
    copy_version("app/a", &homes[0], &homes[1]);
    homes[1].start_ready().await
}

/// A stream of all keys at and below a prefix.
struct Stream {
    response: reqwest::Response,
    text: String,
}

impl Stream {
    async fn open(node: &Process, prefix: &str, settle: u32) -> Self {
        let url = format!("{}/kv/{prefix}/_changes?after=start&values", node.url());
        let request = reqwest::Client::new().get(url).header("accept", "text/event-stream");
        let response = request.header("prefer", format!("settle={settle}")).send().await.unwrap();
        Self { response, text: String::new() }
    }

    /// Returns the text up to the next occurrence of `end`.
    async fn until(&mut self, end: &str) -> String {
        while !self.text.contains(end) {
            let chunk = timeout(DEADLINE, self.response.chunk()).await.unwrap().unwrap().unwrap();
            self.text.push_str(&String::from_utf8_lossy(&chunk));
        }
        let (before, rest) = self.text.split_once(end).unwrap();
        let before = before.to_owned();
        self.text.drain(..self.text.len() - rest.len());
        before
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_with_half_of_a_batch_is_not_whole_until_the_rest_arrives() {
    const SETTLED: &str = "event: settled\ndata: ";
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let second = node_with_half(&homes).await;
    let mut patient = Stream::open(&second, "app", 9_999).await;
    let mut hurried = Stream::open(&second, "app", 1).await;
    let listing = hurried.until(SETTLED).await;
    assert!(listing.split_once("event: caught-up").unwrap().1.contains(r#""whole":false"#));
    assert_eq!(hurried.until(",").await, r#"{"whole":false"#);
    // Other prefixes do not wait for that batch, nor for the member that is away.
    Stream::open(&second, "other", 9_999).await.until(r#"{"whole":true"#).await;

    let _first = homes[0].start();
    assert!(hurried.until(r#"{"whole":true"#).await.contains(r#""key":"app/b""#));
    let listing = patient.until("event: caught-up").await;
    assert_eq!(listing.matches(r#""data":2"#).count(), 2, "{listing}");
    assert!(!patient.until(r#"{"whole":true"#).await.contains("whole"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_stream_does_not_wait_again_for_a_proof_that_is_overdue() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let second = node_with_half(&homes).await;
    // Between two warnings, the node has waited for the proof as long as a stream does.
    let mut earlier = Stream::open(&second, "app", 3).await;
    for _ in 0..2 {
        earlier.until("event: settled").await;
    }
    drop(earlier);
    let mut stream = Stream::open(&second, "app", 3).await;
    stream.until(r#""key":"app/b""#).await;
    // A stream that waited would send this write first.
    second.put("app/later", "1").await;
    let listing = stream.until(r#"{"whole":false,"now":"#).await;
    assert!(!listing.contains("app/later"), "{listing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_warn_before_they_use_half_of_a_batch() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let second = node_with_half(&homes).await;
    let user = User::of(&[&second]);
    let render = user.render_with(TEMPLATE, &[]);
    let once = User::of(&[&second]).run(&["env", "app", "--timeout", "9s"]);
    assert_eq!(String::from_utf8_lossy(&once.stdout), "A=2\nB=1\n");
    assert!(String::from_utf8_lossy(&once.stderr).contains(WARNING), "{once:?}");
    render.prints("2=1").await;
    assert!(render.messages().contains(WARNING));

    let _first = homes[0].start();
    render.prints("2=2").await;
    render.reports("whole batches again").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_never_mix_two_batches_of_several_prefixes() {
    let site = Site::new();
    let node = site.home(1, "clustering_enabled: false\n").start_ready().await;
    // The padding takes several chunks of a stream.
    let write = async |number: u32| {
        let padding = json!("x".repeat(70_000));
        let values = [("one/a", json!(number)), ("one/padding", padding), ("two/b", json!(number))];
        put_atomically(&node, &values).await;
    };
    write(0).await;
    let user = User::of(&[&node]);
    let template = "{{ tree('one').a }}={{ get('two/b') }}\n";
    let render = user.render_with(template, &["--debounce", "0ms"]);
    render.prints("0=0").await;
    let is_done = AtomicBool::new(false);
    let writing = async {
        for number in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
            write(number).await;
        }
    };
    let reader = User::of(&[&node]);
    let read = move || (0..20).map(|_| reader.output(&["env", "one", "two", "--json"])).collect();
    let reading = async {
        let outputs: Result<Vec<String>, _> = kvs_system::task::spawn_blocking(read).await;
        wait::until("it has rendered often", async || render.output().lines().count() > 20).await;
        is_done.store(true, Ordering::Relaxed);
        outputs.unwrap()
    };
    for output in tokio::join!(writing, reading).1 {
        let variables: Value = serde_json::from_str(&output).unwrap();
        assert_eq!(variables["A"], variables["B"]);
    }
    let output = render.output();
    let lines = output.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    for (a, b) in lines.map(|line| line.split_once('=').unwrap()) {
        assert_eq!(a, b);
    }
}
