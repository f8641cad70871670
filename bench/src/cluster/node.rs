use std::{
    fs::{self, File},
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use bytes::Bytes;
use hyper::Method;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};

use super::{ClusterError, POLL_INTERVAL, Status, Traffic};
use crate::{
    machine::{resident_bytes, written_bytes},
    target::{Endpoint, HttpConnection, KvsSession, Protocol, TargetError},
};

/// Time to shut down before a node is killed.
const STOP_TIMEOUT: Duration = Duration::from_mins(1);

/// A node with its own folder. On drop, it is killed and its data are deleted.
#[derive(Debug)]
pub struct Node {
    child: Option<Child>,
    program: PathBuf,
    clients: u16,
    peers: u16,
    folder: TempDir,
}

impl Node {
    /// Starts a node with its data below `place`, without waiting. It joins `seed`, if given.
    pub fn start(program: &Path, place: &Path, seed: Option<&Self>) -> Result<Self, ClusterError> {
        fs::create_dir_all(place)?;
        let folder = tempfile::Builder::new().prefix("kvs-bench-").tempdir_in(place)?;
        let (clients, peers) = (free_port()?, free_port_of_peers()?);
        let mut node = Self { child: None, program: program.to_owned(), clients, peers, folder };
        fs::write(node.config(), node.settings(seed))?;
        node.start_again()?;
        Ok(node)
    }

    /// Restarts a stopped node with its data, without waiting.
    pub fn start_again(&mut self) -> Result<(), ClusterError> {
        let log = File::options().create(true).append(true).open(self.log())?;
        let mut command = Command::new(&self.program);
        command.arg("run").arg(self.config()).current_dir(self.folder.path());
        command.env("HOME", self.folder.path()).stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        self.child = Some(command.spawn()?);
        Ok(())
    }

    /// Stops the node, and kills it after a timeout. Its data stay.
    pub async fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        let process = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(process) = process {
            kill_process(process, Signal::TERM).ok();
        }
        if timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
            child.kill().await.ok();
        }
    }

    /// Waits until the node is ready; returns the time that took.
    pub async fn wait_until_ready(&mut self, within: Duration) -> Result<Duration, ClusterError> {
        let start = Instant::now();
        loop {
            let Err(error) = self.is_ready().await else { return Ok(start.elapsed()) };
            if let Some(child) = &mut self.child
                && child.try_wait()?.is_some()
            {
                return Err(ClusterError::Exited(self.last_log_line()));
            }
            if start.elapsed() > within {
                let (what, seen) = ("a node is ready", error.to_string());
                return Err(ClusterError::NotWithin { what, after: within, seen });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub fn endpoint(&self) -> Endpoint {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.clients));
        Endpoint { protocol: Protocol::Kvs, address, token: None, acks: None }
    }

    /// Status of the node and its peers.
    pub async fn status(&self) -> Result<Status, TargetError> {
        Ok(serde_json::from_slice(&self.request(Method::GET, "/cluster").await?)?)
    }

    /// Starts a sync with all peers.
    pub async fn request_sync(&self) -> Result<(), TargetError> {
        self.request(Method::POST, "/cluster/sync").await.map(drop)
    }

    /// Traffic with its peers since it started.
    pub async fn traffic(&self) -> Result<Traffic, TargetError> {
        let metrics = self.request(Method::GET, "/metrics").await?;
        Ok(Traffic::of_metrics(&String::from_utf8_lossy(&metrics)))
    }

    /// Resident memory in bytes.
    pub fn resident_bytes(&self) -> Option<u64> {
        resident_bytes(self.child.as_ref()?.id()?)
    }

    /// Bytes that it has written to disks.
    pub fn written_bytes(&self) -> Option<u64> {
        written_bytes(self.child.as_ref()?.id()?)
    }

    /// Runs a command of its program against it, in its folder; returns the time that took.
    pub async fn command(&self, arguments: &[&str]) -> Result<Duration, ClusterError> {
        let mut command = Command::new(&self.program);
        command.args(arguments).current_dir(self.folder.path()).env("HOME", self.folder.path());
        command.env("KVS_SERVER", format!("http://{}", self.endpoint().address)).kill_on_drop(true);
        let start = Instant::now();
        let output = command.output().await?;
        if output.status.success() {
            return Ok(start.elapsed());
        }
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(ClusterError::Command { arguments: arguments.join(" "), message })
    }

    /// The folder of its backups.
    pub fn backups(&self) -> PathBuf {
        self.folder.path().join("backups")
    }

    async fn is_ready(&self) -> Result<(), TargetError> {
        KvsSession::connect(self.endpoint().address).await?.ready().await
    }

    async fn request(&self, method: Method, path: &str) -> Result<Bytes, TargetError> {
        let mut connection = HttpConnection::connect(self.endpoint().address).await?;
        connection.succeed(method, path, Bytes::new()).await
    }

    /// The file name contains the port, since nodes distinguish instances by it.
    fn config(&self) -> PathBuf {
        self.folder.path().join(format!("bench-{}.yaml", self.clients))
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("server.log")
    }

    fn settings(&self, seed: Option<&Self>) -> String {
        let Self { clients, peers, folder, .. } = self;
        let data = folder.path().join("data").display().to_string();
        let backups = self.backups().display().to_string();
        let seeds =
            seed.map(|seed| format!("\"peer://127.0.0.1:{}\"", seed.peers)).unwrap_or_default();
        format!(
            "port: {clients}\npeer_port: {peers}\nbind_address: 127.0.0.1\ndata_dir: {data}\n\
             backup_target: {backups}\n\
             durability: sync\nauth_enabled: false\ntamper_logging_enabled: false\nseed_nodes: [{seeds}]\n"
        )
    }

    fn last_log_line(&self) -> String {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        log.lines().last().unwrap_or("no output").to_owned()
    }
}

fn free_port() -> io::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}

/// Peers use TCP, and UDP for gossip, on the same port.
fn free_port_of_peers() -> io::Result<u16> {
    loop {
        let port = free_port()?;
        if UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
}
