//! Thousands of simulated bindings, which keep a stream open and answer roll calls.
//!
//! They share the cores with the nodes, so they keep no values, and only search their streams for the ids of roll calls.

use std::{
    convert::Infallible,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use anyhow::{Context, Result, ensure};
use kvs_load::number::float_len;
use serde::Deserialize;
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpSocket, TcpStream},
    sync::Semaphore,
    task::JoinSet,
    time::Instant,
};

use crate::{
    target::Endpoint,
    watchers::{WATCHED, own_address},
};

/// How many answers are under way at once. One more connection for each of 10,000 instances would exceed the 14,000 open
/// files that the benchmark requires.
pub const ANSWERS_AT_ONCE: u32 = 3_000;

/// The preferences of a binding, and those of a copy that answers no roll calls.
pub const INSTANCE: &str = "settle=10, instance";
pub const PLAIN_COPY: &str = "settle=10";

/// Clients with the same preferences, which disconnect on drop.
#[derive(Debug)]
pub struct Instances {
    tasks: JoinSet<Result<Infallible>>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// What all clients have sent and received.
    bytes: AtomicUsize,
    answers: Semaphore,
    last_answer: Mutex<Instant>,
}

struct Instance {
    number: u32,
    node: Endpoint,
    shared: Arc<Shared>,
}

impl Instances {
    /// Opens streams of [`WATCHED`] on the nodes in turn. Waits for each, so that no queue of connections overflows.
    pub async fn connect(nodes: &[Endpoint], count: u32, preferences: &str) -> Result<Self> {
        let answers = Semaphore::new(ANSWERS_AT_ONCE as usize);
        let last_answer = Mutex::new(Instant::now());
        let shared = Arc::new(Shared { bytes: AtomicUsize::new(0), answers, last_answer });
        let target = format!("GET /kv/{WATCHED}/_changes");
        let headers = format!("accept: text/event-stream\r\nprefer: {preferences}\r\n\r\n");
        let mut tasks = JoinSet::new();
        for (number, &node) in (0..count).zip(nodes.iter().cycle()) {
            let instance = Instance { number, node, shared: shared.clone() };
            let stream = instance.request(&target, &headers).await?;
            tasks.spawn(instance.follow(stream));
        }
        Ok(Self { tasks, shared })
    }

    /// Fails if a client has lost its stream, or a node has refused an answer.
    pub fn check(&mut self) -> Result<()> {
        let Some(end) = self.tasks.try_join_next() else { return Ok(()) };
        match end?.context("a simulated instance failed")? {}
    }

    /// Waits until each answer that is under way has its response, and returns the time of the last response.
    pub async fn wait_for_answers(&self) -> Result<Instant> {
        let _all_turns = self.shared.answers.acquire_many(ANSWERS_AT_ONCE).await?;
        Ok(*self.shared.last_answer.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The bytes that an average client has sent and received since the last call.
    pub fn take_bytes(&self) -> f64 {
        float_len(self.shared.bytes.swap(0, Relaxed)) / float_len(self.tasks.len())
    }
}

impl Instance {
    async fn follow(self, mut stream: BufReader<TcpStream>) -> Result<Infallible> {
        loop {
            for call in calls_in(&self.read_line(&mut stream).await?)? {
                self.answer(&call).await?;
            }
        }
    }

    /// Uses a new connection, as a binding must whose only one is taken by its stream.
    async fn answer(&self, call: &str) -> Result<()> {
        let _turn = self.shared.answers.acquire().await?;
        let instance = format!(
            r#"{{"name":"web-{}","prefixes":["{WATCHED}"],"uptime":60000,"age":0,"state":"running"}}"#,
            self.number
        );
        let body = format!(r#"{{"call":"{call}","instances":[{instance}]}}"#);
        let length = body.len();
        let rest =
            format!("content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}");
        self.request("POST /api/instances", &rest).await?;
        *self.shared.last_answer.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        Ok(())
    }

    /// Connects, sends a request that ends with `rest`, and reads the head of a successful response.
    async fn request(&self, target: &str, rest: &str) -> Result<BufReader<TcpStream>> {
        let Endpoint { address, token, .. } = self.node;
        let token = token.context("the node has no user")?;
        let request = format!(
            "{target} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n{rest}"
        );
        let socket = TcpSocket::new_v4()?;
        socket.bind(own_address(self.number))?;
        let mut socket = socket.connect(address).await?;
        socket.write_all(request.as_bytes()).await?;
        self.shared.bytes.fetch_add(request.len(), Relaxed);
        let mut response = BufReader::with_capacity(1_024, socket);
        let status = self.read_line(&mut response).await?;
        ensure!(status.starts_with("HTTP/1.1 2"), "{target} returned {}", status.trim_end());
        while self.read_line(&mut response).await? != "\r\n" {}
        Ok(response)
    }

    async fn read_line(&self, from: &mut (impl AsyncBufRead + Unpin)) -> Result<String> {
        let mut line = String::new();
        ensure!(from.read_line(&mut line).await? > 0, "the node closed the connection");
        self.shared.bytes.fetch_add(line.len(), Relaxed);
        Ok(line)
    }
}

/// The ids of the roll calls in a line of a stream.
fn calls_in(line: &str) -> Result<Vec<String>> {
    #[derive(Deserialize)]
    struct Settled {
        calls: Vec<String>,
    }
    match line.strip_prefix("data: ").filter(|data| data.contains(r#""calls":"#)) {
        Some(data) => Ok(serde_json::from_str::<Settled>(data)?.calls),
        None => Ok(Vec::new()),
    }
}
