//! The measured servers. Each runs on loopback with its own folder, which is deleted with it.

use std::{
    fs::{self, File},
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    ops::Range,
    path::{Path, PathBuf},
    process::{self, Child, Command, Stdio},
    sync::{LazyLock, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hyper::Method;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    cli::Options,
    machine::busy_time,
    target::{Endpoint, HttpConnection},
};

mod limit;
mod memory;
mod node;
mod product;
mod raft;

pub use limit::MemoryLimit;
use node::Tokens;
use product::Ports;
pub use product::Product;

/// Timeout of a start with an empty store.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of steps whose duration grows with the store.
pub const TIMEOUT: Duration = Duration::from_mins(10);

/// Log file of a server.
const LOG: &str = "server.log";

/// A server, which is killed on drop.
#[derive(Debug)]
pub struct Server {
    pub product: Product,
    child: Child,
    program: PathBuf,
    arguments: Vec<String>,
    ports: Ports,
    tokens: Option<Tokens>,
    folder: TempDir,
}

impl Server {
    /// Starts a server with an empty store, and waits until it is ready.
    pub async fn start(product: Product, options: &Options) -> Result<Self> {
        let mut server = Self::spawn(product, options, free_ports()?, &[], None)?;
        server.wait_until_ready(START_TIMEOUT).await?;
        if matches!(product, Product::Kvs | Product::Baseline | Product::Tls) {
            server.tokens = Some(server.create_user().await?);
        }
        Ok(server)
    }

    /// Starts a single server of each product.
    pub async fn start_each(products: &[Product], options: &Options) -> Result<Vec<Self>> {
        let mut servers = Vec::new();
        for &product in products {
            servers.push(Self::start(product, options).await?);
        }
        Ok(servers)
    }

    /// Starts the bare handler with a response from [`crate::bare::record`].
    pub async fn start_bare(options: &Options, response: String) -> Result<Self> {
        let mut server = Self::spawn(Product::Bare, options, free_ports()?, &[], Some(response))?;
        server.wait_until_ready(START_TIMEOUT).await?;
        Ok(server)
    }

    pub fn endpoint(&self) -> Endpoint {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports.clients));
        let token = self.tokens.map(|tokens| tokens.user);
        Endpoint { token, ..Endpoint::new(self.product.protocol(), address) }
    }

    /// Id of its process.
    pub fn process(&self) -> u32 {
        self.child.id()
    }

    pub fn ensure_running(&mut self) -> Result<()> {
        let runs = self.child.try_wait()?.is_none();
        ensure!(runs, "{} exited: {}", self.product.name(), self.last_log_line());
        Ok(())
    }

    /// Waits until it uses less than a quarter of a core, and so has worked off what it received.
    pub async fn wait_until_idle(&self) -> Result<()> {
        const INTERVAL: Duration = Duration::from_millis(200);
        retry(&format!("{} is idle", self.product.name()), TIMEOUT, async || {
            let before = busy_time(self.process())?;
            sleep(INTERVAL).await;
            let busy = busy_time(self.process())?.saturating_sub(before);
            ensure!(busy < INTERVAL / 4, "it worked for {busy:?} of {INTERVAL:?}");
            Ok(())
        })
        .await
    }

    /// Shuts the server down. Its data stay.
    pub async fn stop(&mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        let exit = async || self.child.try_wait()?.context("it still runs");
        retry("a server stops", TIMEOUT, exit).await.map(drop)
    }

    /// Starts a stopped server with its data, and waits until it is ready.
    pub async fn restart(&mut self) -> Result<()> {
        self.child = spawn(&self.program, &self.arguments, self.folder.path())?;
        self.wait_until_ready(TIMEOUT).await
    }

    fn spawn(
        product: Product,
        options: &Options,
        ports: Ports,
        others: &[Ports],
        last_argument: Option<String>,
    ) -> Result<Self> {
        let program = product.program(options)?;
        let place = options.disk.canonicalize()?;
        let folder = tempfile::Builder::new().prefix("kvs-bench-").tempdir_in(place)?;
        let mut arguments = product.arguments(options, folder.path(), ports, others)?;
        arguments.extend(last_argument);
        let child = spawn(&program, &arguments, folder.path())?;
        Ok(Self { product, child, program, arguments, ports, tokens: None, folder })
    }

    async fn wait_until_ready(&mut self, within: Duration) -> Result<()> {
        let (name, endpoint) = (self.product.name(), self.endpoint());
        let runs = retry(&format!("{name} is ready"), within, async || {
            if self.child.try_wait()?.is_some() {
                return Ok(false);
            }
            // Some clients would wait for a long time.
            timeout(Duration::from_secs(5), endpoint.prepare()).await??;
            Ok(true)
        })
        .await?;
        ensure!(runs, "{name} exited: {}", self.last_log_line());
        Ok(())
    }

    /// Sends a request that is not measured. On KVS, it has the token of root.
    pub async fn request(&self, method: Method, path: &str) -> Result<Bytes> {
        Ok(self.connect_as_root().await?.succeed(method, path, Bytes::new()).await?)
    }

    pub async fn connect_as_root(&self) -> Result<HttpConnection> {
        let token = self.tokens.map(|tokens| tokens.root);
        Ok(HttpConnection::to(Endpoint { token, ..self.endpoint() }).await?)
    }

    /// The value of a metric without labels.
    async fn gauge(&self, name: &str) -> Result<u32> {
        let metrics = self.request(Method::GET, "/metrics").await?;
        let metrics = String::from_utf8_lossy(&metrics);
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Ok(value.with_context(|| format!("there is no metric {name}"))?.parse()?)
    }

    fn last_log_line(&self) -> String {
        let log = fs::read_to_string(self.folder.path().join(LOG)).unwrap_or_default();
        log.lines().last().unwrap_or("no output").to_owned()
    }
}

