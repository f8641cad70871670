//! Node processes, and requests to them.

use std::io::{BufRead as _, BufReader, Read};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use kvs_client::{
    BatchItem, BatchOutcome, Client, ClientError, ClusterStatus, Problem, Stored, Value,
};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::value::RawValue;

use crate::wait;

/// A running node; killed when dropped. If the test fails, its log is printed.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    address: SocketAddr,
    log: Arc<Mutex<String>>,
}

impl Process {
    /// Starts a node without waiting for it. `address` is its address for clients.
    pub(crate) fn spawn(mut command: Command, address: SocketAddr) -> Self {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = Arc::new(Mutex::default());
        collect(child.stdout.take().unwrap(), &log);
        collect(child.stderr.take().unwrap(), &log);
        Self { child, address, log }
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(&self.url(), None).unwrap()
    }

    /// Its output up to now.
    pub(crate) fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Waits for a line of output that contains all these words, and returns it.
    pub(crate) async fn logs<const N: usize>(&self, words: [&str; N]) -> String {
        let has = |line: &&str| words.iter().all(|word| line.contains(word));
        let what = format!("{} logs {words:?}", self.address);
        wait::until(&what, async || self.log().lines().find(has).map(str::to_owned)).await.0
    }

    /// Ends it with `kill -9`.
    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Ends it with SIGTERM, and returns its output. Its exit status must be 0.
    pub(crate) async fn stop(mut self) -> String {
        self.terminate();
        let status = self.wait_for_exit().await;
        assert!(status.success(), "the node stopped with {status}");
        self.log()
    }

    /// Ends it with SIGTERM, possibly before it handles signals: then the signal kills it.
    pub(crate) async fn stop_at_any_time(mut self) {
        self.terminate();
        let status = self.wait_for_exit().await;
        let too_early = status.signal() == Some(Signal::TERM.as_raw()) && self.log().is_empty();
        assert!(status.success() || too_early, "the node stopped with {status}: {}", self.log());
    }

    /// Sends it SIGTERM without waiting for its end.
    pub(crate) fn terminate(&self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
    }

    /// Freezes it while `during` runs. Its sockets stay open and take what is sent to them.
    pub(crate) async fn frozen<T>(&self, during: impl Future<Output = T>) -> T {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::STOP).unwrap();
        waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED).unwrap();
        let result = during.await;
        kill_process(pid, Signal::CONT).unwrap();
        result
    }

    /// Waits until it exits by itself.
    pub(crate) async fn wait_for_exit(&mut self) -> ExitStatus {
        wait::until("the node exits", async || self.child.try_wait().unwrap()).await.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Fails if it has exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            println!("=== output of {}:\n{}", self.address, self.log());
        }
    }
}

fn collect(pipe: impl Read + Send + 'static, log: &Arc<Mutex<String>>) {
    let log = log.clone();
    thread::spawn(move || {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            let mut log = log.lock().unwrap();
            log.push_str(&line);
            log.push('\n');
        }
    });
}

/// Requests that a test makes often. Writes are repeated while the node refuses them because of its
/// clock: that of a virtual machine jumps now and then.
impl Process {
    /// The body of a successful response to a GET request.
    pub(crate) async fn fetch(&self, path: &str) -> Option<Vec<u8>> {
        let response = reqwest::get(format!("{}{path}", self.url())).await.ok()?;
        let response = response.error_for_status().ok()?;
        response.bytes().await.ok().map(Vec::from)
    }

    /// Nothing until the node belongs to a cluster.
    pub(crate) async fn status(&self) -> Option<ClusterStatus> {
        serde_json::from_slice(&self.fetch("/cluster").await?).unwrap()
    }

    pub(crate) async fn wait_for_status(
        &self,
        what: &str,
        condition: impl Fn(&ClusterStatus) -> bool,
    ) -> ClusterStatus {
        let what = format!("the status of {} shows {what}", self.address);
        wait::until(&what, async || self.status().await.filter(&condition)).await.0
    }

