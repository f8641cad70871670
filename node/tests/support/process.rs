//! The process of a node.

use std::io::{BufRead as _, BufReader, Read};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::{signal, wait};

/// Precedes the address in what a node prints when it is ready.
const READY: &str = " is ready at ";
/// The same for a node that has needed more than ten seconds, and so is not ready yet.
const UP: &str = " is up at ";

/// A running node; killed when dropped. If the test fails, its log is printed.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    address: SocketAddr,
    log: Arc<Mutex<String>>,
    /// The threads that copy its output to `log`.
    readers: Vec<JoinHandle<()>>,
}

impl Process {
    /// Starts a node without waiting for it. `address` is its address for clients.
    pub(super) fn spawn(mut command: Command, address: SocketAddr) -> Self {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = Arc::new(Mutex::default());
        let readers = vec![
            collect(child.stdout.take().unwrap(), &log),
            collect(child.stderr.take().unwrap(), &log),
        ];
        Self { child, address, log, readers }
    }

    /// Waits until it is ready. Its greeting also has the port, if the system chose it.
    pub(super) async fn ready(mut self) -> Self {
        let printed = async || {
            assert_eq!(self.child.try_wait().unwrap(), None, "the node did not start");
            let log = self.log();
            let (_, rest) = log.split_once(READY).or_else(|| log.split_once(UP))?;
            let (_scheme, address) = rest.split([',', '\n']).next()?.split_once("://")?;
            Some(address.parse().unwrap())
        };
        self.address = wait::until("the node is up", printed).await;
        if !self.log().contains(READY) {
            self.wait_until_ready().await;
        }
        self
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Its output up to now.
    pub(crate) fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Kills it unless it has ended, and takes its whole output, which a failed test then does not print.
    pub(super) fn take_log(&mut self) -> String {
        self.child.kill().unwrap();
        wait::block_until("the node exits", || self.has_exited());
        std::mem::take(&mut self.log.lock().unwrap())
    }

    /// The error with which it has ended. That need not be the last line, since its two outputs are read separately.
    pub(crate) fn exit_message(&self) -> String {
        let log = self.log();
        let error = log.lines().rfind(|line| line.starts_with("kvs: "));
        error.or_else(|| log.lines().last()).unwrap_or_default().to_owned()
    }

    /// Whether it has ended, and its log is complete.
    pub(crate) fn has_exited(&mut self) -> bool {
        let has_exited = self.child.try_wait().unwrap().is_some();
        if has_exited {
            self.readers.drain(..).for_each(|reader| reader.join().unwrap());
        }
        has_exited
    }

    /// Waits for a line of output that contains all these words, and returns it.
    pub(crate) async fn logs<const N: usize>(&self, words: [&str; N]) -> String {
        let has = |line: &&str| words.iter().all(|word| line.contains(word));
        let what = format!("{} logs {words:?}", self.address);
        wait::until(&what, async || self.log().lines().find(has).map(str::to_owned)).await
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
        signal(pid.as_raw_pid(), Signal::STOP);
        waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED).unwrap();
        let result = during.await;
        signal(pid.as_raw_pid(), Signal::CONT);
        result
    }

    /// Waits until it exits by itself and its log is complete.
    pub(crate) async fn wait_for_exit(&mut self) -> ExitStatus {
        wait::until("the node exits", async || self.has_exited()).await;
        self.child.wait().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Fails if it has exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() && !self.log().is_empty() {
            println!("=== output of {}:\n{}", self.address, self.log());
        }
    }
}

fn collect(pipe: impl Read + Send + 'static, log: &Arc<Mutex<String>>) -> JoinHandle<()> {
    let log = log.clone();
    thread::spawn(move || {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            let mut log = log.lock().unwrap();
            log.push_str(&line);
            log.push('\n');
        }
    })
}