impl Drop for Server {
    /// Waits for the process, so that it writes nothing while its folder is deleted.
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub async fn retry<T>(
    what: &str,
    within: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let deadline = Instant::now() + within;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(20)).await,
            outcome => return outcome.with_context(|| format!("not within {within:?}: {what}")),
        }
    }
}

fn spawn(program: &Path, arguments: &[String], folder: &Path) -> Result<Child> {
    let log = File::options().create(true).append(true).open(folder.join(LOG))?;
    let mut command = command(program, folder);
    command.args(arguments).stdout(log.try_clone()?).stderr(log);
    command.spawn().with_context(|| format!("cannot start {}", program.display()))
}

/// Without the caller's environment, which could change settings.
fn command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).env_clear().env("HOME", folder).stdin(Stdio::null());
    command
}

fn free_ports() -> io::Result<Ports> {
    Ok(Ports { clients: free_port()?, peers: free_port()?, gossip: free_port()? })
}

/// A port that no other server gets, also for UDP, which nodes of KVS use between them.
///
/// The servers of a cluster must know their ports before any of them listens, and keep them across a restart. So the
/// ports are below those that Linux gives to connections and to programs that ask for port 0.
pub fn free_port() -> io::Result<u16> {
    /// The start depends on the process, since another benchmark may be tested at the same time.
    static UNUSED: LazyLock<Mutex<Range<u16>>> = LazyLock::new(|| {
        let [offset, ..] = process::id().to_le_bytes();
        Mutex::new(10_000 + 64 * u16::from(offset)..32_768)
    });
    let is_free = |port: &u16| {
        let address = (Ipv4Addr::LOCALHOST, *port);
        TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
    };
    let port = UNUSED.lock().unwrap_or_else(PoisonError::into_inner).find(is_free);
    port.ok_or_else(|| io::Error::other("no port below 32768 is left"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli;

    async fn error_of(product: Product, arguments: &str) -> String {
        let disk = tempfile::tempdir().expect("a folder can be created");
        let options = cli::parse(arguments).expect("they are valid").options;
        let options = Options { disk: disk.path().to_owned(), ..options };
        Server::start(product, &options).await.expect_err("it cannot start").to_string()
    }

    #[tokio::test]
    async fn a_missing_store_is_an_error_with_advice() {
        let expected = "there is no /nowhere/etcd; install it with bench/peers/install.sh";
        assert_eq!(error_of(Product::Etcd, "--peers /nowhere").await, expected);
    }

    #[test]
    fn members_of_etcd_and_consul_know_all_others() {
        let folder = tempfile::tempdir().expect("a folder can be created");
        let options = cli::parse("").expect("they are valid").options;
        let [own, others @ ..] =
            [10, 20, 30].map(|port| Ports { clients: port, peers: port + 1, gossip: port + 2 });
        let arguments = |product: Product| {
            product.arguments(&options, folder.path(), own, &others).expect("they are written")
        };
        let members = "--initial-cluster=bench-11=http://127.0.0.1:11,\
                       bench-21=http://127.0.0.1:21,bench-31=http://127.0.0.1:31";
        assert!(arguments(Product::Etcd).iter().any(|argument| argument == members));

        let file = folder.path().join(arguments(Product::Consul).last().expect("it names a file"));
        let settings = fs::read_to_string(file).expect("it was written");
        let expected = "bootstrap_expect = 3\nretry_join = [\"127.0.0.1:22\",\"127.0.0.1:32\"]";
        assert!(settings.contains(expected), "{settings}");
    }

    #[tokio::test]
    async fn a_server_that_exits_is_an_error() {
        let error = error_of(Product::Kvs, "--kvs /bin/ls").await;
        assert!(error.starts_with("KVS exited: "), "{error}");
    }
}