    /// Waits until its readiness probe succeeds.
    pub(crate) async fn wait_until_ready(&self) {
        let what = format!("{} is ready", self.address);
        wait::until(&what, async || self.client().readyz().await.ok()?.then_some(())).await;
    }

    /// Waits until it lists this number of members, all of them alive.
    pub(crate) async fn wait_for_members(&self, count: usize) {
        let what = format!("{} lists {count} members, all alive", self.address);
        let alive = async || {
            let members = self.client().members().await.ok()?.members;
            let alive = members.iter().filter(|member| member.state == "alive").count();
            (members.len() == count && alive == count).then_some(())
        };
        wait::until(&what, alive).await;
    }

    pub(crate) async fn put(&self, key: &str, json: &str) {
        let put = async || unless_clock_ahead(self.client().put(key, self::json(json)).await);
        wait::until(&format!("{key} is written"), put).await;
    }

    pub(crate) async fn delete(&self, key: &str) {
        let delete = async || unless_clock_ahead(self.client().delete(key).await);
        wait::until(&format!("{key} is deleted"), delete).await;
    }

    /// Writes `count` keys in batches.
    pub(crate) async fn fill(&self, folder: &str, count: usize, text: impl Fn(usize) -> String) {
        let item =
            |index: usize| BatchItem::put(format!("{folder}/{index:06}"), json(&text(index)));
        let items: Vec<BatchItem> = (0..count).map(item).collect();
        for items in items.chunks(200) {
            let mut left = items.to_vec();
            let put = async || {
                let results = unless_clock_ahead(self.client().batch(left.clone()).await)?;
                let mut refused = results.iter().map(|result| {
                    let clock_ahead = matches!(
                        &result.outcome,
                        BatchOutcome::Failed { problem } if is_clock_ahead(problem)
                    );
                    assert!(clock_ahead || result.status < 300, "{result:?}");
                    clock_ahead
                });
                left.retain(|_| refused.next().unwrap());
                left.is_empty().then_some(())
            };
            wait::until(&format!("{folder} is filled"), put).await;
        }
    }

    /// Nothing if the key was deleted or never written.
    pub(crate) async fn get(&self, key: &str) -> Option<Stored> {
        match self.client().get(key).await {
            Ok(stored) => Some(stored),
            Err(error) if error.status() == Some(404) => None,
            Err(error) => panic!("{key}: {error:?}"),
        }
    }

    pub(crate) async fn text(&self, key: &str) -> Option<String> {
        let stored = self.get(key).await?;
        Some(String::from_utf8(stored.value.as_bytes().to_vec()).unwrap())
    }

    pub(crate) async fn wait_for_value(&self, key: &str, text: &str) {
        let what = format!("{} returns the new value of {key}", self.address);
        wait::until(&what, async || (self.text(key).await? == text).then_some(())).await;
    }

    pub(crate) async fn wait_for_absence(&self, key: &str) {
        let what = format!("{} returns no value of {key}", self.address);
        wait::until(&what, async || self.get(key).await.is_none().then_some(())).await;
    }

    /// Waits until any write is accepted, also after other errors than that of the clock.
    pub(crate) async fn wait_until_writable(&self, key: &str) {
        let what = format!("{} accepts writes", self.address);
        wait::until(&what, async || self.client().put(key, json("1")).await.ok()).await;
    }
}

/// Nothing if the node refused because of its clock. Panics on any other error.
fn unless_clock_ahead<T>(result: Result<T, ClientError>) -> Option<T> {
    match result {
        Err(error) if error.problem().is_some_and(is_clock_ahead) => None,
        result => Some(result.unwrap()),
    }
}

fn is_clock_ahead(problem: &Problem) -> bool {
    problem.kind.ends_with("clock-ahead")
}

/// The status and problem type of an error response, without the type's prefix.
pub(crate) fn problem(result: Result<impl Sized, ClientError>) -> Option<(u16, String)> {
    let error = result.err()?;
    let problem = error.problem()?;
    let kind = problem.kind.rsplit(':').next().unwrap_or_default().to_owned();
    Some((problem.status, kind))
}

pub(crate) fn json(text: &str) -> Value {
    Value::Json(RawValue::from_string(text.to_owned()).unwrap())
}
